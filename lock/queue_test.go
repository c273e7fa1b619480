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

func TestQueueTicketIsRemovedOnCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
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

func TestHandOffIsOneWriteOfEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c")
		first := mustAcquire(t, p[0].Client, "k")
		holder := startAcquire(t.Context(), p[1].Client, "k")
		synctest.Wait()
		mustRelease(t, first)
		holder.wait(t)
		next := startAcquire(t.Context(), p[2].Client, "k")
		time.Sleep(time.Second)
		p[1].store.takeCalls()
		p[2].store.takeCalls()
		mustRelease(t, holder.lease)
		if next.wait(t); next.err != nil || next.lease.Token() != 3 {
			t.Fatal(next.err)
		}
		for _, c := range p[1:] {
			if got := slices.DeleteFunc(c.store.takeCalls(), func(op string) bool { return op == "wait" }); fmt.Sprint(got) != "[cas]" {
				t.Errorf("a client sent %v, want one write", got)
			}
		}
		wantNear(t, "remaining", next.lease.Remaining(), validFor, 0)
	})
}

// A ticket has a shorter TTL than these leases.
func TestHandOffGivesFullTTL(t *testing.T) {
	for _, c := range []struct {
		cfg  lock.Config
		want time.Duration
	}{{lock.Config{TTL: time.Hour}, time.Hour}, {lock.Config{TTL: ttl, LockDelay: time.Minute}, ttl + time.Minute}} {
		eachStore(t, func(t *testing.T, a, b testClient) {
			l := mustAcquire(t, a.Client, "k")
			next := startAcquire(t.Context(), newClient(t, b.store, c.cfg), "k")
			time.Sleep(time.Minute + time.Second)
			mustRelease(t, l)
			next.wait(t)
			if info := inspect(t, a.Client); info.Token != 2 || info.Holders[0].TTL != c.want || next.lease.Remaining() != c.cfg.TTL*99/100 {
				t.Errorf("valid for %s with the record %+v", next.lease.Remaining(), info)
			}
		})
	}
}

// It blocks for its turn, which is a poll of at most 3 s and eight round trips.
func TestQueueDeadWaiterWithLongTTLBlocksBriefly(t *testing.T) {
	for name, c := range map[string]struct {
		cfg     lock.Config
		options []lock.Option
	}{
		"WithTTL":    {lock.Config{}, []lock.Option{lock.WithTTL(time.Hour)}},
		"Config.TTL": {lock.Config{TTL: time.Hour}, nil},
	} {
		for deadFor, limit := range map[time.Duration]time.Duration{0: 4 * time.Second, 10 * time.Minute: 0} {
			run(t, fmt.Sprint(name, ", dead for ", deadFor), func(t *testing.T) {
				dead := newRemote()
				l := mustAcquire(t, newClient(t, dead.Store, config("a")), "k", shared())
				startAcquire(t.Context(), newClient(t, dead, c.cfg), "k", c.options...)
				time.Sleep(time.Second)
				dead.down.Store(true)
				defer dead.down.Store(false)
				time.Sleep(deadFor)
				mustRelease(t, l)
				wantFreeWithin(t, dead.Store, limit)
			})
		}
	}
}

// b is cut off for so long that its ticket expires.
func TestQueueIsRejoinedAtEnd(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		mustAcquire(t, a.Client, "k")
		for _, c := range []*lock.Client{b.Client, newClient(t, a.store.Store, config("c"))} {
			startAcquire(t.Context(), c, "k")
			synctest.Wait()
		}
		for _, c := range []struct {
			effect effect
			want   string
		}{{pass, "b c"}, {breakRequest, "c"}, {pass, "c b"}} {
			b.store.always(c.effect)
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

// eachCrowd runs f for each kind of store, with a lease and n further clients.
func eachCrowd(t *testing.T, name string, n int, f func(t *testing.T, holder testClient, l *lock.Lease, others []testClient)) {
	for kind, caps := range allCaps {
		run(t, strings.TrimPrefix(name+", "+kind, ", "), func(t *testing.T) {
			holder := newClientWith(t, memory.New(), caps, "holder")
			var others []testClient
			for i := range n {
				others = append(others, newClientWith(t, holder.store.Store, caps, fmt.Sprint("w", i)))
			}
			f(t, holder, mustAcquire(t, holder.Client, "k"), others)
		})
	}
}

// The holder does not write in the meantime.
func TestQueueKeepsOrderAfterCallersGaveUp(t *testing.T) {
	eachCrowd(t, "", 4, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mustRelease(t, l)
		l = mustAcquire(t, holder.Client, "k", lock.WithTTL(15*time.Minute))
		for range 11 {
			if err := newClient(t, holder.store.Store, config("brief")).Do(t.Context(), "k", hold(0), lock.WithWaitLimit(time.Second)); err == nil {
				t.Fatal("granted")
			}
		}
		served := queued(t, others...)
		if got := waiters(t, holder.Client); got != "w0 w1 w2 w3" {
			t.Errorf("the queue is %q", got)
		}
		if err := l.NameSuccessor(t.Context(), "w2"); err != nil {
			t.Error(err)
		}
		mustRelease(t, l)
		if got := served(); got != "2013" {
			t.Errorf("served in the order %s", got)
		}
		wantKeys(t, holder.store.Store, "k")
	})
}

// So nothing that they do can cost the holder its lease, however far it is from the store.
func TestWaitersDoNotWriteRecordOfExclusiveHolder(t *testing.T) {
	eachCrowd(t, "", 5, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		for _, c := range others {
			inspect(t, c.Client) // or its first write may be a guess that there is no record
		}
		synctest.Wait()
		holder.store.takeCalls()
		holder.store.takeQueueCalls()
		ctx := within(t, 10*renewEvery+time.Second)
		var all sync.WaitGroup
		for i, opt := range []lock.Option{
			shared(), lock.WithTTL(ttl / 10), lock.WithWaitLimit(0), lock.WithWaitLimit(time.Second), lock.WithoutQueue(),
		} {
			all.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(rand.N(time.Second)) {
					_, _ = others[i].Acquire(ctx, "k", opt)
				}
				if slices.Contains(others[i].store.takeCalls(), "cas") {
					t.Errorf("waiter %d wrote the lease record", i)
				}
			})
		}
		all.Wait()
		wantCalls(t, holder.store, "ten renewals", slices.Repeat([]string{"cas"}, 10)...)
		if calls := holder.store.takeQueueCalls(); len(calls) > 0 {
			t.Errorf("the holder sent %v for the queue", calls)
		}
		wantKept(t, l)
	})
}

func TestQueueRecoversFromDamage(t *testing.T) {
	t.Parallel()
	ghosts := queueOf(ticketOf("x", 1, lock.Exclusive), ticketOf("y", 2, lock.Shared))
	for name, value := range map[string]string{
		"deleted": "", "not JSON": "hello", "wrong types": `{"v":2,"tickets":[7,{"id":1}],"inbox":[]}`, "dead waiters": ghosts,
		"repeated tickets": queueOf(ticketOf("x", 2, lock.Exclusive), ticketOf("x", 2, lock.Exclusive), ticketOf("y", 1, lock.Exclusive)),
		"the last number":  strings.Replace(ghosts, `"number":2`, `"number":18446744073709551615`, 1),
	} {
		for _, key := range []string{queueKey, inboxKey} {
			eachCrowd(t, name+", "+key, 3, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
				mem, served := holder.store.Store, queued(t, others...)
				if put(t, mem, key, value); value == "" {
					_ = mem.Remove(t.Context(), key)
				}
				time.Sleep(ttl / 2)
				mustRelease(t, l)
				released := fakeNow()
				served()
				wantNear(t, "all were served after", fakeNow()-released, 3*time.Second, ttl)

				l = mustAcquire(t, holder.Client, "k")
				served = queued(t, others...)
				if got := waiters(t, holder.Client); got != "w0 w1 w2" {
					t.Errorf("afterwards the queue is %q", got)
				}
				mustRelease(t, l)
				served()
				wantKeys(t, mem, "k")
			})
		}
	}
}

// The queue goes back to a version whose tickets have been served, and which lacks those of the waiters.
func TestQueueRecoversFromOldVersion(t *testing.T) {
	eachCrowd(t, "", 3, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mem, served := holder.store.Store, queued(t, others...)
		old := stored(mem, queueKey)
		mustRelease(t, l)
		served()
		l = mustAcquire(t, holder.Client, "k")
		served = queued(t, others...)
		put(t, mem, queueKey, old)
		time.Sleep(renewEvery + time.Second)
		if got := inspect(t, holder.Client).Queue; len(got) != 3 {
			t.Errorf("after a heartbeat of each waiter the queue is %v", got)
		}
		mustRelease(t, l)
		served()
		wantKeys(t, mem, "k")
	})
}

// The distant waiter loses every race to write the queue.
func TestQueueIsJoinedThroughInbox(t *testing.T) {
	eachCrowd(t, "", 2, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mem := holder.store.Store
		far := startAcquire(t.Context(), newClient(t, outrunStore{newLink(mem, holder.store.caps, 100*time.Millisecond)}, config("far")), "k")
		time.Sleep(time.Second)
		if got := stored(mem, inboxKey); !strings.Contains(got, `"owner":"far"`) {
			t.Fatalf("the inbox is %q", got)
		}
		served := queued(t, others...)
		if got := waiters(t, holder.Client); got != "w0 far w1" {
			t.Errorf("the queue is %q", got)
		}
		mustRelease(t, l)
		if far.wait(t); far.err != nil || far.lease.Token() != 3 {
			t.Fatalf("the distant waiter was not second: %v", far.err)
		}
		mustRelease(t, far.lease)
		served()
		time.Sleep(time.Second)
		wantKeys(t, mem, "k")
	})
}

// The distant waiter cannot remove an expired ticket, so it waits for that ticket's turn. Meanwhile a
// client calls that has seen the lock free for longer than all other turns.
func TestQueueKeepsPlaceOfWaiterBehindExpiredTicket(t *testing.T) {
	const (
		expiring = `{"id":"x","ttl_ms":2000,"number":2,"mode":"exclusive","take_ms":5000}`
		lasting  = `{"id":"y","ttl_ms":30000,"number":1,"mode":"exclusive","take_ms":100}`
	)
	for name, dead := range map[string]string{"first": queueOf(expiring), "second": queueOf(lasting, expiring)} {
		eachCrowd(t, name, 2, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
			mem, brief, late := holder.store.Store, others[0], others[1]
			put(t, mem, queueKey, dead)
			far := startAcquire(t.Context(), newClient(t, outrunStore{newLink(mem, holder.store.caps, 100*time.Millisecond)}, config("far")), "k")
			time.Sleep(time.Second)
			_, _ = brief.Acquire(t.Context(), "k", lock.WithWaitLimit(time.Millisecond)) // copies the inbox
			if got := waiters(t, holder.Client); !strings.HasSuffix(got, "far") {
				t.Fatalf("the queue is %q", got)
			}
			mustRelease(t, l)
			inspect(t, late.Client)
			time.Sleep(3 * time.Second)
			next := startAcquire(t.Context(), late.Client, "k")
			if time.Sleep(ttl); next.ended() || !far.ended() {
				t.Fatal("the distant waiter was overtaken")
			}
			mustRelease(t, far.lease)
			next.wait(t)
		})
	}
}

// A reader whose renewals keep conflicting takes a ticket. It must not stay when the lease turns out to be lost.
func TestQueueIsLeftByReaderThatLostItsLease(t *testing.T) {
	eachStore(t, func(t *testing.T, reader, operator testClient) {
		mem, l := reader.store.Store, mustAcquire(t, reader.Client, "k", shared())
		reader.store.set(func(c call) effect {
			if c.op == "cas" {
				put(t, mem, "k", stored(mem, "k")) // another client is always faster
			}
			return slow
		})
		for stored(mem, queueKey) == "" && l.Valid() {
			time.Sleep(time.Second / 10)
		}
		if err := operator.ForceRelease(t.Context(), inspect(t, operator.Client)); err != nil {
			t.Fatal(err)
		}
		<-l.Context().Done()
		if err := reader.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantKeys(t, mem, "k")
	})
}

// A reader whose turn has come may lose every race to the renewals of the readers that it joins.
func TestQueueKeepsPlaceOfReaderThatIsOutrun(t *testing.T) {
	eachCrowd(t, "", 2, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mem, reader, writer := holder.store.Store, others[0], others[1]
		mustRelease(t, l)
		mustAcquire(t, holder.Client, "k", shared())
		reader.store.set(func(c call) effect {
			if c.op == "cas" {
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

// A reader behind a writer learns only from the queue that the writer has left, however often a watch reports a renewal.
func TestQueueIsPolledWhileReadersRenew(t *testing.T) {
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

// A call that is past its wait limit needs the time that is left to find out who holds the lock.
func TestQueueInboxIsNotUsedAfterWaitLimit(t *testing.T) {
	for limit := time.Second; limit < 5*time.Second; limit += 700 * time.Millisecond {
		eachStore(t, func(t *testing.T, holder, far testClient) {
			mustAcquire(t, holder.Client, "k")
			deadline := time.Now().Add(limit)
			far.store.setQueue(func(c call) effect {
				switch {
				case c.op != "cas":
					return pass
				case c.key == queueKey: // another client is always faster
					put(t, far.store.Store, queueKey, queueOf(ticketOf("near", 1, lock.Exclusive)))
				case time.Now().After(deadline):
					t.Errorf("with a limit of %v, the inbox is written %v after it", limit, time.Since(deadline))
				}
				return slow
			})
			if _, err := far.Acquire(t.Context(), "k", lock.WithWaitLimit(limit)); !errors.Is(err, lock.ErrWaitLimit) {
				t.Errorf("with a limit of %v: %v", limit, err)
			}
		})
	}
}

// outrunStore makes every write of the queue conflict.
type outrunStore struct{ *link }

func (s outrunStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if key == queueKey {
		old = "0"
	}
	return s.link.CompareAndSwap(ctx, key, old, value)
}

func TestTryNeverWaitsForTurns(t *testing.T) {
	const roundTrip = 10 * time.Millisecond
	readers := `{"v":2,"token":1,"mode":"shared","holders":[{"id":"x","ttl_ms":9000}]}`
	for name, c := range map[string]struct {
		record       string
		waiter, mode lock.Mode
		want         error
	}{
		"a holder":                  {heldBy("x", 1, 0), lock.Exclusive, lock.Exclusive, lock.ErrHeld},
		"a free lock with waiters":  {freeRecord, lock.Shared, lock.Exclusive, lock.ErrHeld},
		"a reader behind writers":   {readers, lock.Exclusive, lock.Shared, lock.ErrHeld},
		"a reader behind readers":   {readers, lock.Shared, lock.Shared, nil},
		"a reader with a free lock": {freeRecord, lock.Shared, lock.Shared, nil},
	} {
		for kind, caps := range allCaps {
			run(t, name+", "+kind, func(t *testing.T) {
				s := newLink(memory.New(), caps, roundTrip)
				put(t, s.Store, "k", c.record)
				put(t, s.Store, queueKey, queueOf(ticketOf("y", 1, c.waiter), ticketOf("z", 2, c.waiter)))
				_, err := newClient(t, s, config("a")).TryAcquire(t.Context(), "k", lock.WithMode(c.mode))
				if !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
				if held, ok := errors.AsType[*lock.HeldError](err); ok && held.Reserved != (c.record == freeRecord) {
					t.Errorf("got %+v", *held)
				}
				limit := 4 * roundTrip
				if c.want == nil {
					limit += 100 * time.Millisecond // the time that those tickets ask for to take the lock
				}
				wantNear(t, "the try took", fakeNow(), 0, limit)
			})
		}
	}
}

func TestWithoutQueueUsesOnlyLeaseRecord(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		l := mustAcquire(t, a.Client, "k")
		standby := startAcquire(t.Context(), b.Client, "k", lock.WithoutQueue())
		time.Sleep(3 * ttl)
		if slices.Contains(b.store.takeCalls(), "cas") && !b.store.caps.ConflictReturnsCurrent {
			t.Error("it wrote while it waited")
		}
		mustRelease(t, l)
		wantNear(t, "granted at", standby.wait(t), 3*ttl, pollEvery)
		if _, err := b.Inspect(t.Context(), "k", lock.WithoutQueue()); err != nil {
			t.Error(err)
		}
		mustRelease(t, standby.lease)
		if calls := b.store.takeQueueCalls(); len(calls) > 0 {
			t.Errorf("it sent %v for the queue", calls)
		}
	})
}

func TestWithoutQueueLetsOthersFollowLastHolder(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		l := mustAcquire(t, a.Client, "k", lock.WithoutQueue())
		other := startAcquire(t.Context(), b.Client, "k", lock.WithoutQueue())
		time.Sleep(ttl)
		mustRelease(t, l)
		again := startAcquire(t.Context(), a.Client, "k", lock.WithoutQueue())
		if time.Sleep(ttl); !other.ended() || again.ended() {
			t.Error("the last holder took the lock again")
		}
	})
}

func TestWithoutQueueLeavesWaitersTheirPlaces(t *testing.T) {
	eachCrowd(t, "", 1, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mustRelease(t, l)
		put(t, holder.store.Store, queueKey, queueOf(ticketOf("x", 1, lock.Exclusive), ticketOf("y", 2, lock.Exclusive)))
		mustAcquire(t, others[0].Client, "k", lock.WithoutQueue(), lock.WithWaitLimit(0))
		if got := waiters(t, holder.Client); got != "x y" {
			t.Errorf("the queue is %q", got)
		}
	})
}

func TestQueueKeepsPlaceOfWaiterWithShortTTL(t *testing.T) {
	for delay := range 6 { // the second waiter reads the queue only every third of its TTL
		run(t, fmt.Sprint(delay), func(t *testing.T) {
			p, mem := newTestClients(t, "holder second")
			held := mustAcquire(t, p[0].Client, "k")
			far := newClient(t, newLink(mem, p[0].store.caps, 10*time.Millisecond), config("first"))
			first := startAcquire(t.Context(), far, "k", lock.WithTTL(ttl/9))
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

func TestQueueOfLongDeadWaiterDoesNotBlockNewClients(t *testing.T) {
	const brief = ttl / 20 // less than the turn
	for name, call := range map[string]func(*testing.T, *lock.Client) error{
		"a try after Inspect": func(t *testing.T, c *lock.Client) error {
			inspect(t, c)
			return errOf(c.TryAcquire(t.Context(), "k"))
		},
		"a wait limit": func(t *testing.T, c *lock.Client) error {
			return errOf(c.Acquire(t.Context(), "k", lock.WithWaitLimit(brief)))
		},
		"a deadline": func(t *testing.T, c *lock.Client) error { return errOf(c.Acquire(within(t, brief), "k")) },
	} {
		run(t, name, func(t *testing.T) {
			p, mem := newTestClients(t, "new")
			put(t, mem, "k", freeRecord)
			put(t, mem, queueKey, queueOf(`{"id":"x","ttl_ms":9000,"renewed_ms":1,"number":9,"mode":"exclusive","notice_ms":1000}`))
			if err := call(t, p[0].Client); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestWithoutQueueTryOfLastHolderDoesNotWait(t *testing.T) {
	eachStore(t, func(t *testing.T, a, _ testClient) {
		mustRelease(t, mustAcquire(t, a.Client, "k", lock.WithoutQueue()))
		began := fakeNow()
		if _, err := a.TryAcquire(t.Context(), "k", lock.WithoutQueue()); err != nil || fakeNow() != began {
			t.Errorf("it took %s: %v", fakeNow()-began, err)
		}
	})
}
