package lock

import (
	"context"
	"errors"
	"slices"
	"time"
)

// await waits until the record changes, but no longer than until the given time.
func (a *attempt) await(ctx context.Context, until time.Duration) error {
	c := a.c
	if hook := c.cfg.Hooks.Waiting; hook != nil && !a.waitingHookCalled && len(a.v.state.holders) > 0 {
		a.waitingHookCalled = true
		hook(a.heldError(false))
	}
	a.conflicts = 0
	overflow := a.inOverflow()
	a.overflowed = a.overflowed || overflow
	if c.watcher == nil || overflow {
		return a.poll(ctx, until)
	}
	if slept, err := a.sleepUntilNear(ctx, until); slept {
		return err
	}
	changed, err := a.watch(ctx, until-c.rt.Now())
	if changed || err != nil {
		return err
	}
	if ctx.Err() != nil || c.rt.Now() >= until {
		return nil // run checks whether the attempt's own context is done
	}
	return a.poll(ctx, until)
}

// watch waits on the Watcher until the record changes, but no longer than d.
func (a *attempt) watch(ctx context.Context, d time.Duration) (changed bool, err error) {
	c := a.c
	wait, stop := withTimeout(ctx, c.rt, d, errRequestTimeout)
	rec, err := c.watcher.Wait(wait, a.name, a.v.rev)
	stop()
	if err != nil && !errors.Is(err, ErrNotFound) {
		return false, nil
	}
	v, err := c.viewOf(a.name, a.v, rec, err)
	if err != nil {
		return false, err
	}
	a.failures, a.storeErr = 0, nil
	a.updateFromWatch(v)
	return true, nil
}

// poll sleeps and then reads the record. If it slept until the first waiter can take
// the lock over it skips the read: the compare-and-swap checks the revision anyway.
func (a *attempt) poll(ctx context.Context, until time.Duration) error {
	c, s := a.c, a.v.state
	turn, now := c.rules.turn(s, a.entryID, a.o.mode), c.rt.Now()
	d := jitter(c.pollEvery(a.v, turn, now), c.rt.Uint64())
	left := until - now
	if err := c.rt.Sleep(ctx, min(d, left)); err != nil {
		return err
	}
	now = c.rt.Now()
	effective, _, _ := a.withSessions(a.v, now)
	if at, _ := c.rules.availableAt(effective, a.o.mode, c.cfg.MaxClockDriftPPM); turn == 0 && now >= at {
		return nil
	}
	return a.refresh(ctx)
}

// backOff sleeps, longer after each consecutive failure up to about PollEvery, but
// never past the earliest known time of a takeover.
func (a *attempt) backOff(ctx context.Context, failures int) error {
	c := a.c
	d := jitter(c.cfg.PollEvery>>max(0, 5-failures), c.rt.Uint64())
	v := a.v
	if v == nil {
		v = c.cachedView(a.name)
	}
	if v != nil {
		freeAt, _ := c.rules.availableAt(v, a.o.mode, c.cfg.MaxClockDriftPPM)
		if left := freeAt - c.rt.Now(); left > 0 {
			d = min(d, left)
		}
	}
	return c.rt.Sleep(ctx, d)
}

func (a *attempt) heldError(waited bool) *HeldError {
	c, s, now := a.c, a.v.state, a.c.rt.Now()
	h := s.holders[0]
	effective, _, _ := a.withSessions(a.v, now)
	freeAt, free := c.rules.availableAt(effective, a.o.mode, c.cfg.MaxClockDriftPPM)
	e := &HeldError{Name: a.name, Owner: h.owner, Token: s.token, TTL: h.ttl, Waited: waited}
	if i := slices.IndexFunc(s.queue, func(w waiter) bool { return w.mode == Exclusive }); free && i >= 0 {
		e.Writer = s.queue[i].owner
		if i == 0 { // only the head of the queue sends heartbeats
			freeAt = c.rules.takeoverAt(a.v.headSeenAt, s.queue[0].ttl, c.cfg.MaxClockDriftPPM)
		}
	}
	e.FreeIn = max(0, freeAt-now)
	return e
}
