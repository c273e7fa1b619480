package linearizability

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/promises"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// conclude completes a verdict that has the results for the lock's promises.
func conclude(ctx context.Context, v *verdict.Verdict, t *timeline.Timeline, rules []timeline.Rule) {
	doubt := ""
	if t.IsProbe() {
		doubt = adoptPromises(v, t)
	}
	if ctx.Err() == nil {
		applyRules(ctx, v, t, rules)
	}
	for i := range v.Properties {
		switch p := &v.Properties[i]; {
		case p.Verdict == verdict.Violation:
			p.Checked = max(p.Checked, 1)
		case p.Verdict == verdict.OK && p.Checked == 0:
			p.Verdict, p.Detail = verdict.NotApplicable, unexercised
			if len(p.Exempted) > 0 {
				p.Detail += ", apart from exempt cases"
			}
		}
	}
	v.Verdict, v.Vacuous = verdict.Conclude(v.Properties)
	if !t.IsProbe() {
		v.Symptoms = nil
		return
	}
	// A probe is one of many, so it need not put a safety property to the test.
	if v.Vacuous != "" {
		v.Verdict = verdict.OK
	}
	if v.Verdict != verdict.Violation {
		v.Vacuous = cmp.Or(doubt, skipped(t, v.Symptoms))
	}
	if v.Vacuous != "" {
		v.Verdict = verdict.Unknown
	}
}

const unexercised = "nothing happened that could have violated it"

// adoptPromises turns the broken promises of a probe into symptoms. It clears the results that a probe is too short to
// decide, and returns why a safety property is undecided, if one is.
func adoptPromises(v *verdict.Verdict, t *timeline.Timeline) (doubt string) {
	for i := range v.Properties {
		switch p := &v.Properties[i]; {
		case p.Informational:
		case p.Verdict == verdict.Violation, p.Verdict == verdict.Unknown && strings.HasSuffix(p.Detail, butStalled):
			v.Symptoms = append(v.Symptoms, asSymptom(p, t))
		case p.Verdict == verdict.Unknown && p.Class != verdict.Safety:
			*p = verdict.Property{Name: p.Name, Class: p.Class, Verdict: verdict.NotApplicable, Detail: unexercised}
		case p.Verdict == verdict.Unknown:
			doubt, p.Informational = p.Name+": "+p.Detail, true
		}
	}
	return doubt
}

func asSymptom(p *verdict.Property, t *timeline.Timeline) verdict.Symptom {
	s := verdict.Symptom{
		Kind: verdict.SymptomKind(p.Name), Property: p.Name, Undecided: p.Verdict == verdict.Unknown, Timing: p.Class != verdict.Safety,
		Detail: p.Detail, Note: "violates " + p.Name, Lock: p.Lock, At: time.Duration(p.At), Events: p.Events,
	}
	if len(p.Events) > 0 {
		s.Client = t.Index.Events[p.Events[len(p.Events)-1]].Client
	}
	return s
}

// applyRules adds the symptoms of the default invariants to v, and makes its properties agree with them.
func applyRules(ctx context.Context, v *verdict.Verdict, t *timeline.Timeline, rules []timeline.Rule) {
	for _, rule := range rules {
		if !rule.AnyRun && !t.IsProbe() {
			continue
		}
		strict, property := t.Strictly(ctx), find(v, rule.Property)
		for _, s := range firstOfEachKind(apply(rule, strict)) {
			s = tolerate(ctx, t, rule, s)
			if s.Violates() {
				s.Declare = missingDeclaration(ctx, t, rule, s)
			}
			if t.Strict {
				s.Grade = verdict.GradeViolation
			}
			v.Symptoms = append(v.Symptoms, s)
		}
		property.Evidence = property.Plus(strict.Tally.Evidence())
		switch {
		case rule.Property == verdict.MutualExclusion && !t.IsApplication():
			property.Verdict, property.Detail = verdict.OK, withinPermits(t.Permits())+" in "+humanize.Counted(len(t.Index.Grants), "grant")
		case property.Verdict == verdict.NotApplicable && !rule.AnyRun && property.Checked > 0:
			property.Verdict, property.Detail = verdict.OK, "the default invariants hold"
		}
	}
	slices.SortStableFunc(v.Symptoms, func(a, b verdict.Symptom) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.At, b.At)) })
	v.Symptoms = firstOfEachKind(v.Symptoms)
	for i, s := range slices.Backward(v.Symptoms) {
		if t.IsProbe() {
			v.Symptoms[i].Events = t.Cite(s)
		}
		show(find(v, s.Property), s, t)
	}
}

func withinPermits(permits int) string {
	if permits == 1 {
		return "no overlap"
	}
	return fmt.Sprintf("never more than %d holders", permits)
}

// apply returns the symptoms of a rule in a pass, the earliest first.
func apply(rule timeline.Rule, p *timeline.Pass) []verdict.Symptom {
	rule.Check(p)
	for i := range p.Symptoms {
		p.Symptoms[i].Property = rule.Property
	}
	slices.SortStableFunc(p.Symptoms, func(a, b verdict.Symptom) int { return cmp.Compare(a.At, b.At) })
	return p.Symptoms
}

// alike reports whether two symptoms have the same kind and grade.
func alike(a, b verdict.Symptom) bool { return a.Kind == b.Kind && rank(a) == rank(b) }

func firstOfEachKind(all []verdict.Symptom) (first []verdict.Symptom) {
	for _, s := range all {
		if !slices.ContainsFunc(first, func(known verdict.Symptom) bool { return alike(known, s) }) {
			first = append(first, s)
		}
	}
	return first
}

// butStalled ends the description of a symptom that a stall may explain.
const butStalled = ", but the host or the server stalled"

// checkPromise returns the result for a promise, and allows for stalls as tolerate does.
func checkPromise(ctx context.Context, t *timeline.Timeline, name string) verdict.Property {
	strict := promises.Check(t.Strictly(ctx), name)
	if len(t.Stalls) == 0 || strict.Verdict == verdict.OK || strict.Verdict == verdict.NotApplicable {
		return strict
	}
	tolerant := promises.Check(t.WithStalls().Tolerantly(ctx), name)
	if strict.Verdict == verdict.Violation && tolerant.Verdict != verdict.Violation {
		strict.Verdict, strict.Detail, strict.Evidence = verdict.Unknown, strict.Detail+butStalled, tolerant.Evidence
		return strict
	}
	return tolerant
}

// tolerate allows for stalls of the host and the server: a symptom that vanishes when the recorded stalls count as time in which
// nobody ran is undecided. If a stall of one lease that went unnoticed would make it vanish, it must be repeated.
func tolerate(ctx context.Context, t *timeline.Timeline, rule timeline.Rule, s verdict.Symptom) verdict.Symptom {
	if s.Grade == verdict.GradeLimitation || s.Undecided || !t.IsProbe() {
		return s
	}
	remaining := apply(rule, t.Tolerantly(ctx))
	i := slices.IndexFunc(remaining, func(o verdict.Symptom) bool { return alike(o, s) })
	if i < 0 {
		s.Undecided, s.Timing = true, true
		s.Detail += butStalled
		return s
	}
	s = remaining[i]
	unnoticed := apply(rule, t.Tolerantly(ctx, index.Span{From: s.At - t.Period, To: s.At}))
	s.Timing = s.Timing || !slices.ContainsFunc(unnoticed, func(o verdict.Symptom) bool { return alike(o, s) && o.At == s.At })
	return s
}

// missingDeclaration returns the declaration that the lock lacks and with which a violation would be none, or
// the zero Contract. Of the kinds of leases it tries the one that was measured.
func missingDeclaration(ctx context.Context, t *timeline.Timeline, rule timeline.Rule, s verdict.Symptom) history.Contract {
	var candidates []history.Contract
	if !t.Contract.SharedByThreads && !t.Promises.NoRetake {
		candidates = append(candidates, history.Contract{SharedByThreads: true})
	}
	if t.Contract.Lease == "" && t.IsProbe() {
		candidates = append(candidates, history.Contract{Lease: limits.MeasuredLeaseKind(*t.Profile, t.TTL)})
	}
	for _, c := range candidates {
		p := t.Strictly(ctx)
		p.Contract = history.Contract{Lease: cmp.Or(c.Lease, t.Contract.Lease), SharedByThreads: c.SharedByThreads || t.Contract.SharedByThreads}
		if !t.IsApplication() && !slices.ContainsFunc(apply(rule, p), func(o verdict.Symptom) bool { return alike(o, s) }) {
			return c
		}
	}
	return history.Contract{}
}

// show makes a symptom the result of its property. Outside of probes, which list their symptoms, a broken promise keeps its
// own description, and the property says what an excuse or a missing declaration is.
func show(p *verdict.Property, s verdict.Symptom, t *timeline.Timeline) {
	shown := s.AsProperty()
	shown.Name, shown.Class, shown.Evidence = p.Name, p.Class, p.Evidence
	shown.Detail += index.CountNote("first", s.Count)
	switch {
	case t.IsProbe(), t.Promises.FencedOnly && s.Grade == verdict.GradeLimitation:
	case p.Verdict == verdict.Violation && !p.Informational:
		return
	case s.Grade == verdict.GradeLimitation:
		p.Detail = "a limitation, since the lock lacks " + s.Lacks + ": " + s.Detail
		return
	case s.Declare.SharedByThreads:
		shown.Detail += "; if the threads of a client share the lock, declare shared_by_threads"
	}
	*p = shown
}

func find(v *verdict.Verdict, name string) *verdict.Property {
	return &v.Properties[slices.IndexFunc(v.Properties, func(p verdict.Property) bool { return p.Name == name })]
}

// skipped returns why the script could not test what it was meant to, unless it stopped at a symptom.
func skipped(t *timeline.Timeline, symptoms []verdict.Symptom) string {
	for _, e := range t.Index.Events {
		explains := func(s verdict.Symptom) bool {
			return (s.Kind == verdict.Stuck || s.Kind == verdict.TakesNoTasks) && int64(s.At) >= e.At
		}
		if e.Op == history.OpSkip && !slices.ContainsFunc(symptoms, explains) {
			return cmp.Or(e.Detail, "a part of the script was skipped")
		}
	}
	return ""
}

// rank orders symptoms: violations, then those that are undecided, warnings and limitations. Two holders are
// the gravest, and requests that continue or a lost task tend to accompany another symptom.
func rank(s verdict.Symptom) int {
	rank := map[verdict.SymptomKind]int{
		verdict.TwoHolders: -1, verdict.LateWork: -1, verdict.RequestsContinue: 1, verdict.ToldLate: 1, verdict.TaskLost: 1,
	}[s.Kind]
	if s.Undecided {
		return rank + 3
	}
	return rank + 6*int(s.Grade)
}
