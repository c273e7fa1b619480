package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
)

// ReferencePeer is the name of the reference lock among peers.
const ReferencePeer = "lockproof"

// Preset selects a peer's lease settings.
type Preset string

const (
	// PublishedSettings are the library's defaults, or those its documentation recommends.
	PublishedSettings Preset = "published"
	// SameSettings give all peers of a server the same TTL and renewal interval.
	SameSettings Preset = "same"
)

// Peer is a lock library with one preset. Settings.PollEvery is 0 if its waiters are
// notified. Measuring failovers requires Client.Kill.
type Peer struct {
	Candidate
	// Module is the library's module path and version.
	Module string
	Preset Preset
	// NoFailover, if set, is the reason for skipping the failover benchmark.
	NoFailover string
	Notes      []string
}

// PeerServer is a running server and the peers to compare on it.
type PeerServer struct {
	Name string
	// Description gives the server's name and version.
	Description string
	Peers       []Peer
	Notes       []string
	// Stop stops the server and removes its data. It is idempotent.
	Stop func() error
}

// PeersConfig configures MeasurePeers. The zero value is valid.
type PeersConfig struct {
	// Rounds is the number of rounds. Confidence intervals need at least 9. Default 10.
	Rounds int
	// Operations is the number of uncontended acquires per peer and round. Default 20.
	Operations int
	// Clients gives one hand-off benchmark per number of clients. Default 2 and 8.
	Clients []int
	// HandOffs is the number of hand-offs per peer and round, raised to one per client,
	// and HandOffTime the time allowed for them. A round runs late to get at least one.
	// Default 8 and 1s.
	HandOffs    int
	HandOffTime time.Duration
	// Failovers is the number of holders to crash per peer. Default 12.
	Failovers int
	// Progress, if set, receives a description of each step.
	Progress func(line string)
}

func (c PeersConfig) withDefaults() PeersConfig {
	if c.Rounds == 0 {
		c.Rounds = 10
	}
	if c.Operations == 0 {
		c.Operations = 20
	}
	if c.HandOffs == 0 {
		c.HandOffs = 8
	}
	if c.HandOffTime == 0 {
		c.HandOffTime = time.Second
	}
	if c.Failovers == 0 {
		c.Failovers = 12
	}
	if c.Clients == nil {
		c.Clients = []int{2, 8}
	}
	if c.Progress == nil {
		c.Progress = func(string) {}
	}
	return c
}

// Validate checks the counts in c.
func (c PeersConfig) Validate() error {
	if c.Rounds < 0 || c.Operations < 0 || c.HandOffs < 0 || c.HandOffTime < 0 || c.Failovers < 0 {
		return errors.New("a number of rounds, operations, hand-offs or failovers is negative")
	}
	if i := slices.IndexFunc(c.Clients, func(n int) bool { return n < 2 }); i >= 0 {
		return fmt.Errorf("%d clients cannot contend: at least 2", c.Clients[i])
	}
	return nil
}

// peersRun is one benchmark of all peers of a server.
type peersRun struct {
	c       PeersConfig
	s       *PeerServer
	measure string
	results []peerResult // indexed like s.Peers
	clients []*acquireRun
}

// MeasurePeers measures uncontended acquires, hand-offs and failovers of the peers of a
// server, and returns one cell per benchmark and peer. A peer's failure becomes a note in
// its cell. If ctx is canceled, MeasurePeers returns the finished cells and the cause.
func MeasurePeers(ctx context.Context, s *PeerServer, c PeersConfig) ([]result.Cell, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c = c.withDefaults()
	var cells []result.Cell
	measure := func(name string, step func(*peersRun, context.Context)) error {
		c.Progress(s.Name + " " + name)
		r := &peersRun{c: c, s: s, measure: name, results: make([]peerResult, len(s.Peers))}
		for _, p := range s.Peers {
			r.clients = append(r.clients, &acquireRun{
				c: AcquireConfig{Candidate: p.Candidate, Hold: peerWait}.withDefaults(), prefix: r.prefix(p),
			})
		}
		step(r, ctx)
		for _, clients := range r.clients {
			clients.close()
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%s: %s: %w", s.Name, name, context.Cause(ctx))
		}
		cells = append(cells, r.cells()...)
		return nil
	}
	if err := measure("uncontended", (*peersRun).uncontended); err != nil {
		return cells, err
	}
	for _, n := range c.Clients {
		if err := measure("handoff/clients="+strconv.Itoa(n), func(r *peersRun, ctx context.Context) { r.handOffs(ctx, n) }); err != nil {
			return cells, err
		}
	}
	return cells, measure("failover", (*peersRun).failovers)
}

// peerWait is roughly how long each client waits for a lock. etcd serves a new watch up to
// 100ms late, which would dominate the hand-off after a shorter wait.
const peerWait = 200 * time.Millisecond

// holdTime returns the hold time that makes each of n clients wait for peerWait.
func holdTime(n int) time.Duration { return max(10*time.Millisecond, peerWait/time.Duration(n-1)) }

// prefix separates the lock names of different benchmarks and presets.
func (r *peersRun) prefix(p Peer) string { return r.measure + "-" + string(p.Preset) + "-" }

// alternate calls f for each peer and then again in reverse (A B C, C B A), so that drift
// affects all equally. It skips peers that have failed.
func (r *peersRun) alternate(f func(i int) error) {
	for pass := range 2 {
		for k := range r.results {
			i := k
			if pass == 1 {
				i = len(r.results) - 1 - k
			}
			if r.results[i].err == nil {
				r.results[i].err = f(i)
			}
		}
	}
}

// uncontended acquires and releases a free lock with one client per peer, half of a
// round's operations in each direction of alternate. The first acquire, which opens
// connections and creates records, is discarded.
func (r *peersRun) uncontended(ctx context.Context) {
	free := make([]*pairedRun, len(r.results))
	for i, run := range r.clients {
		client, _, err := run.client(ctx, 0)
		if err == nil {
			name := run.key("free")
			free[i] = &pairedRun{candidate: run.c.Candidate, next: func(context.Context) (*Client, string, error) { return client, name, nil }}
			_, err = free[i].round(ctx, 1)
		}
		r.results[i].err = err
	}
	acquires, both := make([][]float64, len(r.results)), make([][]float64, len(r.results))
	for round := range r.c.Rounds {
		r.c.Progress(fmt.Sprintf("%s uncontended: round %d of %d", r.s.Name, round+1, r.c.Rounds))
		taken := make([]pairedSamples, len(r.results))
		r.alternate(func(i int) error {
			half, err := free[i].round(ctx, max(1, r.c.Operations/2))
			taken[i].acquires, taken[i].releases = append(taken[i].acquires, half.acquires...), append(taken[i].releases, half.releases...)
			return err
		})
		for i, t := range taken {
			if r.results[i].err != nil {
				continue
			}
			sums := make([]time.Duration, len(t.acquires))
			for k := range sums {
				sums[k] = t.acquires[k] + t.releases[k]
			}
			acquires[i], both[i] = append(acquires[i], result.MedianDuration(t.acquires)), append(both[i], result.MedianDuration(sums))
			r.results[i].times = append(r.results[i].times, t.acquires...)
		}
	}
	for i := range r.results {
		r.results[i].series = []series{
			{name: "acquire", unit: "ns", samples: acquires[i], compared: true},
			{name: "acquire+release", unit: "ns", samples: both[i], compared: true},
		}
	}
}

var errNoWaiter = errors.New("two clients held the lock at once, so no release had a waiter")

// handOffs passes one lock among n clients of each peer.
func (r *peersRun) handOffs(ctx context.Context, n int) {
	runs := make([]*contendedRun, len(r.results))
	for i, run := range r.clients {
		runs[i], r.results[i].err = run.newContendedRun(ctx, handOffLoop, n, 1, 0)
		if t := runs[i]; t != nil {
			t.c.Hold = holdTime(n)
			t.wantHandOffs, t.handOffTimeout = int64(max(1, r.c.HandOffs/2, n/2)), time.Minute+2*run.c.Candidate.Settings.TTL
		}
	}
	rounds := make([][]float64, len(r.results))
	for round := range r.c.Rounds {
		passes := make([]result.Histogram, len(r.results))
		r.alternate(func(i int) error {
			r.c.Progress(fmt.Sprintf("%s hand-off, %d clients: round %d of %d, %s", r.s.Name, n, round+1, r.c.Rounds, r.s.Peers[i].Name))
			t := runs[i]
			if passes[i].Histogram == nil {
				passes[i] = result.NewHistogram()
			}
			if err := t.runRound(ctx, r.c.HandOffTime/2); err != nil {
				return err
			}
			passes[i].Merge(t.round.handOffs.Histogram)
			switch {
			case t.round.handOffs.TotalCount() > 0:
				return nil
			case t.overlaps > 0:
				return errNoWaiter
			}
			return fmt.Errorf("no hand-off within %s", t.handOffTimeout)
		})
		for i := range r.results {
			if r.results[i].err == nil {
				rounds[i] = append(rounds[i], float64(passes[i].ValueAtPercentile(50)))
			}
		}
	}
	for i, t := range runs {
		o := &r.results[i]
		o.series = []series{{name: "handoff", unit: "ns", samples: rounds[i], compared: true, includesWait: true}}
		if t == nil {
			continue
		}
		o.distribution = t.all.handOffs
		o.overlapped(t.overlaps)
	}
}

// failovers crashes the holders of all peers concurrently. A failover is mostly idle time,
// and this way all peers see the same server conditions.
func (r *peersRun) failovers(ctx context.Context) {
	var all sync.WaitGroup
	for i, p := range r.s.Peers {
		if p.NoFailover != "" {
			r.results[i].notes = []string{"not measured: " + p.NoFailover}
			continue
		}
		all.Go(func() { r.results[i] = measurePeerFailovers(ctx, p, r.c.Failovers, r.prefix(p)) })
	}
	all.Wait()
}

func measurePeerFailovers(ctx context.Context, p Peer, n int, prefix string) peerResult {
	r := &failoverRun{
		c:      FailoverConfig{Candidate: p.Candidate, Failures: []Failure{Crash}, Trials: n, Parallel: n}.withDefaults(),
		ttl:    p.Settings.TTL,
		seed:   uint64(time.Now().UnixNano()),
		prefix: prefix,
	}
	var o trialResults
	for o.remaining(n) > 0 && ctx.Err() == nil {
		r.batch(ctx, r.newTrials(Crash, o.remaining(n)), &o)
	}
	if o.err == nil && len(o.times) == 0 {
		o.err = errNoFailover
		if o.invalid > 0 {
			o.err = errLostEarly
		}
	}
	if o.err != nil {
		return peerResult{err: o.err}
	}
	var res peerResult
	var ns, parts []float64
	for _, t := range o.times {
		res.times = append(res.times, t.failover)
		ns, parts = append(ns, float64(t.failover)), append(parts, float64(t.failover)/float64(r.ttl))
	}
	res.series = []series{
		{name: "failover", unit: "ns", samples: ns, compared: true},
		{name: "failover/ttl", unit: "x", samples: parts},
	}
	res.extra = []result.Metric{slowestFailover(parts)}
	if len(o.times) < n {
		res.notes = []string{fmt.Sprintf("%d of %d failovers", len(o.times), n)}
	}
	return res
}

// peerResult is one benchmark of one peer. Its series have one sample per round, in order,
// so that two peers can be compared round by round.
type peerResult struct {
	series []series
	// The individual latencies of the first series are in either times or distribution.
	times        []time.Duration
	distribution result.Histogram
	// extra are metrics that are not compared with the reference lock's.
	extra []result.Metric
	notes []string
	err   error
}

// overlapped records how often two clients held the lock at once.
func (o *peerResult) overlapped(times int64) {
	o.extra = append(o.extra, result.Metric{Name: "held by two", Unit: "times", Value: float64(times), Better: result.LowerIsBetter})
	if times > 0 {
		o.notes = append(o.notes, "two clients held the lock at once "+humanize.Counted(times, "time")+"; these grants are not counted as hand-offs")
	}
}

// slowestFailover returns the largest of the failover/TTL ratios.
func slowestFailover(parts []float64) result.Metric {
	return result.Metric{Name: "slowest failover/ttl", Unit: "x", Value: slices.Max(parts), Better: result.LowerIsBetter}
}

type series struct {
	name    string
	samples []float64
	// unit is "ns", or "x" for a fraction of the TTL.
	unit string
	// compared is set if the cell reports the ratio reference/peer.
	compared bool
	// includesWait is set if the latency depends on whether waiters poll.
	includesWait bool
}

// cells returns one cell per peer, with its ratios to the reference lock of the same
// preset.
func (r *peersRun) cells() []result.Cell {
	var cells []result.Cell
	for i, p := range r.s.Peers {
		o := r.results[i]
		cell := result.Cell{
			Name:   r.s.Name + "/" + r.measure + "/lock=" + p.Name + "/settings=" + string(p.Preset),
			Labels: r.labels(p),
			Notes:  slices.Concat(p.Notes, o.notes),
		}
		if o.err != nil {
			cell.Metrics = o.extra
			cell.Notes = append(cell.Notes, "not measured: "+redact.String(o.err.Error()))
			cells = append(cells, cell)
			continue
		}
		for _, x := range o.series {
			cell.Metrics = append(cell.Metrics, result.MedianMetric(x.name, x.unit, x.samples))
		}
		cell.Metrics = append(cell.Metrics, o.extra...)
		compared, why := r.ratios(i)
		cell.Metrics = append(cell.Metrics, compared...)
		if why != "" {
			cell.Notes = append(cell.Notes, why)
		}
		if len(o.series) > 0 {
			cell.AddDistribution(result.NewDistribution(o.series[0].name, o.times))
		}
		if o.distribution.Histogram != nil {
			cell.AddDistribution(o.distribution.Distribution(o.series[0].name))
		}
		cells = append(cells, cell)
	}
	return cells
}

func (r *peersRun) labels(p Peer) []result.Label {
	poll := "watch"
	if p.Settings.PollEvery > 0 {
		poll = p.Settings.PollEvery.String()
	}
	all := []result.Label{
		{Key: "server", Value: r.s.Name}, {Key: "measure", Value: r.measure}, {Key: "lock", Value: p.Name}, {Key: "settings", Value: string(p.Preset)},
		{Key: "ttl", Value: p.Settings.TTL.String()}, {Key: "renew", Value: p.Settings.RenewEvery.Round(time.Millisecond).String()}, {Key: "poll", Value: poll},
	}
	if p.Module != "" {
		all = append(all, result.Label{Key: "module", Value: p.Module})
	}
	return all
}

// ratios returns reference/peer for peer i, or nothing if that is the reference lock. It
// does not divide a polling latency by a CPU-bound one, since the ratio would depend on
// the machine and the poll interval; why then explains the omission.
func (r *peersRun) ratios(i int) (all []result.Metric, why string) {
	peer := r.s.Peers[i]
	ref := slices.IndexFunc(r.s.Peers, func(p Peer) bool { return p.Name == ReferencePeer && p.Preset == peer.Preset })
	if peer.Name == ReferencePeer || ref < 0 || r.results[ref].err != nil {
		return nil, ""
	}
	refPeer := r.s.Peers[ref]
	for k, x := range r.results[i].series {
		if !x.compared {
			continue
		}
		if x.includesWait && (refPeer.Settings.PollEvery > 0) != (peer.Settings.PollEvery > 0) {
			why = "no " + x.name + " ratio: one lock watches and the other polls"
			continue
		}
		var samples []float64
		refSamples := r.results[ref].series[k].samples
		for round := range min(len(refSamples), len(x.samples)) {
			samples = append(samples, refSamples[round]/x.samples[round])
		}
		all = append(all, result.MedianMetric(ReferencePeer+"/peer "+x.name, "x", samples))
	}
	return all, why
}
