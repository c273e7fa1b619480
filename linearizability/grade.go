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
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/verdictops"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/promises"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// conclude applies the rules of the default invariants, and sets the overall verdict of v. The
// caller has already checked the lock's promises, and has put the results in v.Properties.
func conclude(ctx context.Context, v *verdict.Verdict, t *timeline.Timeline, rules []timeline.Rule) {
	doubt := "" // why a safety property of a probe is undecided, if one is
	if t.IsProbe() {
		doubt = adoptPromises(ctx, v, t)
	}
	if ctx.Err() == nil {
		applyRules(ctx, v, t, rules)
	}
	// Make each result agree with Checked, the number of cases in which the property could have
	// failed. A violated property had at least one case. A property without any case is not OK.
	for i := range v.Properties {
		switch p := &v.Properties[i]; {
		case p.Verdict == verdict.Violation:
			p.Checked = max(p.Checked, 1)
		case p.Verdict == verdict.OK && p.Checked == 0:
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
	v.Verdict, v.Vacuous = verdictops.Conclude(v.Properties)
	// Only the verdict of a probe lists symptoms. For other runs, the properties describe them.
	if !t.IsProbe() {
		v.Symptoms = nil
		return
	}
	// If no safety property had a chance to fail, verdictops.Conclude has set v.Vacuous and given the
	// verdict Unknown. Let such a probe pass anyway, because it is one of many, and other probes test
	// the safety properties.
	if v.Vacuous != "" {
		v.Verdict = verdict.OK
	}
	// A probe must not pass if it left a safety property undecided, skipped a step, or never saw a
	// grant or any work. Only these reasons make a probe vacuous, so replace the reason that
	// verdictops.Conclude gave.
	if v.Verdict != verdict.Violation {
		v.Vacuous = cmp.Or(doubt, skipped(t, v.Symptoms), untested(t, v.Symptoms))
	}
	if v.Vacuous != "" {
		v.Verdict = verdict.Unknown
	}
}

// unexercised is the Detail of a property that had no chance to fail in the history.
const unexercised = "nothing happened that could have violated it"

// adoptPromises adapts the results for the lock's promises to a probe. Each broken promise becomes
// a symptom. The result is "", or else names a safety property that could not be decided and says
// why.
func adoptPromises(ctx context.Context, v *verdict.Verdict, t *timeline.Timeline) (doubt string) {
	for i := range v.Properties {
		switch p := &v.Properties[i]; {
		case p.Informational:
		case p.Verdict == verdict.Violation, p.Verdict == verdict.Unknown && strings.HasSuffix(p.Detail, butStalled):
			// The promise was broken. If a stall may explain that, the symptom is marked Undecided.
			v.Symptoms = append(v.Symptoms, asSymptom(ctx, p, t))
		case p.Verdict == verdict.Unknown && p.Class != verdict.Safety:
			// A probe is often too short to decide a property of the classes Notice and Liveness.
			// Such a property must not make the probe's verdict Unknown.
			*p = verdict.Property{Name: p.Name, Class: p.Class, Verdict: verdict.NotApplicable, Detail: unexercised}
		case p.Verdict == verdict.Unknown:
			// A safety property is undecided. Return the reason, so that the caller gives the probe the
			// verdict Unknown. The property itself is then not needed for the overall verdict, so mark it
			// as informational.
			doubt = p.Name + ": " + p.Detail
			p.Informational = true
		}
	}
	return doubt
}

// asSymptom returns the symptom for the broken promise p. p.Events lists the events that show the
// failure, and p.At is the time of the failure. The symptom is attributed to the client of the last
// event up to that time. Later events, such as the release by the other holder, are only context.
func asSymptom(ctx context.Context, p *verdict.Property, t *timeline.Timeline) verdict.Symptom {
	s := verdict.Symptom{
		Kind:      verdict.SymptomKind(p.Name),
		Property:  p.Name,
		Undecided: p.Verdict == verdict.Unknown,
		Timing:    needsTime(ctx, t, p),
		Detail:    p.Detail,
		Note:      "violates " + p.Name,
		Lock:      p.Lock,
		At:        time.Duration(p.At),
		Events:    p.Events,
	}
	for n, i := range p.Events {
		if e := &t.Index.Events[i]; n == 0 || e.At <= p.At {
			s.Client = e.Client
		}
	}
	return s
}

// needsTime reports whether an unrecorded stall could have broken the promise p. It assumes so for
// every promise of the class Liveness, and for none of the class Safety.
func needsTime(ctx context.Context, t *timeline.Timeline, p *verdict.Property) bool {
	if p.Class != verdict.Notice {
		return p.Class == verdict.Liveness
	}
	// Only some promises of the class Notice have a time limit. The others stay broken even if the
	// host is supposed to have stalled throughout.
	stalled := t.WithStalls(index.Span{To: t.End})
	return promises.Check(stalled.Tolerantly(ctx), p.Name).Verdict != verdict.Violation
}

// applyRules applies the rules of the default invariants to t. It adds their symptoms to v, the
// gravest first, and updates the properties of v to match.
func applyRules(ctx context.Context, v *verdict.Verdict, t *timeline.Timeline, rules []timeline.Rule) {
	for _, rule := range rules {
		strict := t.Strictly(ctx)
		property := find(v, rule.Property)
		for _, s := range firstOfEachKind(apply(rule, strict)) {
			s = tolerate(ctx, t, rule, s)
			if s.Violates() {
				s.Declare = missingDeclaration(ctx, t, rule, s)
			}
			v.Symptoms = append(v.Symptoms, s)
		}
		// Add the cases that the rule has checked to the property's evidence.
		property.Evidence = verdictops.Sum(property.Evidence, strict.Tally.Evidence())
		// In the cases below, this rule decides the result of its property. Set the result as if there
		// were no symptom. If the rule reported one, the last loop of applyRules corrects the result.
		switch {
		case strict.Result.Detail != "":
			property.Verdict = strict.Result.Verdict
			property.Detail = strict.Result.Detail
		case rule.Property == verdict.MutualExclusion && !t.HasReplicas():
			property.Verdict = verdict.OK
			property.Detail = withinPermits(t.Permits()) + " in " + humanize.Counted(len(t.Index.Grants), "grant")
		case !t.IsProbe() && strings.HasPrefix(property.Detail, "cannot be checked"):
			// The lock promises more than this rule tests, so OK would claim too much.
		case property.Verdict == verdict.NotApplicable && strict.Tally[index.NotExempt] > 0:
			// The property has no result yet, and this rule has tested it.
			property.Verdict = verdict.OK
			property.Detail = "the default invariants hold"
		}
	}

	// Sort the symptoms, the gravest first. Several rules may report the same kind of symptom, so
	// keep only the earliest of those that have the same kind and are equally grave.
	slices.SortStableFunc(v.Symptoms, func(a, b verdict.Symptom) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(a.At, b.At))
	})
	v.Symptoms = firstOfEachKind(v.Symptoms)
	// Update the property of each symptom (see the function "show"). In a probe, a symptom always
	// overwrites the result of its property. So go backward, and write the gravest symptom last.
	for i, s := range slices.Backward(v.Symptoms) {
		if t.IsProbe() {
			v.Symptoms[i].Events = t.Cite(s)
		}
		show(find(v, s.Property), s, t)
	}
	if t.Strict {
		regradeAsViolations(v, t)
	}
}

// regradeAsViolations makes every warning and limitation of v a violation, as history.Params.Strict
// asks. It must be called after the symptoms have been sorted and their duplicates removed.
// Otherwise a former limitation could displace a real violation of the same kind.
func regradeAsViolations(v *verdict.Verdict, t *timeline.Timeline) {
	var decided, undecided []verdict.Symptom
	for _, s := range v.Symptoms {
		s.Grade = verdict.GradeViolation
		if s.Undecided {
			undecided = append(undecided, s)
			continue
		}
		decided = append(decided, s)
		if p := find(v, s.Property); p.Verdict != verdict.Violation || p.Informational {
			show(p, s, t)
		}
	}
	v.Symptoms = slices.Concat(decided, undecided)
}

// withinPermits returns a phrase which says that mutual exclusion held. The argument "permits" is
// the number of holders that the lock allows at once.
func withinPermits(permits int) string {
	if permits == 1 {
		return "no overlap"
	}
	return fmt.Sprintf("never more than %d holders", permits)
}

// apply applies a rule, and returns the symptoms that the rule reports, the earliest first. The
// Pass p has the assumptions under which the rule is applied, such as which stalls count.
func apply(rule timeline.Rule, p *timeline.Pass) []verdict.Symptom {
	rule.Check(p)
	for i := range p.Symptoms {
		p.Symptoms[i].Property = rule.Property
	}
	slices.SortStableFunc(p.Symptoms, func(a, b verdict.Symptom) int { return cmp.Compare(a.At, b.At) })
	return p.Symptoms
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

// butStalled is appended to the Detail of a symptom or a property that a recorded stall may
// explain.
const butStalled = ", but the host or the server stalled"

// checkPromise returns the result for the property with the given name, according to the lock's
// promises.
func checkPromise(ctx context.Context, t *timeline.Timeline, name string) verdict.Property {
	strict := promises.Check(t.Strictly(ctx), name)
	if len(t.Stalls) == 0 || strict.Verdict == verdict.OK || strict.Verdict == verdict.NotApplicable {
		return strict
	}
	// The property did not pass, and the host stalled. Check it again, and this time extend the time
	// limits by the stalls, because no client could run during them.
	tolerant := promises.Check(t.WithStalls().Tolerantly(ctx), name)
	if strict.Verdict == verdict.Violation && tolerant.Verdict != verdict.Violation {
		// A stall explains the violation. The result is still not OK, because the history cannot
		// show whether the lock would have kept its promise without the stall.
		strict.Verdict = verdict.Unknown
		strict.Detail += butStalled
		strict.Evidence = tolerant.Evidence
		return strict
	}
	return tolerant
}

// addPromise adds p, the result for one of the lock's promises, to v. If p was broken only with an
// excuse, the failure becomes a symptom instead, so that it is graded like any other limitation.
func addPromise(v *verdict.Verdict, p verdict.Property) {
	if p.Verdict == verdict.Violation && p.Lacks != "" {
		v.Symptoms = append(v.Symptoms, verdict.Symptom{
			Kind: verdict.SymptomKind(p.Name), Grade: verdict.GradeLimitation, Lacks: p.Lacks, Property: p.Name,
			Detail: p.Detail, Lock: p.Lock, At: time.Duration(p.At), Size: time.Duration(p.Size), Events: p.Events,
		})
		p = verdict.Property{Name: p.Name, Class: p.Class, Verdict: verdict.OK, Evidence: p.Evidence}
	}
	v.Properties = append(v.Properties, p)
}

// tolerate returns the symptom s, adjusted for stalls of the host and the server. It returns s
// unchanged if s is a limitation, or is already undecided.
func tolerate(ctx context.Context, t *timeline.Timeline, rule timeline.Rule, s verdict.Symptom) verdict.Symptom {
	if s.Grade == verdict.GradeLimitation || s.Undecided {
		return s
	}
	// Apply the rule again, and this time allow for the recorded stalls, in which even a correct lock
	// could do nothing. If the symptom disappears, a stall may have caused it.
	tolerant := t.Tolerantly(ctx)
	remaining := applyFor(s, rule, tolerant)
	switch {
	case len(remaining) == 0:
		// The rule may itself doubt that the stall was long enough. Prefer a symptom with that doubt.
		if i := slices.IndexFunc(tolerant.Symptoms, func(o verdict.Symptom) bool { return o.Suspect && o.Kind == s.Kind }); i >= 0 {
			s = tolerant.Symptoms[i]
		}
		s.Undecided = true
		s.Timing = true
		s.Detail += butStalled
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

// applyFor is like apply, but returns only the symptoms that are like s.
func applyFor(s verdict.Symptom, rule timeline.Rule, p *timeline.Pass) []verdict.Symptom {
	return slices.DeleteFunc(slices.Clone(apply(rule, p)), func(o verdict.Symptom) bool { return !alike(o, s) })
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
		remaining := slices.DeleteFunc(applyFor(s, rule, t.Tolerantly(ctx, supposed...)), func(o verdict.Symptom) bool {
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
// may be working as designed. The result is the zero Contract if there is no such declaration, or
// if the subject is an application.
func missingDeclaration(ctx context.Context, t *timeline.Timeline, rule timeline.Rule, s verdict.Symptom) history.Contract {
	var candidates []history.Contract
	// Perhaps the threads of a client share the lock, so that one thread is granted it while another
	// holds it. Do not suggest that if the lock promises NoRetake, which says that a client is never
	// granted a lock that it already holds.
	if !t.Contract.SharedByThreads && !t.Promises.NoRetake {
		candidates = append(candidates, history.Contract{SharedByThreads: true})
	}
	// Perhaps the lock has a kind of lease that it does not declare.
	if t.Contract.Lease == "" {
		for _, kind := range likelyLeases(t) {
			candidates = append(candidates, history.Contract{Lease: kind})
		}
	}
	for _, c := range candidates {
		p := t.Strictly(ctx)
		// Add the candidate to what the lock has declared.
		p.Contract = history.Contract{
			Lease:           cmp.Or(c.Lease, t.Contract.Lease),
			SharedByThreads: c.SharedByThreads || t.Contract.SharedByThreads,
		}
		if !t.HasReplicas() && !slices.ContainsFunc(apply(rule, p), func(o verdict.Symptom) bool { return alike(o, s) }) {
			return c
		}
	}
	return history.Contract{}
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

// The function "show" updates the property p to reflect its symptom s. The verdict of a random run
// lists no symptoms, so there p.Detail must also tell the user about a warning, a limitation or a
// missing declaration.
func show(p *verdict.Property, s verdict.Symptom, t *timeline.Timeline) {
	shown := verdictops.PropertyOf(s)
	shown.Name = p.Name
	shown.Class = p.Class
	shown.Evidence = p.Evidence
	shown.Detail += index.CountNote("first", s.Count)
	switch {
	case t.IsProbe(), t.Promises.FencedOnly && p.Name == verdict.MutualExclusion && s.Grade == verdict.GradeLimitation:
		// In a probe, the symptom always replaces the result.
		//
		// In other runs, an excused overlap replaces it if the lock promises FencedOnly. Such a lock
		// admits that holds may overlap, so the verdict shows the overlap. The run still does not fail,
		// because PropertyOf marks the result of a limitation as informational.
	case p.Verdict == verdict.Violation && !p.Informational:
		// The property is already violated, and keeps that description.
		return
	case s.Grade == verdict.GradeWarning:
		// A warning never changes the status, even if a stall leaves the warning undecided.
		if p.Verdict == verdict.OK && p.Lacks == "" && !s.Undecided {
			p.Detail = "warning: " + s.Detail
		}
		return
	case s.Grade == verdict.GradeLimitation:
		// Any other limitation changes only the description, and not the status. An undecided property
		// keeps its description too, because that explains the verdict.
		if p.Verdict != verdict.Unknown {
			p.Lacks = s.Lacks
			p.Detail = s.Detail + "; " + grounds(s, t.Contract)
		}
		return
	case s.Lacks != "":
		shown.Detail += "; " + grounds(s, t.Contract) // the user has asked for limitations to fail the run
	case s.Declare.Lease != "":
		shown.Detail += fmt.Sprintf("; if the lock is meant to work this way, declare its lease %q", s.Declare.Lease)
	case s.Declare.SharedByThreads:
		shown.Detail += "; if the threads of a client share the lock, declare shared_by_threads"
	}
	*p = shown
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

// skipped returns the reason why the script of a probe skipped a step, or "" if it skipped none. A
// skip is ignored if there is a symptom of the kind Stuck or TakesNoTasks at the same time or
// later. For example, a script skips a step because its client is not granted the lock, and the
// checker then finds that the lock is stuck. The skip was the lock's doing, so it does not make the
// probe vacuous.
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
	rank := map[verdict.SymptomKind]int{
		// A breach of mutual exclusion is the gravest symptom.
		verdict.TwoHolders: -1,
		verdict.LateWork:   -1,
		// The next three kinds tend to accompany another symptom that says more about the cause.
		verdict.RequestsContinue: 1,
		verdict.ToldLate:         1,
		verdict.TaskLost:         1,
	}[s.Kind]
	if s.Undecided {
		return rank + 3
	}
	return rank + 6*int(s.Grade)
}
