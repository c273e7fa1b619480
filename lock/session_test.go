package lock_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestWaitEndsAtRelease(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		l := mustAcquire(t, a.Client, "k")
		pending := startAcquire(t.Context(), b.Client, "k")
		time.Sleep(30 * time.Second)
		if pending.ended() {
			t.Fatal("granted while held")
		}
		if slices.Contains(b.store.takeCalls(), "wait") != b.store.caps.Watch {
			t.Error("it watches although the store does not declare that, or the other way round")
		}
		released := fakeNow()
		mustRelease(t, l)
		slack := time.Duration(0)
		if !b.store.caps.Watch {
			slack = ttl / 10
		}
		wantNear(t, "handed over after", pending.wait(t)-released, 0, slack)
	})
}

func TestWaitEndsWhenRecordIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		waiting, rec := waitingFor(t, mem)
		removed := fakeNow()
		if err := mem.Delete(t.Context(), "k", rec.Revision); err != nil {
			t.Fatal(err)
		}
		waiting.wait(t)
		wantNear(t, "the grant after the removal", fakeNow()-removed, 0, ttl/3) // with its next heartbeat
	})
}

func TestWaitPollsIfWatchFails(t *testing.T) {
	for _, e := range []effect{breakReply, unavailable, refuse, loseReply} {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
			mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			b.store.always(e, "wait")
			began := fakeNow()
			mustRelease(t, mustAcquire(t, b.Client, "k"))
			wantNear(t, "taken over after", fakeNow()-began, takeoverAfter, 0)
			if calls := b.store.takeCalls(); len(calls) > 70 {
				t.Errorf("%d requests in one lease", len(calls))
			}
		})
	}
}

// A store may declare a capability that it lacks.
func TestWaitPollsIfStoreIsNoWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newTestClient(t, mem, "a")
		b := newClient(t, falseWatchStore{Store: mem}, config("b"))
		l := mustAcquire(t, a.Client, "k")
		pending := startAcquire(t.Context(), b, "k")
		time.Sleep(time.Second)
		mustRelease(t, l)
		released := fakeNow()
		wantNear(t, "granted", pending.wait(t), released, ttl/8)
		mustRelease(t, pending.lease)
	})
}

// falseWatchStore declares Watch but has no Wait method.
type falseWatchStore struct{ lock.Store }

func (falseWatchStore) Capabilities() lock.Capabilities { return lock.Capabilities{Watch: true} }

// waitingFor lets b wait for a lock that a holds, and returns the record.
func waitingFor(t *testing.T, mem *memory.Store) (*pendingAcquire, lock.Record) {
	t.Helper()
	a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
	mustAcquire(t, a.Client, "k")
	waiting := startAcquire(t.Context(), b.Client, "k")
	time.Sleep(time.Second)
	if got := b.store.takeCalls(); len(got) == 0 || got[len(got)-1] != "wait" {
		t.Fatalf("b sent %v, and is not waiting", got)
	}
	rec, err := mem.Get(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	return waiting, rec
}

func TestWaitFailsOnForeignRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		waiting, rec := waitingFor(t, mem)
		foreign, err := mem.CompareAndSwap(t.Context(), "k", rec.Revision, []byte("not a record"))
		if err != nil {
			t.Fatal(err)
		}
		<-waiting.done
		if format := (*lock.FormatError)(nil); !errors.As(waiting.err, &format) {
			t.Errorf("error %v, want a FormatError", waiting.err)
		}
		if _, err := mem.CompareAndSwap(t.Context(), "k", foreign, rec.Value); err != nil { // for a's release
			t.Fatal(err)
		}
	})
}

func TestHeartbeatKeepsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		l := mustAcquire(t, a.Client, "k")
		time.Sleep(time.Second)
		pending := startAcquire(t.Context(), b.Client, "k")
		for range 100 {
			time.Sleep(ttl)
			if left := l.Remaining(); left < validFor-renewEvery || left > validFor {
				t.Fatalf("%s left", left)
			}
		}
		if pending.ended() {
			t.Fatal("b got the lock")
		}
		if n := len(a.store.takeCalls()); n < 300 || n > 602 {
			t.Errorf("%d requests, want one each third of a lease, and at most a read for each heartbeat of b", n)
		}
		mustRelease(t, l)
		pending.wait(t)
	})
}

// Failed renewals are retried with a growing backoff; a success resets it.
func TestHeartbeatRetriesWithinLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		a.store.takeCalls()
		a.store.set(func(c call) effect {
			if c.op == "cas" && c.count < 3 {
				return unavailable
			}
			return pass
		})
		time.Sleep(renewEvery + renewEvery*4/5)
		if calls := a.store.takeCalls(); len(calls) != 4 {
			t.Errorf("after three renewals that were throttled: %v", calls)
		}
		a.store.set(nil)
		time.Sleep(10 * renewEvery)
		if calls := a.store.takeCalls(); len(calls) < 9 || len(calls) > 11 {
			t.Errorf("ten renewals later: %v", calls)
		}
		mustRelease(t, l)
	})
}

func TestHandOffIsOneWriteOfEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c")
		first := mustAcquire(t, p[0].Client, "k")
		holder := startAcquire(t.Context(), p[1].Client, "k")
		synctest.Wait()
		mustRelease(t, first)
		holder.wait(t)
		next := startAcquire(t.Context(), p[2].Client, "k")
		time.Sleep(time.Second)
		p[1].store.takeCalls()
		p[2].store.takeCalls()
		mustRelease(t, holder.lease)
		if next.wait(t); next.err != nil || next.lease.Token() != 3 {
			t.Fatal(next.err)
		}
		for _, c := range p[1:] {
			if got := slices.DeleteFunc(c.store.takeCalls(), func(op string) bool { return op == "wait" }); fmt.Sprint(got) != "[cas]" {
				t.Errorf("a client sent %v, want one write", got)
			}
		}
		wantNear(t, "remaining", next.lease.Remaining(), validFor, 0)
	})
}
