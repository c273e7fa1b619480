package safety

// This file has rule 3, lease retention. A lease must be valid when it is granted, must last as
// long as the lock declares, and must not be lost without a reason. If the lock promises so, a
// grant must also have reached a backup server.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var retentionRules = []timeline.Rule{
	{Property: verdict.LeaseRetention, Check: holdAsPromised, Promise: verdict.EarlyLoss},
	{Property: verdict.LeaseRetention, Check: leaseRetained, StallProne: true},
	{Property: verdict.LeaseRetention, Check: leaseAsDeclared, StallProne: true},
	{Property: verdict.LeaseRetention, Check: leaderLeaseAsDeclared},
	{Property: verdict.LeaseRetention, Check: leaseIsPermanent},
	{Property: verdict.LeaseRetention, Check: leaseEndsWithConnection},
	{Property: verdict.Replicated, Check: grantReplicated, StallProne: true},
}

// leaseRetained checks that a lease is valid when it is granted, and is not lost without a reason.
func leaseRetained(p *timeline.Pass) {
	if !p.Complete {
		return
	}
	for _, h := range p.AllHolds() {
		if h.Grant.ID == 0 { // h is not a real grant, but a time in which a replica worked
			continue
		}
		switch at, lost := p.LostAt(h); {
		case lost && p.Exempts(unrenewed(p, h), index.ExemptMayHaveExpired):
		case h.EndOp == history.OpExpire && h.Known == h.Acquire.To:
			// The client knew that its lease had expired as soon as the acquire returned.
			checkExpiredGrant(p, h)
		case lost:
			checkLoss(p, h, at)
		default:
			p.Tally.Count(index.NotExempt)
		}
	}
}

// unrenewed reports whether the holder of h has asked for a lease that the lock does not renew.
func unrenewed(p *timeline.Pass, h *index.Hold) bool {
	return p.Promises.RenewalOff && !h.Grant.AutoRenew
}

// hindered reports whether the conditions of a random run may have cost the holder of h its lease by
// the given time; see timeline.Timeline.Hindered. They count from before the acquire, because the lease
// may end with an older session, but only for as long as a takeover can be blamed on a fault.
func hindered(p *timeline.Pass, h *index.Hold, at time.Duration) bool {
	return p.Hindered(h.Client, max(h.Acquire.From-p.Expiry, at-limits.TakeoverWindow(p.Expiry)), at)
}

// checkExpiredGrant reports that the lease of h had expired when it was granted, unless a fault or
// a stall delayed the acquire. A blocking acquire may make many attempts to get the lock. The
// typical bug is a lock that counts its lease from the start of the acquire, and not from the
// attempt that succeeded. After a wait of more than a ttl, such a lease seems to be over at once.
func checkExpiredGrant(p *timeline.Pass, h *index.Hold) {
	// Estimate when the successful attempt began, because a stall before then cannot have used up the
	// lease. An attempt may take several requests. So go back one lease length (p.Lease) from the
	// client's last request. Assume that the attempt began with the first request after that time.
	last := p.LastRequest(h.Client, h.From).Time()
	asked := max(h.Acquire.From, min(last, p.NextRequest(h.Client, last-p.Lease)))
	// The acquire may also have waited at the server behind another client that had a fault.
	blocked := p.FaultsByTime.Any(h.Acquire.From, h.Acquire.To+limits.FaultEndSlack(p.RequestTimeout), func(f timeline.Fault) bool {
		return p.Blocked(h, f)
	})
	heldUp := blocked || len(faultsOf(p, h, h.From)) > 0 || p.Stalled(asked, h.From, limits.LongStall(p.Lease))
	// If the client's clock jumps ahead later, a lease that it times seems to have ended long before.
	backdated := p.FaultsByTime.Any(h.From, h.From+p.Expiry, func(f timeline.Fault) bool {
		return f.Impact() == fault.Skews && f.Target == h.Client
	})
	if p.Exempts(heldUp || backdated || hindered(p, h, h.From), index.ExemptDisturbed) {
		return
	}
	s := verdict.Symptom{Kind: verdict.ExpiredGrant, Note: "already expired", Lock: h.Lock, Client: h.Client, At: h.From}
	// An unrecorded stall may have delayed the client between reading its clock and sending its
	// request, and so have used up the lease. So set Timing, which means that the symptom is believed
	// only if it recurs in another run.
	s.Timing = true
	p.Report(s, []int{h.Began, h.Ended},
		"waited for %s, and was granted a lease that had already expired", index.Text(h.From-h.Acquire.From))
}

// checkLoss reports the loss of the lease of h, unless there is a good reason for the loss. It is
// given the time at which the holder learned of the loss.
//
// The symptom is a warning if the holder had faults that a good lock would have survived, and a
// violation if the holder had no fault.
func checkLoss(p *timeline.Pass, h *index.Hold, at time.Duration) {
	// Include the faults that begin up to one request timeout after the given time. For example, c0
	// asks the lock whether its lease is still valid. A fault hits that query while it runs, and so
	// the answer is no. The loss is dated to the start of the query, which is before the fault that
	// caused it.
	faults := faultsOf(p, h, at+p.RequestTimeout)
	// explains reports whether f is a good reason for the loss. Every fault is, except
	// for two kinds that a lock should survive: a wrong clock at the client, and a network fault that
	// is brief enough to leave time for a renewal.
	explains := func(f timeline.Fault) bool {
		// Even those two kinds count if they begin during the release. For example, c0's release frees
		// the lock, but the reply is lost. c0 sends the request again, finds its lease gone, and
		// reports a loss.
		duringRelease := h.EndOp == history.OpRelease && f.Overlaps(h.To, at) && f.From >= h.To
		return !p.IsBrief(f) && f.Impact() != fault.Skews || duringRelease
	}
	s := verdict.Symptom{Lock: h.Lock, Client: h.Client, At: at}
	// Some libraries give a lease up as soon as one request has timed out, and a short unrecorded
	// stall can cause that. So set Timing, unless the loss came too soon for any request to time out.
	s.Timing = at-h.Acquire.From > limits.RequestHeadroom(p.RequestTimeout)
	// But a random run has only a few holds that outlast the ttl. If one expires, and the lock has not
	// renewed a single lease, only a recorded stall counts as an excuse.
	assumed := p
	if !p.IsProbe() && h.EndOp == history.OpExpire && !showsRenewal(p) {
		s.Timing = false
		assumed = p.Since(index.Never)
	}
	switch {
	case p.Exempts(mayHaveEnded(assumed, h, at), index.ExemptMayHaveExpired):
	case p.Exempts(slices.ContainsFunc(faults, explains) || hindered(p, h, at), index.ExemptDisturbed):
	case p.Exempts(assumed.Stalled(max(at-p.Period, p.ExposedFrom(h)), at, limits.LongStall(p.TTL)), index.ExemptStalled):
	case len(faults) > 0:
		s.Kind = verdict.LeaseDropped
		s.Note = "lost after a brief fault"
		s.Grade = verdict.GradeWarning
		p.Report(s, []int{h.Began, h.Ended}, "lost the lock to a fault that left time to renew it")
	default:
		s.Kind = verdict.LeaseLost
		s.Note = "loses a valid lease"
		p.Report(s, []int{h.Began, h.Ended},
			"lost the lock %s after its grant, although it had no fault itself", index.Text(at-h.Acquire.To))
	}
}

// showsRenewal reports whether the history has a sign that the lock renews its leases: a successful
// renewal, or a hold that lasted for longer than its ttl.
func showsRenewal(p *timeline.Pass) bool {
	type key struct{}
	return timeline.Remember(p.Facts, key{}, func() bool {
		return slices.ContainsFunc(p.AllHolds(), func(h *index.Hold) bool {
			return h.Grant.LastSuccess(history.OpRenew, index.Never) != nil || min(h.To, p.End)-h.From > p.TTLOf(h.Client)
		})
	})
}

// faultsOf returns the faults that affected the holder of h between the start of its acquire and
// the given time. A fault counts as lasting until the client can have recovered from it.
func faultsOf(p *timeline.Pass, h *index.Hold, until time.Duration) []timeline.Fault {
	return slices.DeleteFunc(slices.Collect(p.FaultsByTime.During(h.Acquire.From-p.LongestRecovery(), until)), func(f timeline.Fault) bool {
		return !f.Hits(h.Client) || !p.WithRecovery(f).Overlaps(h.Acquire.From, until)
	})
}

// holdAsPromised checks that no lease is reported lost, by a loss signal or a failed renewal, while it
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
func holdAsPromised(p *timeline.Pass) {
	valid := index.OrForever(min(p.Promises.ShortestHold, p.Promises.ShortestLease))
	switch {
	case p.Promises.ShortestHold == 0:
		return
	case valid == 0:
		p.Skip("shortest_hold cannot be checked without a shortest_lease")
		return
	}
	for _, g := range p.Index.Grants {
		p.Tally.Count(checkEarlyLosses(p, g, valid))
	}
	p.Held("no valid lease was reported lost in %s", humanize.Counted(len(p.Index.Grants), "grant"))
}

// checkEarlyLosses records a violation each time that g was reported lost too early, unless the report
// has an exemption. "valid" is how long the lease must last after its last extension. checkEarlyLosses
// returns the last exemption that it found, or NotExempt.
func checkEarlyLosses(p *timeline.Pass, g *index.Grant, valid time.Duration) (excuse index.Exemption) {
	for _, l := range g.Losses {
		e := &p.Index.Events[l.Event]
		end := l.Extended + valid
		if e.Time() >= end {
			continue
		}
		if why := lossExemption(p, g, l, e.Time()); why != index.NotExempt {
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
		p.Violate(e.Lock, e.Time(), end-e.Time(), events,
			"c%d's lease of %s (grant %d) was %s at %s although nobody else had acquired the lock: "+
				"extended at %s, it was valid until at least %s",
			g.Client, e.Lock, g.ID, what, index.Text(e.Time()), index.Text(l.Extended), index.Text(end))
	}
	return excuse
}

// lossExemption looks for something that may really have ended the lease of g before the loss was
// reported, at the given time. It returns the matching exemption, or NotExempt if there is none. It
// does not judge whether the lock was right to end the lease; other properties do that.
func lossExemption(p *timeline.Pass, g *index.Grant, loss index.Loss, at time.Duration) index.Exemption {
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
		lower := p.Promises.Tokens && other.Token != 0 && other.Token < g.Token
		earlier := lower && other.Acquire.To < g.Acquire.To
		if other != g && !earlier && g.Mode.Excludes(other.Mode) {
			return index.ExemptMayBeHeld
		}
	}
	// An acquire in doubt may have replaced g, if it can have taken effect since the last
	// extension.
	type key struct{ *index.Lock }
	attempts := timeline.Remember(p.Facts, key{l}, func() intervals.Index[*index.Call] {
		return intervals.New(l.Attempts, func(t *index.Call) (from, to time.Duration) { return t.From, t.AppliedBy() })
	})
	for t := range attempts.During(loss.Extended, at) {
		if t.Revived {
			// A revived attempt cannot have replaced g. Its delayed request can only write its own
			// client's key to the store again, and leaves the lease of g as it is.
			continue
		}
		if t.InDoubt() {
			return index.ExemptUnknownOutcome
		}
	}
	return index.NotExempt
}

// leaseAsDeclared checks that a fixed or renewed lease lasts as long as the lock declares. It looks
// at holders that crashed, because they neither renew nor release, so the next grant shows when
// their lease ended.
func leaseAsDeclared(p *timeline.Pass) {
	shortest := map[history.LeaseKind]func(ttl time.Duration) time.Duration{
		history.Fixed:   limits.ShortestFixedLease,
		history.Renewed: limits.ShortestRenewedLease,
	}[p.Contract.Lease]
	if shortest == nil || !p.Complete {
		return
	}
	for _, h := range p.AllHolds() {
		if h.EndOp != history.OpCrash {
			continue
		}
		ttl := p.TTLOf(h.Client)
		start := p.LeaseStart(h)
		next := p.Takeover(h, h.To, start+shortest(ttl))
		if next == nil {
			p.Tally.Count(index.NotExempt)
			continue
		}
		// Another client got the lock early. That proves nothing about the length of the lease if a
		// stall, or a fault other than a crash, may have cut the lease short.
		disturbed := slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool { return mayShorten(p, f, h, next.From) })
		// A probe keeps the crashed holder down, whereas a random run starts it again.
		if p.Exempts(!p.IsProbe() && freedByClient(p, h, next.From), index.ExemptOwnLease) {
			continue
		}
		stalled := p.Stalled(max(start-p.TTL, p.ExposedFrom(h)), h.To, limits.LongStall(p.TTL))
		if !p.Exempts(disturbed || stalled || hindered(p, h, h.To), index.ExemptDisturbed) {
			s := verdict.Symptom{
				Kind: verdict.ShortLease, Note: "within the declared lease",
				Lock: h.Lock, Client: next.Client, At: next.From,
			}
			p.Report(s, []int{h.Began, h.Ended, next.Began},
				"was granted the lock %s after c%d, which had crashed, though the declared lease lasts %s",
				index.Text(next.From-h.Acquire.To), h.Client, index.Text(ttl))
		}
	}
}

// mayShorten reports whether f may have ended the lease of h early, by the given time. The fault may be
// of any client. For example, c1 has a wrong clock and takes the lease for expired, or c1 is paused in a
// transaction for which the acquire of h has to wait. A fault that ended long before that acquire counts
// only if it may have left a clock, or the server's data, wrong.
func mayShorten(p *timeline.Pass, f timeline.Fault, h *index.Hold, at time.Duration) bool {
	recent := p.WithRecovery(f).To >= h.Acquire.From-p.Expiry
	lasting := f.Impact() == fault.BreaksContract || f.Impact() == fault.Skews && f.Effect != fault.ClockOffset
	return f.Effect != fault.Crash && f.From <= at && (recent || lasting)
}

// leaderLeaseAsDeclared is like leaseAsDeclared, for the lease that the user has declared for an
// application. The time limits of the other rules grow with that lease, so a declaration that is far
// too long would hide late work. The rule does not apply if the requests state the lease (Deadline),
// or if a crash may free the lock at once.
func leaderLeaseAsDeclared(p *timeline.Pass) {
	if !p.HasReplicas() || !leaderRenews(p) || p.Profile.Deadline || p.Profile.Work.EndsWithProcess {
		return
	}
	holds := p.AllHolds()
	for i := 1; i < len(holds); i++ {
		h := holds[i-1]
		next := holds[i]
		// Look for a leader that was killed at work, and had not released the lock when another took over.
		exit := p.LastEvent(h.Client, next.From, history.OpExit, history.OpClaim)
		if next.Client == h.Client || exit < h.Ended {
			continue
		}
		e := &p.Index.Events[exit]
		killed := e.Op == history.OpExit && e.Phase == history.Info
		atWork := e.Time()-h.To <= limits.LongestWorkGap(p.Profile.Work, p.TTL) &&
			p.LastEvent(h.Client, e.Time(), history.OpStart) < h.Began
		if !killed || !atWork {
			continue
		}
		if next.From >= leaseLastsUntil(p, h.Client, e.Time()) {
			p.Tally.Count(index.NotExempt)
			continue
		}
		disturbed := slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool { return f.From <= next.From })
		stalled := p.Stalled(max(h.Acquire.From, e.Time()-p.TTL), e.Time(), limits.LongStall(p.TTL))
		if !p.Exempts(disturbed || stalled, index.ExemptDisturbed) {
			s := verdict.Symptom{Kind: verdict.ShortLease, Note: "within the declared lease", Client: next.Client, At: next.From}
			renewal := p.LastEvent(h.Client, p.LastPossibleRenewal(h.Client, e.Time()).Time(), history.OpRequest)
			p.Report(s, []int{renewal, exit, next.Began},
				"took over %s after c%d had crashed, though the declared lease lasts %s",
				workTime(next.From-e.Time()), h.Client, index.Text(p.TTL))
		}
	}
}

// leaseIsPermanent is like leaseAsDeclared, for a lease that is declared never to expire. It checks
// that no other client gets the lock of a crashed holder, unless something else may have freed it.
func leaseIsPermanent(p *timeline.Pass) {
	if p.Contract.Lease != history.Permanent {
		return
	}
	for _, h := range p.AllHolds() {
		if h.EndOp != history.OpCrash {
			continue
		}
		next := p.Takeover(h, h.To, index.Never)
		if next == nil {
			p.Tally.Count(index.NotExempt)
			continue
		}
		// The lease may have ended without an expiry, because the server lost it or the client freed it.
		if p.Exempts(p.ServerFault(h) <= next.From, index.ExemptTampered) || p.Exempts(freedByClient(p, h, next.From), index.ExemptOwnLease) {
			continue
		}
		p.Tally.Count(index.NotExempt)
		s := verdict.Symptom{
			Kind: verdict.ShortLease, Note: "the lease has expired",
			Lock: h.Lock, Client: next.Client, At: next.From,
		}
		p.Report(s, []int{h.Began, h.Ended, next.Began},
			"was granted the lock %s after c%d, which had crashed, though the lease is declared permanent",
			index.Text(next.From-h.Acquire.To), h.Client)
	}
}

// freedByClient reports whether the client of h, which has crashed, may itself have freed the lock by
// the given time. Another of its threads may have released the lease. Or its new process may have
// removed its own record, when it started or when it asked for the lock.
func freedByClient(p *timeline.Pass, h *index.Hold, at time.Duration) bool {
	return restarted(p, h, at) || p.SharedWithThread(h) || h.Grant.MayEndEarly
}

// leaseEndsWithConnection checks a lease that is declared to end with its holder's connection. A crash
// closes that connection, so a waiter should get the lock about as soon as after a release. If it does
// not, the lease seems to expire instead. The symptom is undecided, because it shows only that the
// declaration is wrong, and so may have excused too much.
//
// The limit needs the time of a hand-off, which the rule takes from the history itself. A probe is too
// short for that, but its subject's takeover was measured and compared with the declaration beforehand.
func leaseEndsWithConnection(p *timeline.Pass) {
	if p.Contract.Lease != history.Connection || p.IsProbe() || !p.Complete || p.Permits() > 1 {
		return
	}
	handOff := time.Duration(0)
	var crashed []*index.Hold
	for _, h := range p.AllHolds() {
		switch wait, ok := waitAfter(p, h); {
		case ok && h.EndOp == history.OpCrash:
			crashed = append(crashed, h)
		case ok && h.Grant.Release.Succeeded():
			handOff = max(handOff, wait)
		}
	}
	for _, h := range crashed {
		next := h.Later()[0]
		if handOff > 0 && p.Exceeds(h.To, next.From, limits.ConnectionTakeover(p.TTL, handOff)) {
			s := verdict.Symptom{Kind: verdict.Blocked, Undecided: true, Lock: h.Lock, Client: next.Client, At: next.From}
			p.Report(s, []int{h.Began, h.Ended, next.Began},
				"waited for %s after c%d had crashed, though the lease is declared to end with its connection; "+
					`if it expires, declare it "fixed" or "renewed"`, index.Text(next.From-h.To), h.Client)
		}
	}
}

// waitAfter returns the time from the end of the exclusive hold h until the next hold. The second
// result is false unless the next holder was already waiting, and nothing can have held it up. Any
// fault counts, except for the crash that ended h, because it may have hit a client ahead in the queue.
func waitAfter(p *timeline.Pass, h *index.Hold) (time.Duration, bool) {
	if len(h.Later()) == 0 || h.Mode == history.Shared {
		return 0, false
	}
	next := h.Later()[0]
	if next.Acquire.From > h.To || next.From < h.To || p.Hindered(history.AllClients, h.To, next.From) {
		return 0, false
	}
	return next.From - h.To, !p.FaultsByTime.Any(h.To-p.LongestRecovery(), next.From, func(f timeline.Fault) bool {
		return f.Began != h.Ended && p.WithRecovery(f).Overlaps(h.To, next.From)
	})
}

// restarted reports whether the client of h had a new process before the given time. h must have
// ended with a crash. The new process starts as soon as the injected crash ends. Its OpStart or its
// first acquire may come much later, so any of these three events counts.
func restarted(p *timeline.Pass, h *index.Hold, before time.Duration) bool {
	for _, e := range p.Index.Events[h.Ended:] {
		if e.Time() >= before {
			break
		}
		crashEnds := e.Op == history.OpFault && e.Phase == history.OK && e.Fault != nil && e.Fault.Effect == fault.Crash
		asks := e.Op == history.OpAcquire && e.Phase == history.Invoke
		if e.Client == h.Client && (crashEnds || asks || e.Op == history.OpStart) {
			return true
		}
	}
	return false
}

// grantReplicated checks a lock that promises to grant only once a backup server has a copy of the
// grant. During a LostWrite fault, the backup receives no writes. So an acquire that begins and
// succeeds within that fault cannot have waited for the backup.
func grantReplicated(p *timeline.Pass) {
	if !p.Promises.Replicated {
		return
	}
	for _, f := range p.Faults {
		if f.Effect != fault.LostWrite {
			continue
		}
		p.Tally.Count(index.NotExempt)
		for _, h := range p.AllHolds() {
			if f.From <= h.Acquire.From && h.Acquire.To < f.To {
				s := verdict.Symptom{
					Kind: verdict.Unreplicated, Note: "no replica has it",
					Lock: h.Lock, Client: h.Client, At: h.From, Timing: true,
				}
				p.Report(s, []int{h.Began}, "was granted the lock while the replica received no writes")
			}
		}
	}
}
