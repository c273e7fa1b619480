package lock_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

const orderWarning = "waiters are served in no order"

// eachRestriction runs f with two clients that may use only lease records. The function that it gets
// returns how often the second has warned of that since the last call.
func eachRestriction(t *testing.T, f func(t *testing.T, a, b testClient, warnings func() int)) {
	for name, fault := range map[string]func(call) effect{
		"refused":    func(call) effect { return refuse },
		"unanswered": func(call) effect { return loseRequest },
	} {
		run(t, name, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			b, log := newLoggingClient(t, a.store.Store, "b")
			a.store.setQueue(fault)
			b.store.setQueue(fault)
			f(t, a, b, func() int { return strings.Count(log(), orderWarning) })
		})
	}
}

func TestForbiddenQueueLeavesLockWorking(t *testing.T) {
	eachRestriction(t, func(t *testing.T, a, b testClient, warnings func() int) {
		for _, name := range []string{"k", "other", "k"} {
			l := mustAcquire(t, a.Client, name)
			if _, err := b.TryAcquire(t.Context(), name); !errors.Is(err, lock.ErrHeld) {
				t.Errorf("a try: %v", err)
			}
			next := startAcquire(t.Context(), b.Client, name)
			time.Sleep(90 * time.Second) // it tries the queue again meanwhile
			released := fakeNow()
			mustRelease(t, l)
			wantNear(t, "granted after", next.wait(t)-released, 0, 2*pollEvery)
			if info, err := b.Inspect(t.Context(), name); err != nil || !info.Held() {
				t.Errorf("inspect: %+v, %v", info, err)
			}
			mustRelease(t, next.lease)
		}
		if n := warnings(); n != 1 {
			t.Errorf("%d warnings, want one", n)
		}
		wantKeys(t, a.store.Store, "k", "other")
	})
}

func TestForbiddenQueueAllowsTakeover(t *testing.T) {
	eachRestriction(t, func(t *testing.T, a, b testClient, _ func() int) {
		mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		began := fakeNow()
		mustAcquire(t, b.Client, "k")
		wantNear(t, "taken over after", fakeNow()-began, takeoverAfter, 2*pollEvery)
	})
}

func TestForbiddenQueueLeavesSemaphoreWorking(t *testing.T) {
	eachRestriction(t, func(t *testing.T, a, b testClient, warnings func() int) {
		mustAcquire(t, a.Client, "p0")
		for range 4 {
			l := mustAcquire(t, a.Client, "p1", lock.WithoutQueue())
			due := fakeNow() + ttl
			time.AfterFunc(ttl, func() { mustRelease(t, l) })
			next, err := b.AcquireAny(t.Context(), permits(2), lock.WithWaitLimit(2*ttl))
			if err != nil {
				t.Fatal(err)
			}
			wantNear(t, "granted at", fakeNow(), due, pollEvery)
			mustRelease(t, next)
		}
		if n := warnings(); n != 1 {
			t.Errorf("%d warnings, want one", n)
		}
	})
}

func TestForbiddenQueueAllowsSuccessor(t *testing.T) {
	eachRestriction(t, func(t *testing.T, a, b testClient, _ func() int) {
		l := mustAcquire(t, a.Client, "k")
		other := startAcquire(t.Context(), newClient(t, a.store, config("other")), "k")
		named := startAcquire(t.Context(), b.Client, "k")
		time.Sleep(ttl)
		if err := l.NameSuccessor(t.Context(), "b"); err != nil {
			t.Fatal(err)
		}
		mustRelease(t, l)
		if time.Sleep(ttl); !named.ended() || other.ended() {
			t.Error("the successor was not next")
		}
	})
}

func TestReadOnlyQueueLeavesLockWorking(t *testing.T) {
	run(t, "", func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		b, log := newLoggingClient(t, a.store.Store, "b")
		b.store.setQueue(func(c call) effect { return map[string]effect{"cas": refuse, "delete": refuse}[c.op] })
		l := mustAcquire(t, a.Client, "k")
		time.AfterFunc(3*time.Minute, func() { mustRelease(t, l) })
		mustRelease(t, mustAcquire(t, b.Client, "k"))
		if got := log(); strings.Count(got, orderWarning) != 1 || fakeNow() != 3*time.Minute {
			t.Errorf("granted at %s, and logged %s", fakeNow(), got)
		}
	})
}

func TestForbiddenQueueIsTriedAgain(t *testing.T) {
	eachRestriction(t, func(t *testing.T, a, b testClient, _ func() int) {
		mustAcquire(t, a.Client, "k")
		startAcquire(t.Context(), b.Client, "k")
		time.Sleep(ttl)
		a.store.setQueue(nil)
		b.store.setQueue(nil)
		if time.Sleep(time.Minute + ttl); waiters(t, a.Client) != "b" {
			t.Errorf("the queue is %q", waiters(t, a.Client))
		}
	})
}

func TestOutageIsNotTakenForForbiddenQueue(t *testing.T) {
	for _, e := range []effect{loseRequest, breakRequest, unavailable} {
		run(t, "", func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			b, log := newLoggingClient(t, a.store.Store, "b")
			mustAcquire(t, a.Client, "k")
			startAcquire(t.Context(), b.Client, "k")
			time.Sleep(time.Second)
			b.store.always(e)
			time.Sleep(3 * ttl)
			b.store.always(pass)
			time.Sleep(ttl / 2)
			if got := waiters(t, a.Client); got != "b" || strings.Contains(log(), orderWarning) {
				t.Errorf("effect %d: the queue is %q, or the waiter has warned", e, got)
			}
		})
	}
}

// slowReads is a store whose reads take longer than a turn, while its writes are fast.
type slowReads struct{ lock.Store }

func (s slowReads) Get(ctx context.Context, key string) (lock.Record, error) {
	select {
	case <-time.After(pollEvery * 4 / 3):
		return s.Store.Get(ctx, key)
	case <-ctx.Done():
		return lock.Record{}, ctx.Err()
	}
}

func TestSlowReadsAreNotTakenForForbiddenQueue(t *testing.T) {
	run(t, "", func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		b := newClient(t, slowReads{a.store.Store}, config("b"))
		mustAcquire(t, b, "other") // its renewals keep the estimate of the round trip low
		mustAcquire(t, b, "third")
		mustAcquire(t, a.Client, "k")
		startAcquire(t.Context(), b, "k")
		for range 10 {
			if time.Sleep(ttl); waiters(t, a.Client) != "b" {
				t.Fatalf("the queue is %q", waiters(t, a.Client))
			}
		}
	})
}

// The first requests of a client may have to open a connection, which takes longer than a turn.
func TestNewClientWaitsForItsFirstReadOfQueue(t *testing.T) {
	run(t, "", func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		mustAcquire(t, a.Client, "k")
		startAcquire(t.Context(), newClient(t, slowReads{a.store.Store}, config("b")), "k")
		if time.Sleep(2 * pollEvery); waiters(t, a.Client) != "b" {
			t.Errorf("after one read, the queue is %q", waiters(t, a.Client))
		}
	})
}

func TestOutageFailsNameSuccessor(t *testing.T) {
	for _, e := range []effect{loseRequest, unavailable} {
		run(t, "", func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			l := mustAcquire(t, a.Client, "k")
			a.store.always(e)
			if err := l.NameSuccessor(t.Context(), "b"); err == nil || errors.Is(err, lock.ErrNotWaiting) {
				t.Errorf("effect %d: %v", e, err)
			}
		})
	}
}

func TestIdleSemaphoreLeavesOnlyItsLocks(t *testing.T) {
	for kind, caps := range allCaps {
		run(t, kind, func(t *testing.T) {
			clients, s := newLinkedClients(t, 6, caps, 2*time.Millisecond, lock.Config{})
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

func TestIdleLockLeavesOnlyItsRecord(t *testing.T) {
	for kind, caps := range allCaps {
		run(t, kind, func(t *testing.T) {
			clients, s := newLinkedClients(t, 6, caps, 2*time.Millisecond, lock.Config{})
			var all sync.WaitGroup
			for i, c := range clients {
				all.Go(func() {
					for _, mode := range []lock.Mode{lock.Exclusive, lock.Shared, lock.Exclusive, lock.Shared} {
						_ = c.Do(within(t, time.Duration(i)*time.Second), "k", hold(time.Second/2), lock.WithMode(mode))
					}
				})
			}
			all.Wait()
			time.Sleep(time.Second)
			wantKeys(t, s.Store, "k")
		})
	}
}
