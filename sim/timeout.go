package sim

import (
	"context"
	"time"
)

// timeout is the context of WithTimeoutCause. A lock creates one for every request, and
// almost all of them are cancelled before anything but Err and Value has been called. So
// it delegates to its parent at first. It creates a real context, which costs five times
// as much, only when it times out or when Done is called.
type timeout struct {
	context.Context // the parent, then a real one, then World.ended
	parent          context.Context
	cancel          context.CancelCauseFunc // of the real context; nil: there is none yet
	cause           error
	node            *Node
	alarm           Alarm
}

// WithTimeoutCause returns a context that is canceled once Now has advanced by d. It saves the lock
// a task for each request. If the process is stopped at that time, the timeout and any replies are
// handled when it continues, and the Chooser decides which comes first: a call may return its reply
// although its context has ended, or time out although its reply has arrived.
func (r *Runtime) WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	n := r.node
	t := &timeout{Context: ctx, parent: ctx, cause: cause, node: n}
	if r.incarnation == n.incarnation {
		t.alarm = n.AtLocal(n.clock.now(n.w.now)+d, t.due)
	}
	return t, t.stop
}

// due is called when the time has elapsed.
func (t *timeout) due() {
	if t.node.stopped > 0 {
		t.node.w.counters.LateTimeouts++
		t.node.late = append(t.node.late, t.end)
		return
	}
	t.end()
}

// end ends the context with its cause, unless it has already ended.
func (t *timeout) end() {
	t.materialize()
	t.cancel(t.cause)
}

// stop is the context's CancelFunc.
func (t *timeout) stop() {
	t.alarm.Stop()
	switch {
	case t.cancel != nil:
		t.cancel(nil)
	case t.parent.Err() == nil:
		t.Context, t.cancel = t.node.w.ended, func(error) {}
	}
}

// materialize creates the real context.
func (t *timeout) materialize() {
	if t.cancel == nil {
		t.Context, t.cancel = context.WithCancelCause(t.parent)
	}
}

// Done implements context.Context.
func (t *timeout) Done() <-chan struct{} {
	t.materialize()
	return t.Context.Done()
}

// Value implements context.Context.
func (t *timeout) Value(key any) any {
	if ended := t.node.w.ended; t.Context == ended {
		// Package context looks up the cause with a private key.
		if v := ended.Value(key); v != nil {
			return v
		}
		return t.parent.Value(key)
	}
	return t.Context.Value(key)
}
