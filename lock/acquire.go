package lock

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// Acquire acquires the named lock. It blocks until the lock is granted, ctx is
// done or the wait limit is reached, and retries after conflicts, lost replies and
// while the store is unavailable.
//
// Waiters are served in FIFO order, as long as they are alive and notice their turn
// in time. The first waiter may be overtaken once if the lock is released right after
// it arrives.
//
// The error matches ErrWaitLimit, ErrClosed or ErrRefused (a *FormatError, or a
// request that the store refused), or is the cause of ctx. If it is a *HeldError or
// Definite, the lock was not acquired. After any other error a request in flight
// may still win the lock; the client then releases it in the background.
//
// If the store was failing when the wait ended, the error is not a *HeldError. It
// then also matches ErrUnreachable and wraps the store's last error.
func (c *Client) Acquire(ctx context.Context, name string, options ...AcquireOption) (*Lease, error) {
	return c.acquireWith(ctx, name, acquireOptions{}, options)
}

// TryAcquire acquires the lock if it is free, or if its holder has not renewed for
// a whole lease. Otherwise it returns a *HeldError immediately. The client
// remembers between calls when it first saw a heartbeat, so calling TryAcquire
// repeatedly does take over from a dead holder. It takes a free lock even if others
// are waiting for it, like sync.Mutex.TryLock.
func (c *Client) TryAcquire(ctx context.Context, name string, options ...AcquireOption) (*Lease, error) {
	return c.acquireWith(ctx, name, acquireOptions{try: true}, options)
}

// Do acquires the lock, calls f and releases the lock. The context passed to f is
// canceled when ctx is done, when the lease is lost (context.Cause then matches ErrLost)
// or when the client is closed (ErrClosed). Unless it is lost, the lock is held until f
// returns. Do returns the errors of f and of the release, joined; the result matches
// ErrLost if the lease was lost before f returned.
func (c *Client) Do(ctx context.Context, name string, f func(context.Context, *Lease) error, options ...AcquireOption) (err error) {
	c.enterDo()
	defer c.leaveDo(ctx)
	l, err := c.acquireWith(ctx, name, acquireOptions{scoped: true}, options)
	if err != nil {
		return err
	}
	defer func() {
		lost := l.lostErr()
		releaseErr := l.Release(context.WithoutCancel(ctx))
		if lost != nil {
			releaseErr = lost
		}
		err = errors.Join(err, releaseErr)
	}()
	return f(l.Context(), l)
}

func (c *Client) acquireWith(ctx context.Context, name string, o acquireOptions, options []AcquireOption) (*Lease, error) {
	o.mode = Exclusive
	for _, option := range options {
		option(&o)
	}
	if err := checkName(name); err != nil {
		return nil, err
	}
	c, err := c.withOptions(&o)
	if err == nil && o.mode == Exclusive && c.holdsShared(ctx, name) {
		err = ErrUpgrade
	}
	if err != nil {
		return nil, fmt.Errorf("acquire lock %q: %w", name, err)
	}
	return c.newAttempt(ctx, name, o).acquire(ctx)
}

func (c *Client) newAttempt(ctx context.Context, name string, o acquireOptions) *attempt {
	a := &attempt{c: c, name: name, serial: c.nextSerial(), o: o, ctx: ctx, began: c.rt.Now()}
	if o.isSession {
		a.ctx = context.Background() // a session belongs to no caller
	}
	return a
}

// acquire runs the attempt within its limits, and cleans up if it fails.
func (a *attempt) acquire(ctx context.Context) (*Lease, error) {
	c, o := a.c, &a.o
	limited, leave, err := c.beginAcquire(ctx, a.serial)
	if err != nil {
		return nil, fmt.Errorf("acquire lock %q: %w", a.name, err)
	}
	defer leave()
	if o.waitLimit > 0 {
		var stop func()
		limited, stop = withTimeout(limited, c.rt, o.waitLimit, ErrWaitLimit)
		defer stop()
	}
	l, err := a.run(limited)
	if (errors.Is(err, ErrWaitLimit) || errors.Is(err, ErrRefused)) && ctx.Err() == nil {
		l, err = a.leaveQueue(ctx, err)
	}
	if err == nil && c.track(l) {
		if l.session != nil && l.session.endCause() != nil {
			l.lose(LostExpired) // the session was lost before this lease joined it
		}
		if hook := c.cfg.Hooks.Granted; hook != nil && !o.isSession {
			hook(l)
		}
		return l, nil
	}
	a.cleanUp(l)
	if err == nil {
		err = ErrClosed
	}
	return nil, a.finalError(err, ctx.Err() == nil)
}

// Locker returns the named lock as a sync.Locker, for code that expects one. Lock
// waits without a limit, and panics if the client is closed or the store refuses the
// request. Unlock panics if the lock is not held. Neither reports that the lease was
// lost in between; use Acquire if that matters. Close waits for Unlock as it waits
// for Do.
func (c *Client) Locker(name string) sync.Locker { return &locker{c: c, name: name} }

type locker struct {
	c    *Client
	name string
	mu   sync.Mutex
	held *Lease
}

func (l *locker) Lock() {
	ctx := context.Background()
	l.c.enterDo()
	lease, err := l.c.acquireWith(ctx, l.name, acquireOptions{scoped: true}, nil)
	if err != nil {
		l.c.leaveDo(ctx)
		panic(err)
	}
	l.mu.Lock()
	lost := l.held
	l.held = lease
	l.mu.Unlock()
	if lost != nil { // no Unlock will find it
		l.c.leaveDo(ctx)
	}
}

func (l *locker) Unlock() {
	l.mu.Lock()
	lease := l.held
	l.held = nil
	l.mu.Unlock()
	if lease == nil {
		panic(fmt.Sprintf("lock: Unlock of lock %q, which is not held", l.name))
	}
	_ = lease.Release(context.Background()) // if it fails, the lease expires
	l.c.leaveDo(context.Background())
}
