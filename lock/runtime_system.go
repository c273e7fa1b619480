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
// Timers stop while the machine is suspended, so the process checks for a suspend
// every 250 ms while any Sleep is in progress. Where Now counts a suspend, Sleep
// returns at most that late after it.
type SystemRuntime struct{}

// Now implements Runtime.
func (SystemRuntime) Now() time.Duration { return bootTime() }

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

// processStart is the zero of Go's monotonic clock.
var processStart = time.Now()

func sinceStart() time.Duration { return time.Since(processStart) }
