package lock_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestReleaseFromContextAfterFunc(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		released := make(chan error, 1)
		context.AfterFunc(l.Context(), func() { released <- l.Release(context.Background()) })
		tamper(t, a.store, heldBy("b-1", 2))
		if why := lostReason(<-released); why != lock.LostTaken {
			t.Error(why)
		}
	})
}

func TestReleaseKeepsTokenAndData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		tamper(t, a.store, `{"v":3,"token":41,"data":"AQI=","attributes":{"zone":"b"}}`)
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		if got, want := record(t, a.store), `{"v":3,"beat":2,"token":42,"data":"AQI=","attributes":{"zone":"b"}}`; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestReleaseIsIdempotent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		a.store.always(slow) // so that the calls overlap
		var all sync.WaitGroup
		for range 10 {
			all.Go(func() {
				if err := l.Release(context.Background()); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if got := stored(a.store.Store, "k"); !strings.Contains(got, `"beat":2,`) {
			t.Errorf("more than one release was applied: %s", got)
		}
		a.store.takeCalls()
		mustRelease(t, l)
		wantCalls(t, a.store, "a later release")
		if l.Valid() || l.Remaining() != 0 {
			t.Error("valid after the release")
		}
	})
}

func TestReleaseResolvesOutcome(t *testing.T) {
	const takenOver = `{"v":3,"token":2,"holder":{"id":"b-1","ttl_ms":9000},"evicted":"OWN-ID"}`
	for _, c := range []struct {
		name    string
		effect  effect
		between string // what the record becomes before the release gets an answer
		late    bool   // after the lease has ended
		want    string
		lost    lock.LostReason
		is      error
	}{
		{name: "reply lost", effect: loseReply},
		{name: "reply broken", effect: breakReply},
		{name: "request lost", effect: loseRequest},
		{name: "request broken", effect: breakRequest},
		{name: "unavailable", effect: unavailable},
		{name: "repeated by the SDK", effect: retried},
		{name: "reply broken, granted to another since", effect: breakReply, between: heldBy("b-1", 2)},
		{name: "reply broken after the end, granted to another since", effect: breakReply, between: heldBy("b-1", 2), late: true, is: lock.ErrUnconfirmed},
		{name: "taken over", between: takenOver, lost: lock.LostTaken},
		{name: "taken over after the end", between: takenOver, late: true, lost: lock.LostTaken},
		{name: "freed by an operator", between: `{"v":3,"token":1}`},
		{name: "after the end, nobody took over", late: true},
		{name: "refused", effect: refuse, is: lock.ErrRefused},
		{name: "a foreign record", between: `what`, is: lock.ErrRefused},
	} {
		run(t, c.name, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			if c.late {
				time.Sleep(ttl)
			}
			between := strings.Replace(c.between, "OWN-ID", inspect(t, a.Client).Holders[0].ID, 1)
			done := false
			a.store.set(func(call) effect {
				if c.between != "" && (done || c.effect == pass) {
					_, _ = a.store.Put(context.Background(), "k", []byte(between))
				}
				if done {
					return pass
				}
				done = true
				return c.effect
			})
			err := l.Release(t.Context())
			switch {
			case c.lost != "":
				if why := lostReason(err); why != c.lost {
					t.Errorf("got %s, want %s", why, c.lost)
				}
			case !errors.Is(err, c.is):
				t.Errorf("got %v, want %v", err, c.is)
			case c.is == nil && c.between == "":
				wantFree(t, a.store.Store, 1)
			}
			if again := l.Release(t.Context()); again != err {
				t.Errorf("the second release: %v, the first: %v", again, err)
			}
		})
	}
}

func TestReleaseAfterDelayedRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		a.store.once(delayRequest, "cas")
		time.Sleep(renewEvery + time.Second) // the renewal is in flight
		a.store.applyDelayed()
		mustRelease(t, l)
		wantFree(t, a.store.Store, 1)
	})
}

func TestReleaseOnUnresponsiveStoreIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		for _, limit := range []time.Duration{time.Second, time.Hour} {
			l := mustAcquire(t, a.Client, "k")
			a.store.always(loseRequest)
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			began := fakeNow()
			err := l.Release(ctx)
			cancel()
			wantNear(t, "ended", fakeNow()-began, min(limit, validFor), 0)
			if err == nil || lock.Definite(err) || !strings.Contains(err.Error(), `release lock "k": not confirmed, so others may have to wait for its lease to end: `) || strings.Contains(err.Error(), "%!") {
				t.Errorf("got %v", err)
			}
			a.store.set(nil)
			time.Sleep(ttl) // for the retries in the background
		}
	})
}

// The last write was definitely not applied, but an earlier one got no reply.
func TestReleaseInDoubtErrorIsNotDefinite(t *testing.T) {
	for _, last := range []effect{unavailable, refuse} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k")
			a.store.set(func(c call) effect {
				switch {
				case c.op == "cas" && c.count == 1: // the grant was the first
					return delayRequest
				case c.op == "cas":
					return last
				}
				return pass
			})
			err := l.Release(t.Context())
			if err == nil || lock.Definite(err) {
				t.Errorf("got %v", err)
			}
			a.store.applyDelayed()
			wantFree(t, a.store.Store, 1)
		})
	}
}

func TestReleaseBacksOffAndReturnsStoreError(t *testing.T) {
	for _, age := range []time.Duration{0, 2 * ttl} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			time.Sleep(age)
			a.store.always(breakRequest, "cas")
			if err := l.Release(t.Context()); !errors.Is(err, errBroken) || lock.Definite(err) {
				t.Errorf("got %v", err)
			}
			wantNear(t, "returned at", fakeNow(), max(validFor, age+ttl/2), 0)
			if n := len(a.store.takeCalls()); n < 10 || n > 50 {
				t.Errorf("%d requests", n)
			}
		})
	}
}

func TestReleaseContinuesInBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRemote()
		if mustAcquire(t, newClient(t, s, config("a")), "k").Release(within(t, time.Millisecond)) == nil {
			t.Fatal("confirmed before the request arrived")
		}
		wantFreeWithin(t, s.Store, time.Second)
	})
}

func TestReleaseStopsAllRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		for i := range 20 {
			l := mustAcquire(t, a.Client, "k")
			a.store.always(slow)
			time.Sleep(renewEvery - 100*ms + time.Duration(i)*50*ms)
			mustRelease(t, l)
			a.store.set(nil)
			a.store.takeCalls()
			time.Sleep(ttl)
			synctest.Wait()
			wantCalls(t, a.store, "after the release")
		}
	})
}

func TestReleaseConcurrentCallsShareResult(t *testing.T) {
	for e, want := range map[effect]error{slow: nil, breakRequest: errBroken, refuse: lock.ErrRefused} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k")
			a.store.always(e)
			first := startRelease(context.Background(), l)
			if len(first) > 0 && e == slow {
				t.Fatal("the first release has finished already")
			}
			second, third := startRelease(context.Background(), l), startRelease(context.Background(), l)
			if e == slow && len(second)+len(third) > 0 {
				t.Error("a release returned before the first had finished")
			}
			own := <-first
			if !errors.Is(own, want) {
				t.Errorf("effect %d: the first release: %v", e, own)
			}
			others := []error{<-second, <-third}
			if e != breakRequest { // after which a later call retries
				others = append(others, l.Release(t.Context()))
			}
			for _, err := range others {
				if !errors.Is(err, want) {
					t.Errorf("effect %d: first %v, another %v", e, own, err)
				}
			}
		})
	}
}

func TestReleaseWaitingForAnotherHonorsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		a.store.always(loseRequest)
		first := startRelease(context.Background(), l)
		for _, cause := range []error{errors.New("why"), lock.ErrRefused} {
			ctx, cancel := context.WithCancelCause(t.Context())
			second := startRelease(ctx, l)
			cancel(cause)
			synctest.Wait()
			if len(second) == 0 {
				t.Fatal("the second release continues")
			}
			err := <-second
			if err == nil || lock.Definite(err) || !lock.Definite(cause) && !errors.Is(err, cause) {
				t.Errorf("cause %v: %v", cause, err)
			}
		}
		a.store.set(nil)
		if err := <-first; err != nil {
			t.Error(err)
		}
	})
}

func TestReleaseWithDoneContext(t *testing.T) {
	for name, free := range map[string]func(*lock.Client, *lock.Lease) error{
		"canceled":          func(_ *lock.Client, l *lock.Lease) error { return l.Release(canceled()) },
		"own context":       func(_ *lock.Client, l *lock.Lease) error { return l.Release(l.Context()) },
		"close canceled":    func(c *lock.Client, _ *lock.Lease) error { return c.Close(canceled()) },
		"close own context": func(c *lock.Client, l *lock.Lease) error { return c.Close(l.Context()) },
	} {
		run(t, name, func(t *testing.T) {
			s := newRemote()
			c := newClient(t, s, config("a"))
			if err := free(c, mustAcquire(t, c, "k")); err != nil {
				t.Error(err)
			}
			wantNoTrace(t, s.Store, "k")
		})
	}
}

func TestReleaseWithDoneContextIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		mustAcquire(t, a.Client, "other")
		a.store.always(loseRequest)
		for _, c := range []struct {
			free  func(context.Context) error
			takes time.Duration
		}{{l.Release, ttl / 2}, {a.Close, ttl / 6}} {
			began := fakeNow()
			if c.free(canceled()) == nil {
				t.Error("confirmed by an unresponsive store")
			}
			wantNear(t, "returned after", fakeNow()-began, c.takes, 0)
		}
	})
}

func TestReleaseRetry(t *testing.T) {
	for _, calls := range []string{"release release", "release close", "close release"} {
		run(t, calls, func(t *testing.T) {
			s := newRemote()
			c := newClient(t, s, config("a"))
			l := mustAcquire(t, c, "k")
			l.SetData([]byte("kept"))
			free := map[string]func(context.Context) error{"release": l.Release, "close": c.Close}
			first, second, _ := strings.Cut(calls, " ")
			if free[first](within(t, time.Millisecond)) == nil {
				t.Fatal("confirmed before the request arrived")
			}
			if err := free[second](t.Context()); err != nil {
				t.Error(err)
			}
			wantNoTrace(t, s.Store, "k")
			if got := dataOf(t, c); got != "kept " {
				t.Errorf("data %q", got)
			}
		})
	}
}

func TestReleaseRetryLeavesNextHolderAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRemote()
		l := mustAcquire(t, newClient(t, s, config("a")), "k")
		s.down.Store(true)
		_ = l.Release(t.Context())
		next := mustAcquire(t, newClient(t, s.Store, config("b")), "k")
		s.down.Store(false)
		if err := l.Release(t.Context()); lostReason(err) != lock.LostTaken {
			t.Errorf("retry: %v", err)
		}
		if err := next.Renew(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestReleaseContinuesInterruptedCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRemote()
		l := mustAcquire(t, newClient(t, s, config("a")), "k")
		startRelease(within(t, time.Millisecond), l)
		mustRelease(t, l)
		wantNoTrace(t, s.Store, "k")
	})
}

func TestReleaseOfDeletedRecord(t *testing.T) {
	for _, e := range []effect{pass, breakRequest} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			if err := a.store.Remove(t.Context(), "k"); err != nil {
				t.Fatal(err)
			}
			a.store.once(e, "cas")
			err := l.Release(t.Context())
			if lostReason(err) != lock.LostFreed {
				t.Errorf("effect %d: %v", e, err)
			}
		})
	}
}

func TestReleaseAfterExpiryRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		time.Sleep(2 * ttl)
		a.store.once(breakRequest, "cas")
		mustRelease(t, l)
		wantFree(t, a.store.Store, 1)
	})
}

// A conflict after a write without a reply may be caused by that write, even if
// others have replaced it since.
func TestReleaseStaysInDoubtAfterConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		s.caps.ConflictReturnsCurrent = false
		l := mustAcquire(t, newClient(t, s, config("a")), "k", lock.WithManualRenewal())
		writes := 0
		s.set(func(c call) effect {
			if c.op != "cas" {
				return pass
			}
			if writes++; writes == 1 {
				return breakRequest
			}
			if writes == 2 {
				tamper(t, s, heldBy("b-1", 2))
			}
			return pass
		})
		if err := l.Release(t.Context()); err != nil {
			t.Errorf("error %v: no takeover was possible yet, so the release succeeded", err)
		}
	})
}

// Tokens restart at 1 after the deletion.
func TestDeleteOnReleaseInDoubtIsResolvedByNextGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		mustRelease(t, mustAcquire(t, p[0].Client, "k"))
		l := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease())
		p[0].store.once(loseReply, "delete")
		began := fakeNow()
		released := startRelease(t.Context(), l)
		next := mustAcquire(t, p[1].Client, "k")
		if err := <-released; err != nil || next.Token() != 1 || fakeNow()-began > ttl/3 {
			t.Errorf("token %d; the release took %s: %v", next.Token(), fakeNow()-began, err)
		}
	})
}

func TestDeleteOnReleaseLeavesNoRecord(t *testing.T) {
	for _, e := range []effect{pass, breakReply, breakRequest, unavailable, retried} {
		synctest.Test(t, func(t *testing.T) {
			p, _ := newTestClients(t, "a b")
			l := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease())
			p[0].store.once(e, "delete")
			mustRelease(t, l)
			if info, err := p[1].Inspect(t.Context(), "k"); err != nil || info.Revision != "" {
				t.Errorf("effect %d: %+v, %v", e, info, err)
			}
		})
	}
}

// The record has the token of the lost lease again, and the evidence of the takeover went with the deletion.
func TestDeleteOnReleaseAfterTakeoverIsUnconfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		l := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease(), lock.WithManualRenewal())
		mustRelease(t, mustAcquire(t, p[1].Client, "k", lock.WithDeleteOnRelease()))
		next := mustAcquire(t, p[1].Client, "k", lock.WithDeleteOnRelease())
		if next.Token() != l.Token() {
			t.Fatalf("token %d, want %d", next.Token(), l.Token())
		}
		if err := l.Release(t.Context()); !errors.Is(err, lock.ErrUnconfirmed) || next.Renew(t.Context()) != nil {
			t.Errorf("release: %v", err)
		}
	})
}
