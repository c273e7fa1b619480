package lock

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"time"
)

// SystemRuntime is the Runtime of the host, and the default.
//
// On Linux, Now reads CLOCK_BOOTTIME, which cannot be set and keeps counting while
// the machine is suspended (clock_gettime(2)). Elsewhere it is Go's monotonic
// clock. That counts through sleep on Windows, but not on macOS: a holder whose Mac
// slept considers its lease valid for that much longer, and only the fencing token
// protects the resource.
//
// Timers stop while the machine is suspended, so Sleep checks Now every 250 ms and
// returns at most that late after a suspend.
type SystemRuntime struct{}

// sleepSlice bounds how late a Sleep is after a suspend.
const sleepSlice = 250 * time.Millisecond

// Now implements Runtime.
func (SystemRuntime) Now() time.Duration { return bootTime() }

// Sleep implements Runtime.
func (SystemRuntime) Sleep(ctx context.Context, d time.Duration) error {
	if ctx.Err() != nil || d <= 0 {
		return context.Cause(ctx)
	}
	until := bootTime() + d
	timer := time.NewTimer(timerSlice(d))
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timer.C:
		}
		left := timerSlice(until - bootTime())
		if left == 0 {
			return nil
		}
		timer.Reset(left)
	}
}

// timerSlice returns the next timer duration of a sleep with the given time left, or 0 at its end.
func timerSlice(left time.Duration) time.Duration { return max(0, min(left, sleepSlice)) }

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

// GoWithin starts f after d or 250 ms, whichever is less, unless stop is called before. So
// a briefly held lock starts no goroutine.
func (SystemRuntime) GoWithin(d time.Duration, f func()) (stop func() bool) {
	return time.AfterFunc(timerSlice(d), f).Stop
}

// Uint64 implements Runtime with the operating system's random source. Clones of a
// process draw different numbers because they share a kernel. Clones of a virtual
// machine do if the hypervisor notifies the kernel of the cloning (VM Generation
// ID, Linux 5.18 and later).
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

// processStart is the zero of Go's monotonic clock.
var processStart = time.Now()

func sinceStart() time.Duration { return time.Since(processStart) }
