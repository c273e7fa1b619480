package promises

import (
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// lossNotice checks that a holder is notified within NoticeSlack after its lease expired locally
// or, if it has no local expiry, after another client acquired the lock. Pauses do not count. A
// holder that has released the lock, closed its client or crashed need not be notified.
//
//	expire         deadline
//	  |--slack-----|              running
//	  |--[ paused ]--slack-----|  paused in between
func (x *checker) lossNotice(p *history.Params) verdict.Property {
	if !p.Promises.LossNotice {
		return notApplicable("not promised: a holder may learn of its loss late, or never")
	}
	if p.NoticeSlack == 0 {
		return notApplicable("notice_slack not given")
	}
	for h := range x.pass.AllHolds {
		if g := x.pass.GrantOf(h); h.Began == int(g.OKEvent) {
			x.checkNotice(h, g, int64(p.NoticeSlack))
		}
	}
	return x.result(worst, "losses reported in time: %d", x.tally[index.NotExempt]+x.tally[index.ExemptStalled])
}

// checkNotice checks one grant, whose first hold is h. It was lost at its local expiry or, without one, when
// another client took over.
func (x *checker) checkNotice(h *timeline.Hold, g *index.Grant, slack int64) {
	loss, gaveUp := index.OrNever(g.Expire), index.OrNever(index.Earliest(g.Release, g.Crash))
	var taker *index.Grant
	if next := x.pass.Takeover(h, h.From, time.Duration(gaveUp)); next != nil && g.Expire == index.Unset {
		loss, taker = int64(next.From), x.pass.GrantOf(next)
	}
	if gaveUp <= loss {
		return
	}
	if taker != nil && index.OrNever(g.Tampered) <= loss {
		x.tally.Count(index.ExemptTampered) // the holder learns of that when it renews
		return
	}
	notified := min(index.OrNever(index.Earliest(g.Lost, g.Release, g.Crash, g.Closed)), x.End)
	early := index.ExemptCutShort
	if notified == g.Lost {
		early = index.NotExempt
	}
	due, missed := x.checkDeadline(g.Client, loss, notified, slack, early)
	if !missed {
		return
	}
	why, told, lock := "its lease ended at "+humanize.Time(g.Expire)+" by its own clock", "was never told of its loss", x.Locks[g.Lock].Name
	if taker != nil {
		why = fmt.Sprintf("c%d acquired the lock at %s (grant %d)", taker.Client, humanize.Time(loss), taker.ID)
	}
	if g.Lost != index.Unset {
		told = fmt.Sprintf("was told of its loss at %s, %s late", humanize.Time(g.Lost), humanize.Time(g.Lost-due))
	}
	x.violate(lock, due, notified-due, []int{int(g.OKEvent), int(g.EndEvent)},
		"c%d held %s (grant %d) and %s: %s, notice was due by %s", g.Client, lock, g.ID, told, why, humanize.Time(due))
}

// leaseKept checks that no lease is reported lost within its promised duration since the last
// extension, unless another client acquired the lock or the record was modified externally.
//
//	extended                        shortest lease and hold
//	   |======================================|
//	                 lost?
func (x *checker) leaseKept(p *history.Params) verdict.Property {
	switch {
	case x.MinValidity == 0 && p.TTL == 0:
		return notApplicable("ttl not given")
	case x.MinValidity == 0 && p.Promises.ShortestHold > 0:
		return notApplicable("cannot be checked without a shortest_lease")
	case x.MinValidity == 0:
		return notApplicable("not promised: a lease may be lost at any time")
	}
	excused := map[int32]index.Exemption{}
	for _, l := range x.EarlyLosses {
		if why := x.lossExemption(l, &p.Promises); why != index.NotExempt {
			excused[l.Grant] = why
			continue
		}
		g, e, end := &x.Grants[l.Grant], &x.Events[l.At], l.Extended+x.MinValidity
		events, what := []int{int(g.OKEvent), int(l.At)}, "reported lost"
		if e.Op == history.OpRenew {
			what = "refused a renewal"
		}
		if g.RenewedEvent < l.At {
			events = append(events, int(g.RenewedEvent))
		}
		x.violate(e.Lock, e.At, end-e.At, events,
			"c%d's lease of %s (grant %d) was %s at %s although nobody else had acquired the lock: extended at %s, it was valid until at least %s",
			g.Client, e.Lock, g.ID, what, humanize.Time(e.At), humanize.Time(l.Extended), humanize.Time(end))
	}
	for i := range x.Grants {
		x.tally.Count(excused[int32(i)])
	}
	return x.result(first, "no valid lease was reported lost in %s", humanize.Counted(len(x.Grants), "grant"))
}

// lossExemption returns what else may have ended the lease: another grant, an indeterminate
// acquire, or an external modification of the record. Other properties check whether that was
// legal.
func (x *checker) lossExemption(loss index.EarlyLoss, p *history.Promises) index.Exemption {
	g, at := &x.Grants[loss.Grant], x.Events[loss.At].At
	l := &x.Locks[g.Lock]
	switch {
	case index.OrNever(l.NextTamper(g.Sent)) <= at:
		return index.ExemptTampered
	case min(g.Expiry, index.OrNever(g.Retaken)) <= at:
		return index.ExemptOwnLease
	}
	for _, k := range l.Grants[x.GrantsBefore(l, loss.Extended):x.GrantsBefore(l, at+1)] {
		other := &x.Grants[k]
		lower := p.Tokens && other.Token != 0 && other.Token < g.Token
		if earlier := lower && other.OK < g.OK; k != loss.Grant && !earlier && g.Mode.Excludes(other.Mode) {
			return index.ExemptMayBeHeld
		}
	}
	for i := range l.Attempts {
		if t := &l.Attempts[i]; !t.Failed && t.Call <= at && t.AppliedBy() >= loss.Extended {
			return index.ExemptUnknownOutcome
		}
	}
	return index.NotExempt
}

// endIsFinal checks that no lease becomes valid again for its holder after its end.
func (x *checker) endIsFinal(p *history.Params) verdict.Property {
	if !p.Promises.EndIsFinal {
		return notApplicable("not promised: a lease may become valid again after its end")
	}
	for i := range x.Grants {
		if g := &x.Grants[i]; g.Expire != index.Unset || g.Lost != index.Unset {
			x.tally.Count(index.NotExempt)
		}
	}
	for _, h := range x.Resumed {
		e := &x.Events[h.ResumeEvent]
		x.violate(e.Lock, e.At, e.At-h.To, []int{int(x.Grants[h.Grant].OKEvent), int(h.EndEvent), int(h.ResumeEvent)},
			"c%d's lease of %s (grant %d) ended at %s by its own clock, but became valid again at %s",
			e.Client, e.Lock, e.Grant, humanize.Time(h.To), humanize.Time(e.At))
	}
	return x.result(first, "no lease became valid again after its end")
}
