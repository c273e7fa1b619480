package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// Release ends the lease and frees the lock. The lease stops being Valid before anything is
// written.
//
// Release returns nil if it freed the lock, even if the lease had expired, as long as no
// other client had taken over. The error matches ErrLost if the lock was no longer ours,
// and ErrUnconfirmed if either may be the case. Any other error means that the store did
// not reply before the lease ended or ctx was done. In the latter case the client keeps
// trying in the background.
//
// If ctx is done already, or is the lease's own Context, Release still tries for up to
// half a TTL, at most 15 s, so it can be deferred with any context. It may be called again, and
// returns the same result once there is one.
func (l *Lease) Release(ctx context.Context) error {
	l.s.c.tasks.add()
	defer l.s.c.tasks.done()
	l.stop() // cancels ctx too, if it derives from the lease's context
	ctx, stop := orBriefly(ctx, l.s.cfg)
	defer stop()
	limited, stopLimit := withTimeout(ctx, l.s.rt, l.releaseLimit(), errUnanswered)
	defer stopLimit()
	final, err := l.free(limited)
	if err == nil {
		// After a very short hold the caller's ticket may still be in the queue, and would make
		// the free lock refuse a try. If the store is slow, the removal goes on in the background.
		l.cleanups.wait(limited, l.s.rt, l.s.cfg.answerLimit())
	}
	if !final && ctx.Err() != nil && l.s.rt.Now() < l.ValidUntil() {
		l.releaseLater()
	} else {
		l.s.c.noteLeftBehind(err)
	}
	return err
}

// stop ends the lease and cancels its context.
func (l *Lease) stop() {
	l.h.stop()
	_ = l.noteEnd()
}

// close is what Client.Close does to a lease.
func (l *Lease) close() {
	if l.o.scoped {
		l.cancel(ErrClosed)
	} else if l.Valid() {
		l.releaseLater()
	}
}

// releaseLater ends the lease, and frees the lock in the background.
func (l *Lease) releaseLater() {
	l.stop()
	l.s.c.cleanUp(l.ctx, l.releaseLimit(), func(ctx context.Context) error {
		_, err := l.free(ctx)
		return err
	})
}

// releaseLimit returns how long a release is worth trying: until others can take the lock anyway,
// but long enough for an answer.
func (l *Lease) releaseLimit() time.Duration {
	return max(l.ValidUntil()-l.s.rt.Now(), l.s.cfg.answerLimit())
}

// free frees the lock of a lease that has ended. It reports whether another call would have the same result.
func (l *Lease) free(ctx context.Context) (final bool, err error) {
	if lost, ok := errors.AsType[*LostError](l.noteEnd()); ok && lost.Reason != LostExpired {
		return true, lost
	}
	l.mu.Lock()
	final, err = l.freed, l.result
	l.mu.Unlock()
	if final {
		return true, err
	}
	var left *view
	err, dataErr := l.withContent(ctx, func(edit func(*record)) (err error) {
		left, err = l.h.release(ctx, edit)
		return err
	})
	if err == nil && l.alone && left.Holder == nil && left.Token <= l.token {
		l.s.c.past.set(l.Name(), pastGrant{token: l.token, left: left})
	}
	final = isFreed(err) || ctx.Err() == nil
	if err = l.describe(cmp.Or(err, dataErr)); !final {
		err = fmt.Errorf("not confirmed, so others may have to wait for its lease to end: %w", indefinite(err))
	}
	if _, lost := errors.AsType[*LostError](err); err != nil && !lost {
		err = fmt.Errorf("release lock %q: %w", l.Name(), err)
	}
	return l.settle(final, err)
}

// settle returns the first final result that any call of free has had, or else its arguments.
func (l *Lease) settle(final bool, result error) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.freed {
		l.freed = final
		l.result = result
	}
	return l.freed, l.result
}
