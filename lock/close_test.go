package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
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
		a.store.takeCalls()
		defer wantCalls(t, a.store, "after Close")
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
	for _, e := range []effect{pass, loseRequest, breakRequest} {
		eachCrowd(t, fmt.Sprint("effect ", e), 1, func(t *testing.T, a testClient, _ *lock.Lease, others []testClient) {
			b := others[0]
			first := startAcquire(t.Context(), b.Client, "k", lock.WithWaitLimit(time.Hour))
			synctest.Wait()
			second := startAcquire(t.Context(), b.Client, "k")
			time.Sleep(time.Second)
			b.store.always(e)
			if err := b.Close(t.Context()); (err == nil) != (e == pass) {
				t.Errorf("effect %d: %v", e, err)
			}
			if got := waiters(t, a.Client); e == pass && got != "" {
				t.Errorf("the queue is %q", got)
			}
			for _, pending := range []*pendingAcquire{first, second} {
				if pending.wait(t) != time.Second || !errors.Is(pending.err, lock.ErrClosed) {
					t.Errorf("effect %d: at %s: %v", e, pending.at, pending.err)
				}
			}
		})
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
			time.Sleep(100 * ms)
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

// Close is called while Acquire logs its grant.
func TestCloseReleasesLeaseBeforeAcquireReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := memory.New(), config("a")
		cfg.Logger = slog.New(slowLog{slog.DiscardHandler, slog.LevelDebug, time.Second})
		c := newClient(t, mem, cfg)
		pending := startAcquire(t.Context(), c, "k")
		synctest.Wait()
		err := c.Close(t.Context())
		if pending.wait(t); err != nil || !errors.Is(pending.err, lock.ErrClosed) && pending.lease.Valid() {
			t.Errorf("Close: %v; Acquire: %v", err, pending.err)
		}
		wantNoTrace(t, mem, "")
	})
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
		time.Sleep(100 * ms)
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
		startAcquire(within(t, time.Second), a.Client, "other").wait(t) // its rollback continues in the background
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
		defer cancel()
		began := fakeNow()
		if err := a.Close(ctx); err == nil {
			t.Error("the release was confirmed")
		}
		wantNear(t, "closed after", fakeNow()-began, 100*ms, 0)
		synctest.Wait()
		a.store.takeCalls()
		time.Sleep(time.Minute)
		wantCalls(t, a.store, "after the close")
	})
}

func TestCloseOnUnresponsiveStoreReportsEachLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		for i := range 100 {
			mustAcquire(t, a.Client, fmt.Sprint("k", i))
		}
		a.store.always(loseRequest)
		began := fakeNow()
		if err := a.Close(t.Context()); strings.Count(fmtErr(err), "release lock") != 100 {
			t.Errorf("want an error for each lock: %v", err)
		}
		wantNear(t, "closed after", fakeNow()-began, ttl/6, 0)
	})
}

// Close does not give up while the store responds, however long that takes.
func TestCloseReleasesAllLocksOnSlowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newClient(t, newLink(mem, mem.Capabilities(), 500*ms), config("a")), newTestClient(t, mem, "b")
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
					time.Sleep(time.Duration(i+1) * 10 * ms)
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
			var reread time.Duration // the revision of a lease that ran out is too old to write on for long
			if lost {
				reread = 3 * time.Second / 2
			}
			wantNear(t, "closed after", fakeNow()-began, time.Second, reread)
			wantFree(t, a.store.Store, 1)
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
		if own := <-first; !errors.Is(own, errBroken) || err == nil {
			t.Errorf("Close: %v, Release: %v", err, own)
		}
	})
}

func TestCloseReportsPendingReleaseThatIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		a.store.always(breakRequest)
		first := startRelease(context.Background(), l)
		synctest.Wait()
		a.store.always(refuse)
		if err, own := a.Close(t.Context()), <-first; err == nil || own == nil {
			t.Errorf("Close: %v, Release: %v", err, own)
		}
	})
}

func TestCloseWithdrawsWaiters(t *testing.T) {
	for _, holder := range []string{"own holder", "other holder"} {
		eachOrder(t, holder, func(t *testing.T, cfg lock.Config) {
			cfg.Owner = "a"
			s := newRemote()
			c := newClient(t, s, cfg)
			if holder == "own holder" {
				mustAcquire(t, c, "k", shared())
			} else {
				mustAcquire(t, newClient(t, s.Store, config("b")), "k", shared())
			}
			for range 10 {
				startAcquire(t.Context(), c, "k")
				time.Sleep(200 * ms)
			}
			if err := c.Close(t.Context()); err != nil {
				t.Error(err)
			}
			wantNoTrace(t, s.Store, "")
		})
	}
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
			wantNear(t, "Close returned after", fakeNow()-began, min(drain, ttl), ttl/100)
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

func TestCloseReportsEachFailedRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.set(func(c call) effect { return map[string]effect{"cas": breakRequest, "get": slow}[c.op] })
		for i := range 3 {
			startAcquire(t.Context(), a.Client, fmt.Sprint("k", i))
		}
		time.Sleep(time.Second)
		err := a.Close(within(t, 2500*ms))
		if strings.Count(fmtErr(err), "may still name this client") != 3 || a.Usage() != (lock.Usage{}) {
			t.Errorf("left: %+v; error: %v", a.Usage(), err)
		}
	})
}

// The process exits as soon as Close has returned, whatever its goroutines were doing.
func TestCloseThenExitLeavesLockFree(t *testing.T) {
	for i := range 50 {
		synctest.Test(t, func(t *testing.T) {
			s := newLink(memory.New(), allCaps["watch and current"], 2*ms)
			c := newClient(t, s, config("a"))
			for range 8 {
				go func() {
					for err := error(nil); !errors.Is(err, lock.ErrClosed); {
						err = c.Do(context.Background(), "k", hold(10*ms))
					}
				}()
			}
			time.Sleep(100*ms + time.Duration(i)*time.Millisecond/3)
			if err := c.Close(t.Context()); err != nil {
				t.Error(err)
			}
			s.down.Store(true)
			wantFreeWithin(t, s.Store, 0)
		})
	}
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

// The lease has expired, but its renewal is still running.
func TestCloseWaitsForRenewalOfLostLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := uncancelableStore{newStore(memory.New()), new(atomic.Int64)}
		c := newClient(t, s, config("a"))
		l := mustAcquire(t, c, "k")
		s.sleep.Store(int64(8 * time.Second)) // of the renewal at 3 s
		<-l.Context().Done()
		time.Sleep(time.Second)
		began := fakeNow()
		if err := c.Close(t.Context()); err != nil {
			t.Error(err)
		}
		wantNear(t, "Close took", fakeNow()-began, 11*time.Second-validFor-time.Second, 0)
	})
}
