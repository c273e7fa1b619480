package bench

// This file has the Failover benchmark for a lock library. One client holds a batch of locks (see
// batch.go) and another client waits for them. The holder is made to fail, and the time until the
// waiter gets each lock is one sample. Applications are measured in application.go.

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

// NoFailure is a value for FailoverConfig.Failures that leaves the holder healthy. The cell for
// NoFailure counts false failovers: the locks that the holder loses although it is healthy.
const NoFailure fault.Effect = "none"

// Failures lists the failures that Failover can measure for a lock library. fault.StoreRestart
// stops the server for one and a half times the ttl. The other faults hit the holder.
func Failures() []fault.Effect {
	return []fault.Effect{
		fault.Crash, fault.Partition, fault.PartitionRequests, fault.PartitionReplies,
		fault.Pause, fault.StoreRestart, NoFailure,
	}
}

// The indexes of the two clients of Failover. The holder fails, and the waiter takes over its
// locks.
const holder, waiter = 0, 1

// FailoverConfig configures Failover. Only Target is required.
type FailoverConfig struct {
	Target
	// Failures lists the ways in which the holder fails; see [Failures]. The default is a crash
	// and, if the clients reach the backend over a network, a partition.
	Failures []fault.Effect
	// Faults lists sets of background faults, such as latency; see [Conditions]. Each failure is
	// measured once under each set. The default is one measurement without background faults.
	Faults []fault.Plan
	// Samples is the number of failovers to time for each cell. Zero means DefaultSamples, or
	// DefaultApplicationSamples for an application.
	Samples int
	// Duration is the time after which a cell begins no further batch, even if it has fewer
	// samples. Zero means DefaultFailoverTTLs times the ttl. Under a recurring partition, a cell
	// may go on for longer, because it needs PartitionPeriod batches.
	Duration time.Duration
	// Parallel is the number of locks that the holder has when it fails. Each lock gives one
	// sample. Zero means a number that suits the speed of the server.
	Parallel int
}

// DefaultFailoverTTLs is the default of FailoverConfig.Duration, in multiples of the ttl. It is
// chosen so that there is time to take DefaultSamples samples. That takes eight batches of
// maxParallel locks, and a batch takes two to three ttls.
const DefaultFailoverTTLs = 24

// minParallel and maxParallel bound the default of FailoverConfig.Parallel, the number of locks in
// a batch. The maximum spreads the default number of samples over at least eight batches. One large
// batch would not do, because some libraries renew all their locks at once. All leases of the batch
// would then expire together, and give nearly the same sample.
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
		checkKnown("failure", c.Failures, Failures()),
		checkDistinct("failure", c.Failures),
		validateEffort(cmp.Or(c.Samples, 1), cmp.Or(c.Duration, 1)),
		conditions(c.Faults).validate(),
		c.Target.Validate(),
	)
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
		return slices.Concat(
			[]result.Label{{Key: result.FailureLabel, Value: string(f)}},
			conditions(c.Faults).labels(faults),
			leaseLabels(c.Target),
		)
	})
	return b.finish(ctx, err, failoverAnswer(b.Cells))
}

// failoverAnswer returns the sentence that sums up the result. It describes the first kind of
// failure that was measured.
func failoverAnswer(cells []result.Cell) string {
	if len(cells) == 0 {
		return ""
	}
	ttl := cells[0].Label(result.TTLLabel)
	switch f := fault.Effect(cells[0].Label(result.FailureLabel)); f {
	case NoFailure:
		return fmt.Sprintf("Healthy holders with ttl %s: %s.", ttl, summarizeSeries(cells, result.FailureLabel, string(f)))
	case fault.PartitionRequests, fault.PartitionReplies:
		return fmt.Sprintf("Failover after a one-way partition, ttl %s: %s.", ttl, summarizeSeries(cells, result.FailureLabel, string(f)))
	default:
		return fmt.Sprintf("Failover after a %s, ttl %s: %s.", f, ttl, summarizeSeries(cells, result.FailureLabel, string(f)))
	}
}

// failover starts the clients, and adds a cell for each combination of a failure and a set of
// background faults. The labels callback returns the labels of the cell for such a combination.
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
				c.progress(rowStep(i*len(all)+j, len(f.c.Failures)*len(all), cellName(labels(failure, faults)), all.rowLimit(f.c.Duration)))
				// calibration has the overlaps that newFailer saw while it found out whether the lock renews
				// its leases. They belong to no cell, but must not go unreported, so the first cell counts
				// them.
				t := &tally{overlaps: calibration.overlaps}
				calibration.overlaps = 0
				err := f.measure(failure, faults, t)
				// Background faults may be so severe that the lock cannot be acquired. The cell
				// then says so, and the other cells are still measured.
				if errors.Is(err, errNotGranted) && len(faults) > 0 {
					t.remark = "no holder gets the lock"
					b.Incomplete = true
					err = nil
				}
				name := result.FailoverName
				if failure == NoFailure {
					name = "" // the cell has no times, only a count of lost locks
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

// noteIgnoredTTL adds a note to the result if the failovers in t took much more or much less time
// than the ttl, or if a lock was not taken over at all. That suggests that the lock does not use
// the ttl that it is given. There is no note if the background faults could be the cause.
func (b *benchmark) noteIgnoredTTL(s *session, t *tally, failure fault.Effect, faults fault.Plan) {
	if has(faults, fault.Partition, fault.PacketLoss, fault.ClockOffset) ||
		size(faults, fault.Latency)+size(faults, fault.Jitter) > s.TTL/20 {
		return
	}
	median := time.Duration(result.Median(t.samples))
	// A fast failover is suspicious only after a partition, and not after a crash. A crash closes the
	// holder's connection, and some servers rightly free the holder's locks as soon as that happens.
	tooFast := len(t.samples) > 0 && median < s.TTL/3 && failure == fault.Partition
	tooSlow := len(t.samples) > 0 && median > 2*s.TTL
	if t.stuck > 0 || tooFast || tooSlow {
		b.Notef("%s does not seem to use the ttl that it is given, or adds delays of its own: a failover should take about %s.",
			s.target.displayName(), s.TTL)
	}
}

// A failer measures the cells of Failover, one after another.
type failer struct {
	*session
	// c is the configuration, with its defaults filled in.
	c FailoverConfig
	// renews reports whether the lock renews its leases.
	renews bool
}

// newFailer checks that the faults and failures of c can be injected, fills in the defaults of c,
// and finds out whether the lock renews its leases. Any overlap of two holders that it sees is
// recorded in t.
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
	parallel, err := s.batchSize(maxParallel)
	if err != nil {
		return nil, err
	}
	c.Samples = cmp.Or(c.Samples, DefaultSamples)
	c.Duration = cmp.Or(c.Duration, DefaultFailoverTTLs*s.TTL)
	c.Parallel = cmp.Or(c.Parallel, parallel)
	f := &failer{session: s, c: c}
	if f.renews, err = s.renewsLeases(t); err == nil && !f.renews && slices.Contains(c.Failures, NoFailure) {
		err = errors.New("the lock is not renewed, so it has no false failovers to count")
	}
	return f, err
}

// batchSize returns how many locks a batch can have without overloading the server. The result is
// at least minParallel and at most "limit".
func (s *session) batchSize(limit int) (int, error) {
	cycle, err := s.cycleTime(2 * warmUpCycles)
	if err != nil {
		return 0, err
	}
	// cycle is the time of one acquire and release. Estimate that the holder and the
	// waiter of one lock cost the server 2*cycle in every renewal interval. Return how many such
	// locks fit into that interval.
	return min(max(int(s.RenewEvery/(2*cycle)), minParallel), limit), nil
}

// canInject returns an error if the failure f cannot be injected with this subject and backend. It
// finds out by starting the fault and ending it at once. A crash and a restart of the server are
// assumed to work, because trying them would disrupt the clients.
func (s *session) canInject(f fault.Effect) error {
	if f == NoFailure || f == fault.Crash || f == fault.StoreRestart {
		return nil
	}
	return s.supported(fault.Fault{Effect: f, Target: holder})
}

// measure takes the samples of one cell, and adds them to t. It sets up a batch of locks and makes
// the holder fail. It repeats that until there are enough samples, the time is up, or a lock is not
// taken over in time. For NoFailure it calls the watch method instead.
//
// The faults parameter has the background faults. If one of them is a partition, it recurs in a
// cycle. For example, a partition of 1s cuts a client off for the first second of every five; see
// PartitionPeriod. A failover may then depend on where in the waiter's cycle the holder fails,
// because a waiter that is cut off cannot take a lock over. So the batches cover the cycle evenly.
// In the example, the first batch's holder fails 0s to 1s into the waiter's cycle, the next
// batch's holder 1s to 2s into it, and so on. For that purpose, the waiter's cycle is started anew
// for each batch, just before the failure.
func (f *failer) measure(failure fault.Effect, faults fault.Plan, t *tally) error {
	// Start the background faults. The holder gets all of them now. The waiter gets only "steady",
	// the faults other than partitions, because the loop below starts the waiter's partitions.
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
	w := f.newWindow(f.c.Samples, f.c.Duration, steady)
	minBatches := 1
	if partition > 0 {
		minBatches = PartitionPeriod // enough to cover the waiter's cycle of partitions once
	}
	// batches is the number of batches that are expected to be needed for all samples.
	batches := (f.c.Samples + f.c.Parallel - 1) / f.c.Parallel
	// lost counts the locks that the holder lost before it was made to fail.
	lost := 0
	for i := 0; t.stuck == 0 && (i < minBatches || f.open(w, t)); i++ {
		n := f.c.Parallel
		// Shrink the last batch to the samples that are still needed, but not below minParallel. Under
		// a recurring partition, keep all batches equal: each covers another stretch of the waiter's
		// cycle, and a smaller batch would give its stretch too few samples.
		if partition == 0 {
			n = min(n, max(f.c.Samples-t.count(), minParallel))
		}
		b, err := f.newBatch(holder, waiter, n, limit)
		if err == nil {
			if f.renews {
				// Make the holder fail at a different point of the renewal interval in each batch. If the
				// library renews all its locks at once, the locks of one batch sample only one such point.
				slot := f.RenewEvery / time.Duration(batches)
				b.settle()
				f.Sleep(time.Duration(i%batches)*slot + f.Random(slot))
			}
			stop := func() error { return nil }
			if partition > 0 {
				// Start the waiter's cycle of partitions partway through, at the point at which the holder
				// is to fail. That point is about one partition's length later with each batch.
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
			break // the holder always loses its locks before it fails, so there is nothing to time
		}
	}
	return nil
}

// fail injects the failure, and adds to t the time until the waiter takes over each lock. It
// returns the number of locks that the holder had already lost before the failure. Those locks give
// no sample.
func (b *batch) fail(failure fault.Effect, t *tally) (lost int, err error) {
	defer b.startStopwatch(t)()
	kept := b.kept()
	var began atomic.Int64
	f := fault.Fault{Effect: failure, Target: holder}
	if failure.Info().OnStore() {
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
		// After a crash, calling the heal function would start the holder again. Put that off until
		// batch.end, and give takeOver a function that does nothing.
		b.restart = heal
		heal = func() error { return nil }
	}
	return b.takeOver(kept, time.Duration(began.Load()), heal, t)
}

// kept reports for each lock whether the holder still has it.
func (b *batch) kept() []bool {
	kept := make([]bool, len(b.locks))
	b.runConcurrently(len(kept), func(i int) { kept[i] = b.stillHeld(i) })
	return kept
}

// takeOver waits until the waiter has taken over the locks after a failure, and adds the time of
// each failover to t. A lock that is not taken over within b.limit gives no sample, and is counted
// in t.stuck. takeOver then calls the heal function to end the failure.
//
// began is the time of the failure, and kept says which locks the holder still had just before
// it. The result counts the locks that the holder had lost before the failure. These are the
// locks that were not kept, and those that the waiter was granted before began. They give no
// sample.
func (b *batch) takeOver(kept []bool, began time.Duration, heal func() error, t *tally) (lost int, err error) {
	var notKept atomic.Int64
	checks := make([]func(), len(kept))
	b.runConcurrently(len(kept), func(i int) {
		granted := kept[i] && b.awaited[i].Wait(began+b.limit-b.Now())
		switch at := b.awaited[i].Times().Granted; {
		case granted && at >= began:
			t.add(at - began)
			// Ask the old holder whether it still holds the lock. If it says yes, the history shows an
			// overlap. Do not wait for the answer here, because the holder may be unable to answer until
			// the failure has ended.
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

// watch measures the cell of NoFailure. It lets a healthy holder keep a batch of locks for the time
// "span". It then adds a metric to t: the number of lost locks per hour of holding, with a
// confidence interval. "limit" is the time limit for one call of a client.
func (f *failer) watch(span, limit time.Duration, t *tally) error {
	b, err := f.newBatch(holder, waiter, f.c.Parallel, limit)
	if err == nil {
		began := f.Now()
		end := f.startStopwatch(t)
		b.harmed = true
		f.Sleep(span)
		end()

		// Count the lost locks, and add up for how long each lock was held.
		var lost int64
		var held time.Duration
		for i, kept := range b.kept() {
			until := f.Now()
			// A lock is lost if the waiter got it, or if the holder says that it no longer has it. If the
			// run has been stopped (f.Err is not nil), the holder cannot answer, and "kept" may be false
			// for a lock that it still has. Then only the waiter's grant counts.
			if b.awaited[i].Granted() || !kept && f.Err() == nil {
				lost++
				until = cmp.Or(b.awaited[i].Times().Granted, until)
			}
			held += max(0, until-began)
		}
		low, high := result.PoissonInterval(lost)
		hours := max(held, time.Millisecond).Hours()
		t.metrics = append(t.metrics, result.Metric{
			Name: result.FalseFailoversName, Unit: "1/h", Value: float64(lost) / hours, Low: low / hours,
			High: high / hours, Better: result.LowerIsBetter,
		})
		t.remark = fmt.Sprintf("%d of %d lost in %s", lost, f.c.Parallel,
			humanize.Duration((f.Now() - began).Round(100*time.Millisecond)))
	}
	_, endErr := b.end(t)
	return cmp.Or(f.Err(), err, endErr)
}
