package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"
)

// attempt is one Acquire in progress. It follows the policy, and writes through its claim.
type attempt struct {
	claim
	caller          context.Context // without the wait limit
	began, deadline time.Duration
	patience        time.Duration // the wait limit, or the time until the deadline of caller
	known           *view         // the client's view when the attempt began, or nil
	turn            *mutex        // local.waiting, once it holds that

	phase     phase
	steppedAt time.Duration // when its last action began
	lastReply *view         // of a request of this attempt; set in phaseCurrent
	watched   Revision      // to pass to the next watch
	backoff
	failures int   // consecutive
	storeErr error // of the last failure, if failures > 0
	blocker  *view // in which it first had to wait, or nil
}

// acquire waits in the local queue, and then in that of the record.
func (a *attempt) acquire(ctx context.Context) (*Lease, error) {
	c, queue := a.c, &a.local.waiting
	a.known, a.deadline = a.local.latest.Load(), a.began+a.o.waitLimit
	if end, ok := ctx.Deadline(); ok {
		a.patience = min(a.patience, end.Sub(systemWallClock()))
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
	a.phase = firstPhase(a.local.latest.Load(), c.caps)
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

// step performs one action.
func (a *attempt) step(ctx context.Context) (*Lease, error) {
	v, now := a.local.view(), a.c.rt.Now()
	if l := a.accept(v, now); l != nil {
		return l, nil
	}
	s := a.situation(v, now)
	action, until := s.next(now)
	a.steppedAt = now
	switch action {
	case actionRead:
		return nil, a.handle(ctx, a.read(ctx))
	case actionJoin, actionWithdraw:
		return nil, a.handle(ctx, a.update(ctx, a.change))
	case actionAsk:
		a.askForPause(ctx)
		a.askedAt, a.phase = a.passed, phaseOutdated
		return nil, nil
	case actionGiveUp:
		// v may be from a watch. Only a reply proves that the lock was held during this call.
		if a.c.rules.positionOf(a.lastReply.state, -1, a.o.mode, now).ahead == 0 {
			return nil, a.handle(ctx, a.read(ctx))
		}
		return nil, a.heldError(a.lastReply, !a.o.try)
	}
	if !a.inDoubt() && until > a.backoffUntil {
		a.failures = 0 // it has nothing to write, so a read is progress
	}
	if s.ahead > 0 {
		a.noteWaiting(v)
	}
	if action == actionWatch {
		if a.watch(ctx, until-now) {
			return nil, nil
		}
		until = min(until, a.c.rt.Now()+s.pollDelay(now))
	}
	a.phase = phaseOutdated
	return nil, a.c.rt.Sleep(ctx, until-a.c.rt.Now())
}

func (a *attempt) position(v *view, now time.Duration) position {
	i := a.find(v.state)
	if i < 0 && passesQueue(v.state, a.patience, now) {
		return position{}
	}
	return a.c.rules.positionOf(v.state, i, a.o.mode, now)
}

func (a *attempt) situation(v *view, now time.Duration) situation {
	c, renewEvery := a.c, a.c.cfg.waiterTTL()/3
	s := situation{
		position: a.position(v, now), backoff: a.backoff, phase: a.phase,
		inRecord: len(a.sent) > 0, heartbeatAt: now, deadline: a.deadline,
		began: a.began, impatient: a.local.gaveUp.Load() == v.token,
		changedAt: v.since, stalledSince: max(a.began, v.tokenSince), roundTrip: c.roundTrip(),
		canWatch: c.watcher != nil, renewEvery: renewEvery, pollEvery: min(c.cfg.PollEvery, renewEvery),
	}
	if s.inRecord && !a.inDoubt() {
		// A lease that is handed over counts from this heartbeat, so RenewEvery applies, within limits.
		s.heartbeatAt = a.sent[len(a.sent)-1].at + min(renewEvery, max(renewEvery/2, c.cfg.RenewEvery))
	}
	return s
}

// change consults the policy again, because another goroutine may have written while the
// attempt waited for local.writing.
func (a *attempt) change(base *view, now time.Duration) (state, bool) {
	if _, _, granted := a.grant(base.state, now); !granted {
		s := a.situation(base, now)
		switch action, _ := s.next(now); action {
		case actionJoin:
			return a.join(base, now, s.ahead == 0), true
		case actionWithdraw:
			return a.withdraw(base, now)
		}
	}
	return state{}, false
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
	l := startLease(a.caller, &a.claim, a.turn, v, sentAt, end)
	if a.c.watcher != nil && a.o.mode == Exclusive && (a.blocker != nil && v.contended || len(v.queue()) > 0) {
		a.c.spawn(func() { l.follow(v.rev) })
	}
	return l
}

// handle records the result of a request. After a failure it backs off, or returns the
// error if the attempt must end.
func (a *attempt) handle(ctx context.Context, r reply) error {
	c, err := a.c, r.err()
	a.phase = phaseOutdated
	if r.view != nil {
		a.phase, a.lastReply, a.watched = phaseCurrent, r.view, r.view.rev
	}
	switch {
	case errors.Is(err, ErrRefused):
		if _, foreign := errors.AsType[*FormatError](err); foreign {
			a.sent, a.unanswered = nil, false // they can no longer be applied, nor be undone
		}
		a.failures = 0
		return err
	case r.outcome == applied, r.outcome == inDoubt && r.view != nil && a.find(r.view.state) >= 0 && !a.inDoubt():
		a.backoff, a.failures = backoff{joined: true}, 0
		if a.find(r.view.state) == 0 && r.base.abandoned(c.rt.Now()) {
			c.log.Info("lock taken over", "lock", a.local.name, "token", r.view.token)
		}
	case err == nil && r.outcome == conflicted:
		a.noteConflict(r.base, r.view, a.o.mode)
		a.backoffFrom, a.failures = c.rt.Now(), 0
		a.backoffUntil = a.backoffFrom + conflictBackoff(a.conflicts, c.roundTrip(), &c.cfg, c.rt.Uint64())
	case err != nil && ctx.Err() == nil:
		a.failures, a.storeErr, a.phase = a.failures+1, err, phaseOutdated
		if a.failures > maxLateFailures && c.rt.Now() >= a.deadline || a.o.waitLimit == 0 && errors.Is(err, errRequestTimeout) {
			if a.o.try {
				return unreachable(err)
			}
			return ErrWaitLimit
		}
		c.logRetry(ctx, "acquire", a.local.name, a.failures, err)
		now := c.rt.Now()
		s := a.situation(a.local.view(), now)
		return c.rt.Sleep(ctx, s.retryDelay(a.failures, now, c.rt.Uint64()))
	case err != nil && a.failures == 0 && c.rt.Now()-a.steppedAt > max(c.timeout()/sendsPerTimeout, gapRoundTrips*c.roundTrip()):
		a.failures, a.storeErr = 1, errRequestTimeout
	}
	return nil
}

// watch waits for a change of the record for at most d. It returns false if the watch failed.
func (a *attempt) watch(ctx context.Context, d time.Duration) bool {
	ctx, stop := withTimeout(ctx, a.c.rt, d, nil)
	defer stop()
	var err error
	a.watched, err = a.c.watch(ctx, a.local, a.watched, func(s state) bool { return len(a.sent) == 0 || a.find(s) >= 0 })
	return err == nil || ctx.Err() != nil
}

// noteWaiting calls the Waiting hook for the first v that shows for whom the attempt waits.
func (a *attempt) noteWaiting(v *view) {
	if a.blocker != nil || v == nil || len(v.entries) == 0 {
		return
	}
	a.blocker = v
	if hook := a.c.cfg.Hooks.Waiting; hook != nil {
		hook(a.heldError(v, false))
	}
}

// heldError describes what keeps the attempt from acquiring the lock in v.
func (a *attempt) heldError(v *view, waited bool) *HeldError {
	now, h := a.c.rt.Now(), &v.entries[0]
	e := &HeldError{Name: a.local.name, Owner: h.owner, Token: v.token, TTL: h.ttl, Waited: waited}
	if p := a.position(v, now); p.ahead > 0 {
		e.FreeIn = p.freeAt - now
		e.NeedsWallClock = a.known == nil && now-a.began < h.ttl && (a.c.cfg.MaxClockSkew == 0 || p.noExpiry)
	}
	for _, w := range v.queue() {
		if e.Writer == "" && a.o.mode == Shared && h.mode == Shared && w.mode == Exclusive {
			e.Writer = w.owner
		}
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
	return a.o.waitLimit > 0 && a.c.rt.Now() >= a.deadline && a.failures == 0 && v != nil && v.held > 0
}

// finalError returns the error of an attempt that ended with err. As long as the record
// may name the attempt, or any of its writes is unanswered, the error is not Definite.
func (a *attempt) finalError(op string, err error) error {
	if held, ok := err.(*HeldError); ok && a.caller.Err() == nil { //nolint:errorlint // a wrapped one is the cause of a context
		return held
	}
	switch v := a.lastSeen(); {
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
	ctx, stop := withTimeout(ctx, c.rt, c.cfg.TTL, errRequestTimeout)
	defer stop()
	var retry retrier
	for r := (reply{}); len(a.sent) > 0; {
		p := a.position(a.local.view(), c.rt.Now())
		if p.yields() || r.outcome == conflicted && r.view != nil && a.find(r.view.state) != 0 { // unless it holds the lock
			r = retry.afterConflict(ctx, &a.claim)
		} else {
			r = a.update(ctx, a.withdraw)
		}
		if err := r.err(); err != nil && len(a.sent) > 0 && (errors.Is(err, ErrRefused) || !retry.afterFailure(ctx, c)) {
			return fmt.Errorf("lock %q: %w: %w", a.local.name, errLeftBehind, indefinite(err))
		}
	}
	return nil
}

// retrier paces the retries of a write that removes an entry.
type retrier struct{ conflicts, failures int }

// afterConflict backs off, and reads the record because it has probably changed meanwhile.
func (r *retrier) afterConflict(ctx context.Context, k *claim) reply {
	r.conflicts++
	d := conflictBackoff(r.conflicts, k.c.roundTrip(), &k.c.cfg, k.c.rt.Uint64())
	if d == 0 {
		return reply{}
	}
	if k.c.rt.Sleep(ctx, d) != nil {
		return reply{readErr: cmp.Or(CauseOf(ctx), ErrClosed)}
	}
	return k.read(ctx)
}

// afterFailure backs off, and reports whether ctx allows another try.
func (r *retrier) afterFailure(ctx context.Context, c *Client) bool {
	r.failures++
	return c.rt.Sleep(ctx, errorBackoff(r.failures, c.cfg.PollEvery, c.rt.Uint64())) == nil
}

// logRetry logs the nth consecutive failure. Only the first of an outage is a warning.
func (c *Client) logRetry(ctx context.Context, op, name string, n int, err error) {
	level := slog.LevelDebug
	if n == 1 {
		level = slog.LevelWarn
	}
	c.log.Log(ctx, level, op+": retrying", "lock", name, "failures", n, "error", err)
}
