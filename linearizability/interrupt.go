package linearizability

import (
	"cmp"
	"context"
	"slices"
	"sort"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// interrupted is why a run with history.Params.InterruptedAt does not pass.
const interrupted = "the run was interrupted"

// beforeInterrupt returns the part of a valid history that came before its interrupt.
//
// An interrupt kills processes, and no event says so. For example, c0 is killed, the server ends its session,
// and c1 is granted the lock while c0 still seems to hold it.
func beforeInterrupt(p history.Params, h history.Events) *timeline.Timeline {
	p.End, p.HealAt = min(cmp.Or(p.End, history.Forever), p.InterruptedAt), min(p.HealAt, p.InterruptedAt)
	part, _ := load(p, h[:sort.Search(len(h), func(i int) bool { return h[i].Time() > p.End })]) // the start of a valid history is valid
	return part
}

// lastingRules returns the rules for a part of the history "whole". They report no symptom that the whole
// lacks, since cutting it off has caused that. Nor do they judge liveness: what was missing might still have come.
func lastingRules(ctx context.Context, v *verdict.Verdict, whole *timeline.Timeline, all []timeline.Rule) (rules []timeline.Rule) {
	for _, rule := range all {
		cut := rule
		cut.Check = func(p *timeline.Pass) { p.Result = verdict.Property{Detail: "not checked: " + interrupted} }
		if find(v, rule.Property).Class != verdict.Liveness {
			lasting := rule.Apply(whole.Strictly(ctx))
			cut.Check = func(p *timeline.Pass) {
				rule.Check(p)
				p.Symptoms = slices.DeleteFunc(p.Symptoms, func(s verdict.Symptom) bool {
					return !slices.ContainsFunc(lasting, func(o verdict.Symptom) bool { return o.Kind == cmp.Or(rule.Promise, s.Kind) })
				})
			}
		}
		rules = append(rules, cut)
	}
	return rules
}
