package lock

import (
	"context"
	"errors"
	"fmt"
	"time"
)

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
// The error wraps the store's, and is never Definite.
func (l *Lease) RenewErr() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.renewErr
}

// untilRenewal returns the time until the next renewal is due.
func (l *Lease) untilRenewal() time.Duration {
	now := l.c.rt.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sentAt + l.c.cfg.RenewEvery - now
}

// heartbeat renews the lease until it ends.
func (l *Lease) heartbeat() {
	c := l.c
	for failures := 0; ; {
		pause := l.untilRenewal()
		if pause > 0 {
			failures = 0
		} else if err := l.renewWithHooks(l.work, true); err != nil && l.work.Err() == nil {
			failures++
			c.logRetry(l.work, "renew", l.name, failures, err)
			pause = errorBackoff(failures, c.cfg.RenewEvery/2, c.rt.Uint64())
		}
		if c.rt.Sleep(l.work, pause) != nil {
			return
		}
	}
}

func (l *Lease) renewWithHooks(ctx context.Context, background bool) error {
	hooks := &l.c.cfg.Hooks
	if hooks.RenewStart != nil {
		hooks.RenewStart(l)
	}
	err := l.renewWithEdit(ctx, background)
	if ended := l.endCause(); ended != nil {
		err = ended
	} else if err != nil {
		err = fmt.Errorf("renew lock %q: %w", l.name, err)
	}
	if hooks.RenewEnd != nil {
		hooks.RenewEnd(l, err)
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
	e := l.pendingEdit()
	if e != nil && e.refused && background {
		e = nil
	}
	err := l.renew(ctx, e)
	if e != nil {
		e.refused = errors.Is(err, ErrRefused)
	}
	if err == nil {
		l.dropEdit(e)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil || ctx.Err() == nil {
		l.renewErr = indefinite(err)
	}
	return err
}

// renew writes a new heartbeat, and tries again at once after each conflict.
func (l *Lease) renew(ctx context.Context, e *edit) error {
	k, first := l.claim, l.claim.nextSeq
	for {
		if !l.Valid() {
			return l.lose(LostExpired)
		}
		var replaced Revision
		r := k.update(ctx, func(base *view, now time.Duration) (state, bool) {
			if replaced = base.rev; !base.holds(l.id) || !l.Valid() {
				return state{}, false
			}
			next := base.replace(base.index(l.id), k.heartbeat(l.id, l.c.cfg.recordTTL(), base, now))
			return l.c.rules.advance(e.apply(next), now), true
		})
		switch {
		case r.readErr != nil:
			return indefinite(r.readErr) // it says nothing about the write
		case r.view == nil:
			return r.writeErr
		}
		switch statusOf(r.view.state, l.id, l.token) {
		case statusFreed:
			return l.lose(LostFreed)
		case statusReplaced:
			return l.lose(LostTaken)
		case statusStale:
			if l.o.deleteOnRelease { // tokens restart if the record was recreated
				return l.lose(LostTaken)
			}
			return errOldRecord
		}
		// An earlier renewal that was applied late extends the lease too, but only from when
		// that one was sent.
		h := &r.view.entries[r.view.index(l.id)]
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

var errOldRecord = errors.New("the store answered with an old record")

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
