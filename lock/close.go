package lock

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"
)

// Close shuts the client down. It releases all leases, and makes every Acquire in progress
// leave the queue and return ErrClosed. It waits for these calls and for the client's
// background tasks, so the process may exit when it returns. For a hook or another callback on
// such a task it waits only a hundredth of the TTL, so those may call Close.
//
// Close never frees a lock under a running Do or a locked Locker. It cancels the context of
// the lease with cause ErrClosed and waits for the release. If it has to stop waiting, as
// when the function of Do itself calls Close, it returns an error, and the lease is renewed
// until the function returns.
//
// Close waits until ctx is done, or for about one TTL. If ctx is done already, or is the
// Context of one of the leases, Close still works for up to half a TTL. It returns an
// error for each lock that it could not free, joined. It does not retry a release that had
// failed before, or the lock of a lost lease: those expire. It may be called again.
func (c *Client) Close(ctx context.Context) error {
	deadline := c.rt.Now() + c.cfg.TTL
	c.mu.Lock()
	c.closed = true
	tracked := slices.SortedFunc(maps.Keys(c.leases), func(a, b *Lease) int { return cmp.Compare(a.claim.serial, b.claim.serial) })
	cancelAll(c.calls)
	c.mu.Unlock()
	for _, l := range tracked {
		if l.o.scoped {
			l.cancel(ErrClosed)
		} else {
			l.stop()
		}
	}
	ctx, stop := c.cleanupContext(ctx)
	defer stop()
	tracked = slices.DeleteFunc(tracked, func(l *Lease) bool { return !errors.Is(l.endCause(), ErrReleased) })
	for i, err := range c.freeAll(ctx, tracked) {
		c.noteCleanup(tracked[i].claim.serial, err)
	}
	var errs []error
	if !c.drain(ctx, max(deadline, c.rt.Now()+c.cfg.RequestTimeout)) {
		errs = append(errs, errStillBusy)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, serial := range slices.Sorted(maps.Keys(c.leftBehind)) {
		errs = append(errs, c.leftBehind[serial])
	}
	clear(c.leftBehind)
	return errors.Join(errs...)
}

// drain waits for the calls and tasks in progress until ctx is done or the deadline, and
// reports whether they have ended. Cleanups that are left are canceled, and record why.
func (c *Client) drain(ctx context.Context, deadline time.Duration) bool {
	idle := c.busy.wait(ctx, c.rt, deadline-c.rt.Now())
	c.cleaning.wait(ctx, c.rt, deadline-c.rt.Now())
	c.callbacks.wait(ctx, c.rt, c.cfg.moment())
	idle = idle && c.busy.wait(ctx, c.rt, deadline-c.rt.Now()) // the rest of their tasks
	c.mu.Lock()
	c.gaveUp = !idle
	cancelAll(c.cleanups)
	c.mu.Unlock()
	return c.cleaning.wait(context.WithoutCancel(ctx), c.rt, c.cfg.RequestTimeout) && idle
}

// cancelAll cancels the calls in the order in which they began. Map order is random, and a
// simulated run must be reproducible.
func cancelAll(calls map[uint64]context.CancelCauseFunc) {
	for _, serial := range slices.Sorted(maps.Keys(calls)) {
		calls[serial](ErrClosed)
	}
}

// maxParallelReleases bounds the requests in flight while many leases are released.
const maxParallelReleases = 16

// freeAll frees the locks of stopped leases, and returns the result of each. It skips those
// that expire before their turn, so during an outage it takes about one TTL in total.
func (c *Client) freeAll(ctx context.Context, leases []*Lease) []error {
	errs := make([]error, len(leases))
	var next atomic.Int64
	var failing atomic.Bool
	parallel(c.rt, min(len(leases), maxParallelReleases), func(int) {
		for i := int(next.Add(1)) - 1; i < len(leases); i = int(next.Add(1)) - 1 {
			if l := leases[i]; failing.Load() && c.rt.Now() >= l.ValidUntil() {
				errs[i] = l.giveUp(errRequestTimeout)
				l.leaveClient()
			} else {
				errs[i] = l.free(ctx)
				failing.Store(errors.Is(errs[i], errNoReply))
			}
		}
	})
	return errs
}

// beginCall registers an Acquire. It returns a context that Close cancels, and the serial
// number of the call. The caller must call endCall.
func (c *Client) beginCall(ctx context.Context) (_ context.Context, serial uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, 0, ErrClosed
	}
	c.lastSerial++
	ctx, c.calls[c.lastSerial] = context.WithCancelCause(ctx)
	c.busy.add()
	return ctx, c.lastSerial, nil
}

func (c *Client) endCall(serial uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls[serial](nil)
	delete(c.calls, serial)
	c.busy.done()
}

// track adds l to the leases that Close ends. It returns false if the client is closed.
func (c *Client) track(l *Lease) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed && l.endCause() == nil {
		c.leases[l] = struct{}{}
	}
	return !c.closed
}

// keepForClose tracks a lease that a closed client failed to release, for the next Close.
func (c *Client) keepForClose(l *Lease) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		c.leases[l] = struct{}{}
	}
}

// cleanUp runs f in the background, with the values of ctx, to remove the entry of the
// claim with the given serial number. Close waits for it, and reports its error.
func (c *Client) cleanUp(ctx context.Context, serial uint64, f func(context.Context) error) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	c.mu.Lock()
	c.lastSerial++
	key := c.lastSerial
	c.cleanups[key] = cancel
	if c.gaveUp {
		cancel(ErrClosed)
	}
	c.mu.Unlock()
	c.cleaning.spawnWithin(c.rt, 0, func() {
		c.noteCleanup(serial, f(ctx))
		cancel(nil)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.cleanups, key)
	})
}

// noteCleanup records for Close the latest result of removing a claim's entry.
func (c *Client) noteCleanup(serial uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil || errors.Is(err, ErrLost) || errors.Is(err, ErrUnconfirmed) {
		delete(c.leftBehind, serial)
	} else if c.closed {
		c.leftBehind[serial] = err
	}
}

// callBack calls the user's function f from a task of spawn. Close waits only briefly for
// f, because f may have called it.
func (c *Client) callBack(f func()) {
	c.callbacks.add()
	c.busy.done()
	defer c.callbacks.done()
	defer c.busy.add()
	f()
}

// spawn runs f in a task that Close waits for.
func (c *Client) spawn(f func()) { c.busy.spawnWithin(c.rt, 0, f) }
