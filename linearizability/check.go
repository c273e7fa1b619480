package linearizability

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/liveness"
	"github.com/lockproof/lockproof/linearizability/internal/promises"
	"github.com/lockproof/lockproof/linearizability/internal/safety"
	"github.com/lockproof/lockproof/linearizability/internal/tasks"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Check checks h against the default invariants and the promises in p. Properties that are undecided when
// ctx is done are Unknown, and so are all if h is malformed. A history of tasks has rules and properties of its own.
func Check(ctx context.Context, p history.Params, h history.Events) verdict.Verdict {
	v := verdict.Verdict{StoreContractBroken: p.StoreContractBroken}
	t, err := load(p, h)
	if err == nil && p.HasTasks() && ctx.Err() == nil {
		v.Properties = tasks.Properties()
		conclude(context.WithoutCancel(ctx), &v, t, tasks.Rules())
		return v
	}
	for _, def := range promises.Properties {
		property := verdict.Property{Detail: "not checked: the checker was stopped"}
		switch {
		case err != nil:
			v.Malformed, property.Detail = err.Error(), "malformed history: "+err.Error()
		case ctx.Err() != nil:
		case def.Name == verdict.MutualExclusion, def.Name == verdict.Progress && t.IsProbe():
			property = verdict.Property{Verdict: verdict.NotApplicable} // a default invariant decides it
		default:
			property = checkPromise(ctx, t, def.Name)
		}
		property.Name, property.Class = def.Name, def.Class
		property.Informational = def.Name == verdict.ProtectedEffectUnfenced || def.Name == verdict.MutualExclusion && p.Promises.FencedOnly
		v.Properties = append(v.Properties, property)
	}
	if err == nil {
		conclude(ctx, &v, t, slices.Concat(safety.Rules(), liveness.Rules()))
	}
	return v
}

// CheckExclusion is like [Check], but checks only mutual exclusion, which takes little time for any
// history. The verdict is Unknown if h is malformed, and OK even if Evidence.Checked is 0.
func CheckExclusion(p history.Params, h history.Events) verdict.Property {
	v := verdict.Verdict{Properties: []verdict.Property{{Name: verdict.MutualExclusion, Class: verdict.Safety}}}
	t, err := load(p, h)
	if err != nil {
		v.Properties[0].Detail = "malformed history: " + err.Error()
		return v.Properties[0]
	}
	v.Properties[0].Verdict = verdict.OK
	applyRules(context.Background(), &v, t, []timeline.Rule{{Property: verdict.MutualExclusion, Check: safety.MutualExclusion, AnyRun: true}})
	return v.Properties[0]
}

// Validate returns an error if h is malformed. Only valid histories are checked, because a
// malformed one would look like a broken lock. In a valid history:
//
//   - Times never decrease, and each phase is allowed for its operation.
//   - Each ok, fail and info follows its invoke. A process has at most one open acquire per lock,
//     and one open renew and release per grant. It does not release a lock while it has an open
//     acquire of that lock.
//   - Grant numbers are unique. An event that refers to a grant comes after it, and has the same
//     client and lock.
//   - A process belongs to one client. It invokes no acquire after an acquire or release that
//     ended with info. After a crash it has no events, except for resource accesses that were in
//     flight.
func Validate(h history.Events) error {
	_, err := index.New(&history.Params{}, h)
	return err
}

func load(p history.Params, h history.Events) (*timeline.Timeline, error) {
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("params: %w", err)
	}
	if len(h) > math.MaxInt32 {
		return nil, errors.New("too many events")
	}
	strict := p
	strict.Stalls = nil
	x, err := index.New(&strict, h)
	if err != nil {
		return nil, err
	}
	return timeline.New(x, p), nil
}
