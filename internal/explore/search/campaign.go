package search

// This file runs a campaign. Workers take seeds from a queue, draw a scenario for each seed and run
// it. Their results are added up (merge.go) and become a Summary (summary.go).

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
	"github.com/lockproof/lockproof/internal/executor/stopwatch"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// maxStuck is the number of stuck runs after which a campaign stops. A run is stuck if the subject's
// code blocks or loops without returning to the simulator. The limit is low because each stuck run
// leaks a goroutine, which may keep a CPU busy.
const maxStuck = 3

// A Campaign runs one scenario, in the simulator or on a real server, with the seeds First, First+1
// and so on. Each seed gets its own random plan of faults, unless FixedPlan is set.
type Campaign struct {
	// Subject is the lock under test.
	Subject subjects.Subject
	// Base has the settings that all runs share, and the kinds of fault from which their plans are
	// drawn.
	Base scenario.Scenario
	// Backends lists the kinds of server that are available. It must include the backend of Base,
	// unless that is scenario.BackendSim.
	Backends []backend.Kind
	// First is the first seed.
	First uint64
	// Seeds is the number of seeds to run. If Budget is set, Seeds may be 0, which runs as many
	// seeds as fit into the budget.
	Seeds int
	// Budget, if not 0, is the real time after which the campaign starts no more runs. It affects how
	// many seeds are run, but never the outcome of a run.
	Budget time.Duration
	// Rotation, if not empty, replaces Base with several scenarios, which the seeds use in turn.
	// When the Budget runs out, the campaign still finishes the current pass through Rotation, so that
	// each scenario has run equally often.
	Rotation []scenario.Scenario
	// ClockRatePPM, if not 0, replaces the random size of every fault that makes a clock run fast
	// or slow. It is in parts per million.
	ClockRatePPM int64
	// FixedPlan makes every seed inject the faults of Base.Plan, instead of drawing its own.
	FixedPlan bool
	// Workers is the number of concurrent runs. The default is 1.
	Workers int
	// StopAfter, if not 0, stops the campaign after this many failing runs.
	StopAfter int
	// Progress, if not nil, is called after each run with the numbers of finished and failed runs
	// so far. Several workers may call it at the same time.
	Progress func(done, failed int)

	// budgetExpired lets a test decide when the time budget has run out, instead of setting Budget.
	budgetExpired func() bool
	// stuckAfter lets a test shorten the real time after which a run counts as stuck; see
	// sim.Config.StuckAfter. Zero means the default.
	stuckAfter time.Duration
}

// Run runs the campaign until it is done or ctx ends, and summarizes the runs that have finished. A
// violation is not an error, but is reported in the summary.
//
// Run simulates each failing seed twice, and returns an error if the trace hashes differ, because
// the simulator is then not deterministic and the failure could not be replayed.
func (cp Campaign) Run(ctx context.Context) (*Summary, error) {
	if err := cp.validate(); err != nil {
		return nil, err
	}
	seeds := cp.newQueue()
	p, err := cp.runWorkers(ctx, seeds)
	if err != nil {
		return nil, err
	}
	if !scenario.Simulated(cp.base(0).Backend) {
		// Runs on a real server mostly wait, so their CPU time says nothing.
		p.Counters.CPUTime = 0
	}
	return cp.complete(ctx, p, len(p.Hashes) == seeds.limit)
}

// runWorkers runs the seeds of the queue on cp.Workers goroutines, and returns the sorted sum of
// their results. It stops early, without an error, if the context ends or if too many runs have
// failed or got stuck.
func (cp *Campaign) runWorkers(outer context.Context, seeds *seedQueue) (*ShardResult, error) {
	watch := stopwatch.Start()
	ctx, cancel := context.WithCancelCause(outer)
	defer cancel(nil)
	var done, failed, stuck atomic.Int64
	results := make([]*ShardResult, max(1, cp.Workers))
	var workers sync.WaitGroup
	for i := range results {
		results[i] = NewShardResult()
		// The worker ends when the queue is empty or ctx ends. workers.Wait below waits for it.
		workers.Go(func() {
			for ctx.Err() == nil {
				n, more := seeds.take()
				if !more {
					return
				}
				r, err := cp.runSeed(ctx, n)
				if err != nil {
					cancel(err)
					return
				}
				if ctx.Err() != nil {
					return // drop the run, because its check may have been cut short
				}
				results[i].record(n, r)
				if r.Stuck != "" && stuck.Add(1) >= maxStuck {
					cancel(errStopped)
				}
				if r.Verdict.Verdict == verdict.Violation {
					if f := failed.Add(1); cp.StopAfter > 0 && f >= int64(cp.StopAfter) {
						cancel(errStopped)
					}
				}
				if d := done.Add(1); cp.Progress != nil {
					cp.Progress(int(d), int(failed.Load()))
				}
			}
		})
	}
	workers.Wait()
	// Any cause other than an early stop or the end of the caller's context is the error of a run.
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

// complete turns p, the sorted result of the campaign's runs, into the final summary, with its
// verdict. finished reports whether all seeds were run. complete returns an error instead if the
// outcome is caused by a mistake in the set-up, such as a faulty adapter, and not by the lock.
func (cp *Campaign) complete(ctx context.Context, p *ShardResult, finished bool) (*Summary, error) {
	first, err := cp.draw(0)
	if err != nil {
		return nil, err
	}
	s := p.summary(first)
	// Check the set-up with the most telling run: the first failing run, or else the first
	// undecided run, or else the run of the first seed.
	if r := slices.Concat(s.Failures, s.Undecided, []*executor.Result{s.Sample})[0]; r != nil {
		if err := random.CheckSetup(ctx, cp.Subject, r, s.Properties, cp.Backends); err != nil {
			return nil, err
		}
	}
	s.Requested = cp.Seeds
	for _, turn := range cp.Rotation {
		s.Groups = append(s.Groups, turn.Kinds)
	}
	s.Interrupted = ctx.Err() != nil && !finished
	if s.Interrupted || s.Gaps {
		// The set of seeds that finished is a matter of timing, so the hash could not be
		// reproduced.
		s.HashOfHashes = 0
	}
	s.conclude()
	return s, nil
}

// validate returns an error if the campaign's seeds or scenarios are invalid.
func (cp *Campaign) validate() error {
	hasBudget := cp.Budget > 0 || cp.budgetExpired != nil
	if cp.Seeds < 0 || cp.Seeds == 0 && !hasBudget {
		return fmt.Errorf("seeds %d must be at least 1", cp.Seeds)
	}
	if last := uint64(max(cp.Seeds, 1)) - 1; cp.First > math.MaxUint64-last {
		return fmt.Errorf("%d seeds starting at %d exceed the largest seed, %d", cp.Seeds, cp.First, uint64(math.MaxUint64))
	}
	for n := range max(1, len(cp.Rotation)) {
		if err := cp.base(n).ValidateFor(cp.Subject); err != nil {
			return err
		}
	}
	return nil
}

// base returns the scenario on which the run of the seed at offset n is based: cp.Base, or an entry
// of cp.Rotation.
func (cp *Campaign) base(n int) scenario.Scenario {
	if len(cp.Rotation) == 0 {
		return cp.Base
	}
	return cp.Rotation[n%len(cp.Rotation)]
}

// A seedQueue hands out seeds to the workers, in ascending order, as offsets from the campaign's first
// seed. It is safe for concurrent use.
type seedQueue struct {
	mu sync.Mutex
	// next is the offset to hand out next.
	next int
	// limit is the offset at which the queue ends. It is lowered to next when the time budget runs out.
	limit int
	// round is the number of seeds in one pass through Campaign.Rotation, or 1 without a rotation.
	round int
	// expired reports whether the time budget has run out. It is nil if there is no budget.
	expired func() bool
}

// newQueue returns a queue of all seeds of the campaign. The time budget begins now.
func (cp *Campaign) newQueue() *seedQueue {
	q := &seedQueue{limit: cmp.Or(cp.Seeds, math.MaxInt), round: max(1, len(cp.Rotation)), expired: cp.budgetExpired}
	if cp.Budget > 0 {
		end := time.Now().Add(cp.Budget)
		q.expired = func() bool { return !time.Now().Before(end) }
	}
	return q
}

// take returns the offset of the next seed. more is false if there are no more seeds.
//
// The time budget is checked only between rounds, so that each scenario of a rotation runs equally
// often. It is not checked before the first round, so that even a tiny budget gives a result.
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

// Scenario returns the scenario that the campaign runs for a seed.
func (cp *Campaign) Scenario(seed uint64) (scenario.Scenario, error) {
	return cp.draw(int(seed - cp.First))
}

// draw returns the complete scenario for the seed at offset n, with the faults and the other random
// choices that follow from the seed.
func (cp *Campaign) draw(n int) (scenario.Scenario, error) {
	seed := cp.First + uint64(n)
	if seed < cp.First {
		return scenario.Scenario{}, fmt.Errorf("the seeds starting at %d exceed the largest seed", cp.First)
	}
	s := cp.base(n)
	if cp.FixedPlan {
		s.Seed = seed
		return s, s.ValidateFor(cp.Subject)
	}
	s, err := s.Draw(cp.Subject, seed, cp.ClockRatePPM)
	if err != nil {
		return s, err
	}
	return s, s.ValidateFor(cp.Subject)
}

// runSeed runs the seed at offset n. If a simulated run fails, runSeed simulates it a second time,
// and returns an error unless the trace hashes match. A failure is thus reported only if the user
// can replay it.
func (cp *Campaign) runSeed(ctx context.Context, n int) (*executor.Result, error) {
	s, err := cp.draw(n)
	if err != nil {
		return nil, err
	}
	runner := random.Runner{StuckAfter: cp.stuckAfter, Backends: cp.Backends, ListMisses: cp.FixedPlan}
	r, err := runner.Run(ctx, cp.Subject, s)
	if err != nil {
		return nil, fmt.Errorf("seed %d: %w", s.Seed, err)
	}
	if !scenario.Simulated(s.Backend) {
		r.Seeded = s.Seeded(cp.Subject)
		return r, nil
	}
	// Seeded says that the command line can reproduce the run from its seed. Finding that out means
	// drawing the scenario again, so it is skipped for a run that passed.
	r.Seeded = r.Verdict.Verdict != verdict.OK && r.Scenario.Seeded(cp.Subject)
	if r.Interrupted || r.Verdict.Verdict != verdict.Violation || r.Stuck != "" {
		return r, nil
	}
	again, err := runner.Run(ctx, cp.Subject, s)
	if err != nil {
		return nil, fmt.Errorf("seed %d: %w", s.Seed, err)
	}
	if !again.Interrupted && again.TraceHash != r.TraceHash {
		return nil, fmt.Errorf("seed %d: two runs of the same scenario have different trace hashes, %016x and %016x: "+
			"this is a bug in the simulator, please report it", s.Seed, r.TraceHash, again.TraceHash)
	}
	return r, nil
}

// errStopped is the cause with which runWorkers cancels its workers when enough runs have failed or
// got stuck. It is never returned to the caller.
var errStopped = errors.New("campaign stopped early")
