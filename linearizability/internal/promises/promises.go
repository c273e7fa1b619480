// Package promises checks a history against what its lock promises beyond the default invariants (see
// [history.Promises]). Most of these are promises of the reference lock, such as fairness. Each property
// has a file, and docs/reference/properties.md lists them.
//
// A violation is real for the given history: doubt counts in the lock's favor, within the bounds of
// docs/reference/evidence.md. Weaker promises never cause more violations.
package promises

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// checker is the state of the check of one property.
type checker struct {
	*index.Index
	pass       *timeline.Pass
	tally      *index.Tally // that of pass
	violations []verdict.Property
	placesOf   map[*index.Lock][]place // the results of places so far
}

// violate records a violation at a time, with its size and the events that show it. Events that are -1 are left out.
func (x *checker) violate(lock string, at, size time.Duration, events []int, format string, args ...any) {
	x.violations = append(x.violations, verdict.Property{
		Verdict: verdict.Violation, Lock: lock, At: int64(at), Size: int64(size), Detail: fmt.Sprintf(format, args...),
		Events: index.SortedUnique(events),
	})
}

// Which of its violations a property describes: the earliest, or the largest.
const first, worst = "first", "worst"

// result returns one of the violations with their count, or else OK with the formatted detail.
func (x *checker) result(which, format string, args ...any) verdict.Property {
	if len(x.violations) == 0 {
		return verdict.Property{Verdict: verdict.OK, Detail: fmt.Sprintf(format, args...)}
	}
	p := slices.MinFunc(x.violations, func(a, b verdict.Property) int { return cmp.Compare(a.At, b.At) })
	if which == worst {
		p = slices.MaxFunc(x.violations, func(a, b verdict.Property) int { return cmp.Compare(a.Size, b.Size) })
	}
	p.Count = len(x.violations)
	p.Detail += index.CountNote(which, p.Count)
	return p
}

func notApplicable(why string) verdict.Property {
	return verdict.Property{Verdict: verdict.NotApplicable, Detail: why}
}

// ofOneHolder has the properties that assume a single holder, and whether each has a promise of its own in p.
func ofOneHolder(p *history.Promises) map[string]bool {
	return map[string]bool{
		verdict.ProtectedEffectFenced: false, verdict.ProtectedEffectUnfenced: false, verdict.DataKept: false,
		verdict.HolderAnswers: p.Exact, verdict.NoSpuriousRefusal: p.GrantsFree, verdict.HandOff: p.HandOff > 0, verdict.Fairness: p.FairAfter > 0,
	}
}

// Check returns the result for a property other than mutual exclusion, without its name and class.
func Check(pass *timeline.Pass, property string) verdict.Property {
	p := &pass.Params
	if promised, ok := ofOneHolder(&p.Promises)[property]; ok && pass.Permits() > 1 {
		why := "not promised"
		if promised {
			why = "cannot be checked"
		}
		return notApplicable(fmt.Sprintf("%s: %d clients can hold the lock at once", why, pass.Permits()))
	}
	x := &checker{Index: pass.Index, pass: pass, tally: &pass.Tally}
	i := slices.IndexFunc(Properties, func(d Definition) bool { return d.Name == property })
	result := Properties[i].check(x, p)
	result.Evidence = x.tally.Evidence()
	return result
}
