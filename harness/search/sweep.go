package search

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/internal/stopwatch"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
)

// stuckAtMost is the number of stuck runs after which a sweep ends: each leaks a goroutine that
// may keep a processor busy.
const stuckAtMost = 3

// keptFailures is the maximum number of failing runs that a sweep returns.
const keptFailures = 5

// Sweep describes many runs of one scenario, simulated or live, with seeds First, First+1 and so on,
// each with its own plan.
type Sweep struct {
	// Subject is the lock under test.
	Subject subjects.Subject
	Base    scenario.Scenario
	// Backends must contain the backend of Base, unless that is BackendSim.
	Backends []backend.Kind
	First    uint64
	// Seeds is the number of seeds. 0 with a Budget: as many as fit into it.
	Seeds int
	// Budget, if not 0, is the wall-clock time after which no more runs begin. It affects only the
	// number of seeds.
	Budget time.Duration
	// Rotation, if set, are used in turn instead of Base: the n-th seed runs the n-th of them, and
	// after the last one comes the first. If the sweep ends because of its Budget, each of them
	// has had the same number of seeds.
	Rotation []scenario.Scenario
	// ClockRatePPM, if not 0, is the rate of every clock-rate fault.
	ClockRatePPM int64
	// FixedPlan: every seed runs with Base.Plan.
	FixedPlan bool
	// Workers is the number of runs at a time. Default 1.
	Workers int
	// StopAfter ends the sweep after this number of failing runs. 0: never.
	StopAfter int
	// Shrink also searches for the smallest run of each mechanism, a few hundred runs for each.
	// The simplest of them replaces the first failure. A sweep of one seed is not shrunk.
	Shrink bool
	// Progress, if set, is called after each seed with the numbers of finished and failed ones.
	Progress func(done, failed int)

	over func() bool // replaces Budget in tests
	// StuckAfter is sim.Config.StuckAfter, for tests.
	stuckAfter time.Duration
}

// Run runs the sweep until it is done or ctx ends, and summarizes the runs so far. It returns an
// error if a repeated run has a different trace hash, because that is a bug in the simulator.
func (sw Sweep) Run(ctx context.Context) (*Summary, error) {
	if err := sw.check(); err != nil {
		return nil, err
	}
	first, err := sw.draw(0)
	if err != nil {
		return nil, err
	}
	watch := stopwatch.Start()
	seeds := sw.queue()
	parts, err := sw.run(ctx, seeds)
	if err != nil {
		return nil, err
	}
	s := merge(first, parts)
	s.Counters.Wall, s.Counters.CPUTime = watch.Read(min(len(parts), s.Seeds))
	if !scenario.Simulated(first.Backend) {
		s.Counters.CPUTime = 0
	}
	if err := sw.checkSetup(ctx, s); err != nil {
		return nil, err
	}
	sw.complete(ctx, s, seeds.finished(s.Seeds))
	return s, nil
}

// CheckSetup checks the set-up with the first run of s that did not pass, or else with its sample.
func (sw *Sweep) checkSetup(ctx context.Context, s *Summary) error {
	r := slices.Concat(s.Failures, s.Undecided, []*harness.Result{s.Sample})[0]
	if r == nil {
		return nil
	}
	return harness.CheckSetup(ctx, sw.Subject, r, s.Properties, sw.Backends)
}

// run runs the seeds of a queue, until it is empty, ctx ends, or enough have failed.
func (sw *Sweep) run(outer context.Context, seeds *queue) ([]*partial, error) {
	ctx, cancel := context.WithCancelCause(outer)
	defer cancel(nil)
	var done, failed, stuck atomic.Int64
	parts := make([]*partial, max(1, sw.Workers))
	var workers sync.WaitGroup
	for i := range parts {
		parts[i] = &partial{hashes: map[int]uint64{}}
		workers.Go(func() { // ends when there are no more seeds, or with ctx; awaited below
			b := harness.Runner{StuckAfter: sw.stuckAfter, Backends: sw.Backends}
			for ctx.Err() == nil {
				n, more := seeds.take()
				if !more {
					return
				}
				r, err := sw.one(ctx, n, &b)
				if err != nil {
					cancel(err)
					return
				}
				if ctx.Err() != nil {
					return // it may not be completely judged, so do not count it
				}
				parts[i].add(n, r)
				if r.Stuck != "" && stuck.Add(1) >= stuckAtMost {
					cancel(errEnough)
				}
				if r.Verdict.Verdict == linearizability.Violation {
					if f := failed.Add(1); sw.StopAfter > 0 && f >= int64(sw.StopAfter) {
						cancel(errEnough)
					}
				}
				if d := done.Add(1); sw.Progress != nil {
					sw.Progress(int(d), int(failed.Load()))
				}
			}
		})
	}
	workers.Wait()
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, errEnough) && !errors.Is(cause, context.Cause(outer)) {
		return nil, cause
	}
	return parts, nil
}

// complete adds to a merged summary what depends on the whole sweep. finished: all its seeds were run.
func (sw *Sweep) complete(ctx context.Context, s *Summary, finished bool) {
	for i := range s.Broken {
		s.Broken[i].First += sw.First // counted from the first seed until here
	}
	s.Requested = sw.Seeds
	sw.shrink(ctx, s)
	for _, turn := range sw.Rotation {
		s.Groups = append(s.Groups, turn.Kinds)
	}
	s.Interrupted = ctx.Err() != nil && !finished
	if s.Interrupted || s.Gaps() {
		s.HashOfHashes = 0 // it would depend on which seeds were run
	}
	s.conclude()
}

// shrink sets Mechanism.Small of the first few mechanisms, until ctx ends.
func (sw *Sweep) shrink(ctx context.Context, s *Summary) {
	if !sw.Shrink || !scenario.Simulated(s.Base.Backend) {
		return
	}
	if s.Seeds == 1 && len(s.Failures) > 0 { // this very run was asked for
		s.Sample = harness.Explain(ctx, sw.Subject, s.Sample)
		s.Failures[0] = s.Sample
		return
	}
	var simplest *harness.Result
	for i := range s.Mechanisms[:min(len(s.Mechanisms), keptFailures)] {
		m := &s.Mechanisms[i]
		small, err := shrink(ctx, sw.Subject, m.Run, shrinking{budget: sweepShrinkBudget, stores: sw.Backends})
		if err != nil {
			return
		}
		m.Shrunk = small
		if simplest == nil || len(small.Scenario.Plan) < len(simplest.Scenario.Plan) {
			simplest = small
		}
	}
	if simplest != nil {
		s.Failures[0] = harness.Explain(ctx, sw.Subject, simplest)
	}
}

// check returns an error if no seed of the sweep could be run.
func (sw *Sweep) check() error {
	if sw.Seeds < 0 || sw.Seeds == 0 && sw.Budget <= 0 && sw.over == nil {
		return fmt.Errorf("seeds %d must be at least 1", sw.Seeds)
	}
	if last := uint64(max(sw.Seeds, 1)) - 1; sw.First > math.MaxUint64-last {
		return fmt.Errorf("%d seeds starting at %d exceed the largest seed, %d", sw.Seeds, sw.First, uint64(math.MaxUint64))
	}
	for n := range max(1, len(sw.Rotation)) {
		if err := sw.base(n).ValidateFor(sw.Subject); err != nil {
			return err
		}
	}
	return nil
}

// base returns the scenario for the n-th seed, without that seed.
func (sw *Sweep) base(n int) scenario.Scenario {
	if len(sw.Rotation) == 0 {
		return sw.Base
	}
	return sw.Rotation[n%len(sw.Rotation)]
}

// queue hands out the numbers of the seeds.
type queue struct {
	mu          sync.Mutex
	next, limit int
	round       int
	over        func() bool
	closed      bool
}

func (sw *Sweep) queue() *queue {
	q := &queue{limit: sw.Seeds, round: max(1, len(sw.Rotation)), over: sw.over}
	if sw.Budget > 0 {
		end := time.Now().Add(sw.Budget)
		q.over = func() bool { return !time.Now().Before(end) }
	}
	if q.limit == 0 {
		q.limit = math.MaxInt
	}
	return q
}

// take returns the next number. The time budget ends the queue only between two rounds, and never
// before the first one.
func (q *queue) take() (n int, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == q.limit || q.over != nil && q.next > 0 && q.next%q.round == 0 && q.over() {
		q.closed = true
	}
	if q.closed {
		return 0, false
	}
	q.next++
	return q.next - 1, true
}

// finished reports whether all seeds were handed out, and done is their number.
func (q *queue) finished(done int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return done == q.next && (q.closed || q.next == q.limit)
}

// Scenario returns what the sweep runs with one of its seeds.
func (sw *Sweep) Scenario(seed uint64) (scenario.Scenario, error) {
	return sw.draw(int(seed - sw.First))
}

func (sw *Sweep) draw(n int) (scenario.Scenario, error) {
	seed := sw.First + uint64(n)
	if seed < sw.First {
		return scenario.Scenario{}, fmt.Errorf("the seeds starting at %d exceed the largest seed", sw.First)
	}
	s := sw.base(n)
	if sw.FixedPlan {
		s.Seed = seed
		return s, s.ValidateFor(sw.Subject)
	}
	s, err := s.Draw(sw.Subject, seed, sw.ClockRatePPM)
	if err != nil {
		return s, err
	}
	return s, s.ValidateFor(sw.Subject)
}

// one runs the n-th seed. If a simulated one fails, it is run again, to make sure that it can be replayed.
func (sw *Sweep) one(ctx context.Context, n int, b *harness.Runner) (*harness.Result, error) {
	s, err := sw.draw(n)
	if err != nil {
		return nil, err
	}
	r, err := b.Run(ctx, sw.Subject, s, harness.LogNothing)
	if err != nil {
		return nil, fmt.Errorf("seed %d: %w", s.Seed, err)
	}
	if !scenario.Simulated(s.Backend) {
		r.Seeded = s.Seeded(sw.Subject)
		return r, nil
	}
	r.Seeded = r.Verdict.Verdict != linearizability.OK && r.Scenario.Seeded(sw.Subject)
	if r.Interrupted || r.Verdict.Verdict != linearizability.Violation || r.Stuck != "" {
		return r, nil
	}
	again, err := (&harness.Runner{Backends: sw.Backends}).Run(ctx, sw.Subject, s, harness.LogWrites)
	if err != nil {
		return nil, fmt.Errorf("seed %d: %w", s.Seed, err)
	}
	if !again.Interrupted && again.TraceHash != r.TraceHash {
		return nil, fmt.Errorf("seed %d: two runs of the same scenario have different trace hashes, %016x and %016x: "+
			"this is a bug in the simulator, please report it", s.Seed, r.TraceHash, again.TraceHash)
	}
	r.Cause = again.Cause
	return r, nil
}

var errEnough = errors.New("enough failures")
