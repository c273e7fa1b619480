package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"
)

// Release releases the lock, and hands it to the successor if one was named
// (NameSuccessor). The lease stops being Valid as soon as Release is called (but see MinHold), and the
// heartbeat is stopped before anything is written.
//
// Release returns nil if this call freed the lock, even if the lease had expired
// before, as long as no other client had taken over. It returns an error that matches
// ErrLost if the lock was no longer ours, and ErrUnconfirmed if it cannot tell which
// of the two happened. If the store did not reply before ctx was done or the lease
// ended, it returns another error; others can then take the lock over once they have
// seen no heartbeat for TTL, as after a crash. A renewal still in flight counts as a
// heartbeat when it is applied.
//
// If ctx is done already, or is the lease's own Context, Release still frees the lock,
// and tries for twice RequestTimeout. So it can be deferred with any context.
//
// A call that overlaps another waits for its result, or until ctx is done. A later call
// returns the same result, unless the store had not replied: then it tries again.
func (l *Lease) Release(ctx context.Context) error {
	if l.o.minHold > 0 {
		held, stop := withTimeout(ctx, l.c.rt, max(0, l.keepUntil-l.c.rt.Now()), nil)
		_ = latch{ctx: l.ctx}.waitFor(held, l.c.rt) // whichever ends first
		stop()
	}
	r, mine := l.stopHolding() // cancels ctx too, if it derives from the lease's context
	ctx, stop := l.c.cleanupContext(ctx)
	defer stop()
	return l.runRelease(ctx, r, mine)
}

// cleanupContext returns ctx or, if that is done, a context with its values that
// lasts for cleanupTimeout. The caller must call stop.
func (c *Client) cleanupContext(ctx context.Context) (_ context.Context, stop func()) {
	if ctx.Err() == nil {
		return ctx, func() {}
	}
	return withTimeout(context.WithoutCancel(ctx), c.rt, c.cleanupTimeout(), errRequestTimeout)
}

// cleanupTimeout bounds a release whose context was done from the start. It leaves
// time for a retry after one request has timed out.
func (c *Client) cleanupTimeout() time.Duration { return 2 * c.cfg.RequestTimeout }

// releaseNow is Release without MinHold, and without extra time if ctx is done.
func (l *Lease) releaseNow(ctx context.Context) error {
	r, mine := l.stopHolding()
	return l.runRelease(ctx, r, mine)
}

// stopHolding begins a release as beginRelease does, and ends the lease's tasks and context.
func (l *Lease) stopHolding() (r *release, mine bool) {
	r, mine = l.beginRelease(true)
	if mine && !r.retry && l.c.rules.joinHeartbeat {
		l.stopTasks()
	}
	l.cancel(ErrReleased)
	return r, mine
}

// runRelease performs r if mine is set. Otherwise it waits for the task that does,
// and retries if that task is interrupted.
func (l *Lease) runRelease(ctx context.Context, r *release, mine bool) error {
	for ; !mine; r, mine = l.beginRelease(true) {
		if err := l.awaitRelease(ctx, r); ctx.Err() != nil || !r.interrupted {
			return err
		}
	}
	return l.freeAndFinish(ctx, r)
}

// freeAndFinish frees the lock and stores the result in r.
func (l *Lease) freeAndFinish(ctx context.Context, r *release) error {
	err := l.free(ctx)
	if err != nil && !r.retry && l.session != nil && l.lostErr() == nil {
		a := &attempt{c: l.c, name: l.name, id: l.id, session: l.session}
		l.c.startBackground(l.ctx, a.rollBack)
	}
	if r.interrupted = ctx.Err() != nil && errors.Is(err, errNoReply); r.interrupted {
		l.c.retryOnClose(l)
	}
	l.finishRelease(r, err)
	return err
}

// finishRelease stores the result in r and removes the lease from the client.
func (l *Lease) finishRelease(r *release, err error) {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	delete(l.c.leases, l)
	r.err = err
	r.done.open()
}

// stopTasks ends the lease's background tasks and waits for them.
func (l *Lease) stopTasks() {
	l.stop()
	for _, join := range l.taskJoins() {
		join()
	}
}

// errNoReply marks the result of a release that can be retried.
var errNoReply = errors.New("not confirmed")

// release is one try to release a lease. At most one is in progress.
type release struct {
	retry bool // an earlier try got no reply
	done  latch
	// Set before done is opened:
	err         error // guarded by the client's mutex until then
	interrupted bool  // its context ended before the store replied
}

// beginRelease ends the lease and returns its release; mine reports that the caller must
// carry it out. With retry, a release that got no reply is replaced by a new one. Close
// waits for the release.
func (l *Lease) beginRelease(retry bool) (r *release, mine bool) {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.release != nil && (!retry || !errors.Is(l.release.err, errNoReply)) {
		return l.release, false
	}
	l.release = &release{retry: l.release != nil, done: newLatch(l.ctx)}
	l.c.leases[l] = struct{}{}
	return l.release, true
}

// lastRelease returns the latest release, or nil.
func (l *Lease) lastRelease() *release {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.release
}

// awaitRelease waits for a Release that another task has begun.
func (l *Lease) awaitRelease(ctx context.Context, r *release) error {
	if err := r.done.waitFor(ctx, l.c.rt); err != nil {
		return fmt.Errorf("release lock %q: another call of Release is not finished: %w", l.name, err)
	}
	return r.err
}

// taskJoins returns the functions that wait for the lease's background tasks. It
// first waits until all of them have been started: a hook may pass the lease to a
// task that releases it before Acquire has returned.
func (l *Lease) taskJoins() []func() {
	l.mu.Lock()
	if l.joins == nil {
		started := newLatch(l.ctx)
		l.started = &started
		l.mu.Unlock()
		started.wait(l.c.rt)
		l.mu.Lock()
	}
	defer l.mu.Unlock()
	return l.joins
}

// free removes us from the record. It retries until the outcome is known, ctx is
// done or the lease has ended.
func (l *Lease) free(ctx context.Context) error {
	c := l.c
	until := l.ValidUntil()
	l.mu.Lock()
	v, lost := l.v, l.lost
	until = max(until, l.sentAt+c.cfg.recordTTL())
	l.mu.Unlock()
	if lost != nil && lost.Reason != LostExpired {
		return lost
	}
	inDoubt := l.releaseInDoubt
	l.retryEdit()
	for failures := 0; ; failures++ {
		freed, err := l.writeFree(ctx, v)
		switch {
		case err == nil:
			c.cacheView(l.name, freed)
			l.rebase(freed)
			return l.dataErr
		case !Definite(err) && c.rules.inDoubtOutcome == outcomeApplied:
			return nil
		case errors.Is(err, ErrRefused) && l.dropEdit():
			l.dataErr = fmt.Errorf("release lock %q: it is free, but its data was not stored: %w", l.name, err)
			continue
		case errors.Is(err, ErrRefused):
			if inDoubt { // an earlier write may still be applied
				err = indefinite(err)
			}
			return fmt.Errorf("release lock %q: %w", l.name, err)
		}
		// A request that was not applied may have a duplicate that still will be.
		inDoubt = inDoubt || !(errors.Is(err, ErrConflict) || errors.Is(err, ErrNotFound))
		now, readErr := freed, error(nil)
		if now == nil {
			now, readErr = c.read(ctx, l.name, v)
		}
		if readErr == nil {
			if statusOf(now.state, l.id, l.token) == statusHeld {
				v = now
			} else if done, result := l.resolveRelease(now, inDoubt); done {
				if !inDoubt || l.releaseInDoubt { // ForceRelease or rollBack may have freed it
					result = cmp.Or(result, l.checkStored(now.state))
				}
				return cmp.Or(result, l.dataErr)
			}
		}
		if ctx.Err() != nil || c.rt.Now() >= until && failures > 0 {
			if inDoubt {
				err = indefinite(err)
			}
			l.releaseInDoubt = true
			return fmt.Errorf("release lock %q: %w; others can take it over %s after its last heartbeat: %w",
				l.name, errNoReply, c.cfg.recordTTL(), errors.Join(err, indefinite(readErr), CauseOf(ctx)))
		}
		if readErr != nil || failures > 2 {
			steps := 5
			if readErr == nil && errors.Is(err, ErrConflict) {
				steps = 40 // the conflicts are with waiters, which back off for us
			}
			if c.rt.Sleep(ctx, jitter(c.cfg.PollEvery>>max(0, steps-failures), c.rt.Uint64())) != nil {
				until = math.MinInt64 // without backoff the loop would spin
			}
		}
	}
}

// writeFree removes us from record v, or deletes the record.
func (l *Lease) writeFree(ctx context.Context, v *view) (*view, error) {
	next := l.handOff(v, l.withEdit(v.state).without(l.id))
	if !l.o.deleteRecord || len(next.holders) > 0 || len(next.queue) > 0 {
		return l.c.write(ctx, l.name, v, next)
	}
	limited, stop := withTimeout(ctx, l.c.rt, l.c.cfg.RequestTimeout, errRequestTimeout)
	defer stop()
	if err := l.c.store.Delete(limited, l.name, v.rev); err != nil {
		return nil, err
	}
	return &view{state: &state{}}, nil
}

// resolveRelease determines the result of a release from a record that does not name
// us. inDoubt reports that a write of the release has an unknown outcome. A free
// record with our own token was freed by us (an SDK that retries a write conflicts
// with itself) or by an operator, and has not been acquired since; to the caller
// these are the same.
func (l *Lease) resolveRelease(now *view, inDoubt bool) (done bool, err error) {
	status := statusOf(now.state, l.id, l.token)
	if l.o.deleteRecord && now.state.token <= l.token {
		// The record was deleted; tokens have restarted if it was recreated since.
		if l.c.rt.Now() < l.ValidUntil() {
			l.c.cacheView(l.name, now)
			return true, nil // no takeover was possible yet, so we deleted it
		}
		if inDoubt || now.state.token != 0 {
			status = statusReplaced // or another client deleted it
		}
	}
	switch status {
	case statusFreed:
		if !inDoubt && now.state.token == 0 {
			return true, l.lose(LostFreed)
		}
		l.c.cacheView(l.name, now)
		return true, nil
	case statusReplaced:
		switch {
		case !inDoubt:
			return true, l.lose(LostTaken)
		case l.c.rt.Now() < l.ValidUntil():
			return true, nil // no takeover was possible yet, so our write freed it
		}
		return true, fmt.Errorf("release lock %q: %w", l.name, ErrUnconfirmed)
	}
	return false, nil
}

// rebase applies to mutants only: a heartbeat that was not stopped continues from
// the record that the release wrote.
func (l *Lease) rebase(v *view) {
	if l.c.rules.joinHeartbeat {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	held := *v
	held.state = v.state.heldBy(Exclusive, l.token, holder{id: l.id, owner: l.c.cfg.Owner, ttl: l.c.cfg.recordTTL(), seq: l.lastSeq})
	held.seenAt = []time.Duration{l.sentAt}
	l.v = &held
}
