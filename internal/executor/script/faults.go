package script

// This file says which faults are injected in each step of a script, and with which reactions. The
// victim is the client that a fault hits, and the contender competes with the victim for the lock.

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// A Reaction is what the clients do while a fault lasts. The same fault shows different bugs
// depending on who holds the lock when the fault ends.
type Reaction string

// The reactions.
const (
	// Stays is the default: the contender acquires the lock, and still holds it when the fault
	// ends.
	Stays Reaction = ""
	// Leaves means that the contender acquires and releases the lock before the fault ends. After
	// the fault, the victim tries the free lock before it releases its stale lease.
	Leaves Reaction = "leaves"
	// CutsIn means that the contender tries the lock once, while the victim's request is in flight.
	// If the try succeeds, the contender keeps the lock until after the fault.
	CutsIn Reaction = "cuts-in"
	// CutsInAndLeaves is like CutsIn, but the contender releases the lock before the fault ends.
	CutsInAndLeaves Reaction = "cuts-in-and-leaves"
	// Tries means that the contender tries the lock much more often than a waiter would poll. That
	// reveals even a short overlap with the victim's lease.
	Tries Reaction = "tries"
	// Releases means that the contender releases the lock for which the victim waits.
	Releases Reaction = "releases"
	// Overlaps means that the victim makes its next call while the fault is still delaying a
	// request or a reply of the previous call.
	Overlaps Reaction = "overlaps"
	// Retries means that the victim tries the lock again after its call has failed. If the failed
	// call has left a record in the store, the try comes before that record expires.
	Retries Reaction = "retries"
	// Cancels means that the victim cancels its call. The fault ends when the call returns, or when
	// the call's request should have timed out, whichever comes first.
	Cancels Reaction = "cancels"
	// CancelsEarly is like Cancels, but the fault ends before the request times out.
	CancelsEarly Reaction = "cancels-early"
	// Brief means that the clients only wait, and the fault ends before a request times out.
	Brief Reaction = "brief"
	// Long means that the clients only wait until the victim's lease has expired. Only then does
	// the contender begin to acquire the lock.
	Long Reaction = "long"
)

// Valid reports whether r is one of the reactions.
func (r Reaction) Valid() bool {
	return slices.Contains([]Reaction{
		Stays, Leaves, CutsIn, CutsInAndLeaves, Tries, Releases, Overlaps, Retries, Cancels, CancelsEarly, Brief, Long,
	}, r)
}

// ContenderLeaves reports whether the contender releases the lock before the fault ends.
func (r Reaction) ContenderLeaves() bool { return r == Leaves || r == CutsInAndLeaves }

// These tables say where each kind of fault (fault.Effect) is probed, and with which reactions.
// They list only the exceptions, so an effect that is added to package fault is probed without a
// change here. By default, an effect is probed with the reaction Stays:
//
//   - An effect that can fire at a request is probed at each request.
//   - An effect that can fire at any time is probed at the start of StepAcquire, StepHold and
//     StepWaiting.
var (
	// unprobed has the effects that no probe of a library injects.
	unprobed = []fault.Effect{
		// These are milder or combined forms of effects that are probed. Random runs inject them.
		fault.ClockRate, fault.ClockJump, fault.Latency, fault.Jitter, fault.PartitionRequests, fault.PartitionReplies,
		fault.Hold, fault.PacketLoss, fault.Disconnect, fault.StoreDown,
		// A library need not withstand these, unless it promises to.
		fault.ClockStop, fault.ClockBack, fault.Suspend, fault.DuplicateRequest, fault.Refuse,
		fault.StaleRead, fault.ForeignRecord, fault.RemoveRecord, fault.RestoreRecord,
		// These apply only to the processes of an application.
		fault.Terminate, fault.KillMain,
	}

	// inRenewals has the reactions with which an effect is probed at the requests of a renewal. An
	// effect without an entry gets only Stays.
	inRenewals = map[fault.Effect][]Reaction{
		fault.DelayRequest: {Stays, Leaves, Overlaps, CutsIn, CutsInAndLeaves},
		fault.DelayReply:   {Stays, Leaves, Overlaps, Brief},
		fault.LoseRequest:  {Stays, Leaves},
		fault.ResetRequest: {Stays, Leaves},
		fault.ErrorReply:   {Stays, Leaves},
		// RetryReply makes the library send its renewal again. With Overlaps, the victim releases
		// the lock meanwhile, so the repeated renewal can arrive after the release. That is
		// possible even if the library sends both on one connection.
		fault.RetryReply: {Stays, Overlaps},
		fault.Partition:  {Stays, Tries},
	}
	// inCalls is like inRenewals, for the requests of all other calls. An empty list means that the
	// effect is not probed there.
	inCalls = map[fault.Effect][]Reaction{
		fault.DelayRequest: {Stays, Leaves, Overlaps, Cancels, CutsIn, CutsInAndLeaves},
		fault.DelayReply:   {Stays, Leaves, CancelsEarly, Cancels},
		fault.LoseRequest:  {Stays, CancelsEarly},
		fault.ResetRequest: {Stays, Retries},
		fault.ResetReply:   {Stays, Retries},
		fault.RetryReply:   {},
	}

	// inSteps is for faults that begin at the start of a step, and not at a request. It maps an
	// effect and the name of a step to the reactions. An effect that is listed here is probed at
	// the start of only the steps that are listed for it.
	inSteps = map[fault.Effect]map[string][]Reaction{
		fault.Crash:     {StepHold: {Stays}, holdShared: {Stays}, StepWaiting: {Stays}},
		fault.Partition: {StepHold: {Stays, Leaves, Long}, holdShared: {Stays, Leaves}, StepWaiting: {Stays, Releases}},
		fault.Pause: {
			StepHold: {Stays, Leaves}, holdShared: {Stays, Leaves}, StepWaiting: {Stays}, VerbDowngrade: {Stays},
		},
		fault.StoreFailover: {StepHold: {Stays}},
		fault.StoreClock:    {StepHold: {Stays}},
		fault.StoreRestart:  {StepHold: {Stays, Long}, StepWaiting: {Long}},
		fault.ReplicaLag:    {StepAcquire: {Stays}},
		fault.LostWrite:     {StepAcquire: {Stays}},
	}
)

// holdShared is the name of the step in which the victim holds the lock in shared mode.
const holdShared = StepHold + sharedSuffix

// Faults yields each fault that is probed at one point of the step s, once for each reaction to the
// fault. The argument "at" is that point. Its fields Op and Nth select a request of the victim, and
// its zero value means the start of the step.
//
// The argument "period" is how long the lock may stay taken after its holder has gone. The size of a
// fault, such as a clock offset, is derived from that time.
func (s Step) Faults(at fault.Trigger, period time.Duration) iter.Seq2[fault.Fault, Reaction] {
	return func(yield func(fault.Fault, Reaction) bool) {
		for _, info := range probedEffects() {
			for _, r := range s.reactions(info, at.Nth > 0) {
				f := aim(info, at, r)
				for _, f.Amount = range amounts(info, period) {
					if !yield(f, r) {
						return
					}
				}
			}
		}
	}
}

// probedEffects returns the effects that are probed, with the easiest to explain first: a crash, and
// then faults of a message, the network, the process, the clock and the store. If several probes
// find the same bug, a report shows the probe whose effect comes first.
func probedEffects() (all []faulttable.Info) {
	for _, e := range fault.Effects() {
		if !slices.Contains(unprobed, e) {
			all = append(all, faulttable.Describe(e))
		}
	}
	rank := func(i faulttable.Info) int {
		if i.Impact == faulttable.Kills {
			return -1
		}
		return slices.Index([]faulttable.Group{faulttable.Message, faulttable.Network, faulttable.Process, faulttable.Clock, faulttable.StoreSide}, i.Group)
	}
	slices.SortStableFunc(all, func(a, b faulttable.Info) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}

// reactions returns the reactions with which an effect is probed at the requests of s, or at the
// start of s if atRequest is false. The result is empty if the effect is not probed there.
func (s Step) reactions(info faulttable.Info, atRequest bool) []Reaction {
	effect := fault.Effect(info.Name)
	requests := inCalls
	if s.Call == Renewing {
		requests = inRenewals
	}
	switch {
	case atRequest && requests[effect] != nil:
		return requests[effect]
	case atRequest && (info.OnMessage() || info.Moments != nil):
		// The effect can fire at a request, and the tables have no entry for it.
		return []Reaction{Stays}
	case atRequest || info.OnMessage():
		// Either the point is a request and the effect cannot fire at one, or the point is the
		// start of the step and the effect needs a request.
		return nil
	case inSteps[effect] == nil && slices.Contains([]string{StepAcquire, StepHold, StepWaiting}, s.Name):
		return []Reaction{Stays}
	}
	return inSteps[effect][s.Name]
}

// aim returns a fault with the given effect and trigger, for the reaction r. The fault's target is
// the victim or the store. Its Moment says how far a request has got when the fault fires. The
// caller must set its Amount.
func aim(info faulttable.Info, at fault.Trigger, r Reaction) fault.Fault {
	f := fault.Fault{Effect: fault.Effect(info.Name), Target: Victim, Trigger: at}
	switch {
	case info.OnStore():
		f.Target = fault.Store
	case at.Nth == 0 || info.OnMessage():
		// There is no moment to choose: either the fault is not aimed at a request, or the effect
		// always fires at the same moment.
	case r == Tries:
		// Fire before the store applies this renewal. The reaction Tries looks for an overlap at
		// the moment when the lease expires, and an applied renewal would postpone that moment.
		f.Moment = fault.Sent
	default:
		f.Moment = fault.Applied
	}
	return f
}

// amounts returns the sizes in which an effect is probed, as values of fault.Fault.Amount. An
// effect that needs no amount is probed once, with 0.
func amounts(info faulttable.Info, period time.Duration) []int64 {
	switch {
	case fault.Effect(info.Name) == fault.ClockOffset:
		shift := int64(timing.LibraryClockShift(period))
		return []int64{shift, -shift}
	case info.MinAmount == 0:
		return []int64{0}
	case info.Unit == faulttable.Nanoseconds:
		return []int64{min(int64(timing.StoreShift(period)), info.MaxAmount)}
	}
	return []int64{info.MaxAmount / 2}
}
