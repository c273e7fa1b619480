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
				wantNear(t, "taken over after", fakeNow()-began, takeoverAfter, 100*ms)
				if l.Token() <= first.Token() {
					t.Errorf("token %d after %d", l.Token(), first.Token())
				}
				return
			}
			if !errors.Is(err, lock.ErrHeld) {
				t.Fatal(err)
			}
			time.Sleep(100 * ms)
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

// b has seen a's last heartbeat, and b's requests fail until just before the lock can be
// taken over. b takes over with its next request.
func TestTakeoverIsNotDelayedByBackoff(t *testing.T) {
	for _, failing := range []effect{unavailable, breakRequest} {
		eachStore(t, func(t *testing.T, a, b testClient) {
			mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			pending := startAcquire(t.Context(), b.Client, "k")
			synctest.Wait()
			b.store.always(failing)
			time.Sleep(takeoverAfter - time.Millisecond)
			b.store.set(nil)
			wantNear(t, "taken over", pending.wait(t), takeoverAfter, ttl/20)
		})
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
			s := &breakingWatch{newStore(a.store.Store), takeoverAfter - time.Duration(i+1)*20*ms}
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

// A shared lock can be taken over only when the leases of all readers have ended.
func TestTakeoverWaitsForAllReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		tamper(t, a.store, `{"v":3,"token":5,"readers":["x","y"],"read_token":5,"data":"AQI=","attributes":{"zone":"b"}}`)
		put(t, a.store.Store, readerKey("x"), `{"v":3,"token":1,"holder":{"id":"x","ttl_ms":20000}}`)
		put(t, a.store.Store, readerKey("y"), `{"v":3,"token":1,"holder":{"id":"y","ttl_ms":1000}}`)
		l := mustAcquire(t, a.Client, "k")
		wantNear(t, "taken over after", fakeNow(), 20_200*ms, 0)
		info, err := a.Inspect(t.Context(), "k")
		if err != nil || info.Token != 6 || info.Mode != lock.Exclusive || len(info.Holders) != 1 || info.Holders[0].Owner != "a" ||
			!bytes.Equal(info.Data, []byte{1, 2}) || info.Attributes["zone"] != "b" || info.Name != "k" || info.Revision == "" {
			t.Errorf("taken over: %+v, %v", info, err)
		}
		mustRelease(t, l)
		wantKeys(t, a.store.Store, "k")
	})
}

// A renewal restarts the wait of every waiter.
func TestTakeoverWaitRestartsAtEachHeartbeat(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		pending := startAcquire(t.Context(), b.Client, "k")
		for range 5 {
			time.Sleep(validFor - time.Millisecond)
			if err := l.Renew(t.Context()); err != nil {
				t.Fatalf("%v", err)
			}
		}
		renewed := fakeNow()
		slack := ttl / 8 // a poll, with jitter
		if b.store.caps.Watch {
			slack = 0
		}
		wantNear(t, "taken over", pending.wait(t), renewed+takeoverAfter, slack)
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

func TestTakeoverFromCachedViewNeedsNoWait(t *testing.T) {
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
		wantCalls(t, b.store, "a takeover", "get", "cas")
	})
}

func TestTakeoverByRepeatedShortWait(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		if _, err := b.Acquire(t.Context(), "k", lock.WithWaitLimit(2*time.Second)); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		mustAcquire(t, b.Client, "k", lock.WithWaitLimit(2*time.Second))
	})
}

// A client tries more locks in turn than it remembers grants of.
func TestTakeoverByTryOverManyNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		mustAcquire(t, newClient(t, mem, config("dead")), "k", lock.WithManualRenewal())
		c := newClient(t, mem, config("b"))
		if _, err := c.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		for i := range 2*lock.MaxPastGrants + 100 {
			mustRelease(t, mustAcquire(t, c, fmt.Sprint(i)))
		}
		time.Sleep(takeoverAfter)
		if _, err := c.TryAcquire(within(t, time.Second), "k"); err != nil { // too short to watch the holder again
			t.Error(err)
		}
	})
}

// Each try is by a new client, which has no time to watch the holder, as in a serverless function.
func TestWallClockTakeover(t *testing.T) {
	const skew, expiry = time.Second, ttl + 2*time.Second + time.Millisecond
	for _, c := range []struct {
		name                  string
		holderSkew, trySkew   time.Duration
		holderError, tryError time.Duration // of the wall clocks
		after                 time.Duration
		granted, advice       bool
	}{
		{"expired", skew, skew, 0, 0, expiry, true, false},
		{"not yet", skew, skew, 0, 0, expiry - 1, false, false},
		{"the worst clocks, at the end of the lease", skew, skew, -skew, skew, ttl, false, false},
		{"the worst clocks, expired", skew, skew, skew, -skew, expiry + 2*skew, true, false},
		{"only the holder opts in", skew, 0, 0, 0, time.Hour, false, true},
		{"only the other opts in", 0, skew, 0, 0, time.Hour, false, true},
		{"neither", 0, 0, 0, 0, time.Hour, false, true},
	} {
		run(t, c.name, func(t *testing.T) {
			mem := memory.New()
			client := func(skew, wrongBy time.Duration) *lock.Client {
				return newClient(t, mem, lock.Config{TTL: ttl, MaxClockSkew: skew, WallClock: func() time.Time { return time.Now().Add(wrongBy) }})
			}
			mustAcquire(t, client(c.holderSkew, c.holderError), "k", lock.WithManualRenewal())
			time.Sleep(c.after)
			l, err := client(c.trySkew, c.tryError).TryAcquire(within(t, time.Nanosecond), "k")
			if c.granted && (err != nil || l.Token() != 2) || !c.granted && !errors.Is(err, lock.ErrHeld) ||
				strings.Contains(fmtErr(err), "Config.MaxClockSkew") != c.advice {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestWallClockSparesLiveHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := memory.New(), lock.Config{TTL: ttl, MaxClockSkew: time.Second}
		mustAcquire(t, newClient(t, mem, cfg), "k")
		for range 10 {
			if _, err := newClient(t, mem, cfg).Acquire(t.Context(), "k", lock.WithWaitLimit(5*time.Second)); !errors.Is(err, lock.ErrHeld) {
				t.Fatal(err)
			}
		}
	})
}

func TestWallClockAdviceAfterShortWait(t *testing.T) {
	for name, c := range map[string]struct {
		skew   time.Duration
		record string
	}{
		"no wall clock":            {0, heldBy("dead", 1)},
		"the holder has no expiry": {time.Second, heldBy("dead", 1)},
	} {
		run(t, name, func(t *testing.T) {
			s := newStore(memory.New())
			tamper(t, s, c.record)
			client := newClient(t, s, lock.Config{MaxClockSkew: c.skew})
			for _, first := range []bool{true, false} { // a client that comes back needs no advice
				var held *lock.HeldError
				_, err := client.Acquire(t.Context(), "k", lock.WithWaitLimit(2*time.Second))
				if !errors.As(err, &held) || held.NeedsWallClock != first {
					t.Errorf("first call: %t; %v", first, err)
				}
			}
		})
	}
}
