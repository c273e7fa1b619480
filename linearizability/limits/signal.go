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
	type crash struct {
		client int
		at     int64
	}
	var losses []*history.Event
	crashes, renewals := map[crash]bool{}, map[int64][]*history.Event{}
	for i := range h {
		switch e := &h[i]; e.Op {
		case history.OpLost:
			losses = append(losses, e)
		case history.OpCrash:
			crashes[crash{e.Client, e.At}] = true
		case history.OpRenew:
			renewals[e.Grant] = append(renewals[e.Grant], e)
		}
	}
	return slices.ContainsFunc(losses, func(lost *history.Event) bool {
		return !crashes[crash{lost.Client, lost.At}] && !foundByRenewal(renewals[lost.Grant], lost)
	})
}

// foundByRenewal reports whether the holder learned of the given loss from a manual renewal. That
// is so if the last renewal of the grant that had begun by then was manual, and failed.
func foundByRenewal(renewals []*history.Event, lost *history.Event) (found bool) {
	manual := false
	for _, e := range renewals {
		switch {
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
