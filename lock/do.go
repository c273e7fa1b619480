package lock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// Do acquires the lock as Acquire does, calls f and releases the lock, even if f panics.
// The context passed to f is canceled when ctx is done, when the lease is lost (its cause
// then matches ErrLost) or when the client is closed (ErrClosed). Unless it is lost, the
// lock is held until f returns.
//
// Do returns the error of Acquire, or those of f and of the release, joined. The result
// matches ErrLost if the lease was lost before f returned.
func (c *Client) Do(ctx context.Context, name string, f func(context.Context, *Lease) error, opts ...Option) (err error) {
	c.busy.add()
	defer c.busy.done()
	l, err := c.Acquire(ctx, name, append(opts[:len(opts):len(opts)], scoped)...)
	if err != nil {
		return err
	}
	defer func() {
		if !l.Valid() {
			_ = l.lose(LostExpired) // in case it expired just now
		}
		lost, releaseErr := l.lostErr(), l.Release(context.WithoutCancel(ctx))
		if lost != nil {
			releaseErr = lost
		}
		err = errors.Join(err, releaseErr)
	}()
	return f(l.Context(), l)
}

// TryDo is like Do, but acquires the lock as TryAcquire does. If the lock is held, it
// returns a *HeldError without calling f.
func (c *Client) TryDo(ctx context.Context, name string, f func(context.Context, *Lease) error, opts ...Option) error {
	return c.Do(ctx, name, f, append(opts[:len(opts):len(opts)], try)...)
}

// Locker returns the named lock as a sync.Locker, for code that expects one. Lock waits
// without a limit, and panics if the client is closed or the store refuses the request.
// Unlock panics if the Locker is not locked. Close waits for Unlock as it waits for Do.
//
// Goroutines that share a Locker always exclude each other, and only one of them at a time
// is in the client's queue. Other processes can get the lock if its lease is lost, which a
// Locker cannot report; use Do if that matters.
func (c *Client) Locker(name string) sync.Locker { return &locker{c: c, name: name} }

type locker struct {
	c     *Client
	name  string
	owned mutex // held from Lock to Unlock, even if the lease is lost
	lease atomic.Pointer[Lease]
}

func (l *locker) Lock() {
	ctx := context.Background()
	if err := l.owned.lock(ctx, l.c.rt); err != nil { // the Runtime has stopped
		panic(err)
	}
	l.c.busy.add()
	var lease *Lease
	defer func() {
		if lease == nil {
			l.c.busy.done()
			l.owned.unlock()
		}
	}()
	lease, err := l.c.Acquire(ctx, l.name, scoped)
	if err != nil {
		panic(err)
	}
	l.lease.Store(lease)
}

func (l *locker) Unlock() {
	lease := l.lease.Swap(nil)
	if lease == nil {
		panic(fmt.Sprintf("lock: Unlock of lock %q, which is not held", l.name))
	}
	_ = lease.Release(context.Background()) // on failure the lease expires
	l.c.busy.done()
	l.owned.unlock()
}
