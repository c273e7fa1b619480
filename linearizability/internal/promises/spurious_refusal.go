package promises

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// noSpuriousRefusal checks that a lock is not refused as held if no client can have held it
// during the call. Concurrent acquires may have held it without knowing, as may those that never
// returned.
//
//	c0  |--acquire--|=======|-release-|
//	c1                                   |-try: held-|   wrong
func (x *checker) noSpuriousRefusal(p *history.Params) verdict.Property {
	switch {
	case !p.Promises.GrantsFree:
		return notApplicable("not promised: a free lock may be refused")
	case p.Promises.Release == history.ReleaseProvesNothing:
		return notApplicable("cannot be checked: a release proves nothing, so a lock is never known to be free")
	}
	refused := 0
	for lock := range x.Locks {
		l := &x.Locks[lock]
		busy := x.busyTimes(l, &p.Promises)
		for _, at := range l.Grants {
			if g := &x.Grants[at]; busy.Overlapping(g.Invoke, g.OK) == 1 {
				x.tally.Count(index.NotExempt) // it was free, and was granted
			}
		}
		for i := range l.Attempts {
			t := &l.Attempts[i]
			if !t.Held {
				continue
			}
			refused++
			if x.tally.Count(x.refusalExemption(busy, l, t, p)) {
				x.wronglyRefused(l, t)
			}
		}
	}
	return x.result(first, "%s, none of a lock known to be free", humanize.Counted(refused, "refused acquire"))
}

// refusalExemption returns why a lock may not have been free when it refused an acquire.
func (x *checker) refusalExemption(w *index.IntervalSet, l *index.Lock, t *index.Attempt, p *history.Params) index.Exemption {
	switch {
	case w.Overlapping(t.Call, t.Ret) > 1: // the refused acquire counts too
		return index.ExemptMayBeHeld
	case x.DamagedDuring(l.Name, t.Call, t.Ret):
		return index.ExemptTampered
	case t.Holder < 0 && x.mayBeReserved(l, t.CallEvent, t.Ret, p):
		return index.ExemptMayBeHeld
	}
	return index.NotExempt
}

// mayBeReserved reports whether another call may have had a place in the lock's queue between the event
// call and the time ret. A lock that promises Reserves then refuses without naming a holder.
//
// A call needs as long to leave the queue as to join it. One that was disturbed, or that can lose every race
// to a nearer client, may fail to. Its place then lasts until a later call has waited its turn.
func (x *checker) mayBeReserved(l *index.Lock, call int32, ret int64, p *history.Params) bool {
	if !p.Promises.Reserves {
		return false
	}
	from, gone, disturbances := x.Events[call].At, x.WritersAfter(l, true), x.disturbances(p)
	queued := func(client int32, began, ended int64, unknown bool) bool {
		outrun := int(client) < len(p.RoundTrips) && p.RoundTrips[client] > slices.Min(p.RoundTrips)
		left := ended + timeToJoin(p)
		if unknown || outrun || !undisturbed(disturbances, client, began, left) {
			left = gone(ended)
		}
		return began <= ret && from <= left
	}
	return slices.ContainsFunc(l.Grants, func(at int32) bool {
		g := &x.Grants[at]
		if g.Mode == history.Shared { // a reader may queue to renew or release
			return queued(g.Client, g.Invoke, min(x.End, max(g.HoldEnd, g.Released)), false)
		}
		return queued(g.Client, g.Invoke, g.OK, false)
	}) || slices.ContainsFunc(l.Attempts, func(t index.Attempt) bool {
		waits := t.Mode == history.Shared || !x.Events[t.CallEvent].Try
		other := t.CallEvent != call && !t.Inspect
		return other && waits && queued(t.Client, t.Call, min(x.End, max(t.AppliedBy(), t.Finished)), !t.Failed)
	})
}

// busyTimes returns the intervals in which a lock may have been held or was requested.
func (x *checker) busyTimes(l *index.Lock, p *history.Promises) *index.IntervalSet {
	w := new(index.IntervalSet)
	gone := x.WritersAfter(l, false)
	for _, at := range l.Grants {
		g := &x.Grants[at]
		to := gone(g.OK)
		if g.ReleasePhase == history.OK && g.Retaken == index.Unset && g.Proof(p) >= history.ReleaseProvesGone {
			to = min(to, g.Released)
		}
		w.Add(g.Invoke, max(to, g.OK))
	}
	for i := range l.Attempts {
		t := &l.Attempts[i]
		switch {
		case t.Inspect:
		case t.Failed:
			w.Add(t.Call, t.Ret)
		default:
			w.Add(t.Call, max(gone(t.AppliedBy()), t.Finished))
		}
	}
	return w
}

func (x *checker) wronglyRefused(l *index.Lock, t *index.Attempt) {
	events, by, why := []int{int(t.CallEvent), int(t.RetEvent)}, "", "nobody had acquired it yet"
	if t.Holder >= 0 {
		by = fmt.Sprintf(" by c%d", t.Holder)
	}
	if n := x.GrantsBefore(l, t.Call+1); n > 0 {
		last := &x.Grants[l.Grants[n-1]]
		why = fmt.Sprintf("no client can have held it: c%d released it at %s (grant %d)", last.Client, humanize.Time(last.Released), last.ID)
		events = append(events, int(last.OKEvent), int(last.ReleaseEvent))
	}
	x.violate(l.Name, t.Ret, t.Ret-t.Call, events,
		"c%d was refused %s between %s and %s as held%s, but %s", t.Client, l.Name, humanize.Time(t.Call), humanize.Time(t.Ret), by, why)
}
