//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lockproof/lockproof/lock/fence"
)

// The TestFence tests protect a counter with fencing tokens in four stores: in
// SQLite and PostgreSQL with package fence, and in DynamoDB and NATS with their own
// conditional writes. docs/lock/fencing.md refers to them.

// counter is the protected resource. Both methods reject a token that is smaller than the
// greatest one seen, with a *fence.StaleError.
type counter interface {
	read(ctx context.Context, token uint64) (int64, error)
	write(ctx context.Context, token uint64, value int64) error
}

// testCounter tests a counter whose value is 0.
func testCounter(t *testing.T, c counter) {
	t.Run("a paused holder is rejected", func(t *testing.T) { pausedHolder(t, c) })
	t.Run("no update is lost", func(t *testing.T) { noUpdateIsLost(t, c) })
}

// pausedHolder pauses the holder with token 1 between its read and its write.
func pausedHolder(t *testing.T, c counter) {
	ctx := t.Context()
	wantValue := func(token uint64, want int64) {
		t.Helper()
		if got, err := c.read(ctx, token); err != nil || got != want {
			t.Fatalf("read with token %d: %d, %v; want %d", token, got, err, want)
		}
	}
	wantStale := func(token, newest uint64, err error) {
		t.Helper()
		var stale *fence.StaleError
		if !errors.As(err, &stale) || *stale != (fence.StaleError{Token: token, Newest: newest}) {
			t.Fatalf("token %d after %d: %v", token, newest, err)
		}
	}
	wantValue(1, 0)
	wantValue(2, 0)
	wantStale(1, 2, c.write(ctx, 1, 1))
	if err := c.write(ctx, 2, 1); err != nil {
		t.Fatal(err)
	}
	_, err := c.read(ctx, 1)
	wantStale(1, 2, err)
	wantValue(2, 1)
	if err := c.write(ctx, 3, 0); err != nil {
		t.Fatal(err)
	}
	_, err = c.read(ctx, 2)
	wantStale(2, 3, err)
	wantStale(0, 3, c.write(ctx, 0, 7))
	wantValue(3, 0)
}

// noUpdateIsLost has several stale and current holders increment concurrently.
// Every accepted write must be in the result.
func noUpdateIsLost(t *testing.T, c counter) {
	ctx := t.Context()
	var wg sync.WaitGroup
	var token atomic.Uint64
	var counted, rejected atomic.Int64
	token.Store(10)
	for range 6 {
		wg.Go(func() {
			for range 25 {
				mine := token.Add(1)
				value, err := c.read(ctx, mine)
				if err == nil {
					err = c.write(ctx, mine, value+1)
				}
				switch {
				case err == nil:
					counted.Add(1)
				case errors.Is(err, fence.ErrStale):
					rejected.Add(1)
				default:
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	value, err := c.read(ctx, token.Add(1))
	if err != nil || value != counted.Load() || value == 0 {
		t.Errorf("%d, %v, after %d writes", value, err, counted.Load())
	}
	t.Logf("%d counted, %d rejected", counted.Load(), rejected.Load())
}
