package promises

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// renewalOff checks that the lock does not renew a lease acquired with renewal disabled. A
// program that relies on such a lease to expire would wait forever.
func (x *checker) renewalOff(p *history.Params) verdict.Property {
	if !p.Promises.RenewalOff {
		return notApplicable("not promised: renewal cannot be disabled")
	}
	checked := 0
	for _, g := range x.Grants {
		if !g.AutoRenew {
			checked++
		}
	}
	if checked == 0 || checked == len(x.Grants) {
		// If no grant has Renews set, the recorder may not support the field.
		x.tally[index.ExemptNotMeasured] = checked
		return notApplicable("needs leases both with and without automatic renewal")
	}
	x.tally[index.NotExempt] = checked
	for i := range x.Events {
		e := &x.Events[i]
		if e.Op != history.OpRenew || !e.Background {
			continue
		}
		if g := x.ByGrant[e.Grant]; !g.AutoRenew {
			x.violate(e.Lock, e.Time(), 0, []int{g.Acquire.Ended, i},
				"c%d acquired %s without renewal (grant %d), but the lock renewed it at %s", g.Client, e.Lock, g.ID, index.Text(e.Time()))
		}
	}
	return x.result(first, "%s without renewal, none renewed by the lock", humanize.Counted(checked, "lease"))
}

// renewalInterval checks that an automatically renewed lease has a renewal request at least every
// RenewEvery while its holder considers it valid. A renewal in flight counts. Client pauses and
// host stalls do not.
//
//	ok   renew   renew
//	|-----|-|-----|-|----------------- expire
//	                 <-- too long --->
func (x *checker) renewalInterval(p *history.Params) verdict.Property {
	if p.Promises.RenewEvery == 0 {
		return notApplicable("not promised: a lease may be renewed at any interval")
	}
	held := false
	for _, h := range x.pass.AllHolds() {
		if !h.Grant.AutoRenew || h.From >= min(h.To, x.End) {
			continue
		}
		held = true
		idle := h.From // since when no renewal has been in flight
		for _, k := range h.Grant.CallsOf(history.OpRenew) {
			x.checkGap(h, idle, k.Began, p.Promises.RenewEvery)
			idle = max(h.From, k.To)
		}
		x.checkGap(h, idle, -1, p.Promises.RenewEvery)
	}
	if !held {
		return notApplicable("no self-renewing lease was held")
	}
	return x.result(worst, "no lease went without a renewal for more than %s", index.Text(p.Promises.RenewEvery))
}

// checkGap checks the time from one renewal of h until the next, which event next invokes, or until h ends.
func (x *checker) checkGap(h *index.Hold, from time.Duration, next int, every time.Duration) {
	to, end, cause := x.TimeOrEnd(next), "next renewed at", next
	over := next < 0 || h.To < to
	if over {
		to, end, cause = min(to, h.To), "held until", h.Ended
	}
	if to <= from || over && to-from <= every {
		return // the hold ended before a renewal was due
	}
	if due, missed := x.checkDeadline(h.Client, from, to, every, index.NotExempt); missed {
		x.violate(h.Lock, due, to-due, []int{h.Grant.Acquire.Ended, cause},
			"c%d held %s (grant %d) for %s without a renewal, limit %s: granted or renewed at %s, %s %s",
			h.Client, h.Lock, h.Grant.ID, index.Text(to-from), index.Text(every), index.Text(from), end, index.Text(to))
	}
}

// leaseRenewed checks that an automatically renewed lease neither expires nor is lost if the store
// could have answered its holder in time during the lease's last TTL. That is decided by
// Params.RoundTrips and Params.Outages, so a lock cannot excuse itself by sending no requests, or by
// not waiting for the replies.
//
//	  |<------------ TTL ------------>|
//	==|=====[outage]==[outage]========| expire    wrong, unless the span is too long
//	        |<---- span ---->|
func (x *checker) leaseRenewed(p *history.Params) verdict.Property {
	switch {
	case p.Promises.MaxRoundTrip == 0:
		return notApplicable("not promised: a holder may fail to renew its lease")
	case len(p.RoundTrips) == 0 || p.TTL == 0:
		return notApplicable("ttl or round_trips not given")
	}
	for _, l := range x.Locks {
		busy := x.busyTimes(l, p)
		for _, g := range l.Grants {
			to := min(g.LastHold().To, x.End)
			lost := g.LastHold().EndOp == history.OpExpire || g.LastHold().EndOp == history.OpLost
			if !g.AutoRenew || !lost && to-g.Acquire.To <= p.TTL {
				continue // it may never have needed a renewal
			}
			from := to - (p.TTL + p.MaxDrift())
			why := x.renewalExemption(p, g, index.Span{From: from, To: to}, busy.Overlapping(from, to) > 1)
			if x.tally.Count(why) && lost {
				x.unrenewed(p, g, index.Span{From: from, To: to})
			}
		}
	}
	return x.result(first, "no holder that could reach the store lost its lease")
}

// tripsToNotice is how long a client needs to tell a lost message from a slow one, in round trips. An
// outage lasts that much longer for it.
const tripsToNotice = 2

// renewalExemption returns why the holder of g may have been unable to renew it during last.
func (x *checker) renewalExemption(p *history.Params, g *index.Grant, last index.Span, contended bool) index.Exemption {
	switch {
	case g.Client >= len(p.RoundTrips):
		return index.ExemptNotMeasured
	case p.StoreContractBroken || x.DamagedDuring(g.Lock.Name, last.From, last.To):
		return index.ExemptTampered
	case !undisturbed(x.Pauses, g.Client, last.From, last.To):
		return index.ExemptStalled
	}
	span, cut := outageSpan(p.Outages, g.Client, last)
	limit := p.Promises.MaxRoundTrip
	if !contended && !cut {
		limit = max(limit, p.Promises.MaxQuietRoundTrip)
	}
	used := float64(p.RoundTrips[g.Client]) / float64(limit)
	switch {
	case used > 1:
		return index.ExemptDisturbed
	case cut && float64(span+tripsToNotice*p.RoundTrips[g.Client]) >= (1-used)*float64(p.Promises.MaxOutage):
		return index.ExemptDisturbed
	}
	return index.NotExempt
}

// outageSpan returns the time from the start of a client's first outage within a period to the end
// of its last, and whether there was any.
func outageSpan(outages []history.Interval, client int, within index.Span) (span time.Duration, cut bool) {
	first, last := within.To, within.From
	for _, o := range outages {
		if affects(o, client, within.From, within.To) {
			first, last, cut = min(first, o.From), max(last, o.To), true
		}
	}
	return min(last, within.To) - max(first, within.From), cut
}

// unrenewed records the loss of g at the end of last.
func (x *checker) unrenewed(p *history.Params, g *index.Grant, last index.Span) {
	outage := "no outage"
	if span, cut := outageSpan(p.Outages, g.Client, last); cut {
		outage = "an outage of only " + index.Text(span)
	}
	name := g.Lock.Name
	x.violate(name, last.To, 0, []int{g.Acquire.Ended, g.Renewal.Ended, g.LastHold().Ended},
		"c%d lost %s (grant %d) at %s although it was running, with a round trip of %s and %s",
		g.Client, name, g.ID, index.Text(last.To), index.Text(p.RoundTrips[g.Client]), outage)
}
