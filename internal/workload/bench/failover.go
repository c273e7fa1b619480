package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// NoFailure leaves the holders alone, and counts how many lose their lock anyway: the false failovers.
const NoFailure fault.Effect = "none"

// Failures lists the failures of a lock. A restart stops the server for one and a half ttl; the others hit the holder.
func Failures() []fault.Effect {
	return []fault.Effect{fault.Crash, fault.Partition, fault.PartitionRequests, fault.PartitionReplies, fault.Pause, fault.StoreRestart, NoFailure}
}

// The clients of Failover.
const holder, waiter = 0, 1

// FailoverConfig configures Failover. Only Target is required.
type FailoverConfig struct {
	Target
	// Failures defaults to a crash and, if the backend has a network, a partition.
	Failures []fault.Effect
	// Faults lists the plans to measure under, one after another; see [Conditions].
	Faults []fault.Plan
	// Trials is the number of failovers for each cell, by default DefaultSamples. Duration is the time after
	// which a cell makes do with fewer, by default DefaultFailoverTTLs times the ttl.
	Trials   int
	Duration time.Duration
	// Parallel is the number of locks that the holder has when it fails. The default depends on the speed of
	// the server.
	Parallel int
}

// DefaultFailoverTTLs leaves time for the default trials: a batch takes two to three ttl.
const DefaultFailoverTTLs = 24

// Bounds of the default for FailoverConfig.Parallel. A library that renews all its locks at once has one phase
// in each batch, so there must be several batches.
const minParallel, maxParallel = 5, DefaultSamples / 8

// Validate checks c without starting a server.
func (c FailoverConfig) Validate() error {
	const limit = 1000
	if c.Subject.Application != nil {
		return c.validateApplication()
	}
	if c.Parallel < 0 || c.Parallel > limit {
		return fmt.Errorf("parallel %d is not between 1 and %d", c.Parallel, limit)
	}
	return cmp.Or(
		known("failure", c.Failures, Failures()), distinct("failure", c.Failures),
		validateEffort("trials", cmp.Or(c.Trials, 1), cmp.Or(c.Duration, 1)), conditions(c.Faults).validate(), c.Target.Validate())
}

// Failover measures the time from a holder's failure until a waiting client has the lock.
func Failover(ctx context.Context, c FailoverConfig) (*result.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	b := newBenchmark(result.Failover, c.Target)
	if c.Subject.Application != nil {
		err := b.applicationFailover(ctx, c)
		return b.finish(ctx, err, gapAnswer(c.Subject.Application, b.Cells))
	}
	err := b.failover(ctx, c, func(f fault.Effect, faults fault.Plan) []result.Label {
		return slices.Concat([]result.Label{{Key: result.FailureLabel, Value: string(f)}}, conditions(c.Faults).labels(faults), leaseLabels(c.Target))
	})
	return b.finish(ctx, err, failoverAnswer(b.Cells))
}

func failoverAnswer(cells []result.Cell) string {
	if len(cells) == 0 {
		return ""
	}
	ttl := cells[0].Label(result.TTLLabel)
	switch f := fault.Effect(cells[0].Label(result.FailureLabel)); f {
	case NoFailure:
		return fmt.Sprintf("Healthy holders with ttl %s: %s.", ttl, curve(cells, result.FailureLabel, string(f)))
	case fault.PartitionRequests, fault.PartitionReplies:
		return fmt.Sprintf("Failover after a one-way partition, ttl %s: %s.", ttl, curve(cells, result.FailureLabel, string(f)))
	default:
		return fmt.Sprintf("Failover after a %s, ttl %s: %s.", f, ttl, curve(cells, result.FailureLabel, string(f)))
	}
}

// failover starts the clients, and adds a cell for each failure and condition.
func (b *benchmark) failover(ctx context.Context, c FailoverConfig, labels func(fault.Effect, fault.Plan) []result.Label) error {
	all := conditions(c.Faults).orNone()
	return b.run(ctx, c.Target, 2, all.skewed(2), func(s *session) error {
		var calibration tally
		f, err := newFailer(s, c, &calibration)
		if err != nil {
			return err
		}
		if !f.renews && b.Kind == result.Failover {
			b.Notef("The lock is not renewed, so its holders fail within %s of acquiring it.", humanize.Duration(s.RenewEvery))
		}
		for i, failure := range f.c.Failures {
			for j, faults := range all {
				c.progress("%d of %d: %s", i*len(all)+j+1, len(f.c.Failures)*len(all), cellName(labels(failure, faults)))
				t := &tally{overlaps: calibration.overlaps}
				calibration.overlaps = 0
				err := f.measure(failure, faults, t)
				if errors.Is(err, errNotGranted) && len(faults) > 0 {
					t.remark, b.Incomplete, err = "no holder gets the lock", true, nil
				}
				name := result.FailoverName
				if failure == NoFailure {
					name = ""
				}
				b.addCell(t, name, err != nil, labels(failure, faults)...)
				if err != nil {
					return err
				}
				if failure == fault.Crash || failure == fault.Partition {
					b.noteIgnoredTTL(s, t, failure, faults)
				}
			}
		}
		return nil
	})
}

// noteIgnoredTTL adds a note if a failover without other faults is far from what the ttl explains.
func (b *benchmark) noteIgnoredTTL(s *session, t *tally, failure fault.Effect, faults fault.Plan) {
	if has(faults, fault.Partition, fault.PacketLoss, fault.ClockOffset) || size(faults, fault.Latency)+size(faults, fault.Jitter) > s.TTL/20 {
		return
	}
	median := time.Duration(result.Median(t.samples))
	// A lock may be tied to a connection, and is then free as soon as its holder crashes.
	tooFast := len(t.samples) > 0 && median < s.TTL/3 && failure == fault.Partition
	tooSlow := len(t.samples) > 0 && median > 2*s.TTL
	if t.stuck > 0 || tooFast || tooSlow {
		b.Notef("%s does not seem to use the ttl that it is given, or adds delays of its own: a failover should take about %s.",
			s.target.name(), s.TTL)
	}
}

// failer measures the cells of Failover, one after another.
type failer struct {
	*session
	c      FailoverConfig
	renews bool
}

// newFailer fills in the defaults of c, and finds out whether the lock is renewed.
func newFailer(s *session, c FailoverConfig, t *tally) (*failer, error) {
	if err := s.supported(slices.Concat(c.Faults...)...); err != nil {
		return nil, err
	}
	if len(c.Failures) == 0 {
		c.Failures = []fault.Effect{fault.Crash}
		if s.canInject(fault.Partition) == nil {
			c.Failures = append(c.Failures, fault.Partition)
		}
	}
	for _, f := range c.Failures {
		if err := s.canInject(f); err != nil {
			return nil, err
		}
	}
	parallel, err := s.parallel(maxParallel)
	if err != nil {
		return nil, err
	}
	c.Trials, c.Duration, c.Parallel = cmp.Or(c.Trials, DefaultSamples), cmp.Or(c.Duration, DefaultFailoverTTLs*s.TTL), cmp.Or(c.Parallel, parallel)
	f := &failer{session: s, c: c}
	if f.renews, err = s.renews(t); err == nil && !f.renews && slices.Contains(c.Failures, NoFailure) {
		err = errors.New("the lock is not renewed, so it has no false failovers to count")
	}
	return f, err
}

// parallel returns how many locks a batch can have without overloading the server, up to limit. In each renewal
// interval, a lock with a waiter costs up to two uncontended cycles.
func (s *session) parallel(limit int) (int, error) {
	cycle, err := s.cycleTime(2 * warmUpCycles)
	if err != nil {
		return 0, err
	}
	return min(max(int(s.RenewEvery/(2*cycle)), minParallel), limit), nil
}

// canInject returns an error if the world cannot inject a failure. It tries those that do no harm.
func (s *session) canInject(f fault.Effect) error {
	if f == NoFailure || f == fault.Crash || f == fault.StoreRestart {
		return nil
	}
	return s.supported(fault.Fault{Effect: f, Target: holder})
}

func (f *failer) measure(failure fault.Effect, faults fault.Plan, t *tally) error {
	// A batch that waits for a partition to end would seldom meet one, so the waiter's are timed by the failure.
	steady, _ := split(faults)
	partition := size(faults, fault.Partition)
	for client, p := range []fault.Plan{holder: faults, waiter: steady} {
		end, err := f.disturb(p, client)
		if err != nil {
			return err
		}
		defer end()
	}
	limit := f.callLimit() + 2*partition + size(faults, fault.ClockOffset).Abs()
	if failure == NoFailure {
		return f.watch(max(f.c.Duration, PartitionPeriod*partition), limit, t)
	}
	w, minBatches := f.newWindow(f.c.Trials, f.c.Duration, steady), 1
	if partition > 0 {
		minBatches = PartitionPeriod
	}
	batches, lost := (f.c.Trials+f.c.Parallel-1)/f.c.Parallel, 0
	for i := 0; t.stuck == 0 && (i < minBatches || f.open(w, t)); i++ {
		n := f.c.Parallel
		if partition == 0 { // or the batches that a partition hits would have less weight
			n = min(n, max(f.c.Trials-t.count(), minParallel))
		}
		b, err := f.newBatch(holder, waiter, n, limit)
		if err == nil {
			if f.renews {
				// Spread the batches over the interval too, for a library that renews all its locks at once.
				slot := f.RenewEvery / time.Duration(batches)
				b.settle()
				f.Sleep(time.Duration(i%batches)*slot + f.Random(slot))
			}
			stop := func() error { return nil }
			if partition > 0 {
				cut := fault.Fault{Effect: fault.Partition, Target: waiter, Duration: partition}
				stop = f.flap(cut, time.Duration(i%PartitionPeriod)*partition+f.Random(partition))
			}
			n, err = b.fail(failure, t)
			_ = stop()
			lost += n
		}
		_, endErr := b.end(t)
		if err := cmp.Or(f.Err(), err, endErr); err != nil {
			return err
		}
		if lost > 0 {
			t.remark = fmt.Sprintf("%d lost before failing", lost)
		}
		if t.count() == 0 && i >= minBatches {
			break // no holder lasts until its failure
		}
	}
	return nil
}

// fail makes the holder fail, and adds the time of each takeover. It returns how many locks the holder had
// already lost.
func (b *batch) fail(failure fault.Effect, t *tally) (lost int, err error) {
	defer b.timing(t)()
	kept := b.kept()
	var began atomic.Int64
	f := fault.Fault{Effect: failure, Target: holder}
	if fault.Describe(failure).OnStore() {
		f.Target = fault.Store
	}
	heal, err := b.inject(f, func() { began.Store(int64(b.Now())) })
	if err != nil {
		return 0, err
	}
	if failure == fault.StoreRestart {
		b.Sleep(3 * b.TTL / 2)
		if err := heal(); err != nil {
			return 0, err
		}
	}
	b.harmed = true
	if failure == fault.Crash {
		b.restart, heal = heal, func() error { return nil }
	}
	return b.takeOver(kept, time.Duration(began.Load()), heal, t)
}

// kept reports for each lock whether the holder still has it.
func (b *batch) kept() []bool {
	kept := make([]bool, len(b.locks))
	b.each(len(kept), func(i int) { kept[i] = b.keeps(i) })
	return kept
}

// takeOver adds the time from the start of a failure to the waiter's grant for each kept lock, and then heals
// the failure. It returns the number of the other locks.
func (b *batch) takeOver(kept []bool, began time.Duration, heal func() error, t *tally) (lost int, err error) {
	var notKept atomic.Int64
	checks := make([]func(), len(kept))
	b.each(len(kept), func(i int) {
		granted := kept[i] && b.awaited[i].Wait(began+b.limit-b.Now())
		switch at := b.awaited[i].Times().Granted; {
		case granted && at >= began:
			t.add(at - began)
			// Ask the old holder now whether it still holds the lock. It may be unable to answer until the failure is healed.
			checks[i] = b.Go(func() { b.held[i].Check(2 * b.limit) })
		case granted || !kept[i]:
			notKept.Add(1)
		case b.Err() == nil:
			t.addStuck(b.limit)
		}
	})
	err = heal()
	for _, join := range checks {
		if join != nil {
			join()
		}
	}
	return int(notKept.Load()), err
}

// watch counts the false failovers of healthy holders.
func (f *failer) watch(span, limit time.Duration, t *tally) error {
	b, err := f.newBatch(holder, waiter, f.c.Parallel, limit)
	if err == nil {
		began, end := f.Now(), f.timing(t)
		b.harmed = true
		f.Sleep(span)
		end()
		var lost int64
		var held time.Duration
		for i, kept := range b.kept() {
			// After an interruption the holder cannot be asked, and only a takeover shows a loss.
			until := f.Now()
			if b.awaited[i].Granted() || !kept && f.Err() == nil {
				lost, until = lost+1, cmp.Or(b.awaited[i].Times().Granted, until)
			}
			held += max(0, until-began)
		}
		low, high := result.PoissonInterval(lost)
		hours := max(held, time.Millisecond).Hours()
		t.metrics = append(t.metrics, result.Metric{
			Name: result.FalseFailoversName, Unit: "1/h", Value: float64(lost) / hours, Low: low / hours,
			High: high / hours, Better: result.LowerIsBetter,
		})
		t.remark = fmt.Sprintf("%d of %d lost in %s", lost, f.c.Parallel, humanize.Duration((f.Now() - began).Round(100*time.Millisecond)))
	}
	_, endErr := b.end(t)
	return cmp.Or(f.Err(), err, endErr)
}
