package lock_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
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

func TestSharedHoldersHaveOneToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b w")
		a, b := mustAcquire(t, p[0].Client, "k", shared()), mustAcquire(t, p[1].Client, "k", shared())
		if a.Token() != b.Token() {
			t.Errorf("readers have the tokens %d and %d", a.Token(), b.Token())
		}
		writer := startAcquire(t.Context(), p[2].Client, "k")
		time.Sleep(3 * ttl) // both keep renewing
		if writer.ended() || !a.Valid() || !b.Valid() {
			t.Fatalf("the writer has acquired: %t; the readers are valid: %t, %t", writer.ended(), a.Valid(), b.Valid())
		}
		mustRelease(t, a)
		if writer.ended() {
			t.Fatal("the writer did not wait for the second reader")
		}
		mustRelease(t, b)
		writer.wait(t)
		if writer.lease.Token() <= b.Token() {
			t.Errorf("the writer has token %d after %d", writer.lease.Token(), b.Token())
		}
		if _, err := p[0].TryAcquire(t.Context(), "k", shared()); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("a reader while the writer holds it: %v", err)
		}
	})
}

// A reader that died delays a writer by no more than its lease, however long others read.
func TestSharedDeadReaderBlocksForOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "dead b w")
		mustAcquire(t, p[0].Client, "k", shared(), lock.WithManualRenewal())
		b := mustAcquire(t, p[1].Client, "k", shared())
		writer := startAcquire(t.Context(), p[2].Client, "k")
		time.Sleep(takeoverAfter + time.Second)
		released := fakeNow()
		mustRelease(t, b)
		wantNear(t, "the writer was granted the lock", writer.wait(t), released, 0)
	})
}

// Each reader is a new client, and cannot know which others have died.
func TestSharedDeadReadersAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "stays")
		stays := mustAcquire(t, p[0].Client, "k", shared())
		for range 20 {
			mustAcquire(t, newTestClient(t, mem, "dies").Client, "k", shared(), lock.WithManualRenewal())
			time.Sleep(ttl / 2)
		}
		if got := strings.Count(record(t, p[0].store), "dies"); got > 4 {
			t.Errorf("the record names %d readers that died", got)
		}
		if !stays.Valid() {
			t.Error("the reader that renews has lost its lease")
		}
	})
}

func TestSharedHeldErrorNamesWaitingWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a w b")
		mustAcquire(t, p[0].Client, "k", shared())
		startAcquire(t.Context(), p[1].Client, "k")
		time.Sleep(time.Second)
		_, err := p[2].TryAcquire(t.Context(), "k", shared())
		const want = `lock "k" is held by "a" with token 1, and "w" waits to write before others may read; without a renewal it is free in 9.09s`
		if !strings.HasPrefix(fmtErr(err), want) {
			t.Errorf("got  %v\nwant %s", err, want)
		}
	})
}

func TestSharedWaitingWriterBlocksNewReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a w b c")
		a := mustAcquire(t, p[0].Client, "k", shared())
		writer := startAcquire(t.Context(), p[1].Client, "k")
		time.Sleep(time.Second)
		reader := startAcquire(t.Context(), p[2].Client, "k", shared())
		if _, err := p[3].TryAcquire(t.Context(), "k", shared()); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("TryAcquire while a writer waits: %v", err)
		}
		time.Sleep(5 * ttl)
		if reader.ended() || writer.ended() {
			t.Fatal("a waiter was granted the lock")
		}
		mustRelease(t, a)
		writer.wait(t)
		if reader.ended() {
			t.Fatal("the reader did not wait for the writer")
		}
		mustRelease(t, writer.lease)
		reader.wait(t)
	})
}

// A writer that dies while it waits must not keep readers out for as long as others read.
func TestSharedDeadWriterBlocksForOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a dead b")
		a := mustAcquire(t, p[0].Client, "k", shared())
		ctx, cancel := context.WithCancel(t.Context())
		writer := startAcquire(ctx, p[1].Client, "k")
		time.Sleep(time.Second)
		p[1].store.always(loseRequest)
		began := fakeNow()
		reader := startAcquire(t.Context(), p[2].Client, "k", shared())
		wantNear(t, "the reader was let in", reader.wait(t), began+takeoverAfter-renewEvery, renewEvery)
		if !a.Valid() {
			t.Error("the first reader lost its lease")
		}
		cancel()
		writer.wait(t)
	})
}

// Clients that only call TryAcquire do not wait for the entry to be dropped.
func TestSharedDeadWriterBlocksTryAcquireForOneTTL(t *testing.T) {
	for name, hold := range map[string]time.Duration{"one stays": 10 * ttl, "all come and go": ttl / 4} {
		run(t, name, func(t *testing.T) {
			p, _ := newTestClients(t, "a dead b")
			leases := []*lock.Lease{mustAcquire(t, p[0].Client, "k", shared()), nil}
			ctx, cancel := context.WithCancel(t.Context())
			writer := startAcquire(ctx, p[1].Client, "k")
			time.Sleep(time.Second)
			p[1].store.always(loseRequest)
			began := fakeNow()
			until := []time.Duration{began + hold, 0}
			for leases[0] == nil || leases[1] == nil {
				if time.Sleep(ttl / 16); fakeNow() > began+3*ttl {
					t.Fatal("two readers never hold the lock together")
				}
				for i, l := range leases {
					if l != nil && fakeNow() >= until[i] {
						mustRelease(t, l)
						leases[i] = nil
					} else if l == nil {
						leases[i], _ = p[2*i].TryAcquire(t.Context(), "k", shared())
						until[i] = fakeNow() + hold
					}
				}
			}
			cancel()
			writer.wait(t)
		})
	}
}

func TestUpgradeIsRefusedOnlyForHeldLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		reader := mustAcquire(t, a.Client, "k", lock.WithMode(lock.Shared))
		ctx := context.WithoutCancel(reader.Context())
		if _, err := a.TryAcquire(ctx, "k"); !errors.Is(err, lock.ErrUpgrade) || !lock.Definite(err) {
			t.Errorf("the same lock: %v", err)
		}
		if _, err := a.Acquire(ctx, "other"); err != nil {
			t.Errorf("another lock: %v", err)
		}
		mustRelease(t, reader)
		if _, err := a.Acquire(ctx, "k"); err != nil {
			t.Errorf("after the release: %v", err)
		}
	})
}

func TestLoadReadersOfOneClientKeepLeases(t *testing.T) {
	t.Parallel()
	wantReadersKeepLeases(t, 100, 1, 60*ms, "watch and current")
}

func TestLoadReadersOfOneClientDoNotConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := lock.Config{Hooks: lock.Hooks{Conflict: func(string) { t.Error("a write lost to another of the same client") }}}
		clients, _ := newLinkedClients(t, 1, allCaps["neither"], 30*ms, cfg)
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

func TestLoadManyReadersKeepLeases(t *testing.T) {
	slowtest.Test(t)
	wantReadersKeepLeases(t, 100, 1, 30*ms, "neither")
	wantReadersKeepLeases(t, 300, 1, 10*ms, "neither")
	for _, kind := range []string{"current", "neither"} {
		wantReadersKeepLeases(t, 300, 300, 10*ms, kind)
	}
}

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

func TestDeadReaderDoesNotBlockReaders(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newStore(memory.New())
		putReaders(t, s.Store, "a")
		if err := newClient(t, s, config("b")).TryDo(t.Context(), "k", hold(0), shared()); err != nil {
			t.Error(err)
		}
		wantNear(t, "granted after", fakeNow(), 0, 0)
	})
}

// missingKeys is a store whose reads are so stale that they find no reader's key.
type missingKeys struct{ lock.Store }

func (s missingKeys) Get(ctx context.Context, key string) (lock.Record, error) {
	if lock.IsAuxiliary(key) {
		return lock.Record{}, lock.ErrNotFound
	}
	return s.Store.Get(ctx, key)
}

func TestSharedStaleReadDoesNotEvictReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRemote()
		reader := mustAcquire(t, newClient(t, s.Store, config("a")), "k", shared())
		writer := newClient(t, missingKeys{s}, config("w"))
		for _, limit := range []time.Duration{0, 3 * ttl} {
			if _, err := writer.Acquire(t.Context(), "k", lock.WithWaitLimit(limit)); !errors.Is(err, lock.ErrHeld) {
				t.Errorf("with a limit of %s: %v", limit, err)
			}
		}
		wantKept(t, reader)
	})
}

// A writer would evict a listed reader whose key does not exist yet.
func TestSharedKeyIsCreatedBeforeItsIDAppears(t *testing.T) {
	eachCrowd(t, "", 1, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		others[0].store.set(func(c call) effect {
			if strings.HasPrefix(c.key, readerKey("")) {
				return loseRequest
			}
			return pass
		})
		reader := startAcquire(t.Context(), others[0].Client, "k", shared())
		time.Sleep(time.Second)
		wantKeys(t, holder.store.Store, "k")
		mustRelease(t, l)
		if time.Sleep(time.Second); reader.ended() {
			t.Error("granted")
		}
		wantFree(t, holder.store.Store, 1)
	})
}

// A writer that has evicted the old id would not look at its key again.
func TestSharedWaiterThatLostItsKeyTakesNewID(t *testing.T) {
	eachCrowd(t, "", 1, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		reader := startAcquire(t.Context(), others[0].Client, "k", shared())
		synctest.Wait()
		old := inspect(t, holder.Client).Queue[0].ID
		if err := holder.store.Remove(t.Context(), readerKey(old)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(ttl)
		mustRelease(t, l)
		reader.wait(t)
		if got := inspect(t, holder.Client).Holders; len(got) != 1 || got[0].ID == old || stored(holder.store.Store, readerKey(old)) != "" {
			t.Errorf("the reader had the id %s, and the holders are %+v", old, got)
		}
	})
}

// It is in the lock's record, but holds nothing.
func TestSharedWaitingWriterIsNotReportedAsHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "reader writer other")
		reader := mustAcquire(t, p[0].Client, "k", shared())
		startAcquire(t.Context(), p[1].Client, "k")
		time.Sleep(time.Second)
		info := inspect(t, p[2].Client)
		if len(info.Holders) != 1 || info.Holders[0].Owner != "reader" || info.Token != reader.Token() || waiters(t, p[2].Client) != "writer" {
			t.Errorf("with the reader: %+v", info)
		}
		_, err := p[2].TryAcquire(t.Context(), "k")
		if held, ok := errors.AsType[*lock.HeldError](err); !ok || held.Owner != "reader" || held.Token != reader.Token() {
			t.Errorf("with the reader: %v", err)
		}
		p[1].store.always(loseRequest)
		mustRelease(t, reader)
		_, err = p[2].TryAcquire(t.Context(), "k")
		if held, ok := errors.AsType[*lock.HeldError](err); !ok || held.Owner != "writer" || !held.Reserved || inspect(t, p[2].Client).Held() {
			t.Errorf("without the reader: %v", err)
		}
	})
}

func TestSharedTryOfWriterDoesNotKeepReadersOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "reader writer")
		mustAcquire(t, p[0].Client, "k", shared())
		before := stored(mem, "k")
		if _, err := p[1].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) || stored(mem, "k") != before {
			t.Errorf("the record is %s: %v", stored(mem, "k"), err)
		}
	})
}

func TestSharedReadersAreEvictedInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 100 * ms
		s := newLink(memory.New(), allCaps["watch"], roundTrip)
		putReaders(t, s.Store, permits(30)...)
		wantNear(t, "the writer waited", once(t, newClient(t, s, config("w"))), takeoverAfter, 8*roundTrip)
		wantKeys(t, s.Store, "k")
	})
}

// A writer renews the record while it waits for a reader, and a reader its key while it waits for a writer.
// A renewal that was canceled at the grant would conflict with the next write, and a slow store leaves no
// time for that.
func TestSharedGrantWaitsForRenewalInFlight(t *testing.T) {
	for i, mode := range modes {
		for at := 2 * ttl; at < 2*ttl+renewEvery; at += renewEvery / 5 {
			run(t, fmt.Sprint(mode, " ", at), func(t *testing.T) {
				s := newLink(memory.New(), allCaps["watch"], ttl*3/10)
				s.steady = true
				first := mustAcquire(t, newClient(t, s.Store, config("first")), "k", lock.WithMode(modes[1-i]))
				time.AfterFunc(at, func() { mustRelease(t, first) })
				l := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), "k", lock.WithMode(mode), lock.WithWaitLimit(5*ttl))
				if l.Token() != first.Token()+1 {
					t.Errorf("token %d: it has started again", l.Token())
				}
				time.Sleep(2 * ttl)
				wantKept(t, l)
			})
		}
	}
}

// The reader that makes the list 16 long drops those that have left.
func TestSharedListOfReadersIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "stays passes")
		stays := mustAcquire(t, p[0].Client, "k", shared())
		for range 50 {
			once(t, p[1].Client, shared())
			synctest.Wait()
			var r struct{ Readers []string }
			if err := json.Unmarshal([]byte(stored(mem, "k")), &r); err != nil || len(r.Readers) > 17 {
				t.Fatalf("%d readers are listed: %v", len(r.Readers), err)
			}
		}
		if err := stays.Renew(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Readers wait for a writer. With Fair, all are in a few round trips after it has left.
func TestSharedReadersEnterTogether(t *testing.T) {
	const roundTrip = 20 * ms
	for kind, notice := range map[string]time.Duration{"watch and current": 0, "current": pollEvery} {
		eachOrder(t, kind, func(t *testing.T, cfg lock.Config) {
			clients, s := newLinkedClients(t, 30, allCaps[kind], roundTrip, cfg)
			l := mustAcquire(t, newClient(t, s.Store, config("writer")), "k")
			var readers []*pendingAcquire
			for _, c := range clients {
				readers = append(readers, startAcquire(t.Context(), c, "k", shared()))
			}
			time.Sleep(2 * time.Second)
			mustRelease(t, l)
			limit := ttl / 2 // each reader must win a race for the record, and pauses at random
			if cfg.Fair {
				limit = notice + 6*roundTrip
			}
			for _, r := range readers {
				wantNear(t, "a reader was granted at", r.wait(t), 2*time.Second, limit)
			}
		})
	}
}

// Readers die in the queue. That must not delay other readers, then or later.
func TestSharedDeadReadersInQueueDelayNoReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		for i, id := range permits(10) {
			put(t, mem, readerKey(id), heldBy(id, 1))
			putTicket(t, mem, i+1, id, lock.Shared)
		}
		for range 3 {
			wantNear(t, "a new process waited", once(t, newFairClient(t, mem, "new").Client, shared()), 0, 0)
			time.Sleep(time.Hour)
		}
	})
}

// No writer knows of the reader after that, so it must not go on renewing its own key.
func TestSharedLeaseEndsIfRecordIsReset(t *testing.T) {
	for record, want := range map[string]lock.LostReason{"": lock.LostReset, freeRecord: lock.LostReset, heldBy("b", 8): lock.LostTaken} {
		eachStore(t, func(t *testing.T, a, _ testClient) {
			tamper(t, a.store, freeRecord)
			l := mustAcquire(t, a.Client, "k", shared())
			if tamper(t, a.store, record); record == "" {
				_ = a.store.Remove(t.Context(), "k")
			}
			time.Sleep(renewEvery)
			if synctest.Wait(); lostReason(context.Cause(l.Context())) != want {
				t.Errorf("%q: %v, want %s", record, context.Cause(l.Context()), want)
			}
		})
	}
}

// A reader that has left stays on the list, and must not pass its token on to one with a FirstToken.
func TestReaderGetsFirstTokenAfterEarlierReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a")
		mustRelease(t, mustAcquire(t, p[0].Client, "k", shared()))
		cfg := config("b")
		cfg.FirstToken = 1000
		if l := mustAcquire(t, newClient(t, mem, cfg), "k", shared()); l.Token() != 1000 {
			t.Errorf("token %d", l.Token())
		}
	})
}

func TestWaitLimitNamesReaderThatStillHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a b")
		readers := map[string]*lock.Lease{"a": mustAcquire(t, p[0].Client, "k", shared()), "b": mustAcquire(t, p[1].Client, "k", shared())}
		var left string // the reader that the writer was first told of
		cfg := config("w")
		cfg.Hooks.Waiting = func(held *lock.HeldError) {
			left = held.Owner
			mustRelease(t, readers[left])
		}
		_, err := newClient(t, mem, cfg).Acquire(t.Context(), "k", lock.WithWaitLimit(3*ttl))
		if held, ok := errors.AsType[*lock.HeldError](err); !ok || held.Owner == left || held.NeedsWallClock {
			t.Errorf("%s has left: %v", left, err)
		}
	})
}

// Now and then a reader drops those that have left from the list. One whose key it cannot read may
// still hold the lock.
func TestReaderWhoseKeyCannotBeReadStaysListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b w")
		mustAcquire(t, p[0].Client, "k", shared())
		key := readerKey(inspect(t, p[0].Client).Holders[0].ID)
		refused := new(atomic.Bool)
		p[1].store.set(func(c call) effect {
			if c.key != key {
				return pass
			}
			refused.Store(true)
			return refuse
		})
		for !refused.Load() {
			mustRelease(t, mustAcquire(t, p[1].Client, "k", shared()))
			synctest.Wait()
		}
		if _, err := p[2].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("a writer while a reads: %v", err)
		}
	})
}

// Writers that give up soon take turns in the record, and none of them lives to see the reader expire.
// The waiter writes only once, to the key that has expired, or its writes could make theirs conflict.
func TestWaiterEvictsDeadReaderWithoutTheRecord(t *testing.T) {
	for name, writerIsFirst := range map[string]bool{"alone": false, "after a writer": true} {
		run(t, name, func(t *testing.T) {
			p, mem := newTestClients(t, "dead waiter")
			mustAcquire(t, p[0].Client, "k", shared(), lock.WithManualRenewal())
			id := inspect(t, p[0].Client).Holders[0].ID
			key := readerKey(id)
			wantHeld(t, p[1].Client)
			var writes []string
			p[1].store.set(func(c call) effect {
				if c.op != "cas" && c.op != "delete" {
					return pass
				}
				writes = append(writes, c.op+" "+c.key)
				if r, err := mem.Get(t.Context(), key); err == nil && writerIsFirst {
					_ = mem.Delete(t.Context(), key, r.Revision) // wantKeys would notice a failure
				}
				return pass
			})
			const record = `{"v":3,"beat":%[1]d,"token":%[1]d,"holder":{"id":"w%[1]d","ttl_ms":9000},"readers":[%[2]q,"left"],"read_token":1}`
			for token := 2; fakeNow() < 2*ttl; token++ {
				put(t, mem, "k", fmt.Sprintf(record, token, id))
				if token == 2 {
					startAcquire(t.Context(), p[1].Client, "k")
				}
				time.Sleep(time.Second)
			}
			p[1].store.set(nil)
			if !slices.Equal(writes, []string{"cas " + key}) {
				t.Errorf("the waiter sent %q, want one write of %s", writes, key)
			}
			if writerIsFirst {
				wantKeys(t, mem, "k")
			} else if got := stored(mem, key); got == "" || strings.Contains(got, "holder") {
				t.Errorf("the reader's key is %q, want a record without a holder", got)
			}
		})
	}
}

// A key that the record does not list keeps nobody out, so the error need not wait for its deletion.
func TestReaderThatWasNeverListedFailsDefinitely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "writer reader")
		mustAcquire(t, p[0].Client, "k")
		p[1].store.always(loseRequest, "delete")
		_, err := p[1].Acquire(t.Context(), "k", shared(), lock.WithWaitLimit(time.Second))
		if held, ok := errors.AsType[*lock.HeldError](err); !ok || held.Owner != "writer" {
			t.Errorf("got %v, want a *HeldError that names the writer", err)
		}
		p[1].store.set(nil)
	})
}

// With Fair, another reader may have listed it.
func TestReaderWithTicketFailsIndefinitelyUntilItsKeyIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "writer")
		mustAcquire(t, p[0].Client, "k")
		reader := newFairClient(t, mem, "reader")
		reader.store.always(loseRequest, "delete")
		_, err := reader.Acquire(t.Context(), "k", shared(), lock.WithWaitLimit(time.Second))
		if errors.Is(err, lock.ErrHeld) || !errors.Is(err, lock.ErrWaitLimit) || strings.Count(fmtErr(err), "wait limit") != 1 {
			t.Errorf("got %v, want one mention of the wait limit, and no ErrHeld", err)
		}
		reader.store.set(nil)
	})
}

// The write that lists the reader is applied, but never answered.
func TestReaderThatMayBeListedReportsItsUndeletedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "reader")
		p[0].store.set(func(c call) effect {
			switch {
			case c.op == "cas" && c.key == "k":
				return loseReply
			case c.op == "delete":
				return loseRequest
			}
			return pass
		})
		_, err := p[0].Acquire(within(t, time.Second), "k", shared())
		if lock.Definite(err) || !strings.Contains(fmtErr(err), "may still name this client") {
			t.Errorf("got %v, want an error that says that the record may name the reader", err)
		}
		p[0].store.set(nil)
	})
}
