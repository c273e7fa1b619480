package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/subjects/reference"
)

// Failure is a way in which a holder fails.
type Failure string

// Crash kills the holder and closes its connections. The partitions cut a running holder
// off from the store, in both directions or in one. Restart stops the store's server for
// longer than a lease and starts it again.
const (
	Crash             Failure = "crash"
	Partition         Failure = "partition"
	PartitionRequests Failure = "partition-requests"
	PartitionReplies  Failure = "partition-replies"
	Restart           Failure = "restart"
	// Pause and Kill send SIGSTOP and SIGKILL to a holder in a separate process.
	Pause Failure = "pause"
	Kill  Failure = "kill"
)

// bySignal reports whether the holder must run in a separate process.
func (f Failure) bySignal() bool { return f == Pause || f == Kill }

// halts reports whether the failure stops the holder from running.
func (f Failure) halts() bool { return f == Crash || f.bySignal() }

func allFailures() []Failure {
	return []Failure{Crash, Partition, PartitionRequests, PartitionReplies, Restart, Pause, Kill}
}

// ParseFailures parses a comma-separated list of failures. For "all" it returns nil, which
// in a FailoverConfig selects all that the candidate supports.
func ParseFailures(text string) ([]Failure, error) {
	if text == "all" {
		return nil, nil
	}
	var found []Failure
	for name := range strings.SplitSeq(text, ",") {
		f := Failure(strings.TrimSpace(name))
		if !slices.Contains(allFailures(), f) {
			return nil, fmt.Errorf("unknown failure %q; available: %s", f, joinFailures(allFailures()))
		}
		if !slices.Contains(found, f) {
			found = append(found, f)
		}
	}
	return found, nil
}

func joinFailures(failures []Failure) string {
	names := make([]string, len(failures))
	for i, f := range failures {
		names[i] = string(f)
	}
	return strings.Join(names, ", ")
}

func supportedFailures(c Candidate) []Failure {
	return slices.DeleteFunc(allFailures(), func(f Failure) bool { return c.checkFailure(f) != nil })
}

// checkFailure returns an error if f cannot be injected into c.
func (c Candidate) checkFailure(f Failure) error {
	switch {
	case f.bySignal() && (c.Command == nil || c.serverInfo == nil):
		return fmt.Errorf("%s: a holder on %s cannot run in a separate process", f, c.Backend)
	case f == Pause && !live.CanStop:
		return fmt.Errorf("%s: processes cannot be stopped on this system", f)
	case f == Restart && (c.Faults.Stop == nil || c.Faults.Start == nil):
		return fmt.Errorf("%s: the %s server cannot be restarted: it was not started here, or would lose its data", f, c.Backend)
	case f != Crash && f != Restart && !c.networked():
		return fmt.Errorf("%s: backend %s has no network to partition", f, c.Backend)
	}
	return nil
}

func (c Candidate) networked() bool { return c.Address != nil && c.Address(0) != "" }

// Network describes the network of the healthy holders.
type Network struct {
	// Latency is added in each direction, plus up to Jitter per chunk of bytes.
	Latency, Jitter time.Duration
	// LossPerMille is the fraction of requests, and of responses, that are silently
	// dropped.
	LossPerMille int64
}

// FailoverConfig configures MeasureFailover. Candidate is required; other fields have the
// defaults given below.
//
// Each trial has its own lock, holder and waiters, each on its own connections. The holder
// writes to a protected resource every WriteEvery while it considers its lease valid, and
// fails at a random phase of the renewal interval. The resource is in this process, and
// rejects reads and writes with a stale fencing token. Four intervals are timed:
//
//	last write   failure        takeover        grant        first write
//	of the old      │               │             │            of the new
//	    ·───────────┼───────────────┼─────────────┼─────────────────·
//	                │◄── detect ───►│◄─ acquire ─►│◄──── resume ───►│
//	    │◄────────────────────── outage ───────────────────────────►│
//
//	detect    from the failure until a waiter sends the write that wins the lock
//	acquire   from then until Acquire returns
//	resume    from then until the new holder has read and written the resource
//	outage    from the old holder's last write to the new holder's first
//
// "failover" is detect plus acquire, and "beyond the lease" is the failover minus what
// remained of the lease. "phase" is the age of the holder's last successful write to the
// lock's key at the time of the failure. A partitioned holder keeps writing until its
// lease expires, so its outage is shorter than its failover.
type FailoverConfig struct {
	Candidate Candidate
	// Failures gives one cell each. Default: all that the candidate supports.
	Failures []Failure
	// Trials is the number of trials per cell. Default 60.
	Trials int
	// Parallel is the number of concurrent trials. Default 20.
	Parallel int
	// Waiters is the number of waiters per lock. Default 1.
	Waiters int
	// WriteEvery is the interval between protected writes. Default TTL/200, at least 1ms.
	WriteEvery time.Duration
	// ResourceLatency is added to each access of the resource.
	ResourceLatency time.Duration
	// Downtime is how long Restart keeps the server down. Default 1.5 TTL.
	Downtime time.Duration
	// Healthy is how long HealthyHolders clients (default 30) hold locks over Network, to
	// count false failovers. Zero skips this cell.
	Healthy        time.Duration
	HealthyHolders int
	Network        Network
	// Progress, if set, receives estimates of the elapsed and the total time.
	Progress func(done, total time.Duration)
}

func (c FailoverConfig) withDefaults() FailoverConfig {
	if c.Failures == nil {
		c.Failures = supportedFailures(c.Candidate)
	}
	if c.Trials == 0 {
		c.Trials = 60
	}
	if c.Parallel == 0 {
		c.Parallel = 20
	}
	c.Parallel = min(c.Parallel, c.Trials)
	if c.Waiters == 0 {
		c.Waiters = 1
	}
	ttl := c.Candidate.Settings.TTL
	if c.WriteEvery == 0 {
		c.WriteEvery = max(ttl/200, time.Millisecond)
	}
	if c.Downtime == 0 {
		c.Downtime = ttl + ttl/2
	}
	if c.HealthyHolders == 0 {
		c.HealthyHolders = 30
	}
	if c.Progress == nil {
		c.Progress = func(time.Duration, time.Duration) {}
	}
	return c
}

// Validate checks c, including that the candidate supports its failures.
func (c FailoverConfig) Validate() error {
	if err := c.Candidate.validate(); err != nil {
		return err
	}
	c = c.withDefaults()
	for _, n := range []struct {
		name        string
		value, most int
	}{{"trials", c.Trials, 100_000}, {"parallel", c.Parallel, maxClients}, {"waiters", c.Waiters, maxClients}, {"holders", c.HealthyHolders, maxClients}} {
		if err := checkRange(n.name, n.value, n.most); err != nil {
			return err
		}
	}
	for _, d := range []struct {
		name  string
		value time.Duration
	}{{"write interval", c.WriteEvery}, {"downtime", c.Downtime}, {"resource latency", c.ResourceLatency + 1}, {"healthy time", c.Healthy + 1},
		{"latency", c.Network.Latency + 1}, {"jitter", c.Network.Jitter + 1}} {
		if d.value <= 0 || d.value > maxDuration {
			return fmt.Errorf("%s %s is not between 0 and %s", d.name, d.value, maxDuration)
		}
	}
	if p := c.Network.LossPerMille; p < 0 || p > 1000 {
		return fmt.Errorf("loss of %d per mille is not between 0 and 1000", p)
	}
	if c.Network.Latency+c.Network.Jitter > 0 && c.Healthy > 0 && !c.Candidate.networked() {
		return fmt.Errorf("backend %s has no network to add latency or jitter to", c.Candidate.Backend)
	}
	for _, f := range c.Failures {
		if err := c.Candidate.checkFailure(f); err != nil {
			return err
		}
	}
	return nil
}

// failoverRun is the state of one MeasureFailover call.
type failoverRun struct {
	c      FailoverConfig
	ttl    time.Duration
	result *result.Result
	seed   uint64
	trials int    // started so far
	prefix string // lock name prefix, for runs that fraction a store
	done   time.Duration
	total  time.Duration
}

// MeasureFailover measures how long a lock has no working holder after a failure, and how
// often a healthy holder loses its lock. If ctx is canceled, it returns a partial result
// marked Incomplete and a nil error. Other failures return the partial result with an
// error.
func MeasureFailover(ctx context.Context, c FailoverConfig) (*result.Result, error) {
	c = c.withDefaults()
	if err := c.Validate(); err != nil {
		return nil, err
	}
	r := &failoverRun{c: c, ttl: c.Candidate.Settings.TTL, result: result.New(result.Failover), seed: uint64(time.Now().UnixNano())}
	if c.Candidate.Server != "" {
		r.result.Notes = append(r.result.Notes, c.Candidate.Backend+": "+c.Candidate.Server)
	}
	batches := (c.Trials + c.Parallel - 1) / c.Parallel
	each := r.ttl + 2*c.Candidate.Settings.RenewEvery
	for _, f := range c.Failures {
		r.total += time.Duration(batches) * each
		if f == Restart {
			r.total += time.Duration(batches) * c.Downtime
		}
	}
	r.total += c.Healthy
	err := r.measure(ctx)
	if ctx.Err() != nil {
		r.result.Incomplete = true
		r.result.Notes = append(r.result.Notes, "interrupted: the results are partial")
		return r.result, nil
	}
	return r.result, err
}

func (r *failoverRun) measure(ctx context.Context) error {
	for _, f := range r.c.Failures {
		if err := r.cell(ctx, f); err != nil {
			return err
		}
	}
	if r.c.Healthy > 0 {
		return r.falseFailovers(ctx)
	}
	return nil
}

func (r *failoverRun) advance(d time.Duration) {
	r.done = min(r.done+d, r.total)
	r.c.Progress(r.done, r.total)
}

// trialResults collects the trials of one cell.
type trialResults struct {
	mu         sync.Mutex
	times      []trialTimes
	noTakeover int             // trials in which no waiter got the lock
	invalid    int             // trials in which the lock was lost before the failure
	downtimes  []time.Duration // from stopping the server until it was up again
	err        error
}

func (o *trialResults) add(t trialTimes, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case err == nil:
		o.times = append(o.times, t)
	case errors.Is(err, errNoFailover):
		o.noTakeover++
	case errors.Is(err, errLostEarly):
		o.invalid++
	case o.err == nil:
		o.err = err
	}
}

func (r *failoverRun) newTrial(f Failure) *trial {
	n := r.trials
	r.trials++
	return &trial{
		c: &r.c, failure: f, number: n, name: fmt.Sprintf("%s%s-%d", r.prefix, f, n),
		random: rand.New(rand.NewPCG(r.seed, uint64(n))), resource: &resource{latency: r.c.ResourceLatency},
	}
}

func (r *failoverRun) newTrials(f Failure, n int) []*trial {
	trials := make([]*trial, n)
	for i := range trials {
		trials[i] = r.newTrial(f)
	}
	return trials
}

// remaining returns the number of trials still to run. Invalid trials are repeated, but
// only up to wanted times, so that a run on an overloaded machine ends.
func (o *trialResults) remaining(wanted int) int {
	if o.err != nil || o.invalid > wanted {
		return 0
	}
	return max(0, wanted-len(o.times)-o.noTakeover)
}

// cell measures one kind of failure in batches of concurrent trials.
func (r *failoverRun) cell(ctx context.Context, f Failure) error {
	var o trialResults
	monitor, err := r.monitorInterference(ctx)
	if err != nil {
		return err
	}
	for o.remaining(r.c.Trials) > 0 && ctx.Err() == nil {
		trials := r.newTrials(f, min(o.remaining(r.c.Trials), r.c.Parallel))
		if f == Restart {
			monitor.stop() // the baseline is meaningless while the server is down
			r.restartBatch(ctx, trials, &o)
			r.advance(r.c.Downtime)
		} else {
			r.batch(ctx, trials, &o)
		}
		r.advance(r.ttl + 2*r.c.Candidate.Settings.RenewEvery)
	}
	monitor.stop()
	if len(o.times) > 0 {
		r.result.Cells = append(r.result.Cells, r.describe(f, &o, monitor))
	}
	if len(o.times) < r.c.Trials {
		r.result.Incomplete = true
	}
	return o.err
}

// batch runs trials concurrently and waits for them.
func (r *failoverRun) batch(ctx context.Context, trials []*trial, o *trialResults) {
	var all sync.WaitGroup
	for _, t := range trials {
		all.Go(func() {
			defer t.tearDown()
			if err := t.setUp(ctx); err != nil {
				o.add(trialTimes{}, err)
				return
			}
			o.add(t.run(ctx, t.injectFailure))
		})
	}
	all.Wait()
}

// restartBatch is like batch, but all trials share one server restart, each at its own
// phase. When it returns, the server is up or o.err is set.
func (r *failoverRun) restartBatch(ctx context.Context, trials []*trial, o *trialResults) {
	var all, ready sync.WaitGroup
	serverDown := make(chan struct{}) // closed when the server has been stopped
	for _, t := range trials {
		ready.Add(1)
		all.Go(func() {
			defer t.tearDown()
			here := sync.OnceFunc(ready.Done)
			defer here()
			if err := t.setUp(ctx); err != nil {
				o.add(trialTimes{}, err)
				return
			}
			o.add(t.run(ctx, func(ctx context.Context) error {
				here()
				select {
				case <-serverDown:
					return nil
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			}))
		})
	}
	ready.Wait()
	// The holders acquired at random times; a further random delay spreads their phases.
	_ = sleep(ctx, time.Duration(rand.Int64N(int64(r.c.Candidate.Settings.RenewEvery))))
	if ctx.Err() == nil {
		for _, t := range trials {
			t.markFailure()
		}
		stopped := time.Now()
		err := r.c.Candidate.Faults.Stop()
		close(serverDown)
		_ = sleep(ctx, r.c.Downtime)
		if err = errors.Join(err, r.c.Candidate.Faults.Start()); err != nil {
			o.add(trialTimes{}, fmt.Errorf("restart of %s: %w", r.c.Candidate.Backend, err))
		}
		o.downtimes = append(o.downtimes, time.Since(stopped))
	}
	all.Wait()
}

// describe summarizes the trials.
func (r *failoverRun) describe(f Failure, o *trialResults, monitor *interferenceMonitor) result.Cell {
	c := r.c.Candidate.cell(string(f), result.Label{Key: "failure", Value: string(f)}, result.Label{Key: "waiters", Value: fmt.Sprint(r.c.Waiters)})
	part := func(name string, get func(trialTimes) time.Duration, tried bool) {
		var all []time.Duration
		for _, t := range o.times {
			if !tried || t.sawTakeover {
				all = append(all, get(t))
			}
		}
		d, ok := result.NewDistribution(name, all)
		c.AddDistribution(d, ok)
		if ok && name != "phase" {
			addTTLRatios(&c, d, all, r.ttl)
		}
	}
	part(result.DetectName, func(t trialTimes) time.Duration { return t.detect }, true)
	part(result.AcquireName, func(t trialTimes) time.Duration { return t.acquire }, true)
	part(result.ResumeName, func(t trialTimes) time.Duration { return t.resume }, false)
	part(result.OutageName, func(t trialTimes) time.Duration { return t.outage }, false)
	part(result.FailoverName, func(t trialTimes) time.Duration { return t.failover }, false)
	if !f.bySignal() { // renewals in another process are not traced
		part("phase", func(t trialTimes) time.Duration { return t.phase }, false)
	}
	r.addOverhead(&c, f, o)
	c.Metrics = append(c.Metrics, result.Metric{Name: "trials", Unit: "trials", Value: float64(len(o.times))})
	stale, overlaps := int64(0), 0
	for _, t := range o.times {
		stale += t.stale
		if t.overlapped {
			overlaps++
		}
	}
	c.Metrics = append(c.Metrics, result.Metric{Name: "stale accesses refused", Unit: "accesses", Value: float64(stale), Better: result.LowerIsBetter},
		result.Metric{Name: "two holders", Unit: "trials", Value: float64(overlaps), Better: result.LowerIsBetter})
	if overlaps > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf("in %d trials the old holder still considered its lease valid at the next grant and kept writing, so their outage is meaningless", overlaps))
	}
	if n := len(o.times); n < r.c.Trials {
		c.Notes = append(c.Notes, fmt.Sprintf("%d of %d trials", n, r.c.Trials))
	}
	if o.noTakeover > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf("in %d further trials the lock did not pass to another client", o.noTakeover))
	}
	if o.invalid > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf("%d further trials were discarded: the holder lost its lock before the injected failure, so the machine is too busy or the ttl too short", o.invalid))
	}
	if f == Restart {
		c.AddDistribution(result.NewDistribution("downtime", o.downtimes))
		c.Notes = append(c.Notes, fmt.Sprintf("the server was restarted after %s (downtime includes its startup); up to %d trials shared each restart, so the samples are not independent",
			r.c.Downtime, r.c.Parallel))
	}
	if len(o.times) > 0 && !o.times[0].sawTakeover {
		c.Notes = append(c.Notes, "this lock's requests are not traced, so the failover is not split into detect and acquire")
	}
	monitor.describe(&c, r.ttl)
	return c
}

// addOverhead reports the part of each failover that the lease does not explain. Most of a
// failover is the rest of the lease: Candidate.Lease minus the age of the last renewal, on
// any machine. Only the excess depends on the implementation and the machine. It is known
// only for failures after which no renewal reaches the store.
func (r *failoverRun) addOverhead(c *result.Cell, f Failure, o *trialResults) {
	if r.c.Candidate.Name != reference.Name || f != Crash && f != Partition && f != PartitionRequests {
		return
	}
	lease := r.c.Candidate.Lease()
	var late []time.Duration
	for _, t := range o.times {
		late = append(late, max(0, t.failover-(lease-t.phase)))
	}
	c.AddDistribution(result.NewDistribution(result.OverheadName, late))
	c.Notes = append(c.Notes, fmt.Sprintf(
		"a failover includes the rest of the lease: %s (the ttl plus the drift allowance) minus the age of the last renewal (phase); %q is the excess", lease, result.OverheadName))
}

// addTTLRatios adds the median (with its samples) and the p99 of d as fractions of the
// TTL.
func addTTLRatios(c *result.Cell, d result.Distribution, all []time.Duration, ttl time.Duration) {
	samples := make([]float64, len(all))
	for i, t := range all {
		samples[i] = float64(t) / float64(ttl)
	}
	for _, m := range []struct {
		fraction float64
		name     string
		samples  []float64
	}{{0.5, "/ttl", samples}, {0.99, " p99/ttl", nil}} {
		q, ok := d.Quantile(m.fraction)
		if !ok {
			continue
		}
		c.Metrics = append(c.Metrics, result.Metric{
			Name: d.Name + m.name, Unit: "x", Value: float64(q.Value) / float64(ttl),
			Low: float64(q.Low) / float64(ttl), High: float64(q.High) / float64(ttl), Better: result.LowerIsBetter, Samples: m.samples,
		})
	}
}
