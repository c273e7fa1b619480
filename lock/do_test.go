package lock_test

import (
	"context"
	"errors"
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

func TestDoReleasesOnPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		func() {
			defer func() {
				if recover() != "why" {
					t.Error("the panic was lost")
				}
			}()
			_ = a.Do(t.Context(), "k", func(context.Context, *lock.Lease) error { panic("why") })
		}()
		if got := record(t, a.store); got != `{"v":1,"token":1}` {
			t.Errorf("the record is %s", got)
		}
	})
}

func TestDoCancelsContextOnLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		why := errors.New("why")
		err := a.Do(t.Context(), "k", func(ctx context.Context, _ *lock.Lease) error {
			tamper(t, a.store, heldBy("b-1", 2, 0))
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
		if got := record(t, a.store); got != `{"v":1,"token":1}` {
			t.Errorf("the record is %s", got)
		}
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
		if got := record(t, a.store); got != `{"v":1,"token":1}` {
			t.Errorf("the record is %s", got)
		}
	})
}

// No client took over, so the release succeeds; still, f ran without the lock for a while.
func TestDoReportsLossDespiteSuccessfulRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		err := a.Do(t.Context(), "k", func(ctx context.Context, _ *lock.Lease) error {
			<-ctx.Done()
			return nil
		}, lock.WithManualRenewal(), lock.WithWaitLimit(time.Minute))
		if lostReason(err) != lock.LostExpired {
			t.Error(err)
		}
		if got := record(t, a.store); got != `{"v":1,"token":1}` {
			t.Errorf("the record is %s", got)
		}
	})
}

func TestLockerExcludes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		a, b := p[0].Locker("k"), p[1].Locker("k")
		a.Lock()
		entered := make(chan struct{})
		go func() {
			b.Lock()
			close(entered)
			b.Unlock()
		}()
		time.Sleep(2 * ttl)
		select {
		case <-entered:
			t.Fatal("both hold the lock")
		default:
		}
		a.Unlock()
		<-entered
		defer func() {
			if recover() == nil {
				t.Error("Unlock of a lock that is not held did not panic")
			}
		}()
		a.Unlock()
	})
}
