package lock_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestRollbackBacksOffAndEndsAfterOneTTL(t *testing.T) {
	for _, e := range []effect{unavailable, breakRequest, loseRequest} {
		eachStore(t, func(t *testing.T, a, _ testClient) {
			failAcquire(t, a, loseReply, e)
			time.Sleep(ttl)
			if wantIdle(t, a.Client); len(a.store.takeCalls()) > 50 {
				t.Errorf("effect %d: more than 50 requests in one lease", e)
			}
		})
	}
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

func TestRollbackFreesLock(t *testing.T) {
	for _, effects := range [][]effect{
		{loseReply, pass}, {delayRequest, pass}, {loseRequest, pass}, {loseReply, retried, pass},
		{loseReply, unavailable, pass}, {loseReply, breakRequest, pass}, {delayRequest, breakReply, pass},
	} {
		t.Run(fmt.Sprint(effects), func(t *testing.T) {
			eachStore(t, func(t *testing.T, a, _ testClient) {
				failAcquire(t, a, effects...)
				time.Sleep(time.Second)
				wantIdle(t, a.Client)
				a.store.applyDelayed() // must no longer apply
				wantFreeWithin(t, a.store.Store, 0)
			})
		})
	}
}

func TestRollbackLeavesNextHolderAlone(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		failAcquire(t, a, delayRequest, slow)
		l := mustAcquire(t, b.Client, "k")
		time.Sleep(2 * time.Second)
		wantIdle(t, a.Client)
		if err := l.Renew(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// The waiter gives up without having learned that its turn has come.
func TestRollbackPassesTurnOn(t *testing.T) {
	eachCrowd(t, "", 1, func(t *testing.T, a testClient, l *lock.Lease, others []testClient) {
		b := others[0]
		b.store.always(loseRequest, "wait")
		pending := startAcquire(within(t, time.Second), b.Client, "k")
		synctest.Wait()
		b.store.always(loseRequest, "wait", "get")
		mustRelease(t, l)
		time.Sleep(time.Second - 1)
		b.store.set(nil)
		if pending.wait(t); pending.err == nil {
			t.Fatal("granted")
		}
		synctest.Wait()
		mustAcquire(t, a.Client, "k", lock.WithWaitLimit(0))
	})
}

// The client cannot read the record after its write.
func TestRollbackAfterConflictWithoutRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		a := newClient(t, bareConflictStore{s, lock.ErrConflict}, config("a"))
		s.set(func(c call) effect {
			if c.op == "cas" && c.count == 0 {
				return loseReply
			}
			if c.op == "get" {
				return unavailable
			}
			return pass
		})
		if _, err := a.Acquire(within(t, time.Second), "k"); err == nil {
			t.Fatal("granted")
		}
		time.Sleep(time.Second)
		s.set(nil)
		wantFreeWithin(t, s.Store, 2*time.Second)
	})
}

// failAcquire lets an Acquire time out before its first write is repeated. Its nth write has the nth effect, and
// later ones the last.
func failAcquire(t *testing.T, a testClient, effects ...effect) {
	t.Helper()
	writes := 0
	a.store.set(func(c call) effect {
		if c.op != "cas" {
			return pass
		}
		writes++
		return effects[min(writes, len(effects))-1]
	})
	if _, err := a.Acquire(within(t, 100*ms), "k"); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
}

// One request of a waiter fails. Any conflict that follows is with its own write.
func TestAnyFaultOfOneRequestLeavesNoKeyBehind(t *testing.T) {
	for _, e := range []effect{loseRequest, loseReply, breakReply, retried} {
		for _, mode := range modes {
			for nth := range 12 {
				run(t, fmt.Sprint("effect ", e, " ", mode, " ", nth), func(t *testing.T) {
					mem := memory.New()
					first := mustAcquire(t, newClient(t, mem, config("first")), "k")
					time.AfterFunc(time.Second, func() { mustRelease(t, first) })
					a, requests := newFairClient(t, mem, "a"), 0
					a.store.set(func(c call) effect {
						if c.op == "wait" {
							return pass
						}
						requests++
						return map[int]effect{nth + 1: e}[requests]
					})
					wantNear(t, "granted after", once(t, a.Client, lock.WithMode(mode)), time.Second, time.Second)
					time.Sleep(time.Second)
					wantKeys(t, mem, "k")
					wantFreeWithin(t, mem, 0)
				})
			}
		}
	}
}

// The write that creates the lock's record arrives after its caller has given up.
func TestLateCreateOfRecordBlocksNobody(t *testing.T) {
	eachOrder(t, "", func(t *testing.T, cfg lock.Config) {
		s := newStore(memory.New())
		s.once(delayRequest, "cas")
		if _, err := newClient(t, s, cfg).Acquire(within(t, 200*ms), "k"); err == nil {
			t.Fatal("granted")
		}
		time.Sleep(3 * time.Second)
		s.applyDelayed()
		wantFreeWithin(t, s.Store, 0)
	})
}

// The caller gives up while its ticket or its reader's key is on its way.
func TestSlowCreateIsAwaitedAndDeleted(t *testing.T) {
	for _, mode := range modes {
		run(t, string(mode), func(t *testing.T) {
			mem := memory.New()
			mustAcquire(t, newClient(t, mem, config("holder")), "k")
			a := newFairClient(t, mem, "a")
			a.store.always(delayRequest, "cas")
			if _, err := a.Acquire(within(t, 100*ms), "k", lock.WithMode(mode)); err == nil || fakeNow() != 100*ms {
				t.Fatalf("after %s: %v", fakeNow(), err)
			}
			time.Sleep(time.Second)
			a.store.applyDelayed()
			a.store.set(nil)
			time.Sleep(2 * time.Second)
			wantKeys(t, mem, "k")
		})
	}
}

// A copy of the write that created a ticket or a reader's key arrives after that key was deleted.
// Nothing can stop it.
func TestLateCreateRevivesKeyForOneTTL(t *testing.T) {
	for _, mode := range modes {
		run(t, string(mode), func(t *testing.T) {
			mem := memory.New()
			first := mustAcquire(t, newClient(t, mem, config("first")), "k")
			time.AfterFunc(time.Second, func() { mustRelease(t, first) })
			a := newFairClient(t, mem, "a")
			a.store.once(delayRequest, "cas")
			once(t, a.Client, lock.WithMode(mode))
			wantKeys(t, mem, "k")
			a.store.applyDelayed()
			wantNear(t, "the next writer waited", once(t, newFairClient(t, mem, "b").Client), takeoverAfter, 0)
			wantKeys(t, mem, "k")
		})
	}
}

// A foreign record does not name the client, and its write can no longer be applied.
func TestRollbackEndsAtForeignRecord(t *testing.T) {
	eachStore(t, func(t *testing.T, a, _ testClient) {
		a.store.once(loseReply, "cas")
		time.AfterFunc(100*ms, func() { tamper(t, a.store, "mine") })
		_, err := a.Acquire(t.Context(), "k")
		if _, ok := errors.AsType[*lock.FormatError](err); !ok || record(t, a.store) != "mine" {
			t.Errorf("the record is %s: %v", record(t, a.store), err)
		}
	})
}

// The caller of a single-use lock is canceled at any moment, and so also while its write creates the record.
func TestCanceledAcquireOfSingleUseLockLeavesNoRecord(t *testing.T) {
	for after := 10 * ms; after < 200*ms; after += 20 * ms {
		run(t, after.String(), func(t *testing.T) {
			s := newRemote()
			c := newClient(t, s, config("a"))
			_ = c.Do(within(t, after), "k", hold(0), lock.WithDeleteOnRelease())
			if err := c.Close(t.Context()); err != nil {
				t.Error(err)
			}
			wantKeys(t, s.Store)
		})
	}
}

// The call guesses that the lock has no record, and is canceled before it learns better.
func TestCanceledAcquireKeepsRecordOfAnotherClient(t *testing.T) {
	for after := 10 * ms; after < 200*ms; after += 20 * ms {
		run(t, after.String(), func(t *testing.T) {
			s := newRemote()
			mustRelease(t, mustAcquire(t, newClient(t, s, config("a")), "k", lock.WithData([]byte("kept"))))
			c := newClient(t, s, config("b"))
			_, err := c.Acquire(within(t, after), "k", lock.WithDeleteOnRelease())
			if err == nil {
				return // a holder may delete the record
			}
			if err := c.Close(t.Context()); err != nil {
				t.Error(err)
			}
			if _, err := s.Store.Get(t.Context(), "k"); err != nil {
				t.Errorf("the record is gone: %v", err)
			}
		})
	}
}
