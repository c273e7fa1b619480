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

func TestFreeLockCosts(t *testing.T) {
	type cost struct{ roundTrips, requests int64 } // to acquire, and with the release
	for name, c := range map[string]struct {
		kind string
		fair bool
		mode lock.Mode
		// A new client, the same again, and twice after another client.
		want [4]cost
	}{
		"exclusive":        {"current", false, lock.Exclusive, [4]cost{{2, 3}, {1, 2}, {2, 3}, {2, 3}}},
		"a bare conflict":  {"neither", false, lock.Exclusive, [4]cost{{2, 3}, {1, 2}, {3, 4}, {2, 3}}},
		"exclusive, fair":  {"neither", true, lock.Exclusive, [4]cost{{2, 4}, {2, 4}, {2, 4}, {2, 4}}},
		"shared":           {"neither", false, lock.Shared, [4]cost{{3, 4}, {3, 4}, {3, 4}, {3, 4}}},
		"shared, and fair": {"neither", true, lock.Shared, [4]cost{{3, 5}, {3, 5}, {3, 5}, {3, 5}}},
	} {
		run(t, name, func(t *testing.T) {
			const roundTrip = 100 * ms
			s := newLink(memory.New(), allCaps[c.kind], roundTrip)
			s.steady = true
			a, other := newClient(t, s, lock.Config{Fair: c.fair}), newClient(t, s.Store, config("other"))
			var got [4]cost
			for i := range got {
				if i != 1 {
					once(t, other, lock.WithMode(c.mode))
				}
				s.requests.Store(0)
				waited := once(t, a, lock.WithMode(c.mode))
				time.Sleep(time.Second)
				got[i] = cost{int64(waited / roundTrip), s.requests.Load()}
			}
			if got != c.want {
				t.Errorf("round trips and requests: %v, want %v", got, c.want)
			}
		})
	}
}

// A client that has used many locks must forget some, but not those that it has just released.
func TestRecentLockIsReacquiredWithoutRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ago = 10
		a := newTestClient(t, memory.New(), "a")
		for i := range 3 * lock.MaxPastGrants {
			mustRelease(t, mustAcquire(t, a.Client, fmt.Sprint(i)))
			if i < ago {
				continue
			}
			a.store.takeCalls()
			mustRelease(t, mustAcquire(t, a.Client, fmt.Sprint(i-ago)))
			if calls := a.store.takeCalls(); slices.Contains(calls, "get") {
				t.Fatalf("after %d locks, the requests are %v", i, calls)
			}
		}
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
		if _, err := a.Acquire(t.Context(), "k"); !errors.Is(err, lock.ErrRefused) || fmtErr(err) != `acquire lock "k": cannot write: refused` {
			t.Error(err)
		}
		for _, f := range []func() error{
			func() error { _, err := a.Acquire(t.Context(), ""); return err },
			func() error { _, err := a.TryAcquire(t.Context(), ""); return err },
			func() error { _, err := a.Inspect(t.Context(), ""); return err },
			func() error { return a.ForceRelease(t.Context(), lock.Info{}) },
			func() error { return a.Do(t.Context(), "", nil) },
		} {
			if err := f(); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "the name is empty") {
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
			t.Errorf("%d requests in a minute, want about one each PollEvery", n)
		}
		// The calls of a client take turns to repeat their requests, so a try beside the waiter may take longer.
		for c, limit := range map[*lock.Client]time.Duration{newClient(t, a.store, config("b")): time.Second, a.Client: ttl / 2} {
			began := fakeNow()
			if _, err := c.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrUnreachable) || errors.Is(err, lock.ErrHeld) {
				t.Error(err)
			}
			wantNear(t, "a try gave up after", fakeNow()-began, 0, limit)
		}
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
				!strings.Contains(err.Error(), `the record of lock "k" is not a lock record of format 3: invalid character`) {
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
		cfg.TTL = time.Second
		cfg.RequestTimeout = time.Second
		c := newClient(t, s, cfg)
		// The first write takes one second, of which the lease is 0.99.
		s.set(func(c call) effect {
			if c.op == "cas" && c.count > 0 && fakeNow() < time.Second {
				return loseRequest // the copies
			}
			return map[call]effect{{"cas", "k", 0}: slow}[c]
		})
		l := mustAcquire(t, c, "k", lock.WithManualRenewal())
		if !l.Valid() {
			t.Error("granted a lease that is over")
		}
		wantNear(t, "valid for", l.Remaining(), 990*ms, 0)
	})
}

// bareConflictStore reports conflicts as err, without the current record.
type bareConflictStore struct {
	*testStore
	err error
}

func (s bareConflictStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	rev, err := s.testStore.CompareAndSwap(ctx, key, old, value)
	if errors.Is(err, lock.ErrConflict) {
		err = s.err
	}
	return rev, err
}

// Some stores return ErrNotFound for a record that was removed.
func TestAcquireReadsAfterConflictWithoutRecord(t *testing.T) {
	for _, conflict := range []error{&lock.ConflictError{}, lock.ErrNotFound} {
		synctest.Test(t, func(t *testing.T) {
			s := newStore(memory.New())
			a := newClient(t, bareConflictStore{s, conflict}, config("a"))
			mustRelease(t, mustAcquire(t, a, "k"))
			tamper(t, s, freeRecord)
			s.takeCalls()
			l := mustAcquire(t, a, "k")
			wantCalls(t, s, "acquire", "cas", "get", "cas")
			tamper(t, s, heldBy("b-1", 9))
			if err := l.Renew(t.Context()); lostReason(err) != lock.LostTaken || l.Token() != 8 || fakeNow() != 0 {
				t.Errorf("%v: token %d after %s; renew: %v", conflict, l.Token(), fakeNow(), err)
			}
		})
	}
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

// A read that succeeds is no progress while no write does.
func TestTryAcquireGivesUpOnFailingStore(t *testing.T) {
	for _, ops := range [][]string{nil, {"cas"}} {
		for _, e := range []effect{unavailable, breakRequest, loseRequest} {
			synctest.Test(t, func(t *testing.T) {
				c, logs := newLoggingClient(t, memory.New(), "a")
				c.store.always(e, ops...)
				_, err := c.TryAcquire(t.Context(), "k")
				limit := time.Second
				if e == loseRequest {
					limit = ttl / 2
				}
				failures := strings.Count(logs(), "a request failed")
				if !errors.Is(err, lock.ErrUnreachable) || errors.Is(err, lock.ErrHeld) || failures == 0 || fakeNow() > limit {
					t.Errorf("effect %d on %v: %d warnings in %s: %v", e, ops, failures, fakeNow(), err)
				}
			})
		}
	}
}

// losingStore lets another client write the key before each write.
type losingStore struct{ *link }

func (s losingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if _, err := s.Put(context.WithoutCancel(ctx), key, fmt.Appendf(nil, `{"v":3,"token":%d}`, s.requests.Load())); err != nil {
		return "", err
	}
	return s.link.CompareAndSwap(ctx, key, old, value)
}

func TestBackoffBoundsRequestsUnderConflicts(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			s := losingStore{newLink(memory.New(), caps, 10*ms)}
			_, err := newClient(t, s, config("a")).Acquire(t.Context(), "k", lock.WithWaitLimit(ttl))
			if !errors.Is(err, lock.ErrWaitLimit) || s.requests.Load() > 300 {
				t.Errorf("%d requests in 1,000 round trips; %v", s.requests.Load(), err)
			}
		})
	}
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
				if c.op == "cas" {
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
		wantHeld(t, b.Client)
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
		if wantNoHolder(t, err); lock.Definite(err) || !strings.Contains(err.Error(), "may still name this client") {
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
		if err := pending.err; err == nil || errors.Is(err, lock.ErrHeld) || errors.Is(err, lock.ErrWaitLimit) {
			t.Error(err)
		}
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
		tamper(t, a.store, `{"v":3,"token":1,"holder":{"id":"x","ttl_ms":1000}}`)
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

func TestCanceledAcquireBlamesSilentStore(t *testing.T) {
	for wait, want := range map[time.Duration]bool{ttl / 100: false, ttl / 3: true} {
		run(t, wait.String(), func(t *testing.T) {
			s := newLink(memory.New(), allCaps["neither"], time.Millisecond)
			s.silent.Store(true)
			_, err := newClient(t, s, lock.Config{TTL: ttl}).Acquire(within(t, wait), "k")
			if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, lock.ErrUnreachable) != want {
				t.Error(err)
			}
		})
	}
}

func TestOverdueWaiterIsGrantedFullLease(t *testing.T) {
	run(t, "released during an outage", func(t *testing.T) {
		s := newLink(memory.New(), allCaps["neither"], time.Millisecond)
		l := mustAcquire(t, newClient(t, s.Store, lock.Config{TTL: ttl}), "k")
		time.AfterFunc(ttl/10, func() {
			s.down.Store(true)
			mustRelease(t, l)
		})
		time.AfterFunc(ttl*8/10, func() { s.down.Store(false) })
		next := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), "k")
		if left := next.Remaining(); left < ttl/2 {
			t.Errorf("granted a lease with %s left", left)
		}
	})
}

func TestTryWithLongTTLGivesUpAfter15Seconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.always(breakRequest)
		if _, err := newClient(t, a.store, lock.Config{TTL: time.Hour}).TryAcquire(t.Context(), "k"); !errors.Is(err, errBroken) || fakeNow() > 15*time.Second {
			t.Errorf("after %s: %v", fakeNow(), err)
		}
	})
}

// A command that waits for the lock with a limit, and then closes its client, must exit soon after
// that limit, whatever the client was doing when the store stopped answering.
func TestWaitLimitAndCloseReturnPromptlyIfStoreHangs(t *testing.T) {
	const limit = 3 * time.Second
	for ttl, overtime := range map[time.Duration]time.Duration{ttl: ttl / 6, time.Hour: 5 * time.Second} {
		for _, hangsAt := range []time.Duration{0, 7 * ms, 12 * ms, 17 * ms, 27 * ms, time.Second} {
			for _, mode := range modes {
				for _, held := range []bool{false, true} {
					eachOrder(t, fmt.Sprint(ttl, " ", hangsAt, " ", mode, " held=", held), func(t *testing.T, cfg lock.Config) {
						s := newLink(memory.New(), allCaps["watch"], 10*ms)
						s.steady = true
						if held {
							mustAcquire(t, newClient(t, s.Store, config("holder")), "k")
						}
						cfg.TTL = ttl
						c := newClient(t, s, cfg)
						time.AfterFunc(hangsAt, func() { s.silent.Store(true) })
						_, err := c.Acquire(t.Context(), "k", lock.WithMode(mode), lock.WithWaitLimit(limit))
						if (err != nil || held) && !errors.Is(err, lock.ErrWaitLimit) {
							t.Error(err)
						}
						returned := fakeNow()
						wantNear(t, "Acquire took", returned, 0, limit+overtime)
						_ = c.Close(t.Context())
						wantNear(t, "Close took", fakeNow()-returned, 0, overtime)
						wantIdle(t, c)
					})
				}
			}
		}
	}
}

// The client writes without reading first only once, since a write costs more than a read.
func TestRepeatedTryOfFormerHolderOnlyReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		once(t, p[0].Client)
		mustAcquire(t, p[1].Client, "k")
		p[0].store.takeCalls()
		for range 3 {
			if _, err := p[0].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
				t.Fatal(err)
			}
		}
		wantCalls(t, p[0].store, "three tries", "cas", "get", "get")
	})
}
