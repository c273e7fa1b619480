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
	// implementation documents. Any other error means that the Runtime has stopped, and
	// ends the call or task that sleeps.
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
