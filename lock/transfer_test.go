package lock_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestAdoptAbandonedLease(t *testing.T) {
	for _, e := range []effect{pass, breakReply, breakRequest} {
		synctest.Test(t, func(t *testing.T) {
			p, _ := newTestClients(t, "a b c")
			l := mustAcquire(t, p[0].Client, "k")
			h := mustAbandon(t, l)
			if l.Valid() || l.Context().Err() == nil {
				t.Error("an abandoned lease is valid")
			}
			time.Sleep(time.Second)
			p[1].store.once(e, "cas")
			next, err := p[1].Adopt(t.Context(), h)
			if err != nil {
				t.Fatalf("effect %d: %v", e, err)
			}
			if next.Token() != l.Token() || next.Remaining() < validFor-time.Second {
				t.Errorf("effect %d: token %d after %d, valid for %s", e, next.Token(), l.Token(), next.Remaining())
			}
			time.Sleep(3 * ttl) // it renews
			if _, err := p[2].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
				t.Errorf("effect %d: while the adopted lease is valid: %v", e, err)
			}
			mustRelease(t, next)
			if err := l.Release(t.Context()); err != nil {
				t.Errorf("releasing an abandoned lease: %v", err)
			}
			mustAcquire(t, p[2].Client, "k")
		})
	}
}

func TestAdoptHonorsContextAndClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		p[1].store.always(unavailable)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := p[1].Adopt(ctx, h); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a store that is down: %v", err)
		}
		p[1].store.set(nil)
		if err := p[1].Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := p[1].Adopt(t.Context(), h); !errors.Is(err, lock.ErrClosed) {
			t.Errorf("a closed client: %v", err)
		}
	})
}

// The host is suspended while the reply is in flight.
func TestAdoptRetriesIfReplyComesAtExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		s, rt := newStore(mem), jumpRuntime{by: new(atomic.Int64)}
		s.set(func(c call) effect {
			if c.op == "cas" && c.count == 0 {
				rt.by.Store(int64(validFor)) // the reply arrives exactly at expiry
			}
			return pass
		})
		if l, err := newClientOn(t, s, rt, config("b")).Adopt(t.Context(), h); err != nil || !l.Valid() {
			t.Errorf("adopted: %t, %v", l.Valid(), err)
		}
	})
}

func TestAdoptDuringCloseReturnsErrClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		p[1].store.always(slow, "cas")
		time.AfterFunc(time.Millisecond, func() {
			if err := p[1].Close(context.Background()); err != nil {
				t.Error(err)
			}
		})
		defer synctest.Wait()
		if l, err := p[1].Adopt(t.Context(), h); l != nil || !errors.Is(err, lock.ErrClosed) {
			t.Errorf("adopted: %t, %v", l != nil, err)
		}
	})
}

// A contender that saw the old holder's heartbeat must see a new one.
func TestAdoptAdvancesHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		if _, err := p[2].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		time.Sleep(ttl - time.Second)
		if _, err := p[1].Adopt(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if _, err := p[2].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("2s after the lease was adopted: %v", err)
		}
	})
}

// Tokens restart at 1 when the record is deleted.
func TestAdoptOfDeletedRecordIsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a b")
		mustRelease(t, mustAcquire(t, p[0].Client, "k"))
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		if err := mem.Remove(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		mustAcquire(t, p[1].Client, "k")
		ctx, cancel := context.WithTimeout(t.Context(), ttl)
		defer cancel()
		if _, err := p[0].Adopt(ctx, h); !errors.Is(err, lock.ErrLost) {
			t.Error(err)
		}
	})
}

func TestAbandonedLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		taken := mustAcquire(t, p[1].Client, "k")
		if _, err := p[0].Adopt(t.Context(), h); !errors.Is(err, lock.ErrLost) {
			t.Errorf("adopting a lease that was taken over: %v", err)
		}
		mustRelease(t, taken)
		if _, err := p[0].Adopt(t.Context(), h); !errors.Is(err, lock.ErrLost) {
			t.Errorf("adopting a lease whose lock is free: %v", err)
		}
	})
}

func TestAbandonedLeaseIsReleasedWithoutRequest(t *testing.T) {
	eachStore(t, func(t *testing.T, a, _ testClient) {
		l := mustAcquire(t, a.Client, "k")
		mustAbandon(t, l)
		time.Sleep(time.Second)
		a.store.always(loseRequest)
		mustRelease(t, l)
		wantNear(t, "released at", fakeNow(), time.Second, 0)
	})
}

func TestAdoptKeepsDataAndOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		l := mustAcquire(t, p[0].Client, "k", shared(), lock.WithDeleteOnRelease(), lock.WithTTL(time.Minute), lock.WithOwner("job"))
		l.SetData([]byte("offset 7"))
		next, err := p[1].Adopt(t.Context(), mustAbandon(t, l))
		if err != nil {
			t.Fatal(err)
		}
		if h := inspect(t, p[0].Client).Holders[0]; string(next.Data()) != "offset 7" || next.Mode() != lock.Shared || h.TTL != time.Minute || h.Owner != "job" {
			t.Errorf("data %q, mode %s, holder %+v", next.Data(), next.Mode(), h)
		}
		if mustRelease(t, next); inspect(t, p[0].Client).Revision != "" {
			t.Error("the record was not deleted")
		}
	})
}

// The message with the handle was delivered twice.
func TestAdoptSucceedsOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		first, err := p[1].Adopt(t.Context(), h)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p[2].Adopt(t.Context(), h); !errors.Is(err, lock.ErrLost) {
			t.Errorf("the second adopter: %v", err)
		}
		if err := first.Renew(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestAdoptRefusesWaitLimitAndOtherMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		h := mustAbandon(t, mustAcquire(t, a.Client, "k"))
		for _, option := range []lock.Option{lock.WithWaitLimit(time.Second), shared()} {
			if _, err := a.Adopt(t.Context(), h, option); !errors.Is(err, lock.ErrRefused) {
				t.Error(err)
			}
		}
	})
}

func TestAbandonKeepsLeaseIfDataIsNotStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		l.SetData([]byte("offset 7"))
		a.store.once(unavailable, "cas")
		if _, err := l.Abandon(t.Context()); !errors.Is(err, lock.ErrUnavailable) || !l.Valid() {
			t.Errorf("valid: %t; %v", l.Valid(), err)
		}
		mustAbandon(t, l)
		if _, err := l.Abandon(t.Context()); !errors.Is(err, lock.ErrReleased) {
			t.Errorf("a second time: %v", err)
		}
		if err := a.Close(t.Context()); err != nil || !inspect(t, a.Client).Held() {
			t.Errorf("Close has freed an abandoned lock; %v", err)
		}
	})
}

func TestDowngradeIsAtomic(t *testing.T) {
	faults := map[string]effect{
		"answered": pass, "request lost": loseRequest, "reply lost": loseReply, "late": delayRequest, "throttled": unavailable, "sent twice": retried,
	}
	for name, injected := range faults {
		run(t, name, func(t *testing.T) {
			mem := memory.New()
			store := newStore(mem)
			writer := mustAcquire(t, newClient(t, store, lock.Config{TTL: ttl}), "k")
			next := startAcquire(t.Context(), newTestClient(t, mem, "b").Client, "k")
			time.Sleep(ttl + time.Second)
			writer.SetData([]byte("written"))
			store.once(injected, "cas")
			reader, err := writer.Downgrade(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			store.applyDelayed()
			mustRelease(t, writer) // as a defer would, to no effect
			time.Sleep(3 * ttl)
			if writer.Valid() || !reader.Valid() || reader.Mode() != lock.Shared || reader.Token() != 2 || next.ended() {
				t.Fatalf("writer valid: %t; reader valid: %t, %s, token %d; next granted: %t", writer.Valid(), reader.Valid(), reader.Mode(), reader.Token(), next.ended())
			}
			mustRelease(t, reader)
			if next.wait(t); next.err != nil || string(next.lease.Data()) != "written" {
				t.Errorf("the next writer finds no data: %v", next.err)
			}
		})
	}
}

func TestDowngradeIsOneWriteAndAdmitsReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newTestClient(t, mem, "a")
		writer := mustAcquire(t, a.Client, "k")
		other := startAcquire(t.Context(), newTestClient(t, mem, "b").Client, "k", lock.WithMode(lock.Shared))
		time.Sleep(time.Second)
		inspect(t, a.Client) // so that it knows of the waiter
		a.store.takeCalls()
		reader, err := writer.Downgrade(t.Context())
		wantCalls(t, a.store, "downgrade", "cas")
		if err != nil || !other.ended() || other.lease.Token() != reader.Token() {
			t.Fatalf("%v; the other reader has not joined", err)
		}
		if _, err := writer.Downgrade(t.Context()); !errors.Is(err, lock.ErrReleased) {
			t.Errorf("a second time: %v", err)
		}
		if _, err := reader.Downgrade(t.Context()); !errors.Is(err, lock.ErrRefused) || !reader.Valid() {
			t.Errorf("of a reader: %v", err)
		}
		err = a.Do(t.Context(), "other", func(_ context.Context, l *lock.Lease) error {
			_, err := l.Downgrade(t.Context())
			return err
		})
		if !errors.Is(err, lock.ErrRefused) {
			t.Errorf("within Do: %v", err)
		}
	})
}

func TestDowngradeAfterTakeoverIsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		writer := mustAcquire(t, newTestClient(t, mem, "a").Client, "k", lock.WithManualRenewal())
		mustRelease(t, mustAcquire(t, newTestClient(t, mem, "b").Client, "k"))
		if _, err := writer.Downgrade(t.Context()); !errors.Is(err, lock.ErrLost) {
			t.Error(err)
		}
	})
}

func TestDowngradeFailureReleasesLock(t *testing.T) {
	for _, injected := range []effect{refuse, loseRequest, loseReply} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			writer := mustAcquire(t, a.Client, "k")
			a.store.once(injected, "cas")
			if _, err := writer.Downgrade(within(t, time.Second)); err == nil || lock.Definite(err) || writer.Valid() {
				t.Fatalf("effect %d: %v; valid: %t", injected, err, writer.Valid())
			}
			wantFreeWithin(t, a.store.Store, time.Second)
		})
	}
}

func TestUpgradeIsRefusedOnlyForHeldLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		reader := mustAcquire(t, a.Client, "k", lock.WithMode(lock.Shared))
		ctx := context.WithoutCancel(reader.Context())
		if _, err := a.TryAcquire(ctx, "k", lock.WithOwner("job")); !errors.Is(err, lock.ErrUpgrade) || !lock.Definite(err) {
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

func TestDowngradeFreesLockIfHookPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config("a")
		cfg.Hooks.Granted = func(l *lock.Lease) {
			if l.Mode() == lock.Shared {
				panic("hook")
			}
		}
		c := newClient(t, memory.New(), cfg)
		l := mustAcquire(t, c, "k")
		if p := panicOf(func() { _, _ = l.Downgrade(t.Context()) }); p != "hook" {
			t.Errorf("panic: %v", p)
		}
		wantIdle(t, c)
		if _, err := c.Acquire(within(t, time.Second), "k"); err != nil {
			t.Error(err)
		}
	})
}
