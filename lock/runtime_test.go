package lock_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestSystemClockIsMonotonic(t *testing.T) {
	var rt lock.SystemRuntime
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			last := rt.Now()
			for range 10_000 {
				now := rt.Now()
				if now < last {
					t.Errorf("%d after %d", now, last)
				}
				last = now
			}
		})
	}
	all.Wait()
}

func TestSystemSleepDuration(t *testing.T) {
	var rt lock.SystemRuntime
	for _, d := range []time.Duration{-time.Hour, 0, 1, time.Millisecond, 20 * time.Millisecond, 260 * time.Millisecond} {
		began := rt.Now()
		if err := rt.Sleep(t.Context(), d); err != nil {
			t.Fatal(err)
		}
		if slept := rt.Now() - began; slept < d {
			t.Errorf("slept %s of %s", slept, d)
		}
	}
}

func TestSystemSleepReturnsCancelCause(t *testing.T) {
	var rt lock.SystemRuntime
	why := errors.New("why")
	ctx, cancel := context.WithCancelCause(t.Context())
	join := rt.Go(func() {
		if err := rt.Sleep(ctx, time.Hour); !errors.Is(err, why) {
			t.Error(err)
		}
	})
	cancel(why)
	join()
	for _, d := range []time.Duration{-1, 0, time.Hour} {
		if err := rt.Sleep(ctx, d); !errors.Is(err, why) {
			t.Errorf("with an ended context: %v", err)
		}
	}
}

func TestSystemGoJoinIsIdempotent(t *testing.T) {
	var rt lock.SystemRuntime
	ran := false
	join := rt.Go(func() { ran = true })
	var all sync.WaitGroup
	for range 10 {
		all.Go(func() {
			join()
			if !ran {
				t.Error("joined before it ran")
			}
		})
	}
	all.Wait()
	join()
}

func TestSystemUint64IsDistinct(t *testing.T) {
	var rt lock.SystemRuntime
	seen := map[uint64]bool{}
	for range 10_000 {
		n := rt.Uint64()
		if seen[n] {
			t.Fatalf("%d twice", n)
		}
		seen[n] = true
	}
}

func TestSystemTimeoutHasCause(t *testing.T) {
	why := errors.New("why")
	ctx, cancel := lock.SystemRuntime{}.WithTimeoutCause(t.Context(), 0, why)
	defer cancel()
	if <-ctx.Done(); !errors.Is(context.Cause(ctx), why) {
		t.Error(context.Cause(ctx))
	}
}

// The lock on the real clock. No duration is asserted.
func TestSystemRuntimeRunsLock(t *testing.T) {
	store := memory.New()
	counter := 0
	var all sync.WaitGroup
	for range 4 {
		c, err := lock.New(store, lock.Config{})
		if err != nil {
			t.Fatal(err)
		}
		all.Go(func() {
			for range 50 {
				err := c.Do(context.Background(), "k", func(context.Context, *lock.Lease) error {
					counter++
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			}
			if err := c.Close(context.Background()); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if counter != 200 {
		t.Errorf("counted %d", counter)
	}
}

var errStopped = errors.New("runtime stopped")

// stoppingRuntime fails every Sleep that ends at or after stopAt. A loop that ignores the
// error panics instead of spinning.
type stoppingRuntime struct {
	fakeRuntime
	stopAt time.Duration
	failed atomic.Int64
}

func (r *stoppingRuntime) Sleep(ctx context.Context, d time.Duration) error {
	if err := r.fakeRuntime.Sleep(ctx, min(d, r.stopAt-fakeNow())); err != nil || fakeNow() < r.stopAt {
		return err
	}
	if r.failed.Add(1) > 1000 {
		panic("a loop ignores the error of Sleep")
	}
	return errStopped
}

func TestStoppedRuntimeEndsCallsAndTasks(t *testing.T) {
	const stopAt = renewEvery + time.Second // the heartbeat has started
	for name, f := range map[string]func(*testing.T, testClient) error{
		"wait": func(t *testing.T, a testClient) error {
			tamper(t, a.store, heldBy("b-1", 1))
			return errOf(a.Acquire(t.Context(), "k"))
		},
		"retry": func(t *testing.T, a testClient) error {
			a.store.always(unavailable)
			return errOf(a.Acquire(t.Context(), "k"))
		},
		"release": func(t *testing.T, a testClient) error {
			l := mustAcquire(t, a.Client, "k", lock.WithWarning(time.Second, func(*lock.Lease) {}))
			time.Sleep(stopAt)
			if synctest.Wait(); a.Usage().Tasks != 0 {
				t.Errorf("tasks are left: %+v", a.Usage())
			}
			a.store.always(unavailable)
			return l.Release(t.Context())
		},
	} {
		run(t, name, func(t *testing.T) {
			s := newStore(memory.New())
			s.caps.Watch = false
			c := newClientOn(t, s, &stoppingRuntime{stopAt: stopAt}, config("a"))
			if err := f(t, testClient{c, s}); err == nil || fakeNow() != stopAt {
				t.Errorf("after %s: %v", fakeNow(), err)
			}
			wantIdle(t, c)
		})
	}
}
