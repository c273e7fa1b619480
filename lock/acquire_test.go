package lock_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestAcquireUncontendedIsOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		wantCalls(t, a.store, "first acquire", "cas")
		mustRelease(t, l)
		wantCalls(t, a.store, "release", "cas")
		again := mustAcquire(t, a.Client, "k")
		wantCalls(t, a.store, "second acquire", "cas")
		if again.Token() != l.Token()+1 || !again.Valid() || again.Name() != "k" {
			t.Errorf("token %d after %d, valid %t", again.Token(), l.Token(), again.Valid())
		}
	})
}

func TestAcquireReadsFirstIfConflictsOmitRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		b := newStore(a.store.Store)
		b.caps = lock.Capabilities{}
		blind := newClient(t, b, config("b"))
		mustRelease(t, mustAcquire(t, blind, "k"))
		wantCalls(t, b, "first", "get", "cas", "cas")
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		mustRelease(t, mustAcquire(t, blind, "k"))
		wantCalls(t, b, "with a view out of date", "cas", "get", "cas", "cas")
	})
}

func TestAcquireOfExistingRecordIsTwoRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		mustRelease(t, mustAcquire(t, b.Client, "k"))
		wantCalls(t, b.store, "acquire and release", "cas", "cas", "cas")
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
		if _, err := a.Acquire(t.Context(), "k"); !errors.Is(err, lock.ErrRefused) || fmtErr(err) != `acquire lock "k": refused` {
			t.Error(err)
		}
		for _, f := range []func() error{
			func() error { _, err := a.Acquire(t.Context(), ""); return err },
			func() error { _, err := a.TryAcquire(t.Context(), ""); return err },
			func() error { _, err := a.Inspect(t.Context(), ""); return err },
			func() error { return a.ForceRelease(t.Context(), lock.Info{}) },
			func() error { return a.Do(t.Context(), "", nil) },
		} {
			if err := f(); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "lock name is empty") {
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
			t.Errorf("%d requests in a minute, want about one each 900 ms", n)
		}
		began := fakeNow()
		if _, err := a.TryAcquire(t.Context(), "k"); err == nil || errors.Is(err, lock.ErrHeld) {
			t.Error(err)
		}
		wantNear(t, "a try gave up after", fakeNow()-began, 0, time.Second)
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
				!strings.Contains(err.Error(), `the record of lock "k" is not a lock record of format 2: invalid character`) {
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
		cfg.TTL, cfg.RequestTimeout = time.Second, time.Second
		c := newClient(t, s, cfg)
		s.once(slow, "cas") // one second, of which the lease is 0.99
		l := mustAcquire(t, c, "k", lock.WithManualRenewal())
		if !l.Valid() {
			t.Error("granted a lease that is over")
		}
		wantCalls(t, s, "granted by the second write", "cas", "cas")
	})
}

// clonedRuntime draws the same random numbers as its clone until the two diverge.
type clonedRuntime struct {
	fakeRuntime
	drawn    *atomic.Uint64
	diverged *atomic.Bool
	name     string
}

func (r clonedRuntime) Uint64() uint64 {
	h := fnv.New64a()
	_ = binary.Write(h, binary.BigEndian, r.drawn.Add(1))
	if r.diverged.Load() {
		_, _ = h.Write([]byte(r.name))
	}
	return h.Sum64()
}

// A process is cloned after it has read a free lock. Both copies write, and neither gets a reply.
func TestAcquireByClonesUsesDistinctIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, diverged := memory.New(), &atomic.Bool{}
		var clones [2]*pendingAcquire
		for i := range clones {
			s := newStore(mem)
			s.caps = lock.Capabilities{}
			s.set(func(c call) effect {
				if c.count > 0 {
					return pass
				}
				return map[string]effect{"get": slow, "cas": loseReply}[c.op]
			})
			rt := clonedRuntime{drawn: &atomic.Uint64{}, diverged: diverged, name: fmt.Sprint(i)}
			clones[i] = startAcquire(t.Context(), newClientOn(t, s, rt, config("b")), "k")
		}
		time.Sleep(time.Second / 2)
		diverged.Store(true)
		time.Sleep(ttl)
		if clones[0].ended() == clones[1].ended() {
			t.Errorf("granted: %t and %t, want one", clones[0].ended(), clones[1].ended())
		}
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
			tamper(t, s, freeRecord)
			l := mustAcquire(t, newClient(t, bareConflictStore{s, conflict}, config("a")), "k")
			wantCalls(t, s, "acquire", "cas", "get", "cas")
			tamper(t, s, heldBy("b-1", 9, 0))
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

func TestAcquireReadsFirstAfterContention(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		for _, c := range []testClient{a, b, a, b} {
			mustRelease(t, mustAcquire(t, c.Client, "k"))
		}
		a.store.takeCalls()
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		wantCalls(t, a.store, "taking turns", "get", "cas", "cas")
		time.Sleep(ttl)
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		a.store.takeCalls()
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		wantCalls(t, a.store, "alone for a TTL", "cas", "cas")
	})
}

// A read that succeeds is no progress while no write does.
func TestTryAcquireFailsAfterFourFailures(t *testing.T) {
	for _, ops := range [][]string{nil, {"cas"}} {
		for _, e := range []effect{unavailable, breakRequest} {
			synctest.Test(t, func(t *testing.T) {
				c, logs := newLoggingClient(t, memory.New(), "a")
				c.store.always(e, ops...)
				_, err := c.TryAcquire(t.Context(), "k")
				failures := strings.Count(logs(), "acquire: retrying")
				if !errors.Is(err, lock.ErrUnreachable) || errors.Is(err, lock.ErrHeld) || failures != 3 || fakeNow() > time.Second {
					t.Errorf("effect %d on %v: %d retries in %s: %v", e, ops, failures, fakeNow(), err)
				}
			})
		}
	}
}

// The clones draw the same random numbers throughout, so they choose the same ids.
func TestAcquireByClonesKeepsRecordReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a")
		l := mustAcquire(t, p[0].Client, "k")
		for range 3 {
			s := newStore(mem)
			s.caps = allCaps["watch"]
			startAcquire(t.Context(), newClientOn(t, s, noJitterRuntime{}, config("b")), "k", shared())
			synctest.Wait()
		}
		if got := waiters(t, p[0].Client); got != "b" {
			t.Errorf("the queue is %q, want one ticket for all clones", got)
		}
		mustRelease(t, l)
		time.Sleep(ttl)
		if info := inspect(t, p[0].Client); !info.Held() {
			t.Errorf("no clone holds the lock: %+v", info)
		}
		for range 2 {
			s := newStore(mem)
			s.caps = allCaps["watch"]
			mustAcquire(t, newClientOn(t, s, noJitterRuntime{}, config("b")), "other", shared())
		}
		if info, err := p[0].Inspect(t.Context(), "other"); err != nil || len(info.Holders) != 2 {
			t.Errorf("two clones that read: %+v, %v", info, err)
		}
	})
}
