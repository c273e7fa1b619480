package linearizability

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// obligations lists what every lock owes. docs/reference/evidence.md has the exemptions of each.
var obligations = [...]struct {
	property string
	check    func(*probeCheck)
}{
	{verdict.MutualExclusion, (*probeCheck).exclusion},
	{verdict.MutualExclusion, (*probeCheck).downgrades},
	{verdict.MutualExclusion, (*probeCheck).reentries},
	{verdict.Recovery, (*probeCheck).grantsReplicated},
	{verdict.LeaseKept, (*probeCheck).leasesKept},
	{verdict.LossNotice, (*probeCheck).lossesSignaled},
	{verdict.Progress, (*probeCheck).waitersGranted},
	{verdict.CallReturns, (*probeCheck).callsReturn},
	{verdict.CallReturns, (*probeCheck).callsSucceed},
	{verdict.CallReturns, (*probeCheck).acquiresWait},
	{verdict.CallReturns, (*probeCheck).requestsEnd},
	{verdict.NoSpuriousRefusal, (*probeCheck).releasesFree},
	{verdict.NoSpuriousRefusal, (*probeCheck).repeatsFree},
	{verdict.HandOff, (*probeCheck).waitersWake},
	{verdict.MutualExclusion, (*probeCheck).worksAlone},
	{verdict.MutualExclusion, (*probeCheck).worksWithinLease},
	{verdict.MutualExclusion, (*probeCheck).claimsRespected},
	{verdict.Progress, (*probeCheck).workResumes},
}

// checkProbe completes the verdict of a probe, in which the lock's promises have been checked.
func checkProbe(x *index, p *history.Params, v *verdict.Verdict) {
	c := newProbeCheck(x, p)
	for i := range v.Properties {
		c.adopt(&v.Properties[i])
	}
	for _, o := range obligations {
		c.property, c.tally = o.property, tally{}
		o.check(c)
		property := find(v, o.property)
		property.Evidence = property.Plus(c.tally.evidence())
		if property.Verdict == verdict.NotApplicable && property.Checked > 0 {
			property.Verdict, property.Detail = verdict.OK, "holds as far as every lock owes it"
		}
	}
	c.conclude(v)
}

func find(v *verdict.Verdict, name string) *verdict.Property {
	return &v.Properties[slices.IndexFunc(v.Properties, func(p verdict.Property) bool { return p.Name == name })]
}

// adopt turns a broken promise into a symptom. It clears the results that an obligation replaces, and
// those that a probe is too short to decide.
func (c *probeCheck) adopt(p *verdict.Property) {
	switch {
	case p.Name == verdict.MutualExclusion && !c.Promises.FencedOnly:
		*p = verdict.Property{Name: p.Name, Class: p.Class, Verdict: verdict.NotApplicable, Detail: unexercised, Evidence: verdict.Evidence{Checked: p.Checked}}
	case p.Name == verdict.Progress, p.Verdict == verdict.Unknown && p.Class != verdict.Safety:
		*p = verdict.Property{Name: p.Name, Class: p.Class, Verdict: verdict.NotApplicable, Detail: unexercised}
	case p.Informational:
	case p.Verdict == verdict.Unknown:
		c.doubt = p.Name + ": " + p.Detail
	case p.Verdict == verdict.Violation:
		s := verdict.Symptom{
			Kind: verdict.SymptomKind(p.Name), Property: p.Name, Timing: p.Class != verdict.Safety,
			Detail: p.Detail, Note: "violates " + p.Name, At: time.Duration(p.At),
		}
		if len(p.Events) > 0 {
			s.Client = c.x.h[p.Events[len(p.Events)-1]].Client
		}
		c.symptoms = append(c.symptoms, s)
	}
}

// add records a symptom of the current obligation, unless it has one like it. Detail begins with the
// client, and goes on with the formatted text.
func (c *probeCheck) add(s verdict.Symptom, format string, args ...any) {
	s.Property, s.Detail = c.property, fmt.Sprintf("c%d %s", s.Client, fmt.Sprintf(format, args...))
	if s.Warning && s.Undecided && !c.Strict { // it could not change the verdict
		return
	}
	if s.Undecided {
		s.Detail += ", but the host or the server stalled"
	}
	if !slices.ContainsFunc(c.symptoms, func(o verdict.Symptom) bool { return o.Kind == s.Kind && o.Undecided == s.Undecided }) {
		c.symptoms = append(c.symptoms, s)
	}
}

// conclude grades the symptoms, and makes the properties and the verdict agree with them.
func (c *probeCheck) conclude(v *verdict.Verdict) {
	breached := slices.ContainsFunc(c.faults, func(f episode) bool { return f.op == history.OpBreach })
	for i := range c.symptoms {
		s := &c.symptoms[i]
		neverFreed := c.Profile.Permanent && c.Profile.Work == (history.Work{}) && len(c.faults) > 0 && (s.Kind == verdict.Stuck || s.Kind == verdict.NoRecovery)
		unavoidable := neverFreed || breached && s.Property != verdict.Recovery
		s.Undecided = s.Undecided && !unavoidable
		s.Limitation = !c.Strict && (s.Limitation || unavoidable)
		s.Warning = s.Warning && !c.Strict && !s.Limitation
	}
	slices.SortStableFunc(c.symptoms, func(a, b verdict.Symptom) int { return cmp.Or(rankOf(a)-rankOf(b), cmp.Compare(a.At, b.At)) })
	v.Symptoms, v.Verdict, v.Vacuous = c.symptoms, verdict.OK, ""
	for _, s := range slices.Backward(c.symptoms) {
		p := find(v, s.Property)
		p.Verdict, p.Informational, p.Detail, p.At = verdict.Violation, s.Limitation || s.Warning, s.Detail, int64(s.At)
		if s.Undecided {
			p.Verdict = verdict.Unknown
		}
		if !p.Informational {
			v.Verdict = verdict.Worst(v.Verdict, p.Verdict)
		}
	}
	if doubt := cmp.Or(c.doubt, c.skipped()); v.Verdict == verdict.OK && doubt != "" && !breached {
		v.Verdict, v.Vacuous = verdict.Unknown, doubt
	}
}

// skipped returns why the script could not test what it was meant to, unless it stopped at a symptom.
func (c *probeCheck) skipped() string {
	for _, e := range c.x.h {
		explains := func(s verdict.Symptom) bool { return s.Timing && !s.Warning && int64(s.At) >= e.At }
		if e.Op == history.OpSkip && !slices.ContainsFunc(c.symptoms, explains) {
			return cmp.Or(e.Detail, "a part of the script was skipped")
		}
	}
	return ""
}

// rank orders symptoms: violations, then those that are undecided, warnings and limitations. Two holders are
// the gravest, and requests that continue tend to accompany another symptom.
func rankOf(s verdict.Symptom) int {
	rank := map[verdict.SymptomKind]int{verdict.TwoHolders: -1, verdict.LateWork: -1, verdict.RequestsContinue: 1, verdict.ToldLate: 1}[s.Kind]
	switch {
	case s.Limitation:
		return rank + 9
	case s.Warning:
		return rank + 6
	case s.Undecided:
		return rank + 3
	}
	return rank
}
