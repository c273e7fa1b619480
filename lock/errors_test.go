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

// withAndWithoutSessions runs f in a bubble for each value of Config.Sessions.
func withAndWithoutSessions(t *testing.T, name string, f func(*testing.T, lock.Config)) {
	for _, sessions := range []bool{false, true} {
		t.Run(fmt.Sprintf("%s/sessions=%t", name, sessions), func(t *testing.T) {
			cfg := config("a")
			cfg.Sessions = sessions
			inBubble(t, func(t *testing.T) { f(t, cfg) })
		})
	}
}

func errOf[T any](_ T, err error) error { return err }

func TestStoreErrorInAcquire(t *testing.T) {
	names := []string{"k", "l"}
	for name, call := range map[string]func(context.Context, *lock.Client) error{
		"context": func(ctx context.Context, c *lock.Client) error { return errOf(c.Acquire(ctx, "k")) },
		"try":     func(ctx context.Context, c *lock.Client) error { return errOf(c.TryAcquire(ctx, "k")) },
		"all":     func(ctx context.Context, c *lock.Client) error { return errOf(c.AcquireAll(ctx, names)) },
		"any":     func(ctx context.Context, c *lock.Client) error { return errOf(c.AcquireAny(ctx, names)) },
		"limit": func(ctx context.Context, c *lock.Client) error {
			return errOf(c.Acquire(ctx, "k", lock.WaitLimit(ttl)))
		},
		"adopt": func(ctx context.Context, c *lock.Client) error {
			return errOf(c.Adopt(ctx, lock.Handle{Name: "k"}))
		},
	} {
		withAndWithoutSessions(t, name, func(t *testing.T, cfg lock.Config) {
			s := newStore(memory.New())
			s.always(breakRequest)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := call(ctx, newClient(t, s, cfg))
			if !errors.Is(err, errBroken) || !errors.Is(err, lock.ErrUnreachable) || lock.Definite(err) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestStoreErrorAtWaitLimit(t *testing.T) {
	for name, caps := range allCaps {
		for _, recovers := range []bool{false, true} {
			withAndWithoutSessions(t, fmt.Sprint(name, "/recovers=", recovers), func(t *testing.T, cfg lock.Config) {
				s := newStore(memory.New())
				s.caps = caps
				mustAcquire(t, newClient(t, s.Store, cfg), "k")
				waiter := acquire(t.Context(), newClient(t, s, config("b")), "k", lock.WaitLimit(8*time.Second))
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
		withAndWithoutSessions(t, name, func(t *testing.T, cfg lock.Config) {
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
			if strings.Count(got, "renew: retrying") != 2 || strings.Count(got, errBroken.Error()) != strings.Count(got, "\n") {
				t.Errorf("want one warning for each outage, and the store's error in each line:\n%s", got)
			}
		})
	}
}
