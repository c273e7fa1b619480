package promises

// This file checks the property lock-linearizability. It translates the grants and responses of a
// lock into values of type model.Hold. Package model then asks Porcupine, a linearizability
// checker, whether those holds can be put in a legal order. conflict.go writes the messages for the
// violations.

import (
	"cmp"
	"slices"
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
func lockLinearizability(p *timeline.Pass) {
	// The check needs a promise that some response could contradict.
	if promised := &p.Promises; promised.ShortestLease == 0 && !promised.Tokens && promised.Release != history.ReleaseProvesHeld {
		p.Skip("cannot be checked without a shortest_lease or tokens")
		return
	}
	answers := 0
	for _, l := range p.Index.Locks {
		answers += len(l.Grants) + len(l.Attempts)
		// First check that the unexpired leases never outnumber the permits. Then check all responses,
		// with their tokens and the holders that they name, which explains a violation better.
		s := checkLeases(p, l)
		if p.Permits() == 1 {
			if responses := checkResponses(p, l); s == nil || responses != nil && responses.Violates() {
				s = responses
			}
		}
		if s != nil {
			p.Symptoms = append(p.Symptoms, *s)
		}
	}
	p.Held("the responses to %s are linearizable", humanize.Counted(answers, "acquire"))
}

// checkLeases returns a symptom if the unexpired leases of l outnumber its permits, and otherwise nil. If an
// overlap has an excuse, checkLeases reports it, leaves out its first lease, and checks the others again.
//
// Two grants to one client may overlap, because a client that acquires a lock that it already holds may be
// given its existing lease again. They must not if the lock promises NoRetake.
func checkLeases(p *timeline.Pass, l *index.Lock) *verdict.Symptom {
	leases := unexpiredLeases(p, l)
	s := p.FindOverlap(l, leases, !p.Promises.NoRetake)
	tally := p.Tally
	for s != nil && !s.Undecided {
		s.Detail = "by the promised leases, " + s.Detail
		if !excuse(p, s, s.At) {
			break
		}
		p.Symptoms = append(p.Symptoms, *s)
		leases = slices.DeleteFunc(leases, func(h *index.Hold) bool { return h.Began == s.Events[0] })
		s = p.FindOverlap(l, leases, !p.Promises.NoRetake)
	}
	p.Tally = tally // count each case only once
	return s
}

// checkResponses returns a symptom unless the responses about l, which must have one permit, are
// linearizable. If a conflict has an excuse, checkResponses reports it, leaves out one of its holds, and
// checks the others again.
func checkResponses(p *timeline.Pass, l *index.Lock) *verdict.Symptom {
	m, holds := LeaseHolds(p, l)
	for {
		conflict, err := model.Conflict(p.Context, m, holds)
		switch {
		case err != nil:
			return timeline.Undecided(l, err)
		case conflict == nil:
			return nil
		}
		s := describeConflict(p, l, conflict)
		failed := s.At
		if len(conflict) == 1 {
			// s is dated at the grant, but the responses about one grant conflict only with the last of them.
			failed = p.Index.Events[slices.Max(s.Events)].Time()
		}
		if !excuse(p, &s, failed) {
			return &s
		}
		p.Symptoms = append(p.Symptoms, s)
		// Leave out the earliest hold. If it is a grant, also leave out the responses that may have named
		// its client because of that grant. They would otherwise seem wrong.
		earliest := *conflict[len(conflict)-1]
		holds = slices.DeleteFunc(holds, func(h *model.Hold) bool {
			during := earliest.Acquire.From <= h.Acquire.To && h.Acquire.From <= earliest.End.To
			names := h.Kind == model.Reported && h.Client == earliest.Client
			return h.ID == earliest.ID || earliest.Kind == model.Granted && names && during
		})
	}
}

// unexpiredLeases returns the intervals in which the grants of l certainly kept other clients out.
// Each is a copy of a grant's first hold, with the end moved to the earliest time at which the
// lease can have ended in the store. It also tallies the grants whose end is uncertain.
//
// These intervals find violations that the holds of LeaseHolds miss. For example, c0 is granted the
// lock, and acquires it again without releasing it. LeaseHolds lets the first grant end as soon as
// the second acquire was sent, so a grant to c1 during that call would look legal. But c0 has had
// the lock throughout, so the interval returned here continues through that call.
func unexpiredLeases(p *timeline.Pass, l *index.Lock) (leases []*index.Hold) {
	for _, g := range l.Grants {
		h := g.Holds[0]
		end, _ := possibleEnds(g, &p.Promises)
		if p.Permits() > 1 {
			// possibleEnds may take a successful release as proof that the lease lasted until then. For a
			// semaphore, do not rely on that. Favor the lock, and count a permit as taken only until it
			// may have expired.
			end.From = min(end.From, g.Expiry)
		}
		countDoubt(p, g, end.From)
		// The client may have acquired the lock again while it held g. If it did so in shared mode, it
		// may have turned from a writer into a reader. So make up to two intervals. In the first, the
		// client certainly had the lock in the mode of g.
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
// otherwise. The end parameter is the earliest time at which g may have ended.
func countDoubt(p *timeline.Pass, g *index.Grant, end time.Duration) {
	// released is true if the release leaves no doubt: it succeeded, or none was made
	// (PhaseInvalid).
	released := g.Release.Succeeded() || g.Release.Phase() == history.PhaseInvalid
	switch {
	case g.Doubt != index.NotExempt:
		p.Tally.Count(g.Doubt)
	case g.Release.Phase() == history.Fail && !g.ReleaseFailedInStore(&p.Promises), max(end, g.Expiry) <= g.Acquire.To:
		// The lease may have expired at an unknown time. In the first condition, the release failed,
		// but so late that the lease may have been over by the holder's clock. In the second, the lease
		// may have expired even before the acquire returned.
		p.Tally.Count(index.ExemptMayHaveExpired)
	case !released:
		// The release is in doubt, or it failed. Even a failed release may have ended the grant:
		// its first request may have taken effect, and only a retry of that request failed.
		p.Tally.Count(index.ExemptUnknownOutcome)
	}
}

// possibleEnds returns the interval in which the lease of g may have ended in the store. The result
// "gap" is a part of that interval that is ruled out. It is usually empty.
func possibleEnds(g *index.Grant, p *history.Promises) (end, gap model.Interval) {
	release := g.Release.From
	// Begin with the widest interval. It starts at the invoke of the release or at the earliest
	// possible expiry (g.Expiry), whichever came first. But the lease cannot have ended before its
	// acquire or its last successful renewal was sent (g.Extended), because the lease existed when
	// the store handled that request.
	from, to := max(g.Extended, min(release, g.Expiry)), index.Never
	// Narrow the interval by the result of the release.
	switch {
	case g.Merged:
		// The client may have acquired the lock again, at the time g.Retaken, while it still had g.
		// Both grants may then be one lease in the store. A renewal or release of g may succeed or fail
		// because of the second grant, so its result does not show when g ended.
		return interval(max(g.Sent, min(g.Expiry, g.Retaken, release)), to), gap
	case g.Release.Succeeded() && g.Proof(p) == history.ReleaseProvesHeld:
		// For this grant, a successful release proves that the client held the lock until then. So the
		// lease ended during that call.
		from, to = max(g.Release.From, g.Extended), g.Release.ReturnedAt()
	case g.Release.Succeeded() && g.Proof(p) == history.ReleaseProvesGone:
		// For this grant, a successful release proves only that the lease was over when the release
		// returned. The lease may have expired earlier.
		to = g.Release.ReturnedAt()
	case g.ReleaseFailedInStore(p) && g.Release.From > g.Acquire.To:
		// The store refused the release, because the lease was already over.
		to = g.Release.ReturnedAt()
	case g.Release.Result.NotApplied, g.Release.NotAfter() > 0 && g.Release.NotAfter() < from:
		// The release did not take effect, so the lease can only have ended by expiring. There are two
		// ways to know that. The history may say so (NotApplied). Or the release could take effect only
		// until the time NotAfter, and the lease is known to have existed later than that.
		from = max(g.Extended, g.Expiry)
	case g.Release.NotAfter() > 0:
		// The release is in doubt. It took effect by NotAfter or never, so the lease cannot end
		// between that time and its expiry.
		gap = interval(g.Release.NotAfter(), g.Expiry)
	}
	if g.Refusal.From > g.Acquire.To {
		// g.Refusal is a renewal that the store refused, so the lease was over when that call returned.
		// The condition leaves out a renewal that was invoked at the very instant at which the acquire
		// returned. Equal times do not show which came first, so that renewal may have been refused
		// because the lease did not exist yet.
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
// The asking parameter has, for each client, the intervals in which the client had an acquire in
// progress. The parameter certain has the intervals in which it certainly had the lock.
func reports(p *timeline.Pass, l *index.Lock, asking, certain index.ClientIntervals) (holds []*model.Hold) {
	// For each client, the end of the last model.Reported hold that names the client.
	last := map[int]time.Duration{}
	for i, t := range l.Attempts {
		switch {
		case t.InDoubt() || t.Holder() < 0 || certain.Of(t.Holder()).Overlapping(t.From, t.To) > 0:
			// The call is in doubt, or its response names nobody, or names a client that did hold
			// the lock during the call. There is nothing to check.
		case asking.Of(t.Holder()).Overlapping(t.From, t.To) > 0:
			// The named client had an acquire in progress. That acquire may have taken the lock for a
			// while without the client's knowledge, so the response may be right.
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
			// The acquire t is in doubt, so it may have taken the lock. That would explain a response
			// that names the client of t as the holder.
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
