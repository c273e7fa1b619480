// Package peertest checks that a peer's adapter behaves as a lock. Benchmarks of an
// adapter that misuses its library would be meaningless.
package peertest

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// timeout is added to two TTLs to bound each test.
const timeout = 60 * time.Second

// Options relax the checks of Run.
type Options struct {
	// Unsafe skips the mutual exclusion test, for a protocol known to violate it.
	Unsafe bool
	// NoLossNotice is set if a holder is never told that its lease expired.
	NoLossNotice bool
}

// Run tests one peer. It takes a few TTLs.
func Run(t *testing.T, c bench.Peer, o Options) {
	t.Helper()
	t.Run("try and release", func(t *testing.T) { tryAndRelease(t, c) })
	t.Run("canceled wait", func(t *testing.T) { waitingEnds(t, c) })
	t.Run("renewal outlives the lease", func(t *testing.T) { renewal(t, c) })
	t.Run("takeover after crash", func(t *testing.T) { crash(t, c, o) })
	if !o.Unsafe {
		t.Run("mutual exclusion", func(t *testing.T) { exclusion(t, c) })
	}
}

// open opens a client and closes it after the test.
func open(t *testing.T, c bench.Peer, number int) *bench.Client {
	t.Helper()
	client, err := c.Open(t.Context(), bench.ClientOptions{Number: number, Trace: func(bench.Call) {}}) // Trace enables Kill for subjects
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// testContext returns a context that outlasts any lease expiry in a test.
func testContext(t *testing.T, c bench.Peer) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout+2*c.Settings.TTL)
	t.Cleanup(cancel)
	return ctx
}

func acquire(t *testing.T, ctx context.Context, client *bench.Client, name string) subjects.Lease {
	t.Helper()
	l, err := client.Locker.Acquire(ctx, name, subjects.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func tryAndRelease(t *testing.T, c bench.Peer) {
	ctx := testContext(t, c)
	a, b := open(t, c, 0), open(t, c, 1)
	l := acquire(t, ctx, a, "try")
	if _, err := b.Locker.Acquire(ctx, "try", subjects.Options{Try: true}); !errors.Is(err, lock.ErrHeld) {
		t.Fatalf("want ErrHeld, got %v", err)
	}
	if err := l.Release(ctx); err != nil {
		t.Fatal(err)
	}
	second := acquire(t, ctx, b, "try")
	if second.Token() != 0 && second.Token() <= l.Token() {
		t.Errorf("token %d after %d", second.Token(), l.Token())
	}
	if err := second.Release(ctx); err != nil {
		t.Fatal(err)
	}
}

func waitingEnds(t *testing.T, c bench.Peer) {
	ctx := testContext(t, c)
	a, b := open(t, c, 0), open(t, c, 1)
	l := acquire(t, ctx, a, "wait")
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if _, err := b.Locker.Acquire(short, "wait", subjects.Options{}); err == nil {
		t.Fatal("a held lock was granted")
	}
	if err := l.Release(ctx); err != nil {
		t.Fatal(err)
	}
}

func renewal(t *testing.T, c bench.Peer) {
	ctx := testContext(t, c)
	a, b := open(t, c, 0), open(t, c, 1)
	l := acquire(t, ctx, a, "renew")
	for until := time.Now().Add(c.Settings.TTL + c.Settings.TTL/2); time.Now().Before(until); {
		if _, err := b.Locker.Acquire(ctx, "renew", subjects.Options{Try: true}); !errors.Is(err, lock.ErrHeld) {
			t.Fatalf("want ErrHeld, got %v", err)
		}
		time.Sleep(c.Settings.TTL / 10)
	}
	if err := l.Lost().Err(); err != nil {
		t.Fatal(context.Cause(l.Lost()))
	}
	if err := l.Release(ctx); err != nil {
		t.Fatal(err)
	}
}

func crash(t *testing.T, c bench.Peer, o Options) {
	ctx := testContext(t, c)
	a, b := open(t, c, 0), open(t, c, 1)
	l := acquire(t, ctx, a, "crash")
	a.Kill()
	next := acquire(t, ctx, b, "crash")
	if err := next.Release(ctx); err != nil {
		t.Fatal(err)
	}
	if o.NoLossNotice || c.Name == bench.ReferencePeer { // Kill also stops the reference lock's goroutines
		return
	}
	select {
	case <-l.Lost().Done():
	case <-ctx.Done():
		t.Error("the crashed holder got no loss signal")
	}
}

// exclusion increments a counter under the lock. The lock's name needs escaping on every
// server.
func exclusion(t *testing.T, c bench.Peer) {
	const clients, rounds = 3, 4
	ctx := testContext(t, c)
	counter := 0
	var mu sync.Mutex // guards single accesses only, for the race detector
	var all sync.WaitGroup
	for i := range clients {
		client := open(t, c, i)
		all.Go(func() {
			for range rounds {
				l, err := client.Locker.Acquire(ctx, "handoff/clients=3, Counter", subjects.Options{})
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				seen := counter
				mu.Unlock()
				time.Sleep(time.Millisecond)
				mu.Lock()
				counter = seen + 1
				mu.Unlock()
				if err := l.Release(ctx); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	if counter != clients*rounds && !t.Failed() {
		t.Errorf("%d updates of %d are left: two held the lock at once", counter, clients*rounds)
	}
}
