package lock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestConfigValidation(t *testing.T) {
	const year = 366 * 24 * time.Hour
	for _, c := range []struct {
		cfg  lock.Config
		want string
	}{
		{lock.Config{TTL: -time.Second}, "lock: TTL -1s must be whole milliseconds, more than 0 and at most 8784h0m0s"},
		{lock.Config{TTL: 1500 * time.Microsecond}, "lock: TTL 1.5ms must be whole milliseconds, more than 0 and at most 8784h0m0s"},
		{lock.Config{TTL: 10_000 * time.Hour}, "lock: TTL 10000h0m0s must be whole milliseconds, more than 0 and at most 8784h0m0s"},
		{lock.Config{FirstToken: 1<<62 + 1}, "lock: FirstToken 4611686018427387905 must be at most 2^62"},
		{lock.Config{RenewEvery: -1}, "lock: RenewEvery -1ns, PollEvery 3s and RequestTimeout 15s must not be negative"},
		{lock.Config{PollEvery: -1}, "lock: RenewEvery 10s, PollEvery -1ns and RequestTimeout 15s must not be negative"},
		{lock.Config{RequestTimeout: -1}, "lock: RenewEvery 10s, PollEvery 3s and RequestTimeout -1ns must not be negative"},
		{lock.Config{RenewEvery: 11 * time.Second}, "lock: RenewEvery 11s must be at most a third of TTL 30s"},
		{lock.Config{RequestTimeout: 31 * time.Second}, "lock: RequestTimeout 31s must not exceed TTL 30s"},
		{lock.Config{MaxClockDriftPPM: -1}, "lock: MaxClockDriftPPM -1 must be between 0 and 500000"},
		{lock.Config{MaxClockDriftPPM: 500_001}, "lock: MaxClockDriftPPM 500001 must be between 0 and 500000"},
		{lock.Config{MaxClockSkew: -1}, "lock: MaxClockSkew -1ns must be between 0 and 8784h0m0s"},
	} {
		if _, err := lock.New(memory.New(), c.cfg); fmtErr(err) != c.want {
			t.Errorf("got  %v\nwant %s", err, c.want)
		}
	}
	for _, cfg := range []lock.Config{{}, {TTL: time.Millisecond}, {TTL: year}, {MaxClockDriftPPM: 500_000}} {
		if _, err := lock.New(memory.New(), cfg); err != nil {
			t.Errorf("%+v: %v", cfg, err)
		}
	}
	if _, err := lock.New(nil, lock.Config{}); err == nil {
		t.Error("no store")
	}
}

func TestConfigDefaultOwnersDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		seen := map[string]bool{}
		for i := range 3 {
			c := newClient(t, newStore(mem), lock.Config{TTL: ttl})
			name := fmt.Sprint("k", i)
			mustAcquire(t, c, name)
			info, err := c.Inspect(t.Context(), name)
			if err != nil {
				t.Fatal(err)
			}
			if owner := info.Holders[0].Owner; owner == "" || seen[owner] {
				t.Errorf("owner %q", owner)
			} else {
				seen[owner] = true
			}
		}
	})
}

func TestOptionsValidation(t *testing.T) {
	for want, options := range map[string][]lock.Option{
		`mode "update"`:                   {lock.WithMode("update")},
		"need exclusive mode":             {shared(), lock.WithData(nil)},
		"WithDeleteOnRelease need":        {shared(), lock.WithDeleteOnRelease()},
		"WithWarning needs":               {lock.WithWarning(time.Second, nil)},
		"combined with WithManualRenewal": {lock.WithHealthCheck(func(context.Context) error { return nil }), lock.WithManualRenewal()},
	} {
		a := newTestClient(t, memory.New(), "a")
		if _, err := a.Acquire(t.Context(), "k", options...); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
		wantCalls(t, a.store, want)
	}
}
