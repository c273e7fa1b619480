package lock

// This file ends a call at its wait limit.
//
// The call may return a *HeldError only once it has given back the keys that could keep others from the lock.
// It has Config.overtime for that, which on a slow store is not enough for two round trips. So when the deadline
// comes, the call must be able to send that write at once, and the write must not conflict with one of its own.

import (
	"context"
	"errors"
)

// limit returns a context that ends when the call must return because of its wait limit. The wait
// itself ends at the deadline, but the requests that are needed to give up take a little longer.
func (a *call) limit(ctx context.Context) (_ context.Context, stop func()) {
	switch a.o.waitLimit {
	case never:
		return ctx, func() {}
	case 0:
		return withTimeout(context.WithValue(ctx, givesUpKey{}, true), a.rt, 2*a.cfg.answerLimit(), errOutOfTime)
	}
	return withTimeout(ctx, a.rt, a.o.waitLimit+a.cfg.overtime(), errOutOfTime)
}

// checkWait returns held if the call may wait for it no longer.
func (a *call) checkWait(held *HeldError) error {
	a.waitsFor.Store(held)
	if a.rt.Now() >= a.deadline {
		return held
	}
	return a.checkLeases()
}

// An abandonedError ends the requests of a call that was still waiting for an obstacle at its deadline.
type abandonedError struct{ obstacle *HeldError }

func (*abandonedError) Error() string { return "the wait has outlasted the deadline" }

// untilDeadline returns a context for waiting with a key that keeps others from the lock. It ends with an
// *abandonedError if the call has not seen its obstacle go by an instant after the deadline. The key can then be
// given back without waiting for the requests in flight. If one of those has had to be repeated, the call waits for
// it all the same, so that its error can say whether the store is unreachable.
func (a *call) untilDeadline(ctx context.Context) (_ context.Context, stop func()) {
	if a.o.waitLimit == never || a.rt.Now() >= a.deadline {
		return ctx, func() {}
	}
	a.waitsFor.Store(nil)
	ctx, cancel := context.WithCancelCause(ctx)
	join := a.rt.Go(func() {
		late := a.rt.Sleep(ctx, a.deadline+a.cfg.instant()-a.rt.Now()) == nil
		if held := a.waitsFor.Load(); late && held != nil && a.repeater.failure.Load() == nil {
			cancel(&abandonedError{held})
		}
	})
	return ctx, func() {
		cancel(nil)
		join()
	}
}

// nearsDeadline reports whether there is no time left for a write and a read before the deadline. It goes by the
// client's last answer, which may have been unusually slow, so it never looks further ahead than the overtime.
func (a *call) nearsDeadline() bool {
	roundTrip, _ := a.c.link.lastAnswer()
	return a.rt.Now() >= a.deadline-min(2*roundTrip, a.cfg.overtime())
}

var errPostponed = errors.New("the renewal is postponed")

// keepAlive renews a key of the attempt in the background, and stores the changes that edit makes. While the
// call is about to give up, it postpones a renewal if the lease outlasts the call without it.
func (a *call) keepAlive(h *hold, edit func(*record)) *heartbeat {
	return a.startHeartbeat(h, func(ctx context.Context) error {
		if a.waitsFor.Load() != nil && a.nearsDeadline() && h.remaining() > 2*a.cfg.overtime() {
			return errPostponed
		}
		return h.renew(ctx, edit)
	})
}
