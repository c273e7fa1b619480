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

func TestDoExcludesConcurrentGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		clients := []testClient{newTestClient(t, mem, "a"), newTestClient(t, mem, "b"), newTestClient(t, mem, "c")}
		counter, last := 0, uint64(0)
		var all sync.WaitGroup
		for i := range 100 {
			all.Go(func() {
				err := clients[i%3].Do(context.Background(), "k", func(_ context.Context, l *lock.Lease) error {
					counter++
					if l.Token() <= last {
						t.Errorf("token %d after %d", l.Token(), last)
					}
					last = l.Token()
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if counter != 100 {
			t.Errorf("counted %d", counter)
		}
	})
}

func TestDo(t *testing.T) {
	why := errors.New("why")
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		ctx := context.WithValue(t.Context(), contextKey{}, 42)
		err := a.Do(ctx, "k", func(ctx context.Context, l *lock.Lease) error {
			if !l.Valid() || ctx.Value(contextKey{}) != 42 {
				t.Error("no lease, or another context")
			}
			return why
		})
		if !errors.Is(err, why) {
			t.Error(err)
		}
		wantCalls(t, a.store, "do", "cas", "cas")
	})
}

// The caller recovers, as net/http does.
func TestDoReleasesOnPanic(t *testing.T) {
	for name, hooks := range map[string]lock.Hooks{"f": {}, "Granted": {Granted: func(*lock.Lease) { panic("Granted") }}} {
		run(t, name, func(t *testing.T) {
			mem := memory.New()
			c := newClient(t, mem, lock.Config{Hooks: hooks})
			p := panicOf(func() { _ = c.Do(t.Context(), "k", func(context.Context, *lock.Lease) error { panic("f") }) })
			if p != name {
				t.Errorf("it panics with %v", p)
			}
			wantFreeWithin(t, mem, time.Second)
			wantIdle(t, c)
		})
	}
}

func TestDoAllowsReleaseByF(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRemote()
		err := newClient(t, s, config("a")).Do(t.Context(), "k", func(ctx context.Context, l *lock.Lease) error {
			defer wantFreeWithin(t, s.Store, 0)
			return l.Release(ctx)
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestTryDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		err := a.TryDo(t.Context(), "k", func(ctx context.Context, _ *lock.Lease) error { return a.TryDo(ctx, "k", nil) })
		if !errors.Is(err, lock.ErrHeld) || errors.Is(err, lock.ErrWaitLimit) || fakeNow() != 0 {
			t.Errorf("after %s: %v", fakeNow(), err)
		}
		wantCalls(t, a.store, "two tries", "cas", "get", "cas")
		if err := a.TryDo(t.Context(), "k", nil, lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("with a wait limit: %v", err)
		}
	})
}

func TestDoCancelsContextOnLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		why := errors.New("why")
		err := a.Do(t.Context(), "k", func(ctx context.Context, _ *lock.Lease) error {
			tamper(t, a.store, heldBy("b-1", 2))
			<-ctx.Done()
			if reason := lostReason(context.Cause(ctx)); reason != lock.LostTaken {
				t.Error(reason)
			}
			return why
		})
		if !errors.Is(err, lock.ErrLost) || !errors.Is(err, why) {
			t.Error(err)
		}
	})
}

func TestDoReleasesAfterCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		why := errors.New("why")
		ctx, cancel := context.WithCancelCause(t.Context())
		err := a.Do(ctx, "k", func(ctx context.Context, _ *lock.Lease) error {
			cancel(why)
			<-ctx.Done()
			return context.Cause(ctx)
		})
		if !errors.Is(err, why) || errors.Is(err, lock.ErrLost) {
			t.Error(err)
		}
		wantFree(t, a.store.Store, 1)
		ran := false
		err = a.Do(ctx, "k", func(context.Context, *lock.Lease) error { ran = true; return nil })
		if !errors.Is(err, why) || ran {
			t.Errorf("with an ended context: %v, ran %t", err, ran)
		}
	})
}

func TestDoReturnsReleaseError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		err := a.Do(t.Context(), "k", func(context.Context, *lock.Lease) error {
			a.store.always(refuse)
			return nil
		})
		if !errors.Is(err, lock.ErrRefused) {
			t.Error(err)
		}
	})
}

func TestDoReportsLossDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		err := a.Do(t.Context(), "k", func(ctx context.Context, _ *lock.Lease) error {
			a.store.always(loseRequest)
			<-ctx.Done()
			a.store.set(nil)
			return nil
		})
		if why := lostReason(err); why != lock.LostExpired {
			t.Error(why)
		}
		wantFree(t, a.store.Store, 1)
	})
}

func TestDoReportsLossOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := newClient(t, memory.New(), config("a")).Do(t.Context(), "k", hold(2*ttl), lock.WithManualRenewal())
		if lostReason(err) != lock.LostExpired || strings.Count(err.Error(), "lost") != 1 {
			t.Error(err)
		}
	})
}

// Callers compare such errors as io.EOF with ==.
func TestDoReturnsErrorOfFunctionUnwrapped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		err := a.Do(t.Context(), "k", func(context.Context, *lock.Lease) error { return errBroken })
		if err != errBroken {
			t.Errorf("got the %T %v", err, err)
		}
	})
}
