package probe

import (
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
// That a server which breaks its contract breaks the lock needs no confirmation.
func (e *engine) confirm(ctx context.Context, final bool) error {
	if !e.confirming.TryLock() {
		return nil
	}
	defer e.confirming.Unlock()
	for {
		var entries []*entry
		e.mu.Lock()
		for _, g := range e.groups() {
			x, due := g.entries[0], !g.confirmed() || final && g.grade == Violation
			due = due && (!g.symptoms[x].Timing || !e.window.overloaded())
			if due && g.cause == (mechanism{}) && g.call != serverCall && x.runs == 0 && !slices.Contains(entries, x) {
				entries = append(entries, x)
			}
		}
		e.mu.Unlock()
		err := forEach(ctx, len(entries), e.ownProcesses(), func(ctx context.Context, i int) error { return e.repeat(ctx, entries[i]) })
		if err != nil || len(entries) == 0 {
			return err
		}
	}
}

// repeat runs an entry again until its gravest symptom and its timeouts recur, and updates it.
func (e *engine) repeat(ctx context.Context, x *entry) error {
	e.mu.Lock()
	first := x.result
	e.mu.Unlock()
	var clean *harness.Result
	s, runs, recurred := first.Verdict.Symptoms[0], 1, map[verdict.SymptomKind]int{}
	lacking := func(o verdict.Symptom) bool { return lacks(recurred, o) }
	for ; runs <= repeats && (recurred[s.Kind] == 0 || slices.ContainsFunc(leading(first), lacking)); runs++ {
		r, err := e.play(ctx, x.probe, harness.Fresh)
		if isProgramError(err) || errors.Is(err, harness.ErrSetup) && e.window.overloaded() {
			continue
		}
		if err != nil {
			return err
		}
		for _, o := range r.Verdict.Symptoms {
			if !o.Undecided && gradeOf(o) <= max(gradeOf(s), gradeOfKind(first, o.Kind)) {
				recurred[o.Kind]++
			}
		}
		if r.Verdict.Verdict == verdict.OK && r.Outcome.Status != harness.ProbeNotReached {
			clean = r
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if s.Timing && e.window.overloaded() { // it began meanwhile
		return nil
	}
	x.runs, x.recurred = runs, recurred
	switch {
	case recurred[s.Kind] > 0:
		e.noteFailure(x, s)
	case !s.Timing || s.Limitation:
	case clean != nil && (s.Warning || first.Params.Stalled(0, s.At) > first.Params.RequestTimeout): // that explains the symptom
		x.doubt(s)
		x.result = clean
	case !s.Warning:
		x.doubt(s)
		first.Outcome.Status = harness.ProbeUnknown
		first.Outcome.Reason = fmt.Sprintf("in 1 of %d runs, %s%s", runs, s.Detail, Needs(first.Outcome.Earlier))
	}
	return nil
}

// lacks reports whether s is a violation that counts only if it recurs, and has not.
func lacks(recurred map[verdict.SymptomKind]int, s verdict.Symptom) bool {
	return s.Violates() && s.Timing && recurred[s.Kind] == 0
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

// noteFailure keeps the probes from being run that contain a confirmed failure: they would only repeat it.
func (e *engine) noteFailure(x *entry, s verdict.Symptom) {
	f := failureOf(x, s)
	if s.Violates() && f.generated && f.hides() && !f.inReuse && !e.exhaustive() {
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
	return slices.ContainsFunc(e.groups(), func(g *group) bool { return g.mechanism == m && g.confirmed() })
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
