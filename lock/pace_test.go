package lock_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	slowtest "github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

// countingStore counts what its clients ask, and what they are told of.
type countingStore struct {
	farStore
	requests, told *atomic.Int64
}

func (s countingStore) Get(ctx context.Context, key string) (lock.Record, error) {
	s.requests.Add(1)
	return s.farStore.Get(ctx, key)
}

func (s countingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	s.requests.Add(1)
	return s.farStore.CompareAndSwap(ctx, key, old, value)
}

func (s countingStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	rec, err := s.farStore.Wait(ctx, key, after)
	if err == nil {
		s.told.Add(1)
	}
	return rec, err
}

// grants lets n clients acquire, hold and release one lock again and again, and returns how often each had
// it in the second half of the given time.
func grants(t *testing.T, store lock.Store, n int, hold, during time.Duration, half func()) []int {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	begun := fakeNow()
	times := make([]int, n)
	var all sync.WaitGroup
	for i := range n {
		c := newClient(t, store, config(fmt.Sprint(i)))
		all.Go(func() {
			for {
				l, err := c.Acquire(ctx, "k")
				if err != nil {
					return
				}
				if fakeNow()-begun > during/2 {
					times[i]++
				}
				time.Sleep(hold)
				mustRelease(t, l)
			}
		})
	}
	time.Sleep(during / 2)
	half()
	time.Sleep(during / 2)
	cancel()
	all.Wait()
	return times
}

// Each change of the record could be told to everybody who waits, which would cost far more than the change.
func TestWhoIsFarFromItsTurnDoesNotListen(t *testing.T) {
	slowtest.Test(t)
	inBubble(t, func(t *testing.T) {
		var requests, told atomic.Int64
		store := countingStore{farStore{memory.New(), time.Millisecond / 2}, &requests, &told}
		times := grants(t, store, 64, 5*time.Millisecond, 10*time.Second, func() {
			requests.Store(0)
			told.Store(0)
		})
		total := int64(0)
		for _, n := range times {
			total += int64(n)
		}
		if total < 500 || slices.Min(times) < slices.Max(times)/2 {
			t.Errorf("%d grants in 5 s, %d to %d to a client", total, slices.Min(times), slices.Max(times))
		}
		if r, w := requests.Load()/total, told.Load()/total; r > 12 || w > 20 {
			t.Errorf("%d requests and %d notices for a grant", r, w)
		}
	})
}

// A client that has just released the lock is the first to know that it is free.
func TestWhoAsksAgainAtOnceStarvesNobody(t *testing.T) {
	slowtest.Test(t)
	for _, n := range []int{2, 3, 8} {
		inBubble(t, func(t *testing.T) {
			times := grants(t, farStore{memory.New(), time.Millisecond}, n, 0, 20*time.Second, func() {})
			if slices.Min(times) < slices.Max(times)/8 {
				t.Errorf("%d clients had the lock %v times", n, times)
			}
		})
	}
}
