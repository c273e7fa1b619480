package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Ours is the name of the reference lock among peers.
const Ours = "lockproof"

// Preset says whose lease settings a peer has.
type Preset string

// The presets.
const (
	// PublishedSettings: what the library does if it is told nothing, or what its
	// documentation says to tell it.
	PublishedSettings Preset = "published"
	// SameSettings: the same lease and renewal for all peers of a server.
	SameSettings Preset = "same"
)

// Peer is a lock library with one set of settings, to be compared with others on
// one server. Where the server tells waiting clients of a change,
// Settings.PollEvery is 0. Clients need Kill for a failover.
type Peer struct {
	Candidate
	// Module is the library's, with its version.
	Module string
	Preset Preset
	// NoFailover says why the failover is not measured; "" if it is.
	NoFailover string
	Notes      []string
	sim        *simPeer // where the server is the simulator
}

// PeerServer is where peers meet.
type PeerServer struct {
	Name string
	// Describe is the server's name and version, honest about what it is.
	Describe string
	Peers    []Peer
	Notes    []string
	// Stop ends the server and removes what it left. It may be called more than
	// once.
	Stop func() error
}

// PeersConfig says what MeasurePeers measures. The zero value works.
type PeersConfig struct {
	// Rounds is how often all peers take their turns. With fewer than 9 there are
	// no confidence intervals. Default 10.
	Rounds int
	// Operations is how many free locks each peer takes in each round. Default 20.
	Operations int
	// Clients are the numbers of clients that contend. Default 2 and 8.
	Clients []int
	// HandOffs is how many hand-offs each peer has in a round, at least one for each client, and
	// HandOffTime how long it has for them. One is waited for whatever it takes. Default 8 and 1 s.
	HandOffs    int
	HandOffTime time.Duration
	// Failovers is how many holders of each peer are killed. Default 12.
	Failovers int
	// Progress is told what is being measured; nil: nobody is.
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

// Validate refuses what cannot be measured.
func (c PeersConfig) Validate() error {
	if c.Rounds < 0 || c.Operations < 0 || c.HandOffs < 0 || c.HandOffTime < 0 || c.Failovers < 0 {
		return errors.New("a number of rounds, operations, hand-offs or failovers is negative")
	}
	if i := slices.IndexFunc(c.Clients, func(n int) bool { return n < 2 }); i >= 0 {
		return fmt.Errorf("%d clients cannot contend: at least 2", c.Clients[i])
	}
	return nil
}

// peersRun is one measure of all peers of a server.
type peersRun struct {
	c       PeersConfig
	s       *PeerServer
	measure string
	results []peerResult // as s.Peers
	clients []*acquireRun
}

// MeasurePeers lets the peers of a server take turns at free locks and at
// hand-offs among several clients, and kills holders of all side by side. It
// returns one cell for each measure and peer. What fails for one peer is a note in
// its cell. If ctx ends before all is measured, it returns what is there and the
// cause. Peers in the simulator (Models) are measured one by one, in virtual time.
func MeasurePeers(ctx context.Context, s *PeerServer, c PeersConfig) ([]Cell, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c = c.withDefaults()
	if len(s.Peers) > 0 && s.Peers[0].sim != nil {
		return measureSimulated(ctx, s, c)
	}
	var cells []Cell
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

// peerWait is for about how long each client waits for a lock before it is released. etcd serves a
// watch that has just begun up to 100 ms late, which would be measured instead of the hand-off.
const peerWait = 200 * time.Millisecond

// holdAmong is how long a lock is held that n clients pass around.
func holdAmong(n int) time.Duration { return max(10*time.Millisecond, peerWait/time.Duration(n-1)) }

// prefix keeps the locks of two peers apart that are one library with two
// settings, and those of one measure from the next one's.
func (r *peersRun) prefix(p Peer) string { return r.measure + "-" + string(p.Preset) + "-" }

// turns calls f for each peer, and again in the reverse order, so that what drifts
// meets all alike: A B C, C B A. A peer that failed has no further turns.
func (r *peersRun) turns(f func(i int) error) {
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

// uncontended has one client of each peer take and give back a free lock, half of a
// round's operations on the way there and half on the way back. The first of all
// is not counted: it opens connections and makes records.
func (r *peersRun) uncontended(ctx context.Context) {
	free := make([]*pairing, len(r.results))
	for i, run := range r.clients {
		client, _, err := run.client(ctx, 0)
		if err == nil {
			name := run.key("free")
			free[i] = &pairing{who: run.c.Candidate, next: func(context.Context) (*Client, string, error) { return client, name, nil }}
			_, err = free[i].round(ctx, 1)
		}
		r.results[i].err = err
	}
	acquires, both := make([][]float64, len(r.results)), make([][]float64, len(r.results))
	for round := range r.c.Rounds {
		r.c.Progress(fmt.Sprintf("%s uncontended: round %d of %d", r.s.Name, round+1, r.c.Rounds))
		taken := make([]pairs, len(r.results))
		r.turns(func(i int) error {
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
			acquires[i], both[i] = append(acquires[i], medianOf(t.acquires)), append(both[i], medianOf(sums))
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

var errNobodyWaited = errors.New("two held the lock at once, and nobody waited for a release")

// handOffs has n clients of each peer pass one lock around.
func (r *peersRun) handOffs(ctx context.Context, n int) {
	contests := make([]*contest, len(r.results))
	for i, run := range r.clients {
		contests[i], r.results[i].err = run.newContest(ctx, turnsLoop, n, 1, 0)
		if t := contests[i]; t != nil {
			t.c.Hold = holdAmong(n)
			t.wanted, t.patience = int64(max(1, r.c.HandOffs/2, n/2)), time.Minute+2*run.c.Candidate.Settings.TTL
		}
	}
	rounds := make([][]float64, len(r.results))
	for round := range r.c.Rounds {
		passes := make([]histogram, len(r.results))
		r.turns(func(i int) error {
			r.c.Progress(fmt.Sprintf("%s hand-off, %d clients: round %d of %d, %s", r.s.Name, n, round+1, r.c.Rounds, r.s.Peers[i].Name))
			t := contests[i]
			if passes[i].Histogram == nil {
				passes[i] = newHistogram()
			}
			if err := t.compete(ctx, r.c.HandOffTime/2); err != nil {
				return err
			}
			passes[i].Merge(t.round.handOffs.Histogram)
			switch {
			case t.round.handOffs.TotalCount() > 0:
				return nil
			case t.overlaps > 0:
				return errNobodyWaited
			}
			return fmt.Errorf("no hand-off within %s", t.patience)
		})
		for i := range r.results {
			if r.results[i].err == nil {
				rounds[i] = append(rounds[i], float64(passes[i].ValueAtPercentile(50)))
			}
		}
	}
	for i, t := range contests {
		o := &r.results[i]
		o.series = []series{{name: "handoff", unit: "ns", samples: rounds[i], compared: true, waits: true}}
		if t == nil {
			continue
		}
		o.distribution = t.all.handOffs
		o.overlapped(t.overlaps)
	}
}

// failovers kills holders, all peers' at once: a failover is a matter of seconds of
// waiting, and side by side they meet the same server.
func (r *peersRun) failovers(ctx context.Context) {
	var all sync.WaitGroup
	for i, p := range r.s.Peers {
		if p.NoFailover != "" {
			r.results[i].notes = []string{"not measured: " + p.NoFailover}
			continue
		}
		all.Go(func() { r.results[i] = failoversOf(ctx, p, r.c.Failovers, r.prefix(p)) })
	}
	all.Wait()
}

func failoversOf(ctx context.Context, p Peer, n int, prefix string) peerResult {
	r := &failoverRun{
		c:      FailoverConfig{Candidate: p.Candidate, Failures: []Failure{Crash}, Trials: n, Parallel: n}.withDefaults(),
		ttl:    p.Settings.TTL,
		seed:   uint64(time.Now().UnixNano()),
		prefix: prefix,
	}
	var o outcome
	for o.left(n) > 0 && ctx.Err() == nil {
		r.batch(ctx, r.newTrials(Crash, o.left(n)), &o)
	}
	if o.failure == nil && len(o.times) == 0 {
		o.failure = errNoFailover
		if o.void > 0 {
			o.failure = errVoid
		}
	}
	if o.failure != nil {
		return peerResult{err: o.failure}
	}
	var result peerResult
	var ns, parts []float64
	for _, t := range o.times {
		result.times = append(result.times, t.failover)
		ns, parts = append(ns, float64(t.failover)), append(parts, float64(t.failover)/float64(r.ttl))
	}
	result.series = []series{
		{name: "failover", unit: "ns", samples: ns, compared: true},
		{name: "failover/ttl", unit: "x", samples: parts},
	}
	result.extra = []Metric{slowestFailover(parts)}
	if len(o.times) < n {
		result.notes = []string{fmt.Sprintf("%d of %d failovers", len(o.times), n)}
	}
	return result
}
