package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// attempt is the state of one Acquire in progress.
type attempt struct {
	c      *Client
	name   string
	id     string // identifies the grant in the record; drawn before the first write
	serial uint64
	o      acquireOptions
	ctx    context.Context // the caller's, without the wait limit
	began  time.Duration   // when Acquire was called
	writer *Lease          // the lease being downgraded, or nil

	v         *view      // last known record, or nil
	hasRead   bool       // v was obtained during this attempt
	lastReply *view      // last record returned by a request of this attempt; v may come from a Wait
	requested bool       // this attempt has sent a request
	held      *HeldError // the result of TryAcquire on a held lock
	// writeInDoubt is set while our write that replaces writeRev has an unknown
	// outcome: it may have been applied, or may still be.
	writeInDoubt bool
	writeRev     Revision
	sent         []sentWrite   // our writes whose lease has not expired yet
	nextSeq      uint64        // sequence number of the next write that names us
	failures     int           // consecutive failures without progress
	roundTrip    time.Duration // of the last read or write
	session      *Lease        // the session that keeps the grant alive, or nil
	sessions     map[string]sessionWatch
	// storeErr is the error of the last failed request, until there is progress again.
	storeErr *unreachableError
	// sessionFailed is set if the last try to open or renew a session failed; its
	// write may be in doubt.
	sessionFailed bool
	// conflicts counts the grant writes that conflicted since the last wait.
	conflicts int
	backoffs  int // number of conflict backoffs so far

	entryID             string        // id in the queue, and as holder after a hand-off
	enqueued            bool          // the last reply contained entryID
	ticket              uint64        // of the queue entry
	hasTicket           bool          // the ticket has been stored
	enqueuedAt          time.Duration // when the entry's last successful write was sent
	queueWriteInDoubt   bool          // like writeInDoubt, for a queue write that replaces queueWriteRev
	queueWriteRev       Revision
	overflowed          bool // it has polled from the overflow at least once
	positionAtLastSleep int  // turns ahead at the last sleepUntilNear, or 0
	waitingHookCalled   bool
	sessionToRead       string
	// Set when the attempt first has to wait: the time and the lock's token.
	waited      bool
	waitedSince time.Duration
	waitToken   uint64
}

func (a *attempt) run(ctx context.Context) (*Lease, error) {
	c := a.c
	a.v = c.cachedView(a.name)
	for {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if l, done, err := a.step(ctx); done || err != nil {
			return l, err
		}
	}
}

// joinSession opens or renews the session for the attempt's next write, if it uses one.
func (a *attempt) joinSession(ctx context.Context) error {
	if !a.c.cfg.Sessions || a.o.manualRenewal || a.o.deleteRecord { // a session itself sets deleteRecord
		return nil
	}
	s, err := a.c.openSession(ctx, acquireOptions{isSession: true, deleteRecord: true, try: a.o.try})
	if err == nil {
		a.session = s
	}
	a.sessionFailed = err != nil
	return err
}

// step performs one action: read the record, try to take the lock, or wait.
func (a *attempt) step(ctx context.Context) (l *Lease, done bool, err error) {
	c := a.c
	if a.writer != nil {
		return a.stepDowngrade(ctx)
	}
	if a.v == nil && !a.requested && c.caps.ConflictReturnsCurrent {
		a.v = &view{state: &state{}} // a failed create returns the current record
	}
	first := !a.requested
	a.requested = true
	if first && !a.o.try && a.v != nil && a.v.roundTrip > 0 {
		switch {
		case a.enqueuesWithoutRead():
			a.startWaiting(c.rt.Now())
			return nil, false, a.enqueue(ctx)
		case len(a.v.state.holders) == 0 && c.watcher != nil && c.contended(a.name) && a.justWritten():
			a.yieldToWaiters(ctx)
			return nil, false, nil
		}
	}
	if a.v == nil || first && c.expectsChange(a.name) {
		return nil, false, a.refresh(ctx)
	}
	if a.writeInDoubt && contains(a.v.state, a.id) {
		return a.recoverGrant(ctx)
	}
	if contains(a.v.state, a.entryID) {
		if a.writeInDoubt { // under another id; only a reply can resolve it, as a watch may lag
			return nil, false, a.refresh(ctx)
		}
		a.id = a.entryID
		return a.recoverGrant(ctx)
	}
	what, until := a.plan()
	if what == actionEnqueue || what == actionDrop {
		if now := c.rt.Now(); a.v.renewalOverdue(now) { // back off for the holder's renewal
			what, until = actionWait, min(until, now+c.cfg.TTL/12)
		}
	}
	switch {
	case what == actionTake:
		if err := a.joinSession(ctx); err != nil {
			return nil, false, a.retryOrFail(ctx, err)
		}
		return a.take(ctx)
	case !a.hasRead: // the view is from before this attempt
		return nil, false, a.refresh(ctx)
	case what == actionReadSession:
		return nil, false, a.readSession(ctx, a.sessionToRead)
	case what == actionEnqueue:
		return nil, false, a.enqueue(ctx)
	case what == actionDrop:
		return nil, false, a.dropFirst(ctx)
	case a.o.try:
		a.held = a.heldError(false)
		return nil, true, a.held
	}
	return nil, false, a.await(ctx, until)
}

// update records the reply to a request of this attempt. If the record no longer has
// the revision that our write in doubt replaces, and does not name us, that write can
// no longer be applied.
func (a *attempt) update(v *view) {
	if a.writeInDoubt && v.rev != a.writeRev && !contains(v.state, a.id) {
		a.writeInDoubt = false
	}
	if !a.hasRead {
		// An attempt that enqueued without a read used a cached token, which may be
		// stale after a pause.
		a.waitToken = v.state.token
	}
	a.queueWriteInDoubt = a.queueWriteInDoubt && v.rev == a.queueWriteRev
	a.enqueued = v.state.waits(a.entryID) || contains(v.state, a.entryID)
	if !a.writeInDoubt && !a.queueWriteInDoubt {
		a.storeErr = nil
	}
	a.v, a.hasRead, a.lastReply = v, true, v
	a.c.cacheView(a.name, v)
}

// updateFromWatch records a view returned by a Watcher. It may be stale, so it does
// not prove that our write in doubt can no longer be applied, and it is not cached if
// it is older than the last reply. It only determines what to wait for next.
func (a *attempt) updateFromWatch(v *view) {
	a.v, a.hasRead = v, true
	if v.state.token >= a.lastReply.state.token { // a watch always follows a reply
		a.c.cacheView(a.name, v)
	}
}

// provenHeld reports whether another client certainly held the lock at some moment
// during this attempt. A holder in a reply proves it, and so does one in a record
// with a higher token, even if that record came from a Watcher.
func (a *attempt) provenHeld() bool {
	if a.v == nil || a.lastReply == nil || len(a.v.state.holders) == 0 {
		return false
	}
	now, proof := a.v.state, a.lastReply.state
	return now.token > proof.token || now.token == proof.token && len(proof.holders) > 0
}

// refresh reads the record.
func (a *attempt) refresh(ctx context.Context) error {
	c, before := a.c, a.v
	if before == nil {
		before = c.cachedView(a.name)
	}
	sentAt := c.rt.Now()
	v, err := c.read(ctx, a.name, before)
	a.roundTrip = c.rt.Now() - sentAt
	if err != nil {
		return a.retryOrFail(ctx, err)
	}
	if !a.hasRead && before != nil {
		c.setChanged(a.name, v.rev != before.rev)
	}
	a.update(v)
	if !a.writeInDoubt && !a.queueWriteInDoubt {
		// While a write is in doubt, a read alone is no progress: a store that serves
		// reads but no writes must not be polled at full speed.
		a.failures, a.storeErr = 0, nil
	}
	return nil
}

// take tries to become the holder by replacing exactly the record that was seen.
func (a *attempt) take(ctx context.Context) (*Lease, bool, error) {
	c := a.c
	if !a.writeInDoubt {
		a.id = c.newID(a.serial)
	}
	before := a.v
	now := c.rt.Now()
	effective, _, _ := a.withSessions(before, now)
	next := c.rules.grant(effective, a.asHolder(), a.o.mode, c.cfg.MaxClockDriftPPM, now)
	turn := 0
	if !a.o.try {
		turn = c.rules.turn(before.state, a.entryID, a.o.mode)
	}
	l, err := a.writeGrant(ctx, next.withoutWaiters(a.entryID, turn), now)
	if l != nil && len(before.state.holders) > 0 && l.token > before.state.token {
		c.log.Info("lock taken over", "lock", a.name, "token", l.token)
	}
	return l, l != nil, err
}

// asHolder returns the holder that the next write names.
func (a *attempt) asHolder() holder {
	return holder{id: a.id, owner: a.c.cfg.Owner, ttl: a.c.cfg.recordTTL(), seq: a.nextSeq, session: a.sessionName()}
}

// recordSend returns the sequence number of a write that names us and is sent now.
// Each write has its own: one may be applied, expire and be replaced before the next
// is sent, and a contender that saw both must be able to tell them apart.
func (a *attempt) recordSend(now time.Duration) (seq uint64) {
	a.sent = slices.DeleteFunc(a.sent, func(s sentWrite) bool {
		return now >= a.c.rules.leaseEnd(s.at, now, a.c.cfg.TTL, a.c.cfg.MaxClockDriftPPM)
	})
	seq = a.nextSeq
	a.nextSeq++
	a.sent = append(a.sent, sentWrite{seq, now})
	return seq
}

// recoverGrant handles a record that already names us, because an earlier write was
// applied and its reply lost, or because of a hand-off. The sequence number
// identifies which of our writes it came from, and so when that was sent. If the
// lease counted from then has not expired, it is the grant; otherwise another write
// starts a new lease.
func (a *attempt) recoverGrant(ctx context.Context) (*Lease, bool, error) {
	c := a.c
	h, _ := a.v.state.find(a.id)
	now := c.rt.Now()
	for _, s := range a.sent {
		if s.seq != h.seq {
			continue
		}
		if end := a.leaseEnd(c.rules.successorFrom(s.at, now), now, h); now < end {
			if h.session == "" {
				a.session = nil // a queue entry has no session
			}
			return a.granted(a.v, end, s.at), true, nil
		}
	}
	if err := a.joinSession(ctx); err != nil {
		return nil, false, a.retryOrFail(ctx, err)
	}
	h.ttl, h.seq, h.session = c.cfg.recordTTL(), a.nextSeq, a.sessionName()
	l, err := a.writeGrant(ctx, a.v.state.renewedBy(h), c.rt.Now())
	return l, l != nil, err
}

// writeGrant writes next, which names us as the holder with sequence number
// a.nextSeq. The lease counts from sentAt.
func (a *attempt) writeGrant(ctx context.Context, next *state, sentAt time.Duration) (*Lease, error) {
	c := a.c
	a.recordSend(sentAt)
	wasInDoubt := a.writeInDoubt
	a.writeInDoubt, a.writeRev = true, a.v.rev
	v, err := c.write(ctx, a.name, a.v, next)
	repliedAt := c.rt.Now()
	a.roundTrip = repliedAt - sentAt
	if err == nil {
		v.roundTrip = a.roundTrip
	}
	h, _ := next.find(a.id)
	end := a.leaseEnd(sentAt, repliedAt, h)
	switch {
	case err == nil:
		a.update(v)
		if repliedAt >= end {
			return nil, nil // the lease has already expired; recoverGrant writes a new one
		}
		return a.granted(v, end, sentAt), nil
	case errors.Is(err, ErrConflict), errors.Is(err, ErrNotFound):
		return nil, a.handleConflict(ctx, v) // still in doubt: the conflicting write may be our own
	case errors.Is(err, ErrRefused):
		a.writeInDoubt, a.storeErr = wasInDoubt, nil
		return nil, err
	case errors.Is(err, ErrUnavailable):
		// This request was not applied, but a duplicate made by the network may still
		// be. Keep the view, so that the next write replaces the same revision.
		return nil, a.retryOrFail(ctx, err)
	}
	if c.rules.inDoubtOutcome == outcomeFailed {
		a.writeInDoubt = false
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if c.rules.inDoubtOutcome == outcomeApplied {
		return a.granted(c.rules.observe(a.v, a.v.rev, next, sentAt), end, sentAt), nil
	}
	c.log.Debug("acquire: no reply to a write", "lock", a.name, "error", err)
	a.v = nil // read the record to find out
	return nil, a.retryOrFail(ctx, err)
}

// handleConflict continues from the conflicting record v, or from a new read if v is
// nil. A conflict means that another client made progress, so the first three are
// retried at once and later ones after a short backoff. After 16 conflicts it uses
// the error backoff.
func (a *attempt) handleConflict(ctx context.Context, v *view) error {
	a.conflicts++
	if !a.hasRead && v != nil {
		a.c.setChanged(a.name, true)
	}
	if a.conflicts > 3 && a.conflicts <= 16 {
		return a.backOffConflict(ctx, v, maxGrantDoublings)
	}
	if v != nil {
		a.update(v)
	} else {
		a.v = nil
	}
	if a.conflicts > 16 {
		a.v = nil // stale after the backoff
		return a.backOff(ctx, a.conflicts-17)
	}
	return nil
}

// retryOrFail returns an error if err ends the attempt, as a refusal always does.
// Otherwise it backs off and returns nil.
func (a *attempt) retryOrFail(ctx context.Context, err error) error {
	a.recordFailure(ctx, err)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if errors.Is(err, ErrRefused) {
		return err
	}
	a.failures++
	if a.o.try && a.failures > 3 {
		if errors.Is(err, ErrUnreachable) {
			return err
		}
		return a.storeErr
	}
	a.c.log.Log(ctx, retryLevel(a.failures), "acquire: retrying", "lock", a.name, "failures", a.failures, "error", err)
	return a.backOff(ctx, a.failures)
}

// recordFailure stores the error of a request, unless the caller canceled that request.
func (a *attempt) recordFailure(ctx context.Context, err error) {
	switch {
	case errors.Is(err, ErrRefused):
		a.storeErr = nil // a refusal is a reply
	case errors.As(err, &a.storeErr): // from the Acquire that opens the session
	case ctx.Err() == nil, a.storeErr == nil && errors.Is(context.Cause(ctx), errRequestTimeout):
		a.storeErr = &unreachableError{err}
	}
}

// retryLevel returns the log level of the nth consecutive failure: one warning for each outage.
func retryLevel(n int) slog.Level {
	if n == 1 {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

func (a *attempt) sessionName() string {
	if a.session == nil {
		return ""
	}
	return a.session.name
}

// leaseEnd returns when the lease of a write sent at sentAt expires. If the record
// names a session, the lease expires with it.
func (a *attempt) leaseEnd(sentAt, repliedAt time.Duration, h holder) time.Duration {
	switch {
	case h.session == "":
		return a.c.leaseEnd(sentAt, repliedAt, h)
	case h.session != a.sessionName() || a.session.endCause() != nil:
		return sentAt
	}
	return a.session.ValidUntil()
}

func (a *attempt) granted(v *view, end, sentAt time.Duration) *Lease {
	a.writeInDoubt = false
	return startLease(a, v, end, sentAt)
}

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
