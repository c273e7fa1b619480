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
// before, as long as nobody had taken over. It returns an error that matches
// ErrLost if the lock was no longer ours, and ErrUnconfirmed if it cannot tell
// which of the two happened. If the store did not reply before ctx was done or the
// lease ended, it returns another error; others can then take the lock over once
// they have seen no heartbeat for TTL, as after a crash. A renewal still in flight
// counts as a heartbeat when it is applied.
//
// If ctx is done already, or is the lease's own Context, Release still frees the lock,
// and tries for twice RequestTimeout. So it can be deferred with any context.
//
// A call that overlaps another waits for its result, or until ctx is done. A later call
// returns the same result, unless the store had not replied: then it tries again.
func (l *Lease) Release(ctx context.Context) error {
	if l.o.minHold > 0 {
		held, stop := limit(ctx, l.c.rt, max(0, l.keepUntil-l.c.rt.Now()), nil)
		_ = latch{ctx: l.ctx}.waitFor(held, l.c.rt) // whichever ends first
		stop()
	}
	r, mine := l.stopHolding() // ends ctx too, if it derives from the lease's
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
	return limit(context.WithoutCancel(ctx), c.rt, c.cleanupTimeout(), errRequestTimeout)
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

// runRelease carries out r, or waits for it if it is another task's. If that task is
// interrupted, it tries again.
func (l *Lease) runRelease(ctx context.Context, r *release, mine bool) error {
	for ; !mine; r, mine = l.beginRelease(true) {
		if err := l.awaitRelease(ctx, r); ctx.Err() != nil || !r.interrupted {
			return err
		}
	}
	return l.freeAndFinish(ctx, r)
}

// freeAndFinish frees the lock, and makes the result that of r.
func (l *Lease) freeAndFinish(ctx context.Context, r *release) error {
	err := l.free(ctx)
	if err != nil && !r.retry && l.session != nil && l.lostErr() == nil {
		a := &attempt{c: l.c, name: l.name, id: l.id, session: l.session}
		l.c.startBackground(l.ctx, a.giveBack)
	}
	if r.interrupted = ctx.Err() != nil && errors.Is(err, errNoReply); r.interrupted {
		l.c.retryOnClose(l)
	}
	l.finishRelease(r, err)
	return err
}

// finishRelease gives r its result and removes the lease from the client.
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

// errNoReply marks the result of a release that can be tried again.
var errNoReply = errors.New("not confirmed")

// release is one try to release a lease. At most one is in progress.
type release struct {
	retry bool // it is not the first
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
	until = max(until, l.sentAt+c.cfg.announced())
	l.mu.Unlock()
	if lost != nil && lost.Reason != LostExpired {
		return lost
	}
	open := l.releaseInDoubt // a write of ours has an unknown outcome
	l.retryEdit()
	for failures := 0; ; failures++ {
		freed, err := l.writeFree(ctx, v)
		switch {
		case err == nil:
			c.remember(l.name, freed)
			l.rebase(freed)
			return l.dataErr
		case !Definite(err) && c.rules.unansweredIs == success:
			return nil
		case errors.Is(err, ErrRefused) && l.dropEdit():
			l.dataErr = fmt.Errorf("release lock %q: it is free, but its data was not stored: %w", l.name, err)
			continue
		case errors.Is(err, ErrRefused):
			if open { // an earlier write may still be applied
				err = withoutClass(err)
			}
			return fmt.Errorf("release lock %q: %w", l.name, err)
		}
		// A request that was not applied may have a duplicate that still will be.
		open = open || !(errors.Is(err, ErrConflict) || errors.Is(err, ErrNotFound))
		now, readErr := freed, error(nil)
		if now == nil {
			now, readErr = c.read(ctx, l.name, v)
		}
		if readErr == nil {
			if standingOf(now.state, l.id, l.token) == standingMine {
				v = now
			} else if done, result := l.freed(now, open); done {
				if !open || l.releaseInDoubt { // ForceRelease or giveBack may have freed it
					result = cmp.Or(result, l.checkStored(now.state))
				}
				return cmp.Or(result, l.dataErr)
			}
		}
		if ctx.Err() != nil || c.rt.Now() >= until && failures > 0 {
			if open {
				err = withoutClass(err)
			}
			l.releaseInDoubt = true
			return fmt.Errorf("release lock %q: %w; others can take it over %s after its last heartbeat: %w",
				l.name, errNoReply, c.cfg.announced(), errors.Join(err, withoutClass(readErr), CauseOf(ctx)))
		}
		if readErr != nil || failures > 2 {
			steps := 5
			if readErr == nil && errors.Is(err, ErrConflict) {
				steps = 40 // they join the queue, and give way to us
			}
			if c.rt.Sleep(ctx, between(c.cfg.PollEvery>>max(0, steps-failures), c.rt.Uint64())) != nil {
				until = math.MinInt64 // without backoff the loop would spin
			}
		}
	}
}

// writeFree replaces record v by one without us, or removes it.
func (l *Lease) writeFree(ctx context.Context, v *view) (*view, error) {
	next := l.handedOn(v, l.edited(v.state).without(l.id))
	if !l.o.deleteRecord || len(next.holders) > 0 || len(next.queue) > 0 {
		return l.c.write(ctx, l.name, v, next)
	}
	limited, stop := limit(ctx, l.c.rt, l.c.cfg.RequestTimeout, errRequestTimeout)
	defer stop()
	if err := l.c.store.Delete(limited, l.name, v.rev); err != nil {
		return nil, err
	}
	return &view{state: &state{}}, nil
}

// freed determines the result of a release from a record that does not name us.
// open reports that a write of the release has an unknown outcome. A free record
// with our own token was freed by us (an SDK that retries a write conflicts with
// its own) or by an operator, and nobody has acquired the lock since; to the caller
// this is the same.
func (l *Lease) freed(now *view, open bool) (done bool, err error) {
	standing := standingOf(now.state, l.id, l.token)
	if l.o.deleteRecord && now.state.token <= l.token {
		// The record was removed, and tokens begin again if others have created it since.
		if l.c.rt.Now() < l.ValidUntil() {
			l.c.remember(l.name, now)
			return true, nil // nobody could have taken over yet, so we have removed it
		}
		if open || now.state.token != 0 {
			standing = standingReplaced // or somebody else has removed it
		}
	}
	switch standing {
	case standingFreed:
		if !open && now.state.token == 0 {
			return true, l.lose(LostFreed)
		}
		l.c.remember(l.name, now)
		return true, nil
	case standingReplaced:
		switch {
		case !open:
			return true, l.lose(LostTaken)
		case l.c.rt.Now() < l.ValidUntil():
			return true, nil // nobody could have taken over yet, so our write freed it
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
	held.state = v.state.heldBy(Exclusive, l.token, holder{id: l.id, owner: l.c.cfg.Owner, ttl: l.c.cfg.announced(), beat: l.lastBeat})
	held.seenAt = []time.Duration{l.sentAt}
	l.v = &held
}
