package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/subjects/reference"
)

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
	part("detect", func(t trialTimes) time.Duration { return t.detect }, true)
	part("acquire", func(t trialTimes) time.Duration { return t.acquire }, true)
	part("resume", func(t trialTimes) time.Duration { return t.resume }, false)
	part("outage", func(t trialTimes) time.Duration { return t.outage }, false)
	part("failover", func(t trialTimes) time.Duration { return t.failover }, false)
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
		share   float64
		name    string
		samples []float64
	}{{0.5, "/ttl", samples}, {0.99, " p99/ttl", nil}} {
		q, ok := d.Quantile(m.share)
		if !ok {
			continue
		}
		c.Metrics = append(c.Metrics, result.Metric{
			Name: d.Name + m.name, Unit: "x", Value: float64(q.Value) / float64(ttl),
			Low: float64(q.Low) / float64(ttl), High: float64(q.High) / float64(ttl), Better: result.LowerIsBetter, Samples: m.samples,
		})
	}
}
