package lock_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestLocalQueueServesGoroutinesInOrder(t *testing.T) {
	for _, kind := range []string{"watch and current", "neither"} {
		run(t, kind, func(t *testing.T) {
			const goroutines = 1000
			s := newLink(memory.New(), allCaps[kind], 2*time.Millisecond)
			c := newClient(t, s, lock.Config{})
			first := mustAcquire(t, c, "k")
			var all sync.WaitGroup
			for i := range uint64(goroutines) {
				all.Go(func() {
					l := mustAcquire(t, c, "k")
					if l.Token() != i+2 {
						t.Errorf("goroutine %d has token %d", i, l.Token())
					}
					time.Sleep(time.Millisecond)
					mustRelease(t, l)
				})
				synctest.Wait()
			}
			mustRelease(t, first)
			all.Wait()
			if n := s.requests.Load() + s.events.Load(); n > 2*(goroutines+1)+1+goroutines/10 || fakeNow() > 6*time.Second {
				t.Errorf("%d requests in %s", n, fakeNow())
			}
			wantIdle(t, c)
		})
	}
}

func TestLocalQueueDoesNotStarveOtherClient(t *testing.T) {
	for kind, caps := range allCaps {
		run(t, kind, func(t *testing.T) {
			mem := memory.New()
			busy := newClient(t, newLink(mem, caps, 2*time.Millisecond), lock.Config{})
			other := newClient(t, newLink(mem, caps, 2*time.Millisecond), lock.Config{})
			for range 1000 {
				go func() { _ = busy.Do(t.Context(), "k", hold(time.Millisecond)) }()
			}
			for range 3 {
				time.Sleep(50 * time.Millisecond)
				mustRelease(t, mustAcquire(t, other, "k", lock.WithWaitLimit(time.Second)))
			}
			if n := busy.Usage().Calls; n < 300 {
				t.Errorf("only %d goroutines still wait", n)
			}
		})
	}
}

func TestLocalQueueHasOneEntryAndSkipsThoseWhoGiveUp(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		l := mustAcquire(t, a.Client, "k")
		var pending []*pendingAcquire
		for _, limit := range []time.Duration{2 * time.Second, time.Second, time.Hour} {
			pending = append(pending, startAcquire(t.Context(), b.Client, "k", lock.WithWaitLimit(limit)))
			if got := waiters(t, a.Client); got != "b" {
				t.Errorf("the queue is %q", got)
			}
		}
		for i, at := range []time.Duration{2 * time.Second, time.Second} {
			if held := (*lock.HeldError)(nil); pending[i].wait(t) != at || !errors.As(pending[i].err, &held) || held.Owner != "a" {
				t.Errorf("goroutine %d at %s: %v", i, pending[i].at, pending[i].err)
			}
		}
		mustRelease(t, l)
		if pending[2].wait(t); pending[2].err != nil {
			t.Error(pending[2].err)
		}
	})
}

func TestLocalQueueAdvancesWhenLeaseEnds(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *lock.Lease){
		"lost":       func(*testing.T, *lock.Lease) {},
		"abandoned":  func(t *testing.T, l *lock.Lease) { mustAbandon(t, l) },
		"downgraded": func(t *testing.T, l *lock.Lease) { _, _ = l.Downgrade(t.Context()) },
	} {
		run(t, name, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			next := startAcquire(t.Context(), a.Client, "k", lock.WithWaitLimit(time.Hour))
			synctest.Wait()
			end(t, l)
			wantNear(t, "granted at", next.wait(t), takeoverAfter, 0)
		})
	}
}

func TestLocalTableForgetsDeletedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, memory.New(), lock.Config{})
		for i := range 1000 {
			mustRelease(t, mustAcquire(t, c, fmt.Sprint(i), lock.WithDeleteOnRelease()))
		}
		if names, err := c.List(t.Context(), ""); err != nil || len(names) > 0 || c.Remembered() > 0 {
			t.Errorf("%d records, %d remembered; %v", len(names), c.Remembered(), err)
		}
		wantIdle(t, c)
	})
}
