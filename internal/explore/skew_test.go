package explore_test

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The deadline of this lock follows the wall clock, so a holder whose clock is behind trusts its lease for too long.
func TestDeclaredClockSkewIsTested(t *testing.T) {
	for bound, want := range map[time.Duration]verdict.Status{
		0:                verdict.Violation,
		time.Millisecond: verdict.OK,
		5 * time.Second:  verdict.Violation, // it declares more than it withstands
	} {
		subject := toy{renews: true, wallClock: true}.subject()
		subject.Contract.MaxClockSkew = history.Duration(bound)
		s := run(t, subject, watchable, only("hold/0/clock-"))
		wantVerdict(t, s, want)
		beyond := false
		for _, r := range s.Probes {
			if r.Scenario.Probe.BeyondBound {
				beyond = beyond || r.Outcome.Status == executor.ProbeLimitation
			}
		}
		if beyond != (bound > 0) {
			t.Errorf("with the bound %s, a larger skew showed a limitation: %t", bound, beyond)
		}
	}
}
