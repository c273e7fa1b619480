package linearizability

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// c1 takes the lock of c0 after 500ms. The lock declares that clocks differ by at most 100ms.
func TestDeclaredClockSkew(t *testing.T) {
	const (
		ms      = int64(time.Millisecond)
		overlap = "renewed deadline; acquire c0 0-1; acquire c1 499-500; "
	)
	for _, c := range []struct {
		faults  string
		effect  fault.Effect
		amounts [2]int64 // by client
		want    verdict.Grade
	}{
		{"skew! c1 10-900", fault.ClockOffset, [2]int64{1: 100 * ms}, verdict.GradeViolation},
		{"skew! c1 10-900", fault.ClockOffset, [2]int64{1: 101 * ms}, verdict.GradeLimitation},
		{"skew! c0 10-20", fault.ClockOffset, [2]int64{-101 * ms}, verdict.GradeLimitation},
		{"skew! c1 501-900", fault.ClockOffset, [2]int64{1: 9000 * ms}, verdict.GradeViolation},
		// The errors of two clocks add up only if they are opposite, and at the same time.
		{"skew! c0 10-900; skew! c1 10-900", fault.ClockOffset, [2]int64{-60 * ms, 60 * ms}, verdict.GradeLimitation},
		{"skew! c0 10-900; skew! c1 10-900", fault.ClockOffset, [2]int64{60 * ms, 60 * ms}, verdict.GradeViolation},
		{"skew! c0 10-20; skew! c1 30-900", fault.ClockOffset, [2]int64{-60 * ms, 60 * ms}, verdict.GradeViolation},
		// Jumps and drift remain.
		{"skew! c1 10-10; skew! c1 20-20", fault.ClockJump, [2]int64{1: 60 * ms}, verdict.GradeLimitation},
		{"skew! c1 10-420", fault.ClockRate, [2]int64{1: 250_000}, verdict.GradeLimitation},
		{"skew! c1 110-900", fault.ClockRate, [2]int64{1: 250_000}, verdict.GradeViolation},
	} {
		p, h := probeHistory(overlap + c.faults)
		for i, e := range h {
			if e.Fault != nil {
				h[i].Fault = &fault.Fault{Effect: c.effect, Target: e.Client, Amount: c.amounts[e.Client]}
			}
		}
		for bound, want := range map[int64]verdict.Grade{0: verdict.GradeViolation, 100 * ms: c.want} {
			p.Contract.MaxClockSkew = history.Duration(bound)
			v := Check(t.Context(), p, h)
			if len(v.Symptoms) == 0 || v.Symptoms[0].Grade != want {
				t.Errorf("%s, %s by %v, with the bound %d: got %+v %s, want a %s", c.faults, c.effect, c.amounts, bound, v.Symptoms, v.Malformed, want)
			}
		}
	}
}
