package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// renewalOff checks that the lock does not renew a lease acquired with renewal disabled. A
// program that relies on such a lease to expire would wait forever.
func (c *Checker) renewalOff(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	if !p.Promises.RenewalOff {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: renewal cannot be disabled"}
	}
	checked, count := 0, 0
	for i := range x.grants {
		if !x.grants[i].renews {
			checked++
		}
	}
	if checked == 0 || checked == len(x.grants) {
		// If no grant has Renews set, the recorder may not support the field.
		x.tally[exemptNotMeasured] = checked
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "needs leases both with and without automatic renewal"}
	}
	x.tally[notExempt] = checked
	property := verdict.Property{Verdict: verdict.OK, Detail: humanize.Counted(checked, "lease") + " without renewal, none renewed by the lock"}
	for i := range x.h {
		e := &x.h[i]
		if e.Op != history.OpRenew || !e.Renews {
			continue
		}
		at, _ := x.byGrant.get(e.Grant)
		g := &x.grants[at]
		if g.renews {
			continue
		}
		count++
		if count == 1 {
			property = verdict.Property{Verdict: verdict.Violation, Lock: e.Lock, At: e.At, Events: []int{int(g.okEvent), i},
				Detail: fmt.Sprintf("c%d acquired %s without renewal (grant %d), but the lock renewed it at %s",
					g.client, e.Lock, g.id, humanize.Time(e.At))}
		}
	}
	property.Count = count
	return property
}

// renewalInterval checks that an automatically renewed lease has a renewal request at least every
// RenewEvery while its holder considers it valid. A renewal in flight counts. Client pauses and
// host stalls do not.
//
//	ok   renew   renew
//	|-----|-|-----|-|----------------- expire
//	                 <-- too long --->
func (c *Checker) renewalInterval(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	if p.Promises.RenewEvery == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: a lease may be renewed at any interval"}
	}
	r := renewals{x: x, every: int64(p.Promises.RenewEvery), last: c.ends[:0]}
	for i := range x.grants {
		r.last = append(r.last, x.grants[i].ok)
	}
	r.resumed = map[int32][]belief{}
	for _, b := range x.resumed {
		r.resumed[b.grant] = append(r.resumed[b.grant], b)
	}
	for i := range x.h {
		if e := &x.h[i]; e.Op == history.OpRenew {
			at, _ := x.byGrant.get(e.Grant)
			if e.Phase == history.Invoke {
				r.checkGap(at, e.At, i)
			}
			r.last[at] = e.At
		}
	}
	for i := range x.grants {
		g := &x.grants[i]
		if g.renewOpen == unset || g.renewOpen < g.ok {
			r.checkGap(int32(i), x.end, -1)
		}
	}
	c.ends = r.last
	switch {
	case r.checked == 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "no self-renewing lease was held"}
	case r.count == 0:
		return verdict.Property{Verdict: verdict.OK, Detail: fmt.Sprintf("no lease went without a renewal for more than %s", humanize.Time(r.every))}
	}
	return r.violation()
}

// renewals tracks when each grant was last renewed.
type renewals struct {
	x              *index
	every          int64
	last           []int64            // per grant: the last renewal request or response
	resumed        map[int32][]belief // per grant: the beliefs before its last
	checked, count int
	grant          int32
	from, to, due  int64
	next           int
}

// checkGap checks the time from a grant's last renewal to the next, which event i invokes, or to
// the end of the belief.
func (r *renewals) checkGap(at int32, now int64, i int) {
	for _, b := range r.resumed[at] {
		r.checkGapWithin(b, now, i)
	}
	g := &r.x.grants[at]
	r.checkGapWithin(belief{from: g.beliefStart, to: g.beliefEnd, grant: at}, now, i)
}

// checkGapWithin is checkGap restricted to one belief.
func (r *renewals) checkGapWithin(b belief, now int64, i int) {
	at, g := b.grant, &r.x.grants[b.grant]
	from, to := max(r.last[at], b.from), min(now, b.to)
	if !g.renews || to-from <= 0 {
		return
	}
	r.checked++
	if to-from <= r.every && (i < 0 || to < now) {
		return // the belief ended before a renewal was due
	}
	due, missed := r.x.checkDeadline(g.client, from, to, r.every, notExempt)
	if !missed {
		return
	}
	r.count++
	if r.count == 1 || to-due > r.to-r.due {
		r.grant, r.from, r.to, r.due, r.next = at, from, to, due, i
	}
}

func (r *renewals) violation() verdict.Property {
	x := r.x
	g := &x.grants[r.grant]
	events := []int{int(g.okEvent)}
	end := "held until " + humanize.Time(r.to)
	switch {
	case r.next >= 0 && x.h[r.next].At == r.to:
		end = "next renewed at " + humanize.Time(r.to)
		events = append(events, r.next)
	case g.endEvent >= 0:
		events = append(events, int(g.endEvent))
	}
	detail := fmt.Sprintf("c%d held %s (grant %d) for %s without a renewal, limit %s: granted or renewed at %s, %s%s",
		g.client, x.locks[g.lock].name, g.id, humanize.Time(r.to-r.from), humanize.Time(r.every),
		humanize.Time(r.from), end, x.stallNote(r.from, r.to))
	detail += countNote("worst", r.count)
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: x.locks[g.lock].name, At: r.due, Count: r.count,
		Size: r.to - r.due, Events: sortedUnique(events)}
}

// leaseRenewed checks that an automatically renewed lease neither expires nor is lost if the store
// could have answered its holder in time during the lease's last TTL. That is decided by
// Params.RoundTrips and Params.Outages, so a lock cannot excuse itself by sending no requests, or by
// not waiting for the replies.
//
//	  |<------------ TTL ------------>|
//	==|=====[outage]==[outage]========| expire    wrong, unless the span is too long
//	        |<---- span ---->|
func (c *Checker) leaseRenewed(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	switch {
	case p.Promises.MaxRoundTrip == 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: a holder may fail to renew its lease"}
	case len(p.RoundTrips) == 0 || p.TTL == 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "ttl or round_trips not given"}
	}
	property, count := verdict.Property{}, 0
	var readers intervalSet
	for lock := range x.locks {
		l := &x.locks[lock]
		x.collectBusy(&c.busy, l, &p.Promises)
		x.collectReaders(&readers, l)
		for _, at := range l.grants {
			g := &x.grants[at]
			to := min(g.beliefEnd, x.end)
			lost := g.endOp == history.OpExpire || g.endOp == history.OpLost
			if !g.renews || !lost && to-g.ok <= int64(p.TTL) {
				continue // it may never have needed a renewal
			}
			from := to - int64(p.TTL+p.MaxDrift())
			sharers := 1
			if g.mode == history.Shared {
				sharers = readers.overlapping(from, to)
			}
			why := x.renewalExemption(p, g, period{from, to}, sharers, c.busy.overlapping(from, to) > 1)
			if !x.tally.count(why) || !lost {
				continue
			}
			count++
			if count == 1 || to < property.At {
				property = x.unrenewed(p, g, period{from, to})
			}
		}
	}
	if count == 0 {
		return verdict.Property{Verdict: verdict.OK, Detail: "no holder that could reach the store lost its lease"}
	}
	property.Count = count
	property.Detail += countNote("first", count)
	return property
}

// collectReaders sets w to the intervals in which a lock's shared grants may have written.
func (x *index) collectReaders(w *intervalSet, l *lockIndex) {
	w.reset()
	for _, at := range l.grants {
		if g := &x.grants[at]; g.mode == history.Shared {
			w.add(g.invoke, max(g.beliefEnd, g.released))
		}
	}
	w.sort()
}

// tripsToNotice is how long a client needs to tell a lost message from a slow one, in round trips. An
// outage lasts that much longer for it.
const tripsToNotice = 2

// renewalExemption returns why the holder of g may have been unable to renew it during last.
// sharers is the number of holders in that time.
func (x *index) renewalExemption(p *history.Params, g *grant, last period, sharers int, contended bool) exemption {
	switch {
	case int(g.client) >= len(p.RoundTrips):
		return exemptNotMeasured
	case p.StoreContractBroken || x.damagedDuring(x.locks[g.lock].name, last.from, last.to):
		return exemptTampered
	case !undisturbed(x.pauses, g.client, last.from, last.to):
		return exemptStalled
	}
	span, cut := outageSpan(p.Outages, g.client, last)
	limit := p.Promises.MaxRoundTrip
	if !contended && !cut {
		limit = max(limit, p.Promises.MaxQuietRoundTrip)
	}
	used := float64(sharers) * float64(p.RoundTrips[g.client]) / float64(limit)
	switch {
	case used > 1:
		return exemptTooFar
	case cut && float64(span+tripsToNotice*int64(p.RoundTrips[g.client])) >= (1-used)*float64(p.Promises.MaxOutage):
		return exemptDisturbed
	}
	return notExempt
}

// outageSpan returns the time from the start of a client's first outage within a period to the end
// of its last, and whether there was any.
func outageSpan(outages []history.Interval, client int32, within period) (span int64, cut bool) {
	first, last := within.to, within.from
	for i, o := range outages {
		if !undisturbed(outages[i:i+1], client, within.from, within.to) {
			first, last, cut = min(first, int64(o.From)), max(last, int64(o.To)), true
		}
	}
	return min(last, within.to) - max(first, within.from), cut
}

// unrenewed describes the loss of g at the end of last.
func (x *index) unrenewed(p *history.Params, g *grant, last period) verdict.Property {
	outage := "no outage"
	if span, cut := outageSpan(p.Outages, g.client, last); cut {
		outage = "an outage of only " + humanize.Time(span)
	}
	name := x.locks[g.lock].name
	return verdict.Property{Verdict: verdict.Violation, Lock: name, At: last.to,
		Events: sortedUnique([]int{int(g.okEvent), int(max(g.okEvent, g.renewedEvent)), int(g.endEvent)}),
		Detail: fmt.Sprintf("c%d lost %s (grant %d) at %s although it was running, with a round trip of %s and %s",
			g.client, name, g.id, humanize.Time(last.to), humanize.Time(int64(p.RoundTrips[g.client])), outage)}
}
