package harness

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/sim"
)

// disturbed sets p.Disturbed to the times in which faults of a simulated run may have kept a
// client from the store. It includes their aftermath: a late message, a request that times
// out, the pause before the next one.
func (r *run) disturbed(p *linearizability.Params, strikes []sim.Strike) {
	s := r.scenario
	after := s.RequestTimeout.D() + 2*s.PollEvery.D()
	add := func(f fault.Fault, from, to time.Duration) {
		i := linearizability.Interval{Client: f.Target, From: from, To: min(to, p.HealAt) + after}
		if f.Target == fault.Store {
			i.Client, i.To = -1, i.To+r.recovery()
		}
		if f.Kind == fault.Latency || f.Kind == fault.Jitter {
			i.To += time.Duration(f.Amount)
		}
		p.Disturbed = append(p.Disturbed, i)
	}
	for _, f := range s.Plan {
		switch k := fault.Describe(f.Kind); {
		case f.Kind == fault.ClockOffset || f.Kind == fault.ClockJump:
		case f.Kind == fault.ClockRate && max(f.Amount, -f.Amount) <= s.MaxClockDriftPPM:
		case len(k.Moments) == 0:
			add(f, f.Start, f.End())
		}
	}
	for _, x := range strikes {
		add(x.Fault, x.At, x.Until)
	}
	slices.SortStableFunc(p.Disturbed, func(a, b linearizability.Interval) int { return int(a.From - b.From) })
}
