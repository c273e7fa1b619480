package lock

import (
	"context"
	"errors"
	"strconv"
	"time"
)

// Clients near the store can change a record so often that every write of a distant one
// conflicts. That one asks for a pause under a second key, whose value is a number of
// milliseconds. The key is advisory: no rule depends on it, and errors are ignored.
const (
	// pausePrefix and a lock's name make that key.
	pausePrefix = "lockproof-pause/"
	// pauseCheckEvery is how many releases share the cost of reading it.
	pauseCheckEvery = 32
	// pauseRoundTrips is the length of a pause. Half of it is for jitter.
	pauseRoundTrips = 2 * gapRoundTrips
)

// readPause returns the pause that was asked for on a lock, or 0, and the key's revision.
func (c *Client) readPause(ctx context.Context, name string) (time.Duration, Revision) {
	rec, _ := c.get(ctx, pausePrefix+name)
	millis, _ := strconv.ParseUint(string(rec.Value), 10, 32)
	return time.Duration(millis) * time.Millisecond, rec.Revision
}

// askForPause asks for a pause in which the claim can write, unless somebody has.
func (k *claim) askForPause(ctx context.Context) {
	want := (pauseRoundTrips * k.c.roundTrip()).Truncate(time.Millisecond) + time.Millisecond
	for err := ErrConflict; errors.Is(err, ErrConflict); { // the other request may be for a shorter pause
		asked, rev := k.c.readPause(ctx, k.local.name)
		if asked >= want {
			return
		}
		_, _, err = k.c.put(ctx, pausePrefix+k.local.name, rev, strconv.AppendInt(nil, want.Milliseconds(), 10))
		k.unanswered = k.unanswered || err != nil && !Definite(err)
	}
}

// pauseIfAsked delays the release of a stopped lease, by at most half of what was left of it.
// Meanwhile its entry has no credit, so that only the clients that have asked join.
func (l *Lease) pauseIfAsked(ctx context.Context) {
	c, k, turn := l.c, l.claim, l.token
	if l.o.mode == Shared && turn%pauseCheckEvery != 0 && len(k.local.view().entries) > 1 { // overlapping readers keep one token
		turn = k.local.readers.Add(1)
	}
	if turn%pauseCheckEvery != 0 || !l.calls.tryLock() {
		return
	}
	defer l.calls.unlock()
	if errors.Is(context.Cause(ctx), ErrReleased) { // ctx derives from the lease's context
		ctx = context.WithoutCancel(ctx)
	}
	ctx, stop := withTimeout(ctx, c.rt, (l.ValidUntil()-c.rt.Now())/2, errRequestTimeout)
	defer stop()
	pause, rev := c.readPause(ctx, l.name)
	if pause == 0 {
		return
	}
	_, _, _ = c.put(ctx, pausePrefix+l.name, rev, nil)
	spend := func(base *view, _ time.Duration) (state, bool) {
		i := base.index(l.id)
		if i < 0 {
			return state{}, false
		}
		e := base.entries[i]
		e.credit, e.roundTrip = 1, pause
		return base.replace(i, e), true
	}
	for k.update(ctx, spend).outcome == conflicted {
	}
	_ = c.rt.Sleep(ctx, pause)
}
