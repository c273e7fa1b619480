package timeline

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// LeaseKind returns the declared kind of lease. Measurement can only make it stricter: a fixed lease that
// was seen to be renewed must go on being renewed.
func (p *Pass) LeaseKind() history.LeaseKind {
	if p.Contract.Lease == history.Fixed && p.Profile.Renewed {
		return history.Renewed
	}
	return p.Contract.Lease
}

// UnavoidableExpiry returns from when the lease of h may have ended although the lock did all it could, or Never.
func (p *Pass) UnavoidableExpiry(h *index.Hold) time.Duration {
	if !p.IsProbe() {
		return index.Never
	}
	switch p.LeaseKind() {
	case history.Fixed:
		return p.LeaseStart(h) + p.ShortestLease
	case history.Renewed:
		return p.missedRenewal(h)
	case history.Connection:
		if !p.Profile.Files {
			return p.lostConnection(h)
		}
	}
	return index.Never
}

// LeaseStart returns the earliest time from which the server may count the lease of h: shortly before the
// last request of its acquire, or before a fault that held the acquire up, or at the last manual renewal.
func (t *Timeline) LeaseStart(h *index.Hold) time.Duration {
	if k := h.Grant.LastSuccess(history.OpExtend, index.Never); k != nil {
		return k.From
	}
	lastRequest := func(at time.Duration) time.Duration { return t.LastRequest(h.Client, at).Time() }
	start := h.Acquire.To
	if len(t.requests) > 0 { // the reply may be to an old request, such as a watch
		start = max(start-limits.OldestGrantRequest(t.Lease), lastRequest(start))
	}
	for _, f := range t.Faults {
		// A delayed request of an earlier call is like a fault of another client: it counts only if the acquire waited for it.
		ofEarlierCall := f.Effect == fault.DelayRequest && !f.Every && f.From < h.Acquire.From
		if f.Hits(h.Client) && f.Overlaps(h.Acquire.From, h.Acquire.To) && !ofEarlierCall {
			start = min(start, f.From)
		} else if len(t.requests) > 0 && t.Blocked(h, f) {
			start = min(start, lastRequest(f.To-limits.FaultEndSlack(t.RequestTimeout)))
		}
	}
	return max(h.Acquire.From, start-limits.LeaseStartSlack(t.Lease))
}

// missedRenewal returns when an interruption had kept the holder of h from renewing for too long, or Never.
// It explains only a takeover that follows soon. A lease that outlives that has been renewed again.
func (p *Pass) missedRenewal(h *index.Hold) time.Duration {
	first := index.Never
	for _, i := range p.interruptionsOf(h.Client) {
		reach, expiry := i.Span, i.tooLong
		if p.Profile.Session { // its lease is older than the hold
			reach.To += p.Expiry
		} else {
			expiry = max(expiry, p.LeaseStart(h)+p.ShortestLease)
		}
		takesOver := func(o *index.Hold) bool {
			return o.Began != h.Began && o.From > i.From && p.Running(i.To, o.From) <= limits.TakeoverWindow(p.Expiry)
		}
		if h.Acquire.From < reach.To && reach.From <= h.Known && slices.ContainsFunc(p.HoldsOf(h.Lock), takesOver) {
			first = min(first, expiry)
		}
	}
	return first
}

// lostConnection returns the start of the first fault that may have closed the connection of h, or Never. A
// delay can do that only by making a request time out.
func (p *Pass) lostConnection(h *index.Hold) time.Duration {
	first := index.Never
	for _, f := range p.Faults {
		switch {
		case !f.Hits(h.Client) || !f.Overlaps(h.Acquire.From, h.Known):
		case f.Impact() == fault.Cuts, f.Impact() == fault.Outage:
			first = min(first, f.From)
		case f.Impact() == fault.Delays && f.To-f.From > p.RequestTimeout:
			first = min(first, f.From+p.RequestTimeout)
		}
	}
	return first
}

// ServerFault returns from when the server may have dropped the lease of h by breaking its own contract, or by
// letting the record be changed from outside. It is Never if neither happened during h.
func (t *Timeline) ServerFault(h *index.Hold) time.Duration {
	first := index.Never
	if h.Grant.ID != 0 {
		first = h.Grant.Tampered
	}
	for _, f := range t.Faults {
		if f.Impact() == fault.BreaksContract && f.Overlaps(h.Acquire.From, h.Acquire.To) {
			first = min(first, f.From)
		}
	}
	return first
}

// MayPrecede reports whether a hold that began after h may have had the lock before it, and only learned that late.
func (p *Pass) MayPrecede(later, h *index.Hold) bool {
	stale := p.Promises.FencedOnly || min(p.UnavoidableExpiry(later), p.ServerFault(later)) <= h.From
	return stale && later.Acquire.From <= h.From
}

// Takeover returns the first hold that began between two times, and shows that h no longer had the lock
// then. It returns nil if there is none, and for a semaphore, where a later hold may have another permit.
func (p *Pass) Takeover(h *index.Hold, from, to time.Duration) *index.Hold {
	for _, next := range h.Later() {
		if next.From >= to || p.Permits() > 1 {
			break
		}
		byToken, byTime := next.Token > h.Token && h.Token != 0, !next.ExpiredWhenGranted() && !p.MayPrecede(next, h)
		isLater := byToken || byTime
		if next.From >= from && next.Excludes(h) && isLater {
			return next
		}
	}
	return nil
}

// LostAt returns when the holder of h learned that it had lost the lock. The expiry of a lease that is
// declared fixed is no loss.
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

// SharedWithThread reports whether another thread of its client had the lock during h. If threads are declared
// to share the lock, the release of either may end both holds.
func (p *Pass) SharedWithThread(h *index.Hold) bool {
	return p.Contract.SharedByThreads && slices.ContainsFunc(p.HoldsOf(h.Lock), func(o *index.Hold) bool {
		return o.Client == h.Client && o.Grant != h.Grant && o.Overlaps(h.From, h.Known)
	})
}
