package lock_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestAdoptAbandonedLease(t *testing.T) {
	for _, e := range []effect{pass, breakReply, breakRequest} {
		synctest.Test(t, func(t *testing.T) {
			p, _ := newTestClients(t, "a b c")
			l := mustAcquire(t, p[0].Client, "k")
			h := mustAbandon(t, l)
			if l.Valid() || l.Context().Err() == nil {
				t.Error("an abandoned lease is valid")
			}
			time.Sleep(time.Second)
			p[1].store.once(e, "cas")
			next, err := p[1].Adopt(t.Context(), h)
			if err != nil {
				t.Fatalf("effect %d: %v", e, err)
			}
			if next.Token() != l.Token() || next.Remaining() < validFor-time.Second {
				t.Errorf("effect %d: token %d after %d, valid for %s", e, next.Token(), l.Token(), next.Remaining())
			}
			time.Sleep(3 * ttl) // it renews
			if _, err := p[2].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
				t.Errorf("effect %d: while the adopted lease is valid: %v", e, err)
			}
			mustRelease(t, next)
			if err := l.Release(t.Context()); err != nil {
				t.Errorf("releasing an abandoned lease: %v", err)
			}
			mustAcquire(t, p[2].Client, "k")
		})
	}
}

func TestAdoptHonorsContextAndClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		p[1].store.always(unavailable)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := p[1].Adopt(ctx, h); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a store that is down: %v", err)
		}
		p[1].store.set(nil)
		if err := p[1].Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := p[1].Adopt(t.Context(), h); !errors.Is(err, lock.ErrClosed) {
			t.Errorf("a closed client: %v", err)
		}
	})
}

// The host is suspended while the reply is in flight.
func TestAdoptRetriesIfReplyComesAtExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		s, rt := newStore(mem), jumpRuntime{by: new(atomic.Int64)}
		s.set(func(c call) effect {
			if c.op == "cas" && c.count == 0 {
				rt.by.Store(int64(validFor)) // the reply arrives exactly at expiry
			}
			return pass
		})
		if l, err := newClientOn(t, s, rt, config("b")).Adopt(t.Context(), h); err != nil || !l.Valid() {
			t.Errorf("adopted: %t, %v", l.Valid(), err)
		}
	})
}

func TestAdoptDuringCloseReturnsErrClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		p[1].store.always(slow, "cas")
		time.AfterFunc(time.Millisecond, func() {
			if err := p[1].Close(context.Background()); err != nil {
				t.Error(err)
			}
		})
		defer synctest.Wait()
		if l, err := p[1].Adopt(t.Context(), h); l != nil || !errors.Is(err, lock.ErrClosed) {
			t.Errorf("adopted: %t, %v", l != nil, err)
		}
	})
}

// Without jitter the backoff is three quarters of PollEvery (900 ms) in the end, and
// half as long after each failure before the fifth.
func TestAdoptBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		c := newClientOn(t, s, noJitterRuntime{}, config("a"))
		got := recordIntervals(s, func(call) effect { return unavailable })
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := c.Adopt(ctx, lock.Handle{Name: "k", ID: "a-1", Token: 1}); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		want := []time.Duration{42187500, 84375000, 168750000, 337500000, 675000000, 675000000}
		if gaps := got(); len(gaps) < len(want) || !slices.Equal(gaps[:len(want)], want) {
			t.Errorf("intervals %v, want %v", gaps, want)
		}
	})
}

// A contender that saw the old holder's heartbeat must see a new one.
func TestAdoptAdvancesHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		if _, err := p[2].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		time.Sleep(ttl - time.Second)
		if _, err := p[1].Adopt(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if _, err := p[2].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("2s after the lease was adopted: %v", err)
		}
	})
}

func TestAdoptKeepsMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k", lock.WithMode(lock.Shared)))
		l, err := p[1].Adopt(t.Context(), h)
		if err != nil || l.Mode() != lock.Shared {
			t.Errorf("mode %q, %v", l.Mode(), err)
		}
	})
}

// Tokens restart at 1 when the record is deleted.
func TestAdoptOfDeletedRecordIsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a b")
		mustRelease(t, mustAcquire(t, p[0].Client, "k"))
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		if err := mem.Remove(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		mustAcquire(t, p[1].Client, "k")
		ctx, cancel := context.WithTimeout(t.Context(), ttl)
		defer cancel()
		if _, err := p[0].Adopt(ctx, h); !errors.Is(err, lock.ErrLost) {
			t.Error(err)
		}
	})
}

func TestAbandonedLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		h := mustAbandon(t, mustAcquire(t, p[0].Client, "k"))
		taken := mustAcquire(t, p[1].Client, "k")
		if _, err := p[0].Adopt(t.Context(), h); !errors.Is(err, lock.ErrLost) {
			t.Errorf("adopting a lease that was taken over: %v", err)
		}
		mustRelease(t, taken)
		if _, err := p[0].Adopt(t.Context(), h); !errors.Is(err, lock.ErrLost) {
			t.Errorf("adopting a lease whose lock is free: %v", err)
		}
	})
}
