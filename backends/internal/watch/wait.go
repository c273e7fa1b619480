package watch

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/lock"
)

const (
	// resyncInterval is how long a wait goes without an event before it reads the
	// store. With the usual settings a live holder renews more often, so these reads
	// are rare.
	resyncInterval = 5 * time.Second
	// resyncTimeout limits that read. The wait handles no events during it.
	resyncTimeout = 2 * time.Second
	// retryInterval is the backoff after a failed read.
	retryInterval = 500 * time.Millisecond
)

// Wait holds the arguments of [Hub.Wait].
type Wait[V any] struct {
	// Key is the key under which the Session delivers versions. Required.
	Key string
	// After is the caller's last known revision, or "" if there was no record.
	After lock.Revision
	// Differs reports whether v's revision differs from After. Required.
	Differs func(v V) bool
	// Read returns the current version from the store. A missing record is a version
	// too, not an error. Required.
	Read func(ctx context.Context) (V, error)
	// Newer reports whether v is known to be newer than than. If it is nil or always
	// false, waits read the store more often.
	Newer func(v, than V) bool
	// Known is After as a version that Newer can compare, or nil. It lets a wait
	// discard stale events without reading the store.
	Known *V
}

// Wait returns a version other than w.After that was current at some point during
// the call. It fails with the cause of ctx, with the error that ended the Session,
// or with an error of w.Read that matches lock.ErrRefused. Other read errors are
// retried, so a wait survives a server restart.
//
// An event may be older than w.After, because it was still in flight when the
// caller read the record. An event therefore counts only if the Session has already
// delivered w.After, or if it is newer than what a read returns:
//
//	store       ... 6 ... 7 ........... 8
//	caller            reads 7, waits
//	Session             6 ...... 7 ........ 8
//	                    stale    caught up  newer: the wait returns
func (h *Hub[V]) Wait(ctx context.Context, w Wait[V]) (V, error) {
	var none V
	if ctx.Err() != nil {
		return none, lock.CauseOf(ctx)
	}
	self, err := h.join(w.Key)
	if err != nil {
		return none, err
	}
	defer h.leave(self)
	if err := self.session.awaitReady(ctx); err != nil {
		return none, err
	}
	timer := time.NewTimer(resyncInterval)
	defer timer.Stop()
	p := waitState[V]{Wait: w, hub: h, waiter: self, lastRead: w.Known}
	retry := false // a read failed and must be retried
	for v, done, err := p.handleEvent(ctx); ; {
		retry = retry || err != nil && ctx.Err() == nil && self.session.ctx.Err() == nil && !errors.Is(err, lock.ErrRefused)
		if retry {
			err = nil
			timer.Reset(retryInterval)
		} else {
			timer.Reset(resyncInterval)
		}
		if done || err != nil {
			return v, err
		}
		select {
		case <-self.changed:
			retry = false
			v, done, err = p.handleEvent(ctx)
		case <-timer.C:
			v, done, retry = p.resync(ctx, retry)
		case <-self.session.ctx.Done():
			return none, context.Cause(self.session.ctx)
		case <-ctx.Done():
			return none, lock.CauseOf(ctx)
		}
	}
}

// waitState is the state of one call of Wait.
type waitState[V any] struct {
	Wait[V]
	hub      *Hub[V]
	waiter   *waiter[V]
	caughtUp bool // the Session has delivered After
	lastRead *V   // the last version read from the store, by this wait or by its caller
}

// handleEvent checks the last version delivered, and reads the store if that is
// inconclusive.
func (p *waitState[V]) handleEvent(ctx context.Context) (v V, done bool, err error) {
	seen := p.hub.seen(p.waiter)
	switch {
	case seen == nil:
	case !p.Differs(*seen) && p.After != "":
		p.caughtUp = true
		return v, false, nil
	case p.caughtUp, p.newer(seen, p.lastRead):
		return *seen, p.Differs(*seen), nil
	case p.newer(p.lastRead, seen):
		return v, false, nil // a stale event
	}
	last, record := p.hub.lastRead(p.waiter)
	if last != nil && !p.Differs(*last) {
		return v, false, nil // the event for any later change is still to come
	}
	current, err := p.readStore(ctx)
	if err != nil {
		return v, false, err
	}
	record(&current)
	p.lastRead = &current
	return current, p.Differs(current), nil
}

func (p *waitState[V]) newer(v, than *V) bool {
	return v != nil && than != nil && p.Newer != nil && p.Newer(*v, *than)
}

// readStore reads the record. The read is canceled if the Session ends, because the
// response is lost with a broken connection. If the Session has seen a newer
// version, readStore returns that one: in a cluster, the server that sends events
// may be ahead of the one that serves reads.
func (p *waitState[V]) readStore(ctx context.Context) (V, error) {
	var none V
	sessionCtx := p.waiter.session.ctx
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(sessionCtx, func() { cancel(context.Cause(sessionCtx)) })
	defer stop()
	current, err := p.Read(ctx)
	switch {
	case err != nil && sessionCtx.Err() != nil:
		return none, context.Cause(sessionCtx)
	case err != nil:
		return none, err
	}
	if seen := p.hub.seen(p.waiter); p.newer(seen, &current) {
		return *seen, nil
	}
	return current, nil
}

// resync reads the store after a long silence, in case an event was missed, or to
// retry a failed read. It reports whether that retry is still pending. Errors are
// otherwise ignored; the Session detects its own failures.
func (p *waitState[V]) resync(ctx context.Context, retry bool) (v V, done, pending bool) {
	ctx, cancel := context.WithTimeout(ctx, resyncTimeout)
	defer cancel()
	current, err := p.readStore(ctx)
	return current, err == nil && p.Differs(current), retry && err != nil
}
