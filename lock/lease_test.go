package lock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestLeaseIsLostWhenRecordChanges(t *testing.T) {
	for _, c := range []struct {
		name, record string
		want         lock.LostReason
	}{
		{"taken over", heldBy("b-1", 2), lock.LostTaken},
		{"taken over and released", `{"v":3,"token":2}`, lock.LostTaken},
		{"freed", `{"v":3,"token":1}`, lock.LostFreed},
		{"removed", "", lock.LostFreed},
		{"same token, another holder", heldBy("b-1", 1), lock.LostTaken},
	} {
		run(t, c.name, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k")
			if c.record == "" {
				if err := a.store.Remove(t.Context(), "k"); err != nil {
					t.Fatal(err)
				}
			} else {
				tamper(t, a.store, c.record)
			}
			a.store.takeCalls()
			began := fakeNow()
			<-l.Context().Done()
			wantNear(t, "lost after", fakeNow()-began, renewEvery, 0)
			if why := lostReason(context.Cause(l.Context())); why != c.want {
				t.Errorf("cause %s, want %s", why, c.want)
			}
			if l.Valid() || l.Remaining() != 0 {
				t.Error("valid after the loss")
			}
			if why := lostReason(l.Renew(t.Context())); why != c.want {
				t.Errorf("renewed: %s, want %s", why, c.want)
			}
			if why := lostReason(l.Release(t.Context())); why != c.want {
				t.Errorf("released: %s, want %s", why, c.want)
			}
			time.Sleep(time.Minute)
			wantCalls(t, a.store, "after the loss", "cas")
		})
	}
}

func TestLeaseExpiresOnTimeDespiteFaults(t *testing.T) {
	for _, e := range []effect{loseRequest, breakRequest, unavailable, delayRequest, refuse} {
		run(t, fmt.Sprint("effect ", e), func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			sent := fakeNow()
			l := mustAcquire(t, a.Client, "k")
			a.store.always(e)
			time.Sleep(validFor - 1)
			if synctest.Wait(); !l.Valid() || l.Context().Err() != nil {
				t.Fatal("lost early")
			}
			<-l.Context().Done()
			wantNear(t, "lost after", fakeNow()-sent, validFor, 0)
			if why := lostReason(context.Cause(l.Context())); why != lock.LostExpired {
				t.Errorf("cause %s", why)
			}
			a.store.takeCalls()
			time.Sleep(time.Minute)
			wantCalls(t, a.store, "after the loss")
		})
	}
}

func TestLeaseSurvivesShortOutage(t *testing.T) {
	for _, e := range []effect{loseRequest, loseReply, breakReply, unavailable, refuse} {
		run(t, fmt.Sprint("effect ", e), func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k")
			time.Sleep(20 * time.Second)
			for range 10 {
				a.store.always(e)
				time.Sleep(4 * time.Second)
				a.store.set(nil)
				time.Sleep(3 * time.Second)
			}
			if !l.Valid() {
				t.Error(context.Cause(l.Context()))
			}
			mustRelease(t, l)
		})
	}
}

func TestLeaseContextKeepsValuesNotCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), contextKey{}, 42))
		l, err := a.Acquire(ctx, "k")
		if err != nil {
			t.Fatal(err)
		}
		cancel()
		time.Sleep(time.Minute)
		if l.Context().Err() != nil || !l.Valid() || l.Context().Value(contextKey{}) != 42 {
			t.Errorf("context %v, valid %t", context.Cause(l.Context()), l.Valid())
		}
		mustRelease(t, l)
		if cause := context.Cause(l.Context()); !errors.Is(cause, lock.ErrReleased) {
			t.Errorf("cause %v", cause)
		}
	})
}

func TestLeaseExpiresBeforeTimersFire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := jumpRuntime{by: new(atomic.Int64)}
		s := newStore(memory.New())
		l := mustAcquire(t, newClientOn(t, s, rt, config("a")), "k")
		synctest.Wait() // until its heartbeat sleeps
		rt.by.Store(int64(validFor - 1))
		if !l.Valid() || l.Remaining() != 1 {
			t.Errorf("a nanosecond before the end: valid %v for %s", l.Valid(), l.Remaining())
		}
		for _, later := range []time.Duration{0, 1, time.Hour} {
			rt.by.Store(int64(validFor + later))
			if l.Valid() || l.Remaining() != 0 {
				t.Errorf("%s after the end: valid %v for %s", later, l.Valid(), l.Remaining())
			}
		}
		s.takeCalls()
		var lost *lock.LostError
		if err := l.Renew(t.Context()); !errors.As(err, &lost) || *lost != (lock.LostError{Name: "k", Token: 1, Reason: lock.LostExpired, Err: lost.Err}) {
			t.Errorf("a renewal after the end: %v", err)
		}
		wantCalls(t, s, "a renewal after the end")
	})
}

func TestWarnFiresWhileRenewalHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a")
		var warned []time.Duration
		l := mustAcquire(t, p[0].Client, "k", lock.WithWarning(2*time.Second, func(l *lock.Lease) { warned = append(warned, l.Remaining()) }))
		time.Sleep(3 * ttl)
		if len(warned) != 0 {
			t.Errorf("warned of a lease that is renewed, %v before its end", warned)
		}
		p[0].store.always(loseRequest, "cas")
		<-l.Context().Done()
		if len(warned) != 1 || warned[0] != 2*time.Second {
			t.Errorf("warned %v before the end, want 2s", warned)
		}
	})
}

// After a slow renewal the next warning is due soon after the first.
func TestWarnFiresAgainOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a")
		const left = 5500 * ms
		var warned []time.Duration
		l := mustAcquire(t, p[0].Client, "k", lock.WithWarning(left, func(l *lock.Lease) { warned = append(warned, l.Remaining()) }))
		p[0].store.always(slow, "cas")
		time.Sleep(5 * time.Second)
		p[0].store.always(loseRequest)
		<-l.Context().Done()
		if len(warned) != 2 || warned[1] < left-left/8 {
			t.Errorf("warned %v before the end, want %s", warned, left)
		}
	})
}

// The store has lost the grant, as in a failover, and another client has acquired the lock.
func TestLeaseIsLostAfterLostWrite(t *testing.T) {
	for _, earlier := range []uint64{0, 1} {
		eachStore(t, func(t *testing.T, a, b testClient) {
			for range earlier {
				mustRelease(t, mustAcquire(t, a.Client, "k"))
			}
			l := mustAcquire(t, a.Client, "k")
			tamper(t, a.store, fmt.Sprintf(`{"v":3,"token":%d}`, earlier))
			next := mustAcquire(t, b.Client, "k")
			time.Sleep(renewEvery + time.Second)
			if l.Valid() || !next.Valid() {
				t.Errorf("valid: %t and %t", l.Valid(), next.Valid())
			}
		})
	}
}

// A renewal may have read the clock before the lease ended, and act on that only later. A clock that
// goes back stands for such a pause. No timer fires meanwhile.
func TestValidUntilInThePastIsFinal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := jumpRuntime{by: new(atomic.Int64)}
		l := mustAcquire(t, newClientOn(t, memory.New(), rt, config("a")), "k", lock.WithManualRenewal())
		time.Sleep(renewEvery)
		rt.by.Store(int64(ttl))
		end := l.ValidUntil()
		rt.by.Store(0)
		if err := l.Renew(t.Context()); !errors.Is(err, lock.ErrLost) || l.ValidUntil() != end {
			t.Errorf("valid until %s, and then until %s: %v", end, l.ValidUntil(), err)
		}
	})
}

func TestLostErrorHasCause(t *testing.T) {
	block := func(ctx context.Context) error { <-ctx.Done(); return nil }
	for want, c := range map[string]struct {
		option lock.Option
		silent bool
	}{
		"did not call Renew":             {option: lock.WithManualRenewal()},
		"too slow for TTL":               {option: lock.WithMode(lock.Exclusive), silent: true},
		"health check has not returned":  {option: lock.WithHealthCheck(block)},
		"health check: connection reset": {option: lock.WithHealthCheck(func(context.Context) error { return errBroken })},
	} {
		run(t, want, func(t *testing.T) {
			s := newRemote()
			l := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl, RequestTimeout: ttl}), "k", c.option)
			s.silent.Store(c.silent)
			time.Sleep(ttl)
			if err := context.Cause(l.Context()); lostReason(err) != lock.LostExpired || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// The end of the lease wakes the check, which must not then erase the cause of that end.
func TestHangingHealthCheckRemainsTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		block := func(ctx context.Context) error { <-ctx.Done(); return nil }
		l := mustAcquire(t, newClient(t, memory.New(), config("a")), "k", lock.WithHealthCheck(block))
		time.Sleep(2 * ttl)
		if err := l.RenewErr(); err == nil || !strings.Contains(err.Error(), "health check has not returned") {
			t.Errorf("got %v", err)
		}
	})
}

func TestHealthCheckMayFailBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := mustAcquire(t, newClient(t, memory.New(), config("a")), "k", lock.WithHealthCheck(func(context.Context) error {
			if fakeNow() < ttl*3/4 {
				return errBroken
			}
			return nil
		}))
		time.Sleep(2 * ttl)
		wantKept(t, l)
	})
}

func TestFirstTokenRaisesButNeverLowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		for _, c := range []struct{ first, want uint64 }{{500, 500}, {500, 501}, {0, 502}, {7, 503}, {900, 900}} {
			l := mustAcquire(t, newClient(t, mem, lock.Config{FirstToken: c.first}), "k")
			if l.Token() != c.want {
				t.Errorf("FirstToken %d: token %d, want %d", c.first, l.Token(), c.want)
			}
			mustRelease(t, l)
		}
	})
}

func TestRenewCountsFromSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.always(slow, "cas")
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

// The second of two renewals conflicts with the first, and is still in progress at the time when the
// lease would have ended without the first. To cancel its write then would make the next one conflict too.
func TestRenewOutlastsExpiryThatAnotherHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		a.store.always(slow)
		var both sync.WaitGroup
		for _, left := range []time.Duration{1500 * ms, 1400 * ms} {
			both.Go(func() {
				time.Sleep(validFor - left)
				if err := l.Renew(t.Context()); err != nil {
					t.Errorf("Renew with %s left: %v", left, err)
				}
			})
		}
		both.Wait()
	})
}

// If a round trip takes longer than RenewEvery, the heartbeat writes without a pause, and every
// other write of the lease conflicts with it.
func TestRenewIsNotStarvedByHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cfg := newStore(memory.New()), config("a")
		cfg.RenewEvery = 500 * ms
		c := newClient(t, s, cfg)
		l := mustAcquire(t, c, "k")
		s.always(slow)
		time.Sleep(750 * ms)
		l.SetData([]byte("new"))
		ctx, cancel := context.WithTimeout(t.Context(), validFor)
		defer cancel()
		began := l.ValidUntil() - l.Remaining()
		if err := l.Renew(ctx); err != nil {
			t.Fatal(err)
		}
		if got := l.ValidUntil(); got < began+validFor {
			t.Errorf("a renewal at %s made the lease last until %s", began, got)
		}
		if got := inspect(t, c).Data; string(got) != "new" {
			t.Errorf("the stored data is %q", got)
		}
	})
}

// The holder counts its progress in the data, so every write is out of date before it is confirmed.
func TestRenewIsNotStarvedByNewerData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cfg := newStore(memory.New()), config("a")
		cfg.RenewEvery = 500 * ms
		c := newClient(t, s, cfg)
		l := mustAcquire(t, c, "k")
		s.always(slow)
		time.Sleep(750 * ms)
		ctx, cancel := context.WithTimeout(t.Context(), validFor)
		defer cancel()
		l.SetData([]byte{1})
		go func() {
			for step := byte(2); ctx.Err() == nil; step++ {
				time.Sleep(70 * ms)
				l.SetData([]byte{step})
			}
		}()
		if err := l.Renew(ctx); err != nil {
			t.Error(err)
		}
		if got := inspect(t, c).Data; len(got) != 1 {
			t.Errorf("the stored data is %v", got)
		}
		cancel()
		time.Sleep(time.Second)
	})
}

// A renewal that began before SetData is sent again after it, without the data.
func TestRenewIsNotConfirmedByWriteWithoutItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		a.store.always(slow)
		for range 2 { // the second conflicts with the first, and is sent again
			go func() { _ = l.Renew(t.Context()) }()
			time.Sleep(400 * ms) // far enough apart that the random waits after conflicts keep their order
		}
		l.SetData([]byte("new"))
		if err := l.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := inspect(t, a.Client).Data; string(got) != "new" {
			t.Errorf("the stored data is %q", got)
		}
	})
}

func TestReleaseEndsRenewInProgress(t *testing.T) {
	for _, mode := range []lock.Mode{lock.Exclusive, lock.Shared} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal(), lock.WithMode(mode))
			a.store.always(loseRequest)
			renewed := make(chan error, 1)
			go func() { renewed <- l.Renew(t.Context()) }()
			synctest.Wait()
			a.store.always(pass)
			if err := l.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			select {
			case err := <-renewed:
				if !errors.Is(err, lock.ErrReleased) {
					t.Errorf("%v: Renew = %v, want ErrReleased", mode, err)
				}
			default:
				t.Errorf("%v: Renew goes on after the release", mode)
			}
		})
	}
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
			s.set(func(call) effect {
				rt.by.Store(int64(confirmedAt - fakeNow()))
				return pass
			})
			if err := l.Renew(t.Context()); !errors.Is(err, lock.ErrLost) || l.Valid() || !errors.Is(context.Cause(l.Context()), lock.ErrLost) {
				t.Errorf("Renew: %v; valid: %t; context: %v", err, l.Valid(), context.Cause(l.Context()))
			}
			s.set(nil)
			mustRelease(t, l)
		})
	}
}

func TestRenewFailingAfterExpiryIsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		time.Sleep(validFor - 100*ms)
		a.store.always(loseRequest)
		if err := l.Renew(t.Context()); lostReason(err) != lock.LostExpired {
			t.Errorf("error %v, want a loss: %q", err, lock.LostExpired)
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
		if l.Renew(within(t, 100*ms)) == nil {
			t.Fatal("confirmed without a reply")
		}
		a.store.applyDelayed()
		if err := l.Renew(t.Context()); err != nil || l.Remaining() != validFor {
			t.Errorf("Renew: %v, with %s left; want %s", err, l.Remaining(), validFor)
		}
		if beat := inspect(t, a.Client).Holders[0].Seq; beat != 3 {
			t.Errorf("beat %d, want one for the grant and one for each Renew", beat)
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
				time.Sleep(validFor - 700*ms)
			} else {
				time.AfterFunc(700*ms, func() { _ = l.Release(context.Background()) })
			}
			a.store.always(slow, "cas")
			if err := l.Renew(t.Context()); !errors.Is(err, want) || l.Valid() {
				t.Errorf("Renew: %v, want %v; valid: %t", err, want, l.Valid())
			}
		})
	}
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

// watchingResets returns a client, and a function that returns the resets that it has reported.
func watchingResets(t *testing.T, s lock.Store) (*lock.Client, func() string) {
	cfg, resets := config("a"), make(chan string, 100)
	cfg.Hooks.Reset = func(err *lock.ResetError) { resets <- fmt.Sprintf("%s: %d to %d", err.Name, err.From, err.To) }
	return newClient(t, s, cfg), func() string {
		var all []string
		for synctest.Wait(); len(resets) > 0; {
			all = append(all, <-resets)
		}
		return strings.Join(all, ", ")
	}
}

func TestResetIsReportedOnce(t *testing.T) {
	eachStore(t, func(t *testing.T, a, _ testClient) {
		c, resets := watchingResets(t, a.store)
		for _, step := range []struct{ record, want string }{
			{`{"v":3,"token":49}`, ""}, {`{"v":3,"token":10}`, "k: 51 to 11"}, {"", "k: 53 to 1"},
		} {
			if tamper(t, a.store, step.record); step.record == "" {
				_ = a.store.Remove(t.Context(), "k")
			}
			for range 2 {
				mustRelease(t, mustAcquire(t, c, "k"))
			}
			if got := resets(); got != step.want {
				t.Errorf("after %q: reported %q, want %q", step.record, got, step.want)
			}
		}
	})
}

func TestResetIsLoggedWithCauseAndRemedy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, log := newLoggingClient(t, memory.New(), "a")
		for _, record := range []string{`{"v":3,"token":49}`, freeRecord} {
			tamper(t, a.store, record)
			mustRelease(t, mustAcquire(t, a.Client, "k"))
		}
		got := log()
		for _, want := range []string{"level=ERROR", "went back from 50 to 8", "restored from a backup", "FirstToken"} {
			if !strings.Contains(got, want) {
				t.Errorf("the log lacks %q:\n%s", want, got)
			}
		}
	})
}

func TestResetIsNotReportedForSingleUseLock(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		c, resets := watchingResets(t, a.store)
		l := mustAcquire(t, b.Client, "k", lock.WithDeleteOnRelease())
		if _, err := c.TryAcquire(t.Context(), "k", lock.WithDeleteOnRelease()); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		mustRelease(t, l)
		mustRelease(t, mustAcquire(t, c, "k", lock.WithDeleteOnRelease()))
		if got := resets(); got != "" {
			t.Errorf("reported %s", got)
		}
	})
}

func TestResetEndsLeaseAtNextRenewal(t *testing.T) {
	for record, want := range map[string]lock.LostReason{
		freeRecord: lock.LostReset, heldBy("b", 1): lock.LostReset, "": lock.LostFreed,
	} {
		eachStore(t, func(t *testing.T, a, _ testClient) {
			tamper(t, a.store, freeRecord)
			l := mustAcquire(t, a.Client, "k")
			if tamper(t, a.store, record); record == "" {
				_ = a.store.Remove(t.Context(), "k")
			}
			<-l.Context().Done()
			if got := lostReason(context.Cause(l.Context())); got != want || fakeNow() != renewEvery {
				t.Errorf("%q: %s at %s, want %s at %s", record, got, fakeNow(), want, renewEvery)
			}
		})
	}
}

func TestResetIsReportedByRelease(t *testing.T) {
	eachStore(t, func(t *testing.T, a, _ testClient) {
		tamper(t, a.store, freeRecord)
		l := mustAcquire(t, a.Client, "k")
		tamper(t, a.store, heldBy("b", 1))
		if got := lostReason(l.Release(t.Context())); got != lock.LostReset || record(t, a.store) != heldBy("b", 1) {
			t.Errorf("%s; the record is %s", got, record(t, a.store))
		}
	})
}

func TestRenewRetriesUntilStoreIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		time.Sleep(time.Second)
		a.store.always(unavailable)
		time.AfterFunc(2*time.Second, func() {
			if err := l.RenewErr(); err == nil || lock.Definite(err) {
				t.Errorf("RenewErr during the outage: %v", err)
			}
			a.store.set(nil)
		})
		if err := l.Renew(t.Context()); err != nil || l.RenewErr() != nil {
			t.Fatalf("%v; RenewErr: %v", err, l.RenewErr())
		}
		wantNear(t, "renewed at", fakeNow(), 3*time.Second, ttl/20)
		wantNear(t, "ends", l.ValidUntil(), time.Second+validFor, 0) // any copy may have been the one that was applied
	})
}
