package lock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestAcquireAnyIsSemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c d e")
		entries := []string{"p0", "p1"}
		var mu sync.Mutex
		inside, most := 0, 0
		var done sync.WaitGroup
		for _, one := range p {
			done.Go(func() {
				for range 4 {
					l, err := one.AcquireAny(context.Background(), entries)
					if err != nil {
						t.Error(err)
						return
					}
					mu.Lock()
					inside++
					most = max(most, inside)
					mu.Unlock()
					time.Sleep(time.Second)
					mu.Lock()
					inside--
					mu.Unlock()
					mustRelease(t, l)
				}
			})
		}
		done.Wait()
		if most != len(entries) {
			t.Errorf("%d clients were inside at once, want %d", most, len(entries))
		}
		time.Sleep(2 * ttl)
		for _, name := range entries { // nothing is left behind
			l, err := p[0].TryAcquire(t.Context(), name)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			mustRelease(t, l)
		}
	})
}

func TestAcquireAnyWaitLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		mustAcquire(t, p[0].Client, "p0")
		if _, err := p[1].AcquireAny(t.Context(), []string{"p0"}, lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrWaitLimit) {
			t.Errorf("all are held: %v", err)
		}
		if _, err := p[1].AcquireAny(t.Context(), nil); err == nil {
			t.Error("no name, and no error")
		}
	})
}

// Two permits become free at the same instant, and one client waits for both.
func TestAcquireAnyKeepsOnePermit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c")
		held := [2]*lock.Lease{mustAcquire(t, p[0].Client, "p0"), mustAcquire(t, p[0].Client, "p1")}
		got := make(chan *lock.Lease)
		go func() {
			l, err := p[1].AcquireAny(context.Background(), []string{"p0", "p1"})
			if err != nil {
				t.Error(err)
			}
			got <- l
		}()
		time.Sleep(time.Second)
		p[1].store.always(slow, "cas") // so that neither grant is known before the other is sent
		for _, l := range held {
			go func() { _ = l.Release(context.Background()) }()
		}
		own := <-got
		time.Sleep(2 * ttl)
		other := "p0"
		if own.Name() == other {
			other = "p1"
		}
		if _, err := p[2].TryAcquire(t.Context(), other); err != nil {
			t.Errorf("%s is held in addition to %s: %v", other, own.Name(), err)
		}
	})
}

// One permit is held, and the write for the other is in doubt.
func TestAcquireAnyInDoubtErrorIsNotDefinite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		mustAcquire(t, p[1].Client, "p0")
		p[0].store.set(func(c call) effect {
			if c.key == "p1" {
				return loseReply
			}
			return pass
		})
		_, err := p[0].AcquireAny(t.Context(), []string{"p0", "p1"}, lock.WithWaitLimit(time.Second))
		if !errors.Is(err, lock.ErrWaitLimit) || lock.Definite(err) || errors.Is(err, lock.ErrHeld) {
			t.Errorf("p1 may have been acquired, and the error is %v", err)
		}
	})
}

func TestAcquireAnyWaitsOutOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a")
		p[0].store.always(unavailable)
		time.AfterFunc(2*ttl, func() { p[0].store.set(nil) })
		if _, err := p[0].AcquireAny(t.Context(), []string{"x", "y"}); err != nil {
			t.Errorf("after %s: %v", fakeNow(), err)
		}
	})
}

func TestAcquireAnyIsBoundedDuringOutage(t *testing.T) {
	for _, limit := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			a.store.always(loseRequest)
			var names []string
			for i := range 100 {
				names = append(names, fmt.Sprint(i))
			}
			if _, err := a.AcquireAny(t.Context(), names, lock.WithWaitLimit(limit)); !errors.Is(err, lock.ErrUnreachable) || fakeNow() > ttl {
				t.Errorf("limit %s: after %s: %.200s", limit, fakeNow(), fmtErr(err))
			}
		})
	}
}

// Two holders of a semaphore have crashed, and each later client lives for one try.
func TestAcquireAnyRecoversPermitsByWallClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg, permits := memory.New(), lock.Config{MaxClockSkew: time.Second}, []string{"p0", "p1", "p2"}
		for _, name := range permits[:2] {
			mustAcquire(t, newClient(t, mem, cfg), name, lock.WithManualRenewal())
		}
		time.Sleep(time.Minute)
		for i := range 4 {
			if _, err := newClient(t, mem, cfg).AcquireAny(t.Context(), permits, lock.WithWaitLimit(0)); errors.Is(err, lock.ErrHeld) != (i == 3) {
				t.Errorf("client %d: %v", i, err)
			}
		}
	})
}

func TestAcquireAnyIsNotBlockedByCallerWithFewerLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "holder few more")
		mustAcquire(t, p[0].Client, "p0")
		mustAcquire(t, p[0].Client, "p1")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = p[1].AcquireAny(ctx, []string{"p0", "p1"}) }()
		time.Sleep(ttl)
		if l, err := p[2].AcquireAny(within(t, ttl), []string{"p0", "p1", "p2"}); err != nil || l.Name() != "p2" {
			t.Errorf("the free lock was not granted: %v", err)
		}
	})
}

func TestIdleSemaphoreLeavesOnlyItsLocks(t *testing.T) {
	for kind, caps := range allCaps {
		eachOrder(t, kind, func(t *testing.T, cfg lock.Config) {
			clients, s := newLinkedClients(t, 6, caps, 2*ms, cfg)
			var all sync.WaitGroup
			for i, c := range clients {
				all.Go(func() {
					for range 3 { // some of the calls give up
						if l, err := c.AcquireAny(t.Context(), permits(2), lock.WithWaitLimit(time.Duration(i)*time.Second)); err == nil {
							time.Sleep(time.Second)
							mustRelease(t, l)
						}
					}
				})
			}
			all.Wait()
			time.Sleep(time.Second)
			wantKeys(t, s.Store, "p0", "p1")
		})
	}
}

func TestAcquireAnyServesFairCallersInOrder(t *testing.T) {
	eachCrowd(t, "", 4, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mustAcquire(t, holder.Client, "other")
		granted := make(chan *lock.Lease)
		for _, c := range others {
			go func() {
				l, _ := c.AcquireAny(t.Context(), []string{"k", "other"})
				granted <- l
			}()
			time.Sleep(time.Second)
		}
		for _, want := range []string{"w0 w1 w2 w3", "w1 w2 w3", "w2 w3", "w3", ""} {
			time.Sleep(2 * pollEvery)
			if got := waiters(t, holder.Client); got != want {
				t.Errorf("the waiters are %q, want %q", got, want)
			}
			if mustRelease(t, l); want != "" {
				l = <-granted
			}
		}
	})
}

func TestAcquireAnyRefusesInvalidNameAlthoughAnotherIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a")
		if _, err := p[0].AcquireAny(t.Context(), []string{"k", ""}); !errors.Is(err, lock.ErrRefused) {
			t.Error(err)
		}
		wantCalls(t, p[0].store, "it sent")
	})
}

func TestAcquireAnyTakesFirstFreeInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, names := newTestClient(t, memory.New(), "a"), []string{"a", "b", "c", "d", "e", "f", "g", "h"}
		for _, want := range names {
			if l, err := c.AcquireAny(t.Context(), names, lock.WithFirstFree()); err != nil || l.Name() != want {
				t.Fatalf("got %v, %v; want %s", l, err, want)
			}
		}
	})
}
