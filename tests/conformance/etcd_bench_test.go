//go:build sdk

package conformance_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// burstTurn runs a function under a lock.
type burstTurn func(f func()) error

// BenchmarkEtcdBurst compares the lock with etcd's Mutex when all clients arrive at once and
// take three turns each. It reports the time per grant in which nobody held the lock, so
// the arrival is included. It needs LOCKPROOF_FULL=1.
func BenchmarkEtcdBurst(b *testing.B) {
	for _, clients := range []int{8, 64} {
		b.Run(fmt.Sprint("clients=", clients), func(b *testing.B) {
			_, _, prefix := freshEtcd(b)
			var ours, theirs []burstTurn
			for i := range clients {
				conn := connectEtcd(b, shared(b, "etcd"), "")
				c := storetest.Client(b, openEtcd(b, conn, prefix), fmt.Sprint("c", i), lock.Config{})
				ours = append(ours, func(f func()) error {
					return c.Do(b.Context(), "ours", func(context.Context, *lock.Lease) error { f(); return nil })
				})
				session, err := concurrency.NewSession(conn)
				if err != nil {
					b.Fatal(err)
				}
				b.Cleanup(func() { _ = session.Close() })
				theirs = append(theirs, func(f func()) error {
					m := concurrency.NewMutex(session, prefix+"theirs")
					if err := m.Lock(b.Context()); err != nil {
						return err
					}
					f()
					return m.Unlock(b.Context())
				})
			}
			var ratios, times []float64
			for b.Loop() {
				idle := burst(b, ours)
				ratios, times = append(ratios, idle.Seconds()/burst(b, theirs).Seconds()), append(times, idle.Seconds()*1e3)
			}
			slices.Sort(ratios)
			slices.Sort(times)
			b.ReportMetric(ratios[len(ratios)/2], "ours/Mutex")
			b.ReportMetric(times[len(times)/2], "ms/hand-off")
		})
	}
}

// burst returns the mean time per grant in which the lock was not held.
func burst(b *testing.B, clients []burstTurn) time.Duration {
	const turns, hold = 3, 10 * time.Millisecond
	var mu sync.Mutex
	var idle time.Duration
	freeSince := time.Now()
	var all sync.WaitGroup
	for _, do := range clients {
		all.Go(func() {
			for range turns {
				err := do(func() {
					mu.Lock()
					defer mu.Unlock()
					idle += time.Since(freeSince)
					time.Sleep(hold)
					freeSince = time.Now()
				})
				if err != nil {
					b.Error(err)
				}
			}
		})
	}
	all.Wait()
	return idle / time.Duration(turns*len(clients))
}
