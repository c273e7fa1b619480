package lock

import (
	"context"
	"errors"
	"time"
)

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
// They write between these windows because the holder may have died.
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
