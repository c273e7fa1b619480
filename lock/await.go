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
	if hook := c.cfg.Hooks.Waiting; hook != nil && !a.told && len(a.v.state.holders) > 0 {
		a.told = true
		hook(a.heldError(false))
	}
	a.conflicts = 0
	beside := a.beside()
	a.looked = a.looked || beside
	if c.watcher == nil || beside {
		return a.poll(ctx, until)
	}
	if slept, err := a.doze(ctx, until); slept {
		return err
	}
	heard, err := a.listen(ctx, until-c.rt.Now())
	if heard || err != nil {
		return err
	}
	if ctx.Err() != nil || c.rt.Now() >= until {
		return nil // run checks whether the attempt's own context is done
	}
	return a.poll(ctx, until)
}

// listen waits until the record changes, but no longer than d.
func (a *attempt) listen(ctx context.Context, d time.Duration) (heard bool, err error) {
	c := a.c
	wait, stop := limit(ctx, c.rt, d, errRequestTimeout)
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
	turn, now := c.rules.turn(s, a.place, a.o.mode), c.rt.Now()
	d := between(c.pollEvery(a.v, turn, now), c.rt.Uint64())
	left := until - now
	if err := c.rt.Sleep(ctx, min(d, left)); err != nil {
		return err
	}
	now = c.rt.Now()
	judged, _, _ := a.withSessions(a.v, now)
	if at, _ := c.rules.availableAt(judged, a.o.mode, c.cfg.MaxClockDriftPPM); turn == 0 && now >= at {
		return nil
	}
	return a.refresh(ctx)
}

// backOff sleeps, longer after each consecutive failure up to about PollEvery, but
// never past the earliest known time of a takeover.
func (a *attempt) backOff(ctx context.Context, failures int) error {
	c := a.c
	d := between(c.cfg.PollEvery>>max(0, 5-failures), c.rt.Uint64())
	v := a.v
	if v == nil {
		v = c.remembered(a.name)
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
	judged, _, _ := a.withSessions(a.v, now)
	freeAt, free := c.rules.availableAt(judged, a.o.mode, c.cfg.MaxClockDriftPPM)
	e := &HeldError{Name: a.name, Owner: h.owner, Token: s.token, TTL: h.ttl, Waited: waited}
	if i := slices.IndexFunc(s.queue, func(w waiter) bool { return w.mode == Exclusive }); free && i >= 0 {
		e.Writer = s.queue[i].owner
		if i == 0 { // who is not the first need not show that it is alive
			freeAt = c.rules.takeoverAt(a.v.headSeenAt, s.queue[0].ttl, c.cfg.MaxClockDriftPPM)
		}
	}
	e.FreeIn = max(0, freeAt-now)
	return e
}
