package lock_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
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
		{"taken over", heldBy("b-1", 2, 0), lock.LostTaken},
		{"taken over and released", `{"v":2,"token":2}`, lock.LostTaken},
		{"freed", `{"v":2,"token":1}`, lock.LostFreed},
		{"removed", "", lock.LostFreed},
		{"same token, another holder", heldBy("b-1", 1, 0), lock.LostTaken},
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
		const left = 5500 * time.Millisecond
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
			tamper(t, a.store, fmt.Sprintf(`{"v":2,"token":%d}`, earlier))
			next := mustAcquire(t, b.Client, "k")
			time.Sleep(renewEvery + time.Second)
			if l.Valid() || !next.Valid() {
				t.Errorf("valid: %t and %t", l.Valid(), next.Valid())
			}
		})
	}
}

// pausingRuntime pauses a renewal for a TTL just after it has read the clock to extend its lease.
// The task that would end the lease does not run in time either.
type pausingRuntime struct{ fakeRuntime }

func (pausingRuntime) Now() time.Duration {
	now := fakeNow()
	if pc, _, _, _ := runtime.Caller(1); strings.HasSuffix(runtime.FuncForPC(pc).Name(), ".extend") {
		time.Sleep(ttl - renewEvery)
	}
	return now
}

func (pausingRuntime) GoWithin(time.Duration, func()) (stop func() bool) {
	return func() bool { return true }
}

func TestValidUntilInThePastIsFinal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := mustAcquire(t, newClientOn(t, memory.New(), pausingRuntime{}, config("a")), "k", lock.WithManualRenewal())
		time.Sleep(renewEvery)
		seen := make(chan time.Duration, 1)
		time.AfterFunc(validFor-renewEvery+time.Millisecond, func() { seen <- l.ValidUntil() })
		err := l.Renew(t.Context())
		if end := <-seen; !errors.Is(err, lock.ErrLost) || l.ValidUntil() != end {
			t.Errorf("valid until %s, and then until %s: %v", end, l.ValidUntil(), err)
		}
	})
}

// rival changes the record before each write.
type rival struct{ *link }

func (s rival) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if rec, err := s.Store.Get(ctx, key); err == nil && fakeNow() > time.Second && fakeNow() < ttl {
		_, _ = s.Put(ctx, key, rec.Value)
	}
	return s.link.CompareAndSwap(ctx, key, old, value)
}

func TestLostErrorHasCause(t *testing.T) {
	block := func(ctx context.Context) error { <-ctx.Done(); return nil }
	for want, c := range map[string]struct {
		option       lock.Option
		silent, race bool
	}{
		"did not call Renew":             {option: lock.WithManualRenewal()},
		"too slow for the TTL":           {option: lock.WithOwner("a"), silent: true},
		"keeps conflicting":              {option: lock.WithOwner("a"), race: true},
		"health check has not returned":  {option: lock.WithHealthCheck(block)},
		"health check: connection reset": {option: lock.WithHealthCheck(func(context.Context) error { return errBroken })},
	} {
		run(t, want, func(t *testing.T) {
			s := newRemote()
			var store lock.Store = s
			if c.race {
				store = rival{s}
			}
			l := mustAcquire(t, newClient(t, store, lock.Config{TTL: ttl, RequestTimeout: ttl}), "k", c.option)
			s.silent.Store(c.silent)
			time.Sleep(ttl)
			if err := context.Cause(l.Context()); lostReason(err) != lock.LostExpired || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v", err)
			}
		})
	}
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
