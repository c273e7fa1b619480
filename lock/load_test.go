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

// wantReadersKeepLeases lets the readers hold one lock for several leases.
func wantReadersKeepLeases(t *testing.T, readers, clients int, roundTrip time.Duration, kind string) {
	run(t, fmt.Sprintf("%d at %s, %s", readers, roundTrip, kind), func(t *testing.T) {
		all, _ := newLinkedClients(t, clients, allCaps[kind], roundTrip, lock.Config{})
		var done sync.WaitGroup
		var failed atomic.Int64
		for i := range readers {
			done.Go(func() {
				if err := all[i%clients].Do(t.Context(), "k", hold(25*time.Second), shared()); err != nil && failed.Add(1) == 1 {
					t.Error(err)
				}
			})
		}
		if done.Wait(); failed.Load() > 0 {
			t.Errorf("%d readers failed", failed.Load())
		}
	})
}

func TestLoadReadersOfOneClientKeepLeases(t *testing.T) {
	t.Parallel()
	wantReadersKeepLeases(t, 100, 1, 30*time.Millisecond, "neither")
	wantReadersKeepLeases(t, 100, 1, 60*time.Millisecond, "watch and current")
}

func TestLoadReadersOfOneClientDoNotConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := lock.Config{Hooks: lock.Hooks{Conflict: func(string) { t.Error("a write lost to another of the same client") }}}
		clients, _ := newLinkedClients(t, 1, allCaps["neither"], 30*time.Millisecond, cfg)
		readers := make([]*lock.Lease, 5)
		for i := range readers {
			readers[i] = mustAcquire(t, clients[0], "k", shared())
		}
		var all sync.WaitGroup
		for _, l := range readers {
			all.Go(func() { _ = l.Renew(t.Context()) })
		}
		all.Wait()
	})
}

// The limit is reached when the number of readers times the round trip is RenewEvery.
func TestLoadReadersAtLimitKeepLeases(t *testing.T) {
	slowtest.Test(t)
	wantReadersKeepLeases(t, 300, 1, 10*time.Millisecond, "neither")
	for _, kind := range []string{"current", "neither"} {
		wantReadersKeepLeases(t, 300, 300, 10*time.Millisecond, kind)
	}
}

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
		clients, s := newLinkedClients(t, 1, allCaps["current"], 2*time.Millisecond, config("a"))
		var all sync.WaitGroup
		for i := range 1000 {
			all.Go(func() { mustAcquire(t, clients[0], fmt.Sprint(i)) })
		}
		all.Wait()
		// Each acquire and each release is one write, and may read the queue beside it.
		if err := clients[0].Close(t.Context()); err != nil || s.requests.Load() > 4000 || fakeNow() > 200*time.Millisecond {
			t.Errorf("%d requests in %s; %v", s.requests.Load(), fakeNow(), err)
		}
		wantNoTrace(t, s.Store, "")
	})
}

// The first client does not know of the second, and leaves it hardly a gap to write in.
func TestQueueAdmitsNewcomerDespiteReacquire(t *testing.T) {
	for kind, caps := range allCaps {
		run(t, kind, func(t *testing.T) {
			clients, _ := newLinkedClients(t, 2, caps, 20*time.Millisecond, lock.Config{})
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
				clients, _ := newLinkedClients(t, n, caps, 20*time.Millisecond, lock.Config{TTL: ttl})
				if times, _ := grants(t, clients, 0, ttl); slices.Min(times) <= slices.Max(times)/8 {
					t.Errorf("the clients had the lock %v times", times)
				}
			})
		}
	}
}

// Notifying every waiter of each change would cost far more than the change.
func TestQueueIsWatchedOnlyNearItsHead(t *testing.T) {
	slowtest.Test(t)
	synctest.Test(t, func(t *testing.T) {
		clients, s := newLinkedClients(t, lock.MaxQueue, allCaps["watch"], time.Millisecond, lock.Config{TTL: ttl})
		times, total := grants(t, clients, 5*time.Millisecond, 4*time.Second)
		if total < 400 || slices.Min(times) < slices.Max(times)/2 {
			t.Errorf("%d grants, %d to %d to a client", total, slices.Min(times), slices.Max(times))
		}
		if requests, events := int(s.requests.Load())/total, int(s.events.Load())/total; requests > 20 || events > 25 {
			t.Errorf("%d requests and %d notices for a grant", requests, events)
		}
	})
}

// The waiters beyond the queue poll until there is room. They must not delay a release.
func TestQueueOverflowIsBoundedAndServed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		clients, s := newLinkedClients(t, lock.MaxQueue+20, allCaps["watch"], 2*time.Millisecond, lock.Config{TTL: ttl})
		first := mustAcquire(t, clients[0], "k")
		var all sync.WaitGroup
		for _, c := range clients[1:] {
			time.Sleep(10 * time.Millisecond)
			all.Go(func() {
				l := mustAcquire(t, c, "k")
				time.Sleep(5 * time.Millisecond)
				began := fakeNow()
				mustRelease(t, l)
				wantNear(t, "a release took", fakeNow()-began, 0, 200*time.Millisecond)
			})
		}
		time.Sleep(3 * time.Second)
		s.requests.Store(0)
		time.Sleep(3 * time.Second)
		if n, queued := int(s.requests.Load()), len(inspect(t, clients[0]).Queue); queued != lock.MaxQueue || n > 3*9*len(clients) {
			t.Errorf("%d in the queue, %d requests in 3 s", queued, n)
		}
		mustRelease(t, first)
		all.Wait()
	})
}

// Each client holds a lock, or one of several, again and again. Watches are not counted.
func TestLoadRequestsPerGrant(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		clients, permits  int
		hold              time.Duration
		watching, polling float64 // the most requests for a grant
	}{{8, 1, 5 * time.Millisecond, 8, 20}, {64, 1, 5 * time.Millisecond, 40, 40}, {30, 10, 100 * time.Millisecond, 30, 35}} {
		for kind, limit := range map[string]float64{"watch": c.watching, "neither": c.polling} {
			run(t, fmt.Sprintf("%d clients, %d permits, %s", c.clients, c.permits, kind), func(t *testing.T) {
				if c.clients > 8 && kind == "neither" {
					slowtest.Test(t)
				}
				clients, s := newLinkedClients(t, c.clients, allCaps[kind], 2*time.Millisecond, lock.Config{})
				names := permits(c.permits)
				var granted atomic.Int64
				var all, unserved sync.WaitGroup
				ctx, stop := context.WithCancel(t.Context())
				for _, client := range clients {
					unserved.Add(1)
					served := sync.OnceFunc(unserved.Done)
					all.Go(func() {
						for l, err := client.AcquireAny(ctx, names); err == nil; l, err = client.AcquireAny(ctx, names) {
							served()
							granted.Add(1)
							time.Sleep(c.hold/2 + rand.N(c.hold))
							mustRelease(t, l)
						}
					})
				}
				measure := func(grants int64) float64 {
					before, requests := granted.Load(), s.requests.Load()
					for granted.Load() < before+grants {
						time.Sleep(time.Millisecond)
					}
					return float64(s.requests.Load()-requests) / float64(granted.Load()-before)
				}
				unserved.Wait() // until then, clients still compete to join the queue
				measure(int64(c.clients))
				s.events.Store(0)
				if got := measure(50); got > limit {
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
