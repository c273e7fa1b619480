package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// earlyLoss is a loss that was reported while the lease should still have been valid, both
// by its holder's clock and in the store.
type earlyLoss struct {
	at, grant int32
	// extended is the send time of the last request known to have extended the lease.
	extended int64
}

// recordLoss records a reported loss if it came while the lease was still valid.
func (x *index) recordLoss(i int, e *history.Event, g *grant) {
	over := g.lost != unset || g.expire != unset || g.release != unset || g.crash != unset
	if over || x.minValidity == 0 || e.At-g.extended >= x.minValidity {
		return
	}
	at, _ := x.byGrant.get(g.id)
	x.earlyLosses = append(x.earlyLosses, earlyLoss{at: int32(i), grant: at, extended: g.extended})
}

// leaseKept checks that no lease is reported lost within its promised duration since the last
// extension, unless another client acquired the lock or the record was modified externally.
//
//	extended                        shortest lease and belief
//	   |======================================|
//	                 lost?
func (c *Checker) leaseKept(_ context.Context, p *history.Params) Property {
	x := &c.index
	switch {
	case x.minValidity == 0 && p.TTL == 0:
		return Property{Verdict: NotApplicable, Detail: "ttl not given"}
	case x.minValidity == 0 && p.Promises.ShortestBelief > 0:
		return Property{Verdict: NotApplicable, Detail: "cannot be checked without a shortest_lease"}
	case x.minValidity == 0:
		return Property{Verdict: NotApplicable, Detail: "not promised: a lease may be lost at any time"}
	}
	count, first := 0, earlyLoss{}
	excused := map[int32]exemption{}
	for _, l := range x.earlyLosses {
		if why := x.lossExemption(l, &p.Promises); why != notExempt {
			excused[l.grant] = why
			continue
		}
		if count == 0 {
			first = l
		}
		count++
	}
	for i := range x.grants {
		x.tally.count(excused[int32(i)])
	}
	if count == 0 {
		return Property{Verdict: OK, Detail: "no valid lease was reported lost in " + humanize.Counted(len(x.grants), "grant")}
	}
	g, e := &x.grants[first.grant], &x.h[first.at]
	end := first.extended + x.minValidity
	what := "reported lost"
	if e.Op == history.OpRenew {
		what = "refused a renewal"
	}
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) was %s at %s although nobody else had acquired the lock: extended at %s, it was valid until at least %s",
		g.client, e.Lock, g.id, what, humanize.Time(e.At), humanize.Time(first.extended), humanize.Time(end))
	if count > 1 {
		detail += fmt.Sprintf(" (the first of %d)", count)
	}
	events := []int{int(g.okEvent), int(first.at)}
	if g.renewedEvent >= 0 && g.renewedEvent < first.at {
		events = append(events, int(g.renewedEvent))
	}
	return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: e.At, Count: count, Size: end - e.At, Events: sortedUnique(events)}
}

// lossExemption returns what else may have ended the lease: another grant, an indeterminate
// acquire, or an external modification of the record. Other properties check whether that was
// legal.
func (x *index) lossExemption(loss earlyLoss, p *history.Promises) exemption {
	g, at := &x.grants[loss.grant], x.h[loss.at].At
	l := &x.locks[g.lock]
	switch {
	case orNever(l.nextTamper(g.sent)) <= at:
		return exemptTampered
	case min(g.expiry, orNever(g.retaken)) <= at:
		return exemptOwnLease
	}
	for _, k := range l.grants[x.grantsBefore(l, loss.extended):x.grantsBefore(l, at+1)] {
		other := &x.grants[k]
		earlier := p.Tokens && other.token != 0 && other.token < g.token && other.ok < g.ok
		if k != loss.grant && !earlier && (g.mode == history.Exclusive || other.mode == history.Exclusive) {
			return exemptOtherGrant
		}
	}
	for i := range l.attempts {
		if t := &l.attempts[i]; !t.failed && t.call <= at && t.appliedBy() >= loss.extended {
			return exemptUnknownOutcome
		}
	}
	return notExempt
}

// earliestNotice returns the earliest time at which the holder may have known of the loss e.
func earliestNotice(e *history.Event) int64 {
	if e.Since != 0 {
		return e.Since
	}
	return e.At
}
