package safety

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var notificationRules = []timeline.Rule{
	{Property: verdict.LossNotice, Check: lossSignaled},
	{Property: verdict.MutualExclusion, Check: workEndsWithLease},
	{Property: verdict.LeaseKept, Check: noLossAfterRelease, AnyRun: true},
}

// lossSignaled checks that the holder of a lock with a loss signal learns that another client has taken over.
func lossSignaled(p *timeline.Pass) {
	if !p.Profile.LossSignal || p.IsApplication() {
		return
	}
	for _, h := range p.AllHolds() {
		silent := silentUntil(p, h)
		for _, rival := range h.Later() {
			if rival.From >= silent {
				break
			}
			if replaces(p, rival, h) {
				checkSilence(p, h, rival, min(silent, showsLossUntil(p, rival, h)))
			}
		}
	}
}

// silentUntil returns until when the holder of h had no loss signal. A deadline does not replace the signal, since
// an application may listen to either.
func silentUntil(p *timeline.Pass, h *index.Hold) time.Duration {
	g := h.Grant
	if h != g.LastHold() {
		return min(h.To, p.End)
	}
	return min(max(h.To, min(g.Lost, g.GivenUp())), p.End)
}

// replaces reports whether a later hold may have taken the place of h. In a semaphore it must have
// found all permits taken, and h must have had a fault that cost it its lease.
func replaces(p *timeline.Pass, rival, h *index.Hold) bool {
	if rival.ExpiredWhenGranted() || !rival.Excludes(h) {
		return false
	}
	if p.Permits() == 1 {
		return true
	}
	others := slices.DeleteFunc(slices.Clone(p.HoldsOf(h.Lock)), func(o *index.Hold) bool { return o.From > rival.From || o.To <= rival.From })
	scope, _ := p.FaultScope(h.Client, rival.From)
	return scope == limits.ThisClient && p.Profile.Renewed && conflict(p, ExcusingModel(p), others, timeline.OwnEnd) != nil
}

// showsLossUntil returns until when rival shows that h has lost the lock. That ends when h reenters
// after it. If rival may itself be the stale one of the two, it ends with rival.
func showsLossUntil(p *timeline.Pass, rival, h *index.Hold) time.Duration {
	if p.MayPrecede(rival, h) {
		return rival.To
	}
	for _, k := range h.Grant.CallsOf(history.OpReenter) {
		if k.Succeeded() && k.To > rival.To {
			return k.To
		}
	}
	return index.Never
}

// checkSilence checks the time in which h had lost the lock and had no signal. The hold must end within a
// lease, which needs a clock and no server. Only a pause keeps the holder from that, or a reentry for which it
// already waits. The signal itself is due once the faults have healed.
func checkSilence(p *timeline.Pass, h, rival *index.Hold, to time.Duration) {
	s := verdict.Symptom{Note: "has had no loss signal", Lock: h.Lock, Client: h.Client}
	from, gaps := rival.From, p.Pauses(h.Client)
	for _, k := range h.Grant.CallsOf(history.OpReenter) {
		if k.From <= from {
			gaps = append(gaps, k.Span)
		}
	}
	if end := min(h.To, to); p.Exceeds(from, end, p.Period, gaps...) {
		s.Kind, s.At = verdict.ToldLate, end
		p.Report(s, []int{h.Began, h.Ended, rival.Began},
			"had no loss signal %s after another client was granted the lock", index.Text(end-from))
	}
	if late, ok := p.Overdue(h.Client, index.Span{From: from, To: to}, p.LivenessTimeout); ok {
		s.Kind, s.At = verdict.NeverTold, late.To
		p.Report(s, []int{h.Began, h.Ended, rival.Began},
			"got no loss signal within %s, though another client had been granted the lock", late.Text())
	}
}

// workEndsWithLease checks that no replica works after its lease has ended, whether or not another works then.
func workEndsWithLease(p *timeline.Pass) {
	for _, h := range p.AllHolds() {
		ended, last, reason := index.Never, time.Duration(0), ""
		for _, at := range h.Units {
			end, why := leaseEnd(p, h.Client, at)
			if end <= ended && p.Exceeds(end, at, limits.WorkSlack) {
				ended, last, reason = end, at, why
			}
		}
		if ended == index.Never {
			continue
		}
		s := verdict.Symptom{Kind: verdict.LateWork, Client: h.Client, At: last}
		s.Note = "works without a lease for " + workTime(p.Running(max(ended, h.From), last, p.Pauses(h.Client)...))
		if p.Exempts(excuse(p, h) <= ended, index.ExemptMayHaveExpired) {
			s.Kind, s.Grade, s.Lacks = verdict.StaleHolder, verdict.GradeLimitation, lacksCancellation
		}
		p.Report(s, []int{h.Began, p.LastEvent(h.Client, last, history.OpRequest, history.OpClaim), p.LastEvent(h.Client, last, history.OpWork)},
			"still worked %s after %s", workTime(last-ended), reason)
	}
}

// leaseEnd returns when the lease that a replica may have had at a time ends, or Never if that is unknown. Its last
// request may have renewed it, by the lease that it states or else by the declared one, unless it was a release.
func leaseEnd(p *timeline.Pass, client int, at time.Duration) (end time.Duration, reason string) {
	q := p.LastRequest(client, at)
	renewsVisibly := p.Profile.RenewEvery > 0 && p.Profile.RenewEvery.D() < p.TTL
	switch {
	case q.Op == history.OpClaim:
		return q.Time(), "it had released the lock"
	case q.TTL > 0:
		return q.Time() + q.TTL, "its lease had ended"
	case q.Op == history.OpRequest && renewsVisibly && p.Contract.Lease == history.Renewed:
		return q.Time() + p.TTL, "its lease had ended"
	}
	return index.Never, ""
}

// workTime formats a time between units of work, which are recorded to about a millisecond.
func workTime(d time.Duration) string { return humanize.Duration(max(d, time.Millisecond)) }

// noLossAfterRelease checks that the loss signal does not follow a successful release. It may, if the lease
// had been lost before, or if another thread that shares it may have ended it.
func noLossAfterRelease(p *timeline.Pass) {
	for _, g := range p.Index.Grants {
		h := g.LastHold()
		released := h.EndOp == history.OpRelease && g.Release.Succeeded()
		if !released || g.Lost == index.Never || g.Lost <= g.Release.To {
			continue
		}
		if p.Exempts(mayHaveEnded(p, h, g.Release.ReturnedAt()), index.ExemptMayHaveExpired) {
			continue
		}
		s := verdict.Symptom{Kind: verdict.LostAfterRelease, Note: "after its release", Lock: h.Lock, Client: h.Client, At: g.Lost}
		p.Report(s, []int{h.Began, h.Ended, g.LostEvent},
			"got the loss signal %s after its release had succeeded (grant %d)", index.Text(g.Lost-g.Release.ReturnedAt()), h.Grant.ID)
	}
}

// mayHaveEnded reports whether something other than its release may have ended the lease of h by a time.
func mayHaveEnded(p *timeline.Pass, h *index.Hold, at time.Duration) bool {
	return min(p.UnavoidableExpiry(h), p.ServerFault(h)) <= at || p.SharedWithThread(h)
}
