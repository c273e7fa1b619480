package limits

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// SignalsLoss reports whether a holder in h was told that it had lost its lease. Two losses do not
// count, because the executor records them itself: one at the instant of the holder's crash, and one
// that the holder learned of from a renewal of its own that failed.
func SignalsLoss(h history.Events) bool {
	return slices.ContainsFunc(h, func(lost history.Event) bool {
		crash := func(e history.Event) bool {
			return e.Op == history.OpCrash && e.Client == lost.Client && e.At == lost.At
		}
		return lost.Op == history.OpLost && !slices.ContainsFunc(h, crash) && !foundByRenewal(h, lost)
	})
}

// foundByRenewal reports whether the last renewal that began before the loss was the caller's, and failed.
func foundByRenewal(h history.Events, lost history.Event) (found bool) {
	manual := false
	for _, e := range h {
		switch {
		case e.Op != history.OpRenew || e.Grant != lost.Grant:
		case e.Phase != history.Invoke:
			found = manual && e.Phase == history.Fail
		case e.At > lost.At:
			return found
		default:
			manual = !e.Background
			found = false
		}
	}
	return found
}
