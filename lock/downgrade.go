package lock

import (
	"context"
	"errors"
	"fmt"
)

// Downgrade atomically exchanges an exclusive lease for a shared one: no other writer
// gets the lock in between, not even a waiting one. The new lease has the next
// fencing token and the options of the old one. Data set with SetData is stored.
// Other readers can join, unless a writer is ahead of them in the queue.
//
// The old lease ends as soon as Downgrade is called, as with Release; ctx may be its
// Context. After an error the caller holds nothing, and the lock is released as by
// Release. The error matches ErrLost if the lock was no longer ours, and ErrReleased
// if it was already released. Downgrade retries for at most one TTL.
//
// If the lease is already shared or belongs to Do, Downgrade fails with ErrRefused
// and the lease stays valid.
func (l *Lease) Downgrade(ctx context.Context) (*Lease, error) {
	if l.o.mode != Exclusive || l.o.scoped {
		return nil, fmt.Errorf("downgrade lock %q: the lease must be exclusive and not belong to Do: %w", l.name, ErrRefused)
	}
	r, first := l.beginRelease(false)
	if !first {
		return nil, fmt.Errorf("downgrade lock %q: %w", l.name, ErrReleased)
	}
	l.stopTasks()
	active := ctx.Err() == nil
	l.cancel(ErrReleased)
	if active && errors.Is(context.Cause(ctx), ErrReleased) { // ctx derives from the lease's context
		ctx = context.WithoutCancel(ctx)
	}
	l.retryEdit()

	c, o := l.c, l.o
	o.mode, o.try, o.waitLimit = Shared, false, 0
	if o.minHold > 0 {
		o.minHold = max(0, l.keepUntil-c.rt.Now())
	}
	a := c.newAttempt(ctx, l.name, o)
	a.writer = l
	limited, stop := withTimeout(ctx, c.rt, c.cfg.TTL, errRequestTimeout)
	defer stop()
	shared, err := a.acquire(limited)
	if err != nil {
		if ctx.Err() != nil {
			limited, stop = c.cleanupContext(ctx)
			defer stop()
		}
		_ = l.freeAndFinish(limited, r)                          // on failure the lease expires
		return nil, fmt.Errorf("downgrade: %w", indefinite(err)) // ErrRefused would mean that the lease is still valid
	}
	l.finishRelease(r, nil)
	return shared, nil
}

// stepDowngrade is step for an attempt that downgrades a lease. It never waits for
// other clients.
func (a *attempt) stepDowngrade(ctx context.Context) (_ *Lease, done bool, err error) {
	c, w := a.c, a.writer
	if !a.requested {
		a.requested, a.id = true, c.newID(a.serial)
		w.mu.Lock()
		a.v = w.v
		w.mu.Unlock()
	}
	if a.v == nil {
		return nil, false, a.refresh(ctx)
	}
	if contains(a.v.state, a.id) {
		return a.recoverGrant(ctx)
	}
	if err := a.joinSession(ctx); err != nil {
		return nil, false, a.retryOrFail(ctx, err)
	}
	next := c.rules.downgraded(w.withEdit(a.v.state), w.id, a.asHolder())
	switch {
	case next != nil:
		l, err := a.writeGrant(ctx, next, c.rt.Now())
		return l, l != nil, err
	case statusOf(a.v.state, w.id, w.token) == statusFreed:
		return nil, true, &LostError{Name: w.name, Token: w.token, Reason: LostFreed}
	}
	return nil, true, &LostError{Name: w.name, Token: w.token, Reason: LostTaken}
}

// readerKey is the context key under which a shared lease's context holds that lease.
type readerKey struct {
	client *clientState
	name   string
}

// holdsShared reports whether ctx derives from a shared lease of the named lock that
// the client still holds.
func (c *Client) holdsShared(ctx context.Context, name string) bool {
	l, ok := ctx.Value(readerKey{c.clientState, name}).(*Lease)
	return ok && l.endCause() == nil
}
