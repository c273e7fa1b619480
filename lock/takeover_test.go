package lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestTakeoverByRepeatedTryAcquire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		first := mustAcquire(t, a.Client, "k")
		a.store.always(loseRequest)
		began := fakeNow()
		for {
			l, err := b.TryAcquire(t.Context(), "k")
			if err == nil {
				wantNear(t, "taken over after", fakeNow()-began, takeoverAfter, 100*time.Millisecond)
				if l.Token() <= first.Token() {
					t.Errorf("token %d after %d", l.Token(), first.Token())
				}
				return
			}
			if !errors.Is(err, lock.ErrHeld) {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

func TestTakeoverByWaiter(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			s := newStore(a.store.Store)
			s.caps = caps
			b := newClientOn(t, s, bareRuntime{fakeRuntime{}}, config("b"))
			first := mustAcquire(t, a.Client, "k")
			time.Sleep(renewEvery + time.Second) // one renewal
			a.store.always(loseRequest)
			began := fakeNow()
			l := mustAcquire(t, b, "k")
			wantNear(t, "taken over after", fakeNow()-began, takeoverAfter, 0)
			if first.Valid() || context.Cause(first.Context()) == nil || l.Token() != first.Token()+1 {
				t.Errorf("first valid: %t, cause %v; token %d", first.Valid(), context.Cause(first.Context()), l.Token())
			}
		})
	}
}

// b has seen a's last heartbeat, and b's requests fail until just before the lock can
// be taken over. b still takes over on time.
func TestTakeoverIsNotDelayedByBackoff(t *testing.T) {
	for _, failing := range []effect{unavailable, breakRequest} {
		for name, caps := range allCaps {
			for i := range 20 {
				synctest.Test(t, func(t *testing.T) {
					a := newTestClient(t, memory.New(), "a")
					s := newStore(a.store.Store)
					s.caps = caps
					b := newClient(t, s, config("b"))
					mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
					a.store.always(loseRequest)
					if _, err := b.TryAcquire(t.Context(), "k"); err == nil {
						t.Fatal("granted")
					}
					free := fakeNow() + takeoverAfter
					s.always(failing)
					pending := startAcquire(t.Context(), b, "k")
					time.Sleep(takeoverAfter - time.Duration(i+1)*10*time.Millisecond)
					s.set(nil)
					wantNear(t, fmt.Sprintf("%s, effect %d: taken over", name, failing), pending.wait(t), free, 0)
				})
			}
		}
	}
}

// breakingWatch is a store whose watch fails after a while.
type breakingWatch struct {
	*testStore
	after time.Duration
}

func (s *breakingWatch) Wait(ctx context.Context, _ string, _ lock.Revision) (lock.Record, error) {
	timer := time.NewTimer(s.after)
	defer timer.Stop()
	select {
	case <-timer.C:
		return lock.Record{}, lock.ErrUnavailable
	case <-ctx.Done():
		return lock.Record{}, lock.CauseOf(ctx)
	}
}

// After a watch that fails late, only the rest of the wait remains.
func TestTakeoverIsNotDelayedByFailedWatch(t *testing.T) {
	for i := range 20 {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			s := &breakingWatch{newStore(a.store.Store), takeoverAfter - time.Duration(i+1)*20*time.Millisecond}
			b := newClient(t, s, config("b"))
			mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			a.store.always(loseRequest)
			began := fakeNow()
			mustRelease(t, mustAcquire(t, b, "k"))
			wantNear(t, "taken over after", fakeNow()-began, takeoverAfter, 0)
		})
	}
}

// A waiter uses the TTL of the holder, not its own.
func TestTakeoverUsesHoldersTTL(t *testing.T) {
	for _, ttls := range [][2]time.Duration{{ttl, 3 * time.Second}, {3 * time.Second, ttl}} {
		for name, caps := range allCaps {
			synctest.Test(t, func(t *testing.T) {
				mem := memory.New()
				stores := [2]*testStore{newStore(mem), newStore(mem)}
				var clients [2]*lock.Client
				for i := range clients {
					stores[i].caps = caps
					clients[i] = newClient(t, stores[i], lock.Config{Owner: fmt.Sprint(i), TTL: ttls[i], MaxClockDriftPPM: 20_000})
				}
				l := mustAcquire(t, clients[0], "k", lock.WithManualRenewal())
				wantNear(t, "the holder's lease", l.Remaining(), ttls[0]*98/100, 0)
				stores[0].always(loseRequest)
				_, err := clients[1].TryAcquire(t.Context(), "k")
				var held *lock.HeldError
				if !errors.As(err, &held) || held.TTL != ttls[0] || held.FreeIn != ttls[0]*102/100 {
					t.Errorf("%s: %+v", name, held)
				}
				began := fakeNow()
				next := mustAcquire(t, clients[1], "k", lock.WithManualRenewal())
				wantNear(t, "taken over after", fakeNow()-began, ttls[0]*102/100, 0)
				wantNear(t, "its lease", next.Remaining(), ttls[1]*98/100, 0)
				if err := next.Renew(t.Context()); err != nil {
					t.Fatal(err)
				}
				wantNear(t, "its renewed lease", next.Remaining(), ttls[1]*98/100, 0)
			})
		}
	}
}

// A shared lock can be taken over only when the leases of all holders have ended. The
// waiter at the head of the queue has died by then, and is dropped.
func TestTakeoverWaitsForAllReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		tamper(t, a.store, `{"v":1,"token":5,"mode":"shared","holders":[{"id":"x-1","owner":"x","ttl_ms":20000,"beat":0},{"id":"y-1","owner":"y","ttl_ms":1000,"beat":0}],`+
			`"queue":[{"id":"z-1","owner":"z","ttl_ms":1000,"beat":0}],"data":"AQI=","attributes":{"zone":"b"}}`)
		began := fakeNow()
		l := mustAcquire(t, a.Client, "k")
		wantNear(t, "taken over after", fakeNow()-began, 20_200*time.Millisecond, 25*time.Millisecond) // z has its turn first
		info, err := a.Inspect(t.Context(), "k")
		if err != nil || info.Token != 6 || info.Mode != lock.Exclusive || len(info.Holders) != 1 || info.Holders[0].Owner != "a" ||
			!bytes.Equal(info.Data, []byte{1, 2}) || info.Attributes["zone"] != "b" || info.Name != "k" || info.Revision == "" {
			t.Errorf("taken over: %+v, %v", info, err)
		}
		mustRelease(t, l)
		if got := record(t, a.store); strings.Contains(got, `"queue"`) || strings.Contains(got, `"holders"`) {
			t.Errorf("released: %s", got)
		}
	})
}

// A renewal restarts the wait of every waiter.
func TestTakeoverWaitRestartsAtEachHeartbeat(t *testing.T) {
	for name, caps := range allCaps {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			s := newStore(a.store.Store)
			s.caps = caps
			b := newClient(t, s, config("b"))
			l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			pending := startAcquire(t.Context(), b, "k")
			for range 5 {
				time.Sleep(validFor - time.Millisecond)
				if err := l.Renew(t.Context()); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			renewed := fakeNow()
			slack := ttl / 8 // a poll, with jitter
			if caps.Watch {
				slack = 0
			}
			wantNear(t, name+": taken over", pending.wait(t), renewed+takeoverAfter, slack)
		})
	}
}

func TestTakeoverByPollingSkipsLastRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newPollingClient(t, mem)
		mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		last, at := "", time.Duration(0)
		b.store.set(func(c call) effect {
			takeover := c.op == "cas" && c.count > 1 // TryAcquire, and joining the queue
			if takeover && last == "get" && fakeNow() == at {
				t.Error("it read and wrote at the same instant")
			}
			last, at = c.op, fakeNow()
			return pass
		})
		time.Sleep(time.Second)
		if _, err := b.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		mustAcquire(t, b.Client, "k")
	})
}

// The wait counts from when the heartbeat was first seen, whatever happened to our
// own writes since.
func TestTakeoverTimeSurvivesWriteInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		a.store.always(loseRequest)
		b.store.once(breakRequest, "cas")
		began := fakeNow()
		mustAcquire(t, b.Client, "k")
		wantNear(t, "taken over", fakeNow()-began, takeoverAfter, time.Second)
	})
}

func TestTakeoverFromCachedViewIsOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		a.store.always(loseRequest)
		if _, err := b.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		time.Sleep(takeoverAfter)
		b.store.takeCalls()
		if _, err := b.TryAcquire(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		wantCalls(t, b.store, "a takeover", "cas")
	})
}

// A takeover waits for the lock delay; a release does not.
func TestLockDelay(t *testing.T) {
	const delay = 20 * time.Second
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		s, cfg := newStore(mem), config("a")
		cfg.LockDelay = delay
		a, b := newClient(t, s, cfg), newTestClient(t, mem, "b")

		l := mustAcquire(t, a, "k")
		waiting := startAcquire(t.Context(), b.Client, "k")
		time.Sleep(renewEvery + time.Second) // one renewal
		released := fakeNow()
		mustRelease(t, l)
		wantNear(t, "handed over after", waiting.wait(t)-released, 0, 0)
		mustRelease(t, waiting.lease)

		l = mustAcquire(t, a, "k")
		time.Sleep(renewEvery + time.Second)
		s.always(loseRequest)
		began := fakeNow()
		waiting = startAcquire(t.Context(), b.Client, "k")
		<-l.Context().Done()
		ended := fakeNow() - began
		if ended > validFor {
			t.Errorf("the lease ended after %s", ended)
		}
		if taken := waiting.wait(t) - began; taken < ended+delay || taken > 2*ttl+delay {
			t.Errorf("the lease ended after %s, and the lock was taken over after %s", ended, taken)
		}
	})
}

// The lock delay also applies to an adopted lease.
func TestLockDelayOfAdoptedLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := memory.New(), config("b")
		cfg.LockDelay = time.Minute
		a, b := newTestClient(t, mem, "a"), newClient(t, newStore(mem), cfg)
		l, err := b.Adopt(t.Context(), mustAbandon(t, mustAcquire(t, a.Client, "k")))
		if err != nil {
			t.Fatal(err)
		}
		wantNear(t, "remaining", l.Remaining(), validFor, 0)
		info, err := a.Inspect(t.Context(), "k")
		if err != nil || info.Holders[0].TTL != ttl+time.Minute {
			t.Errorf("the record has the ttl %+v, %v", info.Holders, err)
		}
	})
}
