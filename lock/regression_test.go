package lock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// The interleavings of past bugs; see results/track-record.md. Package tools/reverts
// checks that each test fails with its fix undone.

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

// wantTakeoverAfterExpiry waits for the contender's grant, and checks that l has ended by then.
func wantTakeoverAfterExpiry(t *testing.T, l *lock.Lease, contender *acquiring) {
	t.Helper()
	if contender.wait(t); contender.err != nil || l.Valid() {
		t.Fatalf("takeover (%v) with %s left of the old lease", contender.err, l.Remaining())
	}
}

// a's first write is applied at 0 s, and b counts from 1 s. At 5 s a finds its own record.
func TestThrottledWriteCountsFromFirstSend(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, mem := parties(t, "b")
		a := acquire(t.Context(), newClient(t, throttledStore{mem}, config("a")), "k", lock.ManualRenewal())
		time.Sleep(time.Second)
		b := acquire(t.Context(), p[0].Client, "k")
		if time.Sleep(6 * time.Second); !a.ended() || a.err != nil {
			t.Fatal("a has not recognized its own write")
		}
		wantTakeoverAfterExpiry(t, a.lease, b)
	})
}

// The first Renew's write is applied late. The second meets it, and must not take it for its own.
func TestRenewIsConfirmedOnlyByItsOwnBeat(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		a := newParty(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.ManualRenewal())
		a.store.once(land, "cas")
		if l.Renew(t.Context()) == nil {
			t.Fatal("confirmed without a reply")
		}
		a.store.landLate()
		if err := l.Renew(t.Context()); err != nil || l.Remaining() != leaseLasts {
			t.Errorf("Renew: %v, with %s left; want %s", err, l.Remaining(), leaseLasts)
		}
	})
}

// One renewal is applied, and before its reply arrives another finds the lock freed.
func TestRenewReplyAfterLoss(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		a := newParty(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k", lock.ManualRenewal())
		a.store.once(slow, "cas")
		first := make(chan error)
		go func() { first <- l.Renew(t.Context()) }()
		time.Sleep(700 * time.Millisecond)
		tamper(t, a.store, `{"v":1,"token":1}`)
		for _, err := range []error{l.Renew(t.Context()), <-first} {
			if !errors.Is(err, lock.ErrLost) {
				t.Errorf("Renew: %v, want ErrLost", err)
			}
		}
	})
}

// frozenStore answers every read of a key with the first record that it returned for it.
type frozenStore struct {
	*testStore
	first map[string]lock.Record
}

func (s frozenStore) Get(ctx context.Context, key string) (lock.Record, error) {
	rec, err := s.testStore.Get(ctx, key)
	if _, seen := s.first[key]; !seen && err == nil {
		s.first[key] = rec
	}
	return s.first[key], err
}

func TestSessionSurvivesStaleReads(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := frozenStore{newStore(memory.New()), map[string]lock.Record{}}
		l := mustAcquire(t, newClient(t, s.Store, lock.Config{TTL: ttl, Sessions: true}), "k")
		b := newClient(t, s, config("b"))
		for range 3 {
			if _, err := b.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) || !l.Valid() {
				t.Fatalf("TryAcquire: %v; the holder's lease is valid: %t", err, l.Valid())
			}
			if calls := s.taken(); len(calls) > 4 {
				t.Errorf("requests of one try: %v", calls)
			}
			time.Sleep(takenAfter)
		}
	})
}

// laggingStore delays each write, which gives the client time to hear its watch after a conflict.
type laggingStore struct{ *testStore }

func (s laggingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	time.Sleep(10 * time.Millisecond)
	return s.testStore.CompareAndSwap(ctx, key, old, value)
}

// A client without a queue entry removes a dead waiter, and learns the result only from
// its watch. That write is still in doubt when it writes its own entry.
func TestQueueEntryHasIDAfterDroppingWaiter(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newStore(memory.New())
		s.caps = lock.Capabilities{Watch: true}
		tamper(t, s, `{"v":1,"token":1,"mode":"shared","holders":[{"id":"r-1","owner":"reader","ttl_ms":3600000,"beat":0}],`+
			`"queue":[{"id":"w-1","owner":"dead","ttl_ms":9000,"beat":0,"ticket":1024}]}`)
		c := newClient(t, laggingStore{s}, config("a"))
		if _, err := c.TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		time.Sleep(takenAfter)
		s.once(retried, "cas")
		acquire(t.Context(), c, "k")
		time.Sleep(time.Second)
		got := record(t, s)
		if err := lock.Decode([]byte(got)); err != nil || !strings.Contains(got, `"owner":"a"`) {
			t.Errorf("record %s: %v", got, err)
		}
	})
}

// a is handed the lock at once, but hears of it only seconds later. b counts from the hand-off.
func TestHandOffCountsFromQueueEntry(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, _ := parties(t, "reader a b")
		reader := mustAcquire(t, p[0].Client, "k", shared())
		p[1].store.always(loseRequest, "wait")
		a := acquire(t.Context(), p[1].Client, "k", lock.ManualRenewal())
		time.Sleep(time.Millisecond)
		mustRelease(t, reader)
		b := acquire(t.Context(), p[2].Client, "k")
		if at := a.wait(t); a.err != nil || at < time.Second {
			t.Fatalf("a returned at %s: %v", at, a.err)
		}
		wantTakeoverAfterExpiry(t, a.lease, b)
	})
}
