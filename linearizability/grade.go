package linearizability

// This file applies the rules and turns their symptoms into a verdict. A rule is first applied
// strictly, as if the host had never stalled. If it reports a symptom, it may be applied again to
// answer two questions. Could a stall explain the symptom (see tolerate)? Would another contract
// allow the symptom (see missingDeclaration)?

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// conclude applies the rules, and sets the results of v.Properties and the overall verdict.
func conclude(ctx context.Context, v *verdict.Verdict, t *timeline.Timeline, rules []timeline.Rule) {
	applyRules(ctx, v, t, rules)
	// Make each result agree with Checked, the number of cases in which the property could have
	// failed. A violated property had at least one case. A property without any case is not OK.
	for i := range v.Properties {
		switch p := &v.Properties[i]; {
		case p.Verdict == verdict.Violation:
			p.Checked = max(p.Checked, 1)
		case p.Unpromised:
			p.Detail = unpromised
		case p.Verdict == verdict.OK && p.Checked == 0, p.Detail == "":
			p.Verdict = verdict.NotApplicable
			if p.Lacks != "" {
				break // keep the description of the limitation
			}
			p.Detail = unexercised
			if len(p.Exempted) > 0 {
				p.Detail += ", apart from exempt cases"
			}
		}
	}
	v.Verdict, v.Vacuous = verdict.Conclude(v.Properties)
	switch skip := skipped(t, v.Symptoms); {
	case v.Verdict == verdict.Violation:
	case t.InterruptedAt > 0:
		v.Vacuous = interrupted
	case t.Unreadable != "":
		v.Vacuous = unseen + t.Unreadable
	case t.IsProbe():
		// A probe may pass although no safety property had a chance to fail, because other probes test
		// those. But it must not pass if it skipped a step, or never saw a grant or any work.
		if v.Vacuous != "" {
			v.Verdict = verdict.OK
		}
		v.Vacuous = cmp.Or(skip, untested(t, v.Symptoms))
	case skip != "" && v.Verdict == verdict.OK:
		// A random run skips a step only if the lock keeps it waiting, and other runs cannot make up for that.
		v.Verdict = verdict.Unknown
		find(v, verdict.Progress).SetResult(verdict.Property{Verdict: verdict.Unknown, Detail: skip})
	}
	if v.Vacuous != "" {
		v.Verdict = verdict.Unknown
	}
}

// unseen precedes history.Params.Unreadable in a verdict.
const unseen = "work may have gone unseen, because "

// These are the details of a property that was not checked.
const (
	unpromised  = "not promised"
	unexercised = "nothing happened that could have violated it"
	stopped     = "not checked: the checker was stopped"
)

// applyRules applies the rules to t. It adds their symptoms to v, the gravest first, and sets the results
// of the properties of v.
func applyRules(ctx context.Context, v *verdict.Verdict, t *timeline.Timeline, rules []timeline.Rule) {
	for i := range v.Properties {
		v.Properties[i].Verdict = verdict.NotApplicable
	}
	unchecked := map[string]string{} // by property: why a promise that belongs to it could not be checked
	for _, rule := range rules {
		property := find(v, rule.Property)
		if ctx.Err() != nil {
			addResult(property, verdict.Property{Verdict: verdict.Unknown, Detail: stopped})
			continue
		}
		strict := t.Strictly(ctx)
		for _, s := range firstOfEachKind(rule.Apply(strict)) {
			s = tolerate(ctx, t, rule, strict, s)
			// The work that was seen has happened, and so have the exits. Any other symptom may rest on missing work.
			if t.Unreadable != "" && property.Class != verdict.Safety && property.Name != verdict.Termination {
				s.Undecided, s.Detail = true, s.Detail+", but "+unseen+t.Unreadable
			}
			if s.Violates() && rule.Promise == "" {
				s.Declare = missingDeclaration(ctx, t, rule, s)
			}
			v.Symptoms = append(v.Symptoms, s)
		}
		// Set the result as if there were no symptom. The last loop below corrects it.
		result := strict.Result
		result.Evidence = strict.Tally.Evidence()
		addResult(property, result)
		if rule.Promise != "" && result.Verdict == verdict.NotApplicable {
			unchecked[rule.Property] = result.Detail
		}
	}
	for i := range v.Properties {
		// The lock promises more than was tested, so OK would claim too much.
		if p := &v.Properties[i]; p.Verdict == verdict.OK && unchecked[p.Name] != "" {
			p.Verdict, p.Detail = verdict.NotApplicable, unchecked[p.Name]
		}
	}

	// Sort the symptoms, the gravest first. Several rules may report the same kind of symptom, so
	// keep only the earliest of those that have the same kind and are equally grave.
	slices.SortStableFunc(v.Symptoms, func(a, b verdict.Symptom) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(a.At, b.At))
	})
	v.Symptoms = firstOfEachKind(v.Symptoms)
	if t.Strict {
		// This comes after the sorting, so that a former limitation displaces no real violation.
		for i, s := range v.Symptoms {
			v.Symptoms[i] = s.Strictly()
		}
		undecided := slices.DeleteFunc(slices.Clone(v.Symptoms), verdict.Symptom.Violates)
		v.Symptoms = append(slices.DeleteFunc(v.Symptoms, func(s verdict.Symptom) bool { return s.Undecided }), undecided...)
	}
	// Update the property of each symptom (see showSymptom). A symptom overwrites the result of
	// its property. So go backward, and write the gravest symptom last.
	for i, s := range slices.Backward(v.Symptoms) {
		if t.IsProbe() {
			v.Symptoms[i].Events = t.Cite(s)
		}
		showSymptom(find(v, s.Property), s, t)
	}
}

// addResult adds to p the result r of one of its rules. p gets the evidence of both, and the worse status.
// A rule without a Detail says only that its cases have held.
func addResult(p *verdict.Property, r verdict.Property) {
	switch {
	case r.Detail == "" && r.Checked > 0:
		r.Verdict, r.Detail = verdict.OK, "held in every case"
	case r.Detail == "":
		r.Verdict = verdict.NotApplicable
	}
	r.Informational = p.Informational
	r.Evidence = p.Evidence.Plus(r.Evidence)
	// Of two rules with the same status, the first describes it, unless that rule has tested nothing.
	if r.Detail != "" && verdict.Worst(r.Verdict, p.Verdict) == r.Verdict && (r.Verdict != p.Verdict || p.Checked == 0) {
		p.SetResult(r)
	}
	p.Evidence = r.Evidence
}

// alike reports whether two symptoms have the same kind, and are equally grave.
func alike(a, b verdict.Symptom) bool { return a.Kind == b.Kind && rank(a) == rank(b) }

// firstOfEachKind keeps only one of any symptoms that have the same kind and are equally grave. It
// prefers the first whose field Timing is false, because no stall could explain that one. If there
// is none, it keeps the first of them. The kinds keep their order.
func firstOfEachKind(all []verdict.Symptom) (first []verdict.Symptom) {
	for _, s := range all {
		switch i := slices.IndexFunc(first, func(known verdict.Symptom) bool { return alike(known, s) }); {
		case i < 0:
			first = append(first, s)
		case first[i].Timing && !s.Timing:
			first[i] = s
		}
	}
	return first
}

// tolerate returns the symptom s, adjusted for stalls of the host and the server. It returns s
// unchanged if s is a limitation, or is already undecided. strict is the pass that has found s.
func tolerate(ctx context.Context, t *timeline.Timeline, rule timeline.Rule, strict *timeline.Pass, s verdict.Symptom) verdict.Symptom {
	if s.Grade == verdict.GradeLimitation || s.Undecided {
		return s
	}
	// Apply the rule again, and this time allow for the recorded stalls, in which even a correct lock
	// could do nothing. If the symptom disappears, a stall may have caused it.
	tolerant := strict
	if t.HasStalls() {
		tolerant = t.Tolerantly(ctx)
		rule.Apply(tolerant)
	}
	remaining := symptomsLike(s, tolerant.Symptoms)
	switch {
	case len(remaining) == 0:
		// The rule may itself doubt that the stall was long enough. Prefer a symptom with that doubt.
		if i := slices.IndexFunc(tolerant.Symptoms, func(o verdict.Symptom) bool { return o.Suspect && o.Kind == s.Kind }); i >= 0 {
			s = tolerant.Symptoms[i]
		}
		s.Undecided = true
		s.Timing = true
		s.Detail += ", but the host or the server stalled"
		if s.Suspect {
			s.Detail += ", though perhaps too briefly to explain that"
		}
		return s
	case t.IsProbe():
		return mostCertain(ctx, t, rule, remaining)
	case t.Simulated || !rule.StallProne || s.Grade != verdict.GradeViolation:
		return remaining[0]
	}
	// A random run is not repeated, so a symptom that needs confirmation stays undecided.
	s = mostCertain(ctx, t, rule, remaining)
	if s.Timing {
		s.Undecided = true
		s.Detail += ", but an unrecorded stall may explain that; a longer run can decide"
	}
	return s
}

// symptomsLike returns a copy of the symptoms that are like s.
func symptomsLike(s verdict.Symptom, all []verdict.Symptom) []verdict.Symptom {
	return slices.DeleteFunc(slices.Clone(all), func(o verdict.Symptom) bool { return !alike(o, s) })
}

// mostCertain returns the symptom to report, given the symptoms of one kind that the recorded
// stalls do not explain. It prefers a symptom that an unrecorded stall could not explain either.
//
// To find one, it supposes that the host stalled for t.Period (about one ttl) just before the first
// symptom, and applies the rule again. If that symptom remains, it is the result. Otherwise
// mostCertain supposes a further stall before the next symptom that remains, and so on.
//
// If the supposed stalls explain all symptoms, the result is the first symptom, with Timing set. If
// that takes more than limits.UnrecordedStalls stalls, the result is also the first symptom, but
// Timing is false, because so many unrecorded stalls are unlikely.
func mostCertain(ctx context.Context, t *timeline.Timeline, rule timeline.Rule, symptoms []verdict.Symptom) verdict.Symptom {
	first := symptoms[0]
	first.Timing = true
	var supposed []index.Span
	for s := symptoms[0]; ; {
		supposed = append(supposed, index.Span{From: s.At - t.Period, To: s.At})
		remaining := slices.DeleteFunc(symptomsLike(s, rule.Apply(t.Tolerantly(ctx, supposed...))), func(o verdict.Symptom) bool {
			// Some rules cannot tell what a stall would change. They report their symptom even if a stall
			// is supposed, and set Timing themselves. Treat such a symptom as explained, unless it comes
			// more than t.Period after s.
			return o.Timing && o.At <= s.At+t.Period
		})
		switch {
		case len(remaining) > 0 && remaining[0].At == s.At:
			// Prefer the description that was made without any supposed stall.
			if i := slices.IndexFunc(symptoms, func(o verdict.Symptom) bool { return o.At == s.At && !o.Timing }); i >= 0 {
				return symptoms[i]
			}
			return s
		case len(supposed) > limits.UnrecordedStalls:
			first.Timing = false
			return first
		case len(remaining) == 0:
			return first
		}
		s = remaining[0]
	}
}

// missingDeclaration looks for an addition to the lock's declared contract under which the rule
// would not report the violation s. Reports suggest this declaration to the user, because the lock
// may be working as designed. The result is the zero Contract if there is no such declaration.
func missingDeclaration(ctx context.Context, t *timeline.Timeline, rule timeline.Rule, s verdict.Symptom) history.Contract {
	var candidates []history.Contract
	// Perhaps the threads of a client share the lock, so that one thread is granted it while another
	// holds it. Do not suggest that if the lock promises NoRetake, which says that a client is never
	// granted a lock that it already holds. Nor if its threads usually exclude each other: the sharing is
	// then a bug, which the declaration would hide.
	if !t.Contract.SharedByThreads && !t.Promises.NoRetake && !t.ThreadsExclude {
		candidates = append(candidates, history.Contract{SharedByThreads: true})
	}
	// Perhaps the lock has a kind of lease that it does not declare.
	if t.Contract.Lease == "" {
		for _, kind := range likelyLeases(t) {
			candidates = append(candidates, history.Contract{Lease: kind})
		}
	}
	if t.HasReplicas() {
		candidates = declarableByApplication(t, s)
	}
	for _, c := range candidates {
		p := t.Strictly(ctx)
		p.KindsOnly = true
		// Add the candidate to what the lock has declared.
		p.Contract.Lease = cmp.Or(c.Lease, t.Contract.Lease)
		p.Contract.SharedByThreads = c.SharedByThreads || t.Contract.SharedByThreads
		if !slices.ContainsFunc(rule.Apply(p), func(o verdict.Symptom) bool { return alike(o, s) }) {
			return c
		}
	}
	return history.Contract{}
}

// declarableByApplication returns the declarations to suggest for the symptom s of an application. There is
// one: the lease of a job that was never seen to renew it may be meant to be fixed. That is not
// suggested if the job outlasts its lease even without a fault.
func declarableByApplication(t *timeline.Timeline, s verdict.Symptom) []history.Contract {
	m := t.Profile
	disturbed := len(t.Faults) > 0 && t.Faults[0].From <= s.At
	if t.Assumed.Lease == "" || !m.Work.Job || m.Renewed || m.RenewEvery > 0 || !disturbed {
		return nil
	}
	return []history.Contract{{Lease: history.Fixed}}
}

// likelyLeases returns the kinds of lease to suggest for a lock that declares none, in the order in
// which to try them. For a probe, the measurements suggest one kind. A random run can show only
// that the lock renews its leases. If the run shows no renewal, both kinds are tried. A fixed lease
// comes last, because that kind excuses the most.
func likelyLeases(t *timeline.Timeline) []history.LeaseKind {
	switch {
	case t.IsProbe():
		return []history.LeaseKind{limits.MeasuredLeaseKind(*t.Profile, t.TTL)}
	case t.Profile.Renewed:
		return []history.LeaseKind{history.Renewed}
	}
	return []history.LeaseKind{history.Renewed, history.Fixed}
}

// showSymptom updates the property p to reflect its symptom s. p.Detail also tells the user about a
// warning, a limitation or a missing declaration, because the summary of many runs has only their properties.
func showSymptom(p *verdict.Property, s verdict.Symptom, t *timeline.Timeline) {
	shown := s.Result()
	shown.Evidence = p.Evidence
	shown.Detail += index.CountNote(s.Count)
	switch {
	case t.Promises.FencedOnly && p.Name == verdict.MutualExclusion && s.Grade == verdict.GradeLimitation:
		// Such a lock admits that holds may overlap, so the verdict shows the overlap. The run still does
		// not fail, because Symptom.Result marks the result of a limitation as informational.
	case p.Verdict == verdict.Violation && !p.Informational && !s.Violates():
		// The property is already violated, and keeps that description.
		return
	case s.Grade == verdict.GradeWarning:
		// A warning never fails the property, and never leaves it unknown.
		if p.Verdict != verdict.Unknown && p.Lacks == "" && !s.Undecided {
			p.Verdict, p.Checked, p.Detail = verdict.OK, max(p.Checked, 1), "warning: "+s.Detail
		}
		return
	case s.Grade == verdict.GradeLimitation:
		// Any other limitation changes only the description, and not the status. An undecided property
		// keeps its description too, because that explains the verdict.
		if p.Verdict != verdict.Unknown {
			p.Lacks = s.Lacks
			p.Detail = s.Detail + "; " + grounds(s, t.Declared())
		}
		return
	case s.Lacks != "":
		shown.Detail += "; " + grounds(s, t.Declared()) // the user has asked for limitations to fail the run
	case s.Declare.Lease != "":
		shown.Detail += fmt.Sprintf("; if the lock is meant to work this way, declare its lease %q", s.Declare.Lease)
	case s.Declare.SharedByThreads:
		shown.Detail += "; if the threads of a client share the lock, declare shared_by_threads"
	}
	p.SetResult(shown)
}

// grounds says why the symptom s is a limitation of a lock with the contract c.
func grounds(s verdict.Symptom, c history.Contract) string {
	text := "this lock lacks " + s.Lacks
	if c != (history.Contract{}) {
		text += ", and declares " + c.String()
	}
	return text
}

// find returns a pointer to the property of v with the given name. The property must exist.
func find(v *verdict.Verdict, name string) *verdict.Property {
	return &v.Properties[slices.IndexFunc(v.Properties, func(p verdict.Property) bool { return p.Name == name })]
}

// skipped returns the reason why the script of a run skipped a step, or "" if it skipped none. A
// skip is ignored if there is a symptom of the kind Stuck, StuckWaiter or TakesNoTasks at the same
// time or later. For example, a script skips a step because its client is not granted the lock, and the
// checker then finds that the lock is stuck. The skip was the lock's doing, so it does not make the
// probe vacuous.
func skipped(t *timeline.Timeline, symptoms []verdict.Symptom) string {
	for _, e := range t.Index.Events {
		explains := func(s verdict.Symptom) bool {
			return slices.Contains([]verdict.SymptomKind{verdict.Stuck, verdict.StuckWaiter, verdict.TakesNoTasks}, s.Kind) && int64(s.At) >= e.At
		}
		if e.Op == history.OpSkip && !slices.ContainsFunc(symptoms, explains) {
			return cmp.Or(e.Detail, "a part of the script was skipped")
		}
	}
	return ""
}

// untested returns the reason why a probe has tested nothing, or "" if it has tested something. A
// probe has tested nothing if it has no grant, no unit of work, no task that began, and no symptom.
func untested(t *timeline.Timeline, symptoms []verdict.Symptom) string {
	works := func(e history.Event) bool { return e.Op == history.OpWork || e.Op == history.OpTask }
	switch {
	case len(symptoms) > 0, len(t.Index.Grants) > 0, slices.ContainsFunc(t.Index.Events, works):
		return ""
	case t.HasReplicas():
		return "no replica ever worked"
	}
	return "the lock was never granted"
}

// rank returns a number by which symptoms are sorted, the gravest first. Violations come first,
// then undecided symptoms, then warnings, and then limitations.
func rank(s verdict.Symptom) int {
	// The result is the sum of two numbers. The first is 0 for a violation, 3 if the symptom is
	// undecided, 6 for a warning and 12 for a limitation. The second depends on the kind of symptom.
	// It is only -1, 0 or 1, so it orders the symptoms within each of these four groups.
	rank := 0
	switch s.Kind {
	case verdict.TwoHolders, verdict.LateWork:
		rank = -1 // a breach of mutual exclusion is the gravest symptom
	case verdict.Unexpected, verdict.RequestsContinue, verdict.ToldLate, verdict.TaskLost, verdict.LockLinearizability:
		rank = 1 // these tend to accompany another symptom that says more about the cause
	}
	if s.Undecided {
		return rank + 3
	}
	return rank + 6*int(s.Grade)
}
