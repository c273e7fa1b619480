package bench

// This file has the Failover benchmark for a lock library. Clients work in pairs: one holds a lock, and the
// other waits for it. The holder is made to fail, and the time until the waiter gets the lock is one sample.
// A holder has only that one lock, because the failovers of its other locks would be no independent samples.
// Applications are measured in application.go.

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
	"github.com/lockproof/lockproof/internal/stats"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// NoFailure is a value for FailoverConfig.Failures that leaves the holder healthy. The cell for
// NoFailure counts false failovers: the locks that the holder loses although it is healthy.
const NoFailure fault.Effect = result.NoFailure

// Failures lists the failures that Failover can measure for a lock library. fault.StoreRestart
// stops the server for one and a half times the ttl. fault.StoreFailover is an outage that healthy holders
// should survive; see storefailover.go. The other faults hit the holder.
func Failures() []fault.Effect {
	return []fault.Effect{
		fault.Crash, fault.Partition, fault.PartitionRequests, fault.PartitionReplies,
		fault.Pause, fault.StoreRestart, fault.StoreFailover, NoFailure,
	}
}

// The indexes of the first pair of clients. The holder fails, and the waiter takes over its lock.
const holder, waiter = 0, 1

// FailoverConfig configures Failover. Only Target is required.
type FailoverConfig struct {
	Target
	// TTLs, if not empty, takes the place of Target.TTL. With more than one, the result is a grid, and always has
	// cells for NoFailure; see grid.go.
	TTLs []time.Duration
	// Failures lists the ways in which the holder fails; see [Failures]. The default is a crash
	// and, if the clients reach the backend over a network, a partition. On a cluster, it includes fault.StoreFailover.
	Failures []fault.Effect
	// Faults lists sets of background faults, such as latency; see [Conditions]. Each failure is
	// measured once under each set. The default is one measurement without background faults.
	Faults []fault.Plan
	// Samples is the number of failures for each cell, each of which gives one sample. Zero means
	// DefaultFailures, or DefaultApplicationSamples for an application.
	Samples int
	// Duration, if set, is the time after which a cell begins no further failure, even if it has fewer
	// samples. For NoFailure it is how long the holders are watched, by default DefaultWatchTTLs times the ttl,
	// or in a grid GridWatchTTLs times the longest ttl.
	Duration time.Duration
	// Parallel is the number of pairs of clients that are measured side by side. Zero means DefaultParallel.
	Parallel int
	// Remote, if not nil, measures each part of the benchmark in place of this process, by means of [FailoverPart].
	Remote Remote
}

// Defaults of FailoverConfig.
const (
	// DefaultFailures is enough for a 90th percentile, which needs 36 samples.
	DefaultFailures = 40
	// DefaultParallel is small because each client may be a process, and every holder is started again after
	// its failure.
	DefaultParallel  = 8
	DefaultWatchTTLs = 24
	GridWatchTTLs    = 8
	// DefaultStoreFailovers is small because they cannot run side by side, and each takes an election and a ttl.
	DefaultStoreFailovers = result.MinSamples
)

// Validate checks c without starting a server.
func (c FailoverConfig) Validate() error {
	const limit = maxClients / 2
	if c.Subject.Application != nil {
		return c.validateApplication()
	}
	if c.Parallel < 0 || c.Parallel > limit {
		return fmt.Errorf("parallel %d is not between 1 and %d", c.Parallel, limit)
	}
	if slices.Contains(c.Failures, fault.StoreFailover) && !c.storeFailsOver() {
		return fmt.Errorf("backend %s has no failover of its own to time; a cluster such as nats-cluster has one", c.Backend)
	}
	err := cmp.Or(
		checkKnown("failure", c.Failures, Failures()),
		checkDistinct("failure", c.Failures),
		checkDistinct("ttl", c.TTLs),
		validateEffort(cmp.Or(c.Samples, DefaultFailures), cmp.Or(c.Duration, 1)),
		conditions(c.Faults).validate(),
	)
	if n := len(c.ttls()) * len(conditions(c.Faults).orNone()); err == nil && n > maxParts {
		return fmt.Errorf("the ttls and faults have %d combinations, and the limit is %d", n, maxParts)
	}
	for _, c.TTL = range c.ttls() {
		err = cmp.Or(err, c.Target.Validate())
	}
	return err
}

// Failover measures the time from a holder's failure until a waiting client has the lock.
func Failover(ctx context.Context, c FailoverConfig) (*result.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	b := newBenchmark(result.Failover, c.Target)
	err := b.measureParts(ctx, c)
	switch {
	case c.Subject.Application != nil:
		return b.finish(ctx, err, applicationAnswer(c.Subject.Application, b.Cells))
	case c.isGrid():
		return b.finish(ctx, err, gridAnswer(b.Cells)+storeAnswer(b.Cells))
	}
	return b.finish(ctx, err, failoverAnswer(b.Cells)+storeAnswer(b.Cells))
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
	case fault.StoreFailover:
		return "" // storeAnswer says it
	default:
		return fmt.Sprintf("Failover after %s, ttl %s: %s.", aFailure(f), ttl, summarizeSeries(cells, result.FailureLabel, string(f)))
	}
}

// aFailure returns a noun phrase for a failure.
func aFailure(f fault.Effect) string {
	if f == fault.PartitionRequests || f == fault.PartitionReplies {
		return "a one-way partition"
	}
	return "a " + string(f)
}

// failover starts the clients, and adds a cell for each combination of a failure and a set of
// background faults. The labels callback returns the labels of the cell for such a combination.
func (b *benchmark) failover(ctx context.Context, c FailoverConfig, labels func(fault.Effect, fault.Plan) []result.Label) error {
	all := conditions(c.Faults).orNone()
	storeSamples := cmp.Or(c.Samples, DefaultStoreFailovers)
	c.Samples = cmp.Or(c.Samples, DefaultFailures)
	c.Parallel = cmp.Or(c.Parallel, min(DefaultParallel, c.Samples))
	return b.run(ctx, c.Target, 2*c.Parallel, all.skewed(2*c.Parallel), func(s *session) error {
		c.progress(Step{Text: "whether the lock renews its leases", started: true})
		var calibration tally
		f, err := newFailer(s, c, &calibration)
		if err != nil {
			return err
		}
		f.storeSamples = storeSamples
		if !f.renews && b.Kind == result.Failover {
			b.Notef("The lock is not renewed, so its holders fail within %s of acquiring it.",
				humanize.Duration(s.PollEvery+s.RenewEvery))
		}
		for i, failure := range f.c.Failures {
			for j, faults := range all {
				f.row = rowStep(i*len(all)+j, len(f.c.Failures)*len(all), cellName(labels(failure, faults)), all.rowLimit(c.Duration))
				// calibration has the overlaps that newFailer saw while it found out whether the lock renews
				// its leases. They belong to no cell, but must not go unreported, so the first cell counts
				// them.
				t := &tally{overlaps: calibration.overlaps}
				calibration.overlaps = 0
				err := f.measure(failure, faults, t)
				// Background faults may be so severe that the lock cannot be acquired. The cell
				// then says so, and the other cells are still measured.
				if errors.Is(err, errNotGranted) && len(faults) > 0 {
					t.remark = result.NoHolder
					b.Incomplete = true
					err = nil
				}
				b.addCell(t, timedAfter(failure), err != nil, labels(failure, faults)...)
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

// timedAfter returns the name of the times in the cell of a failure.
func timedAfter(failure fault.Effect) string {
	switch failure {
	case NoFailure:
		return "" // the cell has no times, only a count of lost locks
	case fault.StoreFailover:
		return result.StoreOutageName
	default:
		return result.FailoverName
	}
}

// noteIgnoredTTL adds a note to the result if the failovers in t took much more or much less time
// than the ttl, or if a lock was not taken over at all. That suggests that the lock does not use
// the ttl that it is given. There is no note if the background faults could be the cause.
func (b *benchmark) noteIgnoredTTL(s *session, t *tally, failure fault.Effect, faults fault.Plan) {
	if has(faults, fault.Partition, fault.PacketLoss, fault.ClockOffset) ||
		size(faults, fault.Latency)+size(faults, fault.Jitter) > s.TTL/20 {
		return
	}
	median := time.Duration(stats.Median(t.samples))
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
	// storeSamples takes the place of c.Samples for fault.StoreFailover.
	storeSamples int
	// row describes the cell that is being measured.
	row Step
}

// newFailer checks that the faults and failures of c can be injected, fills in the default failures,
// and finds out whether the lock renews its leases. Any overlap of two holders that it sees is
// recorded in t.
func newFailer(s *session, c FailoverConfig, t *tally) (*failer, error) {
	if err := s.supported(slices.Concat(c.Faults...)...); err != nil {
		return nil, err
	}
	byDefault := len(c.Failures) == 0
	if byDefault {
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
	f := &failer{session: s, c: c}
	var err error
	if f.renews, err = s.renewsLeases(t); err != nil {
		return nil, err
	}
	if !f.renews {
		if slices.Contains(c.Failures, NoFailure) || slices.Contains(c.Failures, fault.StoreFailover) {
			err = errors.New("the lock is not renewed, so it has no false failovers to count")
		}
		return f, err
	}
	if c.isGrid() && !slices.Contains(c.Failures, NoFailure) {
		f.c.Failures = append(slices.Clip(f.c.Failures), NoFailure)
	}
	if byDefault && c.storeFailsOver() {
		f.c.Failures = append(f.c.Failures, fault.StoreFailover)
	}
	return f, nil
}

// canInject returns an error if the failure f cannot be injected with this subject and backend. It
// finds out by starting the fault and ending it at once. A crash and the faults of the server are
// assumed to work, because trying them would disrupt the clients.
func (s *session) canInject(f fault.Effect) error {
	if f == NoFailure || f == fault.Crash || f.Info().OnStore() {
		return nil
	}
	return s.supported(fault.Fault{Effect: f, Target: holder})
}

// measure takes the samples of one cell under the given background faults, and adds them to t. It goes on
// until there are enough samples, the time is up, or a lock is not taken over in time.
func (f *failer) measure(failure fault.Effect, faults fault.Plan, t *tally) error {
	// The waiters' partitions are started for each failure; see failAtRandom.
	steady, _ := split(faults)
	for client := range f.clients {
		end, err := f.disturb([]fault.Plan{holder: faults, waiter: steady}[client%2], client)
		if err != nil {
			return err
		}
		defer end()
	}
	partition := size(faults, fault.Partition)
	limit := f.callLimit() + 2*partition + size(faults, fault.ClockOffset).Abs()
	if failure == NoFailure {
		return f.watch(max(f.c.watchSpan(), PartitionPeriod*partition), limit, t)
	}
	pairs := f.c.Parallel
	if failure.Info().OnStore() {
		pairs = 1 // all pairs would have the same failure
	}
	began := f.Now()
	inTime := func() bool { return f.c.Duration == 0 || f.Now()-began < f.c.Duration }
	if failure == fault.StoreFailover {
		return f.storeFailovers(inTime, t)
	}
	// A holder that has lost its lock before its failure gives no sample. Some locks always do.
	var lost atomic.Int64
	for t.stuck == 0 && t.count() < f.c.Samples && lost.Load() < int64(f.c.Samples) && inTime() {
		f.showProgress(t.count())
		err := f.runPairs(min(pairs, f.c.Samples-t.count()), limit, t, func(b *batch, waiter int) error {
			n, err := f.failAtRandom(b, waiter, failure, partition, t)
			lost.Add(int64(n))
			return err
		})
		if err != nil {
			return err
		}
		if lost.Load() > 0 {
			t.remark = fmt.Sprintf("%d lost before failing", lost.Load())
		}
	}
	return nil
}

// showProgress reports that the current cell has that many samples.
func (f *failer) showProgress(samples int) {
	step := f.row
	step.Done = step.Done*f.c.Samples + samples
	step.Total *= f.c.Samples
	if samples > 0 {
		step.Limit = 0 // part of it has been used
	}
	f.c.progress(step)
}

// runPairs gives each of the first n pairs a new lock, and then calls try with the pair's batch and the index of
// its waiter. The pairs run side by side. The argument limit is how long to wait for one call of a client.
func (f *failer) runPairs(n int, limit time.Duration, t *tally, try func(b *batch, waiter int) error) error {
	trials := make([]trial, n)
	for i := range trials {
		trials[i] = trial{t, func() (*batch, error) {
			// Without the delay, the waiter's polls would be in step with the holder's renewals.
			b := f.emptyBatch(2*i+holder, 1, limit)
			b.start(0, 2*i+waiter, f.PollEvery)
			if err := b.startError(); err != nil {
				return b, err
			}
			return b, try(b, 2*i+waiter)
		}}
	}
	return f.runTrials(trials, t)
}

// failAtRandom is like batch.fail, at a random moment between two renewals. If the waiter has recurring
// partitions of the given length, the failure also comes at a random point of their cycle, because a waiter that
// is cut off cannot take over.
func (f *failer) failAtRandom(b *batch, waiter int, failure fault.Effect, partition time.Duration, t *tally) (lost int, err error) {
	if f.renews {
		b.settle()
	}
	f.Sleep(f.Random(f.RenewEvery))
	if partition > 0 {
		stop := f.flap(fault.Fault{Effect: fault.Partition, Target: waiter, Duration: partition}, f.Random(PartitionPeriod*partition))
		defer func() { _ = stop() }()
	}
	return b.fail(failure, t)
}

// fail injects the failure, and adds to t the time until the waiter takes over each lock. It
// returns the number of locks that the holder had already lost before the failure. Those locks give
// no sample.
func (b *batch) fail(failure fault.Effect, t *tally) (lost int, err error) {
	kept := b.kept()
	var began atomic.Int64
	f := fault.Fault{Effect: failure, Target: b.holder}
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
