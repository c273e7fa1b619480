package limits

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// SignalsLoss reports whether a holder in h was told that it had lost its lease. A loss at the instant
// of the holder's crash does not count, because the executor records that loss itself.
func SignalsLoss(h history.Events) bool {
	return slices.ContainsFunc(h, func(lost history.Event) bool {
		crash := func(e history.Event) bool {
			return e.Op == history.OpCrash && e.Client == lost.Client && e.At == lost.At
		}
		return lost.Op == history.OpLost && !slices.ContainsFunc(h, crash)
	})
}
