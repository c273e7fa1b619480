package safety

// This file has rule 2, loss notification. A client that has lost the lock must be told so in
// time, a replica must stop working when its lease ends, and no loss is signaled after a release.

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var notificationRules = []timeline.Rule{
	{Property: verdict.LossNotification, Check: lossNoticed, Promise: verdict.LateNotice},
	{Property: verdict.LossNotification, Check: validAnswers, Promise: verdict.WrongValidity},
	{Property: verdict.LossNotification, Check: lossSignaled},
	{Property: verdict.LossNotification, Check: noStaleAnswer},
	{Property: verdict.LossNotification, Check: noStaleRenewal},
	{Property: verdict.LossNotification, Check: noLossAfterRelease},
	{Property: verdict.MutualExclusion, Check: workEndsWithLease},
}

// lossSignaled checks that a holder gets the loss signal in time, if the lock has such a signal.
// The history does not show when a lease ends at the server, so the proof of a loss is that another
// client, the rival, was granted the lock.
func lossSignaled(p *timeline.Pass) {
	if !p.Profile.LossSignal || p.HasReplicas() {
		return
	}
	for _, h := range p.AllHolds() {
		// A holder that has asked for a lease that runs out needs no signal to know that.
		if unrenewed(p, h) {
			continue
		}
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

// silentUntil returns the time until which the holder of h was left without a loss signal. The
// silence ends when the signal comes, when the holder releases the lock, is closed or crashes, or when
// the history ends. It does not end at the lease's deadline, because the code that uses the lock may
// ignore the deadline and watch only the signal.
func silentUntil(p *timeline.Pass, h *index.Hold) time.Duration {
	g := h.Grant
	if h != g.LastHold() {
		// After h ended, the client considered its lease valid again, which began another hold of the
		// same grant. Any loss signal in g.Lost belongs to a later hold, so count the silence only
		// until the end of h.
		return min(h.To, p.End)
	}
	return min(max(h.To, min(g.Lost, g.GivenUp(), g.Closed)), p.End)
}

// replaces reports whether rival, a hold that began after h, has taken the place of h.
func replaces(p *timeline.Pass, rival, h *index.Hold) bool {
	if rival.ExpiredWhenGranted() || !rival.Excludes(h) {
		return false
	}
	if p.Permits() == 1 {
		return true
	}
	// In a semaphore, the rival may have taken a free permit. It has replaced a hold only if no
	// permit was free. So collect the holds that existed when the rival's hold began, including the
	// rival's own. The call of the function conflict below tells whether they need more permits than
	// there are.
	others := slices.DeleteFunc(slices.Collect(p.HoldsByTime(h.Lock).During(rival.From, rival.From)), func(o *index.Hold) bool {
		return o.From > rival.From || o.To <= rival.From
	})
	// If they do, some holder has lost its permit, but the history does not say which. Assume that it
	// was the holder of h if the lock renews its leases, and a fault has hit that holder but none of
	// the others. The fault may have stopped its renewals.
	hit := func(o *index.Hold) bool { return len(faultsOf(p, o, rival.From)) > 0 }
	alone := hit(h) && !slices.ContainsFunc(others, func(o *index.Hold) bool { return o.Client != h.Client && hit(o) })
	return alone && p.Profile.Renewed && conflict(p, ExcusingModel(p), others, timeline.OwnEnd) != nil
}

// showsLossUntil returns the time until which the rival's hold proves that the holder of h does not
// have the lock. The result is Never if the proof does not end.
func showsLossUntil(p *timeline.Pass, rival, h *index.Hold) time.Duration {
	// The rival may really have had the lock before h. For example, the server grants the lock to c1,
	// the rival, but the reply is delayed. c1's lease expires, c0 acquires the lock and begins h, and
	// only then does c1 get its reply. c0 has lost nothing, and is owed no signal. So in such a case,
	// count c0 as being without the lock only for as long as c1 believes that it has the lock.
	if p.MayPrecede(rival, h) {
		return rival.To
	}
	// A reentry may take a new lease. For example, c0 loses the lock to c1, and c1 releases it. Then
	// a reentry of c0 succeeds. c0 may now have the lock again, so the proof ends when the reentry
	// returns.
	for _, k := range h.Grant.CallsOf(history.OpReenter) {
		if k.Succeeded() && k.To > rival.To {
			return k.To
		}
	}
	return index.Never
}

// checkSilence checks an interval in which the holder of h had lost the lock, but had got no loss
// signal. The interval lasts from the start of the rival's hold until the time given by the
// parameter "to". Two limits apply: one for the holder to stop believing that it has the lock, and
// one for the signal to come.
func checkSilence(p *timeline.Pass, h, rival *index.Hold, to time.Duration) {
	s := verdict.Symptom{Note: "has had no loss signal", Lock: h.Lock, Client: h.Client}
	from := rival.From

	// Collect the times that do not count toward the first limit. A paused client cannot notice
	// anything, so its pauses do not count. Nor does a reentry that began before the rival's hold,
	// because that call may have to wait for the rival. Until it returns, the caller cannot ask
	// whether its lease is still valid.
	gaps := p.Pauses(h.Client)
	if p.MayPrecede(rival, h) {
		// The rival may be the client that has lost the lock, and cannot notice that while it is paused.
		gaps = append(gaps, p.Pauses(rival.Client)...)
	}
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

	// Even if a deadline has ended the hold, the signal itself must come within p.LivenessTimeout.
	// Overdue starts that timeout only once the faults have healed.
	if late, ok := p.Overdue(h.Client, index.Span{From: from, To: to}, p.LivenessTimeout); ok {
		s.Kind = verdict.NeverTold
		s.At = late.To
		p.Report(s, []int{h.Began, h.Ended, rival.Began},
			"got no loss signal within %s, though another client had been granted the lock", late.Text())
	}
}

// lossNoticed checks the tighter limit of a lock that promises LossNotice: a holder gets the loss signal
// within NoticeSlack of the loss. Time in which the holder is paused does not count:
//
//	loss        notice due
//	  |-NoticeSlack-|                       the holder is running
//	  |---[ paused ]----------|             the holder is paused in between
func lossNoticed(p *timeline.Pass) {
	switch {
	case !p.Promises.LossNotice || p.HasReplicas():
		return
	case p.NoticeSlack == 0:
		p.Skip("notice_slack not given")
		return
	}
	for _, h := range p.AllHolds() {
		g := h.Grant
		loss, rival := provenLoss(p, h)
		if loss == index.Never {
			continue
		}
		// If the holder has released the lock before a notice was due, for example, nothing was tested.
		silent, early := silentUntil(p, h), index.ExemptCutShort
		if silent == g.Lost {
			early = index.NotExempt
		}
		due, missed := p.Misses(h.Client, loss, silent, p.NoticeSlack, early)
		if !missed {
			continue
		}
		told := "was never told of its loss"
		if g.Lost != index.Never {
			told = fmt.Sprintf("was told of its loss at %s, %s late", index.Text(g.Lost), index.Text(g.Lost-due))
		}
		why := "its lease ended at " + index.Text(loss) + " by its own clock"
		events := []int{g.Acquire.Ended, h.Ended}
		if rival != nil {
			why = fmt.Sprintf("c%d acquired the lock at %s (grant %d)", rival.Client, index.Text(loss), rival.Grant.ID)
			events = append(events, h.Began, rival.Began)
		}
		s := verdict.Symptom{Lock: h.Lock, Client: h.Client, At: due, Size: silent - due}
		p.Report(s, events, "held %s (grant %d) and %s: %s, notice was due by %s", h.Lock, g.ID, told, why, index.Text(due))
	}
	p.Held("losses reported in time: %d", p.Tally[index.NotExempt]+p.Tally[index.ExemptStalled])
}

// provenLoss returns the time from which the holder of h is owed a loss signal, or Never. That is when its
// lease expired by its own clock. If it never did, it is when a rival took the lock over.
func provenLoss(p *timeline.Pass, h *index.Hold) (at time.Duration, rival *index.Hold) {
	g := h.Grant
	if g.Expire != index.Never {
		if h != g.LastHold() || g.GivenUp() <= g.Expire {
			return index.Never, nil
		}
		return g.Expire, nil
	}
	rival = p.Takeover(h, h.From, g.GivenUp())
	// If tampering allowed the takeover, the holder cannot know of that until it next renews its lease.
	if rival == nil || p.Exempts(g.Tampered <= rival.From, index.ExemptTampered) {
		return index.Never, nil
	}
	return rival.From, rival
}

// workEndsWithLease checks that no replica works after its lease is known to have ended. Such work is
// wrong even if no other replica happens to work at the same time. It does not judge a conditional
// write, which a fence may make harmless. If the server accepts one after the work of a successor,
// MutualExclusion reports it.
func workEndsWithLease(p *timeline.Pass) {
	if !p.HasReplicas() {
		return
	}
	for _, h := range p.AllHolds() {
		// A hold may span several leases. For example, c0 resumes after a pause and finishes a unit of
		// work. It then finds the lock free, takes a new lease, and works on. So judge each lease by
		// itself, and by the last unit of work that was done after its end.
		lastLate := map[time.Duration]int{} // by the end of a lease: the position of that unit in h.Units
		for i, at := range h.Units {
			if p.Index.Events[p.LastEvent(h.Client, at, history.OpWork)].Conditional {
				continue
			}
			p.Tally.Count(index.NotExempt)
			if ended, _ := leaseEnd(p, h.Client, at); p.WorkBegan(h, at) > ended {
				lastLate[ended] = i
			}
		}
		for _, i := range slices.Sorted(maps.Values(lastLate)) {
			part := *h
			part.To = h.Units[i]
			part.Units = h.Units[:i+1]
			reportLateWork(p, &part)
		}
	}
}

// reportLateWork adds a symptom for the last unit of work of h, which the caller has found to be
// later than the end of the replica's lease.
func reportLateWork(p *timeline.Pass, h *index.Hold) {
	ended, reason := leaseEnd(p, h.Client, h.To)
	s := verdict.Symptom{Kind: verdict.LateWork, Note: "works without a lease", Client: h.Client, At: h.To}
	// The late work is graded as a limitation if the replica had an excuse when its lease ended.
	// For example, c0 checks its lease, and is paused before it can work. The lease ends during the
	// pause. When c0 resumes, it does the work, and no lock could have prevented that. A server
	// fault is no excuse, because the replica knows when its lease ends without asking the server.
	// Nor need a replica stop when a lease expires that is declared fixed.
	expiresAsDeclared := p.LeaseKind() == history.Fixed && declaredEnd(p, h) <= ended
	if p.Exempts(workUnderWay(p, h) <= ended || expiresAsDeclared, index.ExemptMayHaveExpired) {
		s.Kind = verdict.StaleHolder
		s.Grade = verdict.GradeLimitation
		s.Lacks = lacksCancellation
	}
	events := []int{
		h.Began,
		p.LastEvent(h.Client, p.LastPossibleRenewal(h.Client, h.To).Time(), history.OpRequest, history.OpClaim),
		p.LastEvent(h.Client, h.To, history.OpWork),
	}
	p.Report(s, events, "still worked %s after %s", workTime(h.To-ended), reason)
}

// leaseEnd returns the time by which a replica's lease must have ended, or Never if that is
// unknown or a guess. It judges by the last request up to the given time that may have renewed the lease. The
// second result describes how the lease ended, for use in a message.
func leaseEnd(p *timeline.Pass, client int, at time.Duration) (end time.Duration, reason string) {
	q := p.LastPossibleRenewal(client, at)
	switch end, ok := limits.LeaseEnd(&p.Params, q); {
	case ok && q.Op == history.OpClaim && !p.Profile.Work.GuessedRelease:
		return end, "it had released the lock"
	case ok && q.Op == history.OpRequest && !p.Profile.Work.GuessedExpiry:
		return end, "its lease had ended"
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
// lock. There are three ways: the lease expired unavoidably, a server fault destroyed it, or
// another thread of the same client shared the lease and may have released it.
func mayHaveEnded(p *timeline.Pass, h *index.Hold, at time.Duration) bool {
	return min(p.UnavoidableExpiry(h), p.ServerFault(h)) <= at || p.SharedWithThread(h)
}
