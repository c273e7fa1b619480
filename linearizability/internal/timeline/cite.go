package timeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Cite returns the events that a reader needs to follow a symptom of a probe. A rule names only the
// events that it compared. Cite adds what led to them: the faults, the life of each grant involved,
// and the calls on the lock that may have interfered.
func (t *Timeline) Cite(s verdict.Symptom) []int {
	events := index.SortedUnique(slices.Clone(s.Events))
	since := s.At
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
	for _, k := range t.Index.Calls { // a call is cited as a whole
		if slices.Contains(events, k.Began) || k.Returned() && slices.Contains(events, k.Ended) {
			events = append(events, k.Began, k.GiveUpEvent, k.Ended, t.LastEvent(k.Client, min(k.Canceled, s.At), history.OpCancel))
		}
	}
	return index.SortedUnique(events)
}

// lifeOf returns what happened to a grant up to a time. Of its renewals, that is only the last, and the last that succeeded.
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
	renewal, renewed := -1, -1
	for _, k := range g.Calls {
		switch {
		case k.From > until:
		case k.Op != history.OpRenew && k.Op != history.OpExtend:
			events = append(events, k.Began)
		case k.Succeeded():
			renewal, renewed = k.Began, k.Began
		default:
			renewal = k.Began
		}
	}
	return append(events, renewal, renewed)
}

// interference returns, for each client, its last call on a lock up to a time that failed or was
// canceled, and so may have left something behind, and the last grant that it released in [since, until].
func (t *Timeline) interference(lock string, since, until time.Duration) (events []int) {
	failed, released := map[int]bool{}, map[int]bool{}
	for _, k := range slices.Backward(t.Calls) {
		if k.Lock != lock || k.From > until {
			continue
		}
		if (k.Failed() || k.Canceled < until) && !failed[k.Client] {
			failed[k.Client], events = true, append(events, k.Began)
			events = append(events, t.lifeOf(k.Grant, until)...)
		}
		releases := k.Op == history.OpRelease || k.Op == history.OpRepeat
		if releases && k.To >= since && !released[k.Client] {
			released[k.Client], events = true, append(events, t.lifeOf(k.Grant, until)...)
		}
	}
	return events
}

// LastGrant returns the event that began the last hold of a lock before a time, or -1.
func (t *Timeline) LastGrant(lock string, before time.Duration) int {
	for _, h := range slices.Backward(t.HoldsOf(lock)) {
		if h.From < before {
			return h.Began
		}
	}
	return -1
}
