package promises

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// An acquire that has ended can still be in the way of others: by a write that took the lock without
// the caller's knowledge, or by its place among the waiters. This file says for how long.

// handOffTrips returns the part of the time for a hand-off that depends on the network.
func handOffTrips(p *history.Params) time.Duration {
	if len(p.RoundTrips) == 0 {
		return 0
	}
	return roundTrips(p, p.Promises.HandOffRoundTrips, slices.Max(p.RoundTrips))
}

// handOffLimit returns how long a free lock may take to reach a waiter, if no dead waiter is in the way.
func handOffLimit(p *history.Params) time.Duration { return p.Promises.HandOff + handOffTrips(p) }

// withdrawnBy returns the time by which the promise Withdraws has undone the writes of t, an acquire whose
// outcome is unknown. It returns Never if the client may have been unable to do that: it crashed, it was
// denied access, or it was disturbed for longer than the lock keeps trying.
//
//	fault    [ delayed write, and recovery ]
//	acquire  |--given up| - - - - - - - - - - trips|    withdrawn by here
//	         |<------------ Withdraws ------------------>|
func (x *checker) withdrawnBy(t *index.Call, p *history.Params, disturbances []history.Interval) time.Duration {
	if p.Promises.Withdraws == 0 || p.Promises.HandOff == 0 || !t.Returned() || t.Revived || !x.measured(t.Ended) {
		return index.Never
	}
	began := x.WaitEnd(t) // no attempt to withdraw began earlier, except after a fault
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

// A place is the interval in which an acquire may have been among the waiters of a lock.
type place struct {
	index.Span
	call *index.Call
	// dead means that its client may have left it behind, for the others to time out.
	dead bool
}

// places returns the place of each acquire of l. A try has one too, since it may take one after it has lost a race.
//
// A call needs as long to leave its place as to take it. If its client crashes or is disturbed before that,
// the place may last until a writer that asked later is granted the lock, and so must have passed it.
func (x *checker) places(l *index.Lock, p *history.Params) []place {
	if known, ok := x.placesOf[l]; ok {
		return known
	}
	gone := x.WritersAfter(l, !p.Promises.StrictOrder)
	disturbances := x.disturbances(p)
	var all []place
	for _, k := range l.Acquires {
		left := k.Finished + timeToEnqueue(p, k.Client) + p.NoticeSlack + x.TimerSlack
		dead := slowLink(p, k.Client) || x.unmeasured(k) != index.NotExempt
		if k.Returned() && k.InDoubt() { // it may undo a write before it leaves
			if withdrawn := x.withdrawnBy(k, p, disturbances); withdrawn == index.Never {
				dead = true
			} else {
				left = max(left, withdrawn)
			}
		}
		for _, d := range disturbances {
			if affects(d, k.Client, k.From, left) {
				dead = true
				left = max(left, d.To) // its requests have arrived by then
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
