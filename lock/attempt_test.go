package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestWaitEndsAtRelease(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		l := mustAcquire(t, a.Client, "k")
		pending := startAcquire(t.Context(), b.Client, "k")
		time.Sleep(30 * time.Second)
		if pending.ended() {
			t.Fatal("granted while held")
		}
		if slices.Contains(b.store.takeCalls(), "wait") != b.store.caps.Watch {
			t.Error("it watches although the store does not declare that, or the other way round")
		}
		released := fakeNow()
		mustRelease(t, l)
		slack := time.Duration(0)
		if !b.store.caps.Watch {
			slack = ttl / 10
		}
		wantNear(t, "handed over after", pending.wait(t)-released, 0, slack)
	})
}

func TestWaitPollsIfWatchFails(t *testing.T) {
	for _, e := range []effect{breakReply, unavailable, refuse, loseReply} {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
			mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			b.store.always(e, "wait")
			began := fakeNow()
			mustRelease(t, mustAcquire(t, b.Client, "k"))
			wantNear(t, "taken over after", fakeNow()-began, takeoverAfter, 0)
			if calls := b.store.takeCalls(); len(calls) > 70 {
				t.Errorf("%d requests in one lease", len(calls))
			}
		})
	}
}

// falseWatchStore declares Watch but has no Wait method.
type falseWatchStore struct{ lock.Store }

func (falseWatchStore) Capabilities() lock.Capabilities { return lock.Capabilities{Watch: true} }

// A store may declare a capability that it lacks.
func TestWaitPollsIfStoreIsNoWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newTestClient(t, mem, "a")
		b := newClient(t, falseWatchStore{Store: mem}, config("b"))
		l := mustAcquire(t, a.Client, "k")
		pending := startAcquire(t.Context(), b, "k")
		time.Sleep(time.Second)
		mustRelease(t, l)
		released := fakeNow()
		wantNear(t, "granted", pending.wait(t), released, ttl/8)
		mustRelease(t, pending.lease)
	})
}

// waitingFor lets b wait for a lock that a holds, and returns the record.
func waitingFor(t *testing.T, mem *memory.Store) (*pendingAcquire, lock.Record) {
	t.Helper()
	a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
	mustAcquire(t, a.Client, "k")
	waiting := startAcquire(t.Context(), b.Client, "k")
	time.Sleep(time.Second)
	if got := b.store.takeCalls(); len(got) == 0 || got[len(got)-1] != "wait" {
		t.Fatalf("b sent %v, and is not waiting", got)
	}
	rec, err := mem.Get(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	return waiting, rec
}

func TestWaitEndsWhenRecordIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		waiting, rec := waitingFor(t, mem)
		removed := fakeNow()
		if err := mem.Delete(t.Context(), "k", rec.Revision); err != nil {
			t.Fatal(err)
		}
		waiting.wait(t)
		wantNear(t, "the grant after the removal", fakeNow()-removed, 0, ttl/3) // with its next heartbeat
	})
}

func TestWaitFailsOnForeignRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		waiting, rec := waitingFor(t, mem)
		foreign, err := mem.CompareAndSwap(t.Context(), "k", rec.Revision, []byte("not a record"))
		if err != nil {
			t.Fatal(err)
		}
		<-waiting.done
		if format := (*lock.FormatError)(nil); !errors.As(waiting.err, &format) {
			t.Errorf("error %v, want a FormatError", waiting.err)
		}
		if _, err := mem.CompareAndSwap(t.Context(), "k", foreign, rec.Value); err != nil { // for a's release
			t.Fatal(err)
		}
	})
}

// losingStore lets another client write the key before each write.
type losingStore struct{ *link }

func (s losingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if _, err := s.Put(context.WithoutCancel(ctx), key, fmt.Appendf(nil, `{"v":2,"token":%d}`, s.requests.Load())); err != nil {
		return "", err
	}
	return s.link.CompareAndSwap(ctx, key, old, value)
}

func TestBackoffBoundsRequestsUnderConflicts(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			s := losingStore{newLink(memory.New(), caps, 10*time.Millisecond)}
			_, err := newClient(t, s, config("a")).Acquire(t.Context(), "k", lock.WithWaitLimit(ttl))
			if !errors.Is(err, lock.ErrWaitLimit) || s.requests.Load() > 300 {
				t.Errorf("%d requests in 1,000 round trips; %v", s.requests.Load(), err)
			}
		})
	}
}

// Without jitter the backoff is three quarters of PollEvery (900 ms here) after the fifth
// consecutive failure, and half as long after each one before it. A request that succeeds resets it.
func TestBackoffDoublesUpToPollEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		s.caps = lock.Capabilities{}
		tamper(t, s, heldBy("b-1", 1, 0))
		var gaps []time.Duration
		last := time.Duration(0)
		s.set(func(call) effect {
			if gaps, last = append(gaps, fakeNow()-last), fakeNow(); len(gaps) == 7 {
				return pass
			}
			return unavailable
		})
		startAcquire(t.Context(), newClientOn(t, s, noJitterRuntime{}, config("a")), "k")
		time.Sleep(5 * time.Second)
		s.set(nil)
		want := []time.Duration{0, 42187500, 84375000, 168750000, 337500000, 675000000, 675000000}
		if !slices.Equal(gaps[:7], want) || gaps[8] != want[1] {
			t.Errorf("intervals %v, want %v, a poll and %v", gaps, want, want[1])
		}
	})
}

func TestBackoffAppliesIfOnlyReadsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.always(breakRequest, "cas")
		pending := startAcquire(t.Context(), a.Client, "k")
		time.Sleep(time.Minute)
		if n := len(a.store.takeCalls()); n < 60 || n > 250 {
			t.Errorf("%d requests in a minute", n)
		}
		a.store.set(nil)
		pending.wait(t)
		if pending.err != nil {
			t.Error(pending.err)
		}
	})
}

func TestWaitLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustAcquire(t, a.Client, "k")
		began := fakeNow()
		_, err := b.Acquire(t.Context(), "k", lock.WithWaitLimit(20*time.Second))
		wantNear(t, "gave up after", fakeNow()-began, 20*time.Second, 0)
		var held *lock.HeldError
		if !errors.Is(err, lock.ErrWaitLimit) || !errors.Is(err, lock.ErrHeld) || !errors.As(err, &held) || held.Owner != "a" || !held.Waited {
			t.Errorf("got %v", err)
		}
		if !strings.HasPrefix(err.Error(), "wait limit reached: lock ") {
			t.Errorf("got %q", err)
		}
		wantKeys(t, mem, "k")
	})
}

func TestWaitLimitOnUnresponsiveStore(t *testing.T) {
	for name, first := range map[string]effect{"at once": loseRequest, "after a read": pass} {
		run(t, name, func(t *testing.T) {
			mem := memory.New()
			a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
			mustAcquire(t, a.Client, "k")
			a.store.always(loseRequest)
			b.store.set(func(c call) effect {
				if c.op == "cas" && c.count > 0 {
					return loseRequest // the takeover
				}
				return first
			})
			_, err := b.Acquire(t.Context(), "k", lock.WithWaitLimit(takeoverAfter+time.Second))
			if !errors.Is(err, lock.ErrWaitLimit) || !errors.Is(err, lock.ErrUnreachable) || fakeNow() > takeoverAfter+time.Second+ttl/6 {
				t.Errorf("after %s: %v", fakeNow(), err)
			}
		})
	}
}

func TestWaitLimitOfZeroDoesNotWait(t *testing.T) {
	for _, limit := range []time.Duration{0, -time.Second} {
		eachStore(t, func(t *testing.T, a, b testClient) {
			mustAcquire(t, a.Client, "k", lock.WithWaitLimit(limit))
			_, err := b.Acquire(t.Context(), "k", lock.WithWaitLimit(limit))
			if !errors.Is(err, lock.ErrWaitLimit) || !errors.Is(err, lock.ErrHeld) || fakeNow() != 0 || len(b.store.takeCalls()) != 1 {
				t.Errorf("after %s: %v", fakeNow(), err)
			}
		})
	}
}

// b's takeover is in flight when b reaches its wait limit, and all its later writes are
// throttled. It must not report that the lock was not acquired.
func TestWaitLimitWithTakeoverInDoubtIsNotDefinite(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		inspect(t, b.Client)
		time.Sleep(takeoverAfter)
		b.store.takeCalls()
		b.store.set(func(c call) effect {
			switch {
			case c.op != "cas":
				return pass
			case c.count == 0:
				return delayRequest
			}
			return unavailable
		})
		_, err := b.Acquire(t.Context(), "k", lock.WithWaitLimit(2*time.Second))
		if wantNoHolder(t, err); lock.Definite(err) || !strings.Contains(err.Error(), "not known to have failed") {
			t.Errorf("with its takeover in doubt, b got %v", err)
		}
		b.store.applyDelayed()
		if info := inspect(t, a.Client); info.Holders[0].Owner != "b" {
			t.Errorf("the takeover was not applied: %+v", info)
		}
		b.store.set(nil)
		wantFreeWithin(t, a.store.Store, 2*time.Second)
	})
}

// The holder and two waiters die together.
func TestWaitLimitTakesOverPastDeadWaiters(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			dead := newRemote()
			a := newClient(t, dead, config("a"))
			mustAcquire(t, a, "k")
			for range 2 {
				startAcquire(t.Context(), newClient(t, dead, config("waits")), "k")
			}
			time.Sleep(ttl)
			dead.down.Store(true)
			defer dead.down.Store(false)
			s := newStore(dead.Store)
			s.caps = caps
			b := newClient(t, s, config("b"))
			var err error
			for range 4 { // two leases
				if _, err = b.Acquire(t.Context(), "k", lock.WithWaitLimit(ttl/2)); err == nil {
					return
				}
			}
			t.Error(err)
		})
	}
}

// wantNoHolder checks that err matches ErrWaitLimit and names no holder.
func wantNoHolder(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, lock.ErrWaitLimit) {
		t.Errorf("error %v, want an ErrWaitLimit", err)
	}
	if held := (*lock.HeldError)(nil); errors.As(err, &held) {
		t.Errorf("the error names holder %q", held.Owner)
	}
}

func TestWaitLimitIgnoresCachedHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		l := mustAcquire(t, a.Client, "k")
		if _, err := b.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		mustRelease(t, l) // b does not know
		b.store.always(unavailable, "get", "cas")
		_, err := b.Acquire(t.Context(), "k", lock.WithWaitLimit(3*time.Second))
		wantNoHolder(t, err)
	})
}

// The end of the caller's context is not the wait limit, even if its cause is
// ErrWaitLimit.
func TestWaitLimitAsCancelCauseNamesNoHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustAcquire(t, a.Client, "k")
		ctx, cancel := context.WithCancelCause(t.Context())
		pending := startAcquire(ctx, b.Client, "k")
		time.Sleep(time.Second)
		cancel(lock.ErrWaitLimit)
		pending.wait(t)
		wantNoHolder(t, pending.err)
	})
}

// staleStore answers the first Wait from a stale cache, and no later one.
type staleStore struct {
	*testStore
	old   lock.Record
	asked bool
}

func (s *staleStore) Wait(ctx context.Context, _ string, _ lock.Revision) (lock.Record, error) {
	if !s.asked {
		s.asked = true
		return s.old, nil
	}
	return lock.Record{}, hang(ctx)
}

// A Wait may be answered from a cache, so it may name a holder from before the
// Acquire began.
func TestWaitLimitIgnoresHolderFromStaleWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		before, now := newTestClient(t, mem, "before"), newTestClient(t, mem, "now")
		l := mustAcquire(t, before.Client, "k")
		old, err := mem.Get(t.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		mustRelease(t, l)
		mustAcquire(t, now.Client, "k")
		s := &staleStore{testStore: newStore(mem), old: old}
		_, err = newClient(t, s, config("b")).Acquire(t.Context(), "k", lock.WithWaitLimit(time.Second))
		if held := (*lock.HeldError)(nil); !errors.As(err, &held) || held.Owner != "now" {
			t.Error(err)
		}
	})
}

// The try takes over without a reply, and all its later requests are refused.
func TestTryErrorIsNotDefiniteWhileWriteIsUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		tamper(t, a.store, `{"v":2,"token":1,"mode":"exclusive","holders":[{"id":"x","ttl_ms":1000}]}`)
		inspect(t, a.Client)
		time.Sleep(2 * time.Second)
		written := false
		a.store.set(func(c call) effect {
			switch {
			case written:
				return refuse
			case c.op == "cas":
				written = true
				return breakReply
			}
			return pass
		})
		if _, err := a.TryAcquire(t.Context(), "k"); !written || err == nil || lock.Definite(err) {
			t.Errorf("written: %t, error: %v", written, err)
		}
	})
}

// Each write of the call is delayed, for longer than a lease in all. Whichever is applied in the
// end, the call must recognize its entry, and not wait for it as for another client's.
func TestAcquireRecognizesExpiredWrite(t *testing.T) {
	for late := range 3 {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			a.store.always(delayRequest, "cas")
			pending := startAcquire(t.Context(), a.Client, "k")
			time.Sleep(5 * ttl)
			synctest.Wait()
			a.store.delayed[late]()
			a.store.always(pass)
			applied := fakeNow()
			wantNear(t, "granted after", pending.wait(t)-applied, 0, ttl*3/4)
			if token := inspect(t, a.Client).Token; token != 1 {
				t.Errorf("token %d: it took the lock over from itself", token)
			}
		})
	}
}
