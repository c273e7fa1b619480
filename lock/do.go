package lock

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// Do acquires the lock as Acquire does, calls f and releases the lock, even if f panics.
// The context passed to f is canceled when ctx is done, when the lease is lost (its cause
// then matches ErrLost) or when the client is closed (ErrClosed). Unless it is lost, the
// lock is held until f returns.
//
// Do returns the error of Acquire, of f or of the release. Only if both f and the release fail are
// their errors joined. The result matches ErrLost if the lease was lost before f returned.
func (c *Client) Do(ctx context.Context, name string, f func(context.Context, *Lease) error, opts ...Option) (err error) {
	// Close waits for f as a call, but for the release as a task: only while the store answers.
	c.calls.add()
	endCall := sync.OnceFunc(c.calls.done)
	defer endCall()
	l, err := c.Acquire(ctx, name, append(slices.Clip(opts), scoped)...)
	if err != nil {
		return err
	}
	defer func() {
		c.tasks.add()
		defer c.tasks.done()
		endCall()
		ended := l.noteEnd()
		releaseErr := l.Release(context.WithoutCancel(ctx))
		if errors.Is(ended, ErrLost) {
			releaseErr = ended
		}
		switch {
		case err == nil:
			err = releaseErr
		case releaseErr != nil && !errors.Is(err, releaseErr): // f may have returned the cause of its context
			err = errors.Join(err, releaseErr)
		}
	}()
	return f(l.Context(), l)
}

// TryDo is like Do, but acquires the lock as TryAcquire does. If the lock is held, it
// returns a *HeldError without calling f. To replace a holder that has died, ctx must last for a TTL.
func (c *Client) TryDo(ctx context.Context, name string, f func(context.Context, *Lease) error, opts ...Option) error {
	return c.Do(ctx, name, f, append(slices.Clip(opts), try)...)
}
