package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// mutexChecker checks at each Store or Runtime call that the calling client holds
// none of its mutexes.
type mutexChecker struct {
	t      *testing.T
	client atomic.Pointer[lock.Client]
	checks atomic.Int64
	failed atomic.Bool
}

func (w *mutexChecker) check() {
	c := w.client.Load()
	if c == nil || w.failed.Load() {
		return
	}
	w.checks.Add(1)
	if !c.MutexesFree() && !w.failed.Swap(true) {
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

func (r checkedRuntime) GoWithin(_ time.Duration, f func()) (stop func() bool) {
	r.Go(f)
	return func() bool { return false }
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
	for name, caps := range allCaps {
		for _, bare := range []bool{false, true} {
			run(t, name, func(t *testing.T) {
				w := &mutexChecker{t: t}
				s := newStore(memory.New())
				s.caps = caps
				var rt lock.Runtime = checkedRuntime{w: w}
				if bare {
					rt = bareRuntime{rt}
				}
				c := newClientOn(t, checkedStore{s, w}, rt, config("a"))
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
				if _, err := a.Acquire(within(t, time.Second), name); err == nil {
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
			s.once(loseReply, "cas")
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
			tamper(t, s, heldBy("b-1", 2, 0))
			<-l.Context().Done()
		},
		"expired": func(t *testing.T, c *lock.Client, s *testStore) {
			l := mustAcquire(t, c, "k")
			s.always(loseRequest)
			<-l.Context().Done()
		},
		"downgraded and abandoned": func(t *testing.T, c *lock.Client, _ *testStore) {
			reader, err := mustAcquire(t, c, "k").Downgrade(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			mustAbandon(t, reader)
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
			run(t, name+", "+kind, func(t *testing.T) {
				rt := countingTasks()
				s := newStore(memory.New())
				s.caps = caps
				c := newClientOn(t, s, rt, config("a"))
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

func TestClientUnregistersFromContextOfAdoptAndAcquireAny(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := countingContext{t.Context(), make(chan struct{}), new(atomic.Int64)}
		p, _ := newTestClients(t, "a b")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		if _, err := p[1].Adopt(ctx, h); err != nil {
			t.Error(err)
		}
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

func TestInspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		if info, err := b.Inspect(t.Context(), "k"); err != nil || info.Held() || info.Token != 0 || info.Revision != "" {
			t.Errorf("never granted: %+v, %v", info, err)
		}
		l := mustAcquire(t, a.Client, "k")
		time.Sleep(renewEvery + time.Second)
		info, err := b.Inspect(t.Context(), "k")
		if err != nil || !info.Held() || len(info.Holders) != 1 || info.Mode != lock.Exclusive || info.Token != l.Token() {
			t.Fatalf("held: %+v, %v", info, err)
		}
		if h := info.Holders[0]; h.Owner != "a" || h.TTL != ttl || h.Seq != 1 || h.ID == "" {
			t.Errorf("holder %+v", h)
		}
		mustRelease(t, l)
		if info, err := b.Inspect(t.Context(), "k"); err != nil || info.Held() || info.Mode != "" || info.Token != l.Token() {
			t.Errorf("released: %+v, %v", info, err)
		}
		b.store.always(unavailable)
		if _, err := b.Inspect(t.Context(), "k"); !errors.Is(err, lock.ErrUnavailable) {
			t.Error(err)
		}
	})
}

func TestInspectReturnsAllFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		tamper(t, a.store, `{"v":2,"token":5,"mode":"shared","holders":[{"id":"x-1","owner":"x","ttl_ms":9000,"beat":3},`+
			`{"id":"y-2","owner":"y","ttl_ms":8000,"beat":4,"renewed_ms":1700000000123}],"served":1,"data":"AQI=","attributes":{"one":"1","two":"2"}}`)
		put(t, a.store.Store, queueKey, queueOf(ticketOf("served", 1, lock.Exclusive), ticketOf("w", 2, lock.Exclusive), ticketOf("r", 3, lock.Shared)))
		rec, err := a.store.Store.Get(t.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		got, err := a.Inspect(t.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		want := lock.Info{
			Name: "k", Token: 5, Mode: lock.Shared, Revision: rec.Revision, Data: []byte{1, 2},
			Attributes: map[string]string{"one": "1", "two": "2"},
			Queue:      []lock.WaiterInfo{{Owner: "w", Mode: lock.Exclusive}, {Owner: "r", Mode: lock.Shared}},
			Holders: []lock.HolderInfo{
				{ID: "x-1", Owner: "x", TTL: ttl, Seq: 3},
				{ID: "y-2", Owner: "y", TTL: 8 * time.Second, Seq: 4, Renewed: time.UnixMilli(1700000000123)},
			},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
		none, err := a.Inspect(t.Context(), "never granted")
		if err != nil || none.Attributes == nil || none.Held() {
			t.Errorf("got %+v, %v", none, err)
		}
		none.Attributes["mine"] = "to write to"
	})
}

func TestList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newTestClient(t, mem, "a")
		mustAcquire(t, a.Client, "k2")
		mustAcquire(t, a.Client, "k1")
		if names, err := a.List(t.Context(), ""); err != nil || !slices.Equal(names, []string{"k1", "k2"}) {
			t.Errorf("%q, %v", names, err)
		}
		silent := struct{ lock.Store }{mem}
		if names, err := newClient(t, silent, config("b")).List(t.Context(), ""); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("of a store that cannot list its keys: %q, %v", names, err)
		}
	})
}

func TestListReturnsStoreError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c, err := lock.New(memory.New(), config("a"))
	if err != nil {
		t.Fatal(err)
	}
	if names, err := c.List(ctx, ""); err == nil {
		t.Errorf("with a context that has ended the locks are %q", names)
	}
}

func TestForceRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a operator b")
		l := mustAcquire(t, p[0].Client, "k")
		next := startAcquire(t.Context(), p[2].Client, "k")
		synctest.Wait()
		if err := p[1].ForceRelease(t.Context(), inspect(t, p[1].Client)); err != nil {
			t.Fatal(err)
		}
		if !next.ended() || next.lease.Token() != l.Token()+1 {
			t.Error("the lock was not handed to the waiter")
		}
		time.Sleep(renewEvery + time.Second)
		if why := lostReason(context.Cause(l.Context())); why != lock.LostTaken {
			t.Errorf("the old holder's context: %s", why)
		}
	})
}

// With WithDeleteOnRelease the next grant has the same token.
func TestForceReleaseSparesLaterGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a operator")
		l := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease())
		seen := inspect(t, p[1].Client)
		mustRelease(t, l)
		if err := p[1].ForceRelease(t.Context(), seen); err != nil {
			t.Errorf("a free lock: %v", err)
		}
		next := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease())
		if err := p[1].ForceRelease(t.Context(), seen); !errors.Is(err, lock.ErrConflict) {
			t.Errorf("another grant: %v", err)
		}
		if err := next.Renew(t.Context()); err != nil || next.Token() != seen.Token {
			t.Errorf("token %d after %d: %v", next.Token(), seen.Token, err)
		}
	})
}

func TestForceReleaseInDoubtErrorIsNotDefinite(t *testing.T) {
	for _, e := range []effect{breakReply, retried} {
		synctest.Test(t, func(t *testing.T) {
			p, _ := newTestClients(t, "a operator")
			mustAcquire(t, p[0].Client, "k")
			seen := inspect(t, p[1].Client)
			p[1].store.caps.ConflictReturnsCurrent = false
			p[1].store.set(func(c call) effect { return map[string]effect{"cas": e, "get": unavailable}[c.op] })
			if err := p[1].ForceRelease(t.Context(), seen); err == nil || lock.Definite(err) {
				t.Errorf("effect %d: the lock was freed, and the error is %v", e, err)
			}
		})
	}
}
