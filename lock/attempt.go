package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// maxWatchers is how many waiters watch the lease record. The others poll, because notifying
	// dozens of clients of each write costs more than the write.
	maxWatchers = 8
	// pollRange is the ratio of PollEvery to the shortest time between two polls.
	pollRange = 128
	// maxLateFailures is how often an Acquire retries a failed request once it may no longer
	// wait, as in TryAcquire. maxLateRaces is the same for a write that loses to others.
	maxLateFailures, maxLateRaces = 3, 8
	// maxOvertime bounds the time after a wait limit in which an Acquire leaves the queue.
	maxOvertime = 5 * time.Second
)

// attempt is one Acquire in progress. It follows the rules of the queue, and writes through its claim.
type attempt struct {
	claim
	caller          context.Context // without the wait limit
	began, deadline time.Duration   // deadline is the end of the wait limit
	callerEndsAt    time.Duration   // the deadline of caller, or never
	known           *view           // the client's view when the attempt began, or nil
	turn            *mutex          // local.waiting, once it holds that

	current   bool          // the client's view is from a reply to this attempt, or from a watch since then
	steppedAt time.Duration // when its last action began
	pollAt    time.Duration // when it reads the queue, if it has watched an open lock since its last request; or 0
	lastReply *view         // of a request of this attempt
	watched   *Revision     // to pass to the next watch; nil before the first
	failures  int           // consecutive
	storeErr  error         // of the last failure, if failures > 0
	waited    bool          // the Waiting hook has been called
}

// acquire waits in the local queue, and then in that of the store.
func (a *attempt) acquire(ctx context.Context) (*Lease, error) {
	c, queue := a.c, &a.local.waiting
	a.known, a.deadline = a.local.latest.Load(), a.began+a.o.waitLimit
	if end, ok := ctx.Deadline(); ok {
		a.callerEndsAt = a.began + min(end.Sub(systemWallClock()), never)
	}
	a.endsAt = a.callerEndsAt
	if a.o.waitLimit > 0 {
		a.endsAt = min(a.endsAt, a.deadline)
	}
	ctx, stop := c.withWaitLimit(ctx, a.o.waitLimit)
	defer stop()
	if a.o.waitLimit > 0 && queue.tryLock() {
		a.turn = queue
	} else if a.o.waitLimit > 0 {
		a.noteWaiting(a.known)
		if queue.lockWithin(ctx, c.rt, a.deadline-c.rt.Now()) {
			a.turn = queue
		}
	}
	if err := a.guess(ctx); err != nil {
		return nil, err
	}
	for ctx.Err() == nil {
		if l, err := a.step(ctx); l != nil || err != nil {
			return l, err
		}
	}
	return nil, context.Cause(ctx)
}

// withWaitLimit returns a context that ends when a call with that limit must return.
func (c *Client) withWaitLimit(ctx context.Context, limit time.Duration) (_ context.Context, stop func()) {
	if limit == 0 || limit == never {
		return ctx, func() {}
	}
	return withTimeout(ctx, c.rt, limit+min(c.cfg.RequestTimeout, c.cfg.TTL/6, maxOvertime), ErrWaitLimit)
}

// guess saves a read if the lock is probably as the client last saw it: free, with nobody waiting.
// The release that left it so has read the queue, and a later caller would not queue for a free lock.
func (a *attempt) guess(ctx context.Context) error {
	c, v, now := a.c, a.local.latest.Load(), a.c.rt.Now()
	promising := c.caps.ConflictReturnsCurrent // a wrong guess then costs nothing
	if v != nil {
		promising = !v.contended && len(v.holders) == 0
	}
	if !promising || now < a.position(a.local.view(), now).turnAt || ctx.Err() != nil {
		return nil
	}
	if recently := now - c.cfg.instant(); !a.o.unqueued && a.local.queueView().receivedAt < recently {
		c.spawn(func() { _ = c.readQueue(context.WithoutCancel(ctx), a.local, recently) }) // in case the guess is wrong
	}
	return a.take(ctx)
}

// step performs one action.
func (a *attempt) step(ctx context.Context) (*Lease, error) {
	c := a.c
	if l := a.accept(a.local.view(), c.rt.Now()); l != nil {
		return l, nil
	}
	now := c.rt.Now()
	a.steppedAt = now
	switch p := a.position(a.local.view(), now); {
	case !a.current && a.needsQueue(p, now):
		return nil, a.handle(ctx, a.readBoth(ctx))
	case !a.current:
		return nil, a.handle(ctx, a.read(ctx))
	case p.own == nil && a.needsQueue(p, now):
		_ = c.readQueue(ctx, a.local, now-max(c.cfg.instant(), c.roundTrip()))
	}
	return nil, a.act(ctx, a.local.view(), c.rt.Now())
}

// act posts the attempt's ticket, takes the lock, gives up or waits, as the current view v demands.
func (a *attempt) act(ctx context.Context, v *view, now time.Duration) error {
	p := a.position(v, now)
	postAt := never
	if a.wantsTicket(v, p, now) {
		postAt = a.postAt(p)
	}
	due, late := now >= p.turnAt, now >= a.deadline
	// A call that others always outrun needs a ticket, and its heartbeats, even for an open lock.
	joining := p.own == nil && a.posting.lost > 0
	needsTicket := !due || joining || a.taking.outrun(a.c)
	// A late call still waits if that takes only a few round trips.
	brief := a.joinsReaders(p, now) || now >= p.openAt && a.doubtsQueue(v, p)
	switch {
	case late && a.lostTooOften(now):
		return ErrContended
	case needsTicket && now >= postAt:
		a.noteWaiting(v)
		a.current = a.post(ctx, p)
		if a.current || a.posting.outrun(a.c) { // it has tried the inbox too, and must not miss its turn
			a.taking = races{}
		}
		return nil
	case due:
		return a.take(ctx)
	case late && !brief:
		return a.giveUp(ctx, now)
	}
	a.noteWaiting(v)
	if !a.inDoubt() {
		a.failures = 0 // it has nothing to write, so a read is progress
	}
	a.taking = races{}
	return a.wait(ctx, v, p, postAt)
}

// lostTooOften reports whether an attempt that may wait no longer must stop competing for an open lock.
func (a *attempt) lostTooOften(now time.Duration) bool {
	competing := a.taking.outrun(a.c) || a.o.waitLimit == 0 && a.posted
	return competing && (a.taking.lost >= maxLateRaces || now >= a.deadline+a.c.turn())
}

// position returns where the attempt stands. It has the exceptions to the order of the queue.
func (a *attempt) position(v *view, now time.Duration) position {
	c, p := a.c, a.claim.position(v, now)
	lastChance := min(a.deadline, a.callerEndsAt-c.cfg.instant()-takeRoundTrips*c.roundTrip())
	switch {
	case a.find(v.state) >= 0: // an earlier write was applied
		p.turnAt = -never
	case a.yields(v):
		p.turnAt = max(p.turnAt, v.movedAt) + c.turn()
	case a.doubtsQueue(v, p):
		p.turnAt = min(p.turnAt, max(lastChance, max(p.openAt, v.movedAt)+p.slowestTake()))
	case a.joinsReaders(p, now):
		p.turnAt = min(p.turnAt, a.began+min(p.slowestTake(), c.cfg.PollEvery))
	default: // the turns of dead waiters add up, so a call that cannot wait for all of them waits for one
		p.turnAt = min(p.turnAt, max(p.secondAt, lastChance))
	}
	return p
}

// doubtsQueue reports whether the waiters ahead seem to have died long ago. A client that waits briefly and
// exits would never see their turns pass. Its wall clock may be wrong, so it leaves them a few round trips.
func (a *attempt) doubtsQueue(v *view, p position) bool {
	isNew := !v.contended && a.local.lastToken.Load() == 0
	return isNew && p.abandoned(a.c.cfg.WallClock())
}

// yields reports whether the attempt leaves an open lock to others for a turn.
func (a *attempt) yields(v *view) bool {
	wasLast := v.token > 0 && v.token == a.local.lastToken.Load()
	standsBack := a.o.yields && a.o.waitLimit > 0 && wasLast
	return (a.o.yieldsAlways || standsBack) && !v.names(&a.ticket)
}

// joinsReaders reports whether the attempt is a try for which only other readers are in the way. It
// does not fail, but lets those in the queue go first for a few of their round trips.
func (a *attempt) joinsReaders(p position, now time.Duration) bool {
	sharedTry := a.o.waitLimit == 0 && a.o.mode == Shared
	return sharedTry && now >= p.openAt && p.firstWriter() == nil
}

// needsQueue reports whether the attempt's next step depends on the queue. That is not so while it only
// waits for a holder.
func (a *attempt) needsQueue(p position, now time.Duration) bool {
	switch {
	case a.o.unqueued:
		return a.posted
	case now >= p.openAt:
		return true
	case a.o.waitLimit == 0:
		return false
	}
	return p.own == nil || now >= a.postAt(p)
}

// wantsTicket reports whether the attempt should be in the queue.
func (a *attempt) wantsTicket(v *view, p position, now time.Duration) bool {
	if a.o.unqueued {
		return v.names(&a.ticket) // the holder wants to know whether it is waiting
	}
	return now < a.deadline || a.joinsReaders(p, now) && a.taking.outrun(a.c)
}

// take tries once to write the attempt's entry among the holders.
func (a *attempt) take(ctx context.Context) error {
	// Another goroutine may have written while the attempt waited for local.writing.
	r := a.send(ctx, func(base *view, now time.Duration) (state, bool) {
		if _, _, granted := a.grant(base.state, now); granted || now < a.position(base, now).turnAt {
			return state{}, false
		}
		s := a.join(base, now)
		s.served = a.served(base, now)
		return s, true
	})
	if a.o.unqueued {
		return a.handle(ctx, a.complete(ctx, r, a.read))
	}
	return a.handle(ctx, a.complete(ctx, r, a.readBoth)) // whoever was faster may have left a queue
}

// accept returns the lease if v grants it. An exclusive lease keeps the attempt's turn.
func (a *attempt) accept(v *view, now time.Duration) *Lease {
	sentAt, end, ok := a.grant(v.state, now)
	if !ok {
		return nil
	}
	if a.turn != nil && a.o.mode == Shared {
		a.turn.unlock()
		a.turn = nil
	}
	a.endsAt, a.taking = never, races{}
	a.leaveQueueLater(a.caller)
	return startLease(a.caller, &a.claim, a.turn, v, sentAt, end)
}

// giveUp ends an attempt that may wait no longer, or prepares that.
func (a *attempt) giveUp(ctx context.Context, now time.Duration) error {
	switch {
	case len(a.sent) > 0:
		return a.handle(ctx, a.update(ctx, a.withdraw))
	case now >= a.position(a.lastReply, now).turnAt: // a watch does not prove that the lock was held during this call
		return a.handle(ctx, a.read(ctx))
	}
	held := a.heldError(a.lastReply, !a.o.try)
	if a.queued() {
		a.leaveQueue(ctx) // now, because the process may exit
	}
	return held
}

// wait returns when the lease record may have changed, and at the latest when the attempt has
// something to do.
func (a *attempt) wait(ctx context.Context, v *view, p position, postAt time.Duration) error {
	c, now := a.c, a.c.rt.Now()
	until := min(p.turnAt, postAt)
	if now < a.deadline {
		until = min(until, a.deadline)
	}
	// Each ticket ahead needs two round trips, and a lock that has been held for long is likely to stay held.
	poll := max(2*time.Duration(len(p.ahead)+1)*c.roundTrip(), (now-max(a.began, v.movedAt))/2)
	poll = min(max(poll, c.cfg.PollEvery/pollRange), c.cfg.PollEvery)
	if c.watcher != nil && len(p.ahead) < maxWatchers {
		limit := c.cfg.waiterTTL() / 2 // a watch may miss a change
		if now >= p.openAt {
			// Those ahead may have left the queue, which the watch does not report.
			a.pollAt = cmp.Or(a.pollAt, now+poll)
			limit = a.pollAt - now
		} else {
			a.pollAt = 0
		}
		if err := a.watch(ctx, min(limit, until-now)); err == nil {
			a.current = a.current && (c.rt.Now() < now+limit) && c.rt.Now() < postAt
			return nil
		}
	}
	a.current = len(p.ahead) == 0 && p.turnAt <= min(until, now+poll) // a takeover needs no further read
	return c.rt.Sleep(ctx, min(until, now+poll)-c.rt.Now())
}

// watch waits for a change of the lease record for at most d. It returns an error if the watch failed.
func (a *attempt) watch(ctx context.Context, d time.Duration) error {
	ctx, stop := withTimeout(ctx, a.c.rt, d, nil)
	defer stop()
	if a.watched == nil {
		a.watched = &a.lastReply.rev
	}
	// A watch may lag, so the next one goes on from the revision that this one reports.
	rev, plausible, err := a.c.watch(ctx, a.local, *a.watched)
	if err == nil {
		a.watched, a.current = &rev, plausible
	} else if ctx.Err() == nil {
		return err
	}
	return nil
}

// handle records the result of a request. After a failure it backs off, or returns the
// error if the attempt must end.
func (a *attempt) handle(ctx context.Context, r reply) error {
	c, err := a.c, r.err()
	a.current, a.pollAt = r.view != nil && err == nil, 0
	if r.view != nil {
		a.lastReply = r.view
	}
	switch {
	case errors.Is(err, ErrRefused):
		if _, foreign := errors.AsType[*FormatError](err); foreign {
			a.sent, a.unanswered = nil, false // they can no longer be applied, nor be undone
		}
		a.failures = 0
		return err
	case r.outcome == applied, r.outcome == inDoubt && a.confirmedBy(r.view):
		a.failures, a.current = 0, true
		if r.view.token > r.base.token && len(r.base.holders) > 0 && r.base.holders[0].expired(c.rt.Now()) {
			c.log.Info("lock taken over", "lock", a.local.name, "token", r.view.token)
		}
	case err == nil && r.outcome == conflicted:
		a.failures = 0
	case err != nil && ctx.Err() == nil:
		return a.retryAfter(ctx, err)
	case err != nil && a.failures == 0 && c.rt.Now()-a.steppedAt > max(c.timeout()/sendsPerTimeout, 4*c.roundTrip()):
		a.failures, a.storeErr = 1, errRequestTimeout
	}
	return nil
}

// confirmedBy reports whether v, which may be nil, shows that the attempt's last write was applied.
func (a *attempt) confirmedBy(v *view) bool { return v != nil && a.find(v.state) >= 0 && !a.inDoubt() }

// retryAfter backs off after a failed request, but not beyond the time of a takeover. It returns an
// error if the attempt must end.
func (a *attempt) retryAfter(ctx context.Context, err error) error {
	c, now := a.c, a.c.rt.Now()
	a.failures, a.storeErr = a.failures+1, err
	timedOut := a.o.waitLimit == 0 && errors.Is(err, errRequestTimeout)
	if timedOut || a.failures > maxLateFailures && now >= a.deadline {
		if a.o.try {
			return unreachable(err)
		}
		return ErrWaitLimit
	}
	c.logRetry(ctx, "acquire", a.local.name, a.failures, err)
	d := errorBackoff(a.failures, min(c.cfg.PollEvery, c.cfg.waiterTTL()/3), c.rt.Uint64())
	if p := a.position(a.local.view(), now); now < p.turnAt {
		d = min(d, p.turnAt-now)
	}
	return c.rt.Sleep(ctx, d)
}

// noteWaiting calls the Waiting hook for the first v that shows for whom the attempt waits.
func (a *attempt) noteWaiting(v *view) {
	if hook := a.c.cfg.Hooks.Waiting; hook != nil && !a.waited && v != nil {
		if held := a.heldError(v, false); held.Owner != "" {
			a.waited = true
			hook(held)
		}
	}
}

// heldError describes what keeps the attempt from acquiring the lock in v.
func (a *attempt) heldError(v *view, waited bool) *HeldError {
	now := a.c.rt.Now()
	p := a.position(v, now)
	e := &HeldError{Name: a.local.name, Owner: v.successor.owner, Reserved: len(v.holders) == 0, Waited: waited, FreeIn: max(0, min(p.turnAt, p.expiredAt())-now)}
	if len(v.holders) > 0 {
		e.Owner, e.Token, e.TTL = v.holders[0].owner, v.token, v.holders[0].ttl
	} else if e.Owner == "" && len(p.ahead) > 0 {
		e.Owner = p.ahead[0].owner
	}
	if w := p.firstWriter(); w != nil && len(v.holders) > 0 && p.openAt == -never {
		e.Writer = w.owner
	}
	if now < p.openAt {
		e.FreeIn = p.openAt - now
		firstSight := a.known == nil && now-a.began < e.TTL
		e.NeedsWallClock = firstSight && (a.c.cfg.MaxClockSkew == 0 || v.holders[0].expiresMillis == 0)
	}
	return e
}

// lastSeen returns the attempt's last reply. If it has spent its time behind another write of the client and has
// none, it returns what the client has learned since the attempt began, or nil.
func (a *attempt) lastSeen() *view {
	if v := a.local.view(); a.lastReply == nil && v.since > a.began {
		return v
	}
	return a.lastReply
}

// contended reports whether the attempt is past its wait limit for a lock that is held in v, on a store that answers.
func (a *attempt) contended(v *view) bool {
	late, held := a.o.waitLimit > 0 && a.c.rt.Now() >= a.deadline, v != nil && len(v.holders) > 0
	return late && held && a.failures == 0
}

// finalError returns the error of an attempt that ended with err. As long as the record
// may name the attempt, or any of its writes is unanswered, the error is not Definite.
func (a *attempt) finalError(op string, err error) error {
	if held, ok := err.(*HeldError); ok && a.caller.Err() == nil { //nolint:errorlint // a wrapped one is the cause of a context
		return held
	}
	switch v := a.lastSeen(); {
	case errors.Is(err, ErrContended) && !a.o.try:
		err = fmt.Errorf("%w: %w", ErrWaitLimit, err)
	case a.contended(v) && !provesFailure(err):
		err = fmt.Errorf("%w: %w: %w", err, ErrContended, &indefiniteError{a.heldError(v, false)})
	case len(a.sent) == 0 && !a.unanswered:
	case errors.Is(err, ErrWaitLimit) && a.caller.Err() == nil:
		err = fmt.Errorf("not known to have failed: %w", ErrWaitLimit)
	case Definite(err) || errors.Is(err, ErrHeld):
		err = fmt.Errorf("not known to have failed: %w", &indefiniteError{err})
	}
	if a.failures > 0 && !errors.Is(err, ErrUnreachable) {
		err = fmt.Errorf("%w: %w", err, indefinite(unreachable(a.storeErr)))
	}
	return fmt.Errorf("%s lock %q: %w", op, a.local.name, err)
}

// rollBack removes what a failed attempt has written or may still write, even if that has
// become a grant. If it cannot do so within a TTL, the entry expires.
func (a *attempt) rollBack(ctx context.Context) error {
	c := a.c
	limited, stop := withTimeout(ctx, c.rt, c.cfg.TTL, errRequestTimeout)
	defer stop()
	for failures := 0; len(a.sent) > 0; {
		err := a.insist(limited, a.withdraw).err()
		if err == nil || len(a.sent) == 0 {
			continue
		}
		failures++
		if errors.Is(err, ErrRefused) || !c.afterFailures(limited, failures) {
			return fmt.Errorf("lock %q: %w: %w", a.local.name, errLeftBehind, indefinite(err))
		}
	}
	if a.queued() {
		a.leaveQueue(ctx)
	}
	return nil
}
