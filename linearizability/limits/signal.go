package limits

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// SignalsLoss reports whether h shows that the lock has a loss signal. An OpLost shows that, except
// in two cases in which the executor records the event without any signal:
//
//   - The holder crashed at that instant.
//   - The holder renewed its lease manually, and that renewal failed.
func SignalsLoss(h history.Events) bool {
	return slices.ContainsFunc(h, func(lost history.Event) bool {
		crash := func(e history.Event) bool {
			return e.Op == history.OpCrash && e.Client == lost.Client && e.At == lost.At
		}
		return lost.Op == history.OpLost && !slices.ContainsFunc(h, crash) && !foundByRenewal(h, lost)
	})
}

// foundByRenewal reports whether the holder learned of the given loss from a manual renewal. That
// is so if the last renewal of the grant that had begun by then was manual, and failed.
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
