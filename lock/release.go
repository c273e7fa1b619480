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
// half a TTL, so it can be deferred with any context. It may be called again, and
// returns the same result once there is one.
func (l *Lease) Release(ctx context.Context) error {
	if l.o.minHold > 0 {
		l.awaitMinHold(ctx)
	}
	l.stop() // cancels ctx too, if it derives from the lease's context
	return l.freeNow(ctx)
}

// awaitMinHold waits until keepUntil, or until ctx or the lease's context is done.
func (l *Lease) awaitMinHold(ctx context.Context) {
	caller, stopCaller := context.WithCancel(ctx)
	own, stopOwn := context.WithCancel(l.ctx)
	parallel(l.c.rt, 2, func(i int) {
		_ = l.c.rt.Sleep([]context.Context{caller, own}[i], l.keepUntil-l.c.rt.Now())
		stopCaller()
		stopOwn()
	})
}

// freeNow frees the lock of a stopped lease, in the background if ctx is too short for that.
func (l *Lease) freeNow(ctx context.Context) error {
	c := l.c
	c.busy.add()
	defer c.busy.done()
	ctx, stop := c.cleanupContext(ctx)
	defer stop()
	err := l.free(ctx)
	if errors.Is(err, errNoReply) && ctx.Err() != nil && c.rt.Now() < l.ValidUntil() {
		c.cleanUp(ctx, l.claim.serial, l.free)
	}
	return err
}

// cleanupContext returns ctx or, if that is done, a context with its values that lasts
// for cleanupTimeout. The caller must call stop.
func (c *Client) cleanupContext(ctx context.Context) (_ context.Context, stop func()) {
	if ctx.Err() == nil {
		return ctx, func() {}
	}
	return withTimeout(context.WithoutCancel(ctx), c.rt, c.cleanupTimeout(), errRequestTimeout)
}

// cleanupTimeout leaves time for a retry after one request has timed out, if that fits into half a TTL.
func (c *Client) cleanupTimeout() time.Duration { return min(2*c.timeout(), c.cfg.TTL/2) }

// releaseState is what the tries to release a lease have found out.
type releaseState struct {
	inDoubt bool  // a write may have freed the lock
	dataErr error // the store refused the data, which was dropped
	lastErr error // of the last request that failed
	done    bool  // result is final
	result  error
}

// free removes a stopped lease from the record. It gives up when ctx is done or others can
// take the lock over, but not within cleanupTimeout.
func (l *Lease) free(ctx context.Context) (err error) {
	c := l.c
	defer func() {
		l.leaveClient()
		if errors.Is(err, errNoReply) {
			c.keepForClose(l)
		}
	}()
	limited, stop := withTimeout(ctx, c.rt, max(l.ValidUntil()+c.cfg.LockDelay-c.rt.Now(), c.cleanupTimeout()), errRequestTimeout)
	defer stop()
	if err := l.calls.lock(ctx, c.rt); err != nil { // an earlier call gives up no later than this one
		return fmt.Errorf("release lock %q: %w: another call is in progress: %w", l.name, errNoReply, err)
	}
	defer l.calls.unlock()
	s := &l.release
	if !s.done {
		s.result = l.remove(limited)
		s.done = !errors.Is(s.result, errNoReply)
		c.noteCleanup(l.claim.serial, s.result)
	}
	return s.result
}

// lookForWaiters starts to read the queue during a release, so that the client's next Acquire does not
// pass a waiter. It saves that read if there was no queue an instant ago.
func (l *Lease) lookForWaiters(ctx context.Context) (join func()) {
	c, k, now := l.c, l.claim.local, l.c.rt.Now()
	if q := k.queueView(); q.rev == "" && (l.o.unqueued || now-q.receivedAt < c.cfg.instant()) {
		return func() {}
	}
	if l.o.deleteOnRelease { // the write depends on it
		_ = c.readQueue(ctx, k, now)
		return func() {}
	}
	return c.rt.Go(func() { _ = c.readQueue(ctx, k, now) })
}

// tidy deletes, after a release, the records that an idle lock does not need. If it fails, the next
// release does that.
func (l *Lease) tidy(ctx context.Context) {
	c, k := l.c, l.claim
	if len(k.local.queueView().waiting(k.local.view().served, c.rt.Now())) > 0 || c.dropTicket(ctx, k.local, "") != nil {
		return
	}
	if v := k.local.view(); l.o.deleteOnRelease && v.token == l.token && len(v.holders) == 0 {
		_, _, _ = c.write(ctx, k.local, v, v.state, true)
	}
}

// remove writes the record without the lease until the outcome is known or ctx is done.
func (l *Lease) remove(ctx context.Context) (err error) {
	l.mu.Lock()
	lost, transferred := l.lost, l.transferred
	l.mu.Unlock()
	if transferred {
		return nil
	}
	if lost != nil && lost.Reason != LostExpired {
		return lost
	}
	s, k, join := &l.release, l.claim, l.lookForWaiters(ctx)
	defer func() {
		join()
		if err == nil {
			l.tidy(ctx)
		}
		k.leaveQueueLater(ctx)
	}()
	for failures := 0; ctx.Err() == nil; {
		e := l.pendingEdit()
		r := k.insist(ctx, func(base *view, now time.Duration) (state, bool) {
			next := base.without(func(h entry) bool { return h.id == l.id || h.expired(now) })
			return l.withChanges(next, e), base.holds(l.id)
		})
		s.inDoubt = s.inDoubt || r.outcome == inDoubt
		switch {
		case r.outcome == applied:
			return s.dataErr
		case errors.Is(r.writeErr, ErrRefused) && e != nil:
			l.dropEdit(e)
			s.dataErr = fmt.Errorf("release lock %q: it is free, but its data was not stored: %w", l.name, r.writeErr)
			continue
		case errors.Is(r.err(), ErrRefused) && s.inDoubt:
			return fmt.Errorf("release lock %q: %w", l.name, indefinite(r.err()))
		case errors.Is(r.err(), ErrRefused):
			return fmt.Errorf("release lock %q: %w", l.name, r.err())
		case r.view != nil && !r.view.holds(l.id):
			return cmp.Or(l.resolveRelease(r.view, e), s.dataErr)
		}
		if err := r.err(); err != nil && (ctx.Err() == nil || s.lastErr == nil) {
			failures++
			s.lastErr = indefinite(err)
			if !l.c.afterFailures(ctx, failures) {
				break
			}
		} else if k.taking.lost >= 2 && !k.posted && k.taking.backOff(ctx, l.c) == nil { // it is in no hurry, unlike a renewal
			k.read(ctx)
		}
	}
	if errors.Is(s.lastErr, CauseOf(ctx)) {
		return l.giveUp(s.lastErr)
	}
	return l.giveUp(errors.Join(s.lastErr, CauseOf(ctx)))
}

// giveUp returns the error of a release that got no reply.
func (l *Lease) giveUp(cause error) error {
	return fmt.Errorf("release lock %q: %w; others can take it over %s after its last heartbeat: %w",
		l.name, errNoReply, l.c.cfg.recordTTL(), cause)
}

// resolveRelease returns the result of a release from a record that no longer names the lease.
func (l *Lease) resolveRelease(v *view, e *edit) error {
	inDoubt, reason := l.release.inDoubt, l.lossIn(v)
	unexpired := l.c.rt.Now() < l.ValidUntil()     // so nobody has taken the lock over
	if l.o.deleteOnRelease && v.token <= l.token { // the record may have been recreated
		if unexpired {
			return nil
		}
		reason = LostTaken
	}
	switch {
	case reason == LostReset, v.token == 0 && reason == LostFreed && !inDoubt:
	case reason == LostFreed && !v.equal(e.apply(v.state).content):
		return fmt.Errorf("release lock %q: it was freed, but the record does not have its data", l.name)
	case reason == LostFreed, inDoubt && unexpired:
		return nil
	case inDoubt:
		return fmt.Errorf("release lock %q: %w", l.name, ErrUnconfirmed)
	}
	return &LostError{Name: l.name, Token: l.token, Reason: reason}
}
