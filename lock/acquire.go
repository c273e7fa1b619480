package lock

import (
	"context"
	"fmt"
)

// Acquire acquires the named lock. It blocks until the lock is granted or ctx is done,
// and retries while the store is unavailable. Waiters are served in FIFO order;
// the package documentation has the limits of that.
//
// The error matches ErrWaitLimit (see WithWaitLimit), ErrClosed or ErrRefused, or is the
// cause of ctx. If the store was failing at the time, it also matches ErrUnreachable and
// wraps the store's last error. A *HeldError or a Definite error proves that the lock was
// not acquired. After any other, the client undoes its writes in the background.
func (c *Client) Acquire(ctx context.Context, name string, opts ...Option) (*Lease, error) {
	return c.start(ctx, "acquire", name, parseOptions(opts), (*attempt).acquire)
}

// TryAcquire is like Acquire, but returns a *HeldError instead of waiting for other
// holders or for the queue. It gives up after four failed requests or one that times out,
// and with ErrContended if its writes keep losing to others. A reader may wait for a few
// round trips, to let other readers through that are in the queue.
//
// The client remembers since when it has seen each heartbeat, for up to 65,536 locks, so
// calling TryAcquire repeatedly on the same Client takes over from a dead holder.
func (c *Client) TryAcquire(ctx context.Context, name string, opts ...Option) (*Lease, error) {
	return c.Acquire(ctx, name, append(opts[:len(opts):len(opts)], try)...)
}

// start runs an attempt. It cleans up if run fails, or if a hook panics.
func (c *Client) start(ctx context.Context, op, name string, o options, run func(*attempt, context.Context) (*Lease, error)) (*Lease, error) {
	c, err := c.withOptions(&o)
	if err == nil && !o.gate {
		err = checkName(name)
	}
	if err == nil && o.mode == Exclusive && c.holdsShared(ctx, name) {
		err = ErrUpgrade
	}
	if err != nil {
		return nil, fmt.Errorf("%s lock %q: %w", op, name, err)
	}
	running, serial, err := c.beginCall(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s lock %q: %w", op, name, err)
	}
	now := c.rt.Now()
	a := &attempt{claim: c.newClaim(name, serial, o), caller: ctx, began: now, steppedAt: now, callerEndsAt: never}
	var l *Lease
	returned := false
	defer func() {
		defer c.endCall(serial)
		if l == nil {
			a.abort()
		} else if !returned {
			l.stop()
			c.cleanUp(ctx, serial, l.free)
		}
	}()
	if hook := c.cfg.Hooks.Acquiring; hook != nil {
		hook(name)
	}
	if l, err = run(a, running); err != nil {
		err = a.finalError(op, err)
	}
	if hook := c.cfg.Hooks.Waited; hook != nil {
		hook(name, c.rt.Now()-a.began, err)
	}
	if err != nil {
		return nil, err
	}
	if !c.track(l) {
		return nil, fmt.Errorf("%s lock %q: %w", op, name, ErrClosed)
	}
	if hook := c.cfg.Hooks.Granted; hook != nil {
		hook(l)
	}
	returned = true
	return l, nil
}

// abort ends an attempt that got no lease.
func (a *attempt) abort() {
	if a.turn != nil {
		a.turn.unlock()
	}
	if len(a.sent) == 0 && !a.queued() {
		a.c.locals.close(a.local)
		return
	}
	a.c.cleanUp(a.caller, a.serial, func(ctx context.Context) error {
		defer a.c.locals.close(a.local)
		return a.rollBack(ctx)
	})
}

// readerKey is the key under which the context of a shared lease holds that lease.
type readerKey struct {
	client *clientState
	name   string
}

// holdsShared reports whether ctx derives from a shared lease of the named lock that the
// client still holds.
func (c *Client) holdsShared(ctx context.Context, name string) bool {
	l, ok := ctx.Value(readerKey{c.clientState, name}).(*Lease)
	return ok && l.endCause() == nil
}
