//go:build linux && (amd64 || arm64)

package filecall

import (
	"cmp"
	"iter"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// Hook returns a hook for one call of trace.Start. It passes the calls in the absolute directory dir to handle.
func Hook(dir string, handle Handler) (trace.Hook, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return trace.Hook{}, err
	}
	h := &hook{dir: dir, handle: handle, calls: map[*trace.Thread]*activeCall{}}
	// A ring would hide the calls. Runtimes do without one, as they must on older kernels and in containers.
	rules := []trace.Rule{{Call: unix.SYS_IO_URING_SETUP, Fail: unix.ENOSYS}}
	for number := range signatures() {
		rules = append(rules, trace.Rule{Call: number, Enter: h.enter})
	}
	return trace.Hook{Rules: rules, Exec: h.abandon, Exit: h.abandon, Poll: h.release, Idle: h.idle}, nil
}

// A hook runs the handlers of one program and its descendants. Handlers are coroutines of the tracer's thread, since
// waking another is slow on a busy host.
type hook struct {
	dir    string
	handle Handler
	calls  map[*trace.Thread]*activeCall
	// someHold is the end of one of the present holds, or nil.
	someHold <-chan struct{}
}

// An activeCall is a Call whose handler has not returned.
type activeCall struct {
	// next continues the handler until it waits: for the end of a hold, or with nil for the result. stop tells it
	// that its thread has gone.
	next      func() (heldUntil <-chan struct{}, waits bool)
	stop      func()
	heldUntil <-chan struct{}
	// result is what the system call has returned.
	result int64
}

// enter starts a handler for the call at which a thread has stopped, if that concerns the directory.
func (h *hook) enter(t *trace.Thread) {
	d := decode(t, h.dir)
	if d == nil {
		return
	}
	c := new(activeCall)
	c.next, c.stop = iter.Pull(func(yield func(<-chan struct{}) bool) {
		d.call.Hold = yield
		d.call.Fail = func() { t.Skip(-int64(unix.EIO)) }
		d.call.Run = func() (Result, bool) {
			ok := yield(nil)
			return d.decodeResult(c.result), ok
		}
		h.handle(&d.call)
	})
	h.calls[t] = c
	h.advance(t)
}

// advance continues the handler of a thread's call.
func (h *hook) advance(t *trace.Thread) {
	c := h.calls[t]
	heldUntil, waits := c.next()
	c.heldUntil = heldUntil
	switch {
	case !waits:
		delete(h.calls, t)
	case heldUntil != nil:
		t.Hold()
	default:
		t.AfterCall(func(result int64) {
			c.result = result
			h.advance(t)
		})
	}
}

// release continues the calls whose holds have ended, and reports whether any hold remains.
func (h *hook) release() bool {
	h.someHold = nil
	for t, c := range h.calls {
		select {
		case <-c.heldUntil:
			t.Continue(func() { h.advance(t) })
		default:
		}
		h.someHold = cmp.Or(h.someHold, c.heldUntil)
	}
	return h.someHold != nil
}

// While a call is held, the other threads are polled. The interval doubles for as long as they are quiet, from minPoll
// to about 10 ms.
const (
	minPoll      = 100 * time.Microsecond
	maxDoublings = 7
)

// idle waits until a hold ends, or it is time for the next poll.
func (h *hook) idle(n int) {
	select {
	case <-h.someHold:
	case <-time.After(minPoll << min(n, maxDoublings)):
	}
}

// abandon ends the call of a thread that has gone, if it was in one.
func (h *hook) abandon(t *trace.Thread) {
	if c := h.calls[t]; c != nil {
		delete(h.calls, t)
		c.stop()
	}
}
