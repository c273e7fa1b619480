package linearizability

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// waitersGranted checks that a waiter is granted a lock that nobody holds. A client that acquires again
// after each error, or tries again after each refusal, is one waiter.
func (c *probeCheck) waitersGranted() {
	for i, k := range c.calls {
		if k.op != history.OpAcquire || slices.ContainsFunc(c.calls[i+1:], func(next episode) bool { return c.retries(next, k) }) {
			continue
		}
		first, lastError := k, ""
		for _, before := range slices.Backward(c.calls[:i+1]) {
			if c.retries(first, before) {
				first = before
			}
			if before.from == first.from && before.failed() && before.gaveUp == forever && lastError == "" {
				lastError = detailSuffix(before.result.Detail)
			}
		}
		if k.try && first.from == k.from {
			continue
		}
		to := min(k.to, k.gaveUp, c.end)
		if k.try && k.result.Op != k.op { // whether it returns is another check
			to = k.from
		}
		if k.waits() && k.to < c.end && k.gaveUp == forever && !k.succeeded() && c.end-k.to < c.PollEvery+c.Release {
			to = c.end // it was about to try again
		}
		free, isFree := c.freeSince(k.lock, to)
		e, calm := c.exposure(k.client, to)
		if c.exempt(!isFree, exemptMayBeHeld) || c.exempt(calm > to, exemptDisturbed) {
			continue
		}
		from := max(first.from, free, calm)
		s, late := c.overdue(from, to, c.Patience(e))
		if !late {
			c.unblocked(k, from, to)
			continue
		}
		s.Kind, s.Client, s.Note = verdict.Stuck, k.client, "nobody holds it: stuck"
		othersCould := slices.ContainsFunc(c.holds, func(h tenure) bool { return h.client != k.client && h.from >= calm && h.from < to })
		if e == history.Hit && othersCould {
			s.Kind, s.Note = verdict.NoRecovery, "the lock is free: never granted"
		}
		c.add(s, "was not granted the lock within %s, though nobody held it%s", since(from, to), lastError)
	}
}

// unblocked checks that after a brief fault, a waiter need not wait for an expiry. That is in order if a lease
// has ended otherwise than by its release, or a failed release was not repeated.
func (c *probeCheck) unblocked(k episode, from, to time.Duration) {
	if !c.briefOnly(to) || c.exempt(slices.ContainsFunc(c.x.grants, func(g grant) bool {
		repeated := slices.ContainsFunc(c.calls, func(r episode) bool { return r.op == history.OpRepeat && r.grant == g.id && r.to <= to })
		released := g.endOp == history.OpRelease && (g.releasePhase == history.OK || repeated)
		return time.Duration(g.ok) < to && !released && min(c.endOf(&g), c.supersededAt(&g)) > from-c.Expiry
	}), exemptUnknownOutcome) {
		return
	}
	for _, r := range c.calls {
		if (r.op == history.OpRepeat || r.op == history.OpRelease) && r.from <= to {
			from = max(from, min(r.to, to))
		}
	}
	if s, late := c.overdue(from, to, c.WakeUp+c.Release); late {
		s.Kind, s.Warning, s.Client, s.Note = verdict.Blocked, true, k.client, "had to wait, though nobody held it"
		c.add(s, "waited for %s after a brief fault, though nobody held the lock", since(from, to))
	}
}

// retries reports whether an acquire repeats one that has just failed.
func (c *probeCheck) retries(next, k episode) bool {
	failed := k.op == history.OpAcquire && k.result.Op == k.op && !k.succeeded() && k.gaveUp == forever
	soon := next.from >= k.to && next.from > k.from && next.from-k.to-c.Stalled(k.to, next.from) < c.PollEvery+c.Release
	return failed && soon && next.op == history.OpAcquire && next.client == k.client && next.lock == k.lock
}

// callsReturn checks that a call returns, unless it waits for the lock.
func (c *probeCheck) callsReturn() {
	for _, k := range c.calls {
		from, to := k.from, min(k.to, c.end)
		if k.waits() {
			from = k.gaveUp
		}
		e, calm := c.exposure(k.client, to)
		if from == forever || c.exempt(calm > to, exemptDisturbed) {
			continue
		}
		from = max(from, calm)
		if s, late := c.overdue(from, to, c.CallLimit(e)); late {
			s.Kind, s.Client, s.Note = verdict.CallHangs, k.client, callNames[k.op]+" never returns"
			c.add(s, "has been in its %s for %s, with no fault active", callNames[k.op], since(from, to))
		}
	}
}

// callsSucceed checks that no call fails before the first fault. A lock may limit a wait, but must then say
// that it is held. A call may lose a conflict with another, and one on a lease that has
// expired may say so.
func (c *probeCheck) callsSucceed() {
	for _, k := range c.calls {
		if k.result.Op != k.op || k.gaveUp != forever {
			continue
		}
		if !k.failed() {
			c.count(false, notExempt)
			continue
		}
		e, _ := c.exposure(k.client, k.to)
		contended := slices.ContainsFunc(c.calls, func(o episode) bool {
			if o.op == history.OpClose {
				return o.client == k.client && k.op != history.OpClose && o.overlaps(k.to, k.to)
			}
			// The other call may have returned first, but not by more than a round trip.
			return o != k && o.lock == k.lock && o.from < k.to && o.to > max(k.from, k.to-c.RequestTimeout/8)
		})
		if c.exempt(e != history.Undisturbed, exemptDisturbed) || c.exempt(contended, exemptMayBeHeld) || c.exempt(c.outlived(k), exemptMayHaveExpired) {
			continue
		}
		if c.exempt(k.op == history.OpRelease && c.sharedByThreads(), exemptOwnLease) {
			continue
		}
		s := verdict.Symptom{Kind: verdict.CallFails, Timing: true, Client: k.client, At: k.to, Note: callNames[k.op] + " fails"}
		s.Undecided = c.starved(max(k.from, k.to-c.Period), k.to, c.RequestTimeout/2)
		c.count(s.Undecided, exemptStalled)
		c.add(s, "got an error from its %s, though nothing was disturbed%s", callNames[k.op], detailSuffix(k.result.Detail))
	}
}

// acquiresWait checks that a blocking acquire does not give up at once. A lock may limit a wait, but a limit
// is of no use unless it lets the lock ask again.
func (c *probeCheck) acquiresWait() {
	for _, k := range c.calls {
		if e, _ := c.exposure(k.client, k.to); !k.waits() || !k.refused() || k.gaveUp != forever || e != history.Undisturbed {
			continue
		}
		c.count(false, notExempt)
		if k.to-k.from < c.PollEvery/2 {
			s := verdict.Symptom{Kind: verdict.NoWait, Client: k.client, At: k.to, Note: "gives up at once"}
			c.add(s, "was refused by a blocking acquire after only %s", since(k.from, k.to))
		}
	}
}

// repeatsFree checks that a release which was canceled can be repeated: if that succeeds, or reports that
// the lease is over, the lock must be free.
func (c *probeCheck) repeatsFree() {
	for _, r := range c.calls {
		canceled := slices.ContainsFunc(c.calls, func(k episode) bool { return k.op == history.OpRelease && k.grant == r.grant && k.gaveUp != forever })
		if r.op != history.OpRepeat || !canceled || r.result.Op != r.op || r.result.Phase == history.Info {
			continue
		}
		for _, k := range c.calls {
			free, isFree := c.freeSince(r.lock, k.to)
			if !k.try || !k.refused() || k.lock != r.lock || k.from < r.to || !isFree || free > r.from {
				continue
			}
			if c.exempt(c.contested(k, r.from) || c.orphaned(r.lock, r.from-c.Expiry, k.to), exemptMayBeHeld) {
				continue
			}
			if s, late := c.overdue(r.to, k.from, c.Release); late {
				s.Kind, s.Client, s.At, s.Note = verdict.NotFreed, k.client, k.to, "refused: still held"
				c.add(s, "was refused %s after c%d had repeated its canceled release", since(r.to, k.from), r.client)
			}
		}
	}
}

// orphaned reports whether a crash or a failed acquire between two times may have left a lease behind.
func (c *probeCheck) orphaned(lock string, from, to time.Duration) bool {
	crashed := slices.ContainsFunc(c.faults, func(f episode) bool { return f.op == history.OpCrash && f.overlaps(from, to) })
	return crashed || slices.ContainsFunc(c.calls, func(k episode) bool {
		return k.op == history.OpAcquire && k.lock == lock && k.failed() && k.overlaps(from, to)
	})
}

// contested reports whether another client has asked for the lock between a time and the end of a try.
func (c *probeCheck) contested(k episode, from time.Duration) bool {
	return slices.ContainsFunc(c.calls, func(o episode) bool {
		over := o.try && (o.to < k.from || o.to == k.from && !o.succeeded())
		return o.op == history.OpAcquire && o.lock == k.lock && o.client != k.client && o.overlaps(from, k.to) && !over
	})
}

// outlived reports whether k is a call on a lease that may have ended. If it should not have, leasesKept
// says so.
func (c *probeCheck) outlived(k episode) bool {
	at, known := c.x.byGrant.get(k.grant)
	if !known {
		return false
	}
	g := &c.x.grants[at]
	_, lost := c.lostAt(g)
	superseded := slices.ContainsFunc(c.holds, func(h tenure) bool { return h.lock == k.lock && h.ok > g.ok && h.from < k.from })
	return lost || superseded || !c.Profile.Renewed && k.to >= c.leaseStart(g, k.to)+c.ShortestLease
}

// lastRelease returns the successful release that left a lock free at a time. ok is false if there is
// none, or if something else may have kept the lock held: a call with an unknown outcome that has not
// expired, or a fault other than a delay that is shorter than the clients' timeout.
func (c *probeCheck) lastRelease(lock string, at time.Duration) (r episode, stalled, ok bool) {
	free, isFree := c.freeSince(lock, at)
	i := slices.IndexFunc(c.calls, func(k episode) bool { return k.op == history.OpRelease && k.lock == lock && k.from == free })
	if i < 0 || !isFree || !c.calls[i].succeeded() || c.calls[i].to > at {
		return r, false, false
	}
	r = c.calls[i]
	from := r.from - c.Expiry
	inDoubt := slices.ContainsFunc(c.calls, func(k episode) bool {
		return k.lock == lock && k.overlaps(from, at) && (k.failed() && k.to <= at || k.gaveUp < at)
	})
	if c.exempt(inDoubt, exemptUnknownOutcome) {
		return r, false, false
	}
	for _, f := range c.faults {
		length := f.to - f.from
		switch {
		case f.from > at || c.settledAt(f) < from:
		case f.op != history.OpDelay || f.to > at || length-c.Stalled(f.from, f.to) >= c.RequestTimeout:
			return r, false, !c.exempt(true, exemptDisturbed)
		default:
			r.to, stalled = max(r.to, f.to), length >= c.RequestTimeout
		}
	}
	return r, stalled, true
}

// releasesFree checks that a try is not refused long after a successful release. A fair lock may refuse
// it for a waiter.
func (c *probeCheck) releasesFree() {
	for _, k := range c.calls {
		if !k.try || !k.refused() && !k.succeeded() {
			continue
		}
		r, stalled, ok := c.lastRelease(k.lock, k.from)
		if !ok || c.exempt(c.contested(k, r.from), exemptMayBeHeld) {
			continue
		}
		if k.succeeded() {
			c.count(false, notExempt)
		} else if s, late := c.overdue(r.to, k.from, c.Release); late {
			s.Kind, s.Client, s.At, s.Note, s.Undecided = verdict.NotFreed, k.client, k.to, "refused: still held", s.Undecided || stalled
			c.add(s, "was refused %s after the release by c%d had succeeded", since(r.to, k.from), r.client)
		}
	}
}

// waitersWake checks that a waiter notices a release about as soon as it did when it was measured. Only
// another client's try proves that the lock was free, since a release can fail without saying so.
func (c *probeCheck) waitersWake() {
	for _, next := range c.calls {
		if next.op != history.OpAcquire || !next.succeeded() {
			continue
		}
		at := next.to
		if next.try {
			at = next.from
		}
		i := slices.IndexFunc(c.calls, func(w episode) bool {
			return w.waits() && w.lock == next.lock && w.from < at && min(w.to, w.gaveUp) >= next.to && (w.client != next.client) == next.try
		})
		if i < 0 {
			continue
		}
		w := c.calls[i]
		r, stalled, ok := c.lastRelease(w.lock, at)
		if !ok || r.from < w.from {
			continue
		}
		// Without a try there is no proof, but a stall may have kept the script from making one.
		if c.exempt(!next.try && at-r.to > c.WakeUp && c.Stalled(r.to, at) <= c.WakeUp/4, exemptMayBeHeld) {
			continue
		}
		if s, late := c.overdue(r.to, at, c.WakeUp); late {
			s.Undecided = s.Undecided || stalled || !next.try
			s.Kind, s.Client, s.At, s.Note = verdict.MissedRelease, w.client, next.to, "the lock was free: still waiting"
			c.add(s, "still waited %s after the lock was released; the usual hand-off takes %s", since(r.to, at), since(0, c.Profile.HandOff.D()))
		}
	}
}

// requestsEnd checks that a client stops sending requests for a lock that it has given up.
func (c *probeCheck) requestsEnd() {
	for _, q := range c.requests {
		at, idleSince := time.Duration(q.At), time.Duration(-1)
		for _, k := range c.calls {
			if k.client == q.Client && k.lock == q.Lock && k.from <= at {
				idleSince = max(idleSince, k.to)
			}
		}
		if q.Lock == "" || idleSince < 0 || idleSince >= at || slices.ContainsFunc(c.x.grants, func(g grant) bool {
			ended := min(orNever(g.release), orNever(g.crash))
			return int(g.client) == q.Client && c.x.locks[g.lock].name == q.Lock && g.ok <= q.At && q.At <= ended
		}) {
			continue
		}
		_, calm := c.exposure(q.Client, at)
		if c.exempt(calm > at, exemptDisturbed) {
			continue
		}
		// A later request decides what a stall has left open.
		if s, late := c.overdue(max(idleSince, calm), at, c.Silence); late {
			s.Kind, s.Client, s.Note = verdict.RequestsContinue, q.Client, "still sending"
			c.add(s, "still sends requests for the lock %s after its last call returned", since(idleSince, at))
		}
	}
}
