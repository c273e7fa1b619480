package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// firstTimeout bounds a request to a store that has been fast, however long the TTL.
	firstTimeout = 15 * time.Second
	// sendsPerTimeout is how often a request is sent at most before it times out. Only a renewal
	// whose lease is about to end comes close to that.
	sendsPerTimeout = 10
	// maxCopies bounds a client's copies in flight, which a stalled store has to work off.
	maxCopies = 32
)

// latency is what a client has learned of its store's speed, in nanoseconds.
type latency struct {
	last     atomic.Int64 // the round trip of the last request with an answer; 0 if there was none
	estimate atomic.Int64 // the smaller of the last two, since one may include a reconnect or a pause
	timedOut atomic.Int64 // the timeout that has passed since then, or 0
	read     atomic.Int64 // how long the last read with an answer took; reads may be much slower than writes
}

func (l *latency) answered(roundTrip time.Duration) {
	d := max(int64(roundTrip), 1) // a coarse clock may measure 0
	l.estimate.Store(min(d, cmp.Or(l.last.Swap(d), d)))
	l.timedOut.Store(0)
}

// roundTrip returns how long the store takes to answer, or 0 if that is unknown.
func (c *Client) roundTrip() time.Duration { return time.Duration(c.latency.estimate.Load()) }

// timeout returns the timeout of a request, which doubles each time that it has passed.
func (c *Client) timeout() time.Duration {
	timedOut := time.Duration(c.latency.timedOut.Load())
	return min(c.cfg.RequestTimeout, max(firstTimeout, sendsPerTimeout*c.roundTrip(), 2*timedOut))
}

// copySchedule decides when an unanswered request is sent again. The delays double, because
// a store that has only stalled must work off every copy before it can answer new requests.
type copySchedule struct {
	timeout  time.Duration // of the request
	backoff  time.Duration // the next delay, if no lease is at stake
	shortest time.Duration
	renewing *Lease // that the request is to extend, or nil
}

// renewingKey is the context key of the *Lease that the context's requests are to extend.
type renewingKey struct{}

func (c *Client) newCopySchedule(ctx context.Context, timeout time.Duration) copySchedule {
	shortest := max(timeout/sendsPerTimeout, 2*c.roundTrip())
	// One slow answer shows that the store has a backlog, to which copies would only add.
	first := max(shortest, 2*time.Duration(c.latency.last.Load()))
	renewing, _ := ctx.Value(renewingKey{}).(*Lease)
	return copySchedule{timeout: timeout, backoff: first, shortest: shortest, renewing: renewing}
}

// next returns the time from a send at now until the next. A renewal waits for at most half
// of the time that it has left, so that backing off does not shorten the outage it survives.
func (s *copySchedule) next(now time.Duration) time.Duration {
	delay := s.backoff
	s.backoff = min(2*s.backoff, s.timeout)
	if s.renewing != nil {
		delay = min(delay, s.renewing.timeToRenew(now)/2)
	}
	return max(delay, s.shortest)
}

// answer is the store's answer to a request.
type answer struct {
	rec Record
	err error
}

// isAnswer reports whether err is the result of a request that the store has carried out.
func isAnswer(err error) bool {
	return err == nil || errors.Is(err, ErrConflict) || errors.Is(err, ErrNotFound)
}

// request calls send and returns its result. While that takes long, it calls send again
// concurrently, and returns the first answer (a hedged request). A client cannot tell a lost
// request, which must be repeated soon, from a slow store or a reconnect, which must not be
// interrupted. resent reports whether there were several calls; all have returned.
func (c *Client) request(ctx context.Context, send func(context.Context) (Record, error)) (_ Record, resent bool, _ error) {
	timeout := c.timeout()
	limited, stop := withTimeout(ctx, c.rt, timeout, errRequestTimeout)
	defer stop()
	race, finish := context.WithCancel(limited)
	defer finish()
	var first atomic.Pointer[answer]
	var sends atomic.Int32
	sendOnce := func() error {
		sends.Add(1)
		sentAt := c.rt.Now()
		rec, err := send(race)
		took := c.rt.Now() - sentAt
		if errors.Is(err, ErrConflict) && sends.Load() > 1 {
			_ = c.rt.Sleep(race, took/2) // a copy may have overtaken it, and says more
		}
		if isAnswer(err) {
			if first.CompareAndSwap(nil, &answer{rec, err}) {
				c.latency.answered(took)
			}
			finish()
		}
		return err
	}
	var copies waitGroup
	began, schedule := c.rt.Now(), c.newCopySchedule(ctx, timeout)
	delay := schedule.next(began)
	cancelStart := copies.spawnWithin(c.rt, delay, func() {
		for d := began + delay - c.rt.Now(); c.rt.Sleep(race, d) == nil && c.rt.Now() < began+timeout; d = schedule.next(c.rt.Now()) {
			copies.spawnWithin(c.rt, 0, func() {
				defer c.copies.Add(-1)
				if c.copies.Add(1) <= maxCopies {
					_ = sendOnce()
				}
			})
		}
	})
	err := sendOnce()
	finish()
	cancelStart()
	copies.wait(context.Background(), c.rt, never)
	resent = sends.Load() > 1
	if a := first.Load(); a != nil {
		return a.rec, resent, a.err
	}
	if limited.Err() != nil && ctx.Err() == nil {
		c.latency.timedOut.Store(int64(timeout))
		err = fmt.Errorf("%w (%s): it is down, or too slow for TTL %s and RequestTimeout %s: %w",
			errRequestTimeout, timeout, c.cfg.TTL, c.cfg.RequestTimeout, err)
	}
	if resent {
		err = indefinite(err) // it says nothing of the copies
	}
	return Record{}, resent, err
}

// get reads a key. The Record is empty if the key does not exist.
func (c *Client) get(ctx context.Context, key string) (Record, error) {
	began := c.rt.Now()
	rec, _, err := c.request(ctx, func(ctx context.Context) (Record, error) { return c.store.Get(ctx, key) })
	if isAnswer(err) {
		c.latency.read.Store(int64(c.rt.Now() - began))
	}
	if errors.Is(err, ErrNotFound) {
		return Record{}, nil
	}
	return rec, err
}

// put replaces revision old of a key with value, or deletes it if value is nil.
func (c *Client) put(ctx context.Context, key string, old Revision, value []byte) (_ Record, resent bool, _ error) {
	return c.request(ctx, func(ctx context.Context) (Record, error) {
		if value == nil {
			return Record{}, c.store.Delete(ctx, key, old)
		}
		rev, err := c.store.CompareAndSwap(ctx, key, old, value)
		return Record{value, rev}, err
	})
}
