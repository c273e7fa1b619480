// Package verdictops builds verdicts from their parts: it turns a symptom into the result of a
// property, adds up evidence, and derives an overall status. The checker does so for one history, and
// a search for many. Begin with [Conclude].
package verdictops

import (
	"maps"
	"slices"

	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Conclude returns the overall verdict for a list of properties, which are the results of one
// history or the worst results of many histories. The verdict is the worst status among the
// properties that are not informational.
//
// A run that tested no safety property must not pass. So if the verdict would be OK but no safety
// property is OK, the verdict is Unknown, and vacuous gives the reason.
func Conclude(properties []verdict.Property) (status verdict.Status, vacuous string) {
	status = verdict.OK
	safe := false // whether some safety property is OK
	for i := range properties {
		if p := &properties[i]; !p.Informational {
			status = Worst(status, p.Verdict)
			safe = safe || p.Class == verdict.Safety && p.Verdict == verdict.OK
		}
	}
	if status == verdict.OK && !safe {
		return verdict.Unknown, "no safety property had the chance to fail"
	}
	return status, ""
}

// Worst returns the worse of two statuses. From worst to best: Violation, Unknown, OK,
// NotApplicable.
func Worst(a, b verdict.Status) verdict.Status {
	order := []verdict.Status{verdict.Violation, verdict.Unknown, verdict.OK, verdict.NotApplicable}
	if slices.Index(order, b) < slices.Index(order, a) {
		return b
	}
	return a
}

// Sum returns the sum of e and o without modifying either.
func Sum(e, o verdict.Evidence) verdict.Evidence {
	sum := verdict.Evidence{Checked: e.Checked + o.Checked, Exempted: maps.Clone(e.Exempted)}
	for reason, n := range o.Exempted {
		Exempt(&sum, reason, n)
	}
	return sum
}

// Exempt adds to e n cases that were exempt for the given reason. It does nothing unless n is positive.
func Exempt(e *verdict.Evidence, reason string, n int) {
	if n <= 0 {
		return
	}
	if e.Exempted == nil {
		e.Exempted = map[string]int{}
	}
	e.Exempted[reason] += n
}

// PropertyOf returns the result that s gives its property. An undecided symptom gives Unknown. Any
// other symptom gives Violation, which is informational for a warning or a limitation, because
// those do not fail a run. The caller must fill in the property's name, class and evidence.
func PropertyOf(s verdict.Symptom) verdict.Property {
	p := verdict.Property{
		Verdict:       verdict.Violation,
		Informational: s.Grade != verdict.GradeViolation,
		Detail:        s.Detail,
		Lock:          s.Lock,
		At:            int64(s.At),
		Count:         s.Count,
		Size:          int64(s.Size),
		Events:        s.Events,
	}
	if s.Undecided {
		p.Verdict = verdict.Unknown
		p.Informational = false
	}
	return p
}
