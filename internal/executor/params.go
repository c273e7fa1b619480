package executor

// This file builds the history.Params of a run. These parameters tell the checker what the lock has
// promised. They also say when a fault, the host or the simulated network was to blame for a delay
// or a lost lease. Driver.Record calls the functions of this file.

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/sim"
)

// liveNoticeSlack is how long after the end of a lease the lock may take to tell the holder, in a
// live run on an idle host. For a busy host, the checker adds the timer delays that were measured
// during the run.
const liveNoticeSlack = 500 * time.Millisecond

// params returns the checker's parameters, as far as they follow from the scenario and the subject.
// The end argument is the length of the history.
func (d *Driver) params(end time.Duration) history.Params {
	s := d.scenario
	promises := d.calls.Promises()
	// Every run of a subject must have the same properties, even a run in which no guarantee is left.
	var guarantees json.RawMessage
	if d.subject.Guarantees != nil {
		guarantees = s.Guarantees(d.subject).Encode()
	}
	var ttls []time.Duration
	for _, l := range s.Leases {
		ttls = append(ttls, l.TTL.D())
	}
	return history.Params{
		Kind:             s.Kind,
		TTL:              s.TTL.D(),
		TTLs:             ttls,
		MaxClockDriftPPM: s.MaxClockDriftPPM,
		End:              end,
		// s.LivenessTTLs is the length, in ttls, of the last part of a random run, which has no
		// faults. The field below is how long the checker lets a lock go without a grant in that
		// part. It is two ttls shorter, because the checker can report a missed limit only if the
		// history goes on beyond that limit.
		LivenessTTLs: s.LivenessTTLs - 2,
		PollEvery:    s.PollEvery.D(),
		NoticeSlack:  time.Millisecond, // allowForHost raises it for a live run
		Contract:     d.subject.ContractFor(promises),
		Promises:     promises,
		Oracle:       guarantees,
		Clients:      s.Clients,
	}
}

// LivenessPhase returns for how long a random run must go on after its last fault. On a slow simulated
// network that is longer than the scenario says, because the checker's limit is longer too, and a stuck
// lock can be convicted only once that limit has passed.
func (d *Driver) LivenessPhase() time.Duration {
	r := Result{Scenario: d.scenario, Params: d.params(0)}
	if d.simulated() {
		r.allowForVariant()
	}
	return d.scenario.Length() - d.scenario.HealAt() + r.Guarantees().SlowNetwork(&r.Params)
}

// Guarantees returns the test oracle in r.Params. It is zero unless r is a run of the reference lock.
func (r *Result) Guarantees() oracle.Guarantees {
	g, _ := oracle.Decode(r.Params.Oracle) // the checker reports an error as a malformed history
	return g
}

// allowForFaults adds to r.Params what the faults of the run did. It says when the last fault
// ended, when clients were paused, and when the store lost writes or refused requests. It also says
// whether the store broke its own guarantees.
func (r *Result) allowForFaults() {
	// After a client's machine wakes from a suspend, its timers may be late by up to this duration.
	// The client counts as paused for that time too.
	const lateAfterSuspend = 250 * time.Millisecond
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

// allowForHost adds to r.Params the stalls and the timer delays of the host on which a live run
// took place. origin is the true time at which the history begins. In r.Params, the
// times of the stalls count from that moment.
func (r *Result) allowForHost(facts world.Facts, origin time.Duration) {
	p := &r.Params
	for _, s := range facts.Stalls {
		if s.To > origin {
			p.Stalls = append(p.Stalls, history.Stall{From: max(0, s.From-origin), To: s.To - origin})
		}
	}
	p.Lateness = facts.Lateness
	p.NoticeSlack = liveNoticeSlack
}

// allowForVariant extends the time limits in r.Params by the delays of the simulated store, network
// and scheduler. The run's scenario.Variant sets those delays.
func (r *Result) allowForVariant() {
	p := &r.Params
	s := r.Scenario
	v := r.Scenario.World
	promised := r.Guarantees()
	if promised.HandOff > 0 {
		// HandOff limits how long a waiter may take to get a free lock. A waiter may learn
		// of a release through a watch, which is a request that waits for a change. WatchLag can
		// delay that twice. First, the watch may return a record that is out of date by WatchLag.
		// Second, the reply to a watch may arrive late by WatchLag.
		promised.HandOff += 2 * v.WatchLag.D()
		p.Oracle = promised.Encode()
	}
	if v.PreemptEvery > 0 {
		// In this variant, the simulator sometimes suspends a goroutine for up to sim.MaxPreempt.
		// That may happen several times to the goroutine that tells a holder of a lost lease. So
		// allow the lock the time of four such delays.
		p.NoticeSlack += 4 * sim.MaxPreempt
	}

	// The rest of the function tells the checker how long round trips to the store take, and when
	// the store was out of reach. The checker needs that for promises about round trips, such as how
	// many of them a try may take. Skip it for a lock that makes no such promise, and for a probe.
	countsTrips := max(promised.WaitRoundTrips, promised.TryRoundTrips, promised.HandOffRoundTrips) > 0
	if s.Kind.IsProbe() || promised.MaxRoundTrip == 0 && !countsTrips {
		return
	}
	for i := range s.Clients {
		p.RoundTrips = append(p.RoundTrips, sim.MaxRoundTrip+v.Client(i).Distance.D()+v.ServiceTime.D())
	}
	p.Reconnect = time.Duration(v.Handshake) * slices.Max(p.RoundTrips)
	p.Outages = r.faultIntervals(p.Reconnect + s.Backlog())
}

// setDisturbed sets r.Params.Disturbed to the intervals in which a fault or a long stall may have
// kept a client from the store. The interval of a fault includes the time that the client needs to
// recover: a request may have to time out, and the client may wait before it tries again. The
// argument external says whether the subject is external (world.External).
func (r *Result) setDisturbed(external bool) {
	p := &r.Params
	s := r.Scenario
	p.Disturbed = r.faultIntervals(s.RequestTimeout.D() + 2*s.PollEvery.D())
	if external {
		p.Disturbed = untilConnected(p, r.History)
	}
	// A stall that is long enough to make requests time out disturbs every client.
	for _, stall := range p.Stalls {
		if stall.To-stall.From >= s.RequestTimeout.D() {
			p.Disturbed = append(p.Disturbed, history.Interval{Client: history.AllClients, From: stall.From, To: stall.To})
		}
	}
	if len(p.Disturbed) == 0 {
		// No client was disturbed. An empty list would not say so: the checker takes it to mean that
		// nothing is known, and then treats all clients as disturbed until one ttl after p.HealAt. So
		// pass a list with one interval of length zero.
		p.Disturbed = []history.Interval{{Client: history.AllClients}}
	}
	slices.SortStableFunc(p.Disturbed, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
}

// faultIntervals returns an interval for each fault that may have affected requests. The interval
// is the time in which the fault was active, with the given extension added to its end. An offset
// or a jump of a client's clock is left out, and so is a fault of the store's clock. A change of a
// clock's rate is left out if it is within the drift that the lock must tolerate.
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
			// A message that was sent just before the fault ended is still delayed.
			i.To += time.Duration(f.Amount)
		}
		all = append(all, i)
	}
	return all
}

// intervalOf returns an interval with the given start and end. The interval applies to the client
// that f hits, or to all clients if f is a fault of the store.
func intervalOf(f fault.Fault, from, to time.Duration) history.Interval {
	if f.Target == fault.Store {
		return history.Interval{Client: history.AllClients, From: from, To: to}
	}
	return history.Interval{Client: f.Target, From: from, To: to}
}

// untilConnected returns the intervals in which the clients of an external subject count as
// disturbed. Such a subject has its own timeouts and backoff, so the executor cannot know how long
// a client needs to connect. So each interval of p.Disturbed is extended until the client has
// reached the store. A client also counts as disturbed while it connects at the start of the run,
// after a crash, and after a call of its Close method.
func untilConnected(p *history.Params, h history.Events) []history.Interval {
	// causes lists the intervals after which a client may have to connect. The first is the start of
	// the run, for all clients. The loop below adds each crash and each call of Close.
	causes := append([]history.Interval{{Client: -1}}, p.Disturbed...)
	// responses has, for each client, the times at which it is known to have reached the store.
	responses := make([][]time.Duration, p.Clients)
	for _, e := range h {
		switch at := time.Duration(e.At); e.Op {
		case history.OpCrash, history.OpClose:
			causes = append(causes, history.Interval{Client: e.Client, From: at, To: at})
		case history.OpAcquire, history.OpRenew:
			// A client has reached the store if it is granted the lock, renews a lease, or is told
			// that the lock is held. An acquire that timed out does not count, even if it reports the
			// lock as held, because it may have returned without a recent reply from the store.
			if e.Phase == history.OK || e.Held && !e.TimedOut {
				responses[e.Client] = append(responses[e.Client], at)
			}
		}
	}

	// Extend each interval in causes, separately for each client that it affects. The interval then
	// lasts until that client next reaches the store, or else until the end of the run.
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

// dropUncheckable removes from r.Params the guarantees that even a correct lock could break in this
// run.
func (r *Result) dropUncheckable() {
	p := r.Guarantees()
	s := r.Scenario
	promised := p
	late := s.World != nil && (s.World.WatchLag > 0 || s.World.PreemptEvery > 0)
	// FairAfter promises that a waiter is not overtaken by an acquire that began much later. That
	// cannot hold if watches or goroutines are delayed. For example, c0 waits, and learns late that
	// the lock has been released. Meanwhile c1, which came later, takes the lock. A lock with
	// StrictOrder promises to keep c0's place even then, so it is still checked.
	if p.FairAfter > 0 && late && !p.StrictOrder {
		p.FairAfter = 0
	}
	// Recovery promises that overlaps end soon after the store's data was damaged. Uncovered returns
	// the faults under which even a correct lock may have overlaps. Some of those faults, such as a
	// stale read, do not damage the data. With one of them in the plan, an overlap may come at any
	// time.
	if p.Recovery > 0 && slices.ContainsFunc(s.Plan.Uncovered(s.MaxClockDriftPPM), outsideRecovery) {
		p.Recovery = 0
	}
	// To a client with a wrong wall clock a live holder may seem dead, so any try may stay to watch it.
	wrongClock := p.TryWatch > 0 && slices.ContainsFunc(r.Firings, func(x sim.Firing) bool {
		return x.Fault.Effect == fault.ClockOffset || x.Fault.Effect == fault.ClockJump
	})
	if wrongClock {
		p.TryRoundTrips = 0
	}
	if p != promised {
		r.Params.Oracle = p.Encode()
	}
}

// outsideRecovery reports whether oracle.Guarantees.Recovery says nothing about the
// fault f. That guarantee limits how long holders may overlap after the store has lost a write, or
// after someone other than a client has changed the lock's record.
func outsideRecovery(f fault.Fault) bool {
	covered := []fault.Effect{fault.LostWrite, fault.ForeignRecord, fault.RemoveRecord, fault.RestoreRecord}
	return !slices.Contains(covered, f.Effect)
}
