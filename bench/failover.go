package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/humanize"
)

// Failure is what happens to a holder.
type Failure string

const (
	// Crash kills the holder, which closes its connections.
	Crash Failure = "crash"
	// Partition cuts the holder off. It goes on running.
	Partition Failure = "partition"
	// PartitionRequests loses only the holder's requests.
	PartitionRequests Failure = "partition-requests"
	// PartitionReplies loses only the replies to it.
	PartitionReplies Failure = "partition-replies"
	// Pause stops the holder's process.
	Pause Failure = "pause"
	// Restart stops the server for one and a half ttl, and starts it again.
	Restart Failure = "restart"
	// Terminate sends SIGTERM. It is only for an application.
	Terminate Failure = "terminate"
	// None leaves the holders alone, and counts how many lose their lock anyway: the false failovers.
	None Failure = "none"
)

// Failures lists all failures of a lock.
func Failures() []Failure {
	return []Failure{Crash, Partition, PartitionRequests, PartitionReplies, Pause, Restart, None}
}

func (f Failure) fault() fault.Fault {
	if f == Restart {
		return fault.Fault{Effect: fault.StoreRestart, Target: fault.Store}
	}
	return fault.Fault{Effect: fault.Effect(f), Target: holder}
}

// The clients of Failover.
const holder, waiter = 0, 1

// FailoverConfig configures Failover. Only Target is required.
type FailoverConfig struct {
	Target
	// Failures defaults to Crash and, if the backend has a network, Partition.
	Failures []Failure
	// Faults lists the conditions to measure under.
	Faults []Faults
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
		return b.finish(ctx, err, gapAnswer(b.Cells))
	}
	err := b.failover(ctx, c, func(f Failure, faults Faults) []result.Label {
		return slices.Concat([]result.Label{{Key: result.FailureLabel, Value: string(f)}}, conditions(c.Faults).labels(faults), leaseLabels(c.Target))
	})
	return b.finish(ctx, err, failoverAnswer(b.Cells))
}

func failoverAnswer(cells []result.Cell) string {
	if len(cells) == 0 {
		return ""
	}
	ttl := cells[0].Label(result.TTLLabel)
	switch f := Failure(cells[0].Label(result.FailureLabel)); f {
	case None:
		return fmt.Sprintf("Healthy holders with ttl %s: %s.", ttl, curve(cells, result.FailureLabel, string(f)))
	case PartitionRequests, PartitionReplies:
		return fmt.Sprintf("Failover after a one-way partition, ttl %s: %s.", ttl, curve(cells, result.FailureLabel, string(f)))
	default:
		return fmt.Sprintf("Failover after a %s, ttl %s: %s.", f, ttl, curve(cells, result.FailureLabel, string(f)))
	}
}

// failover starts the clients, and adds a cell for each failure and condition.
func (b *benchmark) failover(ctx context.Context, c FailoverConfig, labels func(Failure, Faults) []result.Label) error {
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
				if errors.Is(err, errNotGranted) && faults != (Faults{}) {
					t.remark, b.Incomplete, err = "no holder gets the lock", true, nil
				}
				name := result.FailoverName
				if failure == None {
					name = ""
				}
				b.addCell(t, name, err != nil, labels(failure, faults)...)
				if err != nil {
					return err
				}
				if failure == Crash || failure == Partition {
					b.noteIgnoredTTL(s, t, failure, faults)
				}
			}
		}
		return nil
	})
}

// noteIgnoredTTL adds a note if a failover without other faults is far from what the ttl explains.
func (b *benchmark) noteIgnoredTTL(s *session, t *tally, failure Failure, faults Faults) {
	if faults.Partition > 0 || faults.LossPerMille > 0 || faults.ClockSkew != 0 || faults.Latency+faults.Jitter > s.TTL/20 {
		return
	}
	median := time.Duration(result.Median(t.samples))
	// A lock may be tied to a connection, and is then free as soon as its holder crashes.
	if t.stuck > 0 || len(t.samples) > 0 && (median > 2*s.TTL || median < s.TTL/3 && failure == Partition) {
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
	if err := s.supported(c.Faults); err != nil {
		return nil, err
	}
	if len(c.Failures) == 0 {
		c.Failures = []Failure{Crash}
		if s.canInject(Partition) == nil {
			c.Failures = append(c.Failures, Partition)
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
	if f.renews, err = s.renews(t); err == nil && !f.renews && slices.Contains(c.Failures, None) {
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
func (s *session) canInject(f Failure) error {
	if f == None || f == Crash || f == Restart {
		return nil
	}
	end, err := s.Inject(f.fault(), nil)
	if err != nil {
		return fmt.Errorf("cannot inject the failure %s: %w", f, err)
	}
	return end()
}

func (f *failer) measure(failure Failure, faults Faults, t *tally) error {
	// A batch that waits for a partition to end would seldom meet one, so the waiter's are timed by the failure.
	steady := faults
	steady.Partition = 0
	var ends []func()
	defer func() {
		for _, end := range ends {
			end()
		}
	}()
	for client, conditions := range []Faults{holder: faults, waiter: steady} {
		end, err := f.disturb(conditions, client)
		if err != nil {
			return err
		}
		ends = append(ends, end)
	}
	limit := f.patience() + 2*faults.Partition + faults.ClockSkew.Abs()
	if failure == None {
		return f.watch(max(f.c.Duration, PartitionPeriod*faults.Partition), limit, t)
	}
	w, minBatches := f.newWindow(f.c.Trials, f.c.Duration, steady), 1
	if faults.Partition > 0 {
		minBatches = PartitionPeriod
	}
	batches, lost := (f.c.Trials+f.c.Parallel-1)/f.c.Parallel, 0
	for i := 0; t.stuck == 0 && (i < minBatches || f.open(w, t)); i++ {
		n := f.c.Parallel
		if faults.Partition == 0 { // or the batches that a partition hits would have less weight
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
			if length := faults.Partition; length > 0 {
				stop = f.flap(waiter, length, time.Duration(i%PartitionPeriod)*length+f.Random(length))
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
func (b *batch) fail(failure Failure, t *tally) (lost int, err error) {
	defer b.timing(t)()
	kept := b.kept()
	var began atomic.Int64
	heal, err := b.Inject(failure.fault(), func() { began.Store(int64(b.Now())) })
	if err != nil {
		return 0, fmt.Errorf("cannot inject the failure %s: %w", failure, err)
	}
	if failure == Restart {
		b.Sleep(3 * b.TTL / 2)
		if err := heal(); err != nil {
			return 0, err
		}
	}
	b.harmed = true
	if failure == Crash {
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
			// Ask the old holder now what it believes. It may be unable to answer until the failure is healed.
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
