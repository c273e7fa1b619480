package timeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Cite returns the positions, in ascending order, of the events that a person needs to see to
// understand a symptom of a probe. The rule that reported s has put only the events that it
// compared into s.Events. Cite adds what led to those events: the main events of each grant
// involved (see lifeOf), the faults, and the calls on the lock that may have interfered.
func (t *Timeline) Cite(s verdict.Symptom) []int {
	events := index.SortedUnique(slices.Clone(s.Events))
	since := s.At // becomes the time of the earliest event in s.Events
	for _, i := range slices.Clone(events) {
		e := &t.Index.Events[i]
		since = min(since, e.Time())
		events = append(events, t.lifeOf(e.Grant, s.At)...)
	}
	for _, f := range t.Faults {
		if f.From <= s.At {
			events = append(events, f.Began, f.Ended)
		}
	}
	events = append(events, t.interference(s.Lock, since, s.At)...)
	// If the start or the result of a call is cited, cite the whole call: its start, its end, and any
	// event with which the caller stopped waiting for the call or canceled it. The position of an
	// event that does not exist is -1, which SortedUnique drops.
	cited, known := map[int]bool{}, 0
	for _, k := range t.Index.Calls {
		for ; known < len(events); known++ {
			cited[events[known]] = true
		}
		if cited[k.Began] || k.Returned() && cited[k.Ended] {
			events = append(events, k.Began, k.GiveUpEvent, k.Ended, t.LastEvent(k.Client, min(k.Canceled, s.At), history.OpCancel))
		}
	}
	return index.SortedUnique(events)
}

// lifeOf returns the main events of a grant up to the given time. These are the starts and ends of
// its holds, and the starts of the calls that use the grant, such as its release. The result may
// contain -1, which stands for no event. If the history has no grant with the given ID, the result
// names no event.
func (t *Timeline) lifeOf(grant int64, until time.Duration) (events []int) {
	g := cmp.Or(t.Index.ByGrant[grant], new(index.Grant))
	for _, h := range g.Holds {
		if h.From <= until {
			events = append(events, h.Began)
		}
		if h.To <= until {
			events = append(events, h.Ended)
		}
	}
	// There may be many renewals, so include at most two.
	renewal := -1 // the event that began the last renewal
	renewed := -1 // the event that began the last successful renewal
	for _, k := range g.Calls {
		switch {
		case k.From > until:
		case k.Op != history.OpRenew && k.Op != history.OpExtend:
			events = append(events, k.Began)
		case k.Succeeded():
			renewal = k.Began
			renewed = k.Began
		default:
			renewal = k.Began
		}
	}
	return append(events, renewal, renewed)
}

// interference returns the events of the calls on a lock that may have caused a symptom. The
// parameter "until" is the time of the symptom. The result has up to two things for each client:
//
//   - The client's last call that failed or was canceled, with the main events of that call's grant
//     (see lifeOf), because such a call may have left something behind in the store.
//   - The main events of the last grant that the client released in [since, until], because a
//     faulty release may delete the record of another client's lease.
func (t *Timeline) interference(lock string, since, until time.Duration) (events []int) {
	failed := map[int]bool{}   // the clients whose last failed call has been found
	released := map[int]bool{} // the clients whose last release has been found
	for _, k := range slices.Backward(t.Calls) {
		if k.Lock != lock || k.From > until {
			continue
		}
		if (k.Failed() || k.Canceled < until) && !failed[k.Client] {
			failed[k.Client] = true
			events = append(events, k.Began)
			events = append(events, t.lifeOf(k.Grant, until)...)
		}
		releases := k.Op == history.OpRelease || k.Op == history.OpRepeat
		if releases && k.To >= since && !released[k.Client] {
			released[k.Client] = true
			events = append(events, t.lifeOf(k.Grant, until)...)
		}
	}
	return events
}

// LastGrant returns the position of the event that began the last hold of a lock before the given
// time, or -1 if no hold began before then.
func (t *Timeline) LastGrant(lock string, before time.Duration) int {
	holds := t.HoldsOf(lock)
	if n := len(holds) - len(HoldsAfter(holds, before-1)); n > 0 {
		return holds[n-1].Began
	}
	return -1
}
