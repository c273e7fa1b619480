package lock

import (
	"context"
	"errors"
	"time"
)

// The longest pause before another try to write, as a number of doublings of the round trip. Who wants to take
// the lock and lost a few times would stand no chance, with a longer one, against others who try more often.
// Who writes a place in the queue keeps it, for its ticket is as old: hundreds can spread out.
const (
	spreadTakes = 5
	spreadQueue = 8
)

// shortPause is the number of round trips for which a silent watch means that the record has not changed. Later it
// may just as well have ended, because nobody listened.
const shortPause = 4

// giveWay continues after a write that met another, as when many come at once. Each of them
// waits for a random time before it tries again, up to two round trips, then four, eight and so on, but never more
// than the given number of doublings. So the holder, whose renewal and release do not wait, gets through.
//
// v is the record that was in the way, or nil if the store did not return it.
func (a *attempt) giveWay(ctx context.Context, v *view, doublings int) error {
	c := a.c
	if v != nil {
		a.update(v)
	}
	a.crowd++
	most := min(max(a.roundTrip, c.cfg.PollEvery>>12)<<min(a.crowd, doublings), c.cfg.PollEvery)
	pause := most/8 + time.Duration(c.rt.Uint64()%uint64(most))
	if err := c.rt.Sleep(ctx, pause); err != nil {
		return err
	}
	return a.catchUp(ctx, v != nil && pause <= shortPause*a.roundTrip)
}

// catchUp finds out what the record is now. Where a client releases the lock and takes it again all the time,
// it changes with each round trip: a write that follows a read would always be late. What a watch has
// said is younger. But a write that follows the next notice would be late, too, for the one that made the
// change knows of it first. So this waits for no notice that is not there.
func (a *attempt) catchUp(ctx context.Context, known bool) error {
	if a.c.watcher == nil || a.lastReply == nil || a.beside() {
		a.v = nil
		return nil
	}
	heard, err := a.listen(ctx, a.roundTrip/8)
	if !heard && !known {
		a.v = nil
	}
	return err
}

// justWritten reports whether the attempt begins with what its client wrote a moment ago: it has released the lock,
// and asks for it again.
func (a *attempt) justWritten() bool { return a.c.rt.Now()-a.v.readAt < a.c.cfg.TTL/1000 }

// joinsAtOnce reports whether the attempt takes a place in the queue without looking at the record first, because
// many wait.
func (a *attempt) joinsAtOnce() bool {
	return len(a.v.state.queue) >= near && !a.beside() && a.justWritten() && !a.v.overdue(a.c.rt.Now())
}

// letOthersFirst leaves a lock that is free, and that others have wanted lately, to them for two round trips.
// The client knows before all others that it is free, and could keep them from it for ever.
func (a *attempt) letOthersFirst(ctx context.Context) {
	c := a.c
	wait, stop := limit(ctx, c.rt, 2*a.v.roundTrip, errRequestTimeout)
	_, err := c.watcher.Wait(wait, a.name, a.v.rev)
	stop()
	if err == nil || errors.Is(err, ErrNotFound) {
		a.v = nil // it has changed
	}
}

// overdue reports whether a holder has not renewed for longer than it should, which is a
// third of its lease. Then nobody writes to the queue for a while, so that its renewal does
// not meet one write after another:
//
//	lease    0    1/12  ...  4/12   5/12   7/12   9/12  11/12
//	queue    |-------writes---------|      |-writes-|      |-writes-
//
// It writes in between because the holder may have died.
func (v *view) overdue(now time.Duration) bool {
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
