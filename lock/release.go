package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
// Only the first call has an effect. Other calls wait until it has finished or ctx
// is done, and return its result.
func (l *Lease) Release(ctx context.Context) error {
	if l.o.minHold > 0 {
		held, stop := limit(ctx, l.c.rt, max(0, l.keepUntil-l.c.rt.Now()), nil)
		_ = latch{ctx: l.ctx}.waitFor(held, l.c.rt) // whichever ends first
		stop()
	}
	return l.releaseNow(ctx)
}

// releaseNow is Release without regard to MinHold.
func (l *Lease) releaseNow(ctx context.Context) error {
	r, first := l.beginRelease()
	if !first {
		return l.awaitRelease(ctx, r)
	}
	if l.c.rules.joinHeartbeat {
		l.stopTasks()
	}
	l.cancel(ErrReleased)
	return l.endRelease(r, l.free(ctx))
}

// endRelease gives the release its result, and returns that.
func (l *Lease) endRelease(r *release, err error) error {
	r.err = err
	if err != nil && l.session != nil && l.lostErr() == nil {
		a := &attempt{c: l.c, name: l.name, id: l.id, session: l.session}
		l.c.startBackground(l.ctx, a.giveBack)
	}
	l.forget()
	r.done.open()
	return err
}

// stopTasks ends the lease's background tasks and waits for them.
func (l *Lease) stopTasks() {
	l.stop()
	for _, join := range l.taskJoins() {
		join()
	}
}

// release is the state of a lease's only release.
type release struct {
	done latch
	err  error // set before done is opened
}

// beginRelease ends the lease. From now until the release has finished, Close waits
// for it.
func (l *Lease) beginRelease() (r *release, first bool) {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.release != nil {
		return l.release, false
	}
	l.release = &release{done: newLatch(l.ctx)}
	l.c.leases[l] = struct{}{}
	return l.release, true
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
	open := false // a write of ours has an unknown outcome
	var dataErr error
	l.retryEdit()
	for failures := 0; ; failures++ {
		freed, err := l.writeFree(ctx, v)
		switch {
		case err == nil:
			c.remember(l.name, freed)
			l.rebase(freed)
			return dataErr
		case !Definite(err) && c.rules.unansweredIs == success:
			return nil
		case errors.Is(err, ErrRefused) && l.dropEdit():
			dataErr = fmt.Errorf("release lock %q: it is free, but its data was not stored: %w", l.name, err)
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
				return cmp.Or(result, dataErr)
			}
		}
		if ctx.Err() != nil || c.rt.Now() >= until && failures > 0 {
			if open {
				err = withoutClass(err)
			}
			return fmt.Errorf("release lock %q: not confirmed; others can take it over %s after its last heartbeat: %w",
				l.name, c.cfg.announced(), errors.Join(err, withoutClass(readErr), CauseOf(ctx)))
		}
		if readErr != nil || failures > 2 {
			steps := 5
			if readErr == nil && errors.Is(err, ErrConflict) {
				steps = 40 // they join the queue, and give way to us
			}
			_ = c.rt.Sleep(ctx, between(c.cfg.PollEvery>>max(0, steps-failures), c.rt.Uint64()))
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
