package lock_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// overtake lets two clients wait for a lock that a third releases. It returns the
// winner, and the loser, which enqueued a second ago.
func overtake(t *testing.T) (holder, next contender) {
	t.Helper()
	mem := memory.New()
	a := newTestClient(t, mem, "a")
	first := mustAcquire(t, a.Client, "k")
	for _, w := range []*contender{&holder, &next} {
		w.testClient = newTestClient(t, mem, "b")
		w.pendingAcquire = startAcquire(t.Context(), w.Client, "k")
		time.Sleep(time.Millisecond)
	}
	mustRelease(t, first)
	time.Sleep(time.Second)
	if next.ended() { // both tried
		holder, next = next, holder
	}
	holder.wait(t)
	return holder, next
}

func TestHandOffToRecentWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holder, next := overtake(t)
		held := holder.lease
		holder.store.takeCalls()
		next.store.takeCalls()
		mustRelease(t, held)
		wantCalls(t, holder.store, "release", "cas")
		next.wait(t)
		if calls := next.store.takeCalls(); slices.Contains(calls, "cas") || slices.Contains(calls, "get") {
			t.Errorf("the successor sent %v", calls)
		}
		if next.err != nil || next.lease.Token() != held.Token()+1 {
			t.Fatalf("%v, token %d after %d", next.err, next.lease.Token(), held.Token())
		}
		// The lease counts from the queue write, a second ago.
		wantNear(t, "remaining", next.lease.Remaining(), validFor-time.Second, 2*time.Millisecond)
	})
}

// a is handed the lock at once, but learns of it only seconds later. b counts from
// the hand-off.
func TestHandOffCountsFromQueueEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "reader a b")
		reader := mustAcquire(t, p[0].Client, "k", shared())
		p[1].store.always(loseRequest, "wait")
		a := startAcquire(t.Context(), p[1].Client, "k", lock.WithManualRenewal())
		time.Sleep(time.Millisecond)
		mustRelease(t, reader)
		b := startAcquire(t.Context(), p[2].Client, "k")
		if at := a.wait(t); a.err != nil || at < time.Second {
			t.Fatalf("a returned at %s: %v", at, a.err)
		}
		wantTakeoverAfterExpiry(t, a.lease, b)
	})
}

func TestNameSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "b c d reader")
		own := newStore(mem)
		held := mustAcquire(t, newClient(t, own, config("a")), "k")
		var others []*pendingAcquire
		for _, next := range p[:3] {
			others = append(others, startAcquire(t.Context(), next.Client, "k"))
			time.Sleep(ttl)
		}
		reading := startAcquire(t.Context(), p[3].Client, "k", shared())
		time.Sleep(5 * ttl)
		for _, owner := range []string{"a", "reader", "nobody"} {
			if err := held.NameSuccessor(t.Context(), owner); !errors.Is(err, lock.ErrNotWaiting) || !held.Valid() {
				t.Errorf("%s: %v", owner, err)
			}
		}
		if err := held.NameSuccessor(t.Context(), "c"); err != nil || !held.Valid() {
			t.Error(err)
		}
		if others[1].ended() {
			t.Error("the successor did not wait for the release")
		}
		own.takeCalls()
		mustRelease(t, held)
		if calls := own.takeCalls(); len(calls) != 1 {
			t.Errorf("the release sent %v", calls)
		}
		for _, next := range []*pendingAcquire{others[1], others[0], others[2], reading} {
			if !next.ended() {
				t.Fatal("it was not handed on in order")
			}
			mustRelease(t, next.lease)
			time.Sleep(ttl)
		}
	})
}

func TestNameSuccessorSkipsCanceledWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c")
		held := mustAcquire(t, p[0].Client, "k")
		ctx, cancel := context.WithCancel(t.Context())
		gone := startAcquire(ctx, p[1].Client, "k")
		next := startAcquire(t.Context(), p[2].Client, "k")
		if err := held.NameSuccessor(t.Context(), "b"); err != nil {
			t.Error(err)
		}
		cancel()
		gone.wait(t)
		time.Sleep(time.Second)
		mustRelease(t, held)
		next.wait(t)
	})
}

func TestNameSuccessorErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		if err := mustAcquire(t, p[0].Client, "read", shared()).NameSuccessor(t.Context(), "b"); !errors.Is(err, lock.ErrRefused) {
			t.Error("a reader:", err)
		}
		l := mustAcquire(t, p[0].Client, "k")
		p[0].store.always(loseRequest)
		if err := l.NameSuccessor(t.Context(), "b"); !errors.Is(err, lock.ErrLost) || errors.Is(err, lock.ErrNotWaiting) {
			t.Error("a holder that is cut off:", err)
		}
		p[0].store.set(nil)
		l = mustAcquire(t, p[0].Client, "k")
		mustRelease(t, l)
		if err := l.NameSuccessor(t.Context(), "b"); !errors.Is(err, lock.ErrReleased) {
			t.Error("after the release:", err)
		}
	})
}
