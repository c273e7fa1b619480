package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestHooksReportEachRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		var mu sync.Mutex
		var seen []string
		note := func(format string, args ...any) {
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, fmt.Sprintf(format, args...))
		}
		cfg := config("a")
		cfg.Hooks = lock.Hooks{
			RenewStart: func(l *lock.Lease) { note("start %s", l.Name()) },
			RenewEnd:   func(_ *lock.Lease, err error) { note("end %t %t", err == nil, errors.Is(err, lock.ErrLost)) },
		}
		c := newClient(t, s, cfg)
		mustAcquire(t, c, "k")
		time.Sleep(renewEvery + time.Second)
		s.always(refuse)
		time.Sleep(renewEvery - time.Second)
		synctest.Wait()
		s.set(nil)
		tamper(t, s, heldBy("b-1", 2))
		time.Sleep(time.Minute)
		mu.Lock()
		defer mu.Unlock()
		want := []string{"start k", "end true false", "start k", "end false false", "start k", "end false true"}
		if fmt.Sprint(seen) != fmt.Sprint(want) {
			t.Errorf("got %q, want %q", seen, want)
		}
	})
}

func TestHooksReportWaitGrantAndLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a")
		var events []string
		cfg := config("b")
		cfg.Hooks = lock.Hooks{
			Waiting: func(e *lock.HeldError) { events = append(events, "waits for "+e.Owner) },
			Granted: func(*lock.Lease) { events = append(events, "granted") },
			Lost:    func(_ *lock.Lease, e *lock.LostError) { events = append(events, "lost: "+string(e.Reason)) },
		}
		s := newStore(mem)
		b := newClient(t, s, cfg)
		held := mustAcquire(t, p[0].Client, "k")
		waiting := startAcquire(t.Context(), b, "k")
		time.Sleep(2 * ttl)
		mustRelease(t, held)
		waiting.wait(t)
		s.always(loseRequest)
		<-waiting.lease.Context().Done()
		synctest.Wait()
		if want := []string{"waits for a", "granted", "lost: expired"}; !slices.Equal(events, want) {
			t.Errorf("hooks reported %q, want %q", events, want)
		}
	})
}

func TestLogMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a, logs := newLoggingClient(t, mem, "a")
		b, logsB := newLoggingClient(t, mem, "b")
		want := func(what, got string, lines ...string) {
			t.Helper()
			if n := strings.Count(got, "\n"); n != len(lines) {
				t.Errorf("%s: %d lines, want %d:\n%s", what, n, len(lines), got)
			}
			for _, l := range lines {
				if !strings.Contains(got, l) {
					t.Errorf("%s: nothing of %s in\n%s", what, l, got)
				}
			}
		}
		mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		want("grant", logs(), `level=DEBUG msg="lock granted" owner=a lock=k token=1`)
		a.store.always(loseRequest)
		mustAcquire(t, b.Client, "k")
		want("takeover", logsB(), `msg="lock granted" owner=b lock=k token=2`)
		want("loss", logs(), `level=WARN msg="lease lost" owner=a lock=k token=1 reason=expired`)
		a.store.once(breakRequest, "cas")
		mustAcquire(t, a.Client, "other")
		want("retry", logs(), `level=WARN msg="a request failed and is repeated" owner=a lock=other error="connection reset"`,
			`msg="lock granted" owner=a lock=other token=1`)
	})
}

func TestHooksMayRelease(t *testing.T) {
	release := func(l *lock.Lease) { _ = l.Release(context.Background()) }
	for name, hooks := range map[string]lock.Hooks{
		"Granted":    {Granted: release},
		"RenewStart": {RenewStart: release},
		"RenewEnd":   {RenewEnd: func(l *lock.Lease, _ error) { release(l) }},
	} {
		run(t, name, func(t *testing.T) {
			mem := memory.New()
			c := newClient(t, mem, lock.Config{TTL: ttl, Hooks: hooks})
			mustAcquire(t, c, "k")
			wantFreeWithin(t, mem, renewEvery+time.Second)
			wantIdle(t, c)
		})
	}
}

func TestHooksThatBlockDoNotDelayLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config("a")
		cfg.Hooks.RenewStart = func(*lock.Lease) { time.Sleep(ttl) }
		<-mustAcquire(t, newClient(t, memory.New(), cfg), "k").Context().Done()
		wantNear(t, "lost at", fakeNow(), validFor, 0)
		time.Sleep(ttl) // Close does not wait for the hook
	})
}

func TestLogThatBlocksDoesNotDelayLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cfg := newStore(memory.New()), config("a")
		cfg.Logger = slog.New(slowLog{slog.DiscardHandler, slog.LevelWarn, time.Second})
		c := newClient(t, s, cfg)
		var leases []*lock.Lease
		for i := range 50 {
			leases = append(leases, mustAcquire(t, c, fmt.Sprint(i), lock.WithManualRenewal()))
		}
		for _, l := range leases {
			<-l.Context().Done()
		}
		wantNear(t, "the last was lost at", fakeNow(), validFor, 0)
		time.Sleep(2 * time.Second) // Close does not wait for the log
	})
}

func TestHooksReportWaitsAndConflicts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := memory.New(), config("a")
		var got []string
		var conflicts atomic.Int64
		cfg.Hooks.Conflict = func(string) { conflicts.Add(1) }
		cfg.Hooks.Waited = func(name string, d time.Duration, err error) {
			got = append(got, fmt.Sprint(name, " ", d, " ", errors.Is(err, lock.ErrWaitLimit)))
		}
		a := newClient(t, mem, cfg)
		mustRelease(t, mustAcquire(t, a, "k")) // its next call writes without reading first
		got = nil
		l := mustAcquire(t, newClient(t, mem, config("b")), "k")
		time.AfterFunc(2500*ms, func() { mustRelease(t, l) })
		_, _ = a.Acquire(t.Context(), "k", lock.WithWaitLimit(time.Second))
		mustAcquire(t, a, "k")
		if want := "[k 1s true k 1.5s false]"; fmt.Sprint(got) != want || conflicts.Load() != 1 {
			t.Errorf("got %v and %d conflicts, want %s and 1", got, conflicts.Load(), want)
		}
	})
}

func TestCloseFromCallback(t *testing.T) {
	for _, from := range []string{"Lost", "warning"} {
		run(t, from, func(t *testing.T) {
			s, cfg, done := newStore(memory.New()), config("a"), make(chan struct{})
			var c *lock.Client
			closeFrom := func(callback string) {
				if callback != from {
					return
				}
				s.set(nil)
				began := fakeNow()
				if err := c.Close(t.Context()); err != nil {
					t.Error(err)
				}
				wantNear(t, "closed after", fakeNow()-began, 0, ttl/100)
				close(done)
			}
			cfg.Hooks.Lost = func(*lock.Lease, *lock.LostError) { closeFrom("Lost") }
			c = newClient(t, s, cfg)
			mustAcquire(t, c, "k", lock.WithWarning(time.Second, func(*lock.Lease) { closeFrom("warning") }))
			s.always(unavailable)
			<-done
		})
	}
}
