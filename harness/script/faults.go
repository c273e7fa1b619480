package script

import (
	"slices"

	"github.com/lockproof/lockproof/fault"
)

// A Fault is one way to disturb the victim.
type Fault struct {
	// Name is part of the name of a probe, and Trigger of the ID of a finding.
	Name    string
	Trigger Trigger
	// Sites says where the fault begins, and what the world injects there.
	Sites []Site
}

// A Site selects places in scripts: each request of a step if Inject has a Moment, and otherwise its start.
type Site struct {
	// Inject has no Kind if the world has nothing to do. The Amount of a clock offset is in periods.
	Inject fault.Fault
	// Calls and Steps, if set, select steps by their kind of call and by name.
	Calls []CallKind
	Steps []string
	// Reactions are the variants of the probe. The default is Stays.
	Reactions []Reaction
	// EveryHold is set if the site is also in the holds that send the same requests as an earlier one. A library
	// may start its renewals and its loss signal separately for each way to get a lease.
	EveryHold bool
}

// AtRequest reports whether the fault is aimed at a request.
func (s Site) AtRequest() bool { return s.Inject.AtRequest() }

// Answers reports whether the world replies in place of the server, for which it must know the protocol.
func (s Site) Answers() bool { return s.Inject.Effect == fault.ErrorReply }

// NeedsConflict reports whether the fault fires only at requests that have an error for contention.
func (s Site) NeedsConflict() bool { return s.Inject.Effect.NeedsProtocol() }

// Selects reports whether the site is in a step.
func (s Site) Selects(step Step) bool {
	return (s.Calls == nil || slices.Contains(s.Calls, step.Call)) && (s.Steps == nil || slices.Contains(s.Steps, step.Name))
}

// Trigger says how a fault disturbs a call.
type Trigger string

// The triggers.
const (
	NoFault     Trigger = "no-fault"
	Late        Trigger = "late"
	Interrupted Trigger = "interrupted"
	Canceled    Trigger = "canceled"
	ClockSkew   Trigger = "clock"
	ServerDown  Trigger = "server"
	// Breach is a fault in which the server breaks its own guarantees.
	Breach Trigger = "server-contract"
)

// Reaction names a variant of a probe.
type Reaction string

// The reactions.
const (
	// Stays means that the contender still holds the lock when the fault ends.
	Stays Reaction = ""
	// Leaves means that the contender has come and gone by then. The victim acquires again before it
	// releases.
	Leaves Reaction = "leaves"
	// Overlaps means that the victim makes its next call while the request is in flight.
	Overlaps Reaction = "overlaps"
)

// Valid reports whether r is one of the reactions.
func (r Reaction) Valid() bool { return r == Stays || r == Leaves || r == Overlaps }

// The faults that other packages refer to.
const (
	VictimCrash  = "crash"
	CutIn        = "turn"
	DelayRequest = "delay-request"
	DelayReply   = "delay-reply"
	// ConflictReply is an error with which the server asks for a retry.
	ConflictReply = "conflict-reply"
	// SlowReply comes before the request times out. CutRequest is a partition that begins with the request.
	SlowReply   = "slow-reply"
	CutRequest  = "cut-request"
	ClockBehind = "clock-behind"
	// LongPartition is run in new processes, so that owner IDs that are not unique collide.
	LongPartition     = "long-partition"
	ServerClockAhead  = "server-clock-ahead"
	ServerLosesWrites = "server-loses-writes"
)

const holdShared = StepHold + sharedSuffix

// clockShift is the size of a client's clock fault, in periods. It exceeds any allowance for skew that is
// proportional to the lease, and any wait of a script.
const clockShift = 60

// faults lists all faults. Of two that show a bug alike, a report shows the earlier, so those with the
// shortest story come first.
func faults() []Fault {
	// A targeted kind begins when a request is sent, or has been applied; fault.Describe has its moments.
	sent := func(k fault.Effect) Site {
		return atRequest(k, fault.Sent)
	}
	applied := func(k fault.Effect) Site {
		return atRequest(k, fault.Applied)
	}
	client := func(k fault.Effect, amount int64, steps ...string) Site {
		return Site{Inject: fault.Fault{Effect: k, Amount: amount}, Steps: steps}
	}
	server := func(k fault.Effect, amount int64, steps ...string) Site {
		return Site{Inject: fault.Fault{Effect: k, Target: fault.Store, Amount: amount}, Steps: steps}
	}
	holding := func(k fault.Effect) Site {
		return client(k, 0, StepHold, holdShared).with(Stays, Leaves)
	}
	// A holder whose renewal has failed may acquire again before it releases.
	orLeaving := func(s Site) []Site { return []Site{s, s.in(Renewing).with(Leaves)} }
	calls := []CallKind{Acquiring, Releasing, Reentering, Downgrading}
	return []Fault{
		{DelayRequest, Late, []Site{sent(fault.DelayRequest).with(Stays, Leaves, Overlaps)}},
		{VictimCrash, Interrupted, []Site{
			applied(fault.Crash), client(fault.Crash, 0, StepHold, holdShared, StepWaiting),
		}},
		{"cancel-early", Canceled, []Site{applied(fault.DelayReply).in(calls...)}},
		{"cancel-reply", Canceled, []Site{applied(fault.DelayReply).in(calls...)}},
		{"cancel-request", Canceled, []Site{sent(fault.DelayRequest).in(calls...)}},
		{"cancel-unsent", Canceled, []Site{sent(fault.LoseRequest).in(calls...)}},
		{CutIn, Late, []Site{sent(fault.DelayRequest).with(Stays, Leaves)}},
		{DelayReply, Late, []Site{
			applied(fault.DelayReply).with(Stays, Leaves), applied(fault.DelayReply).in(Renewing).with(Overlaps),
		}},
		{"lose-request", Interrupted, orLeaving(sent(fault.LoseRequest))},
		{"lose-reply", Interrupted, []Site{applied(fault.LoseReply)}},
		{"reset-request", Interrupted, orLeaving(sent(fault.ResetRequest).inEveryHold())},
		{"reset-reply", Interrupted, []Site{applied(fault.ResetReply)}},
		{"error-reply", Interrupted, orLeaving(sent(fault.ErrorReply))},
		{ConflictReply, Interrupted, []Site{sent(fault.ConflictReply)}},
		// Even on one connection, the repeated renewal arrives after the release.
		{"retry-reply", Late, []Site{sent(fault.RetryReply).in(Renewing).with(Overlaps)}},
		{"partition", Interrupted, []Site{
			applied(fault.Partition), holding(fault.Partition).inEveryHold(), client(fault.Partition, 0, StepWaiting),
		}},
		{CutRequest, Interrupted, []Site{sent(fault.Partition).in(Renewing)}},
		{SlowReply, Late, []Site{applied(fault.DelayReply).in(Renewing)}},
		{"lose-push", Interrupted, []Site{client(fault.Partition, 0, StepWaiting)}},
		{LongPartition, Interrupted, []Site{client(fault.Partition, 0, StepHold)}},
		{"pause", Late, []Site{
			applied(fault.Pause), holding(fault.Pause), client(fault.Pause, 0, StepWaiting, "downgrade"),
		}},
		{"clock-ahead", ClockSkew, []Site{client(fault.ClockOffset, clockShift, StepAcquire, StepHold, StepWaiting)}},
		{ClockBehind, ClockSkew, []Site{client(fault.ClockOffset, -clockShift, StepAcquire, StepHold, StepWaiting)}},
		{"server-restart", ServerDown, []Site{server(fault.StoreRestart, 0, StepHold)}},
		{"server-outage", ServerDown, []Site{server(fault.StoreRestart, 0, StepHold, StepWaiting)}},
		{"server-failover", ServerDown, []Site{server(fault.StoreFailover, 0, StepHold)}},
		{ServerClockAhead, Breach, []Site{server(fault.StoreClock, 2, StepHold)}},
		{ServerLosesWrites, Breach, []Site{server(fault.LostWrite, 0, StepAcquire)}},
	}
}

func (s Site) with(reactions ...Reaction) Site {
	s.Reactions = reactions
	return s
}

func (s Site) inEveryHold() Site {
	s.EveryHold = true
	return s
}

func (s Site) in(calls ...CallKind) Site {
	s.Calls = calls
	return s
}

func atRequest(e fault.Effect, m fault.Moment) Site {
	if fault.Describe(e).OnMessage() {
		m = ""
	}
	return Site{Inject: fault.Fault{Effect: e, Trigger: fault.Trigger{Moment: m}}}
}
