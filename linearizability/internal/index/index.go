// Package index validates a history, and arranges its flat list of events as the structures that
// the rules of the checker read:
//
//   - A [Call] is one operation of a client, from its invoke to its result.
//   - A [Grant] is a successful acquire, with everything that later happened to its lease.
//   - A [Hold] is an interval in which a client considered itself the holder of a grant.
//   - A [Lock] has the calls, grants and holds of one lock name.
//
// A call is "in doubt" if its outcome is unknown, for example because its reply was lost. A call in
// doubt has "settled" once it is assumed to have no further effect (see
// docs/reference/evidence.md). A lock is "tampered" with when something other than a client changes
// its record in the store. A client is "disturbed" while it is paused, or while a fault may keep it
// from the store. A client that is a replica of an application has no calls or grants, because the
// history shows only its work and its requests.
//
// An event is referred to by its position in the history, and -1 means that there is no such event.
// Times are true times: they count from the start of the run, and do not depend on any client's
// clock. [Never] is the time of something that did not happen.
//
// Begin with [Index] and the types above. [New], in build.go, reads the events in one pass. Then
// expiry.go derives from the whole history how early each grant may have ended.
package index

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/oracle"
)

// An Index is a history, arranged for the rules of the checker.
type Index struct {
	// Events is the history itself.
	Events history.Events
	// End is when recording stopped.
	End time.Duration
	// Calls has all calls, in the order in which they were invoked.
	Calls []*Call
	// Grants has all grants, in the order in which their acquires returned.
	Grants []*Grant
	// Locks has all locks, in the order in which they first appear.
	Locks []*Lock
	// ByGrant finds a grant by its ID.
	ByGrant map[int64]*Grant
	// ByName finds a lock by its name.
	ByName map[string]*Lock

	// Oracle has the guarantees of the reference lock, from the header. It is zero for any other lock.
	Oracle oracle.Guarantees
	// HasRequestCounts reports whether the history records, for at least one call, how many
	// requests the call sent to the store.
	HasRequestCounts bool
	// Pauses are the intervals in which a client was paused or the host stalled, sorted by start.
	Pauses []history.Interval
	// TimerSlack is added to the checker's time limits, because the timers of a real host fire
	// late.
	TimerSlack time.Duration

	crashes map[int][]int // by client, the events at which it crashed
	closes  map[int][]int // by client, the events that invoked a close
}

// A Lock has the operations on one lock name.
type Lock struct {
	Name string
	// Grants has the grants of the lock, in the order in which their acquires returned.
	Grants []*Grant
	// Holds has the holds of the lock, in the order in which they began.
	Holds []*Hold
	// Acquires has all acquires, whatever their result, in the order in which they were invoked.
	Acquires []*Call
	// Attempts has the calls that gave no grant, but that may have changed the lock, or whose result
	// says which client holds it:
	//
	//   - The acquires that failed or are in doubt. If an acquire is known to have had no effect
	//     (history.Failure.NotApplied), it is included only if its result names a holder.
	//   - The inspects that reported a holder. An inspect asks who holds a lock, without acquiring
	//     it.
	//
	// The calls that ended come first, in the order in which they ended. Then come the calls that
	// never ended. Last come the entries that are not real calls, but stand for a delayed request
	// of an acquire (see Call.Revived).
	Attempts []*Call
	// Tampered lists, in ascending order, the times at which something other than a client changed
	// the lock's record. A fault of the server that may end any lease counts as such a change.
	Tampered []time.Duration
	// Edited is like Tampered, but has only the times of OpTamper events. It leaves out the lost
	// writes and the errors of the server's clock.
	Edited []time.Duration
	// Damaged has, for each element of Tampered, the interval in which that change may affect calls.
	Damaged []Span

	byClient map[int][]*Grant // see grantsOf
}

// grantsOf returns the elements of l.Grants that are of one client. l.Grants must be complete.
func (l *Lock) grantsOf(client int) []*Grant {
	if l.byClient == nil {
		l.byClient = map[int][]*Grant{}
		for _, g := range l.Grants {
			l.byClient[g.Client] = append(l.byClient[g.Client], g)
		}
	}
	return l.byClient[client]
}

// CrashAfter is given the position of an event, and returns the position of the next crash of that
// event's client. It returns -1 if the client did not crash afterwards.
func (x *Index) CrashAfter(at int) int {
	crashes := x.crashes[x.Events[at].Client]
	if k, _ := slices.BinarySearch(crashes, at); k < len(crashes) {
		return crashes[k]
	}
	return -1
}

// RestartedBetween reports whether a client crashed or was closed strictly between two events. The
// arguments "from" and "to" are the positions of those events.
func (x *Index) RestartedBetween(client, from, to int) bool {
	between := func(events []int) bool {
		k, _ := slices.BinarySearch(events, from+1)
		return k < len(events) && events[k] < to
	}
	return between(x.crashes[client]) || between(x.closes[client])
}

// TimeOrEnd returns the time of an event, or the end of the recording if event is -1.
func (x *Index) TimeOrEnd(event int) time.Duration {
	if event < 0 {
		return x.End
	}
	return x.Events[event].Time()
}

// WaitEnd returns when the caller of the acquire k stopped waiting for the lock: when k ended, when
// the caller gave up, or when the recording ended, whichever came first. An acquire may end some
// time after its caller gave up, because the library may first have to clean up.
func (x *Index) WaitEnd(k *Call) time.Duration { return min(k.To, x.TimeOrEnd(k.GiveUpEvent)) }

// WaitsBefore is like WaitEnd, but returns Never if the acquire k was still waiting when the
// recording ended. WaitEnd returns x.End in that case, as if k had stopped waiting then. So to test
// whether k was still waiting at a time t, use t < x.WaitsBefore(k), which is right even if t is
// x.End.
func (x *Index) WaitsBefore(k *Call) time.Duration {
	if k.GiveUpEvent < 0 {
		return k.To
	}
	return x.WaitEnd(k)
}

// ReachedLimit reports whether the caller of the acquire k gave up because its wait limit was
// reached.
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

// GrantsIn returns the bounds of l.Grants[lo:hi], the grants that returned within the open interval
// (from, to).
func (l *Lock) GrantsIn(from, to time.Duration) (lo, hi int) {
	lo = l.GrantsBefore(from + 1)
	return lo, max(lo, l.GrantsBefore(to))
}

// WritersAfter returns a function that tells by when a client that held l at a time t had certainly
// lost the lock. For example, c0 holds l at t, and c1 sends an exclusive acquire after t. By the
// time that acquire succeeds, c0 must have lost the lock. So the function looks at the successful
// exclusive acquires of l that were sent after t. It returns the earliest time at which one of them
// returned, or Never if there is none.
//
// If the parameter unlimited is true, only acquires that wait without a time limit count. A fair
// lock does not let such an acquire overtake earlier waiters. So by the returned time, the clients
// that were waiting at t have also left the queue.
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

// earliestFrom returns a slice whose element k is the minimum of timeOf over grants[k:]. The slice
// has one more element than grants, and that last element is Never.
func earliestFrom(grants []*Grant, timeOf func(*Grant) time.Duration) []time.Duration {
	first := append(make([]time.Duration, len(grants)), Never)
	for k, g := range slices.Backward(grants) {
		first[k] = min(first[k+1], timeOf(g))
	}
	return first
}
