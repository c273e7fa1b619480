package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

type plainStore struct{ lock.Store }

func TestErrorMessagesAndDefinite(t *testing.T) {
	conflict := &lock.ConflictError{Known: true}
	for err, want := range map[error]string{
		conflict: "conflict: the record does not exist",
		&lock.ConflictError{Known: true, Current: lock.Record{Revision: "7"}}: "conflict: the record has revision 7",
		&lock.ConflictError{}: "conflict: the record has another revision",
		&lock.LostError{Name: "k", Token: 3, Reason: lock.LostTaken}: `lease of lock "k" with token 3 lost: taken over`,
	} {
		if err.Error() != want {
			t.Errorf("got %q, want %q", err, want)
		}
	}
	for _, err := range []error{conflict, lock.ErrNotFound, lock.ErrRefused, lock.ErrUnavailable, &lock.FormatError{}} {
		if !lock.Definite(fmt.Errorf("wrapped: %w", err)) {
			t.Errorf("%v is definite", err)
		}
	}
	for _, err := range []error{nil, errBroken, context.Canceled, &lock.HeldError{}, lock.ErrUnconfirmed} {
		if lock.Definite(err) {
			t.Errorf("%v is not definite", err)
		}
	}
	if caps := lock.CapabilitiesOf(plainStore{}); caps != (lock.Capabilities{}) {
		t.Errorf("a store that declares nothing can %+v", caps)
	}
}

func TestStoreErrorInAcquire(t *testing.T) {
	names := []string{"k", "l"}
	for name, call := range map[string]func(context.Context, *lock.Client) error{
		"context": func(ctx context.Context, c *lock.Client) error { return errOf(c.Acquire(ctx, "k")) },
		"try":     func(ctx context.Context, c *lock.Client) error { return errOf(c.TryAcquire(ctx, "k")) },
		"any":     func(ctx context.Context, c *lock.Client) error { return errOf(c.AcquireAny(ctx, names)) },
		"limit": func(ctx context.Context, c *lock.Client) error {
			return errOf(c.Acquire(ctx, "k", lock.WithWaitLimit(ttl)))
		},
	} {
		run(t, name, func(t *testing.T) {
			s := newStore(memory.New())
			s.always(breakRequest)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := call(ctx, newClient(t, s, config("a")))
			if !errors.Is(err, errBroken) || !errors.Is(err, lock.ErrUnreachable) || lock.Definite(err) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestStoreErrorAtWaitLimit(t *testing.T) {
	for name, caps := range allCaps {
		for _, recovers := range []bool{false, true} {
			run(t, fmt.Sprint(name, "/recovers=", recovers), func(t *testing.T) {
				s := newStore(memory.New())
				s.caps = caps
				mustAcquire(t, newClient(t, s.Store, config("a")), "k")
				waiter := startAcquire(t.Context(), newClient(t, s, config("b")), "k", lock.WithWaitLimit(8*time.Second))
				time.Sleep(time.Second)
				s.always(unavailable)
				if time.Sleep(4 * time.Second); recovers {
					s.set(nil)
				}
				waiter.wait(t)
				err := waiter.err
				if !errors.Is(err, lock.ErrWaitLimit) || lock.Definite(err) ||
					errors.Is(err, lock.ErrHeld) != recovers || errors.Is(err, lock.ErrUnreachable) == recovers {
					t.Errorf("got %v", err)
				}
			})
		}
	}
}

func TestStoreErrorInLossAndLog(t *testing.T) {
	for name, ops := range map[string][]string{"all requests": nil, "writes": {"cas"}} {
		run(t, name, func(t *testing.T) {
			cfg := config("a")
			var log strings.Builder
			cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			s := newStore(memory.New())
			l := mustAcquire(t, newClient(t, s, cfg), "k")
			s.always(breakRequest, ops...)
			time.Sleep(renewEvery + time.Second)
			s.set(nil)
			if time.Sleep(renewEvery); l.RenewErr() != nil {
				t.Errorf("after a short outage: %v", l.RenewErr())
			}
			s.always(breakRequest, ops...)
			<-l.Context().Done()
			if cause := context.Cause(l.Context()); !errors.Is(cause, errBroken) || !errors.Is(cause, lock.ErrLost) {
				t.Errorf("cause: %v", cause)
			}
			synctest.Wait()
			got := log.String()
			if strings.Count(got, "a request failed") != 2 || strings.Count(got, errBroken.Error()) != strings.Count(got, "\n") {
				t.Errorf("want one warning for each outage, and the store's error in each line:\n%s", got)
			}
		})
	}
}

// The cause of a context may be an error of a request for another lock.
func TestCancelCauseIsNotDefinite(t *testing.T) {
	for _, cause := range []error{
		&lock.HeldError{Name: "other", Waited: true}, lock.ErrWaitLimit, lock.ErrRefused, lock.ErrConflict,
	} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			ctx, cancel := context.WithCancelCause(t.Context())
			a.store.set(func(c call) effect {
				if c.op == "cas" && c.count == 0 {
					return delayRequest
				}
				return pass
			})
			pending := startAcquire(ctx, a.Client, "k")
			time.Sleep(100 * ms)
			cancel(cause)
			pending.wait(t)
			if pending.err == nil || lock.Definite(pending.err) || errors.Is(pending.err, lock.ErrHeld) {
				t.Errorf("cause %v, write in doubt: %v", cause, pending.err)
			}
		})
	}
}

func TestHeldErrorIs(t *testing.T) {
	held := &lock.HeldError{Waited: true}
	if !errors.Is(held, lock.ErrWaitLimit) || !errors.Is(held, lock.ErrHeld) || errors.Is(held, lock.ErrClosed) {
		t.Error("a HeldError after a wait is another error")
	}
}

// Each call gets the context of lease "a", which ends while the call waits for the store.
func TestEndOfOneLeaseIsNotReportedForAnother(t *testing.T) {
	calls := map[string]func(context.Context, *lock.Client, *lock.Lease) error{
		"Renew":   func(ctx context.Context, _ *lock.Client, b *lock.Lease) error { return b.Renew(ctx) },
		"Ensure":  func(ctx context.Context, _ *lock.Client, b *lock.Lease) error { return b.Ensure(ctx, ttl) },
		"Release": func(ctx context.Context, _ *lock.Client, b *lock.Lease) error { return b.Release(ctx) },
		"Acquire": func(ctx context.Context, c *lock.Client, _ *lock.Lease) error { return errOf(c.Acquire(ctx, "b")) },
		"Do":      func(ctx context.Context, c *lock.Client, _ *lock.Lease) error { return c.Do(ctx, "b", nil) },
		"Inspect": func(ctx context.Context, c *lock.Client, _ *lock.Lease) error { return errOf(c.Inspect(ctx, "b")) },
	}
	for name, f := range calls {
		for _, lost := range []bool{false, true} {
			run(t, fmt.Sprint(name, ", lost=", lost), func(t *testing.T) {
				p, _ := newTestClients(t, "a b")
				a, b := mustAcquire(t, p[0].Client, "k"), mustAcquire(t, p[1].Client, "b")
				p[1].store.always(loseRequest)
				time.AfterFunc(100*ms, func() {
					if lost {
						tamper(t, p[0].store, freeRecord)
						_ = a.Renew(t.Context())
					}
					_ = a.Release(t.Context())
				})
				err := f(a.Context(), p[1].Client, b)
				_, isLost := errors.AsType[*lock.LostError](err)
				if isLost || errors.Is(err, lock.ErrLost) || errors.Is(err, lock.ErrReleased) || !errors.Is(err, context.Canceled) {
					t.Errorf("got %v", err)
				}
			})
		}
	}
}
