package lock

// This file has the one rule for a client that makes no progress: it waits longer each time. A poll that
// finds the key still taken, a write that loses a race, and an answer that proves stale are all alike.
// So whatever the store answers, and however many clients want a lock, each loop soon sends only a few
// requests in every Config.PollEvery. Requests that get no answer at all are the business of repeat.go.

import (
	"context"
	"errors"
	"time"
)

// A backoff paces one loop of requests. A client that has made progress begins with a new one.
type backoff struct {
	s        *session
	window   time.Duration // the last pause was between half of this and all of it
	failures int           // lost races and other tries that have led nowhere
	// owed is set if the next wait must be a pause, even with a watch. Otherwise a crowd would wake at
	// every release, and all of it would write.
	owed bool
}

// newBackoff returns the backoff of a client that has to let a number of others go first. Each of them
// reads and writes twice, so the first pause is that much longer.
func (s *session) newBackoff(ahead int) *backoff {
	b := &backoff{s: s}
	turn := 2 * b.shortest()
	b.window = min(time.Duration(ahead), s.cfg.PollEvery/turn+1) * turn
	return b
}

// shortest returns the window of a first pause: the time in which another client can read and write.
// On a store that answers at once, it is 12 ms for the default TTL.
func (b *backoff) shortest() time.Duration {
	roundTrip, _ := b.s.c.link.lastAnswer()
	return max(2*roundTrip, b.s.cfg.instant()/25, time.Microsecond)
}

// pause sleeps longer than the last time, but at most for PollEvery. It ends in time for a last try before
// the call's deadline. It reports whether it has ended at the time until instead.
//
// A crowd must thin out quickly, so the pauses of a client that keeps losing double. Others grow by a
// third. With more, a waiter in a queue would oversleep by more than those behind it can make up for.
func (b *backoff) pause(ctx context.Context, until time.Duration) (reached bool, err error) {
	s := b.s
	growth := b.window / 3
	if b.failures > 1 {
		growth = b.window
	}
	b.window = min(max(b.window+growth, b.shortest()), s.cfg.PollEvery)
	b.owed = false
	now := s.rt.Now()
	end := now + jitter(s.rt, b.window)
	if lastChance := s.deadline - s.cfg.instant() - b.shortest(); now < lastChance {
		end = min(end, lastChance)
	}
	if s.rt.Sleep(ctx, min(end, until)-now) != nil {
		return false, interrupted(ctx)
	}
	return until <= end, nil
}

// retry is called before something is done again that has failed. It pauses, except for the first time:
// one failure may only mean that a guess was wrong, or that a write has met its own copy.
func (b *backoff) retry(ctx context.Context) error {
	b.failures++
	if b.failures == 1 {
		return nil
	}
	until := never
	if b.s.rt.Now() < b.s.deadline {
		until = b.s.deadline
	}
	_, err := b.pause(ctx, until)
	return err
}

// awaitRetry implements pacer.
func (b *backoff) awaitRetry(ctx context.Context, v *view) (*view, error) {
	switch {
	case b.failures == 0:
		return v, b.retry(ctx)
	case v != nil && !b.s.isOpen(v) && !b.owed:
		// The caller should see who has won before the pause, since it may not wait at all.
		b.failures++
		b.owed = true
		return v, nil
	}
	return nil, b.retry(ctx) // v is old after the pause
}

// awaitChange implements pacer. It returns at the call's deadline too.
func (b *backoff) awaitChange(ctx context.Context, key string, v *view) (*view, error) {
	s := b.s
	until := min(v.openAt, s.deadline)
	if s.c.watcher != nil && !b.owed {
		began := s.rt.Now()
		if next, err := s.watch(ctx, key, v, until); !errors.Is(err, errWatchFailed) {
			b.owed = s.rt.Now()-began < b.shortest() // a watch that does not block is no pause
			if next != nil && next.Holder != nil && !next.names(v.Holder.ID) {
				b.failures++ // another client has won a race that this one was too slow to enter
				b.owed = b.owed || b.failures > 1
			}
			return next, err
		}
	}
	if reached, err := b.pause(ctx, until); !reached {
		return nil, err
	}
	b.window = 0 // the holder has expired, which is progress
	return v, nil
}
