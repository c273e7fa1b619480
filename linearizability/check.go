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
	"github.com/lockproof/lockproof/linearizability/internal/oraclerules"
	"github.com/lockproof/lockproof/linearizability/internal/promises"
	"github.com/lockproof/lockproof/linearizability/internal/safety"
	"github.com/lockproof/lockproof/linearizability/internal/tasks"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Check checks the history h against the five rules, and against what the lock promises in p.Promises.
//
// If h is malformed or p is invalid, every property is Unknown. If ctx is done before the check has
// finished, the properties that have not been decided are Unknown.
//
// If the run has the kind history.KindTasks, its clients are replicas of a scheduler or a queue. The
// history is then checked against the rules of docs/reference/tasks.md instead, and the verdict has
// only the properties of those rules. But if the input is invalid or ctx is already done, the verdict
// has the usual properties, all Unknown.
func Check(ctx context.Context, p history.Params, h history.Events) verdict.Verdict {
	v, _ := check(ctx, p, h)
	return v
}

// CheckWithCoverage returns the results of [Check] and [CoverageOf], in less time than those two take.
func CheckWithCoverage(ctx context.Context, p history.Params, h history.Events) (verdict.Verdict, Coverage) {
	v, t := check(ctx, p, h)
	if t == nil {
		return v, CoverageOf(p, h)
	}
	return v, coverageOf(p, t.Index)
}

// check is Check. It also returns the timeline, which is nil if the input is invalid.
func check(ctx context.Context, p history.Params, h history.Events) (verdict.Verdict, *timeline.Timeline) {
	p, h = tasks.Upgrade(p, h)
	properties, rules := rulesFor(&p, h)
	v := verdict.Verdict{StoreContractBroken: p.StoreContractBroken, Properties: properties}
	t, err := load(p, h)
	switch {
	case err != nil:
		v.Malformed = err.Error()
		leaveUnknown(&v, "malformed history: "+err.Error())
	case ctx.Err() != nil:
		leaveUnknown(&v, stopped)
	default:
		if t.Kind == history.KindTasks {
			v.Properties, rules = tasks.Rules(&p)
			ctx = context.WithoutCancel(ctx)
		}
		judged := t
		if t.IsProbe() && p.InterruptedAt > 0 {
			judged, rules = beforeInterrupt(p, h), lastingRules(ctx, &v, t, rules)
		}
		conclude(ctx, &v, judged, rules)
	}
	return v, t
}

// rulesFor returns the properties of a lock, without their results, and the rules that check them.
func rulesFor(p *history.Params, h history.Events) (properties []verdict.Property, rules []timeline.Rule) {
	properties = []verdict.Property{
		// A lock that promises FencedOnly admits that its holders may overlap.
		{Name: verdict.MutualExclusion, Class: verdict.Safety, Basis: verdict.Rule, Informational: p.Promises.FencedOnly},
		{Name: verdict.LossNotification, Class: verdict.Notice, Basis: verdict.Rule},
		{Name: verdict.LeaseRetention, Class: verdict.Notice, Basis: verdict.Rule},
		{Name: verdict.Progress, Class: verdict.Liveness, Basis: verdict.Rule},
		{Name: verdict.Termination, Class: verdict.Liveness, Basis: verdict.Rule},
	}
	add := func(basis verdict.Basis, all []timeline.Promise) {
		for _, c := range all {
			properties = append(properties, verdict.Property{
				Name: c.Name, Class: c.Class, Basis: basis, DespiteStore: c.DespiteStore, Unpromised: !c.Made,
				// No lease can protect a resource that ignores tokens: c0 may be paused until its lease has
				// expired, and write when it resumes.
				Informational: c.Name == verdict.ProtectedEffectUnfenced,
			})
			if c.Made && c.Check != nil {
				rules = append(rules, timeline.Rule{Property: c.Name, Check: c.Check, Promise: verdict.SymptomKind(c.Name)})
			}
		}
	}
	if slices.ContainsFunc(h, func(e history.Event) bool { return e.Op == history.OpExpect }) {
		properties = append(properties, verdict.Property{Name: verdict.Expectations, Class: verdict.Notice, Basis: verdict.Rule})
		rules = append(rules, timeline.Rule{Property: verdict.Expectations, Check: expectations})
	}
	add(verdict.Promise, promises.Checks(p, h))
	add(verdict.Oracle, oraclerules.Checks(p))
	// A report explains the first property that failed, so the gravest class goes first.
	classes := []verdict.Class{verdict.Safety, verdict.Notice, verdict.Liveness}
	slices.SortStableFunc(properties, func(a, b verdict.Property) int {
		return slices.Index(classes, a.Class) - slices.Index(classes, b.Class)
	})
	if p.Assertions != nil {
		properties = append(properties, verdict.Property{Name: verdict.APIContract, Class: verdict.Notice, Basis: verdict.Oracle})
		rules = append(rules, timeline.Rule{Property: verdict.APIContract, Check: assertions})
	}
	return properties, slices.Concat(rules, safety.Rules(), liveness.Rules())
}

// leaveUnknown gives every property of v the status Unknown, for the given reason.
func leaveUnknown(v *verdict.Verdict, why string) {
	for i := range v.Properties {
		p := &v.Properties[i]
		p.SetResult(verdict.Property{Verdict: verdict.Unknown, Informational: p.Informational, Detail: why})
	}
}

// CheckExclusion is like [Check], but checks only mutual exclusion, which takes little time for any
// history. The result is Unknown if h is malformed. Unlike Check, it reports OK even if no client
// ever contended for the lock, in which case the result's Evidence.Checked is 0.
func CheckExclusion(p history.Params, h history.Events) verdict.Property {
	v := verdict.Verdict{Properties: []verdict.Property{{Name: verdict.MutualExclusion, Class: verdict.Safety, Basis: verdict.Rule}}}
	t, err := load(p, h)
	if err != nil {
		v.Properties[0].Detail = "malformed history: " + err.Error()
		return v.Properties[0]
	}
	rule := timeline.Rule{Property: verdict.MutualExclusion, Check: safety.MutualExclusion}
	applyRules(context.Background(), &v, t, []timeline.Rule{rule})
	return v.Properties[0]
}

// Validate returns an error if p is invalid or h is malformed. [Check] refuses such a history, because
// a mistake in the recording would look like a bug in the lock.
//
// The rules below speak of processes. A process here is a sequence of calls by one thread of a
// client, and not an operating system process. history.Event.Process has its number. After a call
// whose outcome is unknown, the thread continues under a new number, because that call may still be
// in progress. In a valid history:
//
//   - Times never decrease. No event has a phase that its operation does not allow.
//   - Every operation is one that this kind of run can have. If p.Clients is set, the index of every
//     client is less than that.
//   - Stalls of the server begin and end in turn, and so do drains.
//   - An event with the phase ok, fail or info (unknown outcome) follows the invoke of its call. A
//     call is open between the two events.
//   - A process has at most one open acquire per lock. It has at most one open renew and one open
//     release per grant. It does not release a lock while it has an open acquire of that lock.
//   - Grant numbers are unique. An event that refers to a grant comes after that grant, and has the
//     same client and lock.
//   - A process belongs to one client. Once an acquire or a release has ended with info, the
//     process invokes no further acquire. After a crash the process has no events, except for
//     accesses to the protected resource that were in flight.
func Validate(p history.Params, h history.Events) error {
	_, err := load(p, h)
	return err
}

// load validates p and h, and returns the timeline that the rules read. A timeline is the history,
// arranged as calls, grants and holds, together with its faults and stalls.
func load(p history.Params, h history.Events) (*timeline.Timeline, error) {
	p.InferKind()
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("params: %w", err)
	}
	if len(h) > math.MaxInt32 {
		return nil, errors.New("too many events")
	}
	// A history is first checked as if the host had never stalled. index.New would extend the time
	// limits by the length of the stalls, so hide the stalls from it. The timeline does get them. If a
	// rule fails, it can then be applied again to see whether a stall explains the failure.
	strict := p
	strict.Stalls = nil
	x, err := index.New(&strict, h)
	if err != nil {
		return nil, err
	}
	return timeline.New(x, p), nil
}
