package promises

// This file checks the property lock-linearizability. It translates the grants and responses of a
// lock into values of type model.Hold. Package model then asks Porcupine, a linearizability
// checker, whether those holds can be put in a legal order. conflict.go writes the messages for the
// violations.

import (
	"cmp"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// lockLinearizability checks that a single, sequential lease lock could have given the responses
// that the clients of each lock received.
//
// Mutual exclusion is about the times in which clients consider themselves holders. This property
// is about the leases in the store. For example, the hold of a client ends when the client crashes,
// but its lease must keep others out until the promised ShortestLease is over.
//
// For a semaphore, the only check is that the unexpired leases never outnumber the permits.
func (x *checker) lockLinearizability(p *history.Params) verdict.Property {
	if why := whyUncheckable(p); why != "" {
		return notApplicable(why)
	}
	result := verdict.Property{Verdict: verdict.OK}
	answers := 0
	for _, l := range x.Locks {
		answers += len(l.Grants) + len(l.Attempts)
		// First check that the unexpired leases never outnumber the permits. Two grants to one client
		// may overlap, because they may be the same lease. But they must not overlap if the lock
		// promises NoRetake, which means that a client is never granted a lock that it already holds.
		result = worse(result, x.checkOverlap(l, x.unexpiredLeases(l, &p.Promises), !p.Promises.NoRetake))
		if p.Promises.Holders > 1 {
			continue
		}
		// Then check all responses, with their tokens and the holders that they name.
		m, holds := LeaseHolds(x.pass, l)
		conflict, err := model.Conflict(x.pass.Context, m, holds)
		switch {
		case err != nil:
			result = worse(result, undecided(l, err))
		case conflict != nil:
			return x.describeConflict(l, conflict, p)
		}
	}
	result.Detail = cmp.Or(result.Detail, "the responses to "+humanize.Counted(answers, "acquire")+" are linearizable")
	if result.Verdict == verdict.Violation {
		result.Detail = "by the promised leases, " + result.Detail
	}
	return result
}

// whyUncheckable returns the reason why lock-linearizability cannot be checked with the promises in
// p, or "" if it can be. The check needs a promise that some response could contradict.
// ShortestLease is such a promise for any lock. For a lock with one permit, Tokens and
// history.ReleaseProvesHeld are too.
func whyUncheckable(p *history.Params) string {
	switch promised := &p.Promises; {
	case promised.ShortestLease > 0:
	case promised.Holders > 1:
		return "not promised: a permit may expire at any time"
	case promised.Tokens, promised.Release == history.ReleaseProvesHeld:
	case promised.Release == history.ReleaseProvesGone && p.TTL > 0:
		return "cannot be checked without a shortest_lease or tokens"
	default:
		return "not promised: no shortest lease, no tokens, and a release proves nothing"
	}
	return ""
}

// unexpiredLeases returns the intervals in which the grants of l certainly kept other clients out.
// Each is a copy of a grant's first hold, with the end moved to the earliest time at which the
// lease can have ended in the store. It also tallies the grants whose end is uncertain.
//
// These intervals find violations that the holds of LeaseHolds miss. LeaseHolds lets a lease end as
// soon as its holder may have acquired the lock a second time. But other clients must stay out even
// then, because a second acquire does not free the lock.
func (x *checker) unexpiredLeases(l *index.Lock, p *history.Promises) (leases []*index.Hold) {
	for _, g := range l.Grants {
		h := g.Holds[0]
		end, _ := possibleEnds(g, p)
		if p.Holders > 1 {
			// In a semaphore, a permit counts as taken only until it may have expired, even if its
			// release later reports success.
			end.From = min(end.From, g.Expiry)
		}
		x.countDoubt(g, end.From, p)
		// The client may have acquired its own lease a second time, perhaps in shared mode. So make
		// up to two intervals. In the first, the client certainly had the lock in the mode of g.
		lease := *h
		lease.To = max(g.KeptMode, end.From)
		// In the second, the client was at least a reader, and so kept writers out.
		asReader := *h
		asReader.To = g.Kept
		asReader.Mode = history.Shared
		if lease.To >= lease.From {
			leases = append(leases, &lease)
		}
		if asReader.To > max(lease.To, lease.From) {
			leases = append(leases, &asReader)
		}
	}
	return leases
}

// countDoubt tallies g as exempt if the history leaves open when g ended, and tallies nothing
// otherwise. The argument "end" is the earliest time at which g may have ended.
func (x *checker) countDoubt(g *index.Grant, end time.Duration, p *history.Promises) {
	// The release leaves no doubt if it succeeded, or if none was made.
	released := g.Release.Succeeded() || g.Release.Phase() == history.PhaseInvalid
	switch {
	case g.Doubt != index.NotExempt:
		x.tally.Count(g.Doubt)
	case g.Release.Phase() == history.Fail && !g.ReleaseFailedInStore(p), max(end, g.Expiry) <= g.Acquire.To:
		// The release may have failed only because the lease had expired by the holder's clock, or
		// the lease may have expired before the acquire returned.
		x.tally.Count(index.ExemptMayHaveExpired)
	case !released:
		// The release is in doubt, or it failed. Even a failed release may have ended the grant:
		// its first request may have taken effect, and only a retry of that request failed.
		x.tally.Count(index.ExemptUnknownOutcome)
	}
}

// possibleEnds returns the interval in which the lease of g may have ended in the store. The result
// "gap" is a part of that interval that is ruled out. It is usually empty.
func possibleEnds(g *index.Grant, p *history.Promises) (end, gap model.Interval) {
	release := g.Release.From
	// Begin with the widest interval. It starts with the invoke of the release or with the earliest
	// possible expiry, whichever comes first. But it does not start before the last successful
	// renewal was sent (g.Extended), because that renewal shows that the lease still existed.
	from, to := max(g.Extended, min(release, g.Expiry)), index.Never
	// Narrow the interval by the result of the release.
	switch {
	case g.Merged:
		// The client may have acquired the same lease again as another grant. A response about one
		// grant may then be about the other, so the responses narrow nothing.
		return interval(max(g.Sent, min(g.Expiry, g.Retaken, release)), to), gap
	case g.Release.Succeeded() && g.Proof(p) == history.ReleaseProvesHeld:
		// The lock was held until the release, so the lease ended during that call.
		from, to = max(g.Release.From, g.Extended), g.Release.ReturnedAt()
	case g.Release.Succeeded() && g.Proof(p) == history.ReleaseProvesGone:
		// The lease was over when the release returned, but may have expired before.
		to = g.Release.ReturnedAt()
	case g.ReleaseFailedInStore(p) && g.Release.From > g.Acquire.To:
		// The store refused the release, because the lease was already over.
		to = g.Release.ReturnedAt()
	case g.Release.Result.NotApplied, g.Release.NotAfter() > 0 && g.Release.NotAfter() < from:
		// The release did not take effect, so the lease can only have expired. Either the history
		// says NotApplied, or the release could take effect only until NotAfter, and the lease is
		// known to have existed later than that.
		from = max(g.Extended, g.Expiry)
	case g.Release.NotAfter() > 0:
		// The release is in doubt. It took effect by NotAfter or never, so the lease cannot end
		// between that time and its expiry.
		gap = interval(g.Release.NotAfter(), g.Expiry)
	}
	if g.Refusal.From > g.Acquire.To {
		// g.Refusal is a renewal that the store refused, which shows that the lease was over. Ignore
		// a renewal that was invoked at the very instant of the grant, because it may have been
		// ordered before the grant.
		to = min(to, g.Refusal.To)
	}
	return interval(from, to), gap
}

func interval(from, to time.Duration) model.Interval {
	return model.Interval{From: from, To: to}
}

// LeaseHolds returns the model and the holds for the check of lock-linearizability on l. The lock
// must have a single permit. There is a hold for each grant. Some attempts get a hold too, such as
// a refused acquire that names the holder.
//
// The hold of l.Grants[i] has the ID i, and the hold of l.Attempts[i] has the ID len(l.Grants)+i.
func LeaseHolds(p *timeline.Pass, l *index.Lock) (model.Model, []*model.Hold) {
	var holds []*model.Hold
	asking := index.ClientIntervals{}  // when each client had an acquire in progress
	certain := index.ClientIntervals{} // when each client certainly had the lock
	for i, g := range l.Grants {
		h := &model.Hold{
			ID:         i,
			Client:     g.Client,
			Shared:     g.Mode == history.Shared,
			Token:      g.Rank,
			Reacquired: g.Reacquired,
		}
		h.Acquire = interval(g.Sent, g.Acquire.To)
		h.End, h.Gap = possibleEnds(g, &p.Promises)
		if h.End.From > h.Acquire.To {
			// The client certainly had the lock when its acquire returned, so let the hold start at
			// that instant. An earlier start need not be tried: it would make the hold longer, which
			// could only add conflicts.
			h.Acquire.From = h.Acquire.To
			certain.Of(g.Client).Add(g.Acquire.To, h.End.From)
		}
		asking.Of(g.Client).Add(g.Acquire.From, g.Acquire.To)
		holds = append(holds, h)
	}
	for _, t := range l.Attempts {
		if t.Op == history.OpAcquire {
			asking.Of(t.Client).Add(t.From, t.Finished)
		}
	}
	holds = append(holds, reports(p, l, asking, certain)...)
	return model.Lease{Tokens: p.Promises.Tokens}, holds
}

// reports returns the holds that stand for attempts of l. They are of two kinds:
//
//   - A model.Reported hold stands for a response that names a holder and could be wrong. It claims
//     that the named client had the lock during the call.
//   - A model.Indeterminate hold stands for an acquire in doubt that may explain such a response.
//     The acquire may or may not have taken effect.
//
// The last two arguments have, for each client, the intervals in which it had an acquire in
// progress, and the intervals in which it certainly had the lock.
func reports(p *timeline.Pass, l *index.Lock, asking, certain index.ClientIntervals) (holds []*model.Hold) {
	// For each client, the end of the last call that named the client as the holder.
	last := map[int]time.Duration{}
	for i, t := range l.Attempts {
		switch {
		case t.InDoubt() || t.Holder() < 0 || certain.Of(t.Holder()).Overlapping(t.From, t.To) > 0:
			// The call is in doubt, or its response names nobody, or names a client that did hold
			// the lock during the call. There is nothing to check.
		case asking.Of(t.Holder()).Overlapping(t.From, t.To) > 0:
			// The named client was acquiring the lock. It may have taken the lock without knowing,
			// and may have lost it again.
			p.Tally.Count(index.ExemptMayBeHeld)
		default:
			last[t.Holder()] = max(last[t.Holder()], t.To)
			holds = append(holds, &model.Hold{
				ID:      len(l.Grants) + i,
				Kind:    model.Reported,
				Client:  t.Holder(),
				Acquire: interval(t.From, t.To),
			})
		}
	}
	for i, t := range l.Attempts {
		if reported, ok := last[t.Client]; ok && t.InDoubt() && t.From <= reported {
			// t may have taken the lock, which would explain a later response that names its
			// client.
			holds = append(holds, &model.Hold{
				ID:      len(l.Grants) + i,
				Kind:    model.Indeterminate,
				Client:  t.Client,
				Shared:  t.Mode == history.Shared,
				Acquire: interval(t.From, min(cmp.Or(t.NotAfter(), reported), reported)),
				End:     interval(t.From, index.Never),
			})
		}
	}
	return holds
}
