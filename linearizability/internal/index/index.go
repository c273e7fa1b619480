// Package index validates a history, and arranges it as locks, calls, grants and holds.
//
// An event is referred to by its position in the history, and -1 stands for none.
package index

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/history"
)

// Index is a history in the form that the checkers use.
type Index struct {
	Events history.Events
	// End is when recording stopped.
	End time.Duration
	// Calls are in the order of their invokes, and Grants in that of their returns.
	Calls   []*Call
	Grants  []*Grant
	Locks   []*Lock
	ByGrant map[int64]*Grant
	ByName  map[string]*Lock

	// HasRequestCounts reports whether at least one call has a request count.
	HasRequestCounts bool
	// Pauses are the intervals in which a client was paused or the host stalled, sorted by start.
	Pauses []history.Interval
	// TimerSlack is the allowance for late timers.
	TimerSlack time.Duration

	crashes, closes map[int][]int // the events of each client
}

// Lock holds the operations on one lock, in order of return.
type Lock struct {
	Name   string
	Grants []*Grant
	Holds  []*Hold
	// Acquires has all acquires, in the order of their invokes.
	Acquires []*Call
	// Attempts are the acquires that failed or are in doubt, and the inspects that reported a holder.
	// They are followed by those that are Revived.
	Attempts []*Call
	// Tampered lists the times at which the record was modified externally.
	Tampered []time.Duration
	// Damaged lists the period that each modification may affect.
	Damaged []Span
}

// CrashAfter returns the first crash of an event's client after that event, or -1.
func (x *Index) CrashAfter(at int) int {
	crashes := x.crashes[x.Events[at].Client]
	if k, _ := slices.BinarySearch(crashes, at); k < len(crashes) {
		return crashes[k]
	}
	return -1
}

// RestartedBetween reports whether a client crashed or was closed between two events.
func (x *Index) RestartedBetween(client, from, to int) bool {
	between := func(at int) bool { return from < at && at < to }
	return slices.ContainsFunc(x.crashes[client], between) || slices.ContainsFunc(x.closes[client], between)
}

// TimeOrEnd returns the time of an event or, for -1, the end of the recording.
func (x *Index) TimeOrEnd(event int) time.Duration {
	if event < 0 {
		return x.End
	}
	return x.Events[event].Time()
}

// WaitEnd returns the time at which the caller of an acquire stopped waiting for the lock.
func (x *Index) WaitEnd(k *Call) time.Duration { return min(k.To, x.TimeOrEnd(k.GiveUpEvent)) }

// WaitsBefore is like WaitEnd, but returns Never for a wait that is still open at the end of the history.
func (x *Index) WaitsBefore(k *Call) time.Duration {
	if k.GiveUpEvent < 0 {
		return k.To
	}
	return x.WaitEnd(k)
}

// ReachedLimit reports whether an acquire reached its wait limit.
func (x *Index) ReachedLimit(k *Call) bool {
	return k.GiveUpEvent >= 0 && x.Events[k.GiveUpEvent].TimedOut
}

// Waits returns the blocking acquires.
func (x *Index) Waits() []*Call {
	return slices.DeleteFunc(slices.Clone(x.Calls), func(k *Call) bool { return !k.Waits() })
}

// GrantsBefore returns the number of grants that returned before the given time.
func (l *Lock) GrantsBefore(at time.Duration) int {
	return sort.Search(len(l.Grants), func(i int) bool { return l.Grants[i].Acquire.To >= at })
}

// GrantsIn returns the range of the grants that returned in (from, to).
func (l *Lock) GrantsIn(from, to time.Duration) (lo, hi int) {
	lo = l.GrantsBefore(from + 1)
	return lo, max(lo, l.GrantsBefore(to))
}

// WritersAfter returns a function from a time to the earliest return of an exclusive grant
// requested after it. By then, every earlier holder has lost the lock. With unlimited, only grants of
// calls that wait without a limit count. Those cannot pass a queue, so every earlier waiter is gone too.
func (x *Index) WritersAfter(l *Lock, unlimited bool) func(time.Duration) time.Duration {
	writers := slices.DeleteFunc(slices.Clone(l.Grants), func(g *Grant) bool {
		limited := g.Acquire.Try || x.Events[g.Acquire.Began].HasLimit
		return g.Mode == history.Shared || unlimited && limited
	})
	slices.SortFunc(writers, func(a, b *Grant) int { return cmp.Compare(a.Sent, b.Sent) })
	first := earliestFrom(writers, func(g *Grant) time.Duration { return g.Acquire.To })
	return func(at time.Duration) time.Duration {
		return first[sort.Search(len(writers), func(k int) bool { return writers[k].Sent > at })]
	}
}

// earliestFrom returns, for each k up to len(grants), the earliest time of any grant in grants[k:].
func earliestFrom(grants []*Grant, timeOf func(*Grant) time.Duration) []time.Duration {
	first := append(make([]time.Duration, len(grants)), Never)
	for k, g := range slices.Backward(grants) {
		first[k] = min(first[k+1], timeOf(g))
	}
	return first
}
