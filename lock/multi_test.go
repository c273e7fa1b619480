package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestAcquireAllTakesAllOrNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		held := mustAcquire(t, p[1].Client, "y")
		if _, err := p[0].AcquireAll(t.Context(), []string{"z", "x", "y"}, lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrHeld) {
			t.Fatalf("one is held: %v", err)
		}
		for _, name := range []string{"x", "z"} {
			l, err := p[1].TryAcquire(t.Context(), name)
			if err != nil {
				t.Fatalf("%s was not released: %v", name, err)
			}
			mustRelease(t, l)
		}
		mustRelease(t, held)
		names := []string{"z", "x", "y"}
		leases, err := p[0].AcquireAll(t.Context(), names)
		if err != nil {
			t.Fatal(err)
		}
		for i, l := range leases {
			if l.Name() != names[i] || !l.Valid() {
				t.Errorf("lease %d is of %q, valid: %t", i, l.Name(), l.Valid())
			}
		}
		if _, err := p[0].AcquireAll(t.Context(), []string{"m", "m"}); err == nil {
			t.Error("a name that occurs twice waits for itself")
		}
	})
}

// The lease of the first lock ends while the call waits for the second.
func TestAcquireAllReturnsValidLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		held := mustAcquire(t, p[1].Client, "y")
		time.AfterFunc(2*ttl, func() { _ = held.Release(context.Background()) })
		leases, err := p[0].AcquireAll(t.Context(), []string{"x", "y"}, neverRenewed)
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range leases {
			if !l.Valid() {
				t.Errorf("%s was lost before the call returned", l.Name())
			}
		}
	})
}

var neverRenewed = lock.WithHealthCheck(func(context.Context) error { return errBroken })

// If each wait takes a TTL, as behind a crash loop, a call that started over would never return.
func TestAcquireAllRenewsManualLeasesUntilItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		held := mustAcquire(t, p[1].Client, "y")
		time.AfterFunc(2*ttl, func() { _ = held.Release(context.Background()) })
		leases, err := p[0].AcquireAll(t.Context(), []string{"x", "y"}, lock.WithManualRenewal())
		if err != nil || leases[0].Token() != 1 {
			t.Fatalf("it started over, or failed: %v", err)
		}
		time.Sleep(ttl)
		if leases[0].Valid() || leases[1].Valid() {
			t.Error("a lease was renewed after the call")
		}
	})
}

// A lock that could not be released is held until its lease expires, so the error
// must not be definite.
func TestAcquireAllErrorIsNotDefiniteIfLockRemains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		mustAcquire(t, p[1].Client, "y")
		time.AfterFunc(time.Second, func() {
			p[0].store.set(func(c call) effect { return map[string]effect{"x": refuse}[c.key] })
		})
		_, err := p[0].AcquireAll(t.Context(), []string{"x", "y"}, lock.WithWaitLimit(2*time.Second))
		if err == nil || lock.Definite(err) || errors.Is(err, lock.ErrHeld) {
			t.Errorf("x is still held, and the error is %v", err)
		}
		if _, err := p[1].TryAcquire(t.Context(), "x"); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("x is not held: %v", err)
		}
	})
}

func TestAcquireAllIsBoundedDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		mustAcquire(t, p[1].Client, "z")
		names := []string{"z"}
		for i := range 50 {
			names = append(names, fmt.Sprint("a", i))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		time.AfterFunc(time.Second/2, func() { p[0].store.always(loseRequest) })
		began := fakeNow()
		if _, err := p[0].AcquireAll(ctx, names); !errors.Is(err, context.DeadlineExceeded) || fakeNow()-began > 2*ttl {
			t.Errorf("after %s: %v", fakeNow()-began, err)
		}
	})
}

// Each client lists the same locks in a different order.
func TestAcquireAllNeverDeadlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c")
		names := []string{"x", "y", "z"}
		var done sync.WaitGroup
		for i := range p {
			own := append(slices.Clone(names[i:]), names[:i]...)
			done.Go(func() {
				for range 5 {
					leases, err := p[i].AcquireAll(context.Background(), own)
					if err != nil {
						t.Error(err)
						return
					}
					time.Sleep(time.Second)
					for _, l := range leases {
						mustRelease(t, l)
					}
				}
			})
		}
		done.Wait() // a deadlock fails the bubble
	})
}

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
			mustAbandon(t, mustAcquire(t, newClient(t, mem, cfg), name))
		}
		time.Sleep(time.Minute)
		for i := range 4 {
			if _, err := newClient(t, mem, cfg).AcquireAny(t.Context(), permits, lock.WithWaitLimit(0)); errors.Is(err, lock.ErrHeld) != (i == 3) {
				t.Errorf("client %d: %v", i, err)
			}
		}
	})
}

func TestAcquireAllReleasesIfHookPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := memory.New(), config("a")
		cfg.Hooks.Granted = func(l *lock.Lease) {
			if l.Name() == "y" {
				panic("hook")
			}
		}
		c := newClient(t, mem, cfg)
		if p := panicOf(func() { _, _ = c.AcquireAll(t.Context(), []string{"x", "y"}) }); p != "hook" {
			t.Errorf("panic: %v", p)
		}
		wantIdle(t, c)
		wantNoTrace(t, mem, "")
	})
}

// The lease of x expires during the wait for y. Then the store refuses both the release of y
// and the next round.
func TestAcquireAllErrorIsNotDefiniteAfterFailedRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := memory.New(), config("a")
		mustAcquire(t, newClient(t, mem, config("b")), "y", lock.WithManualRenewal(), lock.WithTTL(2*ttl))
		s := newStore(mem)
		cfg.Hooks.Granted = func(l *lock.Lease) {
			if l.Name() == "y" {
				s.always(refuse)
			}
		}
		_, err := newClient(t, s, cfg).AcquireAll(t.Context(), []string{"x", "y"}, neverRenewed)
		if err == nil || lock.Definite(err) {
			t.Errorf("y is still held, and the error is %v", err)
		}
	})
}

// The leases of a dead holder expire side by side, and not each after the one before.
func TestAcquireAllTakesOverLocksTogether(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		names := []string{"x", "y", "z"}
		for _, name := range names {
			mustAcquire(t, a.Client, name, lock.WithManualRenewal())
		}
		began := fakeNow()
		if _, err := b.AcquireAll(t.Context(), names); err != nil {
			t.Fatal(err)
		}
		wantNear(t, "taken over after", fakeNow()-began, takeoverAfter, ttl/3)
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

func TestAcquireAnyIsNotBlockedByLongDeadWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "new")
		put(t, mem, "lockproof-gate/p0", `{"v":2,"token":1,"mode":"exclusive","holders":[{"id":"x","ttl_ms":9000,"renewed_ms":1}]}`)
		if _, err := p[0].AcquireAny(within(t, ttl/100), []string{"p0", "p1"}); err != nil {
			t.Error(err)
		}
	})
}
