package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// Acquire acquires the named lock. It blocks until the lock is granted or ctx is done, and retries
// while the store is unavailable. Waiters are served in no order, unless Config.Fair is set.
//
// The error matches ErrWaitLimit (see WithWaitLimit), ErrClosed or ErrRefused, or is the
// cause of ctx; see ErrLost for an exception. If the store was failing at the time, it also
// matches ErrUnreachable and wraps the store's last error. A *HeldError or a Definite error proves
// that the lock was not acquired. After any other, the client undoes its writes in the background.
// For that reason the refusal of a write that had to be repeated does not match ErrRefused.
func (c *Client) Acquire(ctx context.Context, name string, opts ...Option) (*Lease, error) {
	c.calls.add()
	defer c.calls.done()
	a, err := c.newCall(ctx, name, opts)
	if err != nil {
		return nil, fmt.Errorf("acquire lock %q: %w", name, err)
	}
	hooks := &c.cfg.Hooks
	if hooks.Acquiring != nil {
		hooks.Acquiring(name)
	}
	l, err := a.acquireOrTakeOver()
	returned := false
	defer func() {
		if l != nil && !returned { // a hook has panicked
			l.releaseLater()
		}
	}()
	if hooks.Waited != nil {
		hooks.Waited(name, c.rt.Now()-a.began, err)
	}
	if hooks.Granted != nil && err == nil {
		hooks.Granted(l)
	}
	returned = true
	return l, err
}

// TryAcquire is like Acquire, but returns a *HeldError instead of waiting for other holders or for
// the queue. It gives up with ErrUnreachable if a request fails four times, or has no answer for half
// the TTL, at most 15 s. It gives up with ErrContended if its writes keep losing to others for twice as long.
//
// A holder that has died is replaced. If the last renewal of a holder or waiter in the way seems more than
// its TTL ago, the call watches it for that TTL, and then takes over. If it renews after all, the call returns
// the *HeldError. So it does at once if the deadline of ctx is too near; see HeldError.NeedsWallClock.
// Wall clocks decide only whether the call stays, so a wrong one costs time and nothing else.
//
// The client remembers since when it has seen each heartbeat, for at least 65,536 keys, so that TTL can
// also span several calls.
func (c *Client) TryAcquire(ctx context.Context, name string, opts ...Option) (*Lease, error) {
	return c.Acquire(ctx, name, append(slices.Clip(opts), try)...)
}

// A call is one Acquire in progress. It makes attempts until one of them has a valid lease.
type call struct {
	*session
	caller context.Context
	o      options
	past   pastGrant

	// These belong to the current attempt.
	id      string
	pending []*hold  // the keys that it has tried to take, and must give back unless it succeeds
	readers []string // that the lock's record has listed when it last saw that
	evicted *idSet   // the readers that it has evicted
	// reset is set if its last write of the lock's record has made up for a token that had gone back.
	reset *ResetError
	// mayBeListed is set once the list of readers may have its id: by its own write, or by that of
	// a reader that has seen its ticket.
	mayBeListed bool

	// obstacle is what the call has last waited for, or nil. If that was a list of readers, readToken is
	// their token, and readAgainAt is when the one that it found expires.
	obstacle    *HeldError
	readToken   uint64
	readAgainAt time.Duration
	// waitsFor is like obstacle, but is nil once the call has seen that obstacle go. Other tasks may read it.
	waitsFor atomic.Pointer[HeldError]
	// cleanups are the tasks that give keys back. unfreed counts those of their keys that may still
	// keep others from the lock.
	cleanups group
	unfreed  atomic.Int32
}

// errRestart ends an attempt that has lost one of its leases before the lock was granted.
var errRestart = errors.New("a lease ended before the lock was granted")

// newCall checks the arguments of Acquire. The error matches ErrRefused.
func (c *Client) newCall(ctx context.Context, name string, opts []Option) (*call, error) {
	o := parseOptions(opts)
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if reader, ok := ctx.Value(readerOf{c, name}).(*Lease); ok && o.mode == Exclusive && reader.Valid() {
		return nil, ErrUpgrade
	}
	if err := CheckName(name); err != nil {
		return nil, err
	}
	return c.callOf(ctx, name, o, o.waitLimit), nil
}

// callOf returns a call with valid arguments, whose wait ends after limit.
func (c *Client) callOf(ctx context.Context, name string, o options, limit time.Duration) *call {
	s := c.newSession(name)
	s.deadline = s.began + limit
	return &call{session: s, caller: ctx, o: o, past: c.past.take(name)}
}

// acquire returns the lease, or the error for the caller.
func (a *call) acquire() (*Lease, error) {
	ctx, cancel := context.WithCancelCause(a.caller)
	defer cancel(nil)
	defer a.c.onClose.add(func() { cancel(ErrClosed) })()
	ctx, stop := a.limit(ctx)
	defer stop()
	for restarts := a.newBackoff(0); ; {
		l, err := a.attempt(ctx)
		if err == nil {
			return l, nil
		}
		// The caller may be about to exit, and the next attempt would find these keys in its way.
		if !errors.Is(err, ErrUnreachable) {
			a.cleanups.wait(ctx, a.rt, never)
		}
		if errors.Is(err, errWriteRefused) {
			err = a.makeRoom(ctx, err)
		}
		if errors.Is(err, errRestart) {
			err = restarts.retry(ctx)
		}
		if err != nil {
			return nil, a.failure(ctx, err)
		}
	}
}

// attempt tries for the lock under a new id. Unless it succeeds, it gives back what it has taken.
func (a *call) attempt(ctx context.Context) (*Lease, error) {
	a.id = fmt.Sprintf("%016x%016x", a.rt.Uint64(), a.rt.Uint64())
	a.readers = nil
	a.evicted = new(idSet)
	a.mayBeListed = false
	defer func() {
		for len(a.pending) > 0 {
			a.giveBack(a.pending[0])
		}
	}()
	enter := a.enterAsWriter
	if a.o.mode == Shared {
		enter = a.enterAsReader
	}
	h, granted, err := enter(ctx)
	if err != nil {
		return nil, err
	}
	if h.remaining() < a.cfg.freshLease() { // the reply was slow
		_ = h.renew(ctx, noEdit)
	}
	if h.remaining() == 0 {
		return nil, errRestart
	}
	a.dropPending(h)
	return a.startLease(h, granted)
}

// check is the claim.check of the lock's own key. Like the other checks below, it does not wait, but
// returns an error if the call must not go on.
func (a *call) check(ctx context.Context, v *view) error {
	a.readers = v.Readers
	if a.isOpen(v) {
		a.waitsFor.Store(nil)
		return a.checkLeases()
	}
	return a.blockedBy(ctx, v, nil)
}

// checkLeases returns errRestart if the attempt has lost a key that it had taken.
func (a *call) checkLeases() error {
	for _, h := range a.pending {
		if last, _ := h.latest(); last != nil && h.remaining() == 0 {
			return errRestart
		}
	}
	return nil
}

// failure turns the error of the last attempt into that of Acquire.
func (a *call) failure(ctx context.Context, err error) error {
	atLimit, reason := a.reason(ctx, err)
	atLimit = atLimit && !a.o.try // a try has no limit to speak of
	keysFreed := a.unfreed.Load() == 0
	if found, ok := errors.AsType[*HeldError](reason); ok {
		held := *found
		held.NeedsWallClock = held.NeedsWallClock && a.rt.Now()-a.began < max(held.TTL, held.FreeIn)
		if keysFreed {
			held.Waited = atLimit
			return &held // its message names the lock and the limit
		}
		reason = &held
	}
	if !keysFreed {
		reason = a.repeater.explain(fmt.Errorf("%w; its record may still name this client", indefinite(reason)))
	}
	if atLimit {
		reason = fmt.Errorf("%w: %w", ErrWaitLimit, reason)
	}
	return fmt.Errorf("acquire lock %q: %w", a.name, reason)
}

// reason reports whether the call has used up the time that its options allow, and returns why it has
// failed, given the error of its last attempt.
func (a *call) reason(ctx context.Context, err error) (atLimit bool, _ error) {
	timeIsUp := errors.Is(context.Cause(ctx), errOutOfTime)
	storeAnswers := a.repeater.failure.Load() == nil
	abandoned, wasAbandoned := errors.AsType[*abandonedError](err)
	switch {
	case errors.Is(err, ErrRefused):
		return false, err
	case errors.Is(err, ErrHeld):
		return true, err
	case wasAbandoned:
		return true, abandoned.obstacle
	case timeIsUp && storeAnswers && a.obstacle != nil:
		return true, a.obstacle
	case timeIsUp && storeAnswers:
		return true, ErrContended
	case ctx.Err() != nil:
		return timeIsUp, a.repeater.explain(interrupted(ctx))
	}
	return errors.Is(err, errGaveUp), err
}
