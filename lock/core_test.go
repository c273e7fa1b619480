package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// For every failure of the write of a grant, on every kind of store: the lock is
// granted once, and its lease counts from when the acknowledged write was first sent.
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
				if e == loseReply || e == breakReply {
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

// The renewal is sent again. If that conflicts with its first copy, the holder writes once more.
func TestInDoubtRenewalIsResolved(t *testing.T) {
	for _, e := range []effect{loseReply, breakReply, retried, loseRequest, breakRequest, delayRequest, unavailable} {
		t.Run(fmt.Sprint("effect ", e), func(t *testing.T) {
			eachStore(t, func(t *testing.T, a, _ testClient) {
				l := mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
				time.Sleep(time.Second)
				a.store.once(e, "cas")
				counted := fakeNow()
				if err := l.Renew(t.Context()); err != nil {
					t.Fatal(err)
				}
				if e == loseReply || e == breakReply {
					counted = fakeNow()
				}
				wantNear(t, "the lease's end", l.ValidUntil(), counted+validFor, 0)
				before := record(t, a.store)
				if a.store.applyDelayed(); record(t, a.store) != before {
					t.Errorf("a late write has changed %s to %s", before, record(t, a.store))
				}
				mustRelease(t, l)
			})
		})
	}
}

func TestInDoubtAcquireErrorIsNotDefinite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.set(func(c call) effect {
			if c.op == "cas" && c.count == 0 {
				return delayRequest
			}
			return map[string]effect{"cas": refuse}[c.op]
		})
		_, err := a.Acquire(t.Context(), "k")
		if err == nil || lock.Definite(err) {
			t.Errorf("got %v", err)
		}
	})
}

// One Acquire may write its grant more than once: the first write is applied, its
// reply is lost, and its lease expires and is replaced. A client that saw the first
// write must not confuse a later one with it.
//
//	a     write 1 lands, no reply, cut off ........ write 2 granted, holds
//	b                  takes over, releases
//	c     reads write 1 ........................................... reads
func TestInDoubtRepeatedGrantIsDistinguishable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c")
		p[0].store.always(loseReply, "cas")
		pending := startAcquire(t.Context(), p[0].Client, "k")
		time.Sleep(5 * time.Second)
		if _, err := p[2].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Fatalf("c, while a's write stands: %v", err)
		}
		mustRelease(t, mustAcquire(t, p[1].Client, "k"))
		p[0].store.set(nil)
		if pending.wait(t); pending.err != nil || pending.lease.Token() != 3 {
			t.Fatalf("a was not granted the lock after b: %v", pending.err)
		}
		if _, err := p[2].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("c, while a holds the lock: %v", err)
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
func TestInDoubtThrottledWriteIsRecognized(t *testing.T) {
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

// replica answers every third read with any version of the key that it has returned before.
type replica struct {
	*link
	mu   sync.Mutex
	seen map[string][]lock.Record
}

func (s *replica) Get(ctx context.Context, key string) (lock.Record, error) {
	rec, err := s.link.Get(ctx, key)
	if err != nil && !errors.Is(err, lock.ErrNotFound) {
		return rec, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen[key] = append(s.seen[key], rec)
	if seen := s.seen[key]; rand.N(3) == 0 {
		rec = seen[rand.N(len(seen))]
	}
	if rec.Revision == "" {
		return rec, lock.ErrNotFound
	}
	return rec, nil
}

func TestStaleReadsNeverGiveTwoHolders(t *testing.T) {
	t.Parallel()
	for kind, caps := range allCaps {
		run(t, kind, func(t *testing.T) {
			s := &replica{link: newLink(memory.New(), caps, 20*ms), seen: map[string][]lock.Record{}}
			var resource guarded
			var all sync.WaitGroup
			for _, mode := range []lock.Mode{lock.Exclusive, lock.Exclusive, lock.Shared, lock.Shared, lock.Shared} {
				c := newClient(t, s, lock.Config{TTL: time.Second})
				all.Go(func() {
					for ctx := within(t, 20*time.Second); ctx.Err() == nil; time.Sleep(rand.N(time.Second)) {
						_ = c.Do(ctx, "k", resource.use(t, mode, rand.N(time.Second)), lock.WithMode(mode))
					}
				})
			}
			all.Wait()
			if token := inspect(t, newClient(t, s.Store, config("a"))).Token; token < 5 {
				t.Errorf("the lock was granted only %d times", token)
			}
		})
	}
}

// The contender keeps reading a record that would admit it, or whose holders seem to have died.
func TestStaleReadDoesNotAdmitContender(t *testing.T) {
	for _, c := range []struct{ before, holder, contender lock.Mode }{
		{lock.Shared, lock.Exclusive, lock.Shared},
		{lock.Shared, lock.Shared, lock.Exclusive},
		{lock.Exclusive, lock.Shared, lock.Exclusive},
		{lock.Exclusive, lock.Exclusive, lock.Exclusive},
	} {
		run(t, fmt.Sprint(c), func(t *testing.T) {
			s := newStaleReadStore()
			s.caps.Watch = false
			a := newClient(t, s.Store, config("a"))
			l := mustAcquire(t, a, "k", lock.WithMode(c.before))
			s.old, _ = s.Store.Get(t.Context(), "k")
			s.staleReads = 100
			mustRelease(t, l)
			l = mustAcquire(t, a, "k", lock.WithMode(c.holder))
			if _, err := newClient(t, s, config("b")).Acquire(t.Context(), "k", lock.WithMode(c.contender), lock.WithWaitLimit(3*ttl)); err == nil {
				t.Error("granted")
			}
			wantKept(t, l)
		})
	}
}

// Each write of the call is delayed, for longer than a lease in all. Whichever is applied in the
// end, the call must recognize its entry, and not wait for it as for another client's.
func TestAcquireRecognizesExpiredWrite(t *testing.T) {
	for late := range 3 {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			a.store.always(delayRequest, "cas")
			pending := startAcquire(t.Context(), a.Client, "k")
			time.Sleep(5 * ttl)
			synctest.Wait()
			a.store.delayed[late]()
			a.store.always(pass)
			applied := fakeNow()
			wantNear(t, "granted after", pending.wait(t)-applied, 0, ttl*3/4)
			if token := inspect(t, a.Client).Token; token != 1 {
				t.Errorf("token %d: it took the lock over from itself", token)
			}
		})
	}
}

// Every renewal is applied, and a read would show that, but none is acknowledged.
func TestUnacknowledgedWriteGivesNoTime(t *testing.T) {
	eachStore(t, func(t *testing.T, a, _ testClient) {
		l := mustAcquire(t, a.Client, "k")
		a.store.always(breakReply, "cas")
		<-l.Context().Done()
		wantNear(t, "lost at", fakeNow(), validFor, 0)
		if beat := inspect(t, a.Client).Holders[0].Seq; beat < 2 {
			t.Errorf("no renewal was applied: beat %d", beat)
		}
	})
}

// staleReadStore returns old for the next staleReads reads.
type staleReadStore struct {
	*testStore
	old        lock.Record
	staleReads int
}

func (s *staleReadStore) Get(ctx context.Context, key string) (lock.Record, error) {
	rec, err := s.testStore.Get(ctx, key)
	if key == "k" && s.staleReads > 0 && err == nil {
		s.staleReads--
		return s.old, nil
	}
	return rec, err
}

func newStaleReadStore() *staleReadStore {
	s := &staleReadStore{testStore: newStore(memory.New())}
	s.caps.ConflictReturnsCurrent = false
	return s
}
