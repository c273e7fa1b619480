package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestRollbackReleasesLateGrant(t *testing.T) {
	for _, e := range []effect{loseReply, delayRequest} {
		for _, limit := range []lock.Option{nil, lock.WithWaitLimit(time.Second)} {
			run(t, fmt.Sprint("effect ", e, ", wait limit ", limit != nil), func(t *testing.T) {
				mem := memory.New()
				a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
				mustRelease(t, mustAcquire(t, b.Client, "k"))
				ctx, cancel := context.WithTimeout(t.Context(), 1200*time.Millisecond)
				defer cancel()
				options := []lock.Option{lock.WithManualRenewal()}
				if limit != nil {
					options = append(options, limit)
				}
				a.store.once(e, "cas")
				if l, err := a.Acquire(ctx, "k", options...); err == nil {
					t.Fatal("granted", l.Token())
				}
				time.Sleep(time.Second)
				a.store.applyDelayed()
				began := fakeNow()
				mustRelease(t, mustAcquire(t, b.Client, "k"))
				if took := fakeNow() - began; took > 2*time.Second {
					t.Errorf("b waited %s", took)
				}
				time.Sleep(ttl)
				synctest.Wait()
				a.store.takeCalls()
				time.Sleep(time.Minute)
				wantCalls(t, a.store, "long after")
			})
		}
	}
}

func TestRollbackBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		// Set before Acquire, because the rollback starts while Acquire returns.
		writes := 0
		a.store.set(func(c call) effect {
			if c.op != "cas" {
				return pass
			}
			if writes++; writes == 1 {
				return loseReply
			}
			return unavailable
		})
		if _, err := a.Acquire(t.Context(), "k", lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrWaitLimit) {
			t.Fatal(err)
		}
		a.store.takeCalls()
		time.Sleep(ttl + time.Second)
		if n := len(a.store.takeCalls()); n < 2 || n > 40 {
			t.Errorf("%d requests in one lease", n)
		}
	})
}

func TestRollbackIsSkippedAfterDefiniteFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.always(refuse)
		if _, err := a.Acquire(t.Context(), "k"); !errors.Is(err, lock.ErrRefused) {
			t.Fatal(err)
		}
		a.store.takeCalls()
		time.Sleep(time.Minute)
		wantCalls(t, a.store, "after the refusal")
	})
}

// The record that the abandoned write would have replaced is gone, so the write can
// no longer be applied.
func TestRollbackEndsWhenAnotherClientAcquires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		a.store.once(loseRequest, "cas")
		if _, err := a.Acquire(t.Context(), "k", lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrWaitLimit) {
			t.Fatal(err)
		}
		synctest.Wait()
		a.store.takeCalls()
		l := mustAcquire(t, b.Client, "k")
		time.Sleep(2 * ttl / 10)
		synctest.Wait()
		if calls := a.store.takeCalls(); len(calls) == 0 || len(calls) > 2 {
			t.Errorf("after the lock was granted to another: %v", calls)
		}
		time.Sleep(ttl)
		wantCalls(t, a.store, "later")
		if !l.Valid() {
			t.Error("the other's lease was released")
		}
	})
}

func TestRollbackLastsOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		a.store.once(delayRequest, "cas")
		if _, err := a.Acquire(t.Context(), "k", lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrWaitLimit) {
			t.Fatal(err)
		}
		time.Sleep(ttl - 1300*time.Millisecond)
		a.store.applyDelayed()
		began := fakeNow()
		mustRelease(t, mustAcquire(t, b.Client, "k"))
		if took := fakeNow() - began; took > 2*time.Second {
			t.Errorf("b waited %s", took)
		}
	})
}

// failAcquire lets a's Acquire reach a wait limit of one second. faults chooses the
// effect of each request.
func failAcquire(t *testing.T, a testClient, faults func(op string, count int) effect) {
	t.Helper()
	counts := map[string]int{}
	a.store.set(func(c call) effect {
		counts[c.op]++
		return faults(c.op, counts[c.op])
	})
	if _, err := a.Acquire(t.Context(), "k", lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrWaitLimit) {
		t.Fatal(err)
	}
}

func TestRollbackEndsAfterOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		failAcquire(t, a, func(op string, _ int) effect {
			if op == "cas" {
				return loseRequest
			}
			return pass
		})
		time.Sleep(ttl + 2*time.Second)
		a.store.takeCalls()
		time.Sleep(time.Hour)
		wantCalls(t, a.store, "long after the lease")
	})
}

func TestRollbackEndsWhenRevisionChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		failAcquire(t, a, func(op string, _ int) effect {
			if op == "cas" {
				return loseRequest
			}
			return pass
		})
		mustRelease(t, mustAcquire(t, b.Client, "k")) // changes the revision
		time.Sleep(2 * time.Second)                   // a has seen that
		a.store.takeCalls()
		time.Sleep(time.Minute)
		wantCalls(t, a.store, "after the record was another")
	})
}

// wantFreeWithin checks that b acquires the lock within limit.
func wantFreeWithin(t *testing.T, b testClient, limit time.Duration) {
	t.Helper()
	began := fakeNow()
	mustRelease(t, mustAcquire(t, b.Client, "k"))
	if took := fakeNow() - began; took > limit {
		t.Errorf("the lock was free after %s, want at most %s", took, limit)
	}
}

func TestRollbackUndoesDelayedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
		failAcquire(t, a, func(op string, n int) effect {
			if op == "cas" && n == 1 {
				return delayRequest
			}
			return pass
		})
		time.Sleep(2 * time.Second)
		if calls := a.store.takeCalls(); slices.Index(calls, "cas") != 0 || slices.Contains(calls[1:], "cas") {
			t.Errorf("before its write was applied, a sent %v; it must only read", calls)
		}
		a.store.applyDelayed()
		wantFreeWithin(t, b, 2*time.Second)
		synctest.Wait()
		if calls := a.store.takeCalls(); len(calls) < 2 || calls[len(calls)-1] != "cas" || slices.Index(calls, "cas") != len(calls)-1 {
			t.Errorf("a undid its write by %v; the write is the last that it does", calls)
		}
		time.Sleep(time.Minute)
		wantCalls(t, a.store, "after it was undone")
	})
}

func TestRollbackRetries(t *testing.T) {
	for name, e := range map[string]effect{"throttled": unavailable, "no reply": breakRequest} {
		run(t, name, func(t *testing.T) {
			mem := memory.New()
			a, b := newTestClient(t, mem, "a"), newTestClient(t, mem, "b")
			failAcquire(t, a, func(op string, n int) effect {
				switch {
				case op == "cas" && n == 1:
					return loseReply
				case op == "cas" && n == 2:
					return e
				}
				return pass
			})
			wantFreeWithin(t, b, 3*time.Second)
		})
	}
}

// The record may change between the read and the write, for example by a duplicate
// that is applied late. Then the client retries without a backoff.
func TestRollbackRetriesConflictAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newTestClient(t, mem, "a")
		var at []time.Duration
		failAcquire(t, a, func(op string, n int) effect {
			if op != "cas" {
				return pass
			}
			at = append(at, fakeNow())
			switch n {
			case 1:
				return loseReply
			case 2:
				rec, err := mem.Get(context.Background(), "k")
				if err == nil {
					_, err = mem.CompareAndSwap(context.Background(), "k", rec.Revision, rec.Value)
				}
				if err != nil {
					t.Error(err)
				}
			}
			return pass
		})
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if len(at) != 3 || at[2] != at[1] {
			t.Errorf("writes at %v; the third is to follow the second at once", at)
		}
	})
}
