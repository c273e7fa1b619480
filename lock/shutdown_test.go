package lock_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// remoteStore takes 50 ms to deliver a request, and drops it if its context ends before.
type remoteStore struct {
	*memory.Store
	down atomic.Bool
}

func newRemote() *remoteStore { return &remoteStore{Store: memory.New()} }

func (s *remoteStore) deliver(ctx context.Context) error {
	if (fakeRuntime{}).Sleep(ctx, 50*time.Millisecond) != nil || s.down.Load() {
		return errBroken
	}
	return nil
}

func (s *remoteStore) Get(ctx context.Context, key string) (lock.Record, error) {
	if err := s.deliver(ctx); err != nil {
		return lock.Record{}, err
	}
	return s.Store.Get(ctx, key)
}

func (s *remoteStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if err := s.deliver(ctx); err != nil {
		return "", err
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// wantNoTrace checks that no record names owner "a" as a holder or a waiter.
func wantNoTrace(t *testing.T, mem *memory.Store, prefix string) {
	t.Helper()
	keys, err := mem.List(t.Context(), prefix)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		if rec, err := mem.Get(t.Context(), key); err != nil || strings.Contains(string(rec.Value), `"owner":"a"`) {
			t.Errorf("record %s: %.200s, %v", key, rec.Value, err)
		}
	}
}

func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestReleaseWithDoneContext(t *testing.T) {
	for name, free := range map[string]func(*lock.Client, *lock.Lease) error{
		"canceled":          func(_ *lock.Client, l *lock.Lease) error { return l.Release(canceled()) },
		"own context":       func(_ *lock.Client, l *lock.Lease) error { return l.Release(l.Context()) },
		"close canceled":    func(c *lock.Client, _ *lock.Lease) error { return c.Close(canceled()) },
		"close own context": func(c *lock.Client, l *lock.Lease) error { return c.Close(l.Context()) },
		"downgrade own context": func(_ *lock.Client, l *lock.Lease) error {
			reader, err := l.Downgrade(l.Context())
			if err != nil {
				return err
			}
			return reader.Release(reader.Context())
		},
		"downgrade canceled": func(_ *lock.Client, l *lock.Lease) error {
			if _, err := l.Downgrade(canceled()); !errors.Is(err, context.Canceled) {
				return errors.Join(errors.New("not canceled"), err)
			}
			return nil
		},
	} {
		withAndWithoutSessions(t, name, func(t *testing.T, cfg lock.Config) {
			s := newRemote()
			c := newClient(t, s, cfg)
			if err := free(c, mustAcquire(t, c, "k")); err != nil {
				t.Error(err)
			}
			wantNoTrace(t, s.Store, "k")
		})
	}
}

func TestReleaseWithDoneContextIsBounded(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		a := newParty(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		mustAcquire(t, a.Client, "other")
		a.store.always(loseRequest)
		for _, free := range []func(context.Context) error{l.Release, a.Close} {
			began := fakeNow()
			if free(canceled()) == nil {
				t.Error("confirmed by a silent store")
			}
			wantNear(t, "returned after", fakeNow()-began, 2*ttl/6, 0)
		}
	})
}

func TestReleaseRetry(t *testing.T) {
	for _, calls := range []string{"release release", "release close", "close release", "close close"} {
		withAndWithoutSessions(t, calls, func(t *testing.T, cfg lock.Config) {
			s := newRemote()
			c := newClient(t, s, cfg)
			l := mustAcquire(t, c, "k")
			l.SetData([]byte("kept"))
			free := map[string]func(context.Context) error{"release": l.Release, "close": c.Close}
			first, second, _ := strings.Cut(calls, " ")
			if free[first](within(t, time.Millisecond)) == nil {
				t.Fatal("confirmed before the request arrived")
			}
			if err := free[second](t.Context()); err != nil {
				t.Error(err)
			}
			wantNoTrace(t, s.Store, "k")
			if got := dataOf(t, c); got != "kept " {
				t.Errorf("data %q", got)
			}
		})
	}
}

func TestReleaseRetryLeavesNextHolderAlone(t *testing.T) {
	withAndWithoutSessions(t, "outage", func(t *testing.T, cfg lock.Config) {
		s := newRemote()
		l := mustAcquire(t, newClient(t, s, cfg), "k")
		s.down.Store(true)
		_ = l.Release(t.Context())
		next := mustAcquire(t, newClient(t, s.Store, config("b")), "k")
		s.down.Store(false)
		if err := l.Release(t.Context()); !errors.Is(err, lock.ErrUnconfirmed) {
			t.Errorf("retry: %v", err)
		}
		if err := next.Renew(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestReleaseContinuesInterruptedCall(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newRemote()
		l := mustAcquire(t, newClient(t, s, config("a")), "k")
		releasing(within(t, time.Millisecond), l)
		mustRelease(t, l)
		wantNoTrace(t, s.Store, "k")
	})
}

func TestCloseWithdrawsWaiters(t *testing.T) {
	for _, holder := range []string{"own holder", "other holder"} {
		withAndWithoutSessions(t, holder, func(t *testing.T, cfg lock.Config) {
			s := newRemote()
			c := newClient(t, s, cfg)
			if holder == "own holder" {
				mustAcquire(t, c, "k", shared())
			} else {
				mustAcquire(t, newClient(t, s.Store, config("b")), "k", shared())
			}
			for range 30 { // more than can leave one by one within RequestTimeout
				acquire(t.Context(), c, "k")
				time.Sleep(200 * time.Millisecond)
			}
			if err := c.Close(t.Context()); err != nil {
				t.Error(err)
			}
			wantNoTrace(t, s.Store, "")
		})
	}
}

func TestCloseReportsWaiterLeftBehind(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, _ := parties(t, "a b")
		mustAcquire(t, p[1].Client, "k")
		acquire(t.Context(), p[0].Client, "k")
		time.Sleep(ttl)
		p[0].store.always(breakRequest)
		if err := p[0].Close(t.Context()); !errors.Is(err, errBroken) {
			t.Errorf("got %v", err)
		}
	})
}

func TestCloseKeepsLockUntilDoReturns(t *testing.T) {
	for _, drain := range []time.Duration{time.Second, 5 * ttl} {
		withAndWithoutSessions(t, drain.String(), func(t *testing.T, cfg lock.Config) {
			mem := memory.New()
			c := newClient(t, mem, cfg)
			var returnedAt time.Duration
			done := make(chan error)
			go func() {
				done <- c.Do(t.Context(), "k", func(ctx context.Context, _ *lock.Lease) error {
					<-ctx.Done()
					time.Sleep(drain)
					returnedAt = fakeNow()
					return context.Cause(ctx)
				})
			}()
			synctest.Wait()
			next := acquire(t.Context(), newClient(t, mem, config("b")), "k")
			began := fakeNow()
			if err := c.Close(t.Context()); (err == nil) != (drain < ttl) {
				t.Errorf("Close: %v", err)
			}
			wantNear(t, "Close returned after", fakeNow()-began, min(drain, ttl), 0)
			if err := <-done; !errors.Is(err, lock.ErrClosed) || errors.Is(err, lock.ErrLost) {
				t.Errorf("Do: %v", err)
			}
			wantNear(t, "next grant", next.wait(t), returnedAt, 0)
			wantNoTrace(t, mem, "")
		})
	}
}

func TestCloseInsideDo(t *testing.T) {
	withAndWithoutSessions(t, "returns", func(t *testing.T, cfg lock.Config) {
		mem := memory.New()
		c := newClient(t, mem, cfg)
		err := c.Do(t.Context(), "k", func(ctx context.Context, l *lock.Lease) error {
			if err := c.Close(ctx); err == nil || !l.Valid() {
				t.Errorf("Close: %v; valid: %t", err, l.Valid())
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		wantNoTrace(t, mem, "")
	})
}

// Abandon cannot take the lease out of its session, so releasing the session would free the lock.
func TestCloseKeepsSessionOfAbandonedLease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, cfg := newStore(memory.New()), config("a")
		cfg.Sessions = true
		c := newClient(t, s, cfg)
		l := mustAcquire(t, c, "k")
		s.always(unavailable, "get")
		l.Abandon()
		if err := c.Close(t.Context()); err != nil {
			t.Error(err)
		}
		mustAcquire(t, newClient(t, s.Store, config("b")), "k")
		if early := l.ValidUntil() - fakeNow(); early > 0 {
			t.Errorf("taken over %s before the abandoned lease ended", early)
		}
	})
}

func TestCloseKeepsLockUntilUnlock(t *testing.T) {
	withAndWithoutSessions(t, "Locker", func(t *testing.T, cfg lock.Config) {
		mem := memory.New()
		c := newClient(t, mem, cfg)
		m := c.Locker("k")
		m.Lock()
		next := acquire(t.Context(), newClient(t, mem, config("b")), "k")
		unlockAt := fakeNow() + time.Second
		time.AfterFunc(time.Second, m.Unlock)
		if err := c.Close(t.Context()); err != nil {
			t.Error(err)
		}
		wantNear(t, "next grant", next.wait(t), unlockAt, 0)
		wantNoTrace(t, mem, "")
	})
}
