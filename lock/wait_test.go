package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	slowtest "github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

func TestWaitEndsAtRelease(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			s := newStore(a.store.Store)
			s.caps = caps
			b := newClient(t, s, config("b"))
			l := mustAcquire(t, a.Client, "k")
			pending := startAcquire(t.Context(), b, "k")
			time.Sleep(30 * time.Second)
			if pending.ended() {
				t.Fatal("granted while held")
			}
			released := fakeNow()
			mustRelease(t, l)
			slack := time.Duration(0)
			if !caps.Watch {
				slack = ttl / 10 * 5 / 4
			}
			wantNear(t, "handed over after", pending.wait(t)-released, 0, slack)
		})
	}
}

func TestWaitPollsIfWatchFails(t *testing.T) {
	for _, e := range []effect{breakReply, unavailable, refuse, loseReply} {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
			a.store.set(nil)
			mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			b.store.always(e, "wait")
			began := fakeNow()
			mustRelease(t, mustAcquire(t, b.Client, "k"))
			wantNear(t, "taken over after", fakeNow()-began, takeoverAfter, 0)
			if calls := b.store.takeCalls(); len(calls) > 40 {
				t.Errorf("%d requests in one lease", len(calls))
			}
		})
	}
}

// countingStore counts requests and watch events.
type countingStore struct {
	latencyStore
	requests, events *atomic.Int64
}

func (s countingStore) Get(ctx context.Context, key string) (lock.Record, error) {
	s.requests.Add(1)
	return s.latencyStore.Get(ctx, key)
}

func (s countingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	s.requests.Add(1)
	return s.latencyStore.CompareAndSwap(ctx, key, old, value)
}

func (s countingStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	rec, err := s.latencyStore.Wait(ctx, key, after)
	if err == nil {
		s.events.Add(1)
	}
	return rec, err
}

// Notifying every waiter of each change would cost far more than the change.
func TestWaitFarFromTurnDoesNotWatch(t *testing.T) {
	slowtest.Test(t)
	synctest.Test(t, func(t *testing.T) {
		var requests, events atomic.Int64
		store := countingStore{latencyStore{memory.New(), time.Millisecond / 2}, &requests, &events}
		times := grants(t, store, 64, 5*time.Millisecond, 10*time.Second, func() {
			requests.Store(0)
			events.Store(0)
		})
		total := int64(0)
		for _, n := range times {
			total += int64(n)
		}
		if total < 500 || slices.Min(times) < slices.Max(times)/2 {
			t.Errorf("%d grants in 5 s, %d to %d to a client", total, slices.Min(times), slices.Max(times))
		}
		if r, w := requests.Load()/total, events.Load()/total; r > 12 || w > 20 {
			t.Errorf("%d requests and %d notices for a grant", r, w)
		}
	})
}

// falseWatchStore declares Watch but has no Wait method.
type falseWatchStore struct{ lock.Store }

func (falseWatchStore) Capabilities() lock.Capabilities { return lock.Capabilities{Watch: true} }

// A store may declare a capability that it lacks.
func TestWaitPollsIfStoreIsNoWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newTestClient(t, mem, "a")
		b := newClient(t, falseWatchStore{Store: mem}, config("b"))
		l := mustAcquire(t, a.Client, "k")
		pending := startAcquire(t.Context(), b, "k")
		time.Sleep(time.Second)
		mustRelease(t, l)
		released := fakeNow()
		wantNear(t, "granted", pending.wait(t), released, ttl/8)
		mustRelease(t, pending.lease)
	})
}

func TestWaitCanceledBetweenPollsSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newPollingClient(t, mem)
		mustAcquire(t, a.Client, "k")
		ctx, cancel := context.WithCancel(t.Context())
		pending := startAcquire(ctx, b.Client, "k")
		time.Sleep(100 * time.Millisecond)
		b.store.takeCalls()
		cancel()
		pending.wait(t)
		wantCalls(t, b.store, "after the end")
	})
}

func TestWaitPollsUnlessWatchIsDeclared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		holder, a := newTestClient(t, mem, "holder"), newTestClient(t, mem, "a")
		l := mustAcquire(t, holder.Client, "k")
		a.store.caps.Watch = false
		c := newClient(t, a.store, config("a"))
		pending := startAcquire(t.Context(), c, "k")
		time.Sleep(5 * time.Second)
		mustRelease(t, l)
		pending.wait(t)
		if slices.Contains(a.store.takeCalls(), "wait") {
			t.Error("it was watched")
		}
	})
}

// waitingFor lets b wait for a lock that a holds, and returns the record.
func waitingFor(t *testing.T, mem *memory.Store) (*pendingAcquire, lock.Record) {
	t.Helper()
	a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
	mustAcquire(t, a.Client, "k")
	waiting := startAcquire(t.Context(), b.Client, "k")
	time.Sleep(time.Second)
	if got := b.store.takeCalls(); len(got) == 0 || got[len(got)-1] != "wait" {
		t.Fatalf("b sent %v, and is not waiting", got)
	}
	rec, err := mem.Get(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	return waiting, rec
}

func TestWaitEndsWhenRecordIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		waiting, rec := waitingFor(t, mem)
		removed := fakeNow()
		if err := mem.Delete(t.Context(), "k", rec.Revision); err != nil {
			t.Fatal(err)
		}
		waiting.wait(t)
		wantNear(t, "the grant after the removal", fakeNow()-removed, 0, 0)
	})
}

func TestWaitFailsOnForeignRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		waiting, rec := waitingFor(t, mem)
		foreign, err := mem.CompareAndSwap(t.Context(), "k", rec.Revision, []byte("not a record"))
		if err != nil {
			t.Fatal(err)
		}
		<-waiting.done
		if format := (*lock.FormatError)(nil); !errors.As(waiting.err, &format) {
			t.Errorf("error %v, want a FormatError", waiting.err)
		}
		if _, err := mem.CompareAndSwap(t.Context(), "k", foreign, rec.Value); err != nil { // for a's release
			t.Fatal(err)
		}
	})
}

// Another client wins every time and releases immediately.
func TestBackoffBoundsRequestsUnderConflicts(t *testing.T) {
	for _, caps := range []lock.Capabilities{{ConflictReturnsCurrent: true}, {Watch: true, ConflictReturnsCurrent: true}} {
		synctest.Test(t, func(t *testing.T) {
			s := newStore(memory.New())
			s.caps = caps
			c := newClient(t, s, config("a"))
			token, until := 0, fakeNow()+ttl
			s.set(func(call call) effect {
				if call.op == "cas" && fakeNow() < until {
					token++
					_, _ = s.Put(context.Background(), "k", fmt.Appendf(nil, `{"v":1,"token":%d}`, token))
				}
				return pass
			})
			l := mustAcquire(t, c, "k")
			if n := len(s.takeCalls()); n > 90 { // ten in a second
				t.Errorf("%d requests in one lease", n)
			}
			if l.Token() != uint64(token)+1 {
				t.Errorf("token %d after %d", l.Token(), token)
			}
		})
	}
}

// Without jitter the backoff is three quarters of PollEvery (900 ms here) after the
// fifth consecutive failure, and half as long after each one before it.
func TestBackoffDoublesUpToPollEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := []time.Duration{42187500, 84375000, 168750000, 337500000, 675000000, 675000000}
		got := acquireIntervals(t, newStore(memory.New()), config("a"), func(call) effect { return unavailable })
		if len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
			t.Errorf("intervals %v, want %v", got, want)
		}
	})
}

// A reply resets the backoff. Each poll comes 84.375 ms after the previous request,
// and each failure adds its backoff.
func TestBackoffIsResetByRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		mustAcquire(t, newTestClient(t, mem, "holder").Client, "k")
		s := newStore(mem)
		s.caps = lock.Capabilities{}
		n := 0
		got := acquireIntervals(t, s, config("a"), func(call) effect {
			if n++; n == 4 {
				return pass
			}
			return unavailable
		})
		if want := 126562500 * time.Nanosecond; got[4] != want {
			t.Errorf("intervals %v, want the fifth to be %v", got, want)
		}
	})
}

func TestBackoffIsResetByWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		mustAcquire(t, newTestClient(t, mem, "holder").Client, "k") // renews after 3 s
		s := newStore(mem)
		s.caps.ConflictReturnsCurrent = false
		failed, waited := 0, -1
		n := 0
		got := acquireIntervals(t, s, config("a"), func(c call) effect {
			n++
			switch {
			case c.op == "wait" && failed >= 3 && waited < 0:
				waited = n
				return pass
			case c.op == "get" && n > 1:
				failed++
				return unavailable
			case c.op == "wait":
				return unavailable
			}
			return pass
		})
		// After it: a wait that fails, a poll, which fails, and its backoff.
		if want := time.Duration(42187500); waited < 0 || len(got) < waited+2 || got[waited+1] != want {
			t.Errorf("intervals %v, want the third after number %d to be %v", got, waited, want)
		}
	})
}

const freeRecord = `{"v":1,"token":7}`

func TestBackoffStartsAtFourthConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		s := newStore(mem)
		got := acquireIntervals(t, s, config("a"), func(c call) effect {
			if c.op == "cas" { // another client acquired and released first
				if _, err := mem.Put(context.Background(), "k", []byte(freeRecord)); err != nil {
					t.Error(err)
				}
			}
			return pass
		})
		if len(got) < 4 || got[0]+got[1]+got[2] != 0 || got[3] == 0 {
			t.Errorf("intervals %v, want the first after four writes", got)
		}
	})
}

func TestBackoffAppliesIfOnlyReadsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.always(breakRequest, "cas")
		pending := startAcquire(t.Context(), a.Client, "k")
		time.Sleep(time.Minute)
		if n := len(a.store.takeCalls()); n < 60 || n > 250 {
			t.Errorf("%d requests in a minute", n)
		}
		a.store.set(nil)
		pending.wait(t)
		if pending.err != nil {
			t.Error(pending.err)
		}
	})
}
