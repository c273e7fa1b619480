// Package safety checks that a lock never misleads its holders. It has rules 1 to 3 of
// docs/reference/checker.md. The rules apply to every lock, but some of their checks need a feature
// or a promise, such as a loss signal:
//
//   - exclusion.go: no more clients hold the lock at once than it permits.
//   - declared.go: what an application's declared kind of lease excuses.
//   - tokens.go: fencing tokens rise.
//   - notification.go: a holder that has lost the lock learns of the loss in time.
//   - answers.go: a lease that has ended does not claim to be valid.
//   - retention.go: a holder does not lose the lock without a reason.
//
// Begin with [MutualExclusion]. Each check is a function that takes a [timeline.Pass], called p in
// these comments. The check reads the history from p, and reports what it finds to p. A case is one
// chance for a check to fail. Pass.Exceeds, Pass.Exempts and Pass.Tally count the cases, so that a
// verdict can say how much was tested. Time limits such as p.Period are those of [limits.Timing].
//
// The glossary (docs/reference/glossary.md) and the packages index and timeline define most terms. A lock
// has a deadline if it tells the holder when its lease ends, and a loss signal if it notifies the holder
// that the lease has been lost. A reentry is an acquire by a caller that already holds the lock.
package safety

import (
	"slices"

	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// Rules returns the checks of this package, in the order of docs/reference/checker.md.
func Rules() []timeline.Rule {
	return slices.Concat(exclusionRules, notificationRules, retentionRules)
}
