package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// repeats is how often a finding is run again, until it recurs.
const repeats = 2

// confirm repeats a probe of each new finding in new processes. A symptom that a slow host could have
// caused must recur; if it does not, the next probe of its group is tried. While probes run, confirm returns
// at once if another call is at work. Afterwards, final makes it confirm the clearest probe of each violation.
// One that an overload could cause again waits for that to end.
// A limitation under a server fault needs no confirmation.
func (e *engine) confirm(ctx context.Context, final bool) error {
	if !e.confirming.TryLock() {
		return nil
	}
	defer e.confirming.Unlock()
	for {
		e.mu.Lock()
		entries := e.due(final)
		e.mu.Unlock()
		err := forEach(ctx, len(entries), e.ownProcesses(), func(ctx context.Context, i int) error { return e.repeat(ctx, entries[i]) })
		if err != nil || len(entries) == 0 {
			return err
		}
	}
}

// due returns the probes that confirm repeats next.
func (e *engine) due(final bool) (entries []*entry) {
	add := func(x *entry) {
		if x.runs == 0 && !slices.Contains(entries, x) {
			entries = append(entries, x)
		}
	}
	for _, g := range e.groups() {
		x, due := g.entries[0], !g.confirmed() || final && g.grade == Violation
		due = due && (!g.symptoms[x].Timing || !e.window.overloaded())
		evident := g.call == serverCall && g.grade == Limitation
		if due && g.cause == (mechanism{}) && !evident {
			add(x)
		}
	}
	for _, x := range e.entries {
		unsettled := e.exhaustive() && len(x.unconfirmed()) > 0
		if final && unsettled && !e.window.overloaded() {
			add(x)
		}
	}
	return entries
}

// repeat runs an entry again until its gravest symptom and its timeouts recur, and updates it.
// A repetition that a stall left undecided is made up for, as often as a first run is.
func (e *engine) repeat(ctx context.Context, x *entry) error {
	e.mu.Lock()
	first := x.result
	e.mu.Unlock()
	var again []*harness.Result
	runs := 1
	for ; runs <= repeats+min(countStalled(again), retries) && needsRepetition(first, again); runs++ {
		r, err := e.play(ctx, x.probe, harness.Fresh)
		if isProgramError(err) || errors.Is(err, harness.ErrSetup) && e.window.overloaded() {
			continue
		}
		if err != nil {
			return err
		}
		again = append(again, r)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range again {
		e.keepIfNew(x, r)
	}
	if first.Verdict.Symptoms[0].Timing && e.window.overloaded() { // it began meanwhile
		return nil
	}
	x.runs = runs
	e.settle(x, first, again)
	return nil
}

// needsRepetition reports whether the repetitions so far leave a symptom of the first run in doubt.
func needsRepetition(first *harness.Result, again []*harness.Result) bool {
	symptoms, recurred := first.Verdict.Symptoms, recurrences(first, again)
	return recurred[symptoms[0].Kind] == 0 || slices.ContainsFunc(symptoms, func(s verdict.Symptom) bool {
		return lacks(recurred, s) || s.Undecided && !slices.ContainsFunc(again, decidesAll)
	})
}

// countStalled returns the number of runs with a symptom that a stall may have caused.
func countStalled(runs []*harness.Result) int {
	return len(filter(runs, hasUndecided))
}

func hasUndecided(r *harness.Result) bool {
	return slices.ContainsFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Undecided })
}

// decidesAll reports whether a probe reached its fault, and left nothing undecided.
func decidesAll(r *harness.Result) bool {
	decided := r.Outcome.Status != harness.ProbeUnknown && r.Outcome.Status != harness.ProbeNotReached
	return decided && !hasUndecided(r)
}

// recurrences counts the repetitions that showed each kind of symptom, at least as gravely as the first run did.
func recurrences(first *harness.Result, again []*harness.Result) map[verdict.SymptomKind]int {
	recurred := map[verdict.SymptomKind]int{}
	for _, r := range again {
		shown := map[verdict.SymptomKind]bool{}
		for _, s := range r.Verdict.Symptoms {
			if !s.Undecided && !shown[s.Kind] && gradeOf(s) <= gradeOfKind(first, s.Kind) {
				shown[s.Kind] = true
				recurred[s.Kind]++
			}
		}
	}
	return recurred
}

// keepIfNew adds a repetition of x as a probe of its own, if it has a violation that no other run of x had.
func (e *engine) keepIfNew(x *entry, r *harness.Result) {
	runs := filter(e.entries, func(y *entry) bool { return y.result != nil && y.probe.Name() == x.probe.Name() })
	for _, s := range r.Verdict.Symptoms {
		same := func(o verdict.Symptom) bool { return o.Violates() && o.Kind == s.Kind && o.Declare == s.Declare }
		if s.Violates() && !slices.ContainsFunc(runs, func(y *entry) bool { return slices.ContainsFunc(y.result.Verdict.Symptoms, same) }) {
			e.entries = append(e.entries, &entry{probe: x.probe, calls: x.calls, round: x.round, result: r, retried: retries})
			return
		}
	}
}

// settle updates x after the repetitions of its first run. A run whose violations are all timeouts that did not
// recur is unknown, since the recorded stalls do not explain them. Only a warning is replaced by a clean run.
func (e *engine) settle(x *entry, first *harness.Result, again []*harness.Result) {
	x.recurred, x.decidedAgain = recurrences(first, again), slices.ContainsFunc(again, decidesAll)
	s := first.Verdict.Symptoms[0]
	stands := slices.ContainsFunc(first.Verdict.Symptoms, func(o verdict.Symptom) bool { return o.Violates() && x.counts(o) })
	clean := slices.IndexFunc(again, func(r *harness.Result) bool { return r.Verdict.Verdict == verdict.OK && decidesAll(r) })
	switch {
	case x.recurred[s.Kind] > 0:
		e.noteFailure(x, s)
	case stands || !s.Timing || s.Grade == verdict.GradeLimitation:
	case clean >= 0 && s.Grade == verdict.GradeWarning:
		x.doubt(s)
		x.result = again[clean]
	case s.Grade != verdict.GradeWarning:
		x.doubt(s)
		x.retried = retries // a clean run would only hide it
		first.Outcome.Status = harness.ProbeUnknown
		first.Outcome.Reason = fmt.Sprintf("in 1 of %d runs, %s%s", x.runs, s.Detail, Needs(first.Outcome.Earlier))
		if n := countStalled(again); n > 0 {
			first.Outcome.Reason += fmt.Sprintf("; the host stalled in %d of the others", n)
		}
	}
}

// lacks reports whether s is a violation that counts only if it recurs, and has not.
func lacks(recurred map[verdict.SymptomKind]int, s verdict.Symptom) bool {
	return s.Violates() && s.Timing && recurred[s.Kind] == 0
}

// unconfirmed returns the symptoms beside a violation that would be violations too, but are undecided or did not recur.
func (x *entry) unconfirmed() []verdict.Symptom {
	if !x.is(harness.ProbeViolation) {
		return nil
	}
	return filter(x.result.Verdict.Symptoms, func(s verdict.Symptom) bool { return gradeOf(s) == Violation && !x.counts(s) })
}

// noteUnsettled keeps a baseline from passing a probe that would be unknown without the violation that it accepts.
// A symptom that a finding already has is no news.
func (e *engine) noteUnsettled() {
	if slices.ContainsFunc(e.Findings, Finding.Fails) {
		return
	}
	for _, x := range e.entries {
		for _, s := range x.unconfirmed() {
			explained := x.decidedAgain && s.Undecided
			if !explained && !slices.ContainsFunc(e.entries, func(y *entry) bool { return y.violates(s.Kind) }) {
				e.Incomplete = cmp.Or(e.Incomplete, x.probe.Name()+" is undecided, apart from its known findings: "+s.Detail)
			}
		}
	}
}

// gradeOfKind returns the grade of a kind of symptom in r, or Violation if it has none.
func gradeOfKind(r *harness.Result, kind verdict.SymptomKind) Grade {
	for _, s := range r.Verdict.Symptoms {
		if s.Kind == kind {
			return gradeOf(s)
		}
	}
	return Violation
}

// noteFailure keeps the probes from being run that contain a script with two holders: they could show nothing
// graver. Those that contain a milder failure still could.
func (e *engine) noteFailure(x *entry, s verdict.Symptom) {
	f := failureOf(x, s)
	gravest := s.Violates() && showsOverlap(s)
	general := f.generated && f.hides() && !f.inReuse
	if gravest && general && !e.exhaustive() {
		e.failed = append(e.failed, x.calls)
	}
}

func (e *engine) exhaustive() bool { return e.Exhaustive || len(e.Accepted) > 0 }

// hasFailed reports whether a violation has recurred, so that no further probe can change the verdict.
func (e *engine) hasFailed() bool {
	return !e.exhaustive() && slices.ContainsFunc(e.groups(), func(g *group) bool { return g.grade == Violation && g.shown() > 1 })
}

// Needs returns the end of a sentence about a symptom that did not recur in new processes, given the probes
// that the victim's process had served before. It is empty if there are none.
func Needs(earlier []string) string {
	const named = 3
	if len(earlier) == 0 {
		return ""
	}
	return fmt.Sprintf("; it did not recur in new processes, and may need the %d earlier probes of its process, lastly %v",
		len(earlier), earlier[max(0, len(earlier)-named):])
}

// doubt keeps a symptom that does not count. Two holders are never replaced by another.
func (x *entry) doubt(s verdict.Symptom) {
	if x.doubted == nil || showsOverlap(s) {
		x.doubted = &s
	}
}

func (e *engine) confirmed(m mechanism) bool {
	return slices.ContainsFunc(e.groups(), func(g *group) bool { return g.mechanism == m && g.grade == Violation && g.confirmed() })
}

// dropUnconfirmed makes the probes unknown whose violation a slow host could have caused, and which an
// interrupt or an error kept from being repeated.
func (e *engine) dropUnconfirmed() {
	for _, g := range e.groups() {
		if g.grade != Violation || g.cause != (mechanism{}) && e.confirmed(g.cause) || g.confirmed() {
			continue
		}
		for _, x := range g.entries {
			if !slices.ContainsFunc(x.result.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Violates() && !s.Timing }) {
				x.doubt(g.symptoms[x])
				x.result.Outcome.Status, x.result.Outcome.Reason = harness.ProbeUnknown, "not repeated: "+g.symptoms[x].Detail
			}
		}
	}
}
