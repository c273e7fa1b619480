package executor

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// liveNoticeSlack is how late a loss may be reported on an idle host. Timer lateness measured during
// the run extends it.
const liveNoticeSlack = 500 * time.Millisecond

// params returns the settings of the run that the checkers need.
func (d *Driver) params(end time.Duration) history.Params {
	s, promises := d.scenario, d.calls.Promises()
	return history.Params{
		TTL: s.TTL.D(), MaxClockDriftPPM: s.MaxClockDriftPPM, End: end, LivenessTTLs: s.LivenessTTLs - 2, PollEvery: s.PollEvery.D(),
		NoticeSlack: time.Millisecond, Contract: d.subject.ContractFor(promises), Promises: promises, Clients: s.Clients,
	}
}

// allowForFaults states in r.Params when faults paused a client, or made the store break its contract.
func (r *Result) allowForFaults() {
	const lateAfterSuspend = 250 * time.Millisecond // how late timers may then be
	p := &r.Params
	for _, x := range r.Firings {
		p.HealAt = max(p.HealAt, x.Until)
		p.StoreContractBroken = p.StoreContractBroken || x.Fault.Impact() == fault.BreaksContract
		switch x.Fault.Effect {
		case fault.Pause:
			p.Paused = append(p.Paused, history.Interval{Client: x.Fault.Target, From: x.At, To: x.Until})
		case fault.Suspend:
			p.Paused = append(p.Paused, history.Interval{Client: x.Fault.Target, From: x.At, To: x.Until + lateAfterSuspend})
		case fault.LostWrite:
			p.LostWrites = append(p.LostWrites, x.Until)
		case fault.Refuse:
			p.Denials = append(p.Denials, intervalOf(x.Fault, x.At, x.Until))
		}
	}
}

// allowForHost states in r.Params how late the host has run its processes since a time.
func (r *Result) allowForHost(facts world.Facts, since time.Duration) {
	p := &r.Params
	for _, s := range facts.Stalls {
		if s.To > since {
			p.Stalls = append(p.Stalls, history.Stall{From: max(0, s.From-since), To: s.To - since})
		}
	}
	p.Lateness, p.NoticeSlack = facts.Lateness, liveNoticeSlack
}

// allowForVariant extends the limits in r.Params by the delays of the simulated world. If a promise depends on what
// its network and store did to each client of a random run, it states that too.
func (r *Result) allowForVariant() {
	p, s, v := &r.Params, r.Scenario, r.Scenario.World
	if p.Promises.HandOff > 0 {
		p.Promises.HandOff += 2 * v.WatchLag.D() // a late response with a stale record
	}
	if v.PreemptEvery > 0 {
		p.NoticeSlack += 4 * sim.MaxPreempt
	}
	promised := &p.Promises
	countsTrips := max(promised.WaitRoundTrips, promised.TryRoundTrips, promised.HandOffRoundTrips) > 0
	if s.Probe != nil || promised.MaxRoundTrip == 0 && !countsTrips {
		return
	}
	for i := range s.Clients {
		p.RoundTrips = append(p.RoundTrips, sim.MaxRoundTrip+v.Client(i).Distance.D()+v.ServiceTime.D())
	}
	p.Reconnect = time.Duration(v.Handshake) * slices.Max(p.RoundTrips)
	p.Outages = r.faultIntervals(p.Reconnect + s.Backlog())
}

// setDisturbed sets r.Params.Disturbed to the intervals in which faults may have kept a client from the
// store, including the time to recover: a late message, a timeout, the backoff before a retry.
func (r *Result) setDisturbed(external bool) {
	p, s := &r.Params, r.Scenario
	p.Disturbed = r.faultIntervals(s.RequestTimeout.D() + 2*s.PollEvery.D())
	if external {
		p.Disturbed = untilConnected(p, r.History)
	}
	for _, stall := range p.Stalls {
		if stall.To-stall.From >= s.RequestTimeout.D() {
			p.Disturbed = append(p.Disturbed, history.Interval{Client: history.AllClients, From: stall.From, To: stall.To})
		}
	}
	if len(p.Disturbed) == 0 {
		// An empty list would mean that all clients were disturbed until HealAt.
		p.Disturbed = []history.Interval{{Client: history.AllClients}}
	}
	slices.SortStableFunc(p.Disturbed, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
}

// faultIntervals returns when faults affected requests, each extended by a time. Faults of clocks do not, unless a
// rate exceeds the drift that the lock tolerates.
func (r *Result) faultIntervals(extension time.Duration) (all []history.Interval) {
	for _, x := range r.Firings {
		f := x.Fault
		i := intervalOf(f, x.At, x.Until+extension)
		switch f.Effect {
		case fault.ClockOffset, fault.ClockJump, fault.StoreClock:
			continue
		case fault.ClockRate:
			if max(f.Amount, -f.Amount) <= r.Scenario.MaxClockDriftPPM {
				continue
			}
		case fault.Latency, fault.Jitter:
			i.To += time.Duration(f.Amount)
		}
		all = append(all, i)
	}
	return all
}

// intervalOf returns an interval of the clients that f affects.
func intervalOf(f fault.Fault, from, to time.Duration) history.Interval {
	if f.Target == fault.Store {
		return history.Interval{Client: history.AllClients, From: from, To: to}
	}
	return history.Interval{Client: f.Target, From: from, To: to}
}

// untilConnected returns p.Disturbed for a library that makes its own connections. Such a library has
// its own timeouts and backoff, so after each start and each fault a client counts as disturbed until
// a grant, refusal or renewal shows that it reaches the store.
func untilConnected(p *history.Params, h history.Events) []history.Interval {
	causes := append([]history.Interval{{Client: -1}}, p.Disturbed...)
	responses := make([][]time.Duration, p.Clients)
	for _, e := range h {
		switch at := time.Duration(e.At); e.Op {
		case history.OpCrash, history.OpClose:
			causes = append(causes, history.Interval{Client: e.Client, From: at, To: at})
		case history.OpAcquire, history.OpRenew:
			if e.Phase == history.OK || e.Held && !e.TimedOut {
				responses[e.Client] = append(responses[e.Client], at)
			}
		}
	}
	var all []history.Interval
	for _, cause := range causes {
		for client, times := range responses {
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

// dropUncheckable removes the promises that cannot be checked in this run from r.Params, and notes why.
func (r *Result) dropUncheckable() {
	p, s := &r.Params.Promises, r.Scenario
	r.Unchecked = map[string]string{}
	late := s.World != nil && (s.World.WatchLag > 0 || s.World.PreemptEvery > 0)
	if p.FairAfter > 0 && late && !p.StrictOrder {
		p.FairAfter = 0
		r.Unchecked[verdict.Fairness] = "in this world a waiter may learn late of a free lock"
	}
	if p.Recovery > 0 && slices.ContainsFunc(s.Plan.Uncovered(s.MaxClockDriftPPM), outsideRecovery) {
		p.Recovery = 0
		r.Unchecked[verdict.Recovery] = "stale reads or faulty clocks may cause an overlap at any time"
	}
}

// outsideRecovery reports whether f is not one of the faults that history.Promises.Recovery covers.
func outsideRecovery(f fault.Fault) bool {
	return !slices.Contains([]fault.Effect{fault.LostWrite, fault.ForeignRecord, fault.RemoveRecord, fault.RestoreRecord}, f.Effect)
}
