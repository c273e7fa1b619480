package promises

import (
	"fmt"
	"slices"
	"time"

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
	for _, l := range x.Locks {
		busy := x.busyTimes(l, p)
		for _, g := range l.Grants {
			if busy.Overlapping(g.Acquire.From, g.Acquire.To) == 1 {
				x.tally.Count(index.NotExempt) // it was free, and was granted
			}
		}
		for _, t := range l.Attempts {
			held := t.Result.Held || t.Holder() >= 0
			if t.Phase() != history.Fail || !held {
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
func (x *checker) refusalExemption(w *index.IntervalSet, l *index.Lock, t *index.Call, p *history.Params) index.Exemption {
	switch {
	case w.Overlapping(t.From, t.To) > 1: // the refused acquire counts too
		return index.ExemptMayBeHeld
	case x.DamagedDuring(l.Name, t.From, t.To):
		return index.ExemptTampered
	case t.Holder() < 0 && x.mayBeReserved(l, t.Began, t.To, p):
		return index.ExemptMayBeHeld
	}
	return index.NotExempt
}

// mayBeReserved reports whether another acquire may have been next in line between the event call and
// the time ret. A lock that promises Reserves then refuses without naming a holder.
func (x *checker) mayBeReserved(l *index.Lock, call int, ret time.Duration, p *history.Params) bool {
	if !p.Promises.Reserves {
		return false
	}
	from := x.Events[call].Time()
	return slices.ContainsFunc(x.places(l, p), func(other place) bool {
		return other.call.Began != call && other.From <= ret && from <= other.To
	})
}

// busyTimes returns the intervals in which a lock may have been held or was requested.
func (x *checker) busyTimes(l *index.Lock, p *history.Params) *index.IntervalSet {
	w := new(index.IntervalSet)
	gone := x.WritersAfter(l, false)
	for _, g := range l.Grants {
		to := gone(g.Acquire.To)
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
			to := min(gone(t.AppliedBy()), x.withdrawnBy(t, p, disturbances))
			w.Add(t.From, max(to, t.Finished))
		}
	}
	return w
}

func (x *checker) wronglyRefused(l *index.Lock, t *index.Call) {
	events, by, why := []int{t.Began, t.Ended}, "", "nobody had acquired it yet"
	if t.Holder() >= 0 {
		by = fmt.Sprintf(" by c%d", t.Holder())
	}
	if n := l.GrantsBefore(t.From + 1); n > 0 {
		last := l.Grants[n-1]
		why = fmt.Sprintf("no client can have held it: c%d released it at %s (grant %d)", last.Client, index.Text(last.Release.ReturnedAt()), last.ID)
		events = append(events, last.Acquire.Ended, last.Release.Began)
	}
	x.violate(l.Name, t.To, t.To-t.From, events,
		"c%d was refused %s between %s and %s as held%s, but %s", t.Client, l.Name, index.Text(t.From), index.Text(t.To), by, why)
}
