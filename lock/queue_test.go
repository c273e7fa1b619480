package lock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	slowtest "github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

func TestQueueIsFIFO(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			p, _ := newTestClients(t, "holder a b c d")
			var waiting []*pendingAcquire
			held := mustAcquire(t, p[0].Client, "k")
			for _, next := range p[1:] {
				next.store.caps = caps
				client := newClient(t, next.store, config("waits"))
				waiting = append(waiting, startAcquire(t.Context(), client, "k"))
				time.Sleep(ttl) // so that it enqueues before the next one arrives
			}
			for i, w := range waiting {
				mustRelease(t, held)
				w.wait(t)
				for _, later := range waiting[i+1:] {
					if later.ended() {
						t.Fatalf("waiter %d was overtaken", i)
					}
				}
				held = w.lease
			}
			mustRelease(t, held)
		})
	}
}

func TestQueueEntryIsRemovedOnCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		mustAcquire(t, p[0].Client, "k")
		ctx, cancel := context.WithCancel(t.Context())
		waiting := startAcquire(ctx, p[1].Client, "k")
		time.Sleep(ttl)
		if got := record(t, p[0].store); !strings.Contains(got, `"queue":[{`) {
			t.Fatalf("after a long wait: %s", got)
		}
		cancel()
		waiting.wait(t)
		time.Sleep(time.Second)
		if got := record(t, p[0].store); strings.Contains(got, "queue") {
			t.Errorf("after giving up: %s", got)
		}
	})
}

// Short-lived waiters keep writing to the record that the holder must renew.
func TestQueueChurnDoesNotStarveRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := latencyStore{memory.New(), 50 * time.Millisecond}
		l := mustAcquire(t, newClient(t, store, config("holder")), "k")
		ctx, cancel := context.WithCancel(t.Context())
		var all sync.WaitGroup
		waiter := newClient(t, store, config("patient"))
		all.Go(func() { _, _ = waiter.Acquire(ctx, "k") }) // its entry makes the others enqueue sooner
		for i := range 40 {
			c := newClient(t, store, config(fmt.Sprint(i)))
			all.Go(func() {
				for ctx.Err() == nil {
					if l, err := c.Acquire(ctx, "k", lock.WithWaitLimit(2*time.Second)); err == nil {
						_ = l.Release(context.Background())
					}
				}
			})
		}
		time.Sleep(5 * ttl)
		if !l.Valid() {
			t.Errorf("after five leases: %v", context.Cause(l.Context()))
		}
		cancel()
		all.Wait()
		_ = l.Release(context.Background())
	})
}

// At each grant all waiters enqueue at once. The new holder's release must not have
// to wait for them.
func TestQueueWritesDoNotDelayRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := latencyStore{memory.New(), time.Millisecond}
		first := mustAcquire(t, newClient(t, store, config("first")), "k")
		var all sync.WaitGroup
		var mu sync.Mutex
		slowest, granted := time.Duration(0), 0
		for i := range 200 {
			c := newClient(t, store, config(fmt.Sprint(i)))
			all.Go(func() {
				l := mustAcquire(t, c, "k")
				time.Sleep(5 * time.Millisecond)
				began := fakeNow()
				mustRelease(t, l)
				mu.Lock()
				defer mu.Unlock()
				slowest, granted = max(slowest, fakeNow()-began), granted+1
			})
		}
		time.Sleep(time.Second)
		mustRelease(t, first)
		all.Wait()
		if slowest > 100*time.Millisecond {
			t.Errorf("one of %d releases took %s, with a round trip of 2 ms", granted, slowest)
		}
	})
}

// The queue stays bounded, and each waiter in the overflow sends about one request
// per poll interval.
func TestQueueOverflowBoundsRecordAndRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		holder := newTestClient(t, mem, "holder")
		l := mustAcquire(t, holder.Client, "k")
		var all sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		parties := make([]testClient, 200)
		for i := range parties {
			parties[i] = newTestClient(t, mem, fmt.Sprint(i))
			all.Go(func() {
				if l, err := parties[i].Acquire(ctx, "k"); err == nil {
					mustRelease(t, l)
				}
			})
		}
		time.Sleep(2 * ttl)
		entries := len(inspect(t, holder.Client).Queue)
		if entries != lock.MaxQueue {
			t.Errorf("%d of %d clients are in the queue", entries, len(parties))
		}
		requests := 0
		for _, p := range parties {
			p.store.takeCalls()
		}
		time.Sleep(10 * time.Second)
		for _, p := range parties {
			requests += len(p.store.takeCalls())
		}
		if most := (len(parties) - entries) * 10 * 3 / 2; requests > most {
			t.Errorf("%d requests in 10 s, want at most %d", requests, most)
		}
		mustRelease(t, l)
		all.Wait()
		if free, err := holder.TryAcquire(t.Context(), "k"); err != nil || free.Token() != uint64(len(parties)+2) {
			t.Errorf("not all were granted the lock: %v", err)
		}
	})
}

// A client that has just released the lock is the first to know that it is free.
func TestQueuePreventsStarvationByReacquire(t *testing.T) {
	slowtest.Test(t)
	for _, n := range []int{2, 3, 8} {
		synctest.Test(t, func(t *testing.T) {
			times := grants(t, latencyStore{memory.New(), time.Millisecond}, n, 0, 20*time.Second, func() {})
			if slices.Min(times) < slices.Max(times)/8 {
				t.Errorf("%d clients had the lock %v times", n, times)
			}
		})
	}
}

// laggingStore delays each write, which gives the client time to get a watch event
// after a conflict.
type laggingStore struct{ *testStore }

func (s laggingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	time.Sleep(10 * time.Millisecond)
	return s.testStore.CompareAndSwap(ctx, key, old, value)
}
