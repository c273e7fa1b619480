package timeline

// This file finds the events, calls, holds and faults near a time. A rule asks for those once for each of its
// cases, so it must not scan the whole history for them.

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// A Memo has values that are derived when they are first needed. Each kind of value has a type of key of its own.
type Memo map[any]any

// Remember returns the value of a key, and calls derive only if m does not have it yet.
func Remember[K comparable, V any](m Memo, key K, derive func() V) V {
	if v, known := m[key]; known {
		return v.(V)
	}
	v := derive()
	m[key] = v
	return v
}

// LastEvent returns the position of the client's last event that has one of the given operations,
// and is no later than the given time. It returns -1 if there is no such event.
func (t *Timeline) LastEvent(client int, at time.Duration, ops ...history.Op) int {
	type key struct{ op history.Op }
	h, last := t.Index.Events, -1
	for _, op := range ops {
		own := Remember(t.Facts, key{op}, func() map[int][]int {
			byClient := map[int][]int{}
			for i := range h {
				if h[i].Op == op {
					byClient[h[i].Client] = append(byClient[h[i].Client], i)
				}
			}
			return byClient
		})[client]
		if n := sort.Search(len(own), func(n int) bool { return h[own[n]].Time() > at }); n > 0 {
			last = max(last, own[n-1])
		}
	}
	return last
}

// CallsByTime returns t.Calls, for a search by the time in which they were in progress.
func (t *Timeline) CallsByTime() intervals.Index[*index.Call] {
	type key struct{}
	return Remember(t.Facts, key{}, func() intervals.Index[*index.Call] { return intervals.New(t.Calls, (*index.Call).Ends) })
}

// HoldsByTime returns the holds of the named lock, for a search by the time in which they lasted.
func (t *Timeline) HoldsByTime(lock string) intervals.Index[*index.Hold] {
	type key struct{ lock string }
	return Remember(t.Facts, key{lock}, func() intervals.Index[*index.Hold] { return intervals.New(t.HoldsOf(lock), (*index.Hold).Ends) })
}

// HoldsByAcquire returns the holds of the named lock, for a search by the time from their acquire to their start.
func (t *Timeline) HoldsByAcquire(lock string) intervals.Index[*index.Hold] {
	type key struct{ lock string }
	return Remember(t.Facts, key{lock}, func() intervals.Index[*index.Hold] {
		return intervals.New(t.HoldsOf(lock), func(h *index.Hold) (from, to time.Duration) { return h.Acquire.From, h.From })
	})
}

// HoldsAfter returns the holds that began after the given time. They must be in the order of their start.
func HoldsAfter(holds []*index.Hold, at time.Duration) []*index.Hold {
	return holds[sort.Search(len(holds), func(i int) bool { return holds[i].From > at }):]
}

// A faultList has some of the faults, in the order of t.Faults.
type faultList struct {
	all []Fault
	// healed[i] is the time by which all[:i+1] have healed.
	healed []time.Duration
}

func (l *faultList) add(f Fault, healed time.Duration) {
	if n := len(l.healed); n > 0 {
		healed = max(healed, l.healed[n-1])
	}
	l.all, l.healed = append(l.all, f), append(l.healed, healed)
}

// healedAt returns when the faults that had begun by the given time had healed, or false if none had begun.
func (l *faultList) healedAt(at time.Duration) (time.Duration, bool) {
	n := sort.Search(len(l.all), func(i int) bool { return l.all[i].From > at })
	if n == 0 {
		return 0, false
	}
	return l.healed[n-1], true
}

// arrangeFaults prepares t.Faults, which must be complete, for searches.
func (t *Timeline) arrangeFaults() {
	t.FaultsByTime = intervals.New(t.Faults, Fault.Ends)
	t.faultsOf, t.pauses = map[int]faultList{}, map[int][]index.Span{}
	for _, f := range t.Faults {
		own := t.faultsOf[f.Target]
		own.add(f, f.To)
		t.faultsOf[f.Target] = own
		if f.Effect == fault.Crash {
			// Another client's crash counts as healed at once, because nobody needs to wait for
			// that client to restart.
			t.faultsOfOthers.add(f, f.From)
		} else {
			t.faultsOfOthers.add(f, f.To)
		}
		if f.Impact() == fault.Pauses {
			t.pauses[f.Target] = append(t.pauses[f.Target], f.Span)
		}
	}
}

// FaultsHitting returns the faults of the client and of the server, in the order of their start.
func (t *Timeline) FaultsHitting(client int) []Fault {
	all := slices.Concat(t.faultsOf[client].all, t.faultsOf[fault.Store].all)
	// A pause that only the header has comes after the recorded faults of its instant, as in t.Faults.
	slices.SortStableFunc(all, func(a, b Fault) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(uint(a.Began), uint(b.Began)))
	})
	return all
}
