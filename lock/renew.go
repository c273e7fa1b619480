package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// retriesPerLease is how often a failing renewal is tried in a TTL. The time between two
// tries adds to an outage; with its jitter it is the shortest between two sends of a request.
const retriesPerLease = 25

// Renew extends the lease to TTL from now, and stores the data set with SetData. It returns
// nil if the store confirmed that. The error matches ErrLost or ErrReleased if the lease
// has ended. After any other error the lease is valid until ValidUntil, and Renew may be
// called again.
func (l *Lease) Renew(ctx context.Context) error { return l.renewWithHooks(ctx, false) }

// Ensure renews the lease unless it stays valid for at least d. Call it before a step that
// takes that long. It fails as Renew does, and also if a renewed lease is shorter than d.
func (l *Lease) Ensure(ctx context.Context, d time.Duration) error {
	if left := l.Remaining(); left > 0 && left >= d {
		return nil
	}
	err := l.Renew(ctx)
	if left := l.Remaining(); err == nil && left < d {
		return fmt.Errorf("lock %q: a renewed lease is valid for %s, not for %s", l.name, left, d)
	}
	return err
}

// RenewErr returns why the last renewal failed, or nil if it succeeded or there was none.
// Once half of the lease has passed, a renewal that has not returned counts as failed. The
// error wraps that of the store or the health check, and is never Definite.
func (l *Lease) RenewErr() error {
	now := l.c.rt.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if now-l.sentAt > l.c.cfg.TTL/2 {
		return cmp.Or(l.renewErr, l.stalledErr)
	}
	return l.renewErr
}

// Why a lease can expire although no renewal has failed.
var (
	errNoRenewal  = errors.New("no renewal was sent in time: the process was paused, or did not call Renew")
	errUnanswered = errors.New("a renewal has no answer: the store is down or too slow for the TTL, or the process was paused")
	errContended  = errors.New("the renewal keeps conflicting with the writes of other clients")
	errCheckHangs = errors.New("the health check has not returned")
)

// note sets one of the lease's errors.
func (l *Lease) note(field *error, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*field = err
}

// untilRenewal returns the time until the next renewal is due.
func (l *Lease) untilRenewal() time.Duration {
	now, every := l.c.rt.Now(), l.c.cfg.RenewEvery
	if l.o.mode == Shared { // a distant reader needs the time for a ticket
		every = min(every, max(every/2, l.c.cfg.TTL-takeRoundTrips*l.c.roundTrip()))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sentAt + every - now
}

// timeToRenew returns how long a renewal may still take: until the holder's grace period
// begins, and after that until the lease ends.
func (l *Lease) timeToRenew(now time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	left, grace := l.end-now, cmp.Or(l.o.grace, l.o.warnLeft)
	if left > grace {
		return left - grace
	}
	return left
}

// heartbeat renews the lease until ctx is done.
func (l *Lease) heartbeat(ctx context.Context) {
	c := l.c
	for failures := 0; ctx.Err() == nil && l.work.Err() == nil; {
		pause := l.untilRenewal()
		if pause > 0 {
			failures = 0
		} else if err := l.renewIfHealthy(); err != nil && l.work.Err() == nil {
			failures++
			c.logRetry(l.work, "renew", l.name, failures, err)
			pause = errorBackoff(failures, min(c.cfg.RenewEvery/2, c.cfg.TTL/retriesPerLease), c.rt.Uint64())
		}
		if c.rt.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// renewIfHealthy is one renewal in the background.
func (l *Lease) renewIfHealthy() (err error) {
	if l.o.healthCheck != nil {
		l.note(&l.stalledErr, errCheckHangs)
		l.c.callBack(func() { err = l.o.healthCheck(l.work) })
		l.note(&l.stalledErr, nil)
	}
	if err == nil {
		return l.renewWithHooks(l.work, true)
	}
	err = indefinite(fmt.Errorf("health check: %w", err))
	l.note(&l.renewErr, err)
	return err
}

func (l *Lease) renewWithHooks(ctx context.Context, background bool) error {
	hooks, call := &l.c.cfg.Hooks, func(f func()) { f() }
	if background {
		call = l.c.callBack
	}
	if hooks.RenewStart != nil {
		call(func() { hooks.RenewStart(l) })
	}
	err := l.renewWithEdit(ctx, background)
	if ended := l.endCause(); ended != nil {
		err = ended
	} else if err != nil {
		err = fmt.Errorf("renew lock %q: %w", l.name, err)
	}
	if hooks.RenewEnd != nil {
		call(func() { hooks.RenewEnd(l, err) })
	}
	return err
}

// renewWithEdit renews the lease and stores its pending edit. Once the store has refused
// an edit, background renewals omit it, or none of them would succeed.
func (l *Lease) renewWithEdit(ctx context.Context, background bool) error {
	if err := l.endCause(); err != nil {
		return err
	}
	if err := l.calls.lock(ctx, l.c.rt); err != nil {
		return err
	}
	defer l.calls.unlock()
	ctx = context.WithValue(ctx, renewingKey{}, l)
	e := l.pendingEdit()
	if e != nil && e.refused && background {
		e = nil
	}
	err := l.renew(ctx, e)
	if l.lostErr() != nil { // a reader may have queued for this renewal
		l.claim.leaveQueueLater(ctx)
	}
	if e != nil {
		e.refused = errors.Is(err, ErrRefused)
	}
	if err == nil {
		l.dropEdit(e)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stalledErr = nil
	if err == nil || ctx.Err() == nil {
		l.renewErr = indefinite(err)
	}
	return err
}

// renew writes a new heartbeat, and tries again at once after each conflict.
func (l *Lease) renew(ctx context.Context, e *edit) error {
	k, first := l.claim, l.claim.nextSeq
	for stalled := errUnanswered; ; stalled = errContended {
		if !l.Valid() {
			return l.lose(LostExpired)
		}
		l.note(&l.stalledErr, stalled)
		var replaced Revision
		r := k.insist(ctx, func(base *view, now time.Duration) (state, bool) {
			replaced = base.rev
			if !base.holds(l.id) || !l.Valid() {
				return state{}, false
			}
			next := base.replace(base.index(l.id), k.heartbeat(l.id, base, now))
			return l.withChanges(next.withoutExpired(now), e), true
		})
		switch {
		case r.readErr != nil:
			return indefinite(r.readErr) // it says nothing about the write
		case r.view == nil:
			return r.writeErr
		}
		if !r.view.holds(l.id) {
			return l.lose(l.lossIn(r.view))
		}
		// An earlier renewal that was applied late extends the lease too, but only from when
		// that one was sent.
		h := &r.view.holders[r.view.index(l.id)]
		extended := l.extend(h, r.view.content)
		switch {
		case !l.Valid():
			return l.lose(LostExpired)
		case extended && h.seq >= first:
			return nil
		case r.view.rev == replaced && r.writeErr != nil:
			return fmt.Errorf("not confirmed yet: %w", r.writeErr)
		case r.view.rev == replaced:
			return errOldRecord
		}
	}
}

// withChanges returns s with what every write of the lease stores: the edit e, which may be nil,
// and the successor.
func (l *Lease) withChanges(s state, e *edit) state {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.successor = l.successor
	return e.apply(s)
}

// lossIn returns why v, a response that is later than the grant, no longer lists the lease.
func (l *Lease) lossIn(v *view) LostReason {
	reason := lossIn(v.state, l.token)
	grantedAgain := v.token > 0 && (reason == LostReset || len(v.holders) > 0)
	if l.o.deleteOnRelease && grantedAgain {
		return LostTaken // tokens restart if the record was recreated
	}
	return reason
}

// extend advances the end of the lease if h is one of its heartbeats. A lease that has
// expired stays so although the store would honor it: Valid may have returned false.
func (l *Lease) extend(h *entry, stored content) bool {
	now := l.c.rt.Now()
	sentAt, end, ok := l.claim.leaseOf(h, now)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !ok || l.state != leaseHeld || max(now, l.checkedAt) >= l.end {
		return false
	}
	l.sentAt, l.end, l.stored = sentAt, end, stored
	return true
}
