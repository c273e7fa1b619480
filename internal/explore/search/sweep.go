package search

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/stopwatch"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// maxStuck is the number of stuck runs after which a sweep stops. Each leaks a goroutine that may keep
// a CPU busy.
const maxStuck = 3

// Sweep runs one scenario, simulated or live, with the seeds First, First+1 and so on. Each seed gets
// its own fault plan.
type Sweep struct {
	// Subject is the lock under test.
	Subject subjects.Subject
	Base    scenario.Scenario
	// Backends must contain the backend of Base, unless that is scenario.BackendSim.
	Backends []backend.Kind
	First    uint64
	// Seeds is the number of seeds. It may be 0 if Budget is set, to run as many as fit.
	Seeds int
	// Budget, if not 0, is the wall-clock time after which no more runs start. It affects only the
	// number of seeds.
	Budget time.Duration
	// Rotation, if set, replaces Base: the seeds use these scenarios round-robin. A sweep that ends
	// because of its Budget has run each of them equally often.
	Rotation []scenario.Scenario
	// ClockRatePPM, if not 0, is the rate of every clock-rate fault.
	ClockRatePPM int64
	// FixedPlan makes every seed use Base.Plan.
	FixedPlan bool
	// Workers is the number of concurrent runs. The default is 1.
	Workers int
	// StopAfter, if not 0, stops the sweep after this many failing runs.
	StopAfter int
	// Shrink makes the sweep shrink the first run of each mechanism, at a cost of a few hundred runs
	// each. The simplest result replaces the first failure. A sweep of one seed is not shrunk.
	Shrink bool
	// Progress, if set, is called after each seed with the numbers of finished and failed seeds.
	Progress func(done, failed int)

	budgetExpired func() bool // replaces Budget in tests
	// StuckAfter is sim.Config.StuckAfter, for tests.
	stuckAfter time.Duration
}

// Run runs the sweep until it is done or ctx ends, and summarizes the finished runs. It returns an
// error if repeating a failed run gives a different trace hash, which is a bug in the simulator.
func (sw Sweep) Run(ctx context.Context) (*Summary, error) {
	if err := sw.validate(); err != nil {
		return nil, err
	}
	seeds := sw.newQueue()
	p, err := sw.runWorkers(ctx, seeds)
	if err != nil {
		return nil, err
	}
	if !scenario.Simulated(sw.base(0).Backend) {
		p.Counters.CPUTime = 0
	}
	return sw.complete(ctx, p, len(p.Hashes) == seeds.limit)
}

// runWorkers runs seeds until the queue is empty, ctx ends, or enough have failed. It returns the
// sorted sum of the workers' results.
func (sw *Sweep) runWorkers(outer context.Context, seeds *seedQueue) (*ShardResult, error) {
	watch := stopwatch.Start()
	ctx, cancel := context.WithCancelCause(outer)
	defer cancel(nil)
	var done, failed, stuck atomic.Int64
	results := make([]*ShardResult, max(1, sw.Workers))
	var workers sync.WaitGroup
	for i := range results {
		results[i] = NewShardResult()
		workers.Go(func() { // ends when there are no more seeds, or with ctx; awaited below
			for ctx.Err() == nil {
				n, more := seeds.take()
				if !more {
					return
				}
				r, err := sw.runSeed(ctx, n)
				if err != nil {
					cancel(err)
					return
				}
				if ctx.Err() != nil {
					return // the checkers may have been interrupted, so do not count it
				}
				results[i].record(n, r)
				if r.Stuck != "" && stuck.Add(1) >= maxStuck {
					cancel(errStopped)
				}
				if r.Verdict.Verdict == verdict.Violation {
					if f := failed.Add(1); sw.StopAfter > 0 && f >= int64(sw.StopAfter) {
						cancel(errStopped)
					}
				}
				if d := done.Add(1); sw.Progress != nil {
					sw.Progress(int(d), int(failed.Load()))
				}
			}
		})
	}
	workers.Wait()
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, errStopped) && !errors.Is(cause, context.Cause(outer)) {
		return nil, cause
	}
	all := NewShardResult()
	for _, p := range results {
		all.Add(p)
	}
	all.sort()
	all.Counters.Wall, all.Counters.CPUTime = watch.Read(min(len(results), len(all.Hashes)))
	return all, nil
}

// complete returns the summary of p, unless that shows a set-up error. finished reports whether all seeds were run.
func (sw *Sweep) complete(ctx context.Context, p *ShardResult, finished bool) (*Summary, error) {
	first, err := sw.draw(0)
	if err != nil {
		return nil, err
	}
	s := p.summary(first)
	if r := slices.Concat(s.Failures, s.Undecided, []*executor.Result{s.Sample})[0]; r != nil {
		if err := random.CheckSetup(ctx, sw.Subject, r, s.Properties, sw.Backends); err != nil {
			return nil, err
		}
	}
	s.Requested = sw.Seeds
	sw.shrink(ctx, s)
	for _, turn := range sw.Rotation {
		s.Groups = append(s.Groups, turn.Kinds)
	}
	s.Interrupted = ctx.Err() != nil && !finished
	if s.Interrupted || s.Gaps {
		s.HashOfHashes = 0 // it would depend on which seeds were run
	}
	s.conclude()
	return s, nil
}

// shrink sets Mechanism.Shrunk for the first few mechanisms, until ctx ends.
func (sw *Sweep) shrink(ctx context.Context, s *Summary) {
	if !sw.Shrink || !scenario.Simulated(s.Base.Backend) {
		return
	}
	if s.Seeds == 1 && len(s.Failures) > 0 { // the caller asked for exactly this run
		s.Sample = random.Explain(ctx, sw.Subject, s.Sample)
		s.Failures[0] = s.Sample
		return
	}
	var simplest *executor.Result
	for i := range s.Mechanisms[:min(len(s.Mechanisms), maxFailures)] {
		m := &s.Mechanisms[i]
		small, err := shrink(ctx, sw.Subject, m.Run, shrinkOptions{planRuns: sweepShrinkBudget})
		if err != nil {
			return
		}
		m.Shrunk = small
		if simplest == nil || len(small.Scenario.Plan) < len(simplest.Scenario.Plan) {
			simplest = small
		}
	}
	if simplest != nil {
		s.Failures[0] = random.Explain(ctx, sw.Subject, simplest)
	}
}

// validate returns an error if the sweep's seeds or scenarios are invalid.
func (sw *Sweep) validate() error {
	hasBudget := sw.Budget > 0 || sw.budgetExpired != nil
	if sw.Seeds < 0 || sw.Seeds == 0 && !hasBudget {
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

// base returns the scenario from which the n-th seed is drawn.
func (sw *Sweep) base(n int) scenario.Scenario {
	if len(sw.Rotation) == 0 {
		return sw.Base
	}
	return sw.Rotation[n%len(sw.Rotation)]
}

// seedQueue hands out the indexes of a sweep's seeds.
type seedQueue struct {
	mu          sync.Mutex
	next, limit int
	round       int
	expired     func() bool
}

func (sw *Sweep) newQueue() *seedQueue {
	q := &seedQueue{limit: cmp.Or(sw.Seeds, math.MaxInt), round: max(1, len(sw.Rotation)), expired: sw.budgetExpired}
	if sw.Budget > 0 {
		end := time.Now().Add(sw.Budget)
		q.expired = func() bool { return !time.Now().Before(end) }
	}
	return q
}

// take returns the next index. The time budget lowers the limit only between rounds, and never before
// the first.
func (q *seedQueue) take() (n int, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	checksBudget := q.expired != nil && q.next > 0 && q.next%q.round == 0
	if q.next == q.limit || checksBudget && q.expired() {
		q.limit = q.next
		return 0, false
	}
	q.next++
	return q.next - 1, true
}

// Scenario returns the scenario that the sweep runs for a seed.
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

// runSeed runs the n-th seed. It repeats a failed simulation, to verify that it replays.
func (sw *Sweep) runSeed(ctx context.Context, n int) (*executor.Result, error) {
	s, err := sw.draw(n)
	if err != nil {
		return nil, err
	}
	runner := random.Runner{StuckAfter: sw.stuckAfter, Backends: sw.Backends}
	r, err := runner.Run(ctx, sw.Subject, s)
	if err != nil {
		return nil, fmt.Errorf("seed %d: %w", s.Seed, err)
	}
	if !scenario.Simulated(s.Backend) {
		r.Seeded = s.Seeded(sw.Subject)
		return r, nil
	}
	r.Seeded = r.Verdict.Verdict != verdict.OK && r.Scenario.Seeded(sw.Subject)
	if r.Interrupted || r.Verdict.Verdict != verdict.Violation || r.Stuck != "" {
		return r, nil
	}
	again, err := runner.Run(ctx, sw.Subject, s)
	if err != nil {
		return nil, fmt.Errorf("seed %d: %w", s.Seed, err)
	}
	if !again.Interrupted && again.TraceHash != r.TraceHash {
		return nil, fmt.Errorf("seed %d: two runs of the same scenario have different trace hashes, %016x and %016x: "+
			"this is a bug in the simulator, please report it", s.Seed, r.TraceHash, again.TraceHash)
	}
	return r, nil
}

var errStopped = errors.New("sweep stopped early")
