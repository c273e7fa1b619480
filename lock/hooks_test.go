package lock_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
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
		s.always(breakRequest)
		time.Sleep(renewEvery - time.Second)
		synctest.Wait()
		s.always(unavailable)
		s.set(nil)
		tamper(t, s, heldBy("b-1", 2, 0))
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

func TestLogLevels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newTestClient(t, mem, "a")
		var text bytes.Buffer
		cfg := config("b")
		cfg.Logger = slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug}))
		s := newStore(mem)
		b := newClient(t, s, cfg)
		logs := func(want ...string) {
			t.Helper()
			synctest.Wait()
			for _, w := range want {
				if !strings.Contains(text.String(), w+" owner=b lock=k token=") {
					t.Errorf("not logged: %s\n%s", w, text.String())
				}
			}
			if n := strings.Count(text.String(), "\n"); n != len(want) {
				t.Errorf("%d lines:\n%s", n, text.String())
			}
			text.Reset()
		}
		mustRelease(t, mustAcquire(t, b, "k"))
		logs(`level=DEBUG msg="lock granted"`)
		mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
		l := mustAcquire(t, b, "k", lock.WithManualRenewal())
		logs(`level=DEBUG msg="lock granted"`, `level=INFO msg="lock taken over"`)
		<-l.Context().Done()
		logs(`level=WARN msg="lease lost"`)
		mustRelease(t, l)
		logs()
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
		want("takeover", logsB(), `level=INFO msg="lock taken over" owner=b lock=k token=2`, `msg="lock granted" owner=b lock=k token=2`)
		want("loss", logs(), `level=WARN msg="lease lost" owner=a lock=k token=1 reason=expired`)
		a.store.once(breakReply, "cas")
		mustAcquire(t, a.Client, "other")
		want("lost reply", logs(), `level=DEBUG msg="acquire: no reply to a write" owner=a lock=other error="connection reset"`,
			`level=WARN msg="acquire: retrying" owner=a lock=other failures=1 error="connection reset"`,
			`msg="lock granted" owner=a lock=other token=1`)
	})
}
