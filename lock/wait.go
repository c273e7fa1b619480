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

// Caps on the conflict backoff, in doublings of the round trip. With a higher cap for
// grant writes, a client that lost a few times would starve behind clients that retry
// more often. A queue write keeps its ticket however late it is, so hundreds of them
// can spread out.
const (
	maxGrantDoublings = 5
	maxQueueDoublings = 8
)

// watchFreshTrips is the number of round trips for which a silent watch means that
// the record has not changed. After that the store may have stopped the idle watch.
const watchFreshTrips = 4

// backOffConflict backs off after a conflict, as when many clients arrive at once. It
// sleeps for a random time of up to two round trips, then four, eight and so on, up
// to the given number of doublings. This lets the holder's renewal and release, which
// do not back off, get through.
//
// v is the conflicting record, or nil if the store did not return it.
func (a *attempt) backOffConflict(ctx context.Context, v *view, doublings int) error {
	c := a.c
	if v != nil {
		a.update(v)
	}
	a.backoffs++
	most := min(max(a.roundTrip, c.cfg.PollEvery>>12)<<min(a.backoffs, doublings), c.cfg.PollEvery)
	pause := most/8 + time.Duration(c.rt.Uint64()%uint64(most))
	if err := c.rt.Sleep(ctx, pause); err != nil {
		return err
	}
	return a.catchUp(ctx, v != nil && pause <= watchFreshTrips*a.roundTrip)
}

// catchUp updates the view after a backoff. If another client releases and reacquires
// in a loop, the record changes every round trip, so a write that follows a read
// always conflicts. A pending watch event is more recent than a read. Waiting for the
// next event would not help, because the client that made the change learns of it
// first; so catchUp only takes an event that has already arrived.
func (a *attempt) catchUp(ctx context.Context, known bool) error {
	if a.c.watcher == nil || a.lastReply == nil || a.inOverflow() {
		a.v = nil
		return nil
	}
	changed, err := a.watch(ctx, a.roundTrip/8)
	if !changed && !known {
		a.v = nil
	}
	return err
}

// justWritten reports whether the cached view is from a moment ago, as when the
// client releases the lock and reacquires it at once.
func (a *attempt) justWritten() bool { return a.c.rt.Now()-a.v.readAt < a.c.cfg.TTL/1000 }

// enqueuesWithoutRead reports whether the queue is long enough for the attempt to
// join it without reading the record first.
func (a *attempt) enqueuesWithoutRead() bool {
	return len(a.v.state.queue) >= nearTurns && !a.inOverflow() && a.justWritten() && !a.v.renewalOverdue(a.c.rt.Now())
}

// yieldToWaiters leaves a free, recently contended lock to other clients for two
// round trips. The releasing client is the first to know that the lock is free, and
// could starve them.
func (a *attempt) yieldToWaiters(ctx context.Context) {
	c := a.c
	wait, stop := withTimeout(ctx, c.rt, 2*a.v.roundTrip, errRequestTimeout)
	_, err := c.watcher.Wait(wait, a.name, a.v.rev)
	stop()
	if err == nil || errors.Is(err, ErrNotFound) {
		a.v = nil // it has changed
	}
}

// renewalOverdue reports whether a holder's renewal, due after a third of its lease,
// is late. Waiters then suspend queue writes for a while, so that the renewal does
// not keep conflicting with them:
//
//	lease    0    1/12  ...  4/12   5/12   7/12   9/12  11/12
//	queue    |-------writes---------|      |-writes-|      |-writes-
//
// They resume in between because the holder may have died.
func (v *view) renewalOverdue(now time.Duration) bool {
	for i, h := range v.state.holders {
		if h.session != "" {
			continue
		}
		switch (now - v.seenAt[i]) * 12 / h.ttl {
		case 5, 6, 9, 10:
			return true
		}
	}
	return false
}

// A waiter far from its turn does not watch the record: with dozens of waiters,
// notifying them all of each change costs more than the change. It sleeps for as long
// as the waiters ahead are likely to take, and then reads.
//
// nearTurns is the safety margin of that sleep, in turns. A waiter that is closer
// watches every change.
const nearTurns = 4

// holdEstimate approximates the median time between grants that this client has seen.
// A mean would include the delays caused by waiters that overslept, which would make
// all of them sleep longer still.
type holdEstimate struct {
	median  time.Duration // 0 if unknown
	samples time.Duration // the number of grants it is based on, at most 16
}

// estimateHold returns the estimate after s was read at readAt; before is the previous
// view.
func estimateHold(before *view, s *state, readAt time.Duration) holdEstimate {
	if before == nil || before.state.token == 0 || s.token < before.state.token {
		return holdEstimate{}
	}
	p := before.hold
	if s.token == before.state.token {
		return p
	}
	grants := time.Duration(min(s.token-before.state.token, 1000))
	took := (readAt - before.since) / grants
	step := p.median * grants / (grants + p.samples) // the more samples, the smaller the step
	if p.samples == 0 {
		step = took
	}
	p.median += min(max(took-p.median, -step), step)
	p.samples = min(p.samples+grants, 16)
	return p
}

// sleepTime returns how long a waiter with the given number of turns ahead may sleep
// instead of watching, or 0. In case its turn comes early, it sleeps at most one
// turnDelay per twelve turns. It sleeps only if that skips several changes, because a
// read costs a request and a watch does not.
func sleepTime(turns int, hold, ttl time.Duration) time.Duration {
	if turns < 3*nearTurns {
		return 0
	}
	d := min(time.Duration(turns-nearTurns)*hold*3/4, time.Duration(turns/(3*nearTurns))*ttl/40)
	if d < nearTurns/2*hold {
		return 0
	}
	return d
}

// sleepUntilNear sleeps until the attempt's turn is closer, but not past until, and
// then reads the record. It returns false without sleeping if the attempt should
// watch instead, including when the queue has hardly advanced since its last sleep.
func (a *attempt) sleepUntilNear(ctx context.Context, until time.Duration) (slept bool, err error) {
	c, s := a.c, a.v.state
	if !s.waits(a.entryID) {
		return false, nil
	}
	turn := c.rules.turn(s, a.entryID, a.o.mode)
	d := min(sleepTime(turn, a.v.hold.median, c.cfg.TTL), until-c.rt.Now())
	if d <= 0 || a.positionAtLastSleep > 0 && turn > a.positionAtLastSleep-nearTurns/2 {
		return false, nil
	}
	a.positionAtLastSleep = turn
	if err := c.rt.Sleep(ctx, d); err != nil {
		return true, err
	}
	return true, a.refresh(ctx)
}
