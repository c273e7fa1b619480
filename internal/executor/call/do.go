package call

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// Do performs a step, records it, and returns when the call has. It must run on a goroutine of the client's runtime.
// It returns the new grant of an acquire or a downgrade, and the lock's error. That is errors.ErrUnsupported if the lock
// has no such call.
func (t *Thread) Do(ctx context.Context, s Step) (*Grant, error) {
	g := s.Grant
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
		var innerErr error
		if g.inner != nil {
			_, innerErr = t.change(ctx, Step{Op: history.OpLeave, Grant: g})
		}
		return nil, cmp.Or(t.release(ctx, g), innerErr)
	case history.OpExtend, history.OpReenter, history.OpLeave, history.OpDowngrade, history.OpRepeat:
		return t.change(ctx, s)
	case history.OpRead:
		return nil, g.access(func() { g.read = t.c.run.resource.read(g.event) })
	case history.OpWrite:
		read := g.read // the write may arrive after the next read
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

// callEvent returns an event of a call on g that belongs to no process.
func (g *Grant) callEvent(op history.Op, phase history.Phase) history.Event {
	return history.Event{Client: g.event.Client, Lock: g.event.Lock, Grant: g.event.Grant, Op: op, Phase: phase}
}

// change makes one of the calls that change a lease, between the events of its invoke and its return.
func (t *Thread) change(ctx context.Context, s Step) (*Grant, error) {
	g := s.Grant
	if s.Op == history.OpReenter && g.inner != nil { // a reentry that was canceled has succeeded
		return nil, nil
	}
	e := g.callEvent(s.Op, history.Invoke)
	if s.Shared {
		e.Mode = history.Shared
	}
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
	g.poll()
	switch {
	case err == nil:
		e.Phase = history.OK
	case s.Op == history.OpExtend && errors.Is(err, errors.ErrUnsupported):
		e.Phase = history.Info
	case s.Shared && errors.Is(err, lock.ErrHeld): // not every lock allows a read inside a write
		e.Phase, err = history.Info, nil
	case s.Op == history.OpRepeat && !errors.Is(err, lock.ErrLost):
		e.Phase, e.Detail = history.Info, err.Error()
	default:
		e.Phase, e.Detail = history.Fail, err.Error()
	}
	t.c.record(e)
	return shared, err
}

func (g *Grant) reenter(ctx context.Context, shared bool) error {
	var inner subjects.Lease
	err := errors.ErrUnsupported
	if l, ok := g.lease.(subjects.Reentrant); ok && !shared {
		inner, err = l.Reenter(ctx)
	}
	if l, ok := g.lease.(subjects.ReadReentrant); ok && shared {
		inner, err = l.ReenterShared(ctx)
	}
	if err == nil {
		g.c.locked(func() { g.inner = inner })
	}
	return err
}

func (g *Grant) leave(ctx context.Context) error {
	inner := g.inner
	if inner == nil {
		return nil
	}
	g.c.locked(func() { g.inner = nil })
	return inner.Release(ctx)
}
