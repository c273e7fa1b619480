package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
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
				client := newClient(t, next.store, fair(config("waits")))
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

func TestQueueTicketIsRemovedOnCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		p := []testClient{newFairClient(t, mem, "a"), newFairClient(t, mem, "b")}
		mustAcquire(t, p[0].Client, "k")
		ctx, cancel := context.WithCancel(t.Context())
		waiting := startAcquire(ctx, p[1].Client, "k")
		time.Sleep(ttl)
		if got := waiters(t, p[0].Client); got != "b" {
			t.Fatalf("after a long wait the queue is %q", got)
		}
		cancel()
		waiting.wait(t)
		wantKeys(t, p[0].store.Store, "k")
	})
}

// A ticket has a shorter TTL than this lease.
func TestHandOffGivesFullTTL(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		l := mustAcquire(t, a.Client, "k")
		next := startAcquire(t.Context(), newClient(t, b.store, lock.Config{TTL: time.Hour, Fair: true}), "k")
		time.Sleep(time.Minute + time.Second)
		mustRelease(t, l)
		next.wait(t)
		if info := inspect(t, a.Client); info.Token != 2 || info.Holders[0].TTL != time.Hour || next.lease.Remaining() != time.Hour*99/100 {
			t.Errorf("valid for %s with the record %+v", next.lease.Remaining(), info)
		}
	})
}

// The first waiter is cut off for so long that its ticket expires.
func TestQueueIsRejoinedAtEnd(t *testing.T) {
	eachCrowd(t, "", 2, func(t *testing.T, a testClient, _ *lock.Lease, others []testClient) {
		for _, c := range others {
			startAcquire(t.Context(), c.Client, "k")
			synctest.Wait()
		}
		for _, c := range []struct {
			effect effect
			want   string
		}{{pass, "w0 w1"}, {breakRequest, "w1"}, {pass, "w1 w0"}} {
			others[0].store.always(c.effect)
			if time.Sleep(3 * ttl); waiters(t, a.Client) != c.want {
				t.Errorf("the queue is %q, want %q", waiters(t, a.Client), c.want)
			}
		}
	})
}

// queued starts an Acquire of each client, one after another. Each holds the lock for a second. served
// waits for them, and returns their indexes in the order of their grants.
func queued(t *testing.T, clients ...testClient) (served func() string) {
	var mu sync.Mutex
	var order string
	var all sync.WaitGroup
	for i, c := range clients {
		all.Go(func() {
			if err := c.Do(t.Context(), "k", func(ctx context.Context, l *lock.Lease) error {
				mu.Lock()
				order += fmt.Sprint(i)
				mu.Unlock()
				return hold(time.Second)(ctx, l)
			}, lock.WithWaitLimit(time.Hour)); err != nil {
				t.Errorf("waiter %d: %v", i, err)
			}
		})
		time.Sleep(ttl / 20)
	}
	return func() string {
		all.Wait()
		return order
	}
}

// The holder does not write in the meantime.
func TestQueueKeepsOrderAfterCallersGaveUp(t *testing.T) {
	eachCrowd(t, "", 4, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mustRelease(t, l)
		l = mustAcquire(t, newClient(t, holder.store, lock.Config{TTL: 15 * time.Minute}), "k")
		for range 11 {
			if err := newClient(t, holder.store.Store, fair(config("brief"))).Do(t.Context(), "k", hold(0), lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrHeld) || !errors.Is(err, lock.ErrWaitLimit) {
				t.Fatal(err)
			}
		}
		wantKeys(t, holder.store.Store, "k")
		served := queued(t, others...)
		if got := waiters(t, holder.Client); got != "w0 w1 w2 w3" {
			t.Errorf("the queue is %q", got)
		}
		mustRelease(t, l)
		if got := served(); got != "0123" {
			t.Errorf("served in the order %s", got)
		}
		wantKeys(t, holder.store.Store, "k")
	})
}

// So nothing that they do can cost the holder its lease, however far it is from the store.
func TestWaitersDoNotWriteRecordOfExclusiveHolder(t *testing.T) {
	for kind, caps := range allCaps {
		eachOrder(t, kind, func(t *testing.T, cfg lock.Config) {
			holder := newClientWith(t, memory.New(), caps, "holder")
			l := mustAcquire(t, holder.Client, "k")
			holder.store.takeCalls()
			s := newStore(holder.store.Store)
			s.caps = caps
			var waiters []*lock.Client
			for range 4 {
				waiters = append(waiters, newClient(t, s, cfg))
				wantHeld(t, waiters[len(waiters)-1])
			}
			s.set(func(c call) effect {
				if c.key == "k" && (c.op == "cas" || c.op == "delete") {
					t.Error("a waiter wrote the lock's record")
				}
				return pass
			})
			ctx := within(t, 10*renewEvery+time.Second)
			var all sync.WaitGroup
			for i, opt := range []lock.Option{shared(), lock.WithMode(lock.Exclusive), lock.WithWaitLimit(0), lock.WithWaitLimit(time.Second)} {
				c := waiters[i]
				all.Go(func() {
					for ; ctx.Err() == nil; time.Sleep(rand.N(time.Second)) {
						_, _ = c.Acquire(ctx, "k", opt)
					}
				})
			}
			all.Wait()
			wantCalls(t, holder.store, "ten renewals", slices.Repeat([]string{"cas"}, 10)...)
			wantKept(t, l)
		})
	}
}

// A reader whose turn has come may lose every race to clients without Config.Fair.
func TestQueueKeepsPlaceOfReaderThatIsOutrun(t *testing.T) {
	eachCrowd(t, "", 2, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mem, reader, writer := holder.store.Store, others[0], others[1]
		mustRelease(t, l)
		mustAcquire(t, holder.Client, "k", shared())
		reader.store.set(func(c call) effect {
			if c.op == "cas" && c.key == "k" {
				put(t, mem, "k", stored(mem, "k"))
			}
			return slow
		})
		defer reader.store.set(nil) // put fails once the test's context has ended
		startAcquire(t.Context(), reader.Client, "k", shared())
		time.Sleep(ttl)
		startAcquire(t.Context(), writer.Client, "k")
		if time.Sleep(3 * ttl); waiters(t, holder.Client) != "w0 w1" {
			t.Errorf("the queue is %q", waiters(t, holder.Client))
		}
	})
}

func TestReaderEntersWhenWriterBeforeItGivesUp(t *testing.T) {
	eachCrowd(t, "", 2, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mustRelease(t, l)
		l = mustAcquire(t, holder.Client, "k", shared())
		writing, giveUp := context.WithCancel(t.Context())
		startAcquire(writing, others[0].Client, "k")
		time.Sleep(ttl)
		reader := startAcquire(t.Context(), others[1].Client, "k", shared())
		time.Sleep(ttl + pollEvery/2)
		giveUp()
		for range 6 {
			time.Sleep(pollEvery / 4)
			if err := l.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if got := waiters(t, holder.Client); got != "" {
			t.Errorf("the queue is %q", got)
		}
		reader.wait(t)
	})
}

func TestQueueKeepsPlaceOfWaiterWithShortTTL(t *testing.T) {
	for delay := range 6 {
		run(t, fmt.Sprint(delay), func(t *testing.T) {
			mem := memory.New()
			p := []testClient{newFairClient(t, mem, "holder"), newFairClient(t, mem, "second")}
			held := mustAcquire(t, p[0].Client, "k")
			far := newClient(t, newLink(mem, p[0].store.caps, 10*ms), lock.Config{TTL: ttl / 9, Fair: true})
			first := startAcquire(t.Context(), far, "k")
			time.Sleep(time.Second)
			second := startAcquire(t.Context(), p[1].Client, "k")
			time.Sleep(ttl + time.Duration(delay)*ttl/18)
			mustRelease(t, held)
			if time.Sleep(ttl / 2); second.ended() || !first.ended() {
				t.Fatal("the first waiter was overtaken")
			}
			mustRelease(t, first.lease)
			second.wait(t)
		})
	}
}

func TestIdleLockLeavesOnlyItsRecord(t *testing.T) {
	for kind, caps := range allCaps {
		eachOrder(t, kind, func(t *testing.T, cfg lock.Config) {
			clients, s := newLinkedClients(t, 6, caps, 2*ms, cfg)
			var all sync.WaitGroup
			for i, c := range clients {
				all.Go(func() {
					for _, mode := range []lock.Mode{lock.Exclusive, lock.Shared, lock.Exclusive, lock.Shared} {
						_ = c.Do(within(t, time.Duration(i)*time.Second), "k", hold(time.Second/2), lock.WithMode(mode))
					}
				})
			}
			all.Wait()
			time.Sleep(time.Second)
			wantKeys(t, s.Store, "k")
		})
	}
}

// queueUp starts n waiters one after another, and returns their owners in that order.
func queueUp(t *testing.T, s lock.Store, n int) (owners []string) {
	for i := range n {
		owners = append(owners, fmt.Sprint("w", i))
		startAcquire(t.Context(), newClient(t, s, fair(config(owners[i]))), "k")
		time.Sleep(ttl / 50)
	}
	return owners
}

func TestNewClientJoinsLongQueueAtOnce(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["watch"], time.Millisecond)
		holder := newClient(t, s, fair(config("holder")))
		inspect(t, holder)
		mustAcquire(t, holder, "k")
		want := strings.Join(queueUp(t, s, 40), " ")
		if got := waiters(t, holder); got != want {
			t.Errorf("the queue is %q, want %q", got, want)
		}
	})
}

// All wait for longer than a ticket lasts, and one has other settings.
func TestLongQueueKeepsItsOrder(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["watch"], time.Millisecond)
		var mu sync.Mutex
		var order []int
		var all sync.WaitGroup
		for i := range 24 {
			cfg := fair(lock.Config{TTL: ttl})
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

func TestTryNeverWaitsForTickets(t *testing.T) {
	const roundTrip = 10 * ms
	for name, c := range map[string]struct {
		holder, waiter, mode lock.Mode
		want                 error
		roundTrips           time.Duration
	}{
		"a holder":                  {lock.Exclusive, lock.Exclusive, lock.Exclusive, lock.ErrHeld, 1},
		"a free lock with waiters":  {"", lock.Shared, lock.Exclusive, lock.ErrHeld, 1},
		"a reader behind writers":   {lock.Shared, lock.Exclusive, lock.Shared, lock.ErrHeld, 4},
		"a reader behind readers":   {lock.Shared, lock.Shared, lock.Shared, nil, 4},
		"a reader with a free lock": {"", lock.Shared, lock.Shared, nil, 4},
	} {
		for kind, caps := range allCaps {
			run(t, name+", "+kind, func(t *testing.T) {
				s := newLink(memory.New(), caps, roundTrip)
				switch c.holder {
				case lock.Exclusive:
					put(t, s.Store, "k", heldBy("x", 1))
				case lock.Shared:
					putReaders(t, s.Store, "x")
				}
				putTicket(t, s.Store, 1, "y", c.waiter)
				putTicket(t, s.Store, 2, "z", c.waiter)
				_, err := newClient(t, s, fair(config("a"))).TryAcquire(t.Context(), "k", lock.WithMode(c.mode))
				if !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
				if held, ok := errors.AsType[*lock.HeldError](err); ok && held.Reserved != (c.holder == "") {
					t.Errorf("got %+v", *held)
				}
				wantNear(t, "the try took", fakeNow(), 0, c.roundTrips*roundTrip*6/5)
			})
		}
	}
}

// Only clients with Config.Fair respect the queue.
func TestClientWithoutFairPassesQueueAndLeavesItAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		putTicket(t, a.store.Store, 1, "x", lock.Exclusive)
		putTicket(t, a.store.Store, 2, "y", lock.Exclusive)
		mustAcquire(t, a.Client, "k", lock.WithWaitLimit(0))
		wantCalls(t, a.store, "a try", "cas")
		if got := waiters(t, newFairClient(t, a.store.Store, "b").Client); got != "x y" {
			t.Errorf("the queue is %q", got)
		}
	})
}

func TestOutageDoesNotKeepWaiterOutOfQueue(t *testing.T) {
	for _, e := range []effect{loseRequest, breakRequest, unavailable} {
		eachCrowd(t, fmt.Sprint("effect ", e), 1, func(t *testing.T, holder testClient, _ *lock.Lease, others []testClient) {
			startAcquire(t.Context(), others[0].Client, "k")
			time.Sleep(time.Second)
			others[0].store.always(e)
			time.Sleep(3 * ttl)
			others[0].store.set(nil)
			time.Sleep(ttl / 2)
			if got := waiters(t, holder.Client); !strings.Contains(got, "w0") {
				t.Errorf("the queue is %q", got)
			}
		})
	}
}

// unscannable is a store that was set up without what its Scan needs.
type unscannable struct{ *memory.Store }

func (unscannable) CanScan() error { return errors.New("the table needs a sort key") }

func TestFairNeedsStoreThatCanScan(t *testing.T) {
	for want, store := range map[string]lock.Store{
		"does not implement lock.Scanner": plainStore{memory.New()}, "the table needs a sort key": unscannable{memory.New()},
	} {
		run(t, want, func(t *testing.T) {
			if _, err := lock.New(store, lock.Config{Fair: true}); !strings.Contains(fmtErr(err), want) {
				t.Errorf("with Fair: %v", err)
			}
			c := newClient(t, store, config("a"))
			once(t, c, shared())
			once(t, c)
		})
	}
}

// It must not fall back to no order.
func TestFairFailsIfQueueIsForbidden(t *testing.T) {
	for _, op := range []string{"scan", "cas"} {
		eachCrowd(t, op, 1, func(t *testing.T, _ testClient, _ *lock.Lease, others []testClient) {
			others[0].store.always(refuse, op)
			if _, err := others[0].Acquire(t.Context(), "k"); !errors.Is(err, lock.ErrRefused) || fakeNow() != 0 {
				t.Errorf("after %s: %v", fakeNow(), err)
			}
		})
	}
}

func TestFairRefusesForeignTicket(t *testing.T) {
	for key, value := range map[string]string{"00000000000000000001-x-exclusive": `{"v":4}`, "no-number": heldBy("x", 1)} {
		run(t, key, func(t *testing.T) {
			a := newFairClient(t, memory.New(), "a")
			key = "lockproof-queue/k/" + key
			put(t, a.store.Store, key, value)
			_, err := a.Acquire(t.Context(), "k")
			if format, ok := errors.AsType[*lock.FormatError](err); !ok || format.Name != key {
				t.Error(err)
			}
			wantKeys(t, a.store.Store, key)
		})
	}
}

// Each waiter arrives when the last one has its ticket, and holds the lock once.
func TestWaitersAreServedInOrderOfArrival(t *testing.T) {
	for _, c := range []struct {
		waiters   int
		roundTrip time.Duration
		kind      string
		requests  int64 // the most for a waiter
	}{{64, 2 * ms, "watch", 10}, {50, 80 * ms, "watch and current", 15}, {50, 8 * ms, "neither", 45}} {
		run(t, fmt.Sprint(c), func(t *testing.T) {
			clients, s := newLinkedClients(t, c.waiters, allCaps[c.kind], c.roundTrip, lock.Config{Fair: true})
			first := mustAcquire(t, newClient(t, s.Store, config("first")), "k")
			var all sync.WaitGroup
			for i, client := range clients {
				all.Go(func() {
					l := mustAcquire(t, client, "k")
					if want := first.Token() + 1 + uint64(i); l.Token() != want {
						t.Errorf("waiter %d has token %d, want %d", i, l.Token(), want)
					}
					time.Sleep(10 * ms)
					mustRelease(t, l)
				})
				time.Sleep(2 * c.roundTrip)
			}
			mustRelease(t, first)
			all.Wait()
			if each := s.requests.Load() / int64(c.waiters); each > c.requests {
				t.Errorf("%d requests for a waiter, want at most %d", each, c.requests)
			}
		})
	}
}

// meteredStore is like a DynamoDB table. A write costs a unit for each KiB or part of one, and is
// throttled if that would exceed the capacity for one second.
type meteredStore struct {
	*link
	capacity int

	mu            sync.Mutex
	unitsBySecond map[time.Duration]int
}

func (s *meteredStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	second := fakeNow().Truncate(time.Second)
	s.mu.Lock()
	throttled := s.unitsBySecond[second] >= s.capacity
	if !throttled {
		s.unitsBySecond[second] += len(value)/1024 + 1
	}
	s.mu.Unlock()
	if throttled {
		return "", lock.ErrUnavailable
	}
	return s.link.CompareAndSwap(ctx, key, old, value)
}

func TestIdleWaitersWriteInProportionToTheirNumber(t *testing.T) {
	for _, n := range []int{10, 64} {
		eachOrder(t, fmt.Sprint(n), func(t *testing.T, cfg lock.Config) {
			s := &meteredStore{link: newLink(memory.New(), allCaps["current"], 8*ms), capacity: 25, unitsBySecond: map[time.Duration]int{}}
			holder := mustAcquire(t, newClient(t, s, cfg), "k")
			for range n {
				startAcquire(t.Context(), newClient(t, s, cfg), "k")
				time.Sleep(renewEvery / time.Duration(n))
			}
			const from = 2 * renewEvery
			time.Sleep(from + ttl - fakeNow())
			wantKept(t, holder)
			s.mu.Lock()
			defer s.mu.Unlock()
			units, want := 0, 3 // each lease is renewed three times in a ttl
			if cfg.Fair {
				want *= 1 + n
			}
			for second := from; second < from+ttl; second += time.Second {
				units += s.unitsBySecond[second]
			}
			if units != want {
				t.Errorf("%d write units in a ttl, want %d", units, want)
			}
		})
	}
}

// Waiters die some time before the release, with a live one behind them.
func TestDeadWaitersCostAtMostTwoTTLs(t *testing.T) {
	const roundTrips = 20 * ms
	for _, c := range []struct {
		dead            int
		ttl, diedBefore time.Duration
		delay           time.Duration // with Fair
	}{
		{1, ttl, 0, takeoverAfter}, {10, ttl, 0, 2 * takeoverAfter}, {50, ttl, 0, 2 * takeoverAfter},
		{10, ttl, 2 * takeoverAfter, 0}, {1, time.Hour, 0, 30300 * ms},
	} {
		eachOrder(t, fmt.Sprint(c), func(t *testing.T, cfg lock.Config) {
			cfg.TTL = c.ttl
			dead, s := newLinkedClients(t, c.dead, allCaps["watch"], 2*ms, cfg)
			l := mustAcquire(t, newClient(t, s.Store, config("holder")), "k")
			for _, client := range dead {
				startAcquire(t.Context(), client, "k")
				time.Sleep(37 * ms)
			}
			live := startAcquire(t.Context(), newClient(t, s.Store, cfg), "k")
			time.Sleep(4 * time.Second)
			s.silent.Store(true)
			time.Sleep(c.diedBefore + roundTrips)
			mustRelease(t, l)
			released, delay := fakeNow(), time.Duration(0)
			if cfg.Fair {
				delay = c.delay
			}
			wantNear(t, "granted after", live.wait(t)-released, 0, delay)
			wantKeys(t, s.Store, "k")
		})
	}
}

// No call waits for long enough to see the dead waiter expire, but their clients do.
func TestImpatientCallersPassDeadWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newFairClient(t, memory.New(), "a")
		putTicket(t, a.store.Store, 1, "dead", lock.Exclusive)
		for a.Do(t.Context(), "k", hold(0), lock.WithWaitLimit(time.Second)) != nil && fakeNow() < 2*ttl {
		}
		wantNear(t, "granted after", fakeNow(), takeoverAfter, 0)
		wantKeys(t, a.store.Store, "k")
	})
}

// The ticket is renewed between the scan that shows it expired and the write that would delete it.
func TestTicketThatIsRenewedJustInTimeIsNotPassed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newFairClient(t, memory.New(), "a")
		key := putTicket(t, a.store.Store, 1, "x", lock.Exclusive)
		inspect(t, a.Client)
		time.Sleep(takeoverAfter)
		a.store.set(func(c call) effect {
			if c.op == "delete" {
				putTicket(t, a.store.Store, 1, "x", lock.Exclusive)
			}
			return pass
		})
		if _, err := a.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Error(err)
		}
		wantKeys(t, a.store.Store, key)
	})
}

// spreadScan is a store whose nth scan is no snapshot. It calls during, which returns a key that it
// has created, and misses that key.
type spreadScan struct {
	*memory.Store
	nth    int
	during func() (key string)
}

func (s *spreadScan) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	missed := ""
	if s.nth--; s.nth == 0 {
		missed = s.during()
	}
	found, err := s.Store.Scan(ctx, dir)
	delete(found, missed)
	return found, err
}

// While a reader scans, first a writer and then another reader join the queue. The scan shows only
// the latter, which must not get in before the writer.
func TestScanThatIsNoSnapshotKeepsOrder(t *testing.T) {
	for _, nth := range []int{1, 2} {
		run(t, fmt.Sprint("scan ", nth), func(t *testing.T) {
			mem := memory.New()
			putTicket(t, mem, 1, "early", lock.Shared)
			var late *pendingAcquire
			s := &spreadScan{Store: mem, nth: nth, during: func() string {
				key := putTicket(t, mem, 2, "writer", lock.Exclusive)
				late = startAcquire(t.Context(), newClient(t, mem, fair(config("late"))), "k", shared())
				time.Sleep(ms)
				return key
			}}
			mustAcquire(t, newClient(t, s, fair(config("a"))), "k", shared())
			if info := inspect(t, newClient(t, mem, config("operator"))); len(info.Holders) != 1 {
				t.Errorf("the holders are %+v", info.Holders)
			}
			wantNear(t, "the late reader was granted", late.wait(t), takeoverAfter, 0)
		})
	}
}

// Another reader has listed this one before the ticket of the second writer was stored. The first writer
// waits for the reader, and the second for the first, so the reader must not wait for the second.
func TestListedReaderDoesNotWaitForTickets(t *testing.T) {
	eachCrowd(t, "", 2, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mem := holder.store.Store
		second := startAcquire(t.Context(), others[0].Client, "k")
		synctest.Wait()
		reader := startAcquire(t.Context(), others[1].Client, "k", shared())
		synctest.Wait()
		id := inspect(t, holder.Client).Queue[1].ID
		others[0].store.always(unavailable)
		mustRelease(t, l)
		put(t, mem, "k", fmt.Sprintf(`{"v":3,"beat":9,"token":2,"readers":[%q],"read_token":2}`, id))
		first := startAcquire(t.Context(), newClient(t, mem, config("first")), "k")
		synctest.Wait()
		others[0].store.set(nil)
		for i, next := range []*pendingAcquire{reader, first, second} {
			if time.Sleep(ttl); !next.ended() || next.err != nil {
				t.Fatalf("call %d was not granted the lock", i)
			}
			mustRelease(t, next.lease)
		}
	})
}

// The slow reader has a ticket, but none of its writes to the lock's record arrives.
func TestReaderListsQueuedReadersWithIt(t *testing.T) {
	eachCrowd(t, "", 3, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		others[0].store.set(func(c call) effect {
			if c.op == "cas" && c.key == "k" {
				return loseRequest
			}
			return pass
		})
		for i, mode := range []lock.Mode{lock.Shared, lock.Shared, lock.Exclusive} {
			startAcquire(t.Context(), others[i].Client, "k", lock.WithMode(mode))
			synctest.Wait()
		}
		mustRelease(t, l)
		time.Sleep(2 * pollEvery)
		if info := inspect(t, holder.Client); len(info.Holders) != 2 || len(info.Queue) != 1 {
			t.Errorf("want two readers and a waiting writer: %+v", info)
		}
	})
}

// A ticket that outlived the release would make the free lock refuse a try.
func TestReleaseWaitsForRemovalOfTicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newFairClient(t, mem, "a"), newFairClient(t, mem, "b")
		held := mustAcquire(t, a.Client, "k")
		waiting := startAcquire(t.Context(), b.Client, "k")
		time.Sleep(ttl)
		b.store.always(slow, "delete")
		mustRelease(t, held)
		waiting.wait(t)
		mustRelease(t, waiting.lease)
		wantKeys(t, mem, "k")
	})
}

// A ticket lasts 30 s with any longer TTL, so its renewals must be repeated as for a lease of 30 s.
func TestTicketSurvivesOutageWithLongTTL(t *testing.T) {
	for _, ttl := range []time.Duration{30 * time.Second, 2 * time.Minute, time.Hour} {
		run(t, ttl.String(), func(t *testing.T) {
			s := newRemote()
			holder := newClient(t, s.Store, fair(config("holder")))
			mustAcquire(t, holder, "k")
			startAcquire(t.Context(), newClient(t, s, lock.Config{TTL: ttl, Fair: true}), "k")
			time.Sleep(10 * time.Second) // until just before its first renewal
			before := inspect(t, holder).Queue[0].ID
			s.silent.Store(true)
			time.Sleep(14 * time.Second)
			s.silent.Store(false)
			time.Sleep(time.Minute)
			if queue := inspect(t, holder).Queue; len(queue) != 1 || queue[0].ID != before {
				t.Errorf("the waiter had the id %s, and the queue is %+v", before, queue)
			}
		})
	}
}

func TestForceReleaseRemovesTicketsOfFreeLock(t *testing.T) {
	for _, dead := range []int{1, 3} {
		run(t, fmt.Sprint(dead), func(t *testing.T) {
			a := newFairClient(t, memory.New(), "a")
			for i, owner := range permits(dead) {
				putTicket(t, a.store.Store, i+1, owner, modes[i%2])
			}
			info := inspect(t, a.Client)
			later := putTicket(t, a.store.Store, 9, "later", lock.Exclusive)
			if err := a.ForceRelease(t.Context(), info); err != nil {
				t.Error(err)
			}
			wantKeys(t, a.store.Store, later)
		})
	}
}
