package harness

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
)

// disturbed sets p.Disturbed to the times in which faults may have kept a
// client from the store. It includes their aftermath: a late message, a request that times
// out, the pause before the next one. The faults are those of plan, at their planned times, and strikes.
func (r *run) disturbed(p *history.Params, plan fault.Plan, strikes []sim.Firing) {
	s := r.scenario
	after := s.RequestTimeout.D() + 2*s.PollEvery.D()
	add := func(f fault.Fault, from, to time.Duration) {
		if f.Kind == fault.ClockOffset || f.Kind == fault.ClockJump || f.Kind == fault.ClockRate && max(f.Amount, -f.Amount) <= s.MaxClockDriftPPM {
			return
		}
		i := history.Interval{Client: f.Target, From: from, To: max(from, min(to, p.HealAt)+after)}
		if f.Target == fault.Store {
			i.Client, i.To = -1, i.To+r.recovery()
		}
		if f.Kind == fault.Latency || f.Kind == fault.Jitter {
			i.To += time.Duration(f.Amount)
		}
		p.Disturbed = append(p.Disturbed, i)
	}
	for _, f := range plan {
		if len(fault.Describe(f.Kind).Moments) == 0 {
			add(f, f.Start, f.End())
		}
	}
	for _, x := range strikes {
		add(x.Fault, x.At, x.Until)
	}
	if r.external() {
		p.Disturbed = untilConnected(p, r.rec.history)
	}
	for _, stall := range p.Stalls {
		if stall.To-stall.From >= s.RequestTimeout.D() {
			p.Disturbed = append(p.Disturbed, history.Interval{Client: -1, From: stall.From, To: stall.To})
		}
	}
	if len(p.Disturbed) == 0 {
		// An empty list would mean that all clients were disturbed until HealAt.
		p.Disturbed = []history.Interval{{Client: -1}}
	}
	slices.SortStableFunc(p.Disturbed, func(a, b history.Interval) int { return int(a.From - b.From) })
}

// untilConnected returns p.Disturbed for a library that makes its own connections. It has its own
// timeouts and backoff, so after each start and each fault a client counts as disturbed until its
// next grant, refusal or renewal shows that it reaches the store.
func untilConnected(p *history.Params, h history.Events) []history.Interval {
	causes := append([]history.Interval{{Client: -1}}, p.Disturbed...)
	answers := make([][]time.Duration, p.Clients)
	for _, e := range h {
		switch at := time.Duration(e.At); e.Op {
		case history.OpCrash, history.OpClose:
			causes = append(causes, history.Interval{Client: e.Client, From: at, To: at})
		case history.OpAcquire, history.OpRenew:
			if e.Phase == history.OK || e.Held && !e.Limit {
				answers[e.Client] = append(answers[e.Client], at)
			}
		}
	}
	var all []history.Interval
	for _, cause := range causes {
		for client, times := range answers {
			if cause.Client >= 0 && cause.Client != client {
				continue
			}
			to := max(cause.To, p.End)
			if next, _ := slices.BinarySearch(times, cause.To); next < len(times) {
				to = times[next]
			}
			all = append(all, history.Interval{Client: client, From: cause.From, To: to})
		}
	}
	return all
}
