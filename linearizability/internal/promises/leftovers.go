package promises

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// An acquire that has ended can still delay other clients in two ways. One of its writes may have
// taken the lock without the caller's knowledge, and its entry may still be in the lock's queue of
// waiters. This file computes how long such leftovers may last, so that the checks of other files
// do not blame the lock for the delay.

// handOffTrips returns the part of the time limit for a hand-off that depends on the network: the
// round trip of the slowest client, which may be next in line, times the promised number
// HandOffRoundTrips. It returns 0 if the round trips are unknown.
func handOffTrips(p *history.Params) time.Duration {
	if len(p.RoundTrips) == 0 {
		return 0
	}
	return roundTrips(p, p.Promises.HandOffRoundTrips, slices.Max(p.RoundTrips))
}

// handOffLimit returns how long a free lock may take to reach a waiter, unless a client has left an
// entry behind in the queue of waiters (see place.dead).
func handOffLimit(p *history.Params) time.Duration { return p.Promises.HandOff + handOffTrips(p) }

// withdrawnBy returns the time by which the client of t, an acquire in doubt, has withdrawn t. To
// withdraw an acquire is to undo whatever it may have written, so that it no longer occupies the
// lock. A lock that promises Withdraws keeps trying to do that for the promised time. A client that
// is disturbed needs a few round trips after the end of the disturbance:
//
//	disturbance    [==========================]
//	acquire     |------given up|              |-round trips-|    withdrawn by here
//	               |<---------- at most Withdraws --------->|
//
// withdrawnBy returns index.Never if the client cannot be relied on to withdraw t. That is so if
// the lock does not promise both Withdraws and HandOff, if t is a revived attempt, or if the server
// was slow. It is also so if the client crashed, was denied access to the store, or was disturbed
// for longer than the lock keeps trying.
func (x *checker) withdrawnBy(t *index.Call, p *history.Params, disturbances []history.Interval) time.Duration {
	if p.Promises.Withdraws == 0 || p.Promises.HandOff == 0 || !t.Returned() || t.Revived || !x.measured(t.Ended) {
		return index.Never
	}
	// The withdrawal lies within [began, done]. Without a fault, the client begins when its caller
	// stops waiting. With a fault, the client may begin earlier, as soon as a request has failed. It
	// may also finish later.
	began := x.WaitEnd(t)
	done := t.To + handOffLimit(p)
	for _, d := range disturbances {
		if affects(d, t.Client, t.From, done) {
			began = min(began, max(d.From, t.From))
			done = max(done, d.To+handOffTrips(p))
		}
	}
	done += x.TimerSlack
	if done-began > p.Promises.Withdraws || x.crashesBy(t, done) || !undisturbed(p.Denials, t.Client, t.From, done) {
		return index.Never
	}
	return done
}

// crashesBy reports whether the client of k crashed between the invoke of k and the given time.
func (x *checker) crashesBy(k *index.Call, at time.Duration) bool {
	crash := x.CrashAfter(k.Began)
	return crash >= 0 && x.Events[crash].Time() <= at
}

// A place is the interval in which an acquire may have had an entry in the lock's queue of waiters.
type place struct {
	index.Span
	// call is the acquire.
	call *index.Call
	// The field dead is true if the client may have failed to remove the entry, for example because
	// it crashed. The other waiters then have to wait until the entry times out.
	dead bool
}

// places returns the place of each acquire of l. Even a try has a place, because a try may join the
// queue after it has lost a race for the lock.
//
// A place normally ends soon after its call, because leaving the queue takes as long as joining it.
// A dead place may last until the lock is granted to a writer that began its acquire later. Only
// such a grant shows that the entry is no longer in the way.
func (x *checker) places(l *index.Lock, p *history.Params) []place {
	if known, ok := x.placesOf[l]; ok {
		return known
	}
	// gone(t) is the time by which every entry that was in the queue at the time t is gone. Without
	// StrictOrder, a try or a wait with a limit may pass the queue, so their grants show nothing.
	gone := x.WritersAfter(l, !p.Promises.StrictOrder)
	disturbances := x.disturbances(p)
	var all []place
	for _, k := range l.Acquires {
		// The variable left is the time by which the acquire has left the queue.
		left := k.Finished + timeToEnqueue(p, k.Client) + p.NoticeSlack + x.TimerSlack
		dead := slowLink(p, k.Client) || x.unmeasured(k) != index.NotExempt
		if k.Returned() && k.InDoubt() {
			// The client may have to undo a write before it leaves the queue.
			if withdrawn := x.withdrawnBy(k, p, disturbances); withdrawn == index.Never {
				dead = true
			} else {
				left = max(left, withdrawn)
			}
		}
		for _, d := range disturbances {
			if affects(d, k.Client, k.From, left) {
				dead = true
				// A delayed request may still add the entry until the disturbance ends.
				left = max(left, d.To)
			}
		}
		dead = dead || x.crashesBy(k, left)
		if dead {
			left = gone(left)
		}
		all = append(all, place{index.Span{From: k.From, To: left}, k, dead})
	}
	if x.placesOf == nil {
		x.placesOf = map[*index.Lock][]place{}
	}
	x.placesOf[l] = all
	return all
}
