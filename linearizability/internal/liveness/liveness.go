// Package liveness checks that a lock keeps serving its clients. It has rules 4 and 5 of
// docs/reference/checker.md, which apply to every lock, whatever the lock promises:
//
//   - progress.go: a client that asks for a free lock gets it. free.go works out when a lock is free,
//     demand.go when a client asks for it, and bound.go has the limit that a random run states.
//     shutdown.go is about the release of a leader that shuts down.
//   - termination.go: calls return, they fail only for a reason, and requests come to an end.
//
// Begin with waiterGranted in progress.go. The checks have the same form as those of package safety, and
// the comments use the same terms. A blocking acquire waits for the lock, and a try is an acquire that is
// refused if the lock is held.
package liveness

import (
	"slices"

	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// Rules returns the checks of this package, in the order of docs/reference/checker.md.
func Rules() []timeline.Rule {
	return slices.Concat(progressRules, terminationRules)
}
