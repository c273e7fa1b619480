package lock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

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
		if got := record(t, a.store); strings.Contains(got, "queue") {
			t.Errorf("after the limit: %s", got)
		}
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
			if !errors.Is(err, lock.ErrWaitLimit) {
				t.Errorf("got %v", err)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		if _, err := a.Acquire(t.Context(), "k", lock.WithWaitLimit(-1)); err == nil || !strings.Contains(err.Error(), "-1ns is negative") {
			t.Error(err)
		}
	})
}

// b's takeover is in flight when b reaches its wait limit: b must not report that
// the lock was not acquired, because the takeover may still be applied.
//
//	a    holds, cut off
//	b    ............ takeover sent ... read: still a's, try: throttled ... limit
//	store                                                                  takeover lands
func TestWaitLimitWithTakeoverInDoubtIsNotDefinite(t *testing.T) {
	for name, later := range map[string]effect{"throttled since": unavailable, "nothing since": pass} {
		run(t, name, func(t *testing.T) {
			mem := memory.New()
			a, b, c := newTestClient(t, mem, "a"), newTestClient(t, mem, "b"), newTestClient(t, mem, "c")
			mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			a.store.always(loseRequest)
			if _, err := b.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
				t.Fatal(err)
			}
			time.Sleep(takeoverAfter - time.Second) // so that b takes over before it would enqueue
			b.store.takeCalls()
			b.store.set(func(call call) effect {
				switch {
				case call.op == "cas" && call.count == 0:
					return delayRequest
				case call.op == "cas":
					return later
				}
				return pass
			})
			limit := ttl/6 + 2*time.Second
			if later == pass {
				limit = 2 * time.Second
			}
			_, err := b.Acquire(t.Context(), "k", lock.WithWaitLimit(limit))
			if !errors.Is(err, lock.ErrWaitLimit) || errors.Is(err, lock.ErrHeld) || lock.Definite(err) {
				t.Errorf("with its takeover in doubt, b got %v", err)
			}
			if held := (*lock.HeldError)(nil); errors.As(err, &held) {
				t.Errorf("b's error names holder %s", held.Owner)
			}
			b.store.set(nil)
			synctest.Wait() // b's rollback has read once and sleeps, so c sees b's grant
			b.store.applyDelayed()
			_, err = c.TryAcquire(t.Context(), "k")
			if held := (*lock.HeldError)(nil); !errors.As(err, &held) || held.Owner != "b" {
				t.Errorf("c got %v", err)
			}
			began := fakeNow()
			mustRelease(t, mustAcquire(t, c.Client, "k"))
			if took := fakeNow() - began; took > 2*time.Second {
				t.Errorf("b released the lock after %s", took)
			}
		})
	}
}

// A process dies with one goroutine holding the lock and two in the queue.
func TestWaitLimitTakesOverPastDeadWaiters(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			dead := newRemote()
			a := newClient(t, dead, config("a"))
			mustAcquire(t, a, "k")
			startAcquire(t.Context(), a, "k")
			startAcquire(t.Context(), a, "k")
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
		if strings.Contains(err.Error(), "not known to have failed") {
			t.Errorf("nothing was written, and b got %v", err)
		}
	})
}

func TestWaitLimitAfterOnlyConflictsNamesNoHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		// Before each write of b, another client changes the revision.
		b.store.set(func(c call) effect {
			if c.op == "cas" {
				rec, err := mem.Get(context.Background(), "k")
				if err == nil {
					_, err = mem.CompareAndSwap(context.Background(), "k", rec.Revision, rec.Value)
				}
				if err != nil {
					t.Error(err)
				}
			}
			return pass
		})
		_, err := b.Acquire(t.Context(), "k", lock.WithWaitLimit(3*time.Second))
		wantNoHolder(t, err)
		if strings.Contains(err.Error(), "not known to have failed") {
			t.Errorf("every write conflicted, and b got %v", err)
		}
	})
}

func TestWaitLimitReportsWriteInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.always(loseRequest)
		_, err := a.Acquire(t.Context(), "k", lock.WithWaitLimit(3*time.Second))
		wantNoHolder(t, err)
		if !strings.Contains(err.Error(), "not known to have failed") {
			t.Errorf("with a write in doubt, a got %v", err)
		}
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
		wantNoHolder(t, err)
	})
}
