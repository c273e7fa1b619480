package oraclerules

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// noSpuriousRefusal checks that an acquire is not refused with the answer "held" if no client can
// have held the lock during the call:
//
//	c0  |--acquire--|=======|-release-|
//	c1                                   |-try: held-|   wrong
//
// A refusal is exempt if any other acquire was in progress or still in doubt, because that acquire
// may have taken the lock without its caller's knowledge. refusalExemption has the other
// exemptions.
func (x *checker) noSpuriousRefusal(p *timeline.Timeline) {
	if p.Promises.Release == history.ReleaseProvesNothing {
		x.pass.Skip("cannot be checked: a release proves nothing, so a lock is never known to be free")
		return
	}
	refused := 0
	for _, l := range x.Locks {
		busy := x.busyTimes(l, p)
		for _, g := range l.Grants {
			if busy.Overlapping(g.Acquire.From, g.Acquire.To) == 1 {
				// No other acquire or grant overlaps the acquire of g. So the lock was certainly
				// free, and a refusal would have been a violation. The grant therefore counts as a
				// case.
				x.pass.Tally.Count(index.NotExempt)
			}
		}
		for _, t := range l.Attempts {
			held := t.Result.Held || t.Holder() >= 0
			if t.Phase() != history.Fail || !held {
				continue
			}
			refused++
			if x.pass.Tally.Count(x.refusalExemption(busy, l, t, p)) {
				x.wronglyRefused(l, t)
			}
		}
	}
	x.pass.Held("%s, none of a lock known to be free", humanize.Counted(refused, "refused acquire"))
}

// refusalExemption returns why l may not have been free when it refused the acquire t, or NotExempt
// if l was certainly free. w is the result of busyTimes for l.
func (x *checker) refusalExemption(w *index.IntervalSet, l *index.Lock, t *index.Call, p *timeline.Timeline) index.Exemption {
	switch {
	case w.Overlapping(t.From, t.To) > 1:
		// One of the intervals is that of t itself, so another grant or acquire overlaps t.
		return index.ExemptMayBeHeld
	case x.DamagedDuring(l.Name, t.From, t.To):
		return index.ExemptTampered
	case t.Holder() < 0 && x.mayBeReserved(l, t.Began, t.To, p):
		return index.ExemptMayBeHeld
	}
	return index.NotExempt
}

// mayBeReserved reports whether l may have been reserved for a waiter during an acquire. For
// example, c0 releases the lock, and c1 is next in the queue but has not yet taken the lock. A lock
// that declares Reserves may refuse a try by c2 at that moment, without naming a holder.
//
// The call parameter is the index of the event that began the acquire, and "ret" is the time at
// which the acquire returned.
func (x *checker) mayBeReserved(l *index.Lock, call int, ret time.Duration, p *timeline.Timeline) bool {
	if !p.Oracle.Reserves {
		return false
	}
	from := x.Events[call].Time()
	// Look for another acquire that may have been in the queue of waiters during this one.
	return slices.ContainsFunc(x.places(l, p), func(other place) bool {
		return other.call.Began != call && other.From <= ret && from <= other.To
	})
}

// busyTimes returns the intervals in which l was requested or may have been held. Each grant has
// one interval, and so has each acquire that failed or is in doubt. An interval begins when the
// acquire was called.
func (x *checker) busyTimes(l *index.Lock, p *timeline.Timeline) *index.IntervalSet {
	w := new(index.IntervalSet)
	// gone(t) is the time of the first grant to a writer that began its acquire after t. Whoever
	// had the lock at the time t has certainly lost it by then.
	gone := x.WritersAfter(l, false)
	for _, g := range l.Grants {
		// A grant may last until a later writer is granted the lock.
		to := gone(g.Acquire.To)
		// The lock may promise that a successful release has ended the grant. But if the client may
		// have acquired the lock again while it held g (g.Retaken), the lock may still be taken after
		// that release.
		if g.Release.Succeeded() && g.Retaken == index.Never && g.Proof(&p.Promises) >= history.ReleaseProvesGone {
			to = min(to, g.Release.ReturnedAt())
		}
		w.Add(g.Acquire.From, max(to, g.Acquire.To))
	}
	disturbances := x.disturbances(p)
	for _, t := range l.Attempts {
		switch {
		case t.Op == history.OpInspect:
		case !t.InDoubt():
			w.Add(t.From, t.To)
		default:
			// An acquire in doubt may have taken the lock. The lock may then stay taken until a later
			// writer gets it, or until the client has undone the writes of the acquire.
			to := min(gone(t.AppliedBy()), x.withdrawnBy(t, p, disturbances))
			w.Add(t.From, max(to, t.Finished))
		}
	}
	return w
}

// wronglyRefused records the violation that the acquire t was refused although l was free.
func (x *checker) wronglyRefused(l *index.Lock, t *index.Call) {
	events := []int{t.Began, t.Ended}
	by := ""
	why := "nobody had acquired it yet"
	if t.Holder() >= 0 {
		by = fmt.Sprintf(" by c%d", t.Holder())
	}
	if n := l.GrantsBefore(t.From + 1); n > 0 {
		last := l.Grants[n-1]
		why = fmt.Sprintf("no client can have held it: c%d released it at %s (grant %d)",
			last.Client, index.Text(last.Release.ReturnedAt()), last.ID)
		events = append(events, last.Acquire.Ended, last.Release.Began)
	}
	x.pass.Violate(l.Name, t.To, t.To-t.From, events,
		"c%d was refused %s between %s and %s as held%s, but %s", t.Client, l.Name, index.Text(t.From), index.Text(t.To), by, why)
}
