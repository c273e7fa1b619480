//go:build !lite

package servers

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/testbed/require"
)

func startClockTest(t *testing.T) *Redis {
	t.Helper()
	require.Enabled(t, "redis")
	if _, err := faketime.Library(); err != nil || RedisURL() != "" {
		t.Skip("needs libfaketime and a Redis of its own: ", err)
	}
	r, err := StartRedis(t.Context())
	require.Available(t, "redis", err)
	t.Cleanup(func() { _ = r.Stop() })
	return r
}

func TestSetClockExpiresKeys(t *testing.T) {
	r := startClockTest(t)
	if err := r.Local().FakeClock(t.Context()); err != nil {
		t.Fatal(err)
	}
	client, err := r.Connect("", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Set(t.Context(), "lock", "holder", time.Hour).Err(); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		offset time.Duration
		exists int64
	}{{time.Minute, 1}, {2 * time.Hour, 0}} {
		if err := r.Local().SetClock(t.Context(), step.offset); err != nil {
			t.Fatal(err)
		}
		if n, err := client.Exists(t.Context(), "lock").Result(); err != nil || n != step.exists {
			t.Errorf("offset %s: EXISTS = %d, %v", step.offset, n, err)
		}
	}
}

func TestFakeClockNoticesServerThatIgnoresIt(t *testing.T) {
	r := startClockTest(t)
	r.local.now = func(context.Context, string) (time.Time, error) { return time.Now(), nil }
	if err := r.Local().FakeClock(t.Context()); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("FakeClock: %v", err)
	}
	if err := r.Local().SetClock(t.Context(), time.Hour); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("SetClock: %v", err)
	}
	if _, err := redisTime(t.Context(), r.Address()); err != nil {
		t.Errorf("the server is not running: %v", err)
	}
}
