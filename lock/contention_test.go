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
	"time"

	"github.com/lockproof/lockproof/backends/memory"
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

// leavingInTurn is a crowd that queues slowly, and then gives up at short intervals.
func leavingInTurn(ctx context.Context, t *testing.T, connect func() (*lock.Client, *link)) {
	var all sync.WaitGroup
	for i := range 18 {
		c, _ := connect()
		limit := 7*ttl + time.Duration(i)*ttl*6/100 - fakeNow()
		all.Go(func() { _, _ = c.Acquire(ctx, "k", lock.WithWaitLimit(limit)) })
		time.Sleep(ttl * 35 / 100)
	}
	all.Wait()
}

// startPeers runs the peers until the test ends.
func startPeers(t *testing.T, mem *memory.Store, caps lock.Capabilities, peers ...peer) {
	var all sync.WaitGroup
	for _, p := range peers {
		all.Go(func() {
			var clients []*lock.Client
			p(t.Context(), t, func() (*lock.Client, *link) {
				s := newLink(mem, caps, 4*time.Millisecond)
				c, _ := lock.New(s, lock.Config{TTL: ttl, Runtime: fakeRuntime{}})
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
	const ms = time.Millisecond
	impatient := looping(0, lock.WithWaitLimit(50*ms))
	for name, c := range map[string]struct {
		peer          peer
		before, after time.Duration // the holder's round trip at its grant, and later
		mode          lock.Mode
		delay         time.Duration
	}{
		"impatient":               {impatient, 70 * ms, 70 * ms, lock.Exclusive, 0},
		"impatient, very far":     {impatient, ttl / 10, ttl / 10, lock.Exclusive, 0},
		"impatient, sudden delay": {impatient, 2 * ms, 300 * ms, lock.Exclusive, 0},
		"impatient, LockDelay":    {impatient, 2 * ms, 300 * ms, lock.Exclusive, time.Minute},
		"short ttl":               {looping(0, lock.WithTTL(90*ms)), 150 * ms, 150 * ms, lock.Exclusive, 0},
		"readers":                 {looping(20*ms, shared()), 150 * ms, 150 * ms, lock.Shared, 0},
		"new processes":           {restarting(50*ms, 60*ms, false), 150 * ms, 150 * ms, lock.Exclusive, 0},
		"crash loop":              {restarting(50*ms, 300*ms, true), ttl / 10, ttl / 10, lock.Exclusive, 0},
	} {
		for _, kind := range []string{"watch and current", "neither"} {
			run(t, name+", "+kind, func(t *testing.T) {
				s := newLink(memory.New(), allCaps[kind], c.before)
				l := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl, LockDelay: c.delay}), "k", lock.WithMode(c.mode))
				s.setRoundTrip(c.after)
				startPeers(t, s.Store, s.caps, c.peer)
				time.Sleep(2 * ttl)
				wantKept(t, l)
			})
		}
	}
}

func TestHolderKeepsLeaseWhileWaitersLeave(t *testing.T) {
	for kind, caps := range allCaps {
		run(t, kind, func(t *testing.T) {
			s := newLink(memory.New(), caps, ttl/11)
			l := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), "k")
			startPeers(t, s.Store, s.caps, leavingInTurn)
			time.Sleep(9 * ttl)
			wantKept(t, l)
		})
	}
}

// Each newcomer makes a renewal conflict twice, and cannot know that the renewal is due.
func TestHolderKeepsLeaseWhileNewcomersLeave(t *testing.T) {
	run(t, "", func(t *testing.T) {
		const roundTrip = ttl / 10
		s := newLink(memory.New(), allCaps["neither"], roundTrip)
		far := newClient(t, s, lock.Config{TTL: ttl})
		inspect(t, far)
		l := mustAcquire(t, far, "k")
		due := l.ValidUntil() - validFor + renewEvery
		for _, at := range []time.Duration{due - roundTrip/10, due + roundTrip*19/10} {
			time.Sleep(at - fakeNow())
			life := due + 4*roundTrip - roundTrip/10 - at
			if at < due {
				life += 2 * roundTrip
			}
			startAcquire(within(t, life), newClient(t, s.Store, lock.Config{TTL: ttl}), "k")
		}
		time.Sleep(ttl)
		wantKept(t, l)
	})
}

// A waiter may leave at any time, so its entry pays for that write too.
func TestNewEntryPaysForItsRemoval(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newStore(memory.New())
		tamper(t, s, `{"v":1,"token":1,"mode":"exclusive","holders":[{"id":"a","ttl_ms":9000,"credit":10}]}`)
		startAcquire(t.Context(), newClient(t, s, config("b")), "k")
		time.Sleep(ttl / 10)
		rec, err := s.Get(t.Context(), "k")
		if err != nil || !strings.Contains(string(rec.Value), `"credit":8}`) {
			t.Errorf("the record is %s, want a holder with a credit of 8; %v", rec.Value, err)
		}
	})
}

func TestWaiterKeepsPlaceDespiteImpatientPeer(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["watch"], 200*time.Millisecond)
		holder := newClient(t, s.Store, config("holder"))
		mustAcquire(t, holder, "k")
		startAcquire(t.Context(), newClient(t, s, config("far")), "k")
		time.Sleep(time.Second)
		startPeers(t, s.Store, s.caps, looping(0, lock.WithWaitLimit(50*time.Millisecond)))
		for ; fakeNow() < 3*ttl; time.Sleep(ttl / 10) {
			if got := waiters(t, holder); !strings.HasPrefix(got, "far") {
				t.Fatalf("at %s the queue is %q", fakeNow(), got)
			}
		}
	})
}

func TestDeadReaderDoesNotBlockReaders(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newStore(memory.New())
		tamper(t, s, `{"v":1,"token":1,"mode":"shared","holders":[{"id":"a","ttl_ms":9000,"rtt_us":2000,"credit":1}]}`)
		if err := newClient(t, s, config("b")).TryDo(t.Context(), "k", hold(0), shared()); err != nil {
			t.Error(err)
		}
		wantNear(t, "granted after a gap", fakeNow(), 8*time.Millisecond, 0)
	})
}

func TestOverdueWaiterIsGrantedFullLease(t *testing.T) {
	run(t, "handed off during an outage", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["neither"], time.Millisecond)
		l := mustAcquire(t, newClient(t, s.Store, lock.Config{TTL: ttl}), "k")
		time.AfterFunc(ttl/10, func() {
			s.down.Store(true)
			mustRelease(t, l)
		})
		time.AfterFunc(ttl*8/10, func() { s.down.Store(false) })
		next := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), "k")
		if left := next.Remaining(); left < ttl/2 {
			t.Errorf("granted a lease with %s left", left)
		}
	})
}

func TestDistantWaiterIsServed(t *testing.T) {
	const ms = time.Millisecond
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
					far := newClient(t, s, lock.Config{TTL: ttl})
					startPeers(t, s.Store, s.caps, peers...)
					time.Sleep(100 * ms)
					mustRelease(t, mustAcquire(t, far, "k", lock.WithWaitLimit(50*roundTrip+ttl)))
				})
			}
		}
	}
}

// rivalAsker asks for a pause of 1 ms just before every second write of the key for pauses.
type rivalAsker struct {
	*link
	writes         atomic.Int64
	outrun, gaveUp atomic.Bool // the rival has outrun the last write; a write of the lock followed one
}

func (s *rivalAsker) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if s.outrun.Swap(false) && key == "k" {
		s.gaveUp.Store(true)
	}
	if key != "k" && s.writes.Add(1)%2 == 1 {
		_, err := s.Store.CompareAndSwap(ctx, key, old, []byte("1"))
		s.outrun.Store(err == nil)
		return "", &lock.ConflictError{}
	}
	return s.link.CompareAndSwap(ctx, key, old, value)
}

func TestDistantWaiterRepeatsRequestForPauseAfterConflict(t *testing.T) {
	run(t, "", func(t *testing.T) {
		const roundTrip = ttl / 20
		s := &rivalAsker{link: newLink(memory.New(), allCaps["neither"], roundTrip)}
		far := newClient(t, s, lock.Config{TTL: ttl})
		startPeers(t, s.Store, s.caps, looping(10*time.Millisecond))
		time.Sleep(100 * time.Millisecond)
		lease := mustAcquire(t, far, "k")
		if s.gaveUp.Load() {
			t.Error("the request was not repeated")
		}
		mustRelease(t, lease)
	})
}

// A waiter that is handed the lock there must write again, and would lose that race to newcomers.
// Then about 70 calls succeed, and otherwise 180 or more.
func TestSlowStoreGrantsContendedLock(t *testing.T) {
	for _, roundTrip := range []time.Duration{ttl / 4, ttl * 3 / 10} {
		run(t, roundTrip.String(), func(t *testing.T) {
			clients, _ := newLinkedClients(t, 5, allCaps["neither"], roundTrip, lock.Config{TTL: ttl})
			ctx := within(t, 500*ttl)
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
			if n := succeeded.Load(); n < 100 {
				t.Errorf("%d calls succeeded in 500 leases, want at least 100", n)
			}
		})
	}
}

func TestPauseKeyIsNotALock(t *testing.T) {
	run(t, "", func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		if _, err := a.store.Put(t.Context(), "lockproof-pause/k", []byte("3600000")); err != nil {
			t.Fatal(err)
		}
		if names, err := a.List(t.Context(), ""); len(names) > 0 || err != nil {
			t.Errorf("listed %q, %v", names, err)
		}
		if _, err := a.TryAcquire(t.Context(), "lockproof-pause/k"); !lock.Definite(err) {
			t.Errorf("acquired: %v", err)
		}
		for range 100 {
			mustRelease(t, mustAcquire(t, a.Client, "k"))
		}
		wantNear(t, "one pause, of half a lease", fakeNow(), validFor/2, 0)
	})
}

// Whenever one of its entries expires, the peer has left a newer one.
func TestTryIsGrantedDespiteCrashLoop(t *testing.T) {
	for _, every := range []time.Duration{2 * time.Second, 5 * time.Second} {
		run(t, every.String(), func(t *testing.T) {
			mem := memory.New()
			startPeers(t, mem, mem.Capabilities(), restarting(time.Second, every, true))
			c, granted := newClient(t, mem, config("a")), 0
			for time.Sleep(100 * time.Millisecond); fakeNow() < 10*ttl; time.Sleep(700 * time.Millisecond) {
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
		startPeers(t, mem, mem.Capabilities(), restarting(time.Second, 2*time.Second, true))
		c := newClient(t, mem, config("a"))
		for time.Sleep(100 * time.Millisecond); c.Do(within(t, time.Second), "k", hold(0)) != nil; {
			if fakeNow() > 2*ttl {
				t.Fatal("no grant in 2 leases")
			}
		}
	})
}

func TestWaiterThatGaveUpBeforeIsGrantedDespiteCrashLoop(t *testing.T) {
	run(t, "", func(t *testing.T) {
		mem := memory.New()
		startPeers(t, mem, mem.Capabilities(), restarting(time.Second, time.Second, true))
		c := newClient(t, mem, config("a"))
		time.Sleep(ttl / 10)
		_, _ = c.Acquire(t.Context(), "k", lock.WithWaitLimit(ttl/2))
		mustRelease(t, mustAcquire(t, c, "k", lock.WithWaitLimit(2*ttl)))
	})
}

// None of them lives long enough to take over.
func TestDistantWaiterTakesOverDespiteShortLivedPeers(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["neither"], ttl/10)
		tamper(t, newStore(s.Store), `{"v":1,"token":1,"mode":"exclusive","holders":[{"id":"a","ttl_ms":9000,"credit":3000}]}`)
		startPeers(t, s.Store, s.caps, restarting(ttl/40, ttl/20, false))
		mustRelease(t, mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), "k", lock.WithWaitLimit(4*ttl)))
	})
}

func TestWaiterKeepsPlaceBehindNearHolderWithoutCredit(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s, record := newStore(memory.New()), `{"v":1,"token":1,"mode":"exclusive","holders":[{"id":"a","ttl_ms":90000,"rtt_us":1000,"credit":3}]}`
		tamper(t, s, record)
		startAcquire(t.Context(), newClient(t, newLink(s.Store, allCaps["watch"], time.Millisecond), config("b")), "k")
		time.Sleep(5 * ttl)
		before := inspect(t, newClient(t, s, config("c"))).Revision
		time.Sleep(ttl)
		if inspect(t, newClient(t, s, config("c"))).Revision == before {
			t.Error("no heartbeat for a ttl")
		}
	})
}

func TestDistantWaiterIsGrantedDespiteCrashLoop(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["neither"], ttl/10)
		startPeers(t, s.Store, s.caps, restarting(ttl/20, ttl/20, true))
		time.Sleep(ttl / 10)
		mustRelease(t, mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), "k", lock.WithWaitLimit(4*ttl)))
	})
}

// tappedLink calls onWrite before it sends a write.
type tappedLink struct {
	*link
	onWrite func()
}

func (l tappedLink) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	l.onWrite()
	return l.link.CompareAndSwap(ctx, key, old, value)
}

func TestWaitLimitOfDistantWaiterNamesHolder(t *testing.T) {
	run(t, "", func(t *testing.T) {
		mem, limit := memory.New(), time.Now().Add(ttl/2)
		mustAcquire(t, newClient(t, mem, config("holder")), "k")
		near := newClient(t, mem, config("near"))
		s := tappedLink{newLink(mem, allCaps["neither"], ttl/10), func() {
			if !time.Now().Before(limit) { // overtake the withdrawal, which there is no time to repeat
				startAcquire(t.Context(), near, "k")
			}
		}}
		time.Sleep(ttl / 10)
		_, err := newClient(t, s, lock.Config{TTL: ttl}).Acquire(t.Context(), "k", lock.WithWaitLimit(time.Until(limit)))
		if !errors.Is(err, lock.ErrWaitLimit) || !errors.Is(err, lock.ErrContended) || errors.Is(err, lock.ErrHeld) ||
			errors.Is(err, lock.ErrUnreachable) || !strings.Contains(err.Error(), `held by "holder"`) {
			t.Error(err)
		}
	})
}

// The call spends its time behind another write of its client, and gets no reply of its own.
func TestWaitLimitBehindOwnWriteNamesHolder(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["neither"], ttl/10)
		c := newClient(t, s, lock.Config{TTL: ttl})
		mustRelease(t, mustAcquire(t, c, "k"))
		mustAcquire(t, newClient(t, s.Store, config("holder")), "k")
		go func() { _, _ = c.TryAcquire(t.Context(), "k") }()
		time.Sleep(ttl / 100)
		// With its overtime of ttl/6, this ends just after the try's two round trips at their slowest.
		_, err := c.Acquire(t.Context(), "k", lock.WithWaitLimit(ttl/15))
		if !errors.Is(err, lock.ErrWaitLimit) || !strings.Contains(err.Error(), `held by "holder"`) {
			t.Error(err)
		}
	})
}

func TestCanceledAcquireBlamesSilentStore(t *testing.T) {
	for wait, want := range map[time.Duration]bool{ttl / 100: false, ttl / 3: true} {
		run(t, wait.String(), func(t *testing.T) {
			s := newLink(memory.New(), allCaps["neither"], time.Millisecond)
			s.silent.Store(true)
			_, err := newClient(t, s, lock.Config{TTL: ttl}).Acquire(within(t, wait), "k")
			if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, lock.ErrUnreachable) != want {
				t.Error(err)
			}
		})
	}
}

// It had joined the queue, but its entry has been removed.
func TestDistantWaiterAsksAtOnceForItsLostPlace(t *testing.T) {
	run(t, "", func(t *testing.T) {
		const roundTrip = ttl / 20
		s := newLink(memory.New(), allCaps["neither"], roundTrip)
		l := mustAcquire(t, newClient(t, s.Store, config("a")), "k")
		far := startAcquire(t.Context(), newClient(t, s, lock.Config{TTL: ttl}), "k")
		time.Sleep(ttl / 2)
		s.down.Store(true)
		time.Sleep(2 * ttl)
		mustRelease(t, l)
		startPeers(t, s.Store, s.caps, looping(10*time.Millisecond))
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

func TestRenewalDoesNotConflictWithIdleWaiter(t *testing.T) {
	for kind, caps := range allCaps {
		run(t, kind, func(t *testing.T) {
			s := &writeCounter{link: newLink(memory.New(), caps, 2*time.Millisecond)}
			mustAcquire(t, newClient(t, s, config("a")), "k")
			time.Sleep(time.Second)
			startPeers(t, s.Store, caps, looping(0))
			time.Sleep(ttl)
			s.writes.Store(0)
			time.Sleep(10 * renewEvery)
			if n := s.writes.Load(); n != 10 {
				t.Errorf("%d writes for 10 renewals", n)
			}
		})
	}
}

func TestRenewalDoesNotReadForSilentWaiter(t *testing.T) {
	run(t, "", func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		mustAcquire(t, a.Client, "k")
		s := newLink(a.store.Store, allCaps["neither"], time.Millisecond)
		startAcquire(t.Context(), newClient(t, s, config("dead")), "k")
		time.Sleep(time.Second)
		s.down.Store(true)
		time.Sleep(ttl + time.Second)
		a.store.takeCalls()
		time.Sleep(renewEvery)
		wantCalls(t, a.store, "a renewal", "cas")
	})
}

// The queue takes longer than a TTL to go round.
func TestLongQueueNeedsFewHeartbeats(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := &writeCounter{link: newLink(memory.New(), allCaps["watch"], 10*time.Millisecond)}
		var clients []*lock.Client
		for range 32 {
			clients = append(clients, newClient(t, s, lock.Config{TTL: time.Second}))
		}
		time.AfterFunc(time.Second, func() { s.writes.Store(0) })
		times, total := grants(t, clients, time.Millisecond, 5*time.Second)
		if writes := int(s.writes.Load()); writes > 12*total || slices.Min(times) == 0 {
			t.Errorf("%d writes for these grants: %v", writes, times)
		}
	})
}

// Those far back in the queue are not excused from heartbeats by the takeovers.
func TestDeadWaitersExpireTogether(t *testing.T) {
	run(t, "", func(t *testing.T) {
		dead, s := newLinkedClients(t, 40, allCaps["watch"], time.Millisecond, config("dead"))
		l := mustAcquire(t, newClient(t, s.Store, config("a")), "k")
		for _, c := range dead {
			startAcquire(t.Context(), c, "k")
			time.Sleep(50 * time.Millisecond)
		}
		last := startAcquire(t.Context(), newClient(t, s.Store, config("b")), "k")
		time.Sleep(renewEvery) // so that it sees them expire in order
		s.down.Store(true)
		time.Sleep(ttl / 2)
		mustRelease(t, l)
		released := fakeNow()
		wantNear(t, "granted after", last.wait(t)-released, 0, takeoverAfter+time.Second)
	})
}

// queueUp starts n waiters one after another, and returns their owners in that order.
func queueUp(t *testing.T, s lock.Store, n int) (owners []string) {
	for i := range n {
		owners = append(owners, fmt.Sprint("w", i))
		startAcquire(t.Context(), newClient(t, s, config(owners[i])), "k")
		time.Sleep(ttl / 50)
	}
	return owners
}

func TestNewClientJoinsLongQueueAtOnce(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["watch"], time.Millisecond)
		holder := newClient(t, s, config("holder"))
		inspect(t, holder)
		mustAcquire(t, holder, "k")
		want := strings.Join(queueUp(t, s, 40), " ")
		if got := waiters(t, holder); got != want {
			t.Errorf("the queue is %q, want %q", got, want)
		}
	})
}

// Every client must agree on who is excused from heartbeats, whatever its own settings.
func TestExcusedWaitersKeepTheirOrder(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["watch"], time.Millisecond)
		var mu sync.Mutex
		var order []int
		var all sync.WaitGroup
		for i := range 24 {
			cfg := lock.Config{TTL: ttl}
			if i == 12 {
				cfg.MaxClockSkew = time.Second
			}
			c := newClient(t, s, cfg)
			all.Go(func() {
				l := mustAcquire(t, c, "k")
				mu.Lock()
				order = append(order, i)
				mu.Unlock()
				time.Sleep(max(ttl/6, 2*ttl-fakeNow()))
				mustRelease(t, l)
			})
			time.Sleep(ttl / 20)
		}
		all.Wait()
		if !slices.IsSorted(order) {
			t.Errorf("granted in the order %v", order)
		}
	})
}

// Otherwise each dead entry of a crash loop would bring new credit, and keep a distant waiter out again.
func TestTakeoverLeavesNoCreditToSilentWaiter(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newStore(memory.New())
		tamper(t, s, `{"v":1,"token":1,"mode":"exclusive","holders":[{"id":"a","ttl_ms":1000}],
			"queue":[{"id":"b","ttl_ms":9000,"credit":3000}]}`)
		startAcquire(t.Context(), newClient(t, s, config("c")), "k")
		time.Sleep(ttl / 2)
		rec, err := s.Get(t.Context(), "k")
		if err != nil || !strings.Contains(string(rec.Value), `"credit":1}],"queue"`) {
			t.Errorf("the record is %s, want a holder with a credit of 1; %v", rec.Value, err)
		}
	})
}
