package lock

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"time"
)

// SystemRuntime is the Runtime of the host, and the default.
//
// Now reads a clock that cannot be set and keeps counting while the machine is
// suspended: CLOCK_BOOTTIME on Linux, CLOCK_MONOTONIC_RAW on macOS, and Go's monotonic
// clock on Windows. Other systems get Go's clock too, which may stop there. In a
// testing/synctest bubble, Now reads the bubble's clock.
//
// Timers stop while the machine is suspended, so the process checks for a suspend
// every 250 ms while any Sleep is in progress. Where Now counts a suspend, Sleep
// returns at most that late after it.
type SystemRuntime struct{}

// Now implements Runtime.
func (SystemRuntime) Now() time.Duration {
	if inBubble() {
		return bubbleTime()
	}
	return bootTime()
}

// Sleep implements Runtime.
func (SystemRuntime) Sleep(ctx context.Context, d time.Duration) error {
	return hostWatch().sleep(ctx, d)
}

// Go implements Runtime. The goroutine ends when f returns; the caller waits for
// it with join.
func (SystemRuntime) Go(f func()) (join func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	return func() { <-done }
}

// Uint64 implements Runtime with the operating system's random source.
func (SystemRuntime) Uint64() uint64 {
	var b [8]byte
	_, _ = crand.Read(b[:]) // never fails (crypto/rand)
	return binary.NativeEndian.Uint64(b[:])
}

// WithTimeoutCause saves the lock a goroutine for each request. It uses Go's
// monotonic clock, so a request may outlive a suspend, which is harmless.
func (SystemRuntime) WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, cause)
}

func systemWallClock() time.Time { return time.Now() }

// timeLeft returns the time until the deadline of ctx, or never.
func timeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return never
}

// inBubble reports whether the caller runs in a testing/synctest bubble.
func inBubble() bool { return isOfBubble(time.Now()) }

// isOfBubble reports whether a result of time.Now lacks the monotonic reading that Round strips. Outside
// a bubble that happens only to a date that leaves no room for it, which a wrong wall clock can show.
func isOfBubble(now time.Time) bool {
	return now == now.Round(0) && now.Year() > 1885 && now.Year() < 2157 // Equal would ignore the reading
}

// bubbleTime returns the time since midnight of 1 January 2000, when every bubble begins.
func bubbleTime() time.Duration { return time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)) }

// processStart is the zero of Go's monotonic clock.
var processStart = time.Now()

func sinceStart() time.Duration { return time.Since(processStart) }
