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

// A checker is the state of the check of one property. It embeds the index of the history.
type checker struct {
	*index.Index
	// The field "pass" has the history as a timeline. It lets the checker use the same helpers as the
	// packages safety and liveness, such as the search for overlapping holds.
	pass *timeline.Pass
	// tally counts the cases of the property. It points to pass.Tally.
	tally *index.Tally
	// violations are the violations that have been found so far.
	violations []verdict.Property
	// limitations are the violations that have an excuse; see the method "excuse".
	limitations []verdict.Property
	// placesOf caches the results of the method places. It is nil until the first call.
	placesOf map[*index.Lock][]place
}

// violate records a violation that happened on the given lock at the given time.
//
//   - "size" is how long the violation lasted or by how much a limit was missed, or else 0.
//   - "events" has the events that show the violation, in any order. Entries of -1 are ignored.
//   - "format" and "args" describe the violation in one sentence.
func (x *checker) violate(lock string, at, size time.Duration, events []int, format string, args ...any) {
	x.violations = append(x.violations, verdict.Property{
		Verdict: verdict.Violation,
		Lock:    lock,
		At:      int64(at),
		Size:    int64(size),
		Detail:  fmt.Sprintf(format, args...),
		Events:  index.SortedUnique(events),
	})
}

// A result describes only one of the violations of a property. These constants are the two ways to
// choose that violation: "first" chooses the earliest, and "worst" the violation with the greatest
// size.
const first, worst = "first", "worst"

// The method "result" returns the result of the check. If no violation was recorded, the result is
// OK, and "format" and "args" give its detail. Otherwise the result gives the number of violations,
// and describes one of them. The argument "which", either "first" or "worst", chooses that one.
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

// notApplicable returns the result "not applicable", with the reason why the property was not
// checked.
func notApplicable(why string) verdict.Property {
	return verdict.Property{Verdict: verdict.NotApplicable, Detail: why}
}

// ofOneHolder returns a map whose keys are the properties that assume a single holder, and so
// cannot be checked for a semaphore. A value is true if the lock has explicitly promised the
// property. Check then gives "cannot be checked" as its reason for skipping the property, instead
// of "not promised".
func ofOneHolder(p *history.Promises) map[string]bool {
	return map[string]bool{
		verdict.ProtectedEffectFenced:   false,
		verdict.ProtectedEffectUnfenced: false,
		verdict.DataKept:                false,
		verdict.HolderAnswers:           p.Exact,
		verdict.NoSpuriousRefusal:       p.GrantsFree,
		verdict.HandOff:                 p.HandOff > 0,
		verdict.Fairness:                p.FairAfter > 0,
	}
}

// Check checks one property against the history in the given pass, and returns the result with its
// evidence. The caller fills in the Name and Class of the result. If every violation has an
// excuse, the result is one of them, with Lacks set.
//
// The argument "property" must be a name in [Properties] other than mutual exclusion, the order of
// tokens and progress, which the packages safety and liveness check. Each call needs a new pass, because
// the cases are counted in pass.Tally.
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
	if result.Verdict == verdict.OK && len(x.limitations) > 0 {
		result = x.limitations[0]
	}
	result.Evidence = x.tally.Evidence()
	return result
}
