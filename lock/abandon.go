package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// finalError returns the error of an attempt that ended with err. ctxActive reports
// that the caller's context is not done. While one of our writes is in doubt, the
// error must not claim that the lock was not acquired: the last request was certainly
// not applied, but an earlier one may be. Queue writes are treated alike, so that a
// definite failure leaves nothing to be applied later.
func (a *attempt) finalError(err error, ctxActive bool) error {
	limited := ctxActive && errors.Is(err, ErrWaitLimit)
	inDoubt := a.writeInDoubt || a.queueWriteInDoubt || a.enqueued || a.sessionFailed
	storeErr := a.storeErr
	if limited && storeErr == nil && a.lastReply == nil {
		storeErr = &unreachableError{errRequestTimeout}
	}
	switch {
	case a.held != nil:
		return a.held
	case limited && !inDoubt && storeErr == nil && a.provenHeld():
		return a.heldError(true)
	case inDoubt && limited:
		err = fmt.Errorf("not known to have failed: %w", ErrWaitLimit)
	case inDoubt && (Definite(err) || errors.Is(err, ErrHeld)):
		err = fmt.Errorf("not known to have failed: %w", &indefiniteError{err})
	}
	if storeErr != nil && !errors.Is(err, ErrUnreachable) {
		err = fmt.Errorf("%w: %w", err, indefinite(storeErr))
	}
	return fmt.Errorf("acquire lock %q: %w", a.name, err)
}

// leaveQueue ends an attempt that reached its wait limit or was refused with err.
// Once its queue entry is gone, the lock can no longer be handed to it, so the
// failure is definite. If a hand-off won the race, leaveQueue returns the lease.
func (a *attempt) leaveQueue(ctx context.Context, err error) (*Lease, error) {
	c := a.c
	limited, stop := withTimeout(ctx, c.rt, c.cfg.RequestTimeout, errRequestTimeout)
	defer stop()
	for failures := 0; a.enqueued && failures < 3 && limited.Err() == nil; {
		var failed error
		if a.v == nil || !a.v.state.waits(a.entryID) {
			failed = a.refresh(limited)
		} else {
			failed = a.writeQueue(limited, a.v.state.withoutWaiters(a.entryID, 0))
		}
		if failed != nil {
			failures++
		} else if a.v != nil && contains(a.v.state, a.entryID) {
			break
		}
	}
	if a.v != nil && !a.writeInDoubt && contains(a.v.state, a.entryID) {
		a.id = a.entryID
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
	if l == nil && (!a.writeInDoubt && !a.queueWriteInDoubt && !a.enqueued || c.startBackground(a.ctx, a.rollBack)) {
		return
	}
	ctx, stop := withTimeout(context.WithoutCancel(a.ctx), c.rt, c.cfg.RequestTimeout, ErrClosed)
	defer stop()
	if l == nil {
		a.rollBack(ctx)
		return
	}
	_ = l.releaseNow(ctx) // on failure the lease expires
}

// rollBack watches the record for one TTL, leaves the queue, and releases the lock if
// a write of the failed attempt was applied after all. If it fails, the lease expires
// and other waiters skip the queue entry. A grant with a session does not expire
// while the client lives, so rollBack keeps trying until the session ends.
func (a *attempt) rollBack(ctx context.Context) {
	c := a.c
	until := c.rt.Now() + c.cfg.TTL
	held := func(v *view) bool { return contains(v.state, a.id) || contains(v.state, a.entryID) }
	c.withdraw(a.entryID)
	present := a.enqueued // the last record seen names the attempt
	var lastErr error
	for ctx.Err() == nil && (c.rt.Now() < until || a.session != nil && a.session.endCause() == nil) {
		v, err := c.read(ctx, a.name, c.cachedView(a.name))
		if lastErr = err; err == nil {
			present = held(v) || v.state.waits(a.entryID)
		}
		switch {
		case err != nil:
		case !held(v) && present && v.renewalOverdue(c.rt.Now()) && !c.isClosed(): // back off for the holder's renewal
		case present:
			_, lastErr = c.write(ctx, a.name, v, c.withoutWithdrawn(v.state.without(a.id), a.entryID))
			if lastErr == nil {
				return
			}
			if errors.Is(lastErr, ErrConflict) {
				continue
			}
		case (!a.writeInDoubt || v.rev != a.writeRev) && (!a.queueWriteInDoubt || v.rev != a.queueWriteRev):
			return // the revision has changed, so our writes can no longer be applied
		case c.rt.Now() >= until:
			// No other client is changing the record, so our write could be applied
			// at any time while the session lives. Change the revision by adding a
			// queue entry, which the next iteration removes.
			a.entryID = cmp.Or(a.entryID, a.id)
			w := waiter{holder{id: a.entryID, owner: c.cfg.Owner, ttl: c.cfg.recordTTL(), seq: a.nextSeq}, a.o.mode, v.state.ticketFor(v.state.token)}
			if _, err := c.write(ctx, a.name, v, v.state.withWaiter(w)); err == nil {
				continue
			}
		}
		if c.rt.Sleep(ctx, jitter(c.cfg.PollEvery, c.rt.Uint64())) != nil {
			break
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if present && c.closed {
		cause := indefinite(cmp.Or(lastErr, errRequestTimeout))
		c.leftBehind = append(c.leftBehind, fmt.Errorf("lock %q: %w: %w", a.name, errLeftBehind, cause))
	}
}

var errLeftBehind = errors.New("its record may still name this client")

// withdraw lets any attempt of a closed client remove the given queue entry. They all
// leave at once, and with one write each they would conflict until Close gives up.
func (c *Client) withdraw(entryID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed && entryID != "" {
		c.withdrawn = append(c.withdrawn, entryID)
	}
}

// withoutWithdrawn returns s without the given queue entry and the withdrawn ones,
// even if the lock was handed to one of them.
func (c *Client) withoutWithdrawn(s *state, entryID string) *state {
	c.mu.Lock()
	ids := append([]string{entryID}, c.withdrawn...)
	c.mu.Unlock()
	for _, id := range ids {
		s = s.without(id).withoutWaiters(id, 0)
	}
	return s
}
