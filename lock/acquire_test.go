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
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestAcquireUncontendedIsOneRoundTrip(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		a := newParty(t, memory.New(), "a")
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
	inBubble(t, func(t *testing.T) {
		a := newParty(t, memory.New(), "a")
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
	inBubble(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newParty(t, mem, "a"), newParty(t, mem, "b")
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		mustRelease(t, mustAcquire(t, b.Client, "k"))
		wantCalls(t, b.store, "acquire and release", "cas", "cas", "cas")
	})
}

func TestAcquireReturnsCancelCause(t *testing.T) {
	for name, caps := range allCaps {
		for _, silent := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					a := newParty(t, memory.New(), "a")
					s := newStore(a.store.Store)
					s.caps = caps
					b := newClient(t, s, config("b"))
					mustAcquire(t, a.Client, "k")
					if silent {
						s.always(loseRequest)
					}
					why := errors.New("why")
					ctx, cancel := context.WithCancelCause(t.Context())
					under := acquire(ctx, b, "k")
					time.Sleep(time.Second)
					cancel(why)
					wantNear(t, "ended at", under.wait(t), fakeNow(), 0)
					if !errors.Is(under.err, why) || errors.Is(under.err, lock.ErrHeld) {
						t.Errorf("got %v", under.err)
					}
					if _, err := b.Acquire(ctx, "k"); !errors.Is(err, why) {
						t.Errorf("with an ended context: %v", err)
					}
				})
			})
		}
	}
}

func TestAcquireFailsOnRefusal(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		a := newParty(t, memory.New(), "a")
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
	inBubble(t, func(t *testing.T) {
		a := newParty(t, memory.New(), "a")
		a.store.always(unavailable)
		under := acquire(t.Context(), a.Client, "k")
		time.Sleep(time.Minute)
		if under.ended() {
			t.Fatal(under.err)
		}
		if n := len(a.store.taken()); n < 40 || n > 120 {
			t.Errorf("%d requests in a minute, want about one each 900 ms", n)
		}
		began := fakeNow()
		if _, err := a.TryAcquire(t.Context(), "k"); err == nil || errors.Is(err, lock.ErrHeld) {
			t.Error(err)
		}
		wantNear(t, "a try gave up after", fakeNow()-began, 0, time.Second)
		a.store.set(nil)
		under.wait(t)
		if under.err != nil {
			t.Fatal(under.err)
		}
	})
}

func TestAcquireLeavesForeignRecordUnchanged(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		a := newParty(t, memory.New(), "a")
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
	inBubble(t, func(t *testing.T) {
		s := newStore(memory.New())
		cfg := config("a")
		cfg.TTL, cfg.RequestTimeout = time.Second, time.Second
		c := newClient(t, s, cfg)
		s.once(slow, "cas") // one second, of which the lease is 0.99
		l := mustAcquire(t, c, "k", lock.ManualRenewal())
		if !l.Valid() {
			t.Error("granted a lease that is over")
		}
		wantCalls(t, s, "granted by the second write", "cas", "cas")
	})
}

// clonedRuntime draws the same random numbers as its clone until the two diverge.
type clonedRuntime struct {
	fakeRuntime
	drawn  *atomic.Uint64
	parted *atomic.Bool
	name   string
}

func (r clonedRuntime) Uint64() uint64 {
	h := fnv.New64a()
	_ = binary.Write(h, binary.BigEndian, r.drawn.Add(1))
	if r.parted.Load() {
		_, _ = h.Write([]byte(r.name))
	}
	return h.Sum64()
}

// A process is cloned while it waits for the lock. From then on each clone draws
// its own random numbers.
func TestAcquireByClonesUsesDistinctIDs(t *testing.T) {
	for name, caps := range allCaps {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				mem := memory.New()
				a := newParty(t, mem, "a")
				parted := &atomic.Bool{}
				var stores [2]*testStore
				var clients [2]*lock.Client
				for i, name := range []string{"original", "clone"} {
					stores[i] = newStore(mem)
					stores[i].caps = caps
					clients[i] = newClientOn(t, stores[i], clonedRuntime{drawn: &atomic.Uint64{}, parted: parted, name: name}, config("b"))
				}
				l := mustAcquire(t, a.Client, "k")
				var under [2]*acquiring
				for i, c := range clients {
					under[i] = acquire(t.Context(), c, "k")
				}
				time.Sleep(time.Second)
				parted.Store(true)
				for _, s := range stores { // both writes are sent before one is applied
					s.always(slow, "cas")
				}
				mustRelease(t, l)
				time.Sleep(ttl)
				if under[0].ended() && under[1].ended() {
					t.Errorf("both were granted the lock, with tokens %d and %d", under[0].lease.Token(), under[1].lease.Token())
					return
				}
				first, second := 0, 1
				if under[1].ended() {
					first, second = 1, 0
				}
				under[first].wait(t)
				if err := under[first].lease.Release(context.Background()); err != nil {
					t.Error(err)
				}
				under[second].wait(t)
				if under[second].err != nil || under[second].lease.Token() <= under[first].lease.Token() {
					t.Errorf("then: %v", under[second].err)
				}
			})
		})
	}
}

// Two clients that take turns both learn that the other has been there, and no longer send a write that must fail.
func TestAcquireReadsFirstAfterRecordChanged(t *testing.T) {
	for name, caps := range allCaps {
		inBubble(t, func(t *testing.T) {
			mem := memory.New()
			stores := [2]*testStore{newStore(mem), newStore(mem)}
			var clients [2]*lock.Client
			for i := range clients {
				stores[i].caps = caps
				clients[i] = newClient(t, stores[i], config(fmt.Sprint(i)))
			}
			for turn := range 8 {
				who := turn % 2
				time.Sleep(time.Minute) // nobody has waited lately
				stores[who].taken()
				l := mustAcquire(t, clients[who], "k", lock.ManualRenewal())
				if calls := stores[who].taken(); turn >= 4 && !slices.Equal(calls, []string{"get", "cas"}) {
					t.Errorf("%s, turn %d: %v", name, turn, calls)
				}
				mustRelease(t, l)
			}
			time.Sleep(time.Minute)
			for turn := range 3 {
				stores[1].taken()
				l := mustAcquire(t, clients[1], "k", lock.ManualRenewal())
				if calls := stores[1].taken(); turn == 2 && !slices.Equal(calls, []string{"cas"}) {
					t.Errorf("%s, alone: %v", name, calls)
				}
				mustRelease(t, l)
			}
		})
	}
}

func TestAcquireResendsThrottledWriteWithoutRead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		a := newParty(t, memory.New(), "a")
		a.store.once(unavailable, "cas")
		mustAcquire(t, a.Client, "k")
		wantCalls(t, a.store, "an acquire that was throttled", "cas", "cas")
	})
}

// A conflict without the current record does not tell whether the lease is gone.
type speechlessStore struct{ *testStore }

func (s speechlessStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	rev, err := s.testStore.CompareAndSwap(ctx, key, old, value)
	if errors.Is(err, lock.ErrConflict) {
		err = &lock.ConflictError{}
	}
	return rev, err
}

func TestAcquireReadsAfterConflictWithoutRecord(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		mem := memory.New()
		holder := newParty(t, mem, "holder")
		mustAcquire(t, holder.Client, "k")
		s := newStore(mem)
		c := newClient(t, speechlessStore{s}, config("a"))
		var held *lock.HeldError
		if _, err := c.TryAcquire(t.Context(), "k"); !errors.As(err, &held) || held.Owner != "holder" {
			t.Error(err)
		}
		wantCalls(t, s, "a try", "cas", "get")
	})
}

func TestTryAcquireNamesHolder(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newParty(t, mem, "alice"), newParty(t, mem, "bob")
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
		want := lock.HeldError{Name: "k", Owner: "alice", Token: l.Token(), TTL: ttl, FreeIn: takenAfter - time.Second}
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
		inBubble(t, func(t *testing.T) {
			a := newParty(t, memory.New(), "a")
			a.store.always(e)
			_, err := a.TryAcquire(t.Context(), "k")
			if err == nil || errors.Is(err, lock.ErrHeld) {
				t.Error(err)
			}
			// Four of the try, and perhaps the first look of the task that gives back.
			if calls := a.store.taken(); len(calls) < want || len(calls) > 5 {
				t.Errorf("effect %d: %v", e, calls)
			}
		})
	}
}

func TestTryAcquireFailsAfterFourFailures(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newStore(memory.New())
		s.caps.ConflictReturnsCurrent = false
		s.always(unavailable, "cas")
		if _, err := newClient(t, s, config("a")).TryAcquire(t.Context(), "k"); err == nil {
			t.Error("it was granted")
		}
		// A look of the background may follow: what was throttled may have a copy.
		if got := s.taken(); len(got) < 5 || !slices.Equal(got[:5], []string{"get", "cas", "cas", "cas", "cas"}) {
			t.Errorf("the store was asked %v", got)
		}
	})
}

// The store serves reads, but writes get no reply: every read succeeds and none
// resolves the write.
func TestTryAcquireFailsIfOnlyReadsWork(t *testing.T) {
	for name, caps := range allCaps {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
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
		})
	}
}
