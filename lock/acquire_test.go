package lock_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestAcquireUncontendedIsOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		wantCalls(t, a.store, "first acquire", "cas")
		mustRelease(t, l)
		wantCalls(t, a.store, "release", "cas")
		again := mustAcquire(t, a.Client, "k")
		wantCalls(t, a.store, "second acquire", "cas")
		if again.Token() != l.Token()+1 || !again.Valid() || again.Name() != "k" {
			t.Errorf("token %d after %d, valid %t", again.Token(), l.Token(), again.Valid())
		}
	})
}

func TestAcquireReadsFirstIfConflictsOmitRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		b := newStore(a.store.Store)
		b.caps = lock.Capabilities{}
		blind := newClient(t, b, config("b"))
		mustRelease(t, mustAcquire(t, blind, "k"))
		wantCalls(t, b, "first", "get", "cas", "cas")
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		mustRelease(t, mustAcquire(t, blind, "k"))
		wantCalls(t, b, "with a view out of date", "cas", "get", "cas", "cas")
	})
}

func TestAcquireOfExistingRecordIsTwoRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		mustRelease(t, mustAcquire(t, b.Client, "k"))
		wantCalls(t, b.store, "acquire and release", "cas", "cas", "cas")
	})
}

func TestAcquireReturnsCancelCause(t *testing.T) {
	for name, caps := range allCaps {
		for _, silent := range []bool{false, true} {
			run(t, name, func(t *testing.T) {
				a := newTestClient(t, memory.New(), "a")
				s := newStore(a.store.Store)
				s.caps = caps
				b := newClient(t, s, config("b"))
				mustAcquire(t, a.Client, "k")
				if silent {
					s.always(loseRequest)
				}
				why := errors.New("why")
				ctx, cancel := context.WithCancelCause(t.Context())
				pending := startAcquire(ctx, b, "k")
				time.Sleep(time.Second)
				cancel(why)
				wantNear(t, "ended at", pending.wait(t), fakeNow(), 0)
				if !errors.Is(pending.err, why) || errors.Is(pending.err, lock.ErrHeld) {
					t.Errorf("got %v", pending.err)
				}
				if _, err := b.Acquire(ctx, "k"); !errors.Is(err, why) {
					t.Errorf("with an ended context: %v", err)
				}
			})
		}
	}
}

func TestAcquireFailsOnRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.always(refuse)
		if _, err := a.Acquire(t.Context(), "k"); !errors.Is(err, lock.ErrRefused) || fmtErr(err) != `acquire lock "k": refused` {
			t.Error(err)
		}
		for _, f := range []func() error{
			func() error { _, err := a.Acquire(t.Context(), ""); return err },
			func() error { _, err := a.TryAcquire(t.Context(), ""); return err },
			func() error { _, err := a.Inspect(t.Context(), ""); return err },
			func() error { return a.Do(t.Context(), "", nil) },
		} {
			if err := f(); !errors.Is(err, lock.ErrRefused) || fmtErr(err) != "lock name is empty: refused" {
				t.Errorf("empty name: %v", err)
			}
		}
	})
}

func TestAcquireRetriesUnavailableStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.always(unavailable)
		pending := startAcquire(t.Context(), a.Client, "k")
		time.Sleep(time.Minute)
		if pending.ended() {
			t.Fatal(pending.err)
		}
		if n := len(a.store.takeCalls()); n < 40 || n > 120 {
			t.Errorf("%d requests in a minute, want about one each 900 ms", n)
		}
		began := fakeNow()
		if _, err := a.TryAcquire(t.Context(), "k"); err == nil || errors.Is(err, lock.ErrHeld) {
			t.Error(err)
		}
		wantNear(t, "a try gave up after", fakeNow()-began, 0, time.Second)
		a.store.set(nil)
		pending.wait(t)
		if pending.err != nil {
			t.Fatal(pending.err)
		}
	})
}

func TestAcquireLeavesForeignRecordUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		rev, err := a.store.Put(t.Context(), "k", []byte("mine"))
		if err != nil {
			t.Fatal(err)
		}
		_, acquireErr := a.Acquire(t.Context(), "k")
		_, inspectErr := a.Inspect(t.Context(), "k")
		for _, err := range []error{acquireErr, inspectErr} {
			var format *lock.FormatError
			if !errors.As(err, &format) || format.Name != "k" || !errors.Is(err, lock.ErrRefused) ||
				!strings.Contains(err.Error(), `the record of lock "k" is not a lock record of format 1: not JSON`) {
				t.Errorf("got %v", err)
			}
		}
		if rec, err := a.store.Store.Get(t.Context(), "k"); err != nil || rec.Revision != rev {
			t.Errorf("the record is now %s, %v", rec.Value, err)
		}
	})
}

func TestAcquireRetriesIfReplyComesAfterExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		cfg := config("a")
		cfg.TTL, cfg.RequestTimeout = time.Second, time.Second
		c := newClient(t, s, cfg)
		s.once(slow, "cas") // one second, of which the lease is 0.99
		l := mustAcquire(t, c, "k", lock.WithManualRenewal())
		if !l.Valid() {
			t.Error("granted a lease that is over")
		}
		wantCalls(t, s, "granted by the second write", "cas", "cas")
	})
}

// clonedRuntime draws the same random numbers as its clone until the two diverge.
type clonedRuntime struct {
	fakeRuntime
	drawn    *atomic.Uint64
	diverged *atomic.Bool
	name     string
}

func (r clonedRuntime) Uint64() uint64 {
	h := fnv.New64a()
	_ = binary.Write(h, binary.BigEndian, r.drawn.Add(1))
	if r.diverged.Load() {
		_, _ = h.Write([]byte(r.name))
	}
	return h.Sum64()
}

// A process is cloned while it waits for the lock. From then on each clone draws
// its own random numbers.
func TestAcquireByClonesUsesDistinctIDs(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			mem := memory.New()
			a := newTestClient(t, mem, "a")
			diverged := &atomic.Bool{}
			var stores [2]*testStore
			var clients [2]*lock.Client
			for i, name := range []string{"original", "clone"} {
				stores[i] = newStore(mem)
				stores[i].caps = caps
				clients[i] = newClientOn(t, stores[i], clonedRuntime{drawn: &atomic.Uint64{}, diverged: diverged, name: name}, config("b"))
			}
			l := mustAcquire(t, a.Client, "k")
			var pending [2]*pendingAcquire
			for i, c := range clients {
				pending[i] = startAcquire(t.Context(), c, "k")
			}
			time.Sleep(time.Second)
			diverged.Store(true)
			for _, s := range stores { // both writes are sent before one is applied
				s.always(slow, "cas")
			}
			mustRelease(t, l)
			time.Sleep(ttl)
			if pending[0].ended() && pending[1].ended() {
				t.Errorf("both were granted the lock, with tokens %d and %d", pending[0].lease.Token(), pending[1].lease.Token())
				return
			}
			first, second := 0, 1
			if pending[1].ended() {
				first, second = 1, 0
			}
			pending[first].wait(t)
			if err := pending[first].lease.Release(context.Background()); err != nil {
				t.Error(err)
			}
			pending[second].wait(t)
			if pending[second].err != nil || pending[second].lease.Token() <= pending[first].lease.Token() {
				t.Errorf("then: %v", pending[second].err)
			}
		})
	}
}

// Two alternating clients each learn that the record changes, and stop sending a
// write that must conflict.
func TestAcquireReadsFirstAfterRecordChanged(t *testing.T) {
	for name, caps := range allCaps {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			stores := [2]*testStore{newStore(mem), newStore(mem)}
			var clients [2]*lock.Client
			for i := range clients {
				stores[i].caps = caps
				clients[i] = newClient(t, stores[i], config(fmt.Sprint(i)))
			}
			for turn := range 8 {
				who := turn % 2
				time.Sleep(time.Minute) // so that the lock does not count as contended
				stores[who].takeCalls()
				l := mustAcquire(t, clients[who], "k", lock.WithManualRenewal())
				if calls := stores[who].takeCalls(); turn >= 4 && !slices.Equal(calls, []string{"get", "cas"}) {
					t.Errorf("%s, turn %d: %v", name, turn, calls)
				}
				mustRelease(t, l)
			}
			time.Sleep(time.Minute)
			for turn := range 3 {
				stores[1].takeCalls()
				l := mustAcquire(t, clients[1], "k", lock.WithManualRenewal())
				if calls := stores[1].takeCalls(); turn == 2 && !slices.Equal(calls, []string{"cas"}) {
					t.Errorf("%s, alone: %v", name, calls)
				}
				mustRelease(t, l)
			}
		})
	}
}

func TestAcquireResendsThrottledWriteWithoutRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.once(unavailable, "cas")
		mustAcquire(t, a.Client, "k")
		wantCalls(t, a.store, "an acquire that was throttled", "cas", "cas")
	})
}

// A conflict without the current record does not tell whether the lease is gone.
type bareConflictStore struct{ *testStore }

func (s bareConflictStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	rev, err := s.testStore.CompareAndSwap(ctx, key, old, value)
	if errors.Is(err, lock.ErrConflict) {
		err = &lock.ConflictError{}
	}
	return rev, err
}

func TestAcquireReadsAfterConflictWithoutRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		holder := newTestClient(t, mem, "holder")
		mustAcquire(t, holder.Client, "k")
		s := newStore(mem)
		c := newClient(t, bareConflictStore{s}, config("a"))
		var held *lock.HeldError
		if _, err := c.TryAcquire(t.Context(), "k"); !errors.As(err, &held) || held.Owner != "holder" {
			t.Error(err)
		}
		wantCalls(t, s, "a try", "cas", "get")
	})
}

func TestTryAcquireNamesHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "alice"), newTestClient(t, mem, "bob")
		l := mustAcquire(t, a.Client, "k")
		time.Sleep(time.Second)
		if _, err := b.TryAcquire(t.Context(), "k"); err == nil {
			t.Fatal("got a held lock")
		}
		time.Sleep(time.Second)
		_, err := b.TryAcquire(t.Context(), "k")
		var held *lock.HeldError
		if !errors.As(err, &held) || !errors.Is(err, lock.ErrHeld) || errors.Is(err, lock.ErrWaitLimit) {
			t.Fatal(err)
		}
		want := lock.HeldError{Name: "k", Owner: "alice", Token: l.Token(), TTL: ttl, FreeIn: takeoverAfter - time.Second}
		if *held != want {
			t.Errorf("got %+v, want %+v", *held, want)
		}
		if text := `lock "k" is held by "alice" with token 1; without a renewal it is free in 8.09s`; err.Error() != text {
			t.Errorf("got %q, want %q", err, text)
		}
	})
}

func TestTryAcquireBoundsRetries(t *testing.T) {
	for e, want := range map[effect]int{unavailable: 4, breakRequest: 3} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			a.store.always(e)
			_, err := a.TryAcquire(t.Context(), "k")
			if err == nil || errors.Is(err, lock.ErrHeld) {
				t.Error(err)
			}
			// Four of TryAcquire, and perhaps the first read of the rollback.
			if calls := a.store.takeCalls(); len(calls) < want || len(calls) > 5 {
				t.Errorf("effect %d: %v", e, calls)
			}
		})
	}
}

func TestTryAcquireFailsAfterFourFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		s.caps.ConflictReturnsCurrent = false
		s.always(unavailable, "cas")
		if _, err := newClient(t, s, config("a")).TryAcquire(t.Context(), "k"); err == nil {
			t.Error("it was granted")
		}
		// A read of the rollback may follow: a throttled write may have a duplicate.
		if got := s.takeCalls(); len(got) < 5 || !slices.Equal(got[:5], []string{"get", "cas", "cas", "cas", "cas"}) {
			t.Errorf("requests %v", got)
		}
	})
}

// The store serves reads, but writes get no reply: every read succeeds and none
// resolves the write.
func TestTryAcquireFailsIfOnlyReadsWork(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			s := newStore(memory.New())
			s.caps = caps
			c := newClient(t, s, config("a"))
			s.always(breakRequest, "cas")
			began := fakeNow()
			if _, err := c.TryAcquire(t.Context(), "k"); !errors.Is(err, errBroken) {
				t.Errorf("error %v, want the store's", err)
			}
			if took := fakeNow() - began; took > 2*time.Second {
				t.Errorf("a try took %s", took)
			}
		})
	}
}
