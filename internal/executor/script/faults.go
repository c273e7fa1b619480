package script

// This file says which faults are injected in each step of a script, and with which reactions. The
// victim is the client that a fault hits, and the contender competes with the victim for the lock.

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// A Reaction is what the clients do while a fault lasts. The same fault shows different bugs
// depending on who holds the lock when the fault ends.
type Reaction string

// The reactions.
const (
	// Stays is the default: the contender acquires the lock and keeps it. Some faults, such as a
	// crash, are ended first. Under others, such as a partition, the contender acquires the lock
	// while the fault lasts, and still holds it when the fault ends.
	Stays Reaction = ""
	// Leaves is like Stays, but the contender releases the lock as soon as it has it. So a delayed
	// request of the victim, for example, finds the lock free. If the victim is left with a stale
	// lease, it tries the lock again after the fault, to test that nothing left over from the stale
	// lease ends the new one.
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
	// Retries means that the victim tries the lock again after its call has failed. For example, an
	// acquire writes its record, but fails because the reply is lost. The try comes before that
	// record expires, and so tests what the library does when it finds its own record. If the probe
	// has a continuation, that follows directly on the try.
	Retries Reaction = "retries"
	// Cancels means that the victim cancels its call while the fault delays a request or a reply. The
	// fault ends when the call returns. If the call ignores the cancellation, the fault ends after a
	// time that is longer than the default timeout of a request.
	Cancels Reaction = "cancels"
	// CancelsEarly is like Cancels, but the fault ends before the request times out.
	CancelsEarly Reaction = "cancels-early"
	// Brief means that the clients only wait, and the fault ends before a request times out.
	Brief Reaction = "brief"
	// Long means that the clients only wait until the victim's lease has expired. Only then does
	// the contender begin to acquire the lock.
	Long Reaction = "long"
	// Declared means that a slow task takes just as long as the user has declared. No library has such a probe.
	Declared Reaction = "declared"
)

// Valid reports whether r is one of the reactions.
func (r Reaction) Valid() bool {
	return slices.Contains([]Reaction{
		Stays, Leaves, CutsIn, CutsInAndLeaves, Tries, Releases, Overlaps, Retries, Cancels, CancelsEarly, Brief, Long,
	}, r)
}

// ContenderLeaves reports whether the contender releases the lock during the reaction, instead of
// keeping it.
func (r Reaction) ContenderLeaves() bool { return r == Leaves || r == CutsInAndLeaves }

// These tables say where each kind of fault (fault.Effect) is probed, and with which reactions.
// They list only the exceptions, so an effect that is added to package fault is probed without a
// change here. By default, an effect is probed with the reaction Stays, in these places:
//
//   - If it can fire at a request, it is probed at each request of the victim.
//   - If it can fire at any time, it is probed at the start of three steps: when the victim acquires
//     the free lock (StepAcquire), holds it (StepHold), and waits for it (StepWaiting).
var (
	// unprobed has the effects that no probe of a library injects.
	unprobed = []fault.Effect{
		// These are milder or combined forms of effects that are probed. Random runs inject them.
		fault.ClockRate, fault.ClockJump, fault.Latency, fault.Jitter, fault.PartitionRequests, fault.PartitionReplies,
		fault.Hold, fault.PacketLoss, fault.Disconnect, fault.StoreDown,
		// A library need not withstand these, unless it promises to.
		fault.ClockStop, fault.ClockBack, fault.Suspend, fault.DuplicateRequest, fault.Refuse,
		fault.StaleRead, fault.ForeignRecord, fault.RemoveRecord, fault.RestoreRecord,
		// These apply only to an application.
		fault.Terminate, fault.KillMain, fault.HalfOpen, fault.SlowTask, fault.TaskError,
	}

	// inRenewals has the reactions with which an effect is probed at the requests of a renewal. An
	// effect without an entry gets only Stays.
	inRenewals = map[fault.Effect][]Reaction{
		fault.DelayRequest: {Stays, Leaves, Overlaps, CutsIn, CutsInAndLeaves},
		fault.DelayReply:   {Stays, Leaves, Overlaps, Brief},
		fault.LoseRequest:  {Stays, Leaves},
		fault.ResetRequest: {Stays, Leaves},
		fault.ErrorReply:   {Stays, Leaves},
		// With Overlaps, the victim releases the lock while its renewal is delayed. That tests a
		// renewal that reaches the store after the release. A mere delay cannot bring that about if the
		// library sends both on one connection, which keeps them in order. RetryReply can, because it
		// answers the delayed renewal with "try again", and the library sends it anew.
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
	// inAcquires is like inCalls, for the requests of an acquire only, and takes precedence over it.
	// It adds Retries to more effects, because they too can make an acquire fail and leave its record
	// behind. Even an error reply can, if an earlier request of the acquire has written the record.
	inAcquires = map[fault.Effect][]Reaction{
		fault.LoseReply:  {Stays, Retries},
		fault.ErrorReply: {Stays, Retries},
	}

	// inSteps is for faults that begin at the start of a step, and not at a request. It maps an
	// effect and the name of a step to the reactions. If an effect has an entry here, the entry
	// replaces the three default steps.
	inSteps = map[fault.Effect]map[string][]Reaction{
		fault.Crash:     {StepHold: {Stays}, holdShared: {Stays}, StepWaiting: {Stays}},
		fault.Partition: {StepHold: {Stays, Leaves, Long}, holdShared: {Stays, Leaves}, StepWaiting: {Stays, Releases}},
		fault.Pause: {
			StepHold: {Stays, Leaves}, holdShared: {Stays, Leaves}, StepWaiting: {Stays}, VerbDowngrade: {Stays},
		},
		fault.StoreFailover: {StepHold: {Stays}},
		fault.StoreReplace:  {StepHold: {Stays}},
		fault.StoreClock:    {StepHold: {Stays}},
		fault.StoreRestart:  {StepHold: {Stays, Long}, StepWaiting: {Long}},
		fault.ReplicaLag:    {StepAcquire: {Stays, Retries}},
		fault.LostWrite:     {StepAcquire: {Stays}},
	}
)

// holdShared is the name of the step in which the victim holds the lock in shared mode.
const holdShared = StepHold + sharedSuffix

// Faults yields each fault that is probed at one place in the step s, once for each reaction to the
// fault. The trigger gives that place. Its fields Op and Nth select a request of the victim,
// such as the second GET. If the trigger is zero, the place is the start of the step.
//
// The period parameter is how long the lock may stay taken after its holder has died. The size of
// a fault, such as a clock offset, is derived from that time.
func (s Step) Faults(trigger fault.Trigger, period time.Duration) iter.Seq2[fault.Fault, Reaction] {
	return func(yield func(fault.Fault, Reaction) bool) {
		for _, info := range probedEffects() {
			for _, r := range s.reactions(info, trigger.Nth > 0) {
				f := aimedFault(info, trigger, r)
				for _, f.Amount = range amounts(info, r, period) {
					if !yield(f, r) {
						return
					}
				}
			}
		}
	}
}

// probedEffects returns the effects that are probed, with the easiest to explain first. A crash
// comes first. Then come the faults that hit one message, the network, the process, the clock and
// the store, in that order. If several probes find the same bug, a report shows the probe whose
// effect comes first.
func probedEffects() (all []fault.Info) {
	for _, e := range fault.Effects() {
		if !slices.Contains(unprobed, e) {
			all = append(all, e.Info())
		}
	}
	rank := func(i fault.Info) int {
		if i.Impact == fault.Kills {
			return -1
		}
		return slices.Index([]fault.Group{fault.MessageGroup, fault.NetworkGroup, fault.ProcessGroup, fault.ClockGroup, fault.StoreGroup}, i.Group)
	}
	slices.SortStableFunc(all, func(a, b fault.Info) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}

// reactions returns the reactions with which an effect is probed at the requests of s, or at the
// start of s if atRequest is false. The result is empty if the effect is not probed there.
func (s Step) reactions(info fault.Info, atRequest bool) []Reaction {
	effect := info.Effect
	requests := inCalls
	if s.Call == Renewing {
		requests = inRenewals
	}
	switch {
	case atRequest && s.Call == Acquiring && inAcquires[effect] != nil:
		return inAcquires[effect]
	case atRequest && requests[effect] != nil:
		return requests[effect]
	case atRequest && (info.OnMessage() || info.ByMoment):
		// The effect can fire at a request, and the tables have no entry for it.
		return []Reaction{Stays}
	case atRequest || info.OnMessage():
		// The effect does not suit the place. Either the place is a request, and the effect cannot fire
		// at one. Or the place is the start of the step, and the effect needs a request.
		return nil
	case inSteps[effect] == nil && slices.Contains([]string{StepAcquire, StepHold, StepWaiting}, s.Name):
		return []Reaction{Stays}
	}
	return inSteps[effect][s.Name]
}

// aimedFault returns a fault with the given effect and trigger, for the reaction r. The fault's
// target is the victim or the store. The caller must set the fault's Amount.
//
// A fault such as a pause or a partition can fire at several moments of a request, for example just
// after the request is sent, or after the store has applied it. For such a fault, aimedFault also
// chooses the moment.
func aimedFault(info fault.Info, at fault.Trigger, r Reaction) fault.Fault {
	f := fault.Fault{Effect: info.Effect, Target: Victim, Trigger: at}
	switch {
	case info.OnStore():
		f.Target = fault.Store
	case at.Nth == 0 || info.OnMessage():
		// There is no moment to choose: either the fault is not aimed at a request, or the effect
		// always fires at the same moment.
	case r == Tries:
		// Fire before the store applies this renewal. With the reaction Tries, the contender takes the
		// lock as soon as the lease expires in the store, to catch a victim that trusts its lease
		// slightly too long. If the renewal were applied but its reply lost, the store would keep the
		// lease for longer than the victim expects, which would hide such a bug.
		f.Moment = fault.Sent
	default:
		f.Moment = fault.Applied
	}
	return f
}

// amounts returns the sizes in which an effect is probed with the reaction r, as values of
// fault.Fault.Amount. An effect that needs no amount is probed once, with 0.
func amounts(info fault.Info, r Reaction, period time.Duration) []int64 {
	switch {
	case info.Effect == fault.ClockOffset:
		shift := int64(timing.LibraryClockShift(period))
		return []int64{shift, -shift}
	case info.MinAmount == 0:
		return []int64{0}
	case info.Effect == fault.ReplicaLag && r == Retries:
		return []int64{min(int64(timing.LagBeforeRetry(period)), info.MaxAmount)}
	case info.Unit == fault.Nanoseconds:
		return []int64{min(int64(timing.StoreShift(period)), info.MaxAmount)}
	}
	return []int64{info.MaxAmount / 2}
}
