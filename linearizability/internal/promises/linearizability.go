package promises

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

// lockLinearizability asks porcupine whether a single, sequential lease lock could have given the responses
// of each lock. Unlike mutual exclusion, it counts the lease of a holder that has crashed or given up. For
// a semaphore it asks only whether the unexpired leases fit the permits.
func (x *checker) lockLinearizability(p *history.Params) verdict.Property {
	if why := whyUncheckable(p); why != "" {
		return notApplicable(why)
	}
	result, answers := verdict.Property{Verdict: verdict.OK}, 0
	for _, l := range x.Locks {
		answers += len(l.Grants) + len(l.Attempts)
		result = worse(result, x.checkOverlap(l, x.unexpiredLeases(l, &p.Promises), !p.Promises.NoRetake))
		if p.Promises.Holders > 1 {
			continue
		}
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

// whyUncheckable returns the reason why no response of the lock could be wrong, or "".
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

// unexpiredLeases returns the intervals in which the grants of a lock certainly had it. The lease model lets
// a lease end when its client asks for it again. That does not free the lock, which these intervals show.
func (x *checker) unexpiredLeases(l *index.Lock, p *history.Promises) (leases []*index.Hold) {
	for _, g := range l.Grants {
		h := g.Holds[0]
		end, _ := possibleEnds(g, p)
		if p.Holders > 1 {
			end.From = min(end.From, g.Expiry)
		}
		x.countDoubt(g, end.From, p)
		lease, asReader := *h, *h
		lease.To = max(g.KeptMode, end.From)
		asReader.To, asReader.Mode = g.Kept, history.Shared
		if lease.To >= lease.From {
			leases = append(leases, &lease)
		}
		if asReader.To > max(lease.To, lease.From) {
			leases = append(leases, &asReader)
		}
	}
	return leases
}

// countDoubt tallies why g may have ended at a time before its release.
func (x *checker) countDoubt(g *index.Grant, end time.Duration, p *history.Promises) {
	released := g.Release.Succeeded() || g.Release.Phase() == history.PhaseInvalid
	switch {
	case g.Doubt != index.NotExempt:
		x.tally.Count(g.Doubt)
	case g.Release.Phase() == history.Fail && !g.ReleaseFailedInStore(p), max(end, g.Expiry) <= g.Acquire.To:
		x.tally.Count(index.ExemptMayHaveExpired)
	case !released: // even a release that failed may have ended the grant with an earlier attempt
		x.tally.Count(index.ExemptUnknownOutcome)
	}
}

// possibleEnds returns when the lease of g may have ended, apart from a gap. A successful release must be the
// end, if it proves that the lock was held. Otherwise the lease may expire, or end by a release whose outcome is unknown.
// A lost grant never comes back, so it was held up to its last successful renewal.
func possibleEnds(g *index.Grant, p *history.Promises) (end, gap model.Interval) {
	release := g.Release.From
	from, to := max(g.Extended, min(release, g.Expiry)), index.Never
	switch {
	case g.Merged: // its client may hold the lock through another grant, and a response about one may apply to both
		return interval(max(g.Sent, min(g.Expiry, g.Retaken, release)), to), gap
	case g.Release.Succeeded() && g.Proof(p) == history.ReleaseProvesHeld:
		from, to = max(g.Release.From, g.Extended), g.Release.ReturnedAt()
	case g.Release.Succeeded() && g.Proof(p) == history.ReleaseProvesGone:
		to = g.Release.ReturnedAt()
	case g.ReleaseFailedInStore(p) && g.Release.From > g.Acquire.To:
		to = g.Release.ReturnedAt()
	case g.Release.Result.NotApplied, g.Release.NotAfter() > 0 && g.Release.NotAfter() < from: // the release did not take effect
		from = max(g.Extended, g.Expiry)
	case g.Release.NotAfter() > 0:
		gap = interval(g.Release.NotAfter(), g.Expiry)
	}
	if g.Refusal.From > g.Acquire.To { // a call at the instant of the grant may precede it
		to = min(to, g.Refusal.To)
	}
	return interval(from, to), gap
}

func interval(from, to time.Duration) model.Interval {
	return model.Interval{From: from, To: to}
}

// LeaseHolds returns the model and the holds by which lock-linearizability checks a lock with one permit. The
// IDs of the holds count the lock's grants, and then its attempts.
func LeaseHolds(p *timeline.Pass, l *index.Lock) (model.Model, []*model.Hold) {
	var holds []*model.Hold
	asking, certain := index.ClientIntervals{}, index.ClientIntervals{}
	for i, g := range l.Grants {
		h := &model.Hold{ID: i, Client: g.Client, Shared: g.Mode == history.Shared, Token: g.Rank, Reacquired: g.Reacquired}
		h.Acquire = interval(g.Sent, g.Acquire.To)
		h.End, h.Gap = possibleEnds(g, &p.Promises)
		if h.End.From > h.Acquire.To { // it has the lock then, so an earlier start cannot help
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

// reports returns the responses that name a holder and could be wrong, and the indeterminate acquires that may
// explain them. A client that is asking may have taken the lock without knowing, and may have lost it again.
func reports(p *timeline.Pass, l *index.Lock, asking, certain index.ClientIntervals) (holds []*model.Hold) {
	last := map[int]time.Duration{} // when each client was last reported
	for i, t := range l.Attempts {
		switch {
		case t.InDoubt() || t.Holder() < 0 || certain.Of(t.Holder()).Overlapping(t.From, t.To) > 0:
		case asking.Of(t.Holder()).Overlapping(t.From, t.To) > 0:
			p.Tally.Count(index.ExemptMayBeHeld)
		default:
			last[t.Holder()] = max(last[t.Holder()], t.To)
			holds = append(holds, &model.Hold{ID: len(l.Grants) + i, Kind: model.Reported, Client: t.Holder(), Acquire: interval(t.From, t.To)})
		}
	}
	for i, t := range l.Attempts {
		if reported, ok := last[t.Client]; ok && t.InDoubt() && t.From <= reported {
			holds = append(holds, &model.Hold{
				ID: len(l.Grants) + i, Kind: model.Indeterminate, Client: t.Client, Shared: t.Mode == history.Shared,
				Acquire: interval(t.From, min(cmp.Or(t.NotAfter(), reported), reported)), End: interval(t.From, index.Never),
			})
		}
	}
	return holds
}
