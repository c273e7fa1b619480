package call

// This file has Thread.Do, through which every call of a client passes. It also has the calls that
// change a lease after the grant, such as a reentry.

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Do makes the call that s describes, records it in the history, and returns when the call has
// returned. It must run on a goroutine of the client's runtime, so that a pause or a crash of the
// client also stops the call.
//
// Do returns a grant after a successful acquire or downgrade, and nil otherwise. An acquire with
// s.Body returns no grant either, because it has already released the lock.
//
// The error is the one that the lock returned, or errors.ErrUnsupported if the lock does not offer
// the call. OpExpire, OpAsk, OpLoad, OpStore and OpClose never return an error.
func (t *Thread) Do(ctx context.Context, s Invocation) (*Grant, error) {
	g := s.Grant
	// If the call is on a grant, give s.Began a function that records an OpCancel event and cancels
	// the call. An acquire has no grant yet, and calls s.Began in allowGivingUp.
	if g != nil && s.Began != nil {
		var cancel func()
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		s.Began(func() {
			t.c.record(g.callEvent(history.OpCancel, history.Info))
			cancel()
		})
	}
	switch s.Op {
	case history.OpAcquire:
		return t.acquire(ctx, s)
	case history.OpInspect:
		return nil, t.inspect(ctx, s.Lock)
	case history.OpRelease:
		// If the holder has reentered the lock, the inner lease must be released first.
		var innerErr error
		if g.inner != nil {
			_, innerErr = t.changeLease(ctx, Invocation{Op: history.OpLeave, Grant: g})
		}
		return nil, cmp.Or(t.release(ctx, g), innerErr)
	case history.OpExtend, history.OpReenter, history.OpLeave, history.OpDowngrade, history.OpRepeat:
		return t.changeLease(ctx, s)
	case history.OpRead:
		return nil, g.access(func() { g.lastRead = t.c.run.resource.read(g.event) })
	case history.OpWrite:
		// The holder writes back what it last read, plus one. Copy those values now, because the
		// write may reach the resource only after the holder's next read has replaced g.lastRead.
		read := g.lastRead
		return nil, g.access(func() { t.c.run.resource.write(g.event, read) })
	case history.OpExpire:
		g.abandon()
	case history.OpAsk:
		g.ask(ctx)
	case history.OpLoad:
		g.loadData()
	case history.OpStore:
		g.storeData()
	case history.OpClose:
		t.close(ctx, s.Downtime)
	case history.OpCrash:
		t.c.exit(s.Downtime)
	default:
		return nil, fmt.Errorf("%v is not a call", s.Op)
	}
	return nil, nil
}

// callEvent returns an event about g for an operation such as OpExtend or OpCancel. Unlike eventOf,
// it leaves out the process number, the fencing token and the mode, which the history does not need
// for those operations.
func (g *Grant) callEvent(op history.Op, phase history.Phase) history.Event {
	return history.Event{Client: g.event.Client, Lock: g.event.Lock, Grant: g.event.Grant, Op: op, Phase: phase}
}

// changeLease makes one of these calls on the lease of s.Grant:
//
//   - OpExtend renews the lease.
//   - OpRepeat releases the lease once more.
//   - OpReenter acquires the lock a second time. The result is called the inner lease.
//   - OpLeave releases the inner lease.
//   - OpDowngrade turns an exclusive lease into a shared one. Only this call returns a grant.
func (t *Thread) changeLease(ctx context.Context, s Invocation) (*Grant, error) {
	g := s.Grant
	// A Grant can keep only one inner lease, so skip the reentry if g has one already. For example,
	// the caller canceled an earlier reentry and now tries again, but the earlier one succeeded
	// despite the cancellation.
	if s.Op == history.OpReenter && g.inner != nil {
		return nil, nil
	}
	e := g.callEvent(s.Op, history.Invoke)
	if s.Shared {
		e.Mode = history.Shared
	}
	// Only probes need this event and the return below. In other runs, Client.record drops both.
	t.c.record(e)
	var shared *Grant
	var err error
	switch s.Op {
	case history.OpExtend:
		err = g.renew(ctx)
	case history.OpRepeat:
		err = g.lease.Release(ctx)
	case history.OpReenter:
		err = g.reenter(ctx, s.Shared)
	case history.OpLeave:
		err = g.leave(ctx)
	case history.OpDowngrade:
		shared, err = t.downgrade(ctx, s)
	}

	// The lease may have expired, resumed or been lost during the call. Record that first, and then
	// the return of the call.
	g.poll()
	switch {
	case err == nil:
		e.Phase = history.OK
	case s.Op == history.OpExtend && errors.Is(err, errors.ErrUnsupported):
		e.Phase = history.Info
	case s.Shared && errors.Is(err, lock.ErrHeld):
		// A lock need not let its exclusive holder reenter in shared mode, so this refusal is not
		// an error.
		e.Phase = history.Info
		err = nil
	case s.Op == history.OpRepeat && !errors.Is(err, lock.ErrLost):
		// OpRepeat is a release. A release that fails with ErrLost certainly had no effect, but
		// after any other error the outcome is unknown.
		e.Phase = history.Info
		e.Detail = err.Error()
	default:
		e.Phase = history.Fail
		e.Detail = err.Error()
	}
	t.c.record(e)
	return shared, err
}

// reenter acquires the lock of g a second time, and keeps the new lease in g.inner. It returns
// errors.ErrUnsupported if the lease offers no reentry in the requested mode, shared or exclusive.
func (g *Grant) reenter(ctx context.Context, shared bool) error {
	var inner subject.Lease
	err := errors.ErrUnsupported
	if l, ok := g.lease.(subject.Reentrant); ok && !shared {
		inner, err = l.Reenter(ctx)
	}
	if l, ok := g.lease.(subject.ReadReentrant); ok && shared {
		inner, err = l.ReenterShared(ctx)
	}
	if err == nil {
		g.c.locked(func() { g.inner = inner })
	}
	return err
}

// leave releases the inner lease that reenter acquired, if there is one.
func (g *Grant) leave(ctx context.Context) error {
	inner := g.inner
	if inner == nil {
		return nil
	}
	g.c.locked(func() { g.inner = nil })
	return inner.Release(ctx)
}
