package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// mutexChecker checks at each Store or Runtime call that the calling client holds
// none of its mutexes.
type mutexChecker struct {
	t      *testing.T
	client atomic.Pointer[lock.Client]
	lease  atomic.Pointer[lock.Lease] // the latest
	checks atomic.Int64
	failed atomic.Bool
}

func (w *mutexChecker) check() {
	c := w.client.Load()
	if c == nil || w.failed.Load() {
		return
	}
	w.checks.Add(1)
	l := w.lease.Load()
	if (!c.MutexesFree() || l != nil && !l.MutexesFree()) && !w.failed.Swap(true) {
		w.t.Errorf("a mutex is held over this call:\n%s", debug.Stack())
	}
}

type checkedRuntime struct {
	fakeRuntime
	w *mutexChecker
}

func (r checkedRuntime) Now() time.Duration {
	r.w.check()
	return r.fakeRuntime.Now()
}

func (r checkedRuntime) Sleep(ctx context.Context, d time.Duration) error {
	r.w.check()
	return r.fakeRuntime.Sleep(ctx, d)
}

func (r checkedRuntime) Go(f func()) (join func()) {
	r.w.check()
	wait := r.fakeRuntime.Go(f)
	return func() { r.w.check(); wait() }
}

func (r checkedRuntime) Uint64() uint64 {
	r.w.check()
	return r.fakeRuntime.Uint64()
}

func (r checkedRuntime) WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	r.w.check()
	return r.fakeRuntime.WithTimeoutCause(ctx, d, cause)
}

type checkedStore struct {
	*testStore
	w *mutexChecker
}

func (s checkedStore) Get(ctx context.Context, key string) (lock.Record, error) {
	s.w.check()
	return s.testStore.Get(ctx, key)
}

func (s checkedStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	s.w.check()
	return s.testStore.CompareAndSwap(ctx, key, old, value)
}

func (s checkedStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	s.w.check()
	return s.testStore.Wait(ctx, key, after)
}

func TestClientHoldsNoMutexOverStoreOrRuntimeCall(t *testing.T) {
	for _, name := range []string{"watch and current", "neither"} {
		for _, bare := range []bool{false, true} {
			run(t, name, func(t *testing.T) {
				w := &mutexChecker{t: t}
				s := newStore(memory.New())
				s.caps = allCaps[name]
				var rt lock.Runtime = checkedRuntime{w: w}
				if bare {
					rt = bareRuntime{rt}
				}
				c := newClientOn(t, checkedStore{s, w}, rt, fair(config("a")))
				w.client.Store(c)
				s.set(func(c call) effect {
					return []effect{pass, pass, slow, pass, loseReply, pass, breakReply, unavailable, pass, loseRequest}[c.count%10]
				})
				var all sync.WaitGroup
				for range 5 {
					all.Go(func() {
						for range 4 {
							l, err := c.Acquire(context.Background(), "k", lock.WithWaitLimit(time.Minute))
							if err != nil {
								continue
							}
							w.lease.Store(l)
							time.Sleep(5 * time.Second)
							_ = l.Renew(context.Background())
							_ = l.Remaining()
							_ = l.Release(context.Background())
						}
					})
				}
				all.Wait()
				l := mustAcquire(t, c, "k")
				s.always(loseRequest)
				<-l.Context().Done()
				s.set(nil)
				_ = c.Close(t.Context())
				if n := w.checks.Load(); n < 300 {
					t.Errorf("checked only %d times", n)
				}
			})
		}
	}
}

func TestClientUntracksFinishedWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		for i := range 20 {
			name := fmt.Sprint("k", i)
			switch i % 4 {
			case 0:
				mustRelease(t, mustAcquire(t, a.Client, name))
			case 1: // lost
				l := mustAcquire(t, a.Client, name)
				a.store.always(loseRequest)
				<-l.Context().Done()
				a.store.set(nil)
			case 2: // abandoned
				a.store.once(loseReply, "cas")
				if _, err := a.Acquire(within(t, 100*ms), name); err == nil {
					t.Fatal("granted")
				}
				synctest.Wait() // for the rollback
			case 3: // lost, and released anyway
				l := mustAcquire(t, a.Client, name, lock.WithManualRenewal())
				<-l.Context().Done()
				mustRelease(t, l)
			}
		}
		wantIdle(t, a.Client)
	})
}

func TestClientLeaksNoTasks(t *testing.T) {
	for name, f := range map[string]func(t *testing.T, c *lock.Client, s *testStore){
		"inspect": func(t *testing.T, c *lock.Client, _ *testStore) {
			if _, err := c.Inspect(t.Context(), "k"); err != nil {
				t.Error(err)
			}
		},
		"acquire with a limit": func(t *testing.T, c *lock.Client, _ *testStore) {
			mustRelease(t, mustAcquire(t, c, "k", lock.WithWaitLimit(time.Hour)))
		},
		"acquire that waits": func(t *testing.T, c *lock.Client, s *testStore) {
			holder := newTestClient(t, s.Store, "holder")
			l := mustAcquire(t, holder.Client, "k")
			pending := startAcquire(t.Context(), c, "k")
			time.Sleep(time.Second)
			mustRelease(t, l)
			pending.wait(t)
			mustRelease(t, pending.lease)
		},
		"limit reached": func(t *testing.T, c *lock.Client, s *testStore) {
			l := mustAcquire(t, newTestClient(t, s.Store, "holder").Client, "k")
			if _, err := c.Acquire(t.Context(), "k", lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrHeld) {
				t.Error(err)
			}
			mustRelease(t, l)
		},
		"canceled": func(t *testing.T, c *lock.Client, s *testStore) {
			s.always(loseReply, "cas")
			time.AfterFunc(time.Second-1, func() { s.set(nil) })
			if _, err := c.Acquire(within(t, time.Second), "k"); err == nil {
				t.Error("granted")
			}
		},
		"rollback fails": func(t *testing.T, c *lock.Client, s *testStore) {
			s.always(loseRequest, "cas")
			if _, err := c.Acquire(within(t, time.Second), "k"); err == nil {
				t.Error("granted")
			}
			time.Sleep(ttl)
		},
		"taken over": func(t *testing.T, c *lock.Client, s *testStore) {
			l := mustAcquire(t, c, "k", lock.WithWarning(time.Second, func(*lock.Lease) {}))
			tamper(t, s, heldBy("b-1", 2))
			<-l.Context().Done()
		},
		"expired": func(t *testing.T, c *lock.Client, s *testStore) {
			l := mustAcquire(t, c, "k")
			s.always(loseRequest)
			<-l.Context().Done()
		},
		"reader": func(t *testing.T, c *lock.Client, _ *testStore) {
			mustRelease(t, mustAcquire(t, c, "k", shared()))
			mustRelease(t, mustAcquire(t, c, "k"))
		},
		"released twice at once": func(t *testing.T, c *lock.Client, s *testStore) {
			s.always(slow, "cas")
			l := mustAcquire(t, c, "k")
			var both sync.WaitGroup
			for range 2 {
				both.Go(func() { mustRelease(t, l) })
			}
			both.Wait()
		},
	} {
		for kind, caps := range allCaps {
			eachOrder(t, name+", "+kind, func(t *testing.T, cfg lock.Config) {
				rt := countingTasks()
				s := newStore(memory.New())
				s.caps = caps
				c := newClientOn(t, s, rt, cfg)
				f(t, c, s)
				if synctest.Wait(); rt.tasks.Load() != 0 {
					t.Errorf("%d tasks are left", rt.tasks.Load())
				}
				wantIdle(t, c)
			})
		}
	}
}

// countingContext counts the functions registered with AfterFunc and not stopped.
type countingContext struct {
	context.Context
	done       chan struct{}
	registered *atomic.Int64
}

func (c countingContext) Done() <-chan struct{} { return c.done }

func (c countingContext) Err() error { return nil }

// AfterFunc is called by package context if a parent is not one of its own types.
func (c countingContext) AfterFunc(func()) (stop func() bool) {
	c.registered.Add(1)
	return func() bool {
		c.registered.Add(-1)
		return true
	}
}

// A caller's context may live as long as the process, so nothing may stay registered
// with it.
func TestClientUnregistersFromCallerContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := countingContext{t.Context(), make(chan struct{}), new(atomic.Int64)}
		a := newTestClient(t, memory.New(), "a")
		l, err := a.Acquire(ctx, "k", lock.WithWaitLimit(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Renew(ctx); err != nil {
			t.Error(err)
		}
		a.store.always(slow, "cas")
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() {
				if err := l.Release(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		both.Wait()
		if err := a.Close(ctx); err != nil {
			t.Error(err)
		}
		if n := ctx.registered.Load(); n != 0 {
			t.Errorf("%d functions are still registered", n)
		}
	})
}

func TestClientUnregistersFromContextOfAcquireAny(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := countingContext{t.Context(), make(chan struct{}), new(atomic.Int64)}
		p, _ := newTestClients(t, "a b")
		mustAcquire(t, p[0].Client, "k")
		if _, err := p[1].AcquireAny(ctx, []string{"k"}, lock.WithWaitLimit(1)); !errors.Is(err, lock.ErrWaitLimit) {
			t.Error(err)
		}
		if n := ctx.registered.Load(); n != 0 {
			t.Errorf("%d functions are still registered", n)
		}
	})
}

// The lease expires while Acquire logs its grant.
func TestClientUntracksLeaseLostDuringAcquire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config("a")
		cfg.Logger = slog.New(slowLog{slog.DiscardHandler, slog.LevelDebug, 2 * ttl})
		c := newClient(t, memory.New(), cfg)
		if l := mustAcquire(t, c, "k", lock.WithManualRenewal()); !errors.Is(context.Cause(l.Context()), lock.ErrLost) {
			t.Fatal("it was not lost")
		}
		wantIdle(t, c)
	})
}
