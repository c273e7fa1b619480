package search

// This file shrinks a failing simulated run. It simplifies the scenario one step at a time,
// simulates each candidate, and keeps the step if the run still fails in the same way.

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// ShrinkLimit is the real time after which shrinking tries no further scenario. A limit on the number
// of runs is not enough: most runs take milliseconds, but one with a crowd of clients takes seconds.
const ShrinkLimit = time.Minute

// Limits on the number of simulated runs that are spent on shrinking a list of faults. Unlike
// ShrinkLimit, they give the same result on every machine.
const (
	// shrinkBudget is the limit when a single run is shrunk.
	shrinkBudget = 600
	// campaignShrinkBudget is the limit for each of the several runs that a campaign may shrink.
	campaignShrinkBudget = 400
)

// Shrink searches for the smallest scenario that fails in the same way as r, which must be a
// simulated run of subject. The same way means that the same property is violated and, if that
// property is mutual exclusion, that Result.Cause is the same.
//
// Shrink tries fewer and shorter faults, fewer clients, a shorter run, fewer features of the
// subject, and a simpler simulated store. It returns the smallest failing run that it found, which
// may have a different seed than r. If r did not fail or got stuck, Shrink returns r.
//
// If ctx ends or [ShrinkLimit] is reached, Shrink returns the smallest failing run so far, and an
// error that says which. Otherwise the result depends only on r. The caller should show r first.
func Shrink(ctx context.Context, subject subjects.Subject, r *executor.Result) (*executor.Result, error) {
	ctx, cancel := withShrinkLimit(ctx)
	defer cancel()
	return shrink(ctx, subject, r, shrinkBudget)
}

// Shrink shrinks the first run of each of the first few mechanisms of a simulated campaign, as the
// function [Shrink] does, but within one [ShrinkLimit] for all. It sets Mechanism.Shrunk, and replaces
// s.Failures[0] with the shrunk run that has the fewest faults. After an error, s has the smallest runs
// so far.
//
// Shrink first calls show, so that the caller can report the failures as they were found. It does not
// if there is nothing to shrink, or if ctx has ended already.
func (s *Summary) Shrink(ctx context.Context, subject subjects.Subject, show func()) error {
	repeatable := func(m Mechanism) bool { return m.Run.Stuck == "" }
	if ctx.Err() != nil || !scenario.Simulated(s.Base.Backend) || !slices.ContainsFunc(s.Mechanisms, repeatable) {
		return nil
	}
	s.Failures[0] = random.Explain(ctx, subject, s.Failures[0])
	s.Mechanisms[0].Run = s.Failures[0]
	if s.Seeds == 1 { // a caller that runs a single seed wants to see exactly that run
		s.Sample = s.Failures[0]
		return nil
	}
	show()
	ctx, cancel := withShrinkLimit(ctx)
	defer cancel()
	return s.shrinkMechanisms(ctx, subject)
}

// shrinkMechanisms does the work of Summary.Shrink, until ctx ends.
func (s *Summary) shrinkMechanisms(ctx context.Context, subject subjects.Subject) (err error) {
	for i := 0; i < min(len(s.Mechanisms), maxFailures) && err == nil; i++ {
		m := &s.Mechanisms[i]
		m.Shrunk, err = shrink(ctx, subject, m.Run, campaignShrinkBudget)
		if i == 0 || len(m.Shrunk.Scenario.Plan) < len(s.Failures[0].Scenario.Plan) {
			s.Failures[0] = m.Shrunk
		}
	}
	return err
}

// withShrinkLimit returns a context that is canceled after ShrinkLimit. It has no deadline, because the
// simulator rejects a context with a deadline in real time.
func withShrinkLimit(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(ShrinkLimit, func() { cancel(context.DeadlineExceeded) })
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// shrink is Shrink with no time limit but that of ctx. It spends at most planRuns runs on the plan, which
// is the list of faults.
func shrink(ctx context.Context, subject subjects.Subject, r *executor.Result, planRuns int) (*executor.Result, error) {
	if r.Stuck != "" {
		return r, nil // each candidate that got stuck too would leak a goroutine
	}
	broken := brokenProperty(r)
	if broken == "" {
		return r, nil
	}
	best := r
	// try simulates s, and reports whether it fails in the same way as r. If so, the run becomes
	// best.
	try := func(s scenario.Scenario) bool {
		if ctx.Err() != nil || s.ValidateFor(subject) != nil {
			return false
		}
		s.ShrunkFrom = cmp.Or(r.Scenario.ShrunkFrom, new(r.Scenario.Seed))
		again, err := random.Runner{}.Run(ctx, subject, s)
		if err != nil || ctx.Err() != nil || again.Stuck != "" {
			return false // the end of ctx may have cut the run or its check short
		}
		if p, ok := again.Verdict.Property(broken); !ok || p.Verdict != verdict.Violation {
			return false
		}
		if broken == verdict.MutualExclusion && again.Cause != r.Cause {
			return false // a different cause means a different bug
		}
		best = again
		return true
	}

	// Try no faults at all, and otherwise remove and shorten the faults one by one.
	s := best.Scenario
	s.Plan = nil
	if !tryFresh(s, try) {
		s = best.Scenario
		s.Plan = s.Plan.Shrink(planRuns, func(p fault.Plan) bool {
			smaller := s
			smaller.Plan = p
			return try(smaller)
		})
	}
	// Find the fewest clients that fail. Do this before shortening the run, because a run with fewer
	// clients takes a different course, and a long run has more chances to fail again.
	s = best.Scenario
	for n := 2; n < s.Clients && n <= fewClients; n++ {
		if tryFresh(withClients(s, n), try) {
			break
		}
	}
	// Shorten the run, drop further clients one at a time, and simplify the rest of the scenario.
	s = best.Scenario
	for s.Duration > s.TTL && tryShorter(s, try) {
		s = best.Scenario
	}
	for s.Clients > 2 && try(withClients(s, s.Clients-1)) {
		s = best.Scenario
	}
	shrinkFeatures(best.Scenario, try)
	shrinkVariant(best.Scenario, try)
	// Simulate the best run once more, even if ctx has ended, because its story needs the requests.
	err := context.Cause(ctx)
	return random.Explain(context.WithoutCancel(ctx), subject, best), err
}

// freshSeeds is the number of seeds that tryFresh tries for a scenario without faults. One seed is
// not enough, because any change to a scenario changes the timing of the run, and the race may then
// occur only with another seed.
const freshSeeds uint64 = 10

// tryFresh reports whether try accepts s. If s has no faults, tryFresh also tries s with the seeds
// that follow its own, until try accepts one.
func tryFresh(s scenario.Scenario, try func(scenario.Scenario) bool) bool {
	if len(s.Plan) > 0 {
		return try(s)
	}
	for range freshSeeds {
		if try(s) {
			return true
		}
		s.Seed++
	}
	return false
}

// fewClients limits the work that shrink does for a scenario with many clients. shrink counts up
// from two clients only as far as this number, and simplifies the individual settings of only this
// many clients.
const fewClients = 8

// withClients returns a copy of s that has only its first n clients.
func withClients(s scenario.Scenario, n int) scenario.Scenario {
	s.Clients = n
	if len(s.Leases) > 0 {
		s.Leases = s.Leases[:n]
	}
	return s
}

// tryShorter reports whether try accepts s with its duration cut to three quarters.
func tryShorter(s scenario.Scenario, try func(scenario.Scenario) bool) bool {
	s.Duration = s.Duration / 4 * 3
	return try(s)
}

// shrinkFeatures removes the entries of s.Features, which are the optional features that the
// subject uses in the run, one by one. It keeps each removal that try accepts.
func shrinkFeatures(s scenario.Scenario, try func(scenario.Scenario) bool) {
	for i := range slices.Backward(s.Features) {
		simpler := s
		simpler.Features = slices.Concat(s.Features[:i], s.Features[i+1:])
		if try(simpler) {
			s = simpler
		}
	}
}

// shrinkVariant simplifies s.World, which selects optional behaviors of the simulated store and
// scheduler, such as delayed watches. It turns the behaviors off one by one, and keeps each change
// that try accepts.
func shrinkVariant(s scenario.Scenario, try func(scenario.Scenario) bool) {
	if s.World == nil {
		return
	}
	steps := []func(*scenario.Variant){
		func(v *scenario.Variant) { v.Handshake = 0 },
		func(v *scenario.Variant) { v.ServiceTime = 0 },
		func(v *scenario.Variant) { v.Clients = v.Clients[:min(len(v.Clients), s.Clients)] },
		func(v *scenario.Variant) { v.PreemptEvery = 0 },
		func(v *scenario.Variant) { v.WatchLag = 0 },
		func(v *scenario.Variant) { v.ScanSpread = 0 },
		func(v *scenario.Variant) { v.Retry = 0 },
		func(v *scenario.Variant) { v.RevisionsPerKey = false },
		func(v *scenario.Variant) { v.ConflictReturnsCurrent = false },
		func(v *scenario.Variant) { v.Watch, v.WatchLag = false, 0 },
	}
	for i := range min(len(s.World.Clients), s.Clients, fewClients) {
		steps = append(steps,
			func(v *scenario.Variant) { v.Clients[i].Behavior = "" },
			func(v *scenario.Variant) { v.Clients[i].Reader = false },
			func(v *scenario.Variant) { v.Clients[i].Distance = 0 })
	}
	for _, simplify := range steps {
		// Change a copy, because the scenarios of earlier runs share s.World.
		variant := *s.World
		variant.Clients = slices.Clone(variant.Clients)
		simplify(&variant)
		simpler := s
		simpler.World = &variant
		if !reflect.DeepEqual(&variant, s.World) && try(simpler) {
			s = simpler
		}
	}
}
