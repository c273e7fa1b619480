package oraclerules

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// An acquire that has ended can still delay other clients in two ways. One of its writes may have
// taken the lock without the caller's knowledge, and its entry may still be in the lock's queue of
// waiters. This file computes how long such leftovers may last, so that the checks of other files
// do not blame the lock for the delay.

// handOffTrips returns how long the round trips of a hand-off may take, or 0 if the clients' round
// trips are unknown. The guarantee HandOffRoundTrips says how many round trips a hand-off needs. Each
// is assumed to be a round trip of the slowest client, because that client may be next in line.
func handOffTrips(p *timeline.Timeline) time.Duration {
	if len(p.RoundTrips) == 0 {
		return 0
	}
	return oracle.RoundTrips(&p.Params, p.Oracle.HandOffRoundTrips, slices.Max(p.RoundTrips))
}

// handOffLimit returns how long a free lock may take to reach a waiter: the guaranteed time HandOff,
// plus the round trips that a hand-off needs.
func handOffLimit(p *timeline.Timeline) time.Duration { return p.Oracle.HandOff + handOffTrips(p) }

// withdrawnBy returns the time by which the acquire t, which is in doubt, has been withdrawn. For
// example, c0 sends a write that takes the lock, and the reply is lost. The acquire ends with an
// error, but the lock may now be taken. So c0 withdraws the acquire: it undoes whatever it may have
// written.
//
// The guarantee Withdraws says for how long a client keeps trying to do that. A disturbed client can
// finish only a few round trips after the disturbance has ended:
//
//	disturbance    [..........................]
//	acquire     |------given up|              |-round trips-|    withdrawn by here
//	               |<---------- at most Withdraws --------->|
//
// The result is index.Never if the client cannot be relied on to withdraw t.
func (x *checker) withdrawnBy(t *index.Call, p *timeline.Timeline, disturbances []history.Interval) time.Duration {
	// The time limit of a withdrawal needs both guarantees, Withdraws and HandOff. It counts from the
	// return of t, so t must have returned. There is no limit for a revived attempt, because its
	// client cannot know when the delayed request arrives. Nor is there one if the server was slow
	// during t (see checker.measured), because the withdrawal may then be slow too.
	if p.Oracle.Withdraws == 0 || p.Oracle.HandOff == 0 || !t.Returned() || t.Revived || !x.measured(t.Ended) {
		return index.Never
	}
	// began and done are the start and the end of the withdrawal. Without a fault,
	// the client begins to withdraw when its caller stops waiting.
	began := x.WaitEnd(t)
	// Suppose that c1 waits for a lock that t has taken. HandOff guarantees c1 the lock within
	// handOffLimit of the end of t, just as after a release. So t must be withdrawn by then.
	done := t.To + handOffLimit(p)
	for _, d := range disturbances {
		if affects(d, t.Client, t.From, done) {
			// The disturbance may make a request of t fail, and the client may then begin to withdraw at
			// once. But it cannot finish until it can reach the store again.
			began = min(began, max(d.From, t.From))
			done = max(done, d.To+handOffTrips(p))
		}
	}
	done += x.TimerSlack
	// The withdrawal may fail if it takes longer than the client keeps trying, if the client
	// crashes, or if the store denies the client access.
	if done-began > p.Oracle.Withdraws || x.crashesBy(t, done) || !undisturbed(p.Denials, t.Client, t.From, done) {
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
	// dead is true if the client may have failed to remove the entry, for example because the
	// client crashed. The other waiters then have to wait until the entry times out.
	dead bool
}

// places returns the place of each acquire of l. Even a try has a place, because a try
// may join the queue after it has lost a race for the lock.
func (x *checker) places(l *index.Lock, p *timeline.Timeline) []place {
	if known, ok := x.placesOf[l]; ok {
		return known
	}
	// gone(t) is the time by which every entry that was in the queue at the time t is gone. For
	// example, c0 has an entry at the time t. After t, the writer c1 calls acquire, and so queues
	// behind c0. When c1 is granted the lock, the entry of c0 must be gone.
	//
	// Without the guarantee StrictOrder, c1 may jump the queue if it only tries, or if it waits with a
	// time limit. A grant to such an acquire then proves nothing, and is ignored.
	gone := x.WritersAfter(l, !p.Oracle.StrictOrder)
	disturbances := x.disturbances(p)
	var all []place
	for _, k := range l.Acquires {
		// left is the time by which the acquire has left the queue. That is normally soon after
		// the call has ended. Leaving the queue is assumed to take as long as joining it.
		left := k.Finished + timeToEnqueue(p, k.Client) + p.NoticeSlack + x.TimerSlack
		// The client may fail to remove its entry by then if it has a slow link, or if the server was
		// slow during the call.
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
				// The request that adds the entry may be delayed until the disturbance ends.
				left = max(left, d.To)
			}
		}
		dead = dead || x.crashesBy(k, left)
		if dead {
			// The entry may stay in the queue until a later grant shows that it is gone.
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
