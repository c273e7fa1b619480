//go:build sdk

package conformance_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// BenchmarkDynamoDBGoroutines compares 100 goroutines that contend for a lock through one client
// with the same goroutines behind a sync.Mutex. It needs LOCKPROOF_FULL=1.
func BenchmarkDynamoDBGoroutines(b *testing.B) {
	store, _, _ := freshDynamoDB(b)
	c := storetest.Client(b, store, "c", lock.Config{})
	run := func(behindMutex bool) float64 {
		var mu sync.Mutex
		var all sync.WaitGroup
		start := time.Now()
		for range 100 {
			all.Go(func() {
				if behindMutex {
					mu.Lock()
					defer mu.Unlock()
				}
				err := c.Do(b.Context(), "l", func(context.Context, *lock.Lease) error { time.Sleep(time.Millisecond); return nil })
				if err != nil {
					b.Error(err)
				}
			})
		}
		all.Wait()
		return time.Since(start).Seconds()
	}
	var ratios []float64
	for b.Loop() {
		ratios = append(ratios, run(false)/run(true))
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "direct/behind-Mutex")
}
