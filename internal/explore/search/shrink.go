package search

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The maximum number of runs for shrinking a plan: of one run, and of each mechanism of a sweep.
// Each takes some milliseconds.
const (
	shrinkBudget      = 600
	sweepShrinkBudget = 400
)

// Shrink searches for the smallest scenario that violates the same property as r, with the same cause
// or lack of one. It tries fewer and shorter faults, a shorter run, fewer clients and a simpler
// variant. It returns a failing run, which may have a different seed. r must be a simulated run of
// subject.
func Shrink(ctx context.Context, subject subjects.Subject, r *executor.Result) (*executor.Result, error) {
	return shrink(ctx, subject, r, shrinkOptions{planRuns: shrinkBudget})
}

type shrinkOptions struct {
	// planRuns limits the runs spent on the plan.
	planRuns int
	// keepFault keeps at least one fault, because a failure without any would be a different bug.
	keepFault bool
}

func shrink(ctx context.Context, subject subjects.Subject, r *executor.Result, opts shrinkOptions) (*executor.Result, error) {
	if r.Stuck != "" {
		return r, nil // every failing run would leak a goroutine
	}
	broken := brokenProperty(r)
	if broken == "" {
		return r, nil
	}
	best := r
	try := func(s scenario.Scenario) bool {
		lacksFault := opts.keepFault && len(s.Plan) == 0
		if ctx.Err() != nil || lacksFault || s.ValidateFor(subject) != nil {
			return false
		}
		s.ShrunkFrom = cmp.Or(r.Scenario.ShrunkFrom, new(r.Scenario.Seed))
		again, err := random.Runner{}.Run(ctx, subject, s)
		if err != nil || again.Interrupted || again.Stuck != "" {
			return false
		}
		if p, ok := again.Verdict.Property(broken); !ok || p.Verdict != verdict.Violation {
			return false
		}
		if broken == verdict.MutualExclusion && again.Cause != r.Cause {
			return false // it would be another bug
		}
		best = again
		return true
	}
	s := best.Scenario
	s.Plan = nil
	if !tryFresh(s, try) {
		s = best.Scenario
		s.Plan = fault.Shrink(s.Plan, opts.planRuns, func(p fault.Plan) bool {
			smaller := s
			smaller.Plan = p
			return try(smaller)
		})
	}
	// Reduce the clients before the duration: with fewer clients the run is a different one, and
	// a long run is more likely to fail again.
	s = best.Scenario
	for n := 2; n < s.Clients && n <= fewClients; n++ {
		if tryFresh(withClients(s, n), try) {
			break
		}
	}
	s = best.Scenario
	for s.Duration > s.TTL && tryShorter(s, try) {
		s = best.Scenario
	}
	for s.Clients > 2 && try(withClients(s, s.Clients-1)) {
		s = best.Scenario
	}
	shrinkFeatures(best.Scenario, try)
	shrinkVariant(best.Scenario, try)
	return random.Explain(ctx, subject, best), ctx.Err()
}

// freshSeeds is the number of seeds with which Shrink looks for a failure without faults. A race
// need not occur again with the same seed if anything else has changed.
const freshSeeds uint64 = 10

// tryFresh tries s, and if it has no faults, other seeds too.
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

// fewClients is the number of clients up to which Shrink tries from two upwards.
const fewClients = 8

// withClients returns s with its first n clients.
func withClients(s scenario.Scenario, n int) scenario.Scenario {
	s.Clients = n
	if len(s.Leases) > 0 {
		s.Leases = s.Leases[:n]
	}
	return s
}

// tryShorter tries a run of three quarters of the length.
func tryShorter(s scenario.Scenario, try func(scenario.Scenario) bool) bool {
	s.Duration = s.Duration / 4 * 3
	return try(s)
}

// shrinkFeatures removes the subject's features one by one, and keeps each change that try accepts.
func shrinkFeatures(s scenario.Scenario, try func(scenario.Scenario) bool) {
	for i := len(s.Features) - 1; i >= 0; i-- {
		simpler := s
		simpler.Features = slices.Concat(s.Features[:i], s.Features[i+1:])
		if try(simpler) {
			s = simpler
		}
	}
}

// shrinkVariant turns off the features of s.World one by one, and keeps each change that try accepts.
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
			func(v *scenario.Variant) { v.Clients[i].Profile = "" },
			func(v *scenario.Variant) { v.Clients[i].Reader = false },
			func(v *scenario.Variant) { v.Clients[i].Distance = 0 })
	}
	for _, simplify := range steps {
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
