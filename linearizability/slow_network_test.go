package linearizability

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// After an outage, c1 waits behind c0, which gives up. The ttl is 1s, and the stated bound 4s. The lock declares
// 3.3s of waits and 23 round trips, so with round trips of 270ms it may take 9.51s.
func TestProgressAllowsForDeclaredRoundTrips(t *testing.T) {
	const (
		ms      = time.Millisecond
		waiters = "renewed; LivenessTTLs=4 End=13510; cut! c0 0-2000; acquire c0 2001-4650 info; "
		late    = waiters + "acquire c1 2000-7400"
		stuck   = waiters + "acquire c1 2000-"
	)
	for _, c := range []struct {
		name, history string
		roundTrip     time.Duration
		declares      bool
		want          verdict.Status
	}{
		{"late on a slow network", late, 270 * ms, true, verdict.OK},
		{"just in time", waiters + "acquire c1 2000-11510", 270 * ms, true, verdict.OK},
		{"just too late", waiters + "acquire c1 2000-11511", 270 * ms, true, verdict.Violation},
		{"stuck on a slow network", stuck, 270 * ms, true, verdict.Violation},
		{"late on a fast network", waiters + "acquire c1 2000-6001", 30 * ms, true, verdict.Violation},
		{"late without a declaration", waiters + "acquire c1 2000-6001", 270 * ms, false, verdict.Violation},
	} {
		p, h := randomHistory(c.history)
		p.HealAt, p.RoundTrips = 2000*ms, slices.Repeat([]time.Duration{c.roundTrip}, 2)
		p.Disturbed = []history.Interval{{Client: history.AllClients, To: p.HealAt}}
		if c.declares {
			p.Oracle = oracle.Guarantees{HandOff: 300 * ms, DeadWaiters: 2000 * ms, WaitRoundTrips: 11, HandOffRoundTrips: 12}.Encode()
		}
		v := Check(t.Context(), p, h)
		if got, _ := v.Property(verdict.Progress); got.Verdict != c.want || v.Malformed != "" {
			t.Errorf("%s: progress is %s, want %s: %s%s", c.name, got.Verdict, c.want, got.Detail, v.Malformed)
		}
	}
}
