package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestCloseReleasesAllLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		var leases []*lock.Lease
		for i := range 20 {
			leases = append(leases, mustAcquire(t, a.Client, fmt.Sprint("k", i)))
		}
		time.Sleep(time.Second)
		if err := a.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i, l := range leases {
			if cause := context.Cause(l.Context()); !errors.Is(cause, lock.ErrReleased) {
				t.Errorf("cause %v", cause)
			}
			mustRelease(t, l)
			if other, err := b.TryAcquire(t.Context(), fmt.Sprint("k", i)); err != nil {
				t.Error(err)
			} else {
				mustRelease(t, other)
			}
		}
		if err := a.Close(t.Context()); err != nil {
			t.Error("closed again:", err)
		}
		for _, f := range []func() error{
			func() error { _, err := a.Acquire(t.Context(), "k"); return err },
			func() error { _, err := a.TryAcquire(t.Context(), "k"); return err },
			func() error { return a.Do(t.Context(), "k", nil) },
		} {
			if err := f(); !errors.Is(err, lock.ErrClosed) || fmtErr(err) != `acquire lock "k": lock client closed` {
				t.Error(err)
			}
		}
	})
}

func TestCloseCancelsPendingAcquires(t *testing.T) {
	for name, caps := range allCaps {
		for _, e := range []effect{pass, loseRequest} {
			run(t, fmt.Sprint(name, ", effect ", e), func(t *testing.T) {
				a := newTestClient(t, memory.New(), "a")
				s := newStore(a.store.Store)
				s.caps = caps
				b := newClient(t, s, config("b"))
				mustAcquire(t, a.Client, "k")
				s.always(e)
				pending := startAcquire(t.Context(), b, "k", lock.WithWaitLimit(time.Hour))
				time.Sleep(4 * time.Second)
				began := fakeNow()
				if err := b.Close(t.Context()); err != nil {
					t.Error(err)
				}
				wantNear(t, "ended after", pending.wait(t)-began, 0, ttl/6)
				if !errors.Is(pending.err, lock.ErrClosed) {
					t.Error(pending.err)
				}
			})
		}
	}
}

// The write is in flight when the client is closed. If it wins, the lock is released.
func TestCloseReleasesConcurrentGrant(t *testing.T) {
	for _, e := range []effect{slow, loseReply} {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
			mustRelease(t, mustAcquire(t, a.Client, "k"))
			a.store.once(e, "cas")
			pending := startAcquire(t.Context(), a.Client, "k")
			time.Sleep(100 * time.Millisecond)
			if err := a.Close(t.Context()); err != nil {
				t.Error(err)
			}
			pending.wait(t)
			if !errors.Is(pending.err, lock.ErrClosed) {
				t.Error(pending.err)
			}
			if _, err := b.TryAcquire(t.Context(), "k"); err != nil {
				t.Error(err)
			}
			a.store.takeCalls()
			time.Sleep(time.Minute)
			wantCalls(t, a.store, "after the close")
		})
	}
}

func TestCloseWaitsForRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		mustRelease(t, mustAcquire(t, a.Client, "k"))
		ctx, cancel := context.WithCancel(t.Context())
		a.store.set(func(c call) effect {
			if c.op == "cas" && ctx.Err() == nil {
				return loseReply
			}
			return slow
		})
		pending := startAcquire(ctx, a.Client, "k")
		time.Sleep(100 * time.Millisecond)
		cancel()
		pending.wait(t)
		began := fakeNow()
		if err := a.Close(t.Context()); err != nil {
			t.Error(err)
		}
		wantNear(t, "closed after", fakeNow()-began, 0, 3*time.Second)
		if _, err := b.TryAcquire(t.Context(), "k"); err != nil {
			t.Error(err)
		}
	})
}

func TestCloseOnUnresponsiveStoreHonorsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		mustAcquire(t, a.Client, "k")
		a.store.always(loseRequest)
		pending := startAcquire(t.Context(), a.Client, "other", lock.WithWaitLimit(time.Second))
		pending.wait(t) // its rollback continues in the background
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		began := fakeNow()
		if err := a.Close(ctx); err == nil {
			t.Error("the release was confirmed")
		}
		wantNear(t, "closed after", fakeNow()-began, 100*time.Millisecond, 0)
		synctest.Wait()
		a.store.takeCalls()
		time.Sleep(time.Minute)
		wantCalls(t, a.store, "after the close")
	})
}

func TestCloseOnUnresponsiveStoreTakesOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		for i := range 100 {
			mustAcquire(t, a.Client, fmt.Sprint("k", i))
		}
		a.store.always(loseRequest)
		began := fakeNow()
		_ = a.Close(t.Context()) // reports unreleased locks, except those already lost
		wantNear(t, "closed after", fakeNow()-began, ttl/2, ttl)
	})
}

// slowWriteStore delays each write, and drops it if its context is done by then.
type slowWriteStore struct{ *memory.Store }

func (s slowWriteStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if time.Sleep(500 * time.Millisecond); ctx.Err() != nil {
		return "", lock.ErrUnavailable
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// Close does not give up while the store responds, however long that takes.
func TestCloseReleasesAllLocksOnSlowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newClient(t, slowWriteStore{mem}, config("a")), newTestClient(t, mem, "b")
		for i := range 40 {
			mustAcquire(t, a, fmt.Sprint("k", i))
		}
		if err := a.Close(t.Context()); err != nil {
			t.Error(err)
		}
		for i := range 40 {
			if _, err := b.TryAcquire(t.Context(), fmt.Sprint("k", i)); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestCloseAfterLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		a.store.always(loseRequest)
		<-l.Context().Done()
		if err := a.Close(t.Context()); err != nil {
			t.Error(err)
		}
		synctest.Wait()
	})
}

func TestCloseUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		a.store.set(func(c call) effect {
			return []effect{pass, slow, pass, loseReply, breakReply, pass}[c.count%6]
		})
		var all sync.WaitGroup
		for i := range 30 {
			all.Go(func() {
				for {
					ctx, cancel := context.WithTimeout(context.Background(), time.Duration(i+1)*time.Second)
					l, err := a.Acquire(ctx, fmt.Sprint("k", i%5))
					cancel()
					if errors.Is(err, lock.ErrClosed) {
						return
					}
					if err == nil && i%2 == 0 {
						_ = l.Release(context.Background())
					}
					time.Sleep(time.Duration(i+1) * 10 * time.Millisecond)
				}
			})
		}
		time.Sleep(time.Minute)
		_ = a.Close(t.Context())
		all.Wait()
		a.store.takeCalls()
		time.Sleep(ttl)
		synctest.Wait()
		wantCalls(t, a.store, "after the close")
		for i := range 5 {
			mustRelease(t, mustAcquire(t, b.Client, fmt.Sprint("k", i)))
		}
	})
}

func TestCloseWaitsForPendingRelease(t *testing.T) {
	for name, lost := range map[string]bool{"a lease": false, "a lease that ran out": true} {
		run(t, name, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k")
			if lost {
				a.store.always(loseRequest)
				<-l.Context().Done()
				synctest.Wait()
			}
			a.store.always(slow)
			first := startRelease(context.Background(), l)
			began := fakeNow()
			if err := a.Close(t.Context()); err != nil {
				t.Error(err)
			}
			wantNear(t, "closed after", fakeNow()-began, time.Second, 0)
			if got := record(t, a.store); got != `{"v":1,"token":1}` {
				t.Errorf("closed, and the record is %s", got)
			}
			if err := <-first; err != nil {
				t.Error(err)
			}
		})
	}
}

func TestCloseReportsFailedPendingRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		a.store.always(breakRequest)
		first := startRelease(context.Background(), l)
		err := a.Close(t.Context())
		if own := <-first; own == nil || !errors.Is(err, own) {
			t.Errorf("Close: %v, Release: %v", err, own)
		}
	})
}

func TestCloseReleasesAdoptedLeaseInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "adopted"))
		mustAcquire(t, p[1].Client, "acquired")
		if _, err := p[1].Adopt(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		var released []string
		p[1].store.set(func(c call) effect {
			released = append(released, c.key)
			return pass
		})
		if err := p[1].Close(t.Context()); err != nil || !slices.Equal(released, []string{"acquired", "adopted"}) {
			t.Errorf("released %v; %v", released, err)
		}
	})
}

func TestCloseWithdrawsWaiters(t *testing.T) {
	for _, holder := range []string{"own holder", "other holder"} {
		run(t, holder, func(t *testing.T) {
			s := newRemote()
			c := newClient(t, s, config("a"))
			if holder == "own holder" {
				mustAcquire(t, c, "k", shared())
			} else {
				mustAcquire(t, newClient(t, s.Store, config("b")), "k", shared())
			}
			for range 30 { // more than can leave one by one within RequestTimeout
				startAcquire(t.Context(), c, "k")
				time.Sleep(200 * time.Millisecond)
			}
			if err := c.Close(t.Context()); err != nil {
				t.Error(err)
			}
			wantNoTrace(t, s.Store, "")
		})
	}
}

func TestCloseReportsWaiterLeftBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		mustAcquire(t, p[1].Client, "k")
		startAcquire(t.Context(), p[0].Client, "k")
		time.Sleep(ttl)
		p[0].store.always(breakRequest)
		if err := p[0].Close(t.Context()); !errors.Is(err, errBroken) {
			t.Errorf("got %v", err)
		}
	})
}

func TestCloseKeepsLockUntilDoReturns(t *testing.T) {
	for _, drain := range []time.Duration{time.Second, 5 * ttl} {
		run(t, drain.String(), func(t *testing.T) {
			mem := memory.New()
			c := newClient(t, mem, config("a"))
			var returnedAt time.Duration
			done := make(chan error)
			go func() {
				done <- c.Do(t.Context(), "k", func(ctx context.Context, _ *lock.Lease) error {
					<-ctx.Done()
					time.Sleep(drain)
					returnedAt = fakeNow()
					return context.Cause(ctx)
				})
			}()
			synctest.Wait()
			next := startAcquire(t.Context(), newClient(t, mem, config("b")), "k")
			began := fakeNow()
			if err := c.Close(t.Context()); (err == nil) != (drain < ttl) {
				t.Errorf("Close: %v", err)
			}
			wantNear(t, "Close returned after", fakeNow()-began, min(drain, ttl), 0)
			if err := <-done; !errors.Is(err, lock.ErrClosed) || errors.Is(err, lock.ErrLost) {
				t.Errorf("Do: %v", err)
			}
			wantNear(t, "next grant", next.wait(t), returnedAt, 0)
			wantNoTrace(t, mem, "")
		})
	}
}

func TestCloseInsideDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		c := newClient(t, mem, config("a"))
		err := c.Do(t.Context(), "k", func(ctx context.Context, l *lock.Lease) error {
			if err := c.Close(ctx); err == nil || !l.Valid() {
				t.Errorf("Close: %v; valid: %t", err, l.Valid())
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		wantNoTrace(t, mem, "")
	})
}

func TestCloseKeepsLockUntilUnlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		c := newClient(t, mem, config("a"))
		m := c.Locker("k")
		m.Lock()
		next := startAcquire(t.Context(), newClient(t, mem, config("b")), "k")
		unlockAt := fakeNow() + time.Second
		time.AfterFunc(time.Second, m.Unlock)
		if err := c.Close(t.Context()); err != nil {
			t.Error(err)
		}
		wantNear(t, "next grant", next.wait(t), unlockAt, 0)
		wantNoTrace(t, mem, "")
	})
}

// Close may be called between the end of an Acquire and its rollback.
func TestCloseDuringRollbackStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := countingTasks()
		rt.lag = time.Millisecond
		s := newStore(memory.New())
		var c *lock.Client
		var closer sync.WaitGroup
		var closing atomic.Bool
		rt.onGo = func() {
			if closing.Swap(false) {
				closer.Go(func() { _ = c.Close(context.Background()) })
				time.Sleep(time.Millisecond)
			}
		}
		c = newClientOn(t, s, rt, config("a"))
		s.always(loseRequest)
		ctx, cancel := context.WithCancel(t.Context())
		pending := startAcquire(ctx, c, "k")
		time.Sleep(100 * time.Millisecond)
		closing.Store(true) // the next task that starts is the background task
		cancel()
		began := fakeNow()
		wantNear(t, "the acquire ended", pending.wait(t)-began, ttl/6, ttl/9) // it cleans up for RequestTimeout
		closer.Wait()
		if n := rt.tasks.Load(); n != 0 {
			t.Errorf("%d tasks are left", n)
		}
		s.takeCalls()
		time.Sleep(time.Minute)
		wantCalls(t, s, "after Close")
	})
}

func TestCloseReleasesInGrantOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		holder, a := newTestClient(t, mem, "holder"), newTestClient(t, mem, "a")
		var want []string
		for i := range 12 {
			name := fmt.Sprint("mine-", i)
			mustAcquire(t, a.Client, name)
			want = append(want, name)
		}
		var waiting []*pendingAcquire
		for i := range 4 {
			name := fmt.Sprint("theirs-", i)
			mustAcquire(t, holder.Client, name)
			waiting = append(waiting, startAcquire(t.Context(), a.Client, name))
		}
		time.Sleep(time.Second)
		var order []string
		a.store.set(func(c call) effect {
			if c.op == "cas" {
				order = append(order, c.key)
			}
			return pass
		})
		if err := a.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if !slices.Equal(order, want) {
			t.Errorf("released %v, want %v", order, want)
		}
		for i, w := range waiting {
			if !w.ended() || !errors.Is(w.err, lock.ErrClosed) {
				t.Errorf("acquire %d after Close: ended %v, %v", i, w.ended(), w.err)
			}
		}
	})
}

func TestCloseWaitsForAllBackgroundTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := countingTasks()
		s := newStore(memory.New())
		c := newClientOn(t, s, rt, config("a"))
		s.set(func(call call) effect {
			if call.op == "cas" {
				return loseRequest
			}
			return unavailable
		})
		for i := range 3 {
			if _, err := c.Acquire(t.Context(), fmt.Sprint("k", i), lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrWaitLimit) {
				t.Fatal(err)
			}
		}
		began := fakeNow()
		if err := c.Close(t.Context()); err != nil {
			t.Error(err)
		}
		wantNear(t, "Close took", fakeNow()-began, ttl/6, 0)
		if n := rt.tasks.Load(); n != 0 {
			t.Errorf("%d tasks are left after Close", n)
		}
	})
}

func TestCloseReturnsWhenBackgroundTasksEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		a.store.set(func(c call) effect {
			if c.op == "get" {
				return slow
			}
			return loseRequest
		})
		if _, err := a.Acquire(t.Context(), "k", lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrWaitLimit) {
			t.Fatal(err)
		}
		mustAcquire(t, b.Client, "k") // a's write can no longer be applied
		began := fakeNow()
		if err := a.Close(t.Context()); err != nil {
			t.Error(err)
		}
		wantNear(t, "Close took", fakeNow()-began, time.Second, 0)
	})
}

// uncancelableStore ignores the cancellation of a write's context.
type uncancelableStore struct {
	*testStore
	sleep *atomic.Int64
}

func (s uncancelableStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	time.Sleep(time.Duration(s.sleep.Swap(0)))
	return s.testStore.CompareAndSwap(ctx, key, old, value)
}

// watchExpiry has returned with the lease, but a renewal is still running: Close waits
// for it.
func TestCloseWaitsForRenewalOfLostLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := uncancelableStore{newStore(memory.New()), new(atomic.Int64)}
		c := newClient(t, s, config("a"))
		l := mustAcquire(t, c, "k")
		s.sleep.Store(int64(10 * time.Second)) // of the renewal at 3 s
		<-l.Context().Done()
		time.Sleep(time.Second)
		began := fakeNow()
		if err := c.Close(t.Context()); err != nil {
			t.Error(err)
		}
		wantNear(t, "Close took", fakeNow()-began, 13*time.Second-validFor-time.Second, 0)
	})
}

func TestClosedClientSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		if err := a.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Acquire(t.Context(), "k"); !errors.Is(err, lock.ErrClosed) {
			t.Error(err)
		}
		wantCalls(t, a.store, "after Close")
	})
}
