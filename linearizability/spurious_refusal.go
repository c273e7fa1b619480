package linearizability

import (
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// intervalSet counts the intervals that overlap a given one.
type intervalSet struct {
	from, to []int64 // both sorted
}

func (w *intervalSet) reset() { w.from, w.to = w.from[:0], w.to[:0] }

func (w *intervalSet) add(from, to int64) {
	w.from, w.to = append(w.from, from), append(w.to, to)
}

func (w *intervalSet) sort() {
	slices.Sort(w.from)
	slices.Sort(w.to)
}

// overlapping counts the intervals that overlap with [from, to].
func (w *intervalSet) overlapping(from, to int64) int {
	began := sort.Search(len(w.from), func(i int) bool { return w.from[i] > to })
	over := sort.Search(len(w.to), func(i int) bool { return w.to[i] >= from })
	return began - over
}

// noSpuriousRefusal checks that a lock is not refused as held if no client can have held it
// during the call. Concurrent acquires may have held it without knowing, as may those that never
// returned.
//
//	c0  |--acquire--|=======|-release-|
//	c1                                   |-try: held-|   wrong
func (c *Checker) noSpuriousRefusal(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	switch {
	case !p.Promises.GrantsFree:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: a free lock may be refused"}
	case p.Promises.Release == history.ReleaseProvesNothing:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "cannot be checked: a release proves nothing, so a lock is never known to be free"}
	}
	refused, count := 0, 0
	property := verdict.Property{}
	for lock := range x.locks {
		l := &x.locks[lock]
		x.collectBusy(&c.busy, l, &p.Promises)
		for _, at := range l.grants {
			if g := &x.grants[at]; c.busy.overlapping(g.invoke, g.ok) == 1 {
				x.tally.count(notExempt) // it was free, and was granted
			}
		}
		for i := range l.attempts {
			t := &l.attempts[i]
			if !t.held {
				continue
			}
			refused++
			if !x.tally.count(x.refusalExemption(&c.busy, l, t, p)) {
				continue
			}
			if count == 0 {
				property = x.refusalViolation(l, t)
			}
			count++
		}
	}
	if count == 0 {
		return verdict.Property{Verdict: verdict.OK, Detail: humanize.Counted(refused, "refused acquire") + ", none of a lock known to be free"}
	}
	property.Count = count
	property.Detail += countNote("first", count)
	return property
}

// refusalExemption returns why a lock may not have been free when it refused an acquire.
func (x *index) refusalExemption(w *intervalSet, l *lockIndex, t *attempt, p *history.Params) exemption {
	switch {
	case w.overlapping(t.call, t.ret) > 1: // the refused acquire counts too
		return exemptMayBeHeld
	case x.damagedDuring(l.name, t.call, t.ret):
		return exemptTampered
	case t.holder < 0 && x.mayBeReserved(l, t.callEvent, t.ret, p):
		return exemptMayBeHeld
	}
	return notExempt
}

// mayBeReserved reports whether another call may have had a place in the lock's queue between the event
// call and the time ret. A lock that promises Reserves then refuses without naming a holder.
//
// A call needs as long to leave the queue as to join it. One that was disturbed, or that can lose every race
// to a nearer client, may fail to. Its place then lasts until a later call has waited its turn.
func (x *index) mayBeReserved(l *lockIndex, call int32, ret int64, p *history.Params) bool {
	if !p.Promises.Reserves {
		return false
	}
	from, gone, disturbances := x.h[call].At, x.writersAfter(l, true), x.disturbances(p)
	queued := func(client int32, began, ended int64, unknown bool) bool {
		outrun := int(client) < len(p.RoundTrips) && p.RoundTrips[client] > slices.Min(p.RoundTrips)
		left := ended + timeToJoin(p)
		if unknown || outrun || !undisturbed(disturbances, client, began, left) {
			left = gone(ended)
		}
		return began <= ret && from <= left
	}
	return slices.ContainsFunc(l.grants, func(at int32) bool {
		g := &x.grants[at]
		if g.mode == history.Shared { // a reader may queue to renew or release
			return queued(g.client, g.invoke, min(x.end, max(g.beliefEnd, g.released)), false)
		}
		return queued(g.client, g.invoke, g.ok, false)
	}) || slices.ContainsFunc(l.attempts, func(t attempt) bool {
		waits := t.mode == history.Shared || !x.h[t.callEvent].Try
		other := t.callEvent != call && !t.inspect
		return other && waits && queued(t.client, t.call, min(x.end, max(t.appliedBy(), t.finished)), !t.failed)
	})
}

// collectBusy fills w with the intervals in which a lock may have been held or was requested.
func (x *index) collectBusy(w *intervalSet, l *lockIndex, p *history.Promises) {
	w.reset()
	gone := x.writersAfter(l, false)
	for _, at := range l.grants {
		g := &x.grants[at]
		to := gone(g.ok)
		if g.releasePhase == history.OK && g.retaken == unset && g.proof(p) >= history.ReleaseProvesGone {
			to = min(to, g.released)
		}
		w.add(g.invoke, max(to, g.ok))
	}
	for i := range l.attempts {
		t := &l.attempts[i]
		switch {
		case t.inspect:
		case t.failed:
			w.add(t.call, t.ret)
		default:
			w.add(t.call, max(gone(t.appliedBy()), t.finished))
		}
	}
	w.sort()
}

func (x *index) refusalViolation(l *lockIndex, t *attempt) verdict.Property {
	detail := fmt.Sprintf("c%d was refused %s between %s and %s as held", t.client, l.name, humanize.Time(t.call), humanize.Time(t.ret))
	if t.holder >= 0 {
		detail += fmt.Sprintf(" by c%d", t.holder)
	}
	events := []int{int(t.callEvent), int(t.retEvent)}
	var last *grant
	for _, at := range l.grants {
		if g := &x.grants[at]; g.ok <= t.call {
			last = g
		}
	}
	if last == nil {
		detail += ", but nobody had acquired it yet"
	} else {
		detail += fmt.Sprintf(", but no client can have held it: c%d released it at %s (grant %d)",
			last.client, humanize.Time(last.released), last.id)
		events = append(events, int(last.okEvent), int(last.releaseEvent))
	}
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: l.name, At: t.ret, Size: t.ret - t.call, Events: sortedUnique(events)}
}
