package lock_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestRenewCountsFromSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		inspect(t, a.Client) // the first request of a distant client does not get a lease
		a.store.always(slow)
		sent := fakeNow()
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		wantNear(t, "granted after", fakeNow()-sent, time.Second, 0)
		wantNear(t, "the grant's end", l.ValidUntil(), sent+validFor, 0)
		time.Sleep(time.Second)
		sent = fakeNow()
		if err := l.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantNear(t, "the renewal's end", l.ValidUntil(), sent+validFor, 0)
	})
}

func TestRenewAfterReleaseFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		mustRelease(t, l)
		mustAcquire(t, a.Client, "k")
		if err := l.Renew(t.Context()); !errors.Is(err, lock.ErrReleased) || errors.Is(err, lock.ErrLost) {
			t.Error(err)
		}
	})
}

func TestRenewTimeoutKeepsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		a.store.always(loseRequest)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := l.Renew(ctx); err == nil || errors.Is(err, lock.ErrLost) {
			t.Error(err)
		}
		if !l.Valid() {
			t.Error("lost")
		}
		a.store.set(nil)
		if err := l.Renew(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestRenewConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		var all sync.WaitGroup
		for i := range 10 {
			all.Go(func() {
				for j := range 50 {
					if err := l.Renew(context.Background()); err != nil {
						t.Error(err)
					}
					time.Sleep(time.Duration(i*j) * time.Millisecond)
				}
			})
		}
		all.Wait()
		info, err := a.Inspect(t.Context(), "k")
		if err != nil || len(info.Holders) != 1 || !l.Valid() {
			t.Errorf("%+v, %v, valid %t", info, err, l.Valid())
		}
		mustRelease(t, l)
	})
}

func TestRenewInDoubtErrorIsNotDefinite(t *testing.T) {
	for _, readFault := range []effect{unavailable, refuse} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			a.store.set(func(c call) effect {
				if c.op == "cas" {
					return breakReply
				}
				return readFault
			})
			if err := l.Renew(t.Context()); err == nil || lock.Definite(err) {
				t.Errorf("applied, and: %v", err)
			}
			a.store.set(nil)
			mustRelease(t, l)
		})
	}
}

// The store would honor the renewal, and no other client can hold the lock. But between the
// end of the lease and the confirmation Valid would have returned false.
//
//	0s          5s               8.91s      12s             13.91s
//	acquire     renewal applied  end        confirmation    end, as the store sees it
//	            |---- suspended ----------->|
func TestRenewConfirmedAfterExpiryIsLoss(t *testing.T) {
	for _, confirmedAt := range []time.Duration{validFor, 12 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s, rt := newStore(memory.New()), jumpRuntime{by: new(atomic.Int64)}
			l := mustAcquire(t, newClientOn(t, s, rt, config("a")), "k", lock.WithManualRenewal())
			time.Sleep(5 * time.Second)
			s.set(func(c call) effect {
				if c.op == "get" {
					rt.by.Store(int64(confirmedAt - fakeNow()))
					return pass
				}
				return breakReply
			})
			if err := l.Renew(t.Context()); !errors.Is(err, lock.ErrLost) || l.Valid() || !errors.Is(context.Cause(l.Context()), lock.ErrLost) {
				t.Errorf("Renew: %v; valid: %t; context: %v", err, l.Valid(), context.Cause(l.Context()))
			}
			s.set(nil)
			mustRelease(t, l)
		})
	}
}

func TestRenewReturnsErrUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		a.store.takeCalls()
		a.store.always(unavailable)
		if err := l.Renew(t.Context()); !errors.Is(err, lock.ErrUnavailable) || errors.Is(err, lock.ErrLost) {
			t.Error(err)
		}
		wantCalls(t, a.store, "a renewal that is throttled", "cas")
		// The lease counts from the renewal that succeeded, not from that one.
		a.store.set(nil)
		time.Sleep(time.Second)
		sent := fakeNow()
		if err := l.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantNear(t, "ends", l.ValidUntil(), sent+validFor, 0)
	})
}

func TestRenewFailingAfterExpiryIsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		time.Sleep(validFor - 100*time.Millisecond)
		a.store.always(loseRequest)
		if err := l.Renew(t.Context()); lostReason(err) != lock.LostExpired {
			t.Errorf("error %v, want a loss: %q", err, lock.LostExpired)
		}
	})
}

// A lease may be renewed for years.
func TestRenewForgetsResolvedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		for _, e := range []effect{pass, unavailable, breakRequest, breakReply, refuse, retried} {
			for _, e := range []effect{e, pass} {
				a.store.once(e, "cas")
				_ = l.Renew(t.Context())
			}
			if n := l.WritesKept(); n != 1 {
				t.Errorf("effect %d: %d writes are kept after a confirmed renewal", e, n)
			}
		}
	})
}

// The first Renew's write is applied late. The second conflicts with it, and must not
// mistake it for its own.
func TestRenewIsConfirmedOnlyByOwnWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		a.store.once(delayRequest, "cas")
		if l.Renew(t.Context()) == nil {
			t.Fatal("confirmed without a reply")
		}
		a.store.applyDelayed()
		if err := l.Renew(t.Context()); err != nil || l.Remaining() != validFor {
			t.Errorf("Renew: %v, with %s left; want %s", err, l.Remaining(), validFor)
		}
	})
}

// A renewal is applied, and the lease ends before its reply arrives.
func TestRenewReplyAfterLeaseEnded(t *testing.T) {
	for _, want := range []error{lock.ErrLost, lock.ErrReleased} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			if errors.Is(want, lock.ErrLost) {
				time.Sleep(validFor - 700*time.Millisecond)
			} else {
				time.AfterFunc(700*time.Millisecond, func() { _ = l.Release(context.Background()) })
			}
			a.store.once(slow, "cas")
			if err := l.Renew(t.Context()); !errors.Is(err, want) || l.Valid() {
				t.Errorf("Renew: %v, want %v; valid: %t", err, want, l.Valid())
			}
		})
	}
}

func TestHeartbeatKeepsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		l := mustAcquire(t, a.Client, "k")
		time.Sleep(time.Second)
		pending := startAcquire(t.Context(), b.Client, "k")
		for range 100 {
			time.Sleep(ttl)
			if left := l.Remaining(); left < validFor-renewEvery || left > validFor {
				t.Fatalf("%s left", left)
			}
		}
		if pending.ended() {
			t.Fatal("b got the lock")
		}
		if n := len(a.store.takeCalls()); n < 300 || n > 602 {
			t.Errorf("%d requests, want one each third of a lease, and at most a read for each heartbeat of b", n)
		}
		mustRelease(t, l)
		pending.wait(t)
	})
}

// Failed renewals are retried with a growing backoff; a success resets it.
func TestHeartbeatRetriesWithinLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		a.store.takeCalls()
		a.store.set(func(c call) effect {
			if c.op == "cas" && c.count < 3 {
				return unavailable
			}
			return pass
		})
		time.Sleep(renewEvery + renewEvery*4/5)
		if calls := a.store.takeCalls(); len(calls) != 4 {
			t.Errorf("after three renewals that were throttled: %v", calls)
		}
		a.store.set(nil)
		time.Sleep(10 * renewEvery)
		if calls := a.store.takeCalls(); len(calls) < 9 || len(calls) > 11 {
			t.Errorf("ten renewals later: %v", calls)
		}
		mustRelease(t, l)
	})
}

func TestManualRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		for range 5 {
			time.Sleep(validFor - 1)
			if err := l.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
			wantNear(t, "left", l.Remaining(), validFor, 0)
		}
		a.store.takeCalls()
		time.Sleep(validFor)
		synctest.Wait()
		wantCalls(t, a.store, "without a call of Renew")
		if why := lostReason(context.Cause(l.Context())); why != lock.LostExpired {
			t.Errorf("cause %s", why)
		}
		if why := lostReason(l.Renew(t.Context())); why != lock.LostExpired {
			t.Errorf("renewed: %s", why)
		}
		wantCalls(t, a.store, "renewing a lease that is over")
	})
}

func TestEnsureRenewsOnlyIfNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a")
		l := mustAcquire(t, p[0].Client, "k", lock.WithManualRenewal())
		p[0].store.takeCalls()
		if err := l.Ensure(t.Context(), validFor); err != nil {
			t.Fatal(err)
		}
		wantCalls(t, p[0].store, "it lasts for exactly as long")
		time.Sleep(time.Second)
		if err := l.Ensure(t.Context(), 5*time.Second); err != nil {
			t.Fatal(err)
		}
		wantCalls(t, p[0].store, "it lasts for longer")
		if err := l.Ensure(t.Context(), validFor); err != nil || l.Remaining() != validFor {
			t.Errorf("valid for %s, %v", l.Remaining(), err)
		}
		if err := l.Ensure(t.Context(), ttl); err == nil {
			t.Errorf("Ensure promises a whole %s", ttl)
		}
	})
}

// Tokens restart when the record is deleted, so a smaller one does not mean an old record.
func TestRenewNoticesRecreatedRecord(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		tamper(t, a.store, freeRecord)
		l := mustAcquire(t, a.Client, "k", lock.WithDeleteOnRelease())
		if err := b.ForceRelease(t.Context(), inspect(t, b.Client)); err != nil {
			t.Fatal(err)
		}
		mustRelease(t, mustAcquire(t, b.Client, "k", lock.WithDeleteOnRelease()))
		mustAcquire(t, b.Client, "k", lock.WithDeleteOnRelease())
		if err := l.Renew(t.Context()); lostReason(err) != lock.LostTaken || l.Valid() {
			t.Errorf("with %s left: %v", l.Remaining(), err)
		}
	})
}
