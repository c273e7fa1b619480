package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestListHidesKeysOfQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		mustAcquire(t, a.Client, "k")
		for _, key := range []string{putTicket(t, a.store.Store, 1, "x", lock.Shared), readerKey("x"), "lockproof-readers/only%2Freader/x"} {
			put(t, a.store.Store, key, freeRecord)
			if _, err := a.TryAcquire(t.Context(), key); !errors.Is(err, lock.ErrRefused) {
				t.Errorf("acquire %q: %v", key, err)
			}
		}
		if names, err := a.List(t.Context(), ""); err != nil || !slices.Equal(names, []string{"k", "only/reader"}) {
			t.Errorf("listed %q, %v", names, err)
		}
		if names, err := a.List(t.Context(), "only/"); err != nil || !slices.Equal(names, []string{"only/reader"}) {
			t.Errorf("with a prefix, listed %q, %v", names, err)
		}
	})
}

func TestInspectShowsWhenHolderRenewed(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		began := time.Now()
		mustAcquire(t, a.Client, "k")
		time.Sleep(renewEvery + time.Second)
		if got := inspect(t, b.Client).Holders[0].Renewed; !got.Equal(began.Add(renewEvery)) {
			t.Errorf("renewed %s after the grant, want %s", got.Sub(began), renewEvery)
		}
	})
}

func TestPruneDeletesOnlyRecordsBelowFirstToken(t *testing.T) {
	for record, want := range map[string]bool{
		`{"v":3,"token":7}`:                        true,
		`{"v":3,"token":8}`:                        false,
		`{"v":3,"token":7,"data":"AQI="}`:          false,
		`{"v":3,"token":7,"attributes":{"a":"b"}}`: false,
		heldBy("x", 7):                             false,
	} {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			put(t, mem, "k", record)
			putTicket(t, mem, 1, "dead", lock.Exclusive)
			onReset := func(err *lock.ResetError) { t.Error(err) }
			c := newClient(t, mem, lock.Config{FirstToken: 8, Hooks: lock.Hooks{Reset: onReset}})
			if pruned, err := c.Prune(t.Context(), "k"); err != nil || pruned != want {
				t.Fatalf("%s: pruned %t, %v", record, pruned, err)
			}
			if !want {
				wantKeys(t, mem, "k")
				return
			}
			wantKeys(t, mem)
			if pruned, err := c.Prune(t.Context(), "k"); err != nil || pruned {
				t.Errorf("without a record: pruned %t, %v", pruned, err)
			}
			if token := mustAcquire(t, c, "k").Token(); token != 8 {
				t.Errorf("token %d after 7", token)
			}
		})
	}
}

func TestPruneSparesLockThatIsTakenMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		tamper(t, s, freeRecord)
		s.set(func(c call) effect {
			if c.op == "delete" {
				tamper(t, s, heldBy("x", 8))
			}
			return pass
		})
		if pruned, err := newClient(t, s, lock.Config{FirstToken: 8}).Prune(t.Context(), "k"); pruned || err != nil {
			t.Errorf("pruned %t, %v", pruned, err)
		}
		wantKeys(t, s.Store, "k")
	})
}

func TestInspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		if info, err := b.Inspect(t.Context(), "k"); err != nil || info.Held() || info.Token != 0 || info.Revision != "" {
			t.Errorf("never granted: %+v, %v", info, err)
		}
		l := mustAcquire(t, a.Client, "k")
		time.Sleep(renewEvery + time.Second)
		info, err := b.Inspect(t.Context(), "k")
		if err != nil || !info.Held() || len(info.Holders) != 1 || info.Mode != lock.Exclusive || info.Token != l.Token() {
			t.Fatalf("held: %+v, %v", info, err)
		}
		if h := info.Holders[0]; h.Owner != "a" || h.TTL != ttl || h.Seq != 2 || h.ID == "" {
			t.Errorf("holder %+v", h)
		}
		mustRelease(t, l)
		if info, err := b.Inspect(t.Context(), "k"); err != nil || info.Held() || info.Mode != "" || info.Token != l.Token() {
			t.Errorf("released: %+v, %v", info, err)
		}
		b.store.always(unavailable)
		if _, err := b.Inspect(t.Context(), "k"); !errors.Is(err, lock.ErrUnreachable) {
			t.Error(err)
		}
	})
}

func TestInspectReturnsAllFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newFairClient(t, memory.New(), "a")
		mem := a.store.Store
		tamper(t, a.store, `{"v":3,"beat":8,"token":7,"holder":{"id":"w-1","owner":"w","ttl_ms":7000},`+
			`"readers":["left","x-1","y-2"],"read_token":5,"data":"AQI=","attributes":{"one":"1","two":"2"}}`)
		put(t, mem, readerKey("x-1"), `{"v":3,"beat":3,"token":1,"holder":{"id":"x-1","owner":"x","ttl_ms":9000}}`)
		put(t, mem, readerKey("y-2"), `{"v":3,"beat":4,"token":1,"holder":{"id":"y-2","owner":"y","ttl_ms":8000,"renewed_ms":1700000000123}}`)
		putTicket(t, mem, 1, "x-1", lock.Shared) // these two are in the record already
		putTicket(t, mem, 2, "w-1", lock.Exclusive)
		putTicket(t, mem, 10, "r", lock.Shared)
		rec, err := a.store.Store.Get(t.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		got, err := a.Inspect(t.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		want := lock.Info{
			Name: "k", Token: 5, Mode: lock.Shared, Revision: rec.Revision, Data: []byte{1, 2},
			Attributes: map[string]string{"one": "1", "two": "2"},
			Queue: []lock.WaiterInfo{
				{ID: "w-1", Owner: "w", TTL: 7 * time.Second, Seq: 8, Mode: lock.Exclusive},
				{ID: "r", Owner: "r", TTL: ttl, Renewed: time.Now(), Mode: lock.Shared},
			},
			Holders: []lock.HolderInfo{
				{ID: "x-1", Owner: "x", TTL: ttl, Seq: 3},
				{ID: "y-2", Owner: "y", TTL: 8 * time.Second, Seq: 4, Renewed: time.UnixMilli(1700000000123)},
			},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
		none, err := a.Inspect(t.Context(), "never granted")
		if err != nil || none.Attributes == nil || none.Held() {
			t.Errorf("got %+v, %v", none, err)
		}
		none.Attributes["mine"] = "to write to"
	})
}

func TestList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newTestClient(t, mem, "a")
		mustAcquire(t, a.Client, "k2")
		mustAcquire(t, a.Client, "k1")
		if names, err := a.List(t.Context(), ""); err != nil || !slices.Equal(names, []string{"k1", "k2"}) {
			t.Errorf("%q, %v", names, err)
		}
		silent := struct{ lock.Store }{mem}
		if names, err := newClient(t, silent, config("b")).List(t.Context(), ""); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("of a store that cannot list its keys: %q, %v", names, err)
		}
	})
}

func TestListReturnsStoreError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c, err := lock.New(memory.New(), config("a"))
	if err != nil {
		t.Fatal(err)
	}
	if names, err := c.List(ctx, ""); err == nil {
		t.Errorf("with a context that has ended the locks are %q", names)
	}
}

func TestForceRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a operator b")
		l := mustAcquire(t, p[0].Client, "k")
		next := startAcquire(t.Context(), p[2].Client, "k")
		synctest.Wait()
		if err := p[1].ForceRelease(t.Context(), inspect(t, p[1].Client)); err != nil {
			t.Fatal(err)
		}
		if !next.ended() || next.lease.Token() != l.Token()+1 {
			t.Error("the lock was not handed to the waiter")
		}
		time.Sleep(renewEvery + time.Second)
		if why := lostReason(context.Cause(l.Context())); why != lock.LostTaken {
			t.Errorf("the old holder's context: %s", why)
		}
	})
}

// With WithDeleteOnRelease the next grant has the same token.
func TestForceReleaseSparesLaterGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a operator")
		l := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease())
		seen := inspect(t, p[1].Client)
		mustRelease(t, l)
		if err := p[1].ForceRelease(t.Context(), seen); err != nil {
			t.Errorf("a free lock: %v", err)
		}
		next := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease())
		if err := p[1].ForceRelease(t.Context(), seen); !errors.Is(err, lock.ErrConflict) {
			t.Errorf("another grant: %v", err)
		}
		if err := next.Renew(t.Context()); err != nil || next.Token() != seen.Token {
			t.Errorf("token %d after %d: %v", next.Token(), seen.Token, err)
		}
	})
}

func TestForceReleaseAfterTakeoverIsConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b operator")
		mustAcquire(t, p[0].Client, "k", lock.WithManualRenewal())
		seen := inspect(t, p[2].Client)
		next := mustAcquire(t, p[1].Client, "k")
		if err := p[2].ForceRelease(t.Context(), seen); !errors.Is(err, lock.ErrConflict) || next.Renew(t.Context()) != nil {
			t.Errorf("got %v", err)
		}
	})
}

func TestForceReleaseRemovesWriterOnlyWhileItWaits(t *testing.T) {
	for _, dies := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			p, _ := newTestClients(t, "reader writer operator")
			reader := mustAcquire(t, p[0].Client, "k", shared())
			writer := startAcquire(t.Context(), p[1].Client, "k")
			synctest.Wait()
			p[1].store.always(loseRequest)
			mustRelease(t, reader)
			seen := inspect(t, p[2].Client)
			if !dies {
				p[1].store.set(nil)
				writer.wait(t)
			}
			err := p[2].ForceRelease(t.Context(), seen)
			_, tryErr := p[0].TryAcquire(t.Context(), "k")
			if dies && (err != nil || tryErr != nil) || !dies && (!errors.Is(err, lock.ErrConflict) || !errors.Is(tryErr, lock.ErrHeld)) {
				t.Errorf("the writer dies: %t; ForceRelease: %v; a try: %v", dies, err, tryErr)
			}
			p[1].store.set(nil)
		})
	}
}

func TestForceReleaseInDoubtErrorIsNotDefinite(t *testing.T) {
	for _, e := range []effect{breakReply, retried} {
		synctest.Test(t, func(t *testing.T) {
			p, _ := newTestClients(t, "a operator")
			mustAcquire(t, p[0].Client, "k")
			seen := inspect(t, p[1].Client)
			p[1].store.caps.ConflictReturnsCurrent = false
			p[1].store.set(func(c call) effect { return map[string]effect{"cas": e, "get": unavailable}[c.op] })
			if err := p[1].ForceRelease(t.Context(), seen); err == nil || lock.Definite(err) {
				t.Errorf("effect %d: the lock was freed, and the error is %v", e, err)
			}
		})
	}
}

func TestForceReleaseRemovesReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a operator")
		renews, releases := mustAcquire(t, p[0].Client, "k", shared()), mustAcquire(t, p[0].Client, "k", shared())
		if err := p[1].ForceRelease(t.Context(), inspect(t, p[1].Client)); err != nil {
			t.Fatal(err)
		}
		if err := releases.Release(t.Context()); !errors.Is(err, lock.ErrLost) {
			t.Errorf("a release: %v", err)
		}
		wantFreeWithin(t, mem, 0)
		if time.Sleep(renewEvery + ms); renews.Valid() {
			t.Error("a reader has not noticed at its renewal")
		}
		wantKeys(t, mem, "k")
	})
}

// One of the dead waiters is a reader that was never listed, so no writer would remove its key.
func TestPruneRemovesWhatCrashesLeave(t *testing.T) {
	for _, canScan := range []bool{true, false} {
		run(t, fmt.Sprint("can scan: ", canScan), func(t *testing.T) {
			mem := memory.New()
			holder := newFairClient(t, mem, "holder")
			l := mustAcquire(t, holder.Client, "k")
			live := startAcquire(t.Context(), newFairClient(t, mem, "live").Client, "k", shared())
			synctest.Wait()
			before, _ := mem.List(t.Context(), "")
			dead := newFairClient(t, mem, "dead")
			for _, mode := range modes {
				startAcquire(t.Context(), dead.Client, "k", lock.WithMode(mode))
				synctest.Wait()
			}
			dead.store.always(loseRequest)
			if got := waiters(t, holder.Client); got != "live dead dead" {
				t.Fatalf("the queue is %q", got)
			}
			var store lock.Store = mem
			if !canScan {
				store = unscannable{mem}
			}
			if deleted, err := newClient(t, store, config("operator")).Prune(t.Context(), "k"); deleted || err != nil {
				t.Errorf("deleted the record: %t, %v", deleted, err)
			}
			wantNear(t, "Prune took", fakeNow(), takeoverAfter, 0)
			wantKeys(t, mem, slices.Sorted(slices.Values(before))...)
			mustRelease(t, l)
			wantNear(t, "the live waiter was granted", live.wait(t), takeoverAfter, 0)
		})
	}
}

func TestPruneKeepsRecordOfLiveReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a")
		l := mustAcquire(t, p[0].Client, "k", shared())
		operator := newClient(t, mem, lock.Config{FirstToken: 8})
		if deleted, err := operator.Prune(t.Context(), "k"); deleted || err != nil {
			t.Errorf("with the reader: %t, %v", deleted, err)
		}
		mustRelease(t, l)
		if deleted, err := operator.Prune(t.Context(), "k"); !deleted || err != nil {
			t.Errorf("without the reader: %t, %v", deleted, err)
		}
		wantKeys(t, mem)
	})
}
