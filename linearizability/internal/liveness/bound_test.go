package liveness

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// The exact numbers matter: a bound that is too large would hide every stall.
func TestStatedBound(t *testing.T) {
	for _, test := range []struct {
		name string
		p    history.Params
		want time.Duration
	}{
		{"no ttl", history.Params{LivenessTTLs: 5, RoundTrip: time.Second}, 0},
		{"no bound given", history.Params{TTL: 10 * time.Second}, 0},
		{"leases", history.Params{TTL: 10 * time.Second, LivenessTTLs: 4, RoundTrip: time.Second}, 40 * time.Second},
		{"failover: ttl x (1 + 2 drift) + two round trips + one poll",
			history.Params{TTL: 10 * time.Second, MaxClockDriftPPM: 10_000, RoundTrip: 30 * time.Millisecond, PollEvery: time.Second},
			10*time.Second + 200*time.Millisecond + 60*time.Millisecond + time.Second},
	} {
		if got := statedBound(&timeline.Timeline{Params: test.p}); got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}
