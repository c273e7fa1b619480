package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// finalError returns the error of an attempt that ended with err. patient reports
// that the caller's context is not done. While a write of ours is open, the error
// must not claim that the lock was not acquired: the last request was certainly
// not applied, but an earlier one may be. A write of the queue is treated alike, so that
// nothing of an attempt that failed for certain is left to be applied.
func (a *attempt) finalError(err error, patient bool) error {
	limited := patient && errors.Is(err, ErrWaitLimit)
	open := a.open || a.queueing || a.placed || a.noSession
	storeErr := a.storeErr
	if limited && storeErr == nil && a.lastReply == nil {
		storeErr = &unreachableError{errRequestTimeout}
	}
	switch {
	case a.held != nil:
		return a.held
	case limited && !open && storeErr == nil && a.provenHeld():
		return a.heldError(true)
	case open && limited:
		err = fmt.Errorf("not known to have failed: %w", ErrWaitLimit)
	case open && (Definite(err) || errors.Is(err, ErrHeld)):
		err = fmt.Errorf("not known to have failed: %w", &indefiniteError{err})
	}
	if storeErr != nil && !errors.Is(err, ErrUnreachable) {
		err = fmt.Errorf("%w: %w", err, withoutClass(storeErr))
	}
	return fmt.Errorf("acquire lock %q: %w", a.name, err)
}

// leaveQueue ends an attempt that reached its wait limit or was refused, with err. Whoever has no place can no longer
// be handed the lock, and knows that it was not granted. If it was handed the lock in this moment,
// it has it.
func (a *attempt) leaveQueue(ctx context.Context, err error) (*Lease, error) {
	c := a.c
	limited, stop := limit(ctx, c.rt, c.cfg.RequestTimeout, errRequestTimeout)
	defer stop()
	for failures := 0; a.placed && failures < 3 && limited.Err() == nil; {
		var failed error
		if a.v == nil || !a.v.state.waits(a.place) {
			failed = a.refresh(limited)
		} else {
			failed = a.rewrite(limited, a.v.state.withoutWaiters(a.place, 0))
		}
		if failed != nil {
			failures++
		} else if a.v != nil && contains(a.v.state, a.place) {
			break
		}
	}
	if a.v != nil && !a.open && contains(a.v.state, a.place) {
		a.id = a.place
		if l, _, _ := a.recoverGrant(limited); l != nil {
			return l, nil
		}
	}
	return nil, err
}

// cleanUp releases what a failed attempt has won (l, if the client was closed in
// the meantime) or may still win.
func (a *attempt) cleanUp(l *Lease) {
	c := a.c
	if l == nil && (!a.open && !a.queueing && !a.placed || c.startBackground(a.ctx, a.giveBack)) {
		return
	}
	ctx, stop := limit(context.WithoutCancel(a.ctx), c.rt, c.cfg.RequestTimeout, ErrClosed)
	defer stop()
	if l == nil {
		a.giveBack(ctx)
		return
	}
	_ = l.releaseNow(ctx) // a lease that is not released expires
}

// giveBack watches the record for one TTL, leaves the queue, and releases the lock if a
// write of the abandoned attempt was applied after all. If it fails, the lease expires
// by itself, and others pass the place in the queue. A grant that has a session would not
// expire while the client goes on, so giveBack does not give up before the session is over.
func (a *attempt) giveBack(ctx context.Context) {
	c := a.c
	until := c.rt.Now() + c.cfg.TTL
	held := func(v *view) bool { return contains(v.state, a.id) || contains(v.state, a.place) }
	c.withdraw(a.place)
	present := a.placed // the last record seen names the attempt
	var lastErr error
	for ctx.Err() == nil && (c.rt.Now() < until || a.session != nil && a.session.over() == nil) {
		v, err := c.read(ctx, a.name, c.remembered(a.name))
		if lastErr = err; err == nil {
			present = held(v) || v.state.waits(a.place)
		}
		switch {
		case err != nil:
		case !held(v) && present && v.overdue(c.rt.Now()) && !c.isClosed(): // look again
		case present:
			_, lastErr = c.write(ctx, a.name, v, c.withoutWithdrawn(v.state.without(a.id), a.place))
			if lastErr == nil {
				return
			}
			if errors.Is(lastErr, ErrConflict) {
				continue
			}
		case (!a.open || v.rev != a.openRev) && (!a.queueing || v.rev != a.queueRev):
			return // what our writes replace is gone, so they can no longer be applied
		case c.rt.Now() >= until:
			// Nobody else changes the record, so a write may be applied at any time, for as long
			// as the session lives. A place in the queue, which is given up next, prevents it.
			a.place = cmp.Or(a.place, a.id)
			w := waiter{holder{id: a.place, owner: c.cfg.Owner, ttl: c.cfg.announced(), beat: a.beats}, a.o.mode, v.state.ticketFor(v.state.token)}
			if _, err := c.write(ctx, a.name, v, v.state.withWaiter(w)); err == nil {
				continue
			}
		}
		if c.rt.Sleep(ctx, between(c.cfg.PollEvery, c.rt.Uint64())) != nil {
			break
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if present && c.closed {
		cause := withoutClass(cmp.Or(lastErr, errRequestTimeout))
		c.leftBehind = append(c.leftBehind, fmt.Errorf("lock %q: %w: %w", a.name, errLeftBehind, cause))
	}
}

var errLeftBehind = errors.New("its record may still name this client")

// withdraw lets any attempt of a closed client remove the given queue entry. They all
// leave at once, and with one write each they would conflict until Close gives up.
func (c *Client) withdraw(place string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed && place != "" {
		c.withdrawn = append(c.withdrawn, place)
	}
}

// withoutWithdrawn returns s without the given queue entry and the withdrawn ones,
// even if the lock was handed to one of them.
func (c *Client) withoutWithdrawn(s *state, place string) *state {
	c.mu.Lock()
	ids := append([]string{place}, c.withdrawn...)
	c.mu.Unlock()
	for _, id := range ids {
		s = s.without(id).withoutWaiters(id, 0)
	}
	return s
}
