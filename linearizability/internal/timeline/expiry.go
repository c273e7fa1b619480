package timeline

// This file decides from when the lease behind a hold may have ended without a bug in the lock.
// There are two kinds of excuse for such an end: see UnavoidableExpiry and ServerFault. The file
// also finds the evidence that a lease has really ended: see Takeover and LostAt.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// LeaseKind returns the kind of lease against which the lock is checked. That is the declared kind,
// with one exception. If the lease is declared fixed, but the profile shows that the library renews
// it, the lease counts as renewed. That makes the check stricter, because a fixed lease may expire
// without any fault, whereas a renewed lease may expire only if its holder is kept from renewing.
//
// A lease that is declared to expire counts as undeclared if the history does not give its length.
func (p *Pass) LeaseKind() history.LeaseKind {
	switch declared := p.Contract.Lease; {
	case p.TTL == 0 && declared.Expires():
		return ""
	case declared == history.Fixed && p.Profile.Renewed:
		return history.Renewed
	}
	return p.Contract.Lease
}

// UnavoidableExpiry returns the time from which the lease of h may have expired although the lock
// did everything right. It returns Never if nothing excuses an expiry. In particular, it returns
// Never if the contract declares no kind of lease, and if it declares that leases never expire.
func (p *Pass) UnavoidableExpiry(h *index.Hold) time.Duration {
	switch p.LeaseKind() {
	case history.Fixed:
		return p.LeaseStart(h) + p.timingOf(h.Client).ShortestLease
	case history.Renewed:
		return p.missedRenewal(h)
	case history.Connection:
		if !p.Profile.Files { // a file lock has no connection to lose
			return p.lostConnection(h)
		}
	}
	return index.Never
}

// LeaseStart returns the earliest time at which the lease of h may have started on the server. That
// time must be estimated, because a blocking acquire may wait long before the server grants the
// lease. The estimate is never before the acquire began.
func (p *Pass) LeaseStart(h *index.Hold) time.Duration {
	if k := p.lastRenewal(h); k != nil {
		// The lease counts from its last renewal. A program reports its renewals itself, so a stall
		// just before the report may have delayed the recorded time. "delay" is the length of such
		// stalls. One that ended before the acquire began cannot have delayed it.
		delay := k.From - limits.WorkSlack - Before(p.withoutStallsBefore(h.Acquire.From).recorded, k.From, limits.WorkSlack)
		return max(h.Acquire.From, k.From-delay)
	}
	lastRequest := func(at time.Duration) time.Duration { return p.LastRequest(h.Client, at).Time() }
	start := h.Acquire.To
	host := p.stallsOfReply(h)
	// If the requests were recorded, assume that the lease starts with the client's last request
	// before the grant, but at most OldestGrantRequest before the grant. The limit is for a request
	// that waits in the server. For example, c0 asks to be told when the lock is free, and is granted
	// the lock a minute later without sending another request. Its lease is not a minute old.
	// Stalls do not count toward the limit, because the reply may have waited for a stall to end.
	if len(p.requests) > 0 {
		start = max(Before(host.Stalls, start, limits.OldestGrantRequest(p.Lease)), lastRequest(start))
	}
	// Go backward, because one fault may hold up the acquire until the next one begins.
	for _, f := range slices.Backward(p.faultsAtAcquire(h)) {
		// A wrong clock holds up no request, and neither does a fault from which the client has recovered.
		if f.Impact() == fault.Skews || f.Effect == fault.StoreClock || p.recoveredBy(h, f, start) {
			continue
		}
		// Ignore a fault that delays only one request, if it began before the acquire did. The request
		// that it delays then belongs to an earlier call.
		ofEarlierCall := f.Effect == fault.DelayRequest && !f.Every && f.From < h.Acquire.From
		// Decide whether f may have held up the reply that granted h. A crash cannot have. Nor can a
		// fault that ended more than p.Period before the grant, because a lease that was taken during
		// that fault would have expired since.
		recent := f.Overlaps(max(h.Acquire.From, h.Acquire.To-p.Period), h.Acquire.To)
		if f.Hits(h.Client) && recent && f.Impact() != fault.Kills && !ofEarlierCall {
			// The server may have granted the lease just as the fault began, and the fault may then have
			// held up the reply. So the lease may be as old as the fault.
			start = min(start, f.From)
		} else if len(p.requests) > 0 && p.Blocked(h, f) {
			// The fault kept a request of the acquire waiting in the server, for example behind a
			// transaction of a paused client. The server may count the lease from when that request
			// arrived. It is the client's last request before the fault ended.
			start = min(start, lastRequest(f.To-limits.FaultEndSlack(p.RequestTimeout)))
		}
	}
	slack := limits.LeaseStartSlack(p.Lease)
	// The lease may count from a little before the estimate; see limits.LeaseStartSlack. A random run
	// may also record when the request that took the lease was sent (leaseFrom), which gives another
	// bound. That bound gets the same slack, because the client may have computed the end of its
	// lease before it sent the request. The client's pauses do not count toward that slack.
	stopped := slices.Clone(p.stallsDuring(h.Acquire.From, leaseFrom(h)))
	for f := range p.FaultsByTime.During(h.Acquire.From, leaseFrom(h)) {
		if f.Impact() == fault.Pauses && f.Target == h.Client {
			stopped = append(stopped, f.Span)
		}
	}
	return max(h.Acquire.From, Before(host.recorded, start, slack), Before(Union(stopped), leaseFrom(h), slack))
}

// faultsAtAcquire returns the faults that may have held up the acquire of h. Those of other clients are included
// only if the requests were recorded, because nothing else shows their effect; see Blocked.
func (p *Pass) faultsAtAcquire(h *index.Hold) (all []Fault) {
	from, to := h.Acquire.From, h.Acquire.To+limits.FaultEndSlack(p.RequestTimeout)
	if len(p.requests) == 0 {
		return slices.Collect(p.feltBy(h.Client).During(from, to))
	}
	for f := range p.FaultsByTime.During(from, to) {
		if f.Hits(h.Client) {
			all = p.appendFelt(all, f, h.Client, 0)
		} else {
			all = append(all, f)
		}
	}
	return all
}

// leaseFrom returns the recorded history.Event.LeaseFrom of h, or 0.
func leaseFrom(h *index.Hold) time.Duration {
	if k := h.Grant.Acquire; k != nil && k.Result != nil {
		return time.Duration(k.Result.LeaseFrom)
	}
	return 0
}

// recoveredBy reports whether the client of h had recovered from f by the given time, so that any
// reply which f held up would have arrived. For example, c0 waits for the lock, is cut off for 1ms,
// and is granted the lock 9s later. The fault cannot have delayed that grant, so the lease is new.
//
// This is only a guess. So recoveredBy returns false if the history has the time at which the lease was
// taken, which is better evidence.
func (p *Pass) recoveredBy(h *index.Hold, f Fault, at time.Duration) bool {
	if leaseFrom(h) > 0 || f.To >= at {
		return false
	}
	// A library may wait longer for a lost reply than the checker assumes. So if the client sent a request
	// after the fault, its recovery begins only with that request.
	from := f.To
	if next := p.NextRequest(h.Client, f.To); next <= h.Acquire.To {
		from = next
	}
	retry := p.RequestTimeout + max(p.PollEvery, p.Profile.PollEvery.D())
	return p.Running(from, at) > limits.ReplyAfterFault(f.To-f.From, retry)
}

// stallsOfReply returns a pass without the recorded stalls that cannot have held up the reply which
// granted h. For example, c0 waits for the lock, and the host stalls. Well after the stall, c1 releases
// the lock, and only then is c0 granted it. A reply that had waited for the stall would have arrived
// before that release, so the lease of c0 is newer than the stall.
func (p *Pass) stallsOfReply(h *index.Hold) *Pass {
	if len(p.recorded) == 0 || len(p.requests) == 0 || p.Permits() > 1 ||
		p.FaultsByTime.Any(h.Acquire.From, h.Acquire.To, func(Fault) bool { return true }) {
		return p
	}
	released := time.Duration(0)
	for _, o := range p.HoldsOf(h.Lock) {
		if k := o.Grant.Release; o.Excludes(h) && k.Succeeded() && h.Acquire.From <= k.From && k.From <= h.Acquire.To {
			released = max(released, k.From)
		}
	}
	return p.withoutStallsBefore(Before(p.Stalls, released, p.RequestTimeout))
}

// lastRenewal returns the renewal from which the lease of h counts, or nil. That is the last
// successful manual renewal (OpExtend), if there is one. Otherwise it is the last OpRenew that is
// known to have extended this lease.
func (t *Timeline) lastRenewal(h *index.Hold) *index.Call {
	g := h.Grant
	if len(g.Calls) == 0 {
		return nil
	}
	if k := g.LastSuccess(history.OpExtend, index.Never); k != nil {
		return k
	}
	// Once the client has acquired or reentered the lock again, a renewal may belong to a new lease.
	until := min(h.Known, g.Retaken)
	for _, k := range g.CallsOf(history.OpReenter) {
		until = min(until, k.From)
	}
	// A renewal that returned after a takeover cannot have kept the lease alive until that takeover.
	for _, next := range h.Later() {
		if next.From >= until || t.Permits() > 1 {
			break
		}
		if h.Excludes(next) {
			until = next.From
		}
	}
	return g.LastSuccess(history.OpRenew, until)
}

// missedRenewal returns the earliest time at which the renewed lease of h may have expired because
// its holder was unable to renew, or Never. An interruption is a time in which the holder could not
// renew, such as a long pause; see interruptionsOf.
func (p *Pass) missedRenewal(h *index.Hold) time.Duration {
	first := index.Never
	start := p.LeaseStart(h)
	for i := range p.Since(start).withoutStallsBefore(p.ExposedFrom(h)).interruptionsOf(h.Client).During(start-p.Expiry, h.Known) {
		reach := i.Span     // the times at which the interruption can harm a lease
		expiry := i.tooLong // the earliest time at which it can have ended the lease of h
		if p.Profile.Session {
			// The lease ends with the client's session on the server, and the session is older than the
			// acquire. For example, c0 is paused and misses its heartbeats. It resumes and acquires the
			// lock, and then the server ends the session because of the missed heartbeats. So even an
			// interruption that ended shortly before the acquire counts.
			reach.To += p.Expiry
		} else {
			// Without a session, each lease has its full length from its own start. So it lasts for
			// ShortestLease even if it is never renewed. But a waiter may take its lease when it joins a
			// queue, and renew it there. At the grant, the last renewal may then be an interval old. The
			// history does not show whether a waiter queued or polled, so this applies to every waiter.
			renewed := start
			if p.lastRenewal(h) == nil {
				renewed = max(h.Acquire.From, start-p.Profile.RenewEvery.D())
			}
			expiry = max(expiry, renewed+p.timingOf(h.Client).ShortestLease)
		}
		// An interruption counts only if another hold began during it or soon after it. For example, c0
		// is paused for longer than the ttl, but nobody takes the lock. c0 resumes and has time to
		// renew its lease, or to find that it is gone. If c1 is granted the lock much later, while c0
		// still believes that it is the holder, the pause is no excuse.
		later := HoldsAfter(p.HoldsOf(h.Lock), max(i.From, start))
		next := slices.IndexFunc(later, func(o *index.Hold) bool { return o.Began != h.Began })
		if start < reach.To && next >= 0 && p.Running(i.To, later[next].From) <= limits.TakeoverWindow(p.Expiry) {
			first = min(first, expiry)
		}
	}
	return first
}

// lostConnection is for a lease that lasts as long as its holder's connection to the server. It
// returns the earliest time at which a fault may have closed the connection of the holder of h, or
// Never. A fault that cuts the network or takes the server down may close the connection at once. A
// delay can close it only by making a request time out.
func (p *Pass) lostConnection(h *index.Hold) time.Duration {
	first := index.Never
	start := p.LeaseStart(h)
	for f := range p.feltBy(h.Client).During(start, h.Known) {
		switch {
		case f.Impact() == fault.Cuts, f.Impact() == fault.Outage:
			first = min(first, f.From)
		case f.Impact() == fault.Delays && f.To-f.From > p.RequestTimeout:
			first = min(first, f.From+p.RequestTimeout)
		}
	}
	return first
}

// ServerFault returns the earliest time at which the server may have dropped the lease of h without
// a bug in the lock, or Never. That is when the server broke its own guarantees, for example by
// losing a write, or when the lock's record was changed from outside. The time may be after the end
// of h. The hold must not be that of a replica, which has no grant.
func (p *Pass) ServerFault(h *index.Hold) time.Duration {
	g := h.Grant
	if len(g.Lock.Tampered) == 0 {
		return index.Never
	}
	// A fault from before the lease began cannot have ended it, and neither can a change of the
	// record from before the last renewal. But the lease may have begun, and have been destroyed,
	// before the client learned of the grant. The result is then before the start of h.
	start := p.LeaseStart(h)
	if p.TTL == 0 { // LeaseStart has no margins then, because they are fractions of the ttl
		start = g.Extended
	}
	first := index.Never
	if i, _ := slices.BinarySearch(g.Lock.Edited, max(start, g.Extended)); i < len(g.Lock.Edited) {
		first = g.Lock.Edited[i]
	}
	shift := time.Duration(0) // the sum of the errors of the server's clock so far
	for f := range p.leaseEndingFaults().During(start, index.Never) {
		switch {
		case f.From >= first:
			return first
		case f.Effect == fault.LostWrite:
			first = min(first, max(f.From, start))
		case f.Effect == fault.StoreClock:
			shift = min(shift+time.Duration(f.Amount).Abs(), history.Forever)
			first = min(first, max(f.From, start, p.shortenedExpiry(h, shift)))
		}
	}
	return first
}

// leaseEndingFaults returns the lost writes and the errors of the server's clock.
func (t *Timeline) leaseEndingFaults() intervals.Index[Fault] {
	type key struct{}
	return Remember(t.Facts, key{}, func() intervals.Index[Fault] {
		harmless := func(f Fault) bool { return f.Effect != fault.LostWrite && f.Effect != fault.StoreClock }
		return intervals.New(slices.DeleteFunc(slices.Clone(t.Faults), harmless), Fault.Ends)
	})
}

// shortenedExpiry returns the earliest time at which the lease of h may have expired if the
// server's clock was wrong by the amount "shift", or Never. Such a clock can shorten a lease by at
// most that amount.
func (p *Pass) shortenedExpiry(h *index.Hold, shift time.Duration) time.Duration {
	timing := p.timingOf(h.Client)
	switch {
	case p.Profile.Renewed && shift < timing.Brief:
		// The shift is so small that the holder still renews in time. So the lease can expire only if
		// something else kept the holder from renewing.
		if expiry := p.missedRenewal(h); expiry != index.Never {
			return expiry - shift
		}
		return index.Never
	case p.Profile.Renewed && p.Profile.Session: // the session may have had little time left
		return 0
	}
	return p.LeaseStart(h) + timing.ShortestLease - shift
}

// MayPrecede reports whether the server may have granted the hold "later" before h, although
// "later" began after h in the history. For example, the server grants the lock to c1, but the
// reply is delayed. c1's lease expires, and c0 acquires the lock and begins h. Only then does c1
// get its reply and begin the hold "later".
func (p *Pass) MayPrecede(later, h *index.Hold) bool {
	// In the example, c1's acquire was already under way when h began.
	if later.Acquire.From > h.From {
		return false
	}
	// c1's lease also ended before h began. A correct lock needs an excuse for that. The exception is
	// a lock that promises FencedOnly, which declares that a client may go on using a lease
	// that has ended.
	return p.Promises.FencedOnly || min(p.UnavoidableExpiry(later), p.ServerFault(later)) <= h.From
}

// Takeover returns the first hold of another client that began in [from, to) and proves that h no
// longer had the lock. It returns nil if there is no such hold. It always returns nil for a
// semaphore, because a later hold may use another permit.
func (p *Pass) Takeover(h *index.Hold, from, to time.Duration) *index.Hold {
	for _, next := range h.Later() {
		if next.From >= to || p.Permits() > 1 {
			break
		}
		if next.From < from || !next.Excludes(h) {
			continue
		}
		// The hold "next" began after h, but it proves nothing unless the store also granted it after
		// h. One sign of that order is a greater fencing token.
		if next.Token > h.Token && h.Token != 0 {
			return next
		}
		// Without that sign, trust the order in which the two holds began, unless the reply that
		// granted "next" may have been delayed. A lease that had expired on arrival suggests such a
		// delay.
		if !next.ExpiredWhenGranted() && !p.MayPrecede(next, h) {
			return next
		}
	}
	return nil
}

// LostAt returns when the holder of h learned that it had lost the lock: from a loss signal, from
// the expiry of its lease, or from a release that failed. The second result is false if h ended in
// none of these ways. The expiry of a fixed lease does not count as a loss, because such a lease is
// meant to expire.
func (p *Pass) LostAt(h *index.Hold) (at time.Duration, lost bool) {
	g := h.Grant
	switch {
	case h.EndOp == history.OpLost, h.EndOp == history.OpExpire && p.LeaseKind() != history.Fixed:
		return h.Known, true
	case h.EndOp == history.OpRelease && g.Release.Phase() == history.Fail:
		return g.Release.ReturnedAt(), true
	}
	return 0, false
}

// SharedWithThread reports whether the contract lets the threads of a client share the lock, and
// another thread of the same client had the lock during h. The release of either thread may then
// end both holds.
func (p *Pass) SharedWithThread(h *index.Hold) bool {
	return p.Contract.SharedByThreads && p.HoldsByTime(h.Lock).Any(h.From, h.Known, func(o *index.Hold) bool {
		return o.Client == h.Client && o.Grant != h.Grant
	})
}

// LeftBehind reports whether a fault that began by the given time may have left a lease of the lock
// in the store. That can happen in two ways. The fault may hit a holder, which then does not
// release the lock. Or it may hit an acquire, whose caller never learns that the lock was granted.
// A call that timed out without a reply may have done the same.
func (p *Pass) LeftBehind(lock string, at time.Duration) bool {
	// A grant shows that the faults before its acquire have left nothing that blocks the lock. That is
	// not so for a semaphore, whose grant may use another permit.
	since := time.Duration(0)
	for _, h := range p.HoldsOf(lock) {
		if h.From < at && p.Permits() == 1 {
			since = h.Acquire.From
		}
	}
	timedOut := func(k *index.Call) bool {
		return k.Lock == lock && since <= k.To && k.To <= at && p.TimedOutUnanswered(k)
	}
	return len(p.Unanswered) > 0 && slices.ContainsFunc(p.Calls, timedOut) || slices.ContainsFunc(p.Faults, func(f Fault) bool {
		unreleased := func(h *index.Hold) bool {
			released := h.Grant.Release.Succeeded() || h.Grant.LastSuccess(history.OpRepeat, at) != nil
			return f.Hits(h.Client) && h.Acquire.From <= p.WithRecovery(f).To && !released
		}
		inDoubt := func(k *index.Call) bool {
			hit := f.Hits(k.Client) && f.Overlaps(k.From, k.To)
			return hit && k.Op == history.OpAcquire && k.Lock == lock
		}
		recent := f.From <= at && since <= p.WithRecovery(f).To && (f.Effect != fault.Crash || since <= f.From)
		return recent && (slices.ContainsFunc(p.HoldsOf(lock), unreleased) || slices.ContainsFunc(p.Calls, inDoubt))
	})
}
