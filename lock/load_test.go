package lock_test

import (
	"context"
	"fmt"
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
	wantReadersKeepLeases(t, 300, 1, 10*time.Millisecond, "neither")
	wantReadersKeepLeases(t, 100, 1, 60*time.Millisecond, "watch and current")
}

// The limit is reached when the number of readers times the round trip is RenewEvery.
func TestLoadReadersOfManyClientsKeepLeases(t *testing.T) {
	slowtest.Test(t)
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
		if err := clients[0].Close(t.Context()); err != nil || s.requests.Load() != 2000 || fakeNow() > 200*time.Millisecond {
			t.Errorf("%d requests in %s; %v", s.requests.Load(), fakeNow(), err)
		}
		wantNoTrace(t, s.Store, "")
	})
}

// Short-lived waiters keep writing to the record that the holder must renew.
func TestQueueChurnDoesNotStarveRenewals(t *testing.T) {
	for _, kind := range []string{"watch", "current"} {
		run(t, kind, func(t *testing.T) {
			clients, _ := newLinkedClients(t, 41, allCaps[kind], 100*time.Millisecond, lock.Config{TTL: ttl})
			l := mustAcquire(t, clients[0], "k")
			ctx := within(t, 5*ttl)
			var all sync.WaitGroup
			for _, c := range clients[1:] {
				all.Go(func() {
					for ctx.Err() == nil {
						_ = c.Do(ctx, "k", hold(0), lock.WithWaitLimit(2*time.Second))
					}
				})
			}
			if all.Wait(); !l.Valid() {
				t.Errorf("after five leases: %v", context.Cause(l.Context()))
			}
		})
	}
}

// The waiters' heartbeats are closer together than the holder's round trip, and do not conflict
// with each other, so they never back off.
func TestQueueHeartbeatsDoNotStarveDistantHolder(t *testing.T) {
	for _, kind := range []string{"watch and current", "neither"} {
		run(t, kind, func(t *testing.T) {
			waiters, near := newLinkedClients(t, 40, allCaps[kind], time.Millisecond, lock.Config{TTL: ttl})
			l := mustAcquire(t, newClient(t, newLink(near.Store, allCaps[kind], 300*time.Millisecond), config("far")), "k")
			ctx := within(t, 5*ttl)
			var all sync.WaitGroup
			for _, c := range waiters {
				all.Go(func() { _ = c.Do(ctx, "k", hold(0)) })
				time.Sleep(renewEvery / 40)
			}
			if all.Wait(); !l.Valid() {
				t.Errorf("after five leases: %v", context.Cause(l.Context()))
			}
		})
	}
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
	for kind, caps := range allCaps {
		for _, n := range []int{2, 3, 8} {
			run(t, fmt.Sprint(kind, ", ", n), func(t *testing.T) {
				clients, _ := newLinkedClients(t, n, caps, 20*time.Millisecond, lock.Config{TTL: ttl})
				if times, _ := grants(t, clients, 0, 2*ttl); slices.Min(times) <= slices.Max(times)/8 {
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
	synctest.Test(t, func(t *testing.T) {
		clients, s := newLinkedClients(t, lock.MaxQueue+20, allCaps["watch"], 2*time.Millisecond, lock.Config{TTL: ttl})
		first := mustAcquire(t, clients[0], "k")
		var all sync.WaitGroup
		for _, c := range clients[1:] {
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
		if n, queued := int(s.requests.Load()), len(inspect(t, clients[0]).Queue); queued != lock.MaxQueue || n > 3*3*len(clients) {
			t.Errorf("%d in the queue, %d requests in 3 s", queued, n)
		}
		mustRelease(t, first)
		all.Wait()
	})
}

// The holder is near the store for its own TTL, but not for that of the waiters.
func TestQueueWithShortTTLDoesNotStarveHolder(t *testing.T) {
	slowtest.Test(t)
	run(t, "", func(t *testing.T) {
		const long, short, waiters = time.Minute, time.Second, 20
		far := newLink(memory.New(), allCaps["neither"], long/210)
		l := mustAcquire(t, newClient(t, far, lock.Config{TTL: long}), "k")
		near := newLink(far.Store, far.caps, time.Millisecond)
		for i := range waiters {
			startAcquire(t.Context(), newClient(t, near, lock.Config{TTL: short + time.Duration(i)*short/50}), "k")
			time.Sleep(short / waiters)
		}
		time.Sleep(long * 3 / 2)
		wantKept(t, l)
	})
}
