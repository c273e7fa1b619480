package safety

// This file has rule 2, loss notification. A client that has lost the lock must be told so in
// time, a replica must stop working when its lease ends, and no loss is signaled after a release.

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

// lossSignaled checks that a holder gets the loss signal in time, if the lock has such a signal.
// The history does not show when a lease ends at the server, so the proof of a loss is that another
// client, the rival, was granted the lock.
func lossSignaled(p *timeline.Pass) {
	if !p.Profile.LossSignal || p.HasReplicas() {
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

// silentUntil returns the time until which the holder of h was left without a loss signal. That
// time is when the signal came, the holder released the lock or crashed, or the history ended. The
// deadline of the lease does not count, because the calling code may watch only the signal.
func silentUntil(p *timeline.Pass, h *index.Hold) time.Duration {
	g := h.Grant
	if h != g.LastHold() { // the lease became valid again, so g.Lost belongs to a later hold
		return min(h.To, p.End)
	}
	return min(max(h.To, min(g.Lost, g.GivenUp())), p.End)
}

// replaces reports whether rival, a hold that began after h, has taken the place of h.
func replaces(p *timeline.Pass, rival, h *index.Hold) bool {
	if rival.ExpiredWhenGranted() || !rival.Excludes(h) {
		return false
	}
	if p.Permits() == 1 {
		return true
	}
	// In a semaphore, the rival has replaced a hold only if all permits were taken when the rival's
	// hold began. Collect the holds of that moment.
	others := slices.DeleteFunc(slices.Clone(p.HoldsOf(h.Lock)), func(o *index.Hold) bool {
		return o.From > rival.From || o.To <= rival.From
	})
	// The history does not say which of those holds was replaced. Assume that h was, if the lock
	// renews its leases and a fault may have stopped the renewals of h.
	scope, _ := p.FaultScope(h.Client, rival.From)
	return scope == limits.ThisClient && p.Profile.Renewed && conflict(p, ExcusingModel(p), others, timeline.OwnEnd) != nil
}

// showsLossUntil returns the time until which the rival's hold proves that the holder of h does not
// have the lock. The result is Never if the proof does not end.
func showsLossUntil(p *timeline.Pass, rival, h *index.Hold) time.Duration {
	// The rival may have had the lock before h, and have learned of its grant late. In that case h
	// may never have lost the lock, so count only the time until the rival's hold ends.
	if p.MayPrecede(rival, h) {
		return rival.To
	}
	// The holder of h may have got the lock back through a reentry that returned after the rival's
	// hold had ended.
	for _, k := range h.Grant.CallsOf(history.OpReenter) {
		if k.Succeeded() && k.To > rival.To {
			return k.To
		}
	}
	return index.Never
}

// checkSilence checks an interval in which the holder of h had lost the lock, but had got no loss
// signal. The interval lasts from the start of the rival's hold until the given time. Two limits
// apply: one for the holder to stop believing that it has the lock, and one for the signal to come.
func checkSilence(p *timeline.Pass, h, rival *index.Hold, to time.Duration) {
	s := verdict.Symptom{Note: "has had no loss signal", Lock: h.Lock, Client: h.Client}
	from := rival.From

	// The time limit for ending the hold does not run while the client is paused. Nor does it run
	// during a reentry that began before the rival's hold.
	gaps := p.Pauses(h.Client)
	for _, k := range h.Grant.CallsOf(history.OpReenter) {
		if k.From <= from {
			gaps = append(gaps, k.Span)
		}
	}
	// The hold must end within p.Period, which is about one ttl. A network fault is no reason to
	// take longer, because a client needs only its own clock to see that its lease has run out.
	if end := min(h.To, to); p.Exceeds(from, end, p.Period, gaps...) {
		s.Kind = verdict.ToldLate
		s.At = end
		p.Report(s, []int{h.Began, h.Ended, rival.Began},
			"had no loss signal %s after another client was granted the lock", index.Text(end-from))
	}

	// Even if a deadline has ended the hold, the signal itself must come within p.LivenessTimeout,
	// which counts from when the faults have healed.
	if late, ok := p.Overdue(h.Client, index.Span{From: from, To: to}, p.LivenessTimeout); ok {
		s.Kind = verdict.NeverTold
		s.At = late.To
		p.Report(s, []int{h.Began, h.Ended, rival.Began},
			"got no loss signal within %s, though another client had been granted the lock", late.Text())
	}
}

// workEndsWithLease checks that no replica works after its lease has ended. Such work is wrong
// even if no other replica happens to work at the same time.
func workEndsWithLease(p *timeline.Pass) {
	for _, h := range p.AllHolds() {
		// Find the earliest time at which a lease ended while the replica went on working.
		ended := index.Never
		last := time.Duration(0) // the last unit of work that was done after that end
		reason := ""
		for _, at := range h.Units {
			end, why := leaseEnd(p, h.Client, at)
			if end <= ended && p.Exceeds(end, at, limits.WorkSlack) {
				ended = end
				last = at
				reason = why
			}
		}
		if ended == index.Never {
			continue
		}

		s := verdict.Symptom{Kind: verdict.LateWork, Client: h.Client, At: last}
		s.Note = "works without a lease for " + workTime(p.Running(max(ended, h.From), last, p.Pauses(h.Client)...))
		// The late work counts as a limitation if the replica could not have avoided it, such as
		// after a server fault. That excuse must have arisen by the time the lease ended.
		if p.Exempts(excuse(p, h) <= ended, index.ExemptMayHaveExpired) {
			s.Kind = verdict.StaleHolder
			s.Grade = verdict.GradeLimitation
			s.Lacks = lacksCancellation
		}
		events := []int{
			h.Began,
			p.LastEvent(h.Client, last, history.OpRequest, history.OpClaim),
			p.LastEvent(h.Client, last, history.OpWork),
		}
		p.Report(s, events, "still worked %s after %s", workTime(last-ended), reason)
	}
}

// leaseEnd returns the latest time at which a replica's lease can end, or Never if that is unknown.
// A lease is renewed only by a request, so leaseEnd judges by the replica's last request up to the
// given time. The second result describes the end, for use in a message.
func leaseEnd(p *timeline.Pass, client int, at time.Duration) (end time.Duration, reason string) {
	q := p.LastRequest(client, at)
	renewsVisibly := p.Profile.RenewEvery > 0 && p.Profile.RenewEvery.D() < p.TTL
	switch {
	case q.Op == history.OpClaim: // LastRequest returns an OpClaim only for a release
		return q.Time(), "it had released the lock"
	case q.TTL > 0: // the request states the length of its lease
		return q.Time() + q.TTL, "its lease had ended"
	case q.Op == history.OpRequest && renewsVisibly && p.Contract.Lease == history.Renewed:
		// At best the request was a renewal, so the lease ends at most one ttl later. That holds
		// only if the lock's renewals show up as requests (renewsVisibly).
		return q.Time() + p.TTL, "its lease had ended"
	}
	return index.Never, ""
}

// workTime formats a duration that was measured from units of work. It shows at least a
// millisecond, because units of work are not recorded more exactly than that.
func workTime(d time.Duration) string { return humanize.Duration(max(d, time.Millisecond)) }

// noLossAfterRelease checks that no loss signal follows a successful release, because the signal
// would tell the caller that its finished work may have been unprotected. The signal is allowed if
// the lease may really have ended before the release returned.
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
			"got the loss signal %s after its release had succeeded (grant %d)",
			index.Text(g.Lost-g.Release.ReturnedAt()), h.Grant.ID)
	}
}

// mayHaveEnded reports whether the lease of h may have ended by the given time without a bug in the
// lock: by an unavoidable expiry, a server fault, or the release of a thread that shares the lease.
func mayHaveEnded(p *timeline.Pass, h *index.Hold, at time.Duration) bool {
	return min(p.UnavoidableExpiry(h), p.ServerFault(h)) <= at || p.SharedWithThread(h)
}
