package probe

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/linearizability"
)

// repeats is how often a violation is run again, until it recurs.
const repeats = 2

// confirm repeats a probe of each new violation in new processes. A symptom that a slow host could have
// caused must recur; if it does not, the next probe of its group is tried. While probes run, confirm returns
// at once if another call is at work. Afterwards, final makes it confirm the clearest probe of each group.
func (e *engine) confirm(ctx context.Context, final bool) error {
	if !e.confirming.TryLock() {
		return nil
	}
	defer e.confirming.Unlock()
	for {
		e.mu.Lock()
		groups := filter(e.groups(), func(g *group) bool {
			confirmed := slices.ContainsFunc(g.entries, func(x *entry) bool { return x.runs > 0 })
			return !g.limitation && g.cause == mechanism{} && g.entries[0].runs == 0 && (final || !confirmed)
		})
		e.mu.Unlock()
		if len(groups) == 0 {
			return nil
		}
		if err := e.repeat(ctx, groups[0].entries[0], groups[0].symptoms[groups[0].entries[0]]); err != nil {
			return err
		}
	}
}

// repeat runs an entry that showed s again, and updates it.
func (e *engine) repeat(ctx context.Context, x *entry, s linearizability.Symptom) error {
	var clean *harness.Result
	runs, shown := 1, 1
	for ; runs <= repeats && shown == 1; runs++ {
		r, err := e.play(ctx, x.probe, harness.Fresh)
		switch {
		case isProgramError(err):
		case err != nil:
			return err
		case slices.ContainsFunc(r.Verdict.Symptoms, func(o linearizability.Symptom) bool { return o.Kind == s.Kind && o.Violates() }):
			shown++
		case r.Outcome.Status == harness.ProbeOK || r.Outcome.Status == harness.ProbeLimitation:
			clean = r
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	first := x.result
	x.runs, x.shown = runs, shown
	switch {
	case shown > 1 || !s.Timing:
	case clean != nil && first.Params.Stalled(0, s.At) > first.Params.RequestTimeout: // that explains the symptom
		x.doubt(s)
		x.result = clean
	default:
		x.doubt(s)
		first.Outcome.Status = harness.ProbeUnknown
		first.Outcome.Reason = fmt.Sprintf("in 1 of %d runs, %s%s", runs, s.Detail, Needs(first.Outcome.Earlier))
	}
	return nil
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
func (x *entry) doubt(s linearizability.Symptom) {
	if x.doubted == nil || s.Kind == linearizability.TwoHolders {
		x.doubted = &s
	}
}

func (e *engine) confirmed(m mechanism) bool {
	return slices.ContainsFunc(e.groups(), func(g *group) bool { return g.mechanism == m && g.entries[0].runs > 0 })
}

// dropUnconfirmed makes the probes unknown whose violation a slow host could have caused, and which an
// interrupt or an error kept from being repeated.
func (e *engine) dropUnconfirmed() {
	for _, g := range e.groups() {
		if g.limitation || g.cause != (mechanism{}) && e.confirmed(g.cause) || slices.ContainsFunc(g.entries, func(x *entry) bool { return x.runs > 0 }) {
			continue
		}
		for _, x := range g.entries {
			if !slices.ContainsFunc(x.result.Verdict.Symptoms, func(s linearizability.Symptom) bool { return s.Violates() && !s.Timing }) {
				x.doubt(g.symptoms[x])
				x.result.Outcome.Status, x.result.Outcome.Reason = harness.ProbeUnknown, "not repeated: "+g.symptoms[x].Detail
			}
		}
	}
}
