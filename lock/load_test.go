package lock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	slowtest "github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

// newLinkedClients returns n clients of a new store, which share a link.
func newLinkedClients(t *testing.T, n int, caps lock.Capabilities, roundTrip time.Duration, cfg lock.Config) (clients []*lock.Client, s *link) {
	s = newLink(memory.New(), caps, roundTrip)
	for range n {
		clients = append(clients, newClient(t, s, cfg))
	}
	return clients, s
}

func TestLoadManyLocksAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients, s := newLinkedClients(t, 1, allCaps["current"], 2*ms, config("a"))
		var all sync.WaitGroup
		for i := range 1000 {
			all.Go(func() { mustAcquire(t, clients[0], fmt.Sprint(i)) })
		}
		all.Wait()
		// An acquire is a read and a write, and a release is a write.
		if err := clients[0].Close(t.Context()); err != nil || s.requests.Load() > 3000 || fakeNow() > 200*ms {
			t.Errorf("%d requests in %s; %v", s.requests.Load(), fakeNow(), err)
		}
		wantNoTrace(t, s.Store, "")
	})
}

// The first client does not know of the second, and leaves it hardly a gap to write in.
func TestQueueAdmitsNewcomerDespiteReacquire(t *testing.T) {
	for kind, caps := range allCaps {
		run(t, kind, func(t *testing.T) {
			clients, _ := newLinkedClients(t, 2, caps, 20*ms, lock.Config{Fair: true})
			go func() {
				for clients[0].Do(t.Context(), "k", hold(0)) == nil {
				}
			}()
			time.Sleep(time.Second)
			mustRelease(t, mustAcquire(t, clients[1], "k", lock.WithWaitLimit(20*time.Second)))
		})
	}
}

// grants lets the clients queue up and then hold one lock in a loop, and returns
// each one's number of grants.
func grants(t *testing.T, clients []*lock.Client, each, during time.Duration) (times []int, total int) {
	first := mustAcquire(t, clients[0], "k")
	time.AfterFunc(time.Second, func() { mustRelease(t, first) })
	ctx := within(t, time.Second+during)
	times = make([]int, len(clients))
	var all sync.WaitGroup
	for i, c := range clients {
		all.Go(func() {
			for c.Do(ctx, "k", hold(each)) == nil {
				times[i]++
			}
		})
	}
	all.Wait()
	for _, n := range times {
		total += n
	}
	return times, total
}

// A client that has just released the lock is the first to know that it is free.
func TestQueuePreventsStarvationByReacquire(t *testing.T) {
	t.Parallel()
	for kind, caps := range allCaps {
		for _, n := range []int{2, 8} {
			run(t, fmt.Sprint(kind, ", ", n), func(t *testing.T) {
				clients, _ := newLinkedClients(t, n, caps, 20*ms, fair(lock.Config{TTL: ttl}))
				if times, _ := grants(t, clients, 0, ttl); slices.Min(times) <= slices.Max(times)/8 {
					t.Errorf("the clients had the lock %v times", times)
				}
			})
		}
	}
}

// Notifying every waiter of each change would cost far more than the change.
func TestWaiterWatchesOnlyItsPredecessor(t *testing.T) {
	slowtest.Test(t)
	synctest.Test(t, func(t *testing.T) {
		clients, s := newLinkedClients(t, 64, allCaps["watch"], time.Millisecond, fair(lock.Config{TTL: ttl}))
		times, total := grants(t, clients, 5*ms, 4*time.Second)
		if total < 400 || slices.Min(times) < slices.Max(times)/2 {
			t.Errorf("%d grants, %d to %d to a client", total, slices.Min(times), slices.Max(times))
		}
		if requests, events := int(s.requests.Load())/total, int(s.events.Load())/total; requests > 20 || events > 25 {
			t.Errorf("%d requests and %d notices for a grant", requests, events)
		}
	})
}

// Each client holds a lock, or one of several, again and again. Watches are not counted. With Fair
// and a watch, the cost does not grow with the number of waiters. A semaphore waits for each permit.
func TestLoadRequestsPerGrant(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		clients, permits  int
		fair              bool
		hold              time.Duration
		watching, polling float64 // the most requests for a grant
	}{
		{8, 1, false, 5 * ms, 16, 20}, {64, 1, false, 5 * ms, 40, 40}, {30, 10, false, 100 * ms, 80, 80},
		{8, 1, true, 5 * ms, 14, 30}, {64, 1, true, 5 * ms, 14, 80}, {30, 10, true, 100 * ms, 130, 260},
	} {
		for kind, limit := range map[string]float64{"watch": c.watching, "neither": c.polling} {
			run(t, fmt.Sprintf("%d clients, %d permits, fair=%t, %s", c.clients, c.permits, c.fair, kind), func(t *testing.T) {
				if c.clients > 8 && (c.fair || c.permits > 1) {
					slowtest.Test(t)
				}
				clients, s := newLinkedClients(t, c.clients, allCaps[kind], 2*ms, lock.Config{Fair: c.fair})
				names := permits(c.permits)
				var granted atomic.Int64
				var all sync.WaitGroup
				ctx, stop := context.WithCancel(t.Context())
				for _, client := range clients {
					all.Go(func() {
						for l, err := client.AcquireAny(ctx, names); err == nil; l, err = client.AcquireAny(ctx, names) {
							granted.Add(1)
							time.Sleep(c.hold/2 + rand.N(c.hold))
							mustRelease(t, l)
						}
					})
				}
				measure := func(grants int64) float64 {
					before, requests := granted.Load(), s.requests.Load()
					for granted.Load() < before+grants {
						time.Sleep(ms)
					}
					return float64(s.requests.Load()-requests) / float64(granted.Load()-before)
				}
				measure(int64(c.clients)) // until then, clients still arrive
				got := measure(50)
				if got > limit {
					t.Errorf("%.1f requests for a grant, want at most %.0f", got, limit)
				}
				stop()
				all.Wait()
			})
		}
	}
}

// permits returns the names of a semaphore's locks.
func permits(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("p", i))
	}
	return names
}
