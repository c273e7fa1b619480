package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	slowtest "github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

// A peer uses the lock "k" from next to the store until ctx is done.
type peer func(ctx context.Context, t *testing.T, connect func() (*lock.Client, *link))

// looping returns a peer that holds the lock for d again and again.
func looping(d time.Duration, opts ...lock.Option) peer {
	return func(ctx context.Context, _ *testing.T, connect func() (*lock.Client, *link)) {
		for c, _ := connect(); ctx.Err() == nil; {
			if l, err := c.Acquire(ctx, "k", opts...); err == nil {
				time.Sleep(d)
				_ = l.Release(l.Context())
			}
		}
	}
}

// restarting returns a peer that is a new process each time, which waits for life and then
// exits or crashes.
func restarting(life, every time.Duration, crash bool) peer {
	return func(ctx context.Context, t *testing.T, connect func() (*lock.Client, *link)) {
		for ; ctx.Err() == nil; time.Sleep(every - life) {
			c, s := connect()
			alive := within(t, life)
			time.AfterFunc(life-1, func() { s.down.Store(crash) })
			_, _ = c.Acquire(alive, "k")
			<-alive.Done()
			go c.Close(context.Background())
		}
	}
}

// startPeers runs the peers until the test ends.
func startPeers(t *testing.T, mem *memory.Store, caps lock.Capabilities, cfg lock.Config, peers ...peer) {
	cfg.Runtime = fakeRuntime{}
	var all sync.WaitGroup
	for _, p := range peers {
		all.Go(func() {
			var clients []*lock.Client
			p(t.Context(), t, func() (*lock.Client, *link) {
				s := newLink(mem, caps, 4*ms)
				c, _ := lock.New(s, cfg)
				clients = append(clients, c)
				return c, s
			})
			for _, c := range clients {
				_ = c.Close(context.Background())
			}
		})
	}
	t.Cleanup(all.Wait)
}

func TestHolderKeepsLeaseDespitePeers(t *testing.T) {
	t.Parallel()
	impatient := looping(0, lock.WithWaitLimit(50*ms))
	for name, c := range map[string]struct {
		peer          peer
		before, after time.Duration // the holder's round trip at its grant, and later
		mode          lock.Mode
	}{
		"impatient, sudden delay": {impatient, 2 * ms, 300 * ms, lock.Exclusive},
		"readers":                 {looping(20*ms, shared()), 150 * ms, 150 * ms, lock.Shared},
		"new processes":           {restarting(50*ms, 60*ms, false), 150 * ms, 150 * ms, lock.Exclusive},
		"crash loop":              {restarting(50*ms, 300*ms, true), ttl / 10, ttl / 10, lock.Exclusive},
	} {
		for _, kind := range []string{"watch and current", "neither"} {
			eachOrder(t, name+", "+kind, func(t *testing.T, cfg lock.Config) {
				if cfg.Fair && kind == "neither" {
					slowtest.Test(t)
				}
				s := newLink(memory.New(), allCaps[kind], c.before)
				l := mustAcquire(t, newClient(t, s, cfg), "k", lock.WithMode(c.mode))
				s.setRoundTrip(c.after)
				startPeers(t, s.Store, s.caps, cfg, c.peer)
				time.Sleep(2 * ttl)
				wantKept(t, l)
			})
		}
	}
}

func TestWaiterKeepsPlaceDespiteImpatientPeer(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["watch"], 200*ms)
		holder := newClient(t, s.Store, fair(config("holder")))
		mustAcquire(t, holder, "k")
		startAcquire(t.Context(), newClient(t, s, fair(config("far"))), "k")
		time.Sleep(time.Second)
		startPeers(t, s.Store, s.caps, fair(lock.Config{TTL: ttl}), looping(0, lock.WithWaitLimit(50*ms)))
		for ; fakeNow() < 3*ttl; time.Sleep(ttl / 10) {
			if got := waiters(t, holder); !strings.HasPrefix(got, "far") {
				t.Fatalf("at %s the queue is %q", fakeNow(), got)
			}
		}
	})
}

func TestDistantWaiterIsServed(t *testing.T) {
	t.Parallel()
	for name, peers := range map[string][]peer{
		"one":       {looping(10 * ms)},
		"by turns":  {looping(10 * ms), looping(10 * ms)},
		"impatient": {looping(30 * ms), looping(0, lock.WithWaitLimit(10*ms))},
		"by Close":  {restarting(10*ms, 10*ms, false)},
		"readers":   {looping(30*ms, shared()), looping(40*ms, shared())},
	} {
		for _, kind := range []string{"watch and current", "neither"} {
			for _, roundTrip := range []time.Duration{70 * ms, ttl / 10} {
				run(t, fmt.Sprint(name, ", ", kind, ", ", roundTrip), func(t *testing.T) {
					s := newLink(memory.New(), allCaps[kind], roundTrip)
					far := newClient(t, s, fair(lock.Config{TTL: ttl}))
					startPeers(t, s.Store, s.caps, fair(lock.Config{TTL: ttl}), peers...)
					time.Sleep(100 * ms)
					mustRelease(t, mustAcquire(t, far, "k", lock.WithWaitLimit(50*roundTrip+ttl)))
				})
			}
		}
	}
}

// A lease is only three or four round trips long, and so is a ticket.
func TestSlowStoreGrantsContendedLock(t *testing.T) {
	slowtest.Test(t)
	for _, roundTrip := range []time.Duration{ttl / 4, ttl * 3 / 10} {
		eachOrder(t, roundTrip.String(), func(t *testing.T, cfg lock.Config) {
			clients, _ := newLinkedClients(t, 5, allCaps["neither"], roundTrip, cfg)
			ctx := within(t, 1000*ttl)
			var succeeded atomic.Int64
			var all sync.WaitGroup
			for _, c := range clients {
				all.Go(func() {
					for ctx.Err() == nil {
						time.Sleep(rand.N(2 * ttl))
						if c.Do(ctx, "k", hold(rand.N(ttl))) == nil {
							succeeded.Add(1)
						}
					}
				})
			}
			all.Wait()
			if n := succeeded.Load(); n < 200 {
				t.Errorf("%d calls succeeded in 1000 leases, want at least 200", n)
			}
		})
	}
}

// Whenever one of its entries expires, the peer has left a newer one.
func TestTryIsGrantedDespiteCrashLoop(t *testing.T) {
	for _, every := range []time.Duration{time.Second, 2 * time.Second, 5 * time.Second} {
		run(t, every.String(), func(t *testing.T) {
			mem := memory.New()
			startPeers(t, mem, mem.Capabilities(), lock.Config{TTL: ttl}, restarting(time.Second, every, true))
			c, granted := newClient(t, mem, config("a")), 0
			for time.Sleep(100 * ms); fakeNow() < 10*ttl; time.Sleep(700 * ms) {
				if c.TryDo(t.Context(), "k", hold(0)) == nil {
					granted++
				}
			}
			if granted < 8 {
				t.Errorf("%d grants in 10 leases", granted)
			}
		})
	}
}

func TestCallWithDeadlineIsGrantedDespiteCrashLoop(t *testing.T) {
	run(t, "", func(t *testing.T) {
		mem := memory.New()
		startPeers(t, mem, mem.Capabilities(), lock.Config{TTL: ttl}, restarting(time.Second, 2*time.Second, true))
		c := newClient(t, mem, config("a"))
		for time.Sleep(100 * ms); c.Do(within(t, time.Second), "k", hold(0)) != nil; {
			if fakeNow() > 2*ttl {
				t.Fatal("no grant in 2 leases")
			}
		}
	})
}

func TestWaiterThatGaveUpBeforeIsGrantedDespiteCrashLoop(t *testing.T) {
	run(t, "", func(t *testing.T) {
		mem := memory.New()
		startPeers(t, mem, mem.Capabilities(), fair(lock.Config{TTL: ttl}), restarting(time.Second, time.Second, true))
		c := newClient(t, mem, fair(config("a")))
		time.Sleep(ttl / 10)
		_, _ = c.Acquire(t.Context(), "k", lock.WithWaitLimit(ttl/2))
		mustRelease(t, mustAcquire(t, c, "k", lock.WithWaitLimit(2*ttl)))
	})
}

// None of them lives long enough to take over.
func TestDistantWaiterTakesOverDespiteShortLivedPeers(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["neither"], ttl/10)
		tamper(t, newStore(s.Store), `{"v":3,"token":1,"holder":{"id":"a","ttl_ms":9000}}`)
		startPeers(t, s.Store, s.caps, fair(lock.Config{TTL: ttl}), restarting(ttl/40, ttl/20, false))
		mustRelease(t, mustAcquire(t, newClient(t, s, fair(lock.Config{TTL: ttl})), "k", lock.WithWaitLimit(4*ttl)))
	})
}

func TestDistantWaiterIsGrantedDespiteCrashLoop(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["neither"], ttl/10)
		startPeers(t, s.Store, s.caps, fair(lock.Config{TTL: ttl}), restarting(ttl/20, ttl/20, true))
		time.Sleep(ttl / 10)
		mustRelease(t, mustAcquire(t, newClient(t, s, fair(lock.Config{TTL: ttl})), "k", lock.WithWaitLimit(4*ttl)))
	})
}

func TestWaitLimitOfDistantWaiterNamesHolder(t *testing.T) {
	eachOrder(t, "", func(t *testing.T, cfg lock.Config) {
		s := newLink(memory.New(), allCaps["neither"], ttl/10)
		mustAcquire(t, newClient(t, s.Store, config("holder")), "k")
		startPeers(t, s.Store, s.caps, cfg, looping(0, lock.WithWaitLimit(200*ms)))
		_, err := newClient(t, s, cfg).Acquire(t.Context(), "k", lock.WithWaitLimit(ttl/2))
		if !errors.Is(err, lock.ErrWaitLimit) || errors.Is(err, lock.ErrUnreachable) || !strings.Contains(err.Error(), `held by "holder"`) {
			t.Error(err)
		}
		wantNear(t, "gave up after", fakeNow(), ttl/2, ttl/6)
	})
}

// It had joined the queue, but its ticket has expired.
func TestDistantWaiterRejoinsBusyQueue(t *testing.T) {
	run(t, "", func(t *testing.T) {
		const roundTrip = ttl / 20
		s := newLink(memory.New(), allCaps["neither"], roundTrip)
		l := mustAcquire(t, newClient(t, s.Store, config("a")), "k")
		far := startAcquire(t.Context(), newClient(t, s, fair(lock.Config{TTL: ttl})), "k")
		time.Sleep(ttl / 2)
		s.down.Store(true)
		time.Sleep(2 * ttl)
		mustRelease(t, l)
		startPeers(t, s.Store, s.caps, fair(lock.Config{TTL: ttl}), looping(10*ms))
		s.down.Store(false)
		back := fakeNow()
		wantNear(t, "granted after", far.wait(t)-back, 0, 24*roundTrip)
	})
}

// writeCounter counts the writes through a link.
type writeCounter struct {
	*link
	writes atomic.Int64
}

func (s *writeCounter) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	s.writes.Add(1)
	return s.link.CompareAndSwap(ctx, key, old, value)
}

// The queue takes longer than a TTL to go round.
func TestLongQueueNeedsFewHeartbeats(t *testing.T) {
	slowtest.Test(t)
	run(t, "", func(t *testing.T) {
		s := &writeCounter{link: newLink(memory.New(), allCaps["watch"], 10*ms)}
		var clients []*lock.Client
		for range 32 {
			clients = append(clients, newClient(t, s, lock.Config{TTL: time.Second, Fair: true}))
		}
		time.AfterFunc(time.Second, func() { s.writes.Store(0) })
		times, total := grants(t, clients, time.Millisecond, 3*time.Second)
		if writes := int(s.writes.Load()); writes > 36*total || slices.Min(times) == 0 {
			t.Errorf("%d writes for these grants: %v", writes, times)
		}
	})
}

// startLoopers starts n clients that hold the lock for about d again and again, until the test ends.
func startLoopers(t *testing.T, s lock.Store, cfg lock.Config, n int, d time.Duration, opts ...lock.Option) (grants *atomic.Int64) {
	grants = new(atomic.Int64)
	var all sync.WaitGroup
	for range n {
		c := newClient(t, s, cfg)
		all.Go(func() {
			for time.Sleep(rand.N(d)); t.Context().Err() == nil; {
				if c.Do(t.Context(), "k", hold(d/2+rand.N(d)), opts...) == nil {
					grants.Add(1)
				}
			}
		})
	}
	t.Cleanup(all.Wait)
	return grants
}

// The readers hold the lock for up to 15 s.
func TestWriterWaitsOnlyForPresentReaders(t *testing.T) {
	t.Parallel()
	eachOrder(t, "", func(t *testing.T, cfg lock.Config) {
		s := newLink(memory.New(), allCaps["watch"], 70*ms)
		startLoopers(t, s, cfg, 30, 10*time.Second, shared())
		time.Sleep(15 * time.Second)
		mustRelease(t, mustAcquire(t, newClient(t, s, cfg), "k", lock.WithWaitLimit(25*time.Second)))
	})
}

func TestDistantReaderDoesNotHoldUpOthers(t *testing.T) {
	t.Parallel()
	for _, roundTrip := range []time.Duration{250 * ms, ttl * 3 / 10} {
		eachOrder(t, roundTrip.String(), func(t *testing.T, cfg lock.Config) {
			if cfg.Fair || roundTrip > time.Second {
				slowtest.Test(t)
			}
			near := newLink(memory.New(), allCaps["watch and current"], 2*ms)
			far := mustAcquire(t, newClient(t, newLink(near.Store, near.caps, roundTrip), cfg), "k", shared())
			grants := startLoopers(t, near, cfg, 10, 100*ms, shared())
			c := newClient(t, newLink(near.Store, near.caps, 5*ms), cfg)
			for end := fakeNow() + 12*time.Second; fakeNow() < end; time.Sleep(time.Second / 2) { // longer than a lease
				began := fakeNow()
				if err := c.TryDo(t.Context(), "k", hold(0), shared()); err != nil {
					t.Error(err)
				}
				wantNear(t, "a try took", fakeNow()-began, 0, 2*time.Second)
			}
			if n := grants.Load(); n < 600 {
				t.Errorf("the others had %d grants, of 1,200 at most", n)
			}
			wantKept(t, far)
		})
	}
}

// The lock changes hands ten times in one of its round trips.
func TestDistantWaiterWithDeadlineIsServed(t *testing.T) {
	run(t, "", func(t *testing.T) {
		near := newLink(memory.New(), allCaps["watch and current"], time.Millisecond)
		startLoopers(t, near, lock.Config{Fair: true}, 3, 5*ms)
		c, won := newClient(t, newLink(near.Store, near.caps, 70*ms), lock.Config{Fair: true}), 0
		for range 10 {
			if c.Do(within(t, time.Second), "k", hold(0)) == nil {
				won++
			}
		}
		if won < 5 {
			t.Errorf("%d of 10 calls were granted the lock", won)
		}
	})
}

// Each crowd has its own mix of stores, distances, modes and impatient callers.
func TestCrowdStarvesNobody(t *testing.T) {
	t.Parallel()
	for range 4 {
		seed := rand.Uint64()
		run(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			r, mem := rand.New(rand.NewPCG(seed, 0)), memory.New()
			caps := lock.Capabilities{Watch: r.IntN(2) == 0, ConflictReturnsCurrent: r.IntN(2) == 0}
			var resource guarded
			var all sync.WaitGroup
			for range 3 + r.IntN(10) {
				roundTrip, d := time.Millisecond<<r.IntN(9), 20*ms<<r.IntN(6)
				mode := []lock.Mode{lock.Exclusive, lock.Shared}[r.IntN(2)]
				limit := []time.Duration{4 * ttl, 4 * ttl, ttl / 20}[r.IntN(3)]
				c := newClient(t, newLink(mem, caps, roundTrip), fair(lock.Config{TTL: ttl}))
				all.Go(func() {
					for fakeNow() < 2*ttl {
						err := c.Do(t.Context(), "k", resource.use(t, mode, d), lock.WithMode(mode), lock.WithWaitLimit(limit))
						if impatient := limit < ttl && errors.Is(err, lock.ErrWaitLimit); err != nil && !impatient {
							t.Errorf("a client at %s in %s mode: %v", roundTrip, mode, err)
						}
					}
				})
			}
			all.Wait()
		})
	}
}

// guarded is a resource that notices if a writer does not have it to itself.
type guarded struct{ readers, writers atomic.Int64 }

// use returns a function for Do that uses the resource for d, or until the lease ends.
func (g *guarded) use(t *testing.T, mode lock.Mode, d time.Duration) func(context.Context, *lock.Lease) error {
	users := map[lock.Mode]*atomic.Int64{lock.Shared: &g.readers, lock.Exclusive: &g.writers}[mode]
	return func(ctx context.Context, l *lock.Lease) error {
		users.Add(1)
		defer users.Add(-1)
		if writers, readers := g.writers.Load(), g.readers.Load(); writers > 0 && writers+readers > 1 {
			t.Errorf("at %s, %d writers and %d readers hold the lock", fakeNow(), writers, readers)
		}
		return hold(d)(ctx, l)
	}
}

func TestGoroutinesOfOneClientDoNotStarveAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		busy := newClient(t, newLink(mem, allCaps["watch"], 2*ms), lock.Config{Fair: true})
		other := newClient(t, newLink(mem, allCaps["watch"], 2*ms), lock.Config{Fair: true})
		for range 20 {
			go func() {
				for busy.Do(t.Context(), "k", hold(ms)) == nil {
				}
			}()
		}
		for range 3 {
			time.Sleep(50 * ms)
			mustRelease(t, mustAcquire(t, other, "k", lock.WithWaitLimit(time.Second)))
		}
	})
}

// Once it has a ticket, each near client gets the lock at most once more.
func TestDistantWaiterIsNotOvertaken(t *testing.T) {
	const near = 8
	for _, roundTrip := range []time.Duration{time.Second, ttl * 3 / 10} {
		run(t, roundTrip.String(), func(t *testing.T) {
			cfg := fair(lock.Config{TTL: ttl})
			s := newLink(memory.New(), allCaps["watch and current"], 2*ms)
			grants := startLoopers(t, s, cfg, near, 500*ms)
			time.Sleep(2 * time.Second)
			cfg.Owner = "far"
			far := startAcquire(t.Context(), newClient(t, newLink(s.Store, s.caps, roundTrip), cfg), "k", lock.WithWaitLimit(4*ttl))
			for observer := newClient(t, s.Store, cfg); !strings.Contains(waiters(t, observer), "far") && !far.ended(); {
				time.Sleep(100 * ms)
			}
			before := grants.Load()
			if far.wait(t); far.err != nil || grants.Load()-before > near {
				t.Errorf("it waited for %d grants: %v", grants.Load()-before, far.err)
			}
		})
	}
}

// Near readers come and go, and keep the lock's record busy.
func TestDistantReaderEnters(t *testing.T) {
	run(t, "", func(t *testing.T) {
		const roundTrip = 250 * ms
		cfg := lock.Config{Fair: true}
		s := newLink(memory.New(), allCaps["watch and current"], 2*ms)
		startLoopers(t, s, cfg, 10, 100*ms, shared())
		time.Sleep(time.Second / 2)
		far := newClient(t, newLink(s.Store, s.caps, roundTrip), cfg)
		// It creates its key. Then it reads, scans again and writes, first without and then with a
		// ticket, which it creates. It may lose one more write before a near reader has listed it.
		const requests = 9
		wantNear(t, "it waited", once(t, far, shared(), lock.WithWaitLimit(ttl)), 0, requests*roundTrip*6/5)
	})
}

// The readers hold the lock for up to 1.5 s.
func TestDistantWriterIsServedAmongNearReaders(t *testing.T) {
	for _, roundTrip := range []time.Duration{70 * ms, 500 * ms} {
		run(t, roundTrip.String(), func(t *testing.T) {
			cfg := lock.Config{Fair: true}
			s := newLink(memory.New(), allCaps["watch"], 2*ms)
			startLoopers(t, s, cfg, 30, time.Second, shared())
			time.Sleep(2 * time.Second)
			far := newClient(t, newLink(s.Store, s.caps, roundTrip), cfg)
			wantNear(t, "it waited", once(t, far, lock.WithWaitLimit(ttl)), 0, 1500*ms+12*roundTrip)
		})
	}
}

// All clients are far from the store. The lock is unused only for the round trips of a hand-off.
func TestDistantClientsKeepLockBusy(t *testing.T) {
	for roundTrip, n := range map[time.Duration]int{ttl * 3 / 10: 8, 150 * ms: 16} {
		eachOrder(t, roundTrip.String(), func(t *testing.T, cfg lock.Config) {
			clients, _ := newLinkedClients(t, n, allCaps["watch and current"], roundTrip, cfg)
			granted := make(chan error)
			for _, c := range clients {
				go func() {
					l, err := c.Acquire(t.Context(), "k")
					if granted <- err; err == nil {
						_ = l.Release(t.Context())
					}
				}()
			}
			limit := 7 * roundTrip // the first grant also takes a ticket
			if !cfg.Fair {
				limit += cfg.WithDefaults().PollEvery // the longest pause of a call that keeps losing
			}
			for range n {
				last := fakeNow()
				if err := <-granted; err != nil {
					t.Error(err)
				}
				wantNear(t, "the lock was unused for", fakeNow()-last, 0, limit)
			}
		})
	}
}
