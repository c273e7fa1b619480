package local

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/servers/require"
)

func startClockTest(t *testing.T) *Process {
	t.Helper()
	require.Enabled(t, "redis")
	if err := faketime.Available(); err != nil {
		t.Skip(err)
	}
	r, err := Redis.Start(t.Context())
	require.Available(t, "redis", err)
	t.Cleanup(func() { _ = r.Stop() })
	return r
}

func TestSetClockExpiresKeys(t *testing.T) {
	r := startClockTest(t)
	if err := r.FakeClock(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := redisOK(t.Context(), r, "SET", "lock", "holder", "EX", "3600"); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		offset time.Duration
		exists string
	}{{time.Minute, "1"}, {2 * time.Hour, "0"}} {
		if err := r.SetClock(t.Context(), step.offset); err != nil {
			t.Fatal(err)
		}
		if n, err := redisCommand(t.Context(), r.Address(), "EXISTS", "lock"); err != nil || n != step.exists {
			t.Errorf("offset %s: EXISTS = %s, %v", step.offset, n, err)
		}
	}
}

func TestFakeClockNoticesServerThatIgnoresIt(t *testing.T) {
	r := startClockTest(t)
	r.now = func(context.Context, string) (time.Time, error) { return time.Now(), nil }
	if err := r.FakeClock(t.Context()); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("FakeClock: %v", err)
	}
	if err := r.SetClock(t.Context(), time.Hour); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("SetClock: %v", err)
	}
	if _, err := redisTime(t.Context(), r.Address()); err != nil {
		t.Errorf("the server is not running: %v", err)
	}
}
