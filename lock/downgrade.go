package lock

import (
	"context"
	"errors"
	"fmt"
)

// Downgrade exchanges an exclusive lease for a shared one, in one write: no other writer comes in between,
// not even one that waits. The new lease has the next fencing token and the options of the old one, and what was set
// with SetData is stored. Other readers can join it, unless a writer waits before them.
//
// The old lease ends as soon as Downgrade is called, as with Release; ctx may be its Context. After an
// error the caller holds nothing, and the lock is released as by Release. The error matches ErrLost if the lock was no
// longer ours, and ErrReleased if it was released before. Downgrade tries for one TTL at most.
//
// A lease that is shared already, or that Do has acquired and will release, is refused with ErrRefused, and goes on.
func (l *Lease) Downgrade(ctx context.Context) (*Lease, error) {
	if l.o.mode != Exclusive || l.o.tied {
		return nil, fmt.Errorf("downgrade lock %q: the lease must be exclusive, and not one of Do: %w", l.name, ErrRefused)
	}
	r, first := l.beginRelease(false)
	if !first {
		return nil, fmt.Errorf("downgrade lock %q: %w", l.name, ErrReleased)
	}
	l.stopTasks()
	active := ctx.Err() == nil
	l.cancel(ErrReleased)
	if active && errors.Is(context.Cause(ctx), ErrReleased) { // it derives from the lease's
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
	limited, stop := limit(ctx, c.rt, c.cfg.TTL, errRequestTimeout)
	defer stop()
	shared, err := a.acquire(limited)
	if err != nil {
		if ctx.Err() != nil {
			limited, stop = c.cleanupContext(ctx)
			defer stop()
		}
		_ = l.freeAndFinish(limited, r)                            // a lease that is not released expires
		return nil, fmt.Errorf("downgrade: %w", withoutClass(err)) // ErrRefused would say that the lease goes on
	}
	l.finishRelease(r, nil)
	return shared, nil
}

// stepDown is the step of an attempt that downgrades a lease. It never waits for others.
func (a *attempt) stepDown(ctx context.Context) (_ *Lease, done bool, err error) {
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
	next := c.rules.downgraded(w.edited(a.v.state), w.id, a.asHolder())
	switch {
	case next != nil:
		l, err := a.writeGrant(ctx, next, c.rt.Now())
		return l, l != nil, err
	case standingOf(a.v.state, w.id, w.token) == standingFreed:
		return nil, true, &LostError{Name: w.name, Token: w.token, Reason: LostFreed}
	}
	return nil, true, &LostError{Name: w.name, Token: w.token, Reason: LostTaken}
}

// readerKey is the key under which the context of a shared lease has that lease.
type readerKey struct {
	client *holdings
	name   string
}

// readsUnder reports whether ctx comes from a shared lease of the named lock that the client still holds.
func (c *Client) readsUnder(ctx context.Context, name string) bool {
	l, ok := ctx.Value(readerKey{c.holdings, name}).(*Lease)
	return ok && l.over() == nil
}
