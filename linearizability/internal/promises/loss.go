package promises

// This file checks how a lease ends for its holder. The holder must be told of a loss in time (the
// property loss-notice), must not be told of a loss that has not happened (lease-kept), and must
// not see an ended lease become valid again (end-is-final).

import (
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// lossNotice checks that a holder is notified within NoticeSlack of the loss of its lease, when the
// lease expires by the holder's own clock. A loss by a takeover is a matter for rule 2, in package
// safety, whose limit this promise tightens. Time in which the holder is paused does not count:
//
//	loss        notice due
//	  |-NoticeSlack-|                       the holder is running
//	  |---[ paused ]----------|             the holder is paused in between
//
// A holder that has released the lock, closed its client or crashed need not be notified.
func (x *checker) lossNotice(p *history.Params) verdict.Property {
	if !p.Promises.LossNotice {
		return notApplicable("not promised: a holder may learn of its loss late, or never")
	}
	if p.NoticeSlack == 0 {
		return notApplicable("notice_slack not given")
	}
	for _, g := range x.Grants {
		x.checkNotice(g, p.NoticeSlack)
	}
	if *x.tally == (index.Tally{}) {
		return notApplicable("nothing happened that could have violated it")
	}
	return x.result(worst, "losses reported in time: %d", x.tally[index.NotExempt]+x.tally[index.ExemptStalled])
}

// checkNotice checks that the holder of g was notified in time, if its lease expired. The argument
// slack is the time limit.
func (x *checker) checkNotice(g *index.Grant, slack time.Duration) {
	loss := g.Expire
	if g.GivenUp() <= loss {
		// The lease never expired, or the holder had released it or crashed by then.
		return
	}
	// Find when the holder was notified, or else when it stopped needing a notice.
	notified := min(g.Lost, g.GivenUp(), g.Closed, x.End)
	// The variable "early" says how to tally the case if the time "notified" is within the time
	// limit. If the holder really got a notice then, the lock has passed a test. But if the holder,
	// for example, released the lock before a notice was due, nothing was tested, so the case is
	// exempt.
	early := index.ExemptCutShort
	if notified == g.Lost {
		early = index.NotExempt
	}
	due, missed := x.checkDeadline(g.Client, loss, notified, slack, early)
	if !missed {
		return
	}
	why := "its lease ended at " + index.Text(g.Expire) + " by its own clock"
	told := "was never told of its loss"
	lock := g.Lock.Name
	events := []int{g.Acquire.Ended, g.LastHold().Ended}
	if g.Lost != index.Never {
		told = fmt.Sprintf("was told of its loss at %s, %s late", index.Text(g.Lost), index.Text(g.Lost-due))
	}
	x.violate(lock, due, notified-due, events,
		"c%d held %s (grant %d) and %s: %s, notice was due by %s", g.Client, lock, g.ID, told, why, index.Text(due))
}

// leaseKept checks that no lease is reported lost, by a loss signal or a failed renewal, while it
// should still be valid. The store promises to keep a lease for ShortestLease, and the holder
// promises to trust it for ShortestHold. So the lease should be valid for the shorter of these
// times. That time counts from the last extension, which is the moment at which the holder sent its
// last successful acquire or renewal.
//
//	extension
//	    |======= promised to be valid =======|
//	                 ^ reported lost: wrong
//
// A report is exempt if something else may really have ended the lease; see lossExemption.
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

// checkLosses records a violation each time that g was reported lost too early, unless the report
// has an exemption. "valid" is how long the lease must last after its last extension. checkLosses
// returns the last exemption that it found, or NotExempt.
func (x *checker) checkLosses(g *index.Grant, valid time.Duration, p *history.Promises) (excuse index.Exemption) {
	for _, l := range g.Losses {
		e := &x.Events[l.Event]
		end := l.Extended + valid
		if e.Time() >= end {
			continue
		}
		if why := lossExemption(g, l, e.Time(), p); why != index.NotExempt {
			excuse = why
			continue
		}
		events := []int{g.Acquire.Ended, l.Event}
		what := "reported lost"
		if e.Op == history.OpRenew {
			what = "refused a renewal"
		}
		if g.Renewal.Ended < l.Event {
			events = append(events, g.Renewal.Ended)
		}
		x.violate(e.Lock, e.Time(), end-e.Time(), events,
			"c%d's lease of %s (grant %d) was %s at %s although nobody else had acquired the lock: "+
				"extended at %s, it was valid until at least %s",
			g.Client, e.Lock, g.ID, what, index.Text(e.Time()), index.Text(l.Extended), index.Text(end))
	}
	return excuse
}

// lossExemption looks for something that may really have ended the lease of g before the loss was
// reported, at the given time. It returns the matching exemption, or NotExempt if there is none. It
// does not judge whether the lock was right to end the lease; other properties do that.
func lossExemption(g *index.Grant, loss index.Loss, at time.Duration, p *history.Promises) index.Exemption {
	l := g.Lock
	switch {
	case l.NextTamper(g.Sent) <= at:
		return index.ExemptTampered
	case min(g.Expiry, g.Retaken) <= at:
		// The promised lease was not over yet, and there was no tampering. So g.Expiry, like g.Retaken,
		// can be this early only because of another call of the same client. Such a call may have ended
		// the lease. For example, c0 acquires the lock twice, and the store treats both grants as one
		// lease. When c0 releases the first grant, the second is lost too.
		return index.ExemptOwnLease
	}
	// The store may have replaced g with a grant that cannot share the lock with g. Look at the
	// grants whose acquire returned between the last extension of g and the report of the loss.
	for _, other := range l.Grants[l.GrantsBefore(loss.Extended):l.GrantsBefore(at+1)] {
		// The other grant cannot have replaced g if the store made it before g. That order counts as
		// certain only if the other grant has a lower token, and its acquire also returned earlier.
		lower := p.Tokens && other.Token != 0 && other.Token < g.Token
		earlier := lower && other.Acquire.To < g.Acquire.To
		if other != g && !earlier && g.Mode.Excludes(other.Mode) {
			return index.ExemptMayBeHeld
		}
	}
	// An acquire in doubt may have replaced g, if it can have taken effect since the last
	// extension.
	for _, t := range l.Attempts {
		if t.Revived {
			// A revived attempt cannot have replaced g. Its delayed request can only write its own
			// client's key to the store again, and leaves the lease of g as it is.
			continue
		}
		if t.InDoubt() && t.From <= at && t.AppliedBy() >= loss.Extended {
			return index.ExemptUnknownOutcome
		}
	}
	return index.NotExempt
}

// endIsFinal checks that a lease that has ended for its holder, by an expiry or a loss signal,
// never becomes valid again. Every hold of a grant after the first is a violation.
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
			how := "by its own clock"
			if ended.EndOp == history.OpLost {
				how = "with a loss signal"
			}
			x.violate(h.Lock, h.From, h.From-ended.To, []int{g.Acquire.Ended, ended.Ended, h.Began},
				"c%d's lease of %s (grant %d) ended at %s %s, but became valid again at %s",
				h.Client, h.Lock, g.ID, index.Text(ended.To), how, index.Text(h.From))
		}
	}
	return x.result(first, "no lease became valid again after its end")
}
