package lock

import (
	"context"
	"time"
)

// Runtime provides time, concurrency and random numbers. SystemRuntime is the real
// one. Package sim has a simulated one; therefore nothing else in this package may
// read a clock, start a goroutine or draw a random number.
type Runtime interface {
	// Now reads a monotonic clock that cannot be set and keeps counting while the
	// machine is suspended. Its zero is arbitrary and differs between processes.
	Now() time.Duration
	// Sleep returns nil once Now has advanced by d, or context.Cause(ctx) if ctx is
	// done first. After a suspend it may return late, by a bound that the
	// implementation documents.
	Sleep(ctx context.Context, d time.Duration) error
	// Go runs f concurrently. The returned function waits until f has returned.
	Go(f func()) (join func())
	// Uint64 returns a random number, independent of those of other processes.
	Uint64() uint64
}

// timeouter is an optional interface of a Runtime that saves a task per request.
type timeouter interface {
	// WithTimeoutCause is context.WithTimeoutCause on the Runtime's clock.
	WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc)
}

// withTimeout returns a context that is canceled with cause after d on rt's clock.
// The caller must call stop, which waits for the timer's task.
func withTimeout(ctx context.Context, rt Runtime, d time.Duration, cause error) (limited context.Context, stop func()) {
	if t, ok := rt.(timeouter); ok {
		return t.WithTimeoutCause(ctx, d, cause)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	join := rt.Go(func() {
		if rt.Sleep(ctx, d) == nil {
			cancel(cause)
		}
	})
	return ctx, func() {
		cancel(nil)
		join()
	}
}

// starter is an optional interface of a Runtime that saves starting idle tasks.
type starter interface {
	// GoWithin is Go, but f starts up to d later, or when join is called.
	GoWithin(d time.Duration, f func()) (join func())
}

// startWithin runs f in a new task that starts within d, or at once if rt cannot delay
// tasks.
func startWithin(rt Runtime, d time.Duration, f func()) (join func()) {
	if s, ok := rt.(starter); ok && d > 0 {
		return s.GoWithin(d, f)
	}
	return rt.Go(f)
}

// latch is a one-time event that tasks can wait for using only a Runtime.
type latch struct {
	ctx  context.Context // canceled by open, and by nothing else
	open context.CancelFunc
}

// newLatch returns a closed latch. It uses only the values of ctx.
func newLatch(ctx context.Context) latch {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	return latch{ctx, cancel}
}

// wait returns when the latch is open.
func (w latch) wait(rt Runtime) {
	for w.ctx.Err() == nil {
		_ = rt.Sleep(w.ctx, maxTTL)
	}
}

// waitFor waits until the latch is open and returns nil, or until ctx is done and
// returns its cause. The task it starts has ended when it returns.
func (w latch) waitFor(ctx context.Context, rt Runtime) error {
	either, stop := context.WithCancel(ctx)
	watched, unwatch := context.WithCancel(w.ctx)
	join := rt.Go(func() {
		latch{ctx: watched}.wait(rt)
		stop()
	})
	latch{ctx: either}.wait(rt)
	unwatch()
	join()
	stop()
	if w.ctx.Err() == nil {
		return CauseOf(ctx)
	}
	return nil
}
