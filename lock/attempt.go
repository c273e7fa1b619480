package lock

import (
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
	writer *Lease          // the lease that is downgraded, or nil

	v         *view      // last known record, or nil
	read      bool       // v was obtained during this attempt
	lastReply *view      // last record returned by a request of this attempt; v may come from a Wait
	requested bool       // this attempt has sent a request
	held      *HeldError // the result of TryAcquire on a held lock
	// open is set while a write of ours that replaces openRev has an unknown
	// outcome: it may have been applied, or may still be.
	open      bool
	openRev   Revision
	sent      []sentBeat    // our writes whose lease has not ended yet
	beats     uint64        // number of writes that named us; the beat of the next one
	failures  int           // consecutive tries without progress
	roundTrip time.Duration // of the last read, or write to the queue
	session   *Lease        // whose heartbeat counts for the grant, or nil
	sessions  map[string]sessionWatch
	// storeErr is the error of the last failed request, until there is progress again.
	storeErr *unreachableError
	// noSession: the last try to begin or renew a session failed; a write of it may be open.
	noSession bool
	// conflicts is the number of writes since the last wait that met somebody else's.
	conflicts int
	crowd     int // writes to the queue that met another's

	place    string        // identifies the attempt in the queue, and as a holder to whom the lock was handed
	placed   bool          // the last reply had the place
	ticket   uint64        // of that place
	ticketed bool          // the ticket was in the record
	placedAt time.Duration // when its last write that succeeded was sent
	queueing bool          // a write of the queue, which replaces queueRev, has an unknown outcome
	queueRev Revision
	looked   bool   // it has waited beside the queue, and looked again
	dozedAt  int    // the turns before it when it last slept, or 0
	told     bool   // Hooks.Waiting was called
	lookAt   string // the session to be read next
	// Set when the attempt first had to wait: when, and with which token.
	waited      bool
	waitedSince time.Duration
	waitedFrom  uint64
}

func (a *attempt) run(ctx context.Context) (*Lease, error) {
	c := a.c
	a.v = c.remembered(a.name)
	for {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if l, done, err := a.step(ctx); done || err != nil {
			return l, err
		}
	}
}

// joinSession gives the attempt a session for its next write, if it is to have one.
func (a *attempt) joinSession(ctx context.Context) error {
	if !a.c.cfg.Sessions || a.o.manualRenewal || a.o.deleteRecord { // as a session itself is
		return nil
	}
	s, err := a.c.openSession(ctx, acquireOptions{isSession: true, deleteRecord: true, try: a.o.try})
	if err == nil {
		a.session = s
	}
	a.noSession = err != nil
	return err
}

// step performs one action: read the record, try to take the lock, or wait.
func (a *attempt) step(ctx context.Context) (l *Lease, done bool, err error) {
	c := a.c
	if a.writer != nil {
		return a.stepDown(ctx)
	}
	if a.v == nil && !a.requested && c.caps.ConflictReturnsCurrent {
		a.v = &view{state: &state{}} // a failed create returns the current record
	}
	first := !a.requested
	a.requested = true
	if first && !a.o.try && a.v != nil && a.v.roundTrip > 0 {
		switch {
		case a.joinsAtOnce():
			a.waitFrom(c.rt.Now())
			return nil, false, a.queue(ctx)
		case len(a.v.state.holders) == 0 && c.watcher != nil && c.contended(a.name) && a.justWritten():
			a.letOthersFirst(ctx)
			return nil, false, nil
		}
	}
	if a.v == nil || first && c.changes(a.name) {
		return nil, false, a.refresh(ctx)
	}
	if a.open && contains(a.v.state, a.id) {
		return a.recoverGrant(ctx)
	}
	if contains(a.v.state, a.place) {
		if a.open { // with another id; a watch may be late, but a reply tells what has become of it
			return nil, false, a.refresh(ctx)
		}
		a.id = a.place
		return a.recoverGrant(ctx)
	}
	what, until := a.plan()
	if what == nextQueue || what == nextDrop {
		if now := c.rt.Now(); a.v.overdue(now) { // give way to the holder's renewal
			what, until = nextWait, min(until, now+c.cfg.TTL/12)
		}
	}
	switch {
	case what == nextTake:
		if err := a.joinSession(ctx); err != nil {
			return nil, false, a.retryOrFail(ctx, err)
		}
		return a.take(ctx)
	case !a.read: // the view is from before this attempt
		return nil, false, a.refresh(ctx)
	case what == nextSession:
		return nil, false, a.readSession(ctx, a.lookAt)
	case what == nextQueue:
		return nil, false, a.queue(ctx)
	case what == nextDrop:
		return nil, false, a.dropFirst(ctx)
	case a.o.try:
		a.held = a.heldError(false)
		return nil, true, a.held
	}
	return nil, false, a.await(ctx, until)
}

// update records the reply to a request of this attempt. If the record no longer
// has the revision that our open write replaces, and does not name us, that write
// can no longer be applied.
func (a *attempt) update(v *view) {
	if a.open && v.rev != a.openRev && !contains(v.state, a.id) {
		a.open = false
	}
	if !a.read {
		// One that joined the queue at once went by what its client remembered, which a pause may have made old.
		a.waitedFrom = v.state.token
	}
	a.queueing = a.queueing && v.rev == a.queueRev
	a.placed = v.state.waits(a.place) || contains(v.state, a.place)
	if !a.open && !a.queueing {
		a.storeErr = nil
	}
	a.v, a.read, a.lastReply = v, true, v
	a.c.remember(a.name, v)
}

// updateFromWatch records a view returned by a Watcher. It may be stale, so it does
// not prove that our open write can no longer be applied, and it is not remembered
// if it is older than the last reply. It only determines what to wait for next.
func (a *attempt) updateFromWatch(v *view) {
	a.v, a.read = v, true
	if v.state.token >= a.lastReply.state.token { // nobody waits before the first reply
		a.c.remember(a.name, v)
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
		before = c.remembered(a.name)
	}
	sentAt := c.rt.Now()
	v, err := c.read(ctx, a.name, before)
	a.roundTrip = c.rt.Now() - sentAt
	if err != nil {
		return a.retryOrFail(ctx, err)
	}
	if !a.read && before != nil {
		c.noteChange(a.name, v.rev != before.rev)
	}
	a.update(v)
	if !a.open && !a.queueing {
		// While a write is open, a read alone is no progress: a store that serves reads
		// but no writes must not be polled at full speed.
		a.failures, a.storeErr = 0, nil
	}
	return nil
}

// take tries to become the holder by replacing exactly the record that was seen.
func (a *attempt) take(ctx context.Context) (*Lease, bool, error) {
	c := a.c
	if !a.open {
		a.id = c.newID(a.serial)
	}
	before := a.v
	now := c.rt.Now()
	judged, _, _ := a.withSessions(before, now)
	next := c.rules.grant(judged, a.asHolder(), a.o.mode, c.cfg.MaxClockDriftPPM, now)
	turn := 0
	if !a.o.try {
		turn = c.rules.turn(before.state, a.place, a.o.mode)
	}
	l, err := a.writeGrant(ctx, next.withoutWaiters(a.place, turn), now)
	if l != nil && len(before.state.holders) > 0 && l.token > before.state.token {
		c.log.Info("lock taken over", "lock", a.name, "token", l.token)
	}
	return l, l != nil, err
}

// asHolder returns the holder that the next write names.
func (a *attempt) asHolder() holder {
	return holder{id: a.id, owner: a.c.cfg.Owner, ttl: a.c.cfg.announced(), beat: a.beats, session: a.sessionName()}
}

// sending returns the beat of a write that names us and is sent now. Every write has its own: one
// may be applied, expire and be replaced before the next is sent, and a contender that saw both must
// be able to tell them apart.
func (a *attempt) sending(now time.Duration) (beat uint64) {
	a.sent = slices.DeleteFunc(a.sent, func(s sentBeat) bool {
		return now >= a.c.rules.leaseEnd(s.at, now, a.c.cfg.TTL, a.c.cfg.MaxClockDriftPPM)
	})
	beat = a.beats
	a.beats++
	a.sent = append(a.sent, sentBeat{beat, now})
	return beat
}

// recoverGrant handles a record that already names us because an earlier write was
// applied and its reply lost, or because the last holder has handed us the lock. The beat
// identifies the write of ours from which that comes, and so when it was
// sent. If its lease has not ended, it is the grant; otherwise another write with
// a higher beat earns a new lease.
func (a *attempt) recoverGrant(ctx context.Context) (*Lease, bool, error) {
	c := a.c
	h, _ := a.v.state.find(a.id)
	now := c.rt.Now()
	for _, s := range a.sent {
		if s.beat != h.beat {
			continue
		}
		if end := a.leaseEnd(c.rules.successorFrom(s.at, now), now, h); now < end {
			if h.session == "" {
				a.session = nil // a place in the queue has none
			}
			return a.granted(a.v, end, s.at), true, nil
		}
	}
	if err := a.joinSession(ctx); err != nil {
		return nil, false, a.retryOrFail(ctx, err)
	}
	h.ttl, h.beat, h.session = c.cfg.announced(), a.beats, a.sessionName()
	l, err := a.writeGrant(ctx, a.v.state.renewedBy(h), c.rt.Now())
	return l, l != nil, err
}

// writeGrant writes next, which names us as the holder with beat a.beats. The lease counts from sentAt.
func (a *attempt) writeGrant(ctx context.Context, next *state, sentAt time.Duration) (*Lease, error) {
	c := a.c
	a.sending(sentAt)
	wasOpen := a.open
	a.open, a.openRev = true, a.v.rev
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
			return nil, nil // the lease has ended already; recoverGrant earns a new one
		}
		return a.granted(v, end, sentAt), nil
	case errors.Is(err, ErrConflict), errors.Is(err, ErrNotFound):
		return nil, a.conflicted(ctx, v) // still open: the conflicting write may be our own
	case errors.Is(err, ErrRefused):
		a.open, a.storeErr = wasOpen, nil
		return nil, err
	case errors.Is(err, ErrUnavailable):
		// This request was not applied, but a duplicate made by the network may still
		// be. Keep the view, so that the next write replaces the same revision.
		return nil, a.retryOrFail(ctx, err)
	}
	if c.rules.unansweredIs == failure {
		a.open = false
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if c.rules.unansweredIs == success {
		return a.granted(c.rules.observe(a.v, a.v.rev, next, sentAt), end, sentAt), nil
	}
	c.log.Debug("acquire: no reply to a write", "lock", a.name, "error", err)
	a.v = nil // read the record to find out
	return nil, a.retryOrFail(ctx, err)
}

// conflicted continues from the record that was in the way of a write, or from
// reading it if the store did not return it. A conflict means that somebody else has
// got on, so the pauses begin late and short. Who loses many times more asks as seldom as if
// the store had failed.
func (a *attempt) conflicted(ctx context.Context, v *view) error {
	a.conflicts++
	if !a.read && v != nil {
		a.c.noteChange(a.name, true)
	}
	if a.conflicts > 3 && a.conflicts <= 16 {
		return a.giveWay(ctx, v, spreadTakes)
	}
	if v != nil {
		a.update(v)
	} else {
		a.v = nil
	}
	if a.conflicts > 16 {
		a.v = nil // what was in the way has changed again after the pause
		return a.backOff(ctx, a.conflicts-17)
	}
	return nil
}

// retryOrFail returns an error if err ends the attempt, as a refusal always does.
// Otherwise it backs off and returns nil.
func (a *attempt) retryOrFail(ctx context.Context, err error) error {
	a.noteFailure(ctx, err)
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

// noteFailure keeps the error of a request, unless the caller has cut that request short.
func (a *attempt) noteFailure(ctx context.Context, err error) {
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

// leaseEnd returns when the lease of a write that was sent at the given time ends: with
// the session that the record names, if it names one.
func (a *attempt) leaseEnd(sentAt, repliedAt time.Duration, h holder) time.Duration {
	switch {
	case h.session == "":
		return a.c.leaseEnd(sentAt, repliedAt, h)
	case h.session != a.sessionName() || a.session.over() != nil:
		return sentAt
	}
	return a.session.ValidUntil()
}

func (a *attempt) granted(v *view, end, sentAt time.Duration) *Lease {
	a.open = false
	return startLease(a, v, end, sentAt)
}

func contains(s *state, id string) bool {
	_, ok := s.find(id)
	return ok
}
