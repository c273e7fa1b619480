package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Release ends the lease and frees the lock, which hands it to the first waiter. The lease
// stops being Valid before anything is written.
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
	if l.stop() { // cancels ctx too, if it derives from the lease's context
		l.pauseIfAsked(ctx)
	}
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

// remove writes the record without the lease until the outcome is known or ctx is done.
func (l *Lease) remove(ctx context.Context) error {
	l.mu.Lock()
	lost, transferred := l.lost, l.transferred
	l.mu.Unlock()
	if transferred {
		return nil
	}
	if lost != nil && lost.Reason != LostExpired {
		return lost
	}
	s, k := &l.release, l.claim
	var retry retrier
	for r := (reply{}); ctx.Err() == nil; {
		e := l.pendingEdit()
		if r.outcome == conflicted && l.o.mode == Shared {
			r = retry.afterConflict(ctx, k)
		} else {
			r = k.update(ctx, func(base *view, now time.Duration) (state, bool) { return l.released(e.apply(base.state), now) })
		}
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
			if done, err := l.resolveRelease(r.view, e); done {
				return cmp.Or(err, s.dataErr)
			}
			r.readErr = errOldRecord
		}
		if err := r.err(); err != nil && (ctx.Err() == nil || s.lastErr == nil) {
			if s.lastErr = indefinite(err); !retry.afterFailure(ctx, l.c) {
				break
			}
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

// released returns s after the release, and whether s names the lease as a holder.
func (l *Lease) released(s state, now time.Duration) (state, bool) {
	if !s.holds(l.id) {
		return s, false
	}
	s = s.remove(s.index(l.id))
	l.mu.Lock()
	successor := l.successor
	l.mu.Unlock()
	if i := successorIndex(s, successor, now); i > 0 {
		s = s.remove(i).insert(0, s.entries[i])
	}
	return l.c.rules.advance(s, now).excused(), true
}

// resolveRelease returns the result of a release from a record that no longer names the
// lease. done is false if the record is too old to tell.
func (l *Lease) resolveRelease(v *view, e *edit) (done bool, err error) {
	inDoubt := l.release.inDoubt
	unexpired := l.c.rt.Now() < l.ValidUntil() // so nobody has taken the lock over
	status := statusOf(v.state, l.id, l.token)
	if l.o.deleteOnRelease && v.token <= l.token { // tokens restart if the record was recreated
		if unexpired {
			return true, nil
		}
		status = statusReplaced
	}
	switch {
	case status == statusStale:
		return false, nil
	case status == statusFreed && v.token == 0 && !inDoubt:
		return true, &LostError{Name: l.name, Token: l.token, Reason: LostFreed}
	case status == statusFreed && !v.equal(e.apply(v.state).content):
		return true, fmt.Errorf("release lock %q: it was freed, but the record does not have its data", l.name)
	case status == statusFreed, inDoubt && unexpired:
		return true, nil
	case inDoubt:
		return true, fmt.Errorf("release lock %q: %w", l.name, ErrUnconfirmed)
	}
	return true, &LostError{Name: l.name, Token: l.token, Reason: LostTaken}
}

// NameSuccessor makes Release hand the lock to a client with the given owner, ahead of
// other waiters. That client must be waiting in exclusive mode now, or the error matches
// ErrNotWaiting. After an error, or if the successor stops waiting, the release is an
// ordinary one.
func (l *Lease) NameSuccessor(ctx context.Context, owner string) error {
	err := l.endCause()
	if l.o.mode != Exclusive {
		err = fmt.Errorf("the lease is shared: %w", ErrRefused)
	}
	var v *view
	if err == nil {
		v, err = l.c.read(ctx, l.claim.local)
	}
	if err == nil && successorIndex(v.state, owner, l.c.rt.Now()) < 0 {
		err = ErrNotWaiting
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.successor = owner
	if err != nil {
		l.successor = ""
		return fmt.Errorf("lock %q: name successor %q: %w", l.name, owner, err)
	}
	return nil
}

// successorIndex returns the index of the first live writer that owner has in the queue, or -1.
func successorIndex(s state, owner string, now time.Duration) int {
	i := slices.IndexFunc(s.queue(), func(e entry) bool { return e.owner == owner && e.mode == Exclusive && !e.expired(now) })
	if i < 0 || owner == "" {
		return -1
	}
	return s.held + i
}
