package oraclerules

// This file checks the automatic renewal of leases. The lock must send renewals often enough (the property
// renewal-interval), and a holder that can reach the store must keep its lease (lease-renewed).

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// renewalInterval checks the gaps between the renewals of an automatically renewed lease. While the
// holder considers the lease valid, no more than RenewEvery may pass without a renewal in flight.
// It does not matter whether the renewals succeed. Time in which the client is paused or the host
// stalls does not count.
//
//	hold      |==========================================| expires
//	renewals       |--|     |--|
//	                           |<------- too long ------>|
func (x *checker) renewalInterval(p *timeline.Timeline) {
	held := false
	for _, h := range x.pass.AllHolds() {
		if !h.Grant.AutoRenew || h.From >= min(h.To, x.End) {
			continue
		}
		held = true
		// idle is the time since which no renewal has been in flight.
		idle := h.From
		for _, k := range h.Grant.CallsOf(history.OpRenew) {
			x.checkGap(h, idle, k.Began, p.Oracle.RenewEvery)
			idle = max(h.From, k.To)
		}
		x.checkGap(h, idle, -1, p.Oracle.RenewEvery)
	}
	if !held {
		x.pass.Skip("no self-renewing lease was held")
		return
	}
	x.pass.Held("no lease went without a renewal for more than %s", index.Text(p.Oracle.RenewEvery))
}

// checkGap checks that one gap between renewals of the hold h lasts no longer than the argument
// "every". The gap begins at the time "from". It ends at the event "next", which invokes the next
// renewal, or at the end of the hold if that comes first. If no renewal follows, "next" is -1.
func (x *checker) checkGap(h *index.Hold, from time.Duration, next int, every time.Duration) {
	to := x.TimeOrEnd(next)
	end := "next renewed at" // how the message introduces the end of the gap
	cause := next            // the event that ends the gap
	over := next < 0 || h.To < to
	if over {
		to = min(to, h.To)
		end = "held until"
		cause = h.Ended
	}
	if to <= from || over && to-from <= every {
		return // there is no gap, or the hold ended before a renewal was due
	}
	if due, missed := x.pass.Misses(h.Client, from, to, every, index.NotExempt); missed {
		x.pass.Violate(h.Lock, due, to-due, []int{h.Grant.Acquire.Ended, cause},
			"c%d held %s (grant %d) for %s without a renewal, limit %s: granted or renewed at %s, %s %s",
			h.Client, h.Lock, h.Grant.ID, index.Text(to-from), index.Text(every), index.Text(from), end, index.Text(to))
	}
}

// leaseRenewed checks that a holder which can reach the store keeps its automatically renewed
// lease. It is a violation if such a lease expires or is lost, unless something in the last ttl of
// the hold may have prevented its renewal, such as a bad network. See renewalExemption.
//
// The network is judged by Params.RoundTrips and Params.Outages, and not by the holder's own
// requests. So a lock cannot excuse itself by sending no requests, or by not waiting for the
// replies. An outage is an interval in which a client's requests may fail or be slow.
func (x *checker) leaseRenewed(p *timeline.Timeline) {
	if len(p.RoundTrips) == 0 || p.TTL == 0 {
		x.pass.Skip("ttl or round_trips not given")
		return
	}
	for _, l := range x.Locks {
		busy := x.busyTimes(l, p)
		for _, g := range l.Grants {
			to := min(g.LastHold().To, x.End)
			lost := g.LastHold().EndOp == history.OpExpire || g.LastHold().EndOp == history.OpLost
			if !g.AutoRenew || !lost && to-g.Acquire.To <= p.TTL {
				continue // the lock does not renew this lease, or the hold was too short to need it
			}
			// The hold is a case: it was lost, or it outlasted one ttl. Look at its last ttl, with a
			// margin for clock drift.
			from := to - (p.TTL + p.MaxDrift())
			// renewalExemption needs to know whether anybody else wanted the lock in that ttl. The set
			// "busy" has an interval for each acquire of the lock, whether granted or not. One of them
			// belongs to g, so a second one means that the lock was contended.
			why := x.renewalExemption(p, g, index.Span{From: from, To: to}, busy.Overlapping(from, to) > 1)
			if x.pass.Tally.Count(why) && lost {
				x.unrenewed(p, g, index.Span{From: from, To: to})
			}
		}
	}
	x.pass.Held("no holder that could reach the store lost its lease")
}

// tripsToNotice is how many round trips a client needs to tell a lost message from a slow one. If a
// renewal is lost at the very end of an outage, the client waits that long before it retries. So
// these round trips are added to the length of an outage.
const tripsToNotice = 2

// renewalExemption returns why the holder of g may have been unable to renew its lease. The result
// is NotExempt if the network was as good as the lock requires (see oracle.Guarantees.MaxRoundTrip).
//
// The argument "last" is the last ttl of the hold. The contended parameter says whether another
// acquire or grant of the lock overlapped that ttl.
func (x *checker) renewalExemption(p *timeline.Timeline, g *index.Grant, last index.Span, contended bool) index.Exemption {
	switch {
	case g.Client >= len(p.RoundTrips):
		return index.ExemptNotMeasured
	case p.StoreContractBroken || x.DamagedDuring(g.Lock.Name, last.From, last.To):
		return index.ExemptTampered
	case !undisturbed(x.Pauses, g.Client, last.From, last.To):
		return index.ExemptStalled
	}
	span, cut := outageSpan(p.Outages, g.Client, last)
	// limit is the longest round trip with which the lock guarantees to keep a lease. A
	// lock may guarantee a longer one for a holder that has neither a contender nor an outage.
	limit := p.Oracle.MaxRoundTrip
	if !contended && !cut {
		limit = max(limit, p.Oracle.MaxQuietRoundTrip)
	}
	// The round trip and the outage share one budget. For example, if the client's round trip takes
	// half of "limit", the lease has to survive only an outage shorter than half of MaxOutage.
	used := float64(p.RoundTrips[g.Client]) / float64(limit)
	switch {
	case used > 1:
		return index.ExemptDisturbed
	case cut && float64(span+tripsToNotice*p.RoundTrips[g.Client]) >= (1-used)*float64(p.Oracle.MaxOutage):
		return index.ExemptDisturbed
	}
	return index.NotExempt
}

// outageSpan returns the time from the start of the client's first outage to the end of its last,
// inside the interval "within". The result "cut" reports whether there was any outage. If not,
// "span" has no meaning.
//
//	|<----------- within ---------->|
//	|-----[outage]--[outage]--------|
//	      |<----- span ---->|
func outageSpan(outages []history.Interval, client int, within index.Span) (span time.Duration, cut bool) {
	first, last := within.To, within.From
	for _, o := range outages {
		if affects(o, client, within.From, within.To) {
			first = min(first, o.From)
			last = max(last, o.To)
			cut = true
		}
	}
	return min(last, within.To) - max(first, within.From), cut
}

// unrenewed records the violation that the holder of g lost its lease although it could have renewed
// it. The parameter last is the last ttl of the hold.
func (x *checker) unrenewed(p *timeline.Timeline, g *index.Grant, last index.Span) {
	outage := "no outage"
	if span, cut := outageSpan(p.Outages, g.Client, last); cut {
		outage = "an outage of only " + index.Text(span)
	}
	name := g.Lock.Name
	x.pass.Violate(name, last.To, 0, []int{g.Acquire.Ended, g.Renewal.Ended, g.LastHold().Ended},
		"c%d lost %s (grant %d) at %s although it was running, with a round trip of %s and %s",
		g.Client, name, g.ID, index.Text(last.To), index.Text(p.RoundTrips[g.Client]), outage)
}
