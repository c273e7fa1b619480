package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	slowtest "github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

func TestSessionRenewsManyLocksWithOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b")
		var leases []*lock.Lease
		for i := range 100 {
			leases = append(leases, mustAcquire(t, a.Client, fmt.Sprint("k", i)))
		}
		a.store.takeCalls()
		time.Sleep(10 * ttl)
		if n := len(a.store.takeCalls()); n < 29 || n > 31 {
			t.Errorf("%d requests in ten leases, want one each third of a lease", n)
		}
		if _, err := b.TryAcquire(t.Context(), "k7"); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("while the session lives: %v", err)
		}
		for _, l := range leases {
			if !l.Valid() {
				t.Fatalf("the lease of %s is not valid", l.Name())
			}
		}
	})
}

// All locks of a dead client are free at once, up to TTL/4 later than without a session.
func TestSessionLocksAreTakenOverAfterDeath(t *testing.T) {
	for name, caps := range allCaps {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := memory.New()
				a, b := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b")
				b.store.caps = caps
				b.Client = newClient(t, b.store, config("b"))
				l1, l2 := mustAcquire(t, a.Client, "k1"), mustAcquire(t, a.Client, "k2")
				waiting := startAcquire(t.Context(), b.Client, "k1")
				time.Sleep(2*ttl + renewEvery/2)
				if waiting.ended() {
					t.Fatal("the lock was taken from a live session")
				}
				a.store.always(loseRequest)
				began := fakeNow()
				at := waiting.wait(t)
				if l1.Valid() || l2.Valid() || at-began > takeoverAfter+ttl/4+time.Second {
					t.Errorf("taken over after %s; the old leases are valid: %t, %t", at-began, l1.Valid(), l2.Valid())
				}
				if _, err := b.TryAcquire(t.Context(), "k2"); err != nil {
					t.Errorf("the second lock of the dead session: %v", err)
				}
			})
		})
	}
}

// The record of a lock with a session does not change while the lock is held.
func TestSessionLockIsReleasedToWaiter(t *testing.T) {
	for name, caps := range allCaps {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := memory.New()
				a := newSessionClient(t, mem, "a")
				s := newStore(mem)
				s.caps = caps
				l := mustAcquire(t, a.Client, "k")
				ctx, cancel := context.WithTimeout(t.Context(), 4*ttl)
				defer cancel()
				waiting := startAcquire(ctx, newClient(t, s, config("b")), "k")
				time.Sleep(3 * ttl)
				released := fakeNow()
				mustRelease(t, l)
				wantNear(t, "granted", waiting.wait(t), released, ttl/8) // a poll, with jitter
			})
		})
	}
}

// A client whose session was lost opens another.
func TestSessionLossEndsAllLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSessionClient(t, memory.New(), "a")
		l1, l2 := mustAcquire(t, a.Client, "k1"), mustAcquire(t, a.Client, "k2")
		a.store.always(loseRequest)
		for _, l := range []*lock.Lease{l1, l2} {
			<-l.Context().Done()
			if l.Valid() || l.Remaining() != 0 {
				t.Errorf("%s was reported lost, and is valid for %s", l.Name(), l.Remaining())
			}
			var lost *lock.LostError
			if err := l.Renew(t.Context()); !errors.As(err, &lost) || lost.Name != l.Name() {
				t.Errorf("renewing %s after its loss: %v", l.Name(), err)
			}
		}
		a.store.set(nil)
		next := mustAcquire(t, a.Client, "k3")
		if !next.Valid() {
			t.Error("the next lease is not valid")
		}
		if err := l1.Release(t.Context()); err != nil && !errors.Is(err, lock.ErrLost) {
			t.Errorf("release of a lost lease: %v", err)
		}
	})
}

// While the session lives, the record of a release that failed would hold the lock forever.
func TestSessionRetriesFailedReleaseInBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b")
		l := mustAcquire(t, a.Client, "k")
		a.store.set(func(c call) effect {
			if c.key == "k" {
				return unavailable
			}
			return pass // the session continues
		})
		if err := l.Release(t.Context()); err == nil {
			t.Fatal("the release succeeded without the store")
		}
		time.Sleep(5 * ttl)
		if _, err := b.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Fatalf("the record does not name the session: %v", err)
		}
		a.store.set(nil)
		time.Sleep(2 * time.Second)
		if _, err := b.TryAcquire(t.Context(), "k"); err != nil {
			t.Errorf("after the store came back: %v", err)
		}
	})
}

func TestSessionDataIsStoredByRenew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b")
		l := mustAcquire(t, a.Client, "k")
		l.SetData([]byte("one"))
		if err := l.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := strings.TrimSpace(dataOf(t, b.Client)); got != "one" {
			t.Errorf("others read %q", got)
		}
	})
}

// The record of an abandoned lease must not depend on the session of its old holder,
// which may end at once or continue forever.
func TestSessionIsLeftByAbandon(t *testing.T) {
	for _, e := range []effect{pass, breakReply, breakRequest, loseReply, loseRequest} {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			a, b, c := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b"), newTestClient(t, mem, "c")
			l1, l2 := mustAcquire(t, a.Client, "k1"), mustAcquire(t, a.Client, "k2")
			a.store.once(e, "cas")
			l1.Abandon()
			waiting := startAcquire(t.Context(), c.Client, "k1")
			time.Sleep(3 * ttl)
			if !waiting.ended() || waiting.err != nil {
				t.Errorf("effect %d: it blocks the lock for as long as its old holder lives", e)
			}
			h := l2.Abandon()
			if err := a.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			if _, err := c.TryAcquire(t.Context(), "k2"); !errors.Is(err, lock.ErrHeld) {
				t.Errorf("effect %d: it ended with its old holder: %v", e, err)
			}
			if _, err := b.Adopt(t.Context(), h); err != nil {
				t.Errorf("effect %d: %v", e, err)
			}
		})
	}
}

func TestSessionIsLeftOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSessionClient(t, memory.New(), "a")
		l, released := mustAcquire(t, a.Client, "k"), mustAcquire(t, a.Client, "released")
		mustRelease(t, released)
		a.store.takeCalls()
		a.store.once(breakReply, "cas")
		l.Abandon()
		wantCalls(t, a.store, "abandoning a lease by a write without a reply", "get", "cas", "get")
		released.Abandon()
		wantCalls(t, a.store, "abandoning a lease that was released")
	})
}

// A process that restarts adopts a lease that it has not abandoned.
func TestSessionIsLeftByAdopt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b, c := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b"), newTestClient(t, mem, "c")
		h := mustAcquire(t, a.Client, "k").Handle()
		a.store.always(loseRequest) // it has died
		time.Sleep(time.Second)
		l, err := b.Adopt(t.Context(), h)
		if err != nil {
			t.Fatal(err)
		}
		waiting := startAcquire(t.Context(), c.Client, "k")
		time.Sleep(3 * ttl)
		if waiting.ended() && l.Valid() {
			t.Error("taken over while the adopted lease is valid")
		}
		mustRelease(t, l)
		waiting.wait(t)
	})
}

// A write that was lost must not be watched for as long as the session lives.
func TestSessionRollbackIsBounded(t *testing.T) {
	for _, known := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			a, b := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b")
			mustAcquire(t, a.Client, "other")
			if known {
				mustRelease(t, mustAcquire(t, a.Client, "k"))
			}
			a.store.set(func(c call) effect {
				if c.key == "k" && c.op == "cas" {
					return delayRequest
				}
				return pass
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := a.Acquire(ctx, "k"); err == nil {
				t.Fatal("acquired without a reply")
			}
			a.store.set(nil)
			time.Sleep(2 * ttl)
			a.store.takeCalls()
			time.Sleep(10 * ttl)
			if n := len(a.store.takeCalls()); n > 31 {
				t.Errorf("%d requests in ten leases, want those of the session", n)
			}
			a.store.applyDelayed()
			if _, err := b.TryAcquire(t.Context(), "k"); err != nil {
				t.Errorf("after the write was applied: %v", err)
			}
		})
	}
}

// A late request may create a record that was removed. No session may keep it.
func TestSessionDoesNotKeepRecreatedRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustAcquire(t, a.Client, "other")
		a.store.once(delayRequest, "cas")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := a.Acquire(ctx, "k", lock.WithDeleteOnRelease()); err == nil {
			t.Fatal("acquired without a reply")
		}
		l := mustAcquire(t, b.Client, "k", lock.WithDeleteOnRelease())
		time.Sleep(renewEvery)
		mustRelease(t, l)
		a.store.applyDelayed()
		ctx, cancel = context.WithTimeout(t.Context(), takeoverAfter+time.Second)
		defer cancel()
		if _, err := b.Acquire(ctx, "k", lock.WithDeleteOnRelease()); err != nil {
			t.Error(err)
		}
	})
}

// The client's cache is bounded, and a takeover must not depend on it.
func TestSessionTakeoverSurvivesCacheEviction(t *testing.T) {
	slowtest.Test(t)
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustAcquire(t, a.Client, "k")
		a.store.always(loseRequest)
		ctx, cancel := context.WithTimeout(t.Context(), 3*ttl)
		defer cancel()
		waiting := startAcquire(ctx, b.Client, "k")
		for round := 0; !waiting.ended(); round++ {
			for i := range 4200 {
				mustRelease(t, mustAcquire(t, b.Client, fmt.Sprint(round%2, "-", i), lock.WithManualRenewal()))
			}
			time.Sleep(ttl / 2)
		}
		if waiting.err != nil {
			t.Error(waiting.err)
		}
	})
}

// A lost lease need not be released.
func TestSessionLostMemberIsUntracked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newSessionClient(t, mem, "a")
		l := mustAcquire(t, a.Client, "k")
		tamper(t, newStore(mem), `{"v":1,"token":1}`)
		l.SetData([]byte("one"))
		if err := l.Renew(t.Context()); !errors.Is(err, lock.ErrLost) {
			t.Fatalf("the record was freed: %v", err)
		}
		if n, _, _ := a.Tracked(); n != 1 {
			t.Errorf("the client keeps %d leases, want only its session", n)
		}
	})
}

// The holder of a lock that has a session does not read its record.
func TestSessionForceRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b")
		l := mustAcquire(t, a.Client, "k")
		err := b.ForceRelease(t.Context(), "k", l.Token())
		if !errors.Is(err, lock.ErrRefused) {
			t.Fatalf("got %v", err)
		}
		_, after, _ := strings.Cut(err.Error(), `release the lock "`)
		session, _, _ := strings.Cut(after, `"`)
		if err := b.ForceRelease(t.Context(), session, 1); err != nil {
			t.Fatal(err)
		}
		<-l.Context().Done()
		mustAcquire(t, b.Client, "k")
	})
}

func TestSessionTryAcquireReturnsDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSessionClient(t, memory.New(), "a")
		a.store.always(unavailable)
		ctx, cancel := context.WithTimeout(t.Context(), 10*ttl)
		defer cancel()
		if _, err := a.TryAcquire(ctx, "k"); err == nil || ctx.Err() != nil {
			t.Errorf("after %s: %v", fakeNow(), err)
		}
	})
}

// The holder may notice the end just before a late renewal of the session is confirmed.
func TestSessionEndsWhenMemberExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newSessionClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustAcquire(t, a.Client, "k").Lose(lock.LostExpired)
		ctx, cancel := context.WithTimeout(t.Context(), 3*ttl)
		defer cancel()
		if _, err := b.Acquire(ctx, "k"); err != nil {
			t.Error(err)
		}
		if l := mustAcquire(t, a.Client, "other"); !l.Valid() {
			t.Error("the next session is not valid")
		}
	})
}

// With the maximum drift, a lease is valid for at most half of its TTL.
func TestSessionWithMaximumDrift(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config("a")
		cfg.Sessions, cfg.MaxClockDriftPPM = true, 500_000
		s := newStore(memory.New())
		s.always(slow, "cas")
		a := newClient(t, s, cfg)
		mustAcquire(t, a, "k1")
		ctx, cancel := context.WithTimeout(t.Context(), ttl)
		defer cancel()
		if _, err := a.Acquire(ctx, "k2"); err != nil {
			t.Error(err)
		}
	})
}

// A reader that has not read another reader's session must not consider it dead.
func TestSessionReadersAreNotDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b, w := newSessionClient(t, mem, "a"), newSessionClient(t, mem, "b"), newTestClient(t, mem, "w")
		first := mustAcquire(t, a.Client, "k", shared())
		if _, err := b.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		time.Sleep(2 * ttl) // b has seen the record for longer than a lease
		second := mustAcquire(t, b.Client, "k", shared())
		mustRelease(t, second)
		if _, err := w.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) || !first.Valid() {
			t.Errorf("a writer joined the first reader, whose lease is valid (%t): %v", first.Valid(), err)
		}
	})
}

// onLog is called with each message and the lock that it is about.
type onLog func(message, name string)

func (onLog) Enabled(context.Context, slog.Level) bool { return true }

func (f onLog) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "lock" {
			f(r.Message, a.Value.String())
		}
		return true
	})
	return nil
}

func (f onLog) WithAttrs([]slog.Attr) slog.Handler { return f }

func (f onLog) WithGroup(string) slog.Handler { return f }

// The session may be lost between the grant and the return of Acquire, when it does not know of the lease yet.
func TestSessionLostDuringAcquireLosesLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var first *lock.Lease
		cfg := config("a")
		cfg.Sessions = true
		cfg.Logger = slog.New(onLog(func(message, name string) {
			if first != nil && message == "lock granted" && name == "k2" {
				first.Lose(lock.LostExpired)
			}
		}))
		c := newClient(t, newStore(memory.New()), cfg)
		first = mustAcquire(t, c, "k1")
		if l := mustAcquire(t, c, "k2"); !errors.Is(context.Cause(l.Context()), lock.ErrLost) {
			t.Errorf("its context ended with %v", context.Cause(l.Context()))
		}
	})
}

func TestSessionMemberWarns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSessionClient(t, memory.New(), "a")
		var warned []time.Duration
		l := mustAcquire(t, a.Client, "k", lock.WithWarning(2*time.Second, func(l *lock.Lease) { warned = append(warned, l.Remaining()) }))
		a.store.always(loseRequest)
		<-l.Context().Done()
		if !slices.Equal(warned, []time.Duration{2 * time.Second}) {
			t.Errorf("warned %v before the end", warned)
		}
	})
}

// One lock was taken by force, and the client keeps the others.
func TestSessionSurvivesTakenMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSessionClient(t, memory.New(), "a")
		taken, kept := mustAcquire(t, a.Client, "k1"), mustAcquire(t, a.Client, "k2")
		taken.Lose(lock.LostTaken)
		if !kept.Valid() {
			t.Error("the other lease of the session is over")
		}
	})
}

func TestSessionTakeoverWithoutWaiting(t *testing.T) {
	brief := lock.WithWaitLimit(time.Second)
	for name, call := range map[string]func(context.Context, *lock.Client) error{
		"try":        func(ctx context.Context, c *lock.Client) error { return errOf(c.TryAcquire(ctx, "k")) },
		"try shared": func(ctx context.Context, c *lock.Client) error { return errOf(c.TryAcquire(ctx, "k", shared())) },
		"short wait": func(ctx context.Context, c *lock.Client) error { return errOf(c.Acquire(ctx, "k", brief)) },
		"semaphore": func(ctx context.Context, c *lock.Client) error {
			return errOf(c.AcquireAny(ctx, []string{"k", "l"}, brief))
		},
		"several": func(ctx context.Context, c *lock.Client) error {
			return errOf(c.AcquireAll(ctx, []string{"k", "l"}, brief))
		},
	} {
		withAndWithoutSessions(t, name, func(t *testing.T, cfg lock.Config) {
			s := newStore(memory.New())
			holder, c := newClient(t, s, lock.Config{TTL: ttl, Sessions: true}), newClient(t, s.Store, cfg)
			for _, key := range []string{"k", "l", "m"} {
				mustAcquire(t, holder, key)
			}
			for _, e := range []effect{pass, pass, loseRequest} {
				s.always(e)
				if err := call(t.Context(), c); !errors.Is(err, lock.ErrHeld) {
					t.Fatalf("while the session lasts: %v", err)
				}
				time.Sleep(takeoverAfter)
			}
			if err := call(t.Context(), c); err != nil {
				t.Errorf("a lease after the last heartbeat: %v", err)
			}
			if _, err := newClient(t, s.Store, cfg).TryAcquire(t.Context(), "m"); err != nil {
				t.Errorf("a new client, after the session was ended: %v", err)
			}
		})
	}
}

// frozenStore answers every read of a key with the first record that it returned for it.
type frozenStore struct {
	*testStore
	first map[string]lock.Record
}

func (s frozenStore) Get(ctx context.Context, key string) (lock.Record, error) {
	rec, err := s.testStore.Get(ctx, key)
	if _, seen := s.first[key]; !seen && err == nil {
		s.first[key] = rec
	}
	return s.first[key], err
}

func TestSessionSurvivesStaleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := frozenStore{newStore(memory.New()), map[string]lock.Record{}}
		l := mustAcquire(t, newClient(t, s.Store, lock.Config{TTL: ttl, Sessions: true}), "k")
		b := newClient(t, s, config("b"))
		for range 3 {
			if _, err := b.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) || !l.Valid() {
				t.Fatalf("TryAcquire: %v; the holder's lease is valid: %t", err, l.Valid())
			}
			if calls := s.takeCalls(); len(calls) > 4 {
				t.Errorf("requests of one try: %v", calls)
			}
			time.Sleep(takeoverAfter)
		}
	})
}
