package lock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// For every failure of the write of a grant, on every kind of store: the lock is
// granted once, and its lease counts from when a write was sent.
func TestInDoubtAcquireIsResolved(t *testing.T) {
	for name, caps := range allCaps {
		for _, e := range []effect{loseRequest, loseReply, breakReply, breakRequest, delayRequest, retried} {
			run(t, fmt.Sprint(name, ", effect ", e), func(t *testing.T) {
				s := newStore(memory.New())
				s.caps = caps
				c := newClient(t, s, config("a"))
				s.once(e, "cas")
				called := fakeNow()
				l := mustAcquire(t, c, "k", lock.WithManualRenewal())
				if l.Token() != 1 {
					t.Errorf("token %d", l.Token())
				}
				if took := fakeNow() - called; took > ttl/2 {
					t.Errorf("it took %s", took)
				}
				counted := called
				if e == loseRequest || e == delayRequest || e == breakRequest {
					counted = fakeNow() // the second write
				}
				wantNear(t, "counts from", l.ValidUntil(), counted+validFor, 0)
				s.applyDelayed() // a late write must not harm
				if err := l.Renew(t.Context()); err != nil {
					t.Error(err)
				}
				mustRelease(t, l)
			})
		}
	}
}

func TestInDoubtGrantAppliedAfterFirstReadIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		sent := fakeNow()
		a.store.set(func(c call) effect {
			switch {
			case c.op == "cas" && c.count == 0:
				return delayRequest
			case c.op == "cas":
				a.store.mu.Unlock()
				a.store.applyDelayed() // overtakes the second write
				a.store.mu.Lock()
			}
			return pass
		})
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		wantNear(t, "counts from the first", l.ValidUntil(), sent+validFor, 0)
		if l.Token() != 1 {
			t.Errorf("token %d", l.Token())
		}
		mustRelease(t, l)
	})
}

func TestInDoubtGrantFoundAfterExpiryIsRewritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.set(func(c call) effect {
			if c.op == "cas" {
				return loseReply
			}
			return loseRequest
		})
		pending := startAcquire(t.Context(), a.Client, "k", lock.WithManualRenewal())
		time.Sleep(time.Minute)
		a.store.set(nil)
		now := fakeNow()
		pending.wait(t)
		if pending.err != nil {
			t.Fatal(pending.err)
		}
		if end := pending.lease.ValidUntil(); end < now+validFor {
			t.Errorf("ends at %s, and it is %s", end, pending.at)
		}
		if err := pending.lease.Renew(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestInDoubtRenewalIsResolved(t *testing.T) {
	for name, caps := range allCaps {
		for _, c := range []struct {
			effect  effect
			renewed bool // by this very write
			fails   bool // Renew says so
		}{
			{loseReply, true, false}, {breakReply, true, false}, {retried, true, false},
			{loseRequest, false, true}, {breakRequest, false, true}, {delayRequest, false, true}, {unavailable, false, true},
		} {
			run(t, fmt.Sprint(name, ", effect ", c.effect), func(t *testing.T) {
				s := newStore(memory.New())
				s.caps = caps
				client := newClient(t, s, config("a"))
				l := mustAcquire(t, client, "k", lock.WithManualRenewal())
				end := l.ValidUntil()
				time.Sleep(time.Second)
				s.once(c.effect, "cas")
				sent := fakeNow()
				err := l.Renew(t.Context())
				if (err != nil) != c.fails || errors.Is(err, lock.ErrLost) {
					t.Errorf("got %v", err)
				}
				if c.renewed {
					end = sent + validFor
				}
				wantNear(t, "the lease's end", l.ValidUntil(), end, 0)

				// The delayed write is applied before the next renewal, which
				// conflicts with it.
				s.applyDelayed()
				next := fakeNow()
				if err := l.Renew(t.Context()); err != nil {
					t.Fatal(err)
				}
				wantNear(t, "the next renewal's end", l.ValidUntil(), next+validFor, 0)
				mustRelease(t, l)
			})
		}
	}
}

func TestInDoubtRenewalAppliedLateHasNoEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		a.store.once(delayRequest, "cas")
		if err := l.Renew(t.Context()); err == nil {
			t.Fatal("confirmed")
		}
		if err := l.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		before := record(t, a.store)
		a.store.applyDelayed()
		if after := record(t, a.store); after != before {
			t.Errorf("%s became %s", before, after)
		}
		mustRelease(t, l)
		a.store.applyDelayed()
	})
}

func TestInDoubtAcquireErrorIsNotDefinite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.set(func(c call) effect {
			if c.op == "cas" && c.count == 0 {
				return delayRequest
			}
			return refuse
		})
		_, err := a.Acquire(t.Context(), "k")
		if err == nil || lock.Definite(err) {
			t.Errorf("got %v", err)
		}
	})
}

// The first write is applied during an outage that outlasts its lease. From then on
// every write is applied but its reply is late, and the read that follows finds it
// in time: the lease must count from the write that the record shows, not from the
// first.
func TestInDoubtAcquireDoesNotLivelock(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			s := newStore(memory.New())
			s.caps = caps
			c := newClient(t, s, config("a"))
			mustRelease(t, mustAcquire(t, c, "k"))
			blackout := true
			s.set(func(c call) effect {
				if c.op == "cas" {
					return loseReply
				}
				if blackout {
					return loseRequest
				}
				return pass
			})
			pending := startAcquire(t.Context(), c, "k", lock.WithManualRenewal())
			time.Sleep(3 * ttl)
			s.mu.Lock()
			blackout = false
			s.mu.Unlock()
			healed := fakeNow()
			time.Sleep(2 * ttl)
			if !pending.ended() {
				info, err := c.Inspect(context.Background(), "k")
				t.Errorf("not granted in two leases; the record: %+v, %v", info.Holders, err)
				s.set(nil)
			}
			pending.wait(t)
			if pending.err != nil {
				t.Fatal(pending.err)
			}
			// The write that was found was sent a RequestTimeout before it was read.
			if end := pending.lease.ValidUntil(); end < healed+validFor || end > pending.at+validFor-ttl/6 {
				t.Errorf("healed at %s, granted at %s, ends at %s", healed, pending.at, end)
			}
			s.set(nil)
			mustRelease(t, pending.lease)
		})
	}
}

// One Acquire may write its grant more than once: the first write is applied, its
// reply is lost, and its lease expires and is replaced. A client that saw the first
// write must not confuse a later one with it.
//
//	a     write 1 lands, no reply, cut off ........ write 2 granted, holds
//	b                  takes over, releases
//	c     reads write 1 ........................................... reads
func TestInDoubtRepeatedGrantIsDistinguishable(t *testing.T) {
	for rounds := 1; rounds <= 3; rounds++ {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			a, b, c := newTestClient(t, mem, "a"), newTestClient(t, mem, "b"), newTestClient(t, mem, "c")
			ctx := context.Background()
			var pending *pendingAcquire
			for range rounds {
				applied := false
				a.store.set(func(call call) effect {
					switch {
					case applied:
						return loseRequest
					case call.op == "cas":
						applied = true
						return loseReply
					}
					return pass
				})
				if pending == nil {
					pending = startAcquire(ctx, a.Client, "k")
				}
				time.Sleep(5 * time.Second)
				if _, err := c.TryAcquire(ctx, "k"); !errors.Is(err, lock.ErrHeld) {
					t.Fatalf("c, while a's write stands: %v", err)
				}
				mustRelease(t, mustAcquire(t, b.Client, "k"))
			}
			a.store.set(nil)
			pending.wait(t)
			if pending.err != nil {
				t.Fatal(pending.err)
			}
			if l, err := c.TryAcquire(ctx, "k"); err == nil {
				t.Errorf("c got token %d while a holds token %d (valid: %t)", l.Token(), pending.lease.Token(), pending.lease.Valid())
			}
			mustRelease(t, pending.lease)
		})
	}
}

// Two writes of one grant are in flight; the record shows the second.
func TestInDoubtGrantCountsFromAppliedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		var sent []time.Duration
		a.store.set(func(c call) effect {
			if c.op != "cas" {
				return pass
			}
			sent = append(sent, fakeNow())
			return []effect{loseRequest, loseReply, pass}[min(2, len(sent)-1)]
		})
		l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		if len(sent) != 2 {
			t.Fatalf("%d writes", len(sent))
		}
		wantNear(t, "ends", l.ValidUntil(), sent[1]+validFor, 0)
		info, err := a.Inspect(t.Context(), "k")
		if err != nil || info.Holders[0].Seq != 1 {
			t.Errorf("the second write carries %+v, %v", info.Holders, err)
		}
	})
}

func TestInDoubtGrantRewriteFailsOnRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.set(func(c call) effect {
			switch {
			case c.op == "cas" && c.count == 0:
				return loseReply
			case c.op == "cas":
				return refuse
			case fakeNow() < 2*ttl:
				return unavailable
			}
			return pass
		})
		pending := startAcquire(t.Context(), a.Client, "k")
		time.Sleep(3 * ttl)
		if !pending.ended() || !strings.Contains(pending.err.Error(), lock.ErrRefused.Error()) {
			t.Fatalf("ended %v with %v", pending.ended(), pending.err)
		}
	})
}

// throttledStore reports every write of the first five seconds as not applied, but
// applies a duplicate of it.
type throttledStore struct{ *memory.Store }

func (s throttledStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	rev, err := s.Store.CompareAndSwap(ctx, key, old, value)
	if fakeNow() < 5*time.Second {
		return "", lock.ErrUnavailable
	}
	return rev, err
}

// a's first write is applied at 0 s, and b counts from 1 s. At 5 s a finds its own record.
func TestInDoubtThrottledWriteCountsFromFirstSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "b")
		a := startAcquire(t.Context(), newClient(t, throttledStore{mem}, config("a")), "k", lock.WithManualRenewal())
		time.Sleep(time.Second)
		b := startAcquire(t.Context(), p[0].Client, "k")
		if time.Sleep(6 * time.Second); !a.ended() || a.err != nil {
			t.Fatal("a has not recognized its own write")
		}
		wantTakeoverAfterExpiry(t, a.lease, b)
	})
}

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

// failAcquire lets an Acquire time out after a second. Its nth write has the nth effect, and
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
	if _, err := a.Acquire(within(t, time.Second), "k"); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
}

func TestRollbackFreesLock(t *testing.T) {
	for _, effects := range [][]effect{
		{loseReply, pass}, {delayRequest, pass}, {loseRequest, pass}, {loseReply, retried},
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
	eachStore(t, func(t *testing.T, a, b testClient) {
		l := mustAcquire(t, a.Client, "k")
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
		wantFreeWithin(t, a.store.Store, time.Second)
	})
}

// The client has never seen the record, and cannot read it.
func TestRollbackAfterConflictWithoutRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		a := newClient(t, bareConflictStore{s, lock.ErrConflict}, config("a"))
		s.set(func(c call) effect {
			if c.op == "cas" && c.count == 0 {
				return loseReply
			}
			return map[string]effect{"get": unavailable}[c.op]
		})
		if _, err := a.Acquire(within(t, time.Second), "k"); err == nil {
			t.Fatal("granted")
		}
		time.Sleep(time.Second)
		s.set(nil)
		wantFreeWithin(t, s.Store, 2*time.Second)
	})
}
