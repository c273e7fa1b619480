package linearizability

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// notices collects the late loss notifications.
type notices struct {
	late          int
	worst, taker  *grant
	worstSize     int64
	worstDeadline int64
}

// lossNotice checks that a holder is notified within NoticeSlack after its lease expired locally
// or, if it has no local expiry, after another client acquired the lock. Pauses do not count. A
// holder that has released the lock, closed its client or crashed need not be notified.
//
//	expire         deadline
//	  |--slack-----|              running
//	  |--[ paused ]--slack-----|  paused in between
func (c *Checker) lossNotice(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	if !p.Promises.LossNotice {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: a holder may learn of its loss late, or never"}
	}
	if p.NoticeSlack == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "notice_slack not given"}
	}
	n := notices{}
	for i := range x.locks {
		grants := x.locks[i].grants
		var later, laterExclusive []*grant // the next one is last
		for k := len(grants) - 1; k >= 0; k-- {
			g := &x.grants[grants[k]]
			rivals := later
			switch {
			case p.Promises.Holders > 1:
				rivals = nil // they may hold other permits
			case g.mode == history.Shared:
				rivals = laterExclusive
			}
			if loss, taker := x.loss(g, g.successor(rivals, p.Promises.Tokens)); loss != unset {
				n.check(x, g, taker, loss, int64(p.NoticeSlack))
			}
			later = append(later, g)
			if g.mode == history.Exclusive {
				laterExclusive = append(laterExclusive, g)
			}
		}
	}
	if n.late == 0 {
		detail := fmt.Sprintf("losses reported in time: %d", x.tally[notExempt]+x.tally[exemptStalled])
		if open := x.tally[exemptRunEnded]; open > 0 {
			detail += fmt.Sprintf("; the run ended before %d more were due", open)
		}
		return verdict.Property{Verdict: verdict.OK, Detail: detail}
	}
	return n.violation(x)
}

// successor returns the last element of rivals, all of which returned after g, or nil. It skips
// those whose token and lease show that they held the lock before g and only responded late. Without
// tokens, that is a lease that had already ended when it was returned.
func (g *grant) successor(rivals []*grant, tokens bool) *grant {
	for _, r := range slices.Backward(rivals) {
		older := tokens && r.token != 0 && r.token < g.token || !tokens && r.token == 0 && r.neverValid()
		if !older || r.expiry > g.ok {
			return r
		}
	}
	return nil
}

// loss returns when g was lost, or unset if its holder need not be notified. That is its local
// expiry or, without one, the time of rival, the next conflicting grant.
func (x *index) loss(g, rival *grant) (at int64, taker *grant) {
	at = g.expire
	if at == unset && rival != nil {
		at, taker = rival.ok, rival
	}
	switch {
	case orNever(earliest(g.release, g.crash)) <= at:
	case taker != nil && taker.reacquired && taker.client == g.client:
		x.tally.count(exemptOwnLease)
	case taker != nil && orNever(g.tampered) <= at:
		x.tally.count(exemptTampered) // the holder learns of that when it renews
	default:
		return at, taker
	}
	return unset, nil
}

func (n *notices) check(x *index, g, taker *grant, loss, slack int64) {
	notified, early := earliest(g.lost, g.release, g.crash, g.closed), exemptClientLeft
	switch notified {
	case unset:
		notified, early = x.end, exemptRunEnded
	case g.lost:
		early = notExempt
	}
	deadline, missed := x.checkDeadline(g.client, loss, notified, slack, early)
	if !missed {
		return
	}
	n.late++
	size := notified - deadline
	if n.worst == nil || size > n.worstSize {
		n.worst, n.taker, n.worstSize, n.worstDeadline = g, taker, size, deadline
	}
}

func (n *notices) violation(x *index) verdict.Property {
	g := n.worst
	why := "its lease ended at " + humanize.Time(g.expire) + " by its own clock"
	if n.taker != nil {
		why = fmt.Sprintf("c%d acquired the lock at %s (grant %d)", n.taker.client, humanize.Time(n.taker.ok), n.taker.id)
	}
	notified := "was never told of its loss"
	if g.lost != unset {
		notified = fmt.Sprintf("was told of its loss at %s, %s late", humanize.Time(g.lost), humanize.Time(g.lost-n.worstDeadline))
	}
	detail := fmt.Sprintf("c%d held %s (grant %d) and %s: %s, notice was due by %s",
		g.client, x.locks[g.lock].name, g.id, notified, why, humanize.Time(n.worstDeadline))
	detail += countNote("worst", n.late)
	events := []int{int(g.okEvent)}
	if g.endEvent >= 0 {
		events = append(events, int(g.endEvent))
	}
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: x.locks[g.lock].name, At: n.worstDeadline,
		Count: n.late, Size: n.worstSize, Events: sortedUnique(events)}
}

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
func (c *Checker) leaseKept(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	switch {
	case x.minValidity == 0 && p.TTL == 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "ttl not given"}
	case x.minValidity == 0 && p.Promises.ShortestBelief > 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "cannot be checked without a shortest_lease"}
	case x.minValidity == 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: a lease may be lost at any time"}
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
		return verdict.Property{Verdict: verdict.OK, Detail: "no valid lease was reported lost in " + humanize.Counted(len(x.grants), "grant")}
	}
	g, e := &x.grants[first.grant], &x.h[first.at]
	end := first.extended + x.minValidity
	what := "reported lost"
	if e.Op == history.OpRenew {
		what = "refused a renewal"
	}
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) was %s at %s although nobody else had acquired the lock: extended at %s, it was valid until at least %s",
		g.client, e.Lock, g.id, what, humanize.Time(e.At), humanize.Time(first.extended), humanize.Time(end))
	detail += countNote("first", count)
	events := []int{int(g.okEvent), int(first.at)}
	if g.renewedEvent >= 0 && g.renewedEvent < first.at {
		events = append(events, int(g.renewedEvent))
	}
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: e.Lock, At: e.At, Count: count, Size: end - e.At, Events: sortedUnique(events)}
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

// endIsFinal checks that no lease becomes valid again for its holder after its end.
func (c *Checker) endIsFinal(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	if !p.Promises.EndIsFinal {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: a lease may become valid again after its end"}
	}
	for i := range x.grants {
		if g := &x.grants[i]; g.expire != unset || g.lost != unset {
			x.tally.count(notExempt)
		}
	}
	if len(x.resumed) == 0 {
		return verdict.Property{Verdict: verdict.OK, Detail: "no lease became valid again after its end"}
	}
	first := &x.resumed[0]
	g := &x.grants[first.grant]
	resumed := x.h[first.resumeEvent].At
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) ended at %s by its own clock, but became valid again at %s",
		g.client, x.locks[g.lock].name, g.id, humanize.Time(first.to), humanize.Time(resumed))
	detail += countNote("first", len(x.resumed))
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: x.locks[g.lock].name, At: resumed, Count: len(x.resumed),
		Size: resumed - first.to, Events: sortedUnique([]int{int(g.okEvent), int(first.endEvent), int(first.resumeEvent)})}
}
