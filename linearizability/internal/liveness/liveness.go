// Package liveness checks that a lock keeps serving its clients. It has rules 4 and 5 of
// docs/reference/checker.md, which apply to every lock, whatever the lock promises:
//
//   - progress.go: a client that asks for a free lock gets it. free.go works out when a lock is free,
//     demand.go when a client asks for it, and bound.go has the limit that a random run states.
//   - termination.go: calls return, they fail only for a reason, and requests come to an end.
//
// Begin with waiterGranted in progress.go. Each check is a function that takes a [timeline.Pass],
// called p in these comments. The check reads the history from p, and reports what it finds to p. A
// case is one chance for a check to fail. Pass.Exceeds, Pass.Exempts and Pass.Tally count the
// cases, so that a verdict can say how much was tested. Time limits such as p.Release and
// p.LivenessTimeout are those of [limits.Timing].
//
// The comments use these terms:
//
//   - A hold ([index.Hold]) is a time in which a client considers itself the holder of a lock.
//   - A blocking acquire waits for the lock. A try is an acquire that is refused if the lock is held.
//   - A reentry is an acquire by a caller that already holds the lock.
//   - A brief fault is a network fault that is so short that a holder can still renew its lease.
//   - A fault has healed when it has ended.
//   - A symptom is one way in which a history breaks a rule. A symptom is a violation, unless it is
//     graded as a warning (a needless wait or loss) or as a limitation (a failure that the declared
//     kind of lock cannot prevent).
//   - A replica is one instance of an unmodified application. Its calls of the lock are not visible,
//     only its start, its exit and its units of work, such as lines of output.
package liveness

import (
	"slices"

	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// Rules returns the checks of this package, in the order of docs/reference/checker.md.
func Rules() []timeline.Rule {
	return slices.Concat(progressRules, terminationRules)
}
