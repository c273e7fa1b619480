package lock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// A repeater is a Store that sends each request again until it is answered or refused, or its
// context is done. A client cannot tell a lost request, which must be repeated soon, from a slow
// one, which must not be interrupted. So the copies run side by side, and the first answer counts.
//
// Repeating a compare-and-swap is harmless, because at most one copy finds its revision. But the
// answer may be a conflict with another copy of the same write. The core allows for that.
//
// Each call of the Client has its own repeater, which its lease keeps.
type repeater struct {
	name string // of the lock
	cfg  *Config
	ttl  time.Duration // of the leases that depend on its requests
	link *link
	// failure is why a request had to be repeated, or nil if there has been an answer since.
	failure *atomic.Pointer[error]
}

// A link is a client's store, and what its repeaters have learned about it.
type link struct {
	store   Store
	tooSlow error // why a request has no answer

	mu         sync.Mutex
	roundTrip  time.Duration // of the last answer
	answeredAt time.Duration
	repeatedAt time.Duration // when any request was last repeated
}

var errUnanswered = errors.New("the store did not answer in time")

// Get implements Store.
func (r *repeater) Get(ctx context.Context, key string) (Record, error) {
	stored, _, err := repeat(ctx, r, func(ctx context.Context) (Record, error) { return r.link.store.Get(ctx, key) })
	return stored, err
}

// scan is Scanner.Scan. The store must be a Scanner.
func (r *repeater) scan(ctx context.Context, dir string) (map[string]Record, error) {
	found, _, err := repeat(ctx, r, func(ctx context.Context) (map[string]Record, error) {
		return r.link.store.(Scanner).Scan(ctx, dir)
	})
	return found, err
}

// CompareAndSwap implements Store.
func (r *repeater) CompareAndSwap(ctx context.Context, key string, old Revision, value []byte) (Revision, error) {
	return r.write(ctx, key, old, func(ctx context.Context) (Revision, error) {
		return r.link.store.CompareAndSwap(ctx, key, old, value)
	})
}

// Delete implements Store.
func (r *repeater) Delete(ctx context.Context, key string, old Revision) error {
	_, err := r.write(ctx, key, old, func(ctx context.Context) (Revision, error) { return "", r.link.store.Delete(ctx, key, old) })
	return err
}

func (r *repeater) write(ctx context.Context, key string, old Revision, request func(context.Context) (Revision, error)) (Revision, error) {
	revision, copies, err := repeat(ctx, r, request)
	if copies > 1 && errors.Is(err, ErrRefused) {
		return "", indefinite(err) // another copy may have been applied
	}
	if hook := r.cfg.Hooks.Conflict; hook != nil && key == r.name && old != "" && errors.Is(err, ErrConflict) {
		hook(r.name)
	}
	return revision, err
}

// givesUpKey marks the context of a caller that must not wait. Its requests fail after maxFailures
// failed copies, or when Config.answerLimit has passed.
type givesUpKey struct{}

const maxFailures = 4

var errGaveUp = errors.New("gave up")

// repeat returns the first answer to request, and the number of copies that it sent. All of them
// have returned by then.
func repeat[T any](ctx context.Context, r *repeater, request func(context.Context) (T, error)) (result T, copies int, err error) {
	rt, givesUp := r.cfg.Runtime, ctx.Value(givesUpKey{}) != nil
	if givesUp {
		var stop func()
		ctx, stop = withTimeout(ctx, rt, r.cfg.answerLimit(), errGaveUp)
		defer stop()
	}
	requestCtx, finish := context.WithCancelCause(ctx)
	defer finish(nil)
	var repeated, answered atomic.Bool
	var failures atomic.Int32
	var running group
	began := rt.Now()
	sendBy, expires := ctx.Value(sendByKey{}).(time.Duration)
	for sentAt, again := began, ctx.Err() == nil; again; {
		if expires && sentAt >= sendBy {
			finish(errOldVersion)
			break
		}
		copies++
		repeated.Store(copies > 1)
		inFlight, landed := context.WithCancel(requestCtx)
		running.start(rt, func() {
			defer landed()
			limited, stop := withTimeout(requestCtx, rt, r.cfg.RequestTimeout, r.link.tooSlow)
			defer stop()
			now := rt.Now()
			value, failure := request(limited)
			if !r.isFinal(requestCtx, failure, now) {
				if failures.Add(1) == maxFailures && givesUp {
					finish(errGaveUp)
				}
				return
			}
			if repeated.Load() && errors.Is(failure, ErrConflict) {
				// The copy that was applied may be about to answer, which saves writing again.
				_ = rt.Sleep(requestCtx, (rt.Now()-now)/2)
			}
			if !answered.Swap(true) {
				result, err = value, failure
				finish(nil)
			}
		})
		sentAt, again = r.awaitRepeat(requestCtx, inFlight, began, sentAt, copies)
	}
	cause := interrupted(requestCtx)
	finish(nil)
	running.wait(context.WithoutCancel(ctx), rt, never)
	if !answered.Swap(true) {
		err = r.explain(cause)
	}
	return result, copies, err
}

// isFinal records the result of a copy that was sent at sentAt, and reports whether it is an answer
// or a refusal.
func (r *repeater) isFinal(ctx context.Context, err error, sentAt time.Duration) bool {
	if err != nil && (!Definite(err) || errors.Is(err, ErrUnavailable)) {
		if ctx.Err() == nil {
			r.noteFailure(err)
		}
		return false
	}
	now := r.cfg.Runtime.Now()
	r.failure.Store(nil)
	r.link.mu.Lock()
	defer r.link.mu.Unlock()
	r.link.roundTrip = now - sentAt
	r.link.answeredAt = now
	return true
}

// noteFailure records why a request is repeated. It logs the first failure since an answer.
func (r *repeater) noteFailure(err error) {
	if r.failure.Swap(&err) == nil {
		r.cfg.Logger.Warn("a request failed and is repeated", "lock", r.name, "error", err)
	}
}

// awaitRepeat sleeps until the next copy of a request is due, and returns that time. It reports false
// if ctx is done first. inFlight lasts until the last copy, sent at sentAt, has returned.
func (r *repeater) awaitRepeat(ctx, inFlight context.Context, began, sentAt time.Duration, copies int) (time.Duration, bool) {
	rt, gap := r.cfg.Runtime, r.cfg.repeatGap()
	var pause time.Duration
	switch failed := rt.Sleep(inFlight, began+r.nextRepeat(sentAt-began)-rt.Now()) != nil; {
	case failed && sentAt-began > r.ttl+r.cfg.PollEvery: // too late for a renewal or a timely takeover
		pause = jitter(rt, max(gap, r.cfg.PollEvery))
	case failed:
		pause = jitter(rt, gap>>max(0, quickRetries-copies))
	case r.failure.Load() == nil:
		r.noteFailure(r.link.tooSlow)
	}
	for ; rt.Sleep(ctx, pause) == nil; pause = jitter(rt, gap/2) {
		if now := rt.Now(); r.link.mayRepeat(sentAt, now, gap) {
			return now, true
		}
	}
	return 0, false
}

// quickRetries is the number of failures over which the pause before the next copy doubles, until it
// is Config.repeatGap.
const quickRetries = 5

// nextRepeat returns when an unanswered request is sent again, given when it was sent last. Both times
// count from the first copy.
//
// Copies are few, because a store that has only stalled must work off all of them. With the default
// TTL they go out after 1.5 s, and then at each fifth of the TTL. A renewal begins after a third of
// the TTL, so the copy at three fifths gets it through an outage of half the TTL. A store that has
// been slow gets no copy within two of its round trips.
func (r *repeater) nextRepeat(last time.Duration) time.Duration {
	const growth = 4 // of the time between the first copies, which matters for a long TTL
	fifth := max(r.ttl/5, 1)
	next := min(growth*last, (last/fifth+1)*fifth)
	roundTrip, _ := r.link.lastAnswer()
	return max(next, last+r.cfg.repeatGap(), 2*roundTrip)
}

// mayRepeat reports whether a request that was last sent at sentAt may be sent again now. While the
// store answers nothing, one copy in each gap is enough to find out when it is back, however many
// requests the client has open.
func (l *link) mayRepeat(sentAt, now, gap time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	silent := l.answeredAt <= sentAt
	if silent && l.repeatedAt > sentAt && now < l.repeatedAt+gap {
		return false
	}
	l.repeatedAt = now
	return true
}

// lastAnswer returns how long the store took for its last answer, and when that arrived.
func (l *link) lastAnswer() (roundTrip, at time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.roundTrip, l.answeredAt
}

// explain adds to err why the store is not answering, if it is not. The result is never Definite.
func (r *repeater) explain(err error) error {
	if failure := r.failure.Load(); failure != nil && !errors.Is(err, ErrUnreachable) {
		return fmt.Errorf("%w: %w: %w", err, ErrUnreachable, indefinite(*failure))
	}
	return err
}

// jitter returns a random time between d/2 and d, so that clients do not act in step.
func jitter(rt Runtime, d time.Duration) time.Duration {
	return d - time.Duration(rt.Uint64()%uint64(d/2+1))
}
