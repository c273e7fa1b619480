//go:build sdk

package sdk_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/lock"
)

// value has the size of a held lock's record.
var value = []byte(`{"v":2,"token":1000,"mode":"x","holders":[{"id":"0123456789abcdef-1000","owner":"bench","ttl":60000,"beat":1}]}`)

// eachBackend runs f on every backend that is available.
func eachBackend(b *testing.B, f func(b *testing.B, t backend.Instance)) {
	for _, k := range sdk.Stores() {
		b.Run(k.Name, func(b *testing.B) {
			require.Enabled(b, k.Server)
			t, err := k.Open(b.Context(), backend.Options{Namespace: "lockproof-bench"})
			require.Server(b, k.Server, err)
			b.Cleanup(func() {
				if err := t.Close(); err != nil {
					b.Error(err)
				}
			})
			f(b, t)
		})
	}
}

func connect(b *testing.B, t backend.Instance, client int) (*backend.Connection, *lock.Client) {
	b.Helper()
	c, err := t.Connect(b.Context(), client, "")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(c.Close)
	locks, err := lock.New(c.Store, lock.Config{TTL: time.Minute})
	if err != nil {
		b.Fatal(err)
	}
	return c, locks
}

func baseline(b *testing.B, c *backend.Connection) func() time.Duration {
	b.Helper()
	swap, err := c.Baseline(b.Context(), "baseline")
	if err != nil {
		b.Fatal(err)
	}
	return func() time.Duration {
		start := time.Now()
		if err := swap(b.Context(), value); err != nil {
			b.Fatal(err)
		}
		return time.Since(start)
	}
}

// ratio compares medians, which one slow sync does not distort.
func ratio(b *testing.B, name string, measured, cas []time.Duration) {
	slices.Sort(measured)
	slices.Sort(cas)
	m, c := measured[len(measured)/2], cas[len(cas)/2]
	b.ReportMetric(float64(m)/float64(c), name)
	b.ReportMetric(float64(c.Nanoseconds())/1e3, "CAS-us")
}

// BenchmarkUncontended compares acquiring a free lock with a raw conditional update,
// alternating on one connection.
func BenchmarkUncontended(b *testing.B) {
	eachBackend(b, func(b *testing.B, t backend.Instance) {
		connection, locks := connect(b, t, 0)
		raw := baseline(b, connection)
		var acquires, swaps []time.Duration
		for b.Loop() {
			start := time.Now()
			lease, err := locks.Acquire(b.Context(), "l")
			acquires = append(acquires, time.Since(start))
			if err != nil {
				b.Fatal(err)
			}
			if err := lease.Release(b.Context()); err != nil {
				b.Fatal(err)
			}
			swaps = append(swaps, raw())
		}
		ratio(b, "acquire/CAS", acquires, swaps)
	})
}

// BenchmarkHandOff measures from one client's call of Release to the return of another's
// Acquire.
func BenchmarkHandOff(b *testing.B) {
	eachBackend(b, func(b *testing.B, t backend.Instance) {
		connection, first := connect(b, t, 0)
		if !lock.CapabilitiesOf(connection.Store).Watch {
			b.Skip("without a watch, the poll interval dominates")
		}
		_, second := connect(b, t, 1)
		raw := baseline(b, connection)
		var handOffs, swaps []time.Duration
		holder := acquire(b, first)
		for b.Loop() {
			handOffs = append(handOffs, handOff(b, holder, second))
			holder = acquire(b, first)
			swaps = append(swaps, raw())
		}
		ratio(b, "hand-off/CAS", handOffs, swaps)
	})
}

func acquire(b *testing.B, locks *lock.Client) *lock.Lease {
	b.Helper()
	lease, err := locks.Acquire(b.Context(), "l")
	if err != nil {
		b.Fatal(err)
	}
	return lease
}

// handOff passes the lock to a waiting client and returns how long that took.
func handOff(b *testing.B, holder *lock.Lease, next *lock.Client) time.Duration {
	b.Helper()
	type outcome struct {
		lease *lock.Lease
		at    time.Time
		err   error
	}
	got := make(chan outcome)
	go func() {
		lease, err := next.Acquire(context.WithoutCancel(b.Context()), "l")
		got <- outcome{lease, time.Now(), err}
	}()
	time.Sleep(settle)
	start := time.Now()
	if err := holder.Release(b.Context()); err != nil {
		b.Fatal(err)
	}
	o := <-got
	if o.err != nil {
		b.Fatal(o.err)
	}
	if err := o.lease.Release(b.Context()); err != nil {
		b.Fatal(err)
	}
	return o.at.Sub(start)
}

// settle is long enough for Acquire to start waiting.
const settle = 20 * time.Millisecond
