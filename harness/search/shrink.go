package search

import (
	"cmp"
	"context"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
)

// The maximum number of runs for shrinking a plan: of one run, and of each mechanism of a sweep.
// Each takes some milliseconds.
const (
	shrinkBudget      = 600
	sweepShrinkBudget = 400
)

// Shrink searches for the smallest scenario that violates the same property as r, and for the
// same cause or lack of one: fewer and shorter faults, a shorter run, fewer clients, a simpler
// world. It returns a run that failed, which may have another seed. subject must be that of r, and its
// backend among stores unless that is BackendSim.
func Shrink(ctx context.Context, subject subjects.Subject, r *harness.Result, stores ...backend.Kind) (*harness.Result, error) {
	return shrink(ctx, subject, r, shrinking{budget: shrinkBudget, stores: stores})
}

// shrinking says how to shrink a run.
type shrinking struct {
	// budget is the most runs for the plan. most is that for everything, 0 for no limit.
	budget, most int
	// property is the one that must still be violated; "" is the first that r violates.
	property string
	// keepFault keeps at least one fault: what fails without any would be something else.
	keepFault bool
	stores    []backend.Kind
}

func shrink(ctx context.Context, subject subjects.Subject, r *harness.Result, how shrinking) (*harness.Result, error) {
	if r.Stuck != "" {
		return r, nil // every failing run would leak a goroutine
	}
	broken := how.property
	if broken == "" {
		broken = mechanismOf(r).Property
	}
	best, tried := r, 0
	try := func(s scenario.Scenario) bool {
		if ctx.Err() != nil || how.most > 0 && tried >= how.most || how.keepFault && len(s.Plan) == 0 || s.ValidateFor(subject) != nil {
			return false
		}
		tried++
		s.ShrunkFrom = cmp.Or(r.Scenario.ShrunkFrom, new(r.Scenario.Seed))
		again, err := harness.Simulate(ctx, subject, s, nil, how.stores...)
		if err != nil || again.Interrupted || again.Stuck != "" {
			return false
		}
		if p, ok := again.Verdict.Property(broken); !ok || p.Verdict != linearizability.Violation {
			return false
		}
		if broken == linearizability.MutualExclusion && again.Cause != r.Cause {
			return false // it would be another bug
		}
		best = again
		return true
	}
	if s := r.Scenario; s.Opening != nil {
		s.Opening, s.Duration = nil, scenario.Duration(s.HealAt())
		try(s)
	}
	s := best.Scenario
	s.Plan = nil
	if !tryFresh(s, try) {
		s = best.Scenario
		s.Plan = fault.Shrink(s.Plan, how.budget, func(p fault.Plan) bool {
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
	for s.Duration > s.TTL && shorter(s, try) {
		s = best.Scenario
	}
	for s.Clients > 2 && try(withClients(s, s.Clients-1)) {
		s = best.Scenario
	}
	simplerWorld(best.Scenario, try)
	return harness.Explain(ctx, subject, best), ctx.Err()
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

// shorter tries a run of three quarters of the length.
func shorter(s scenario.Scenario, try func(scenario.Scenario) bool) bool {
	s.Duration = s.Duration / 4 * 3
	return try(s)
}

// simplerWorld removes one property of the world of s after another, and keeps each change that
// try accepts.
func simplerWorld(s scenario.Scenario, try func(scenario.Scenario) bool) {
	if s.World == nil {
		return
	}
	for _, simplify := range []func(*scenario.Variant){
		func(v *scenario.Variant) { v.PreemptEvery = 0 },
		func(v *scenario.Variant) { v.WatchLag = 0 },
		func(v *scenario.Variant) { v.Retry = 0 },
		func(v *scenario.Variant) { v.RevisionsPerKey = false },
		func(v *scenario.Variant) { v.ConflictReturnsCurrent = false },
		func(v *scenario.Variant) { v.Watch, v.WatchLag = false, 0 },
	} {
		plainer := *s.World
		simplify(&plainer)
		simpler := s
		simpler.World = &plainer
		if plainer != *s.World && try(simpler) {
			s = simpler
		}
	}
}
