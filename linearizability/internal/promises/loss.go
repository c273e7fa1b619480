package promises

import (
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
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
	for _, g := range x.Grants {
		x.checkNotice(g.Holds[0], g, p.NoticeSlack)
	}
	return x.result(worst, "losses reported in time: %d", x.tally[index.NotExempt]+x.tally[index.ExemptStalled])
}

// checkNotice checks one grant, whose first hold is h. It was lost at its local expiry or, without one, when
// another client took over.
func (x *checker) checkNotice(h *index.Hold, g *index.Grant, slack time.Duration) {
	loss, gaveUp := g.Expire, g.GivenUp()
	var taker *index.Grant
	if next := x.pass.Takeover(h, h.From, gaveUp); next != nil && g.Expire == index.Never {
		loss, taker = next.From, next.Grant
	}
	if gaveUp <= loss {
		return
	}
	if taker != nil && g.Tampered <= loss {
		x.tally.Count(index.ExemptTampered) // the holder learns of that when it renews
		return
	}
	notified := min(g.Lost, g.GivenUp(), g.Closed, x.End)
	early := index.ExemptCutShort
	if notified == g.Lost {
		early = index.NotExempt
	}
	due, missed := x.checkDeadline(g.Client, loss, notified, slack, early)
	if !missed {
		return
	}
	why, told, lock := "its lease ended at "+index.Text(g.Expire)+" by its own clock", "was never told of its loss", g.Lock.Name
	events := []int{g.Acquire.Ended, g.LastHold().Ended}
	if taker != nil {
		events = append(events, taker.Acquire.Ended)
		why = fmt.Sprintf("c%d acquired the lock at %s (grant %d)", taker.Client, index.Text(loss), taker.ID)
	}
	if g.Lost != index.Never {
		told = fmt.Sprintf("was told of its loss at %s, %s late", index.Text(g.Lost), index.Text(g.Lost-due))
	}
	x.violate(lock, due, notified-due, events,
		"c%d held %s (grant %d) and %s: %s, notice was due by %s", g.Client, lock, g.ID, told, why, index.Text(due))
}

// leaseKept checks that no lease is reported lost within its promised duration since the last
// extension, unless another client acquired the lock or the record was modified externally.
//
//	extended                        shortest lease and hold
//	   |======================================|
//	                 lost?
func (x *checker) leaseKept(p *history.Params) verdict.Property {
	valid := index.OrForever(min(p.Promises.ShortestHold, p.Promises.ShortestLease))
	switch {
	case valid == 0 && p.TTL == 0:
		return notApplicable("ttl not given")
	case valid == 0 && p.Promises.ShortestHold > 0:
		return notApplicable("cannot be checked without a shortest_lease")
	case valid == 0:
		return notApplicable("not promised: a lease may be lost at any time")
	}
	for _, g := range x.Grants {
		x.tally.Count(x.checkLosses(g, valid, &p.Promises))
	}
	return x.result(first, "no valid lease was reported lost in %s", humanize.Counted(len(x.Grants), "grant"))
}

// checkLosses checks that g was not reported lost less than valid after an extension, or returns why it may have been.
func (x *checker) checkLosses(g *index.Grant, valid time.Duration, p *history.Promises) (excuse index.Exemption) {
	for _, l := range g.Losses {
		e, end := &x.Events[l.Event], l.Extended+valid
		if e.Time() >= end {
			continue
		}
		if why := lossExemption(g, l, e.Time(), p); why != index.NotExempt {
			excuse = why
			continue
		}
		events, what := []int{g.Acquire.Ended, l.Event}, "reported lost"
		if e.Op == history.OpRenew {
			what = "refused a renewal"
		}
		if g.Renewal.Ended < l.Event {
			events = append(events, g.Renewal.Ended)
		}
		x.violate(e.Lock, e.Time(), end-e.Time(), events,
			"c%d's lease of %s (grant %d) was %s at %s although nobody else had acquired the lock: extended at %s, it was valid until at least %s",
			g.Client, e.Lock, g.ID, what, index.Text(e.Time()), index.Text(l.Extended), index.Text(end))
	}
	return excuse
}

// lossExemption returns what else may have ended the lease: another grant, an indeterminate
// acquire, or an external modification of the record. Other properties check whether that was
// legal.
func lossExemption(g *index.Grant, loss index.Loss, at time.Duration, p *history.Promises) index.Exemption {
	l := g.Lock
	switch {
	case l.NextTamper(g.Sent) <= at:
		return index.ExemptTampered
	case min(g.Expiry, g.Retaken) <= at:
		return index.ExemptOwnLease
	}
	for _, other := range l.Grants[l.GrantsBefore(loss.Extended):l.GrantsBefore(at+1)] {
		lower := p.Tokens && other.Token != 0 && other.Token < g.Token
		earlier := lower && other.Acquire.To < g.Acquire.To
		if other != g && !earlier && g.Mode.Excludes(other.Mode) {
			return index.ExemptMayBeHeld
		}
	}
	for _, t := range l.Attempts {
		if t.Revived {
			continue // it can only create a key that is absent, which ends no lease
		}
		if t.InDoubt() && t.From <= at && t.AppliedBy() >= loss.Extended {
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
	for _, g := range x.Grants {
		if min(g.Expire, g.Lost) != index.Never {
			x.tally.Count(index.NotExempt)
		}
		for i, h := range g.Holds[1:] {
			ended := g.Holds[i]
			x.violate(h.Lock, h.From, h.From-ended.To, []int{g.Acquire.Ended, ended.Ended, h.Began},
				"c%d's lease of %s (grant %d) ended at %s by its own clock, but became valid again at %s",
				h.Client, h.Lock, g.ID, index.Text(ended.To), index.Text(h.From))
		}
	}
	return x.result(first, "no lease became valid again after its end")
}
