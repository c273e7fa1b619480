package script

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// A Reaction is what the clients do while a fault lasts.
type Reaction string

// The reactions.
const (
	// Stays is the default: the contender takes the lock, and still holds it when the fault ends.
	Stays Reaction = ""
	// Leaves means that the contender has come and gone by then. The victim acquires again before it releases.
	Leaves Reaction = "leaves"
	// CutsIn and CutsInAndLeaves are like those, but the contender makes only one attempt.
	CutsIn          Reaction = "cuts-in"
	CutsInAndLeaves Reaction = "cuts-in-and-leaves"
	// Tries means that the contender tries much more often than a waiter polls, to show a short overlap.
	Tries Reaction = "tries"
	// Releases means that the contender releases the lock for which the victim waits.
	Releases Reaction = "releases"
	// Overlaps means that the victim makes its next call while the request is in flight.
	Overlaps Reaction = "overlaps"
	// Retries means that the victim tries the lock after its call has failed, before what that has left behind expires.
	Retries Reaction = "retries"
	// Cancels means that the victim cancels its call. With CancelsEarly, the fault ends before the request times out.
	Cancels      Reaction = "cancels"
	CancelsEarly Reaction = "cancels-early"
	// Brief and Long mean that the clients wait: for less than the timeout of a request, or until the lease has ended.
	Brief Reaction = "brief"
	Long  Reaction = "long"
)

// Valid reports whether r is one of the reactions.
func (r Reaction) Valid() bool {
	return slices.Contains([]Reaction{Stays, Leaves, CutsIn, CutsInAndLeaves, Tries, Releases, Overlaps, Retries, Cancels, CancelsEarly, Brief, Long}, r)
}

// ContenderLeaves reports whether the contender releases the lock before the fault ends.
func (r Reaction) ContenderLeaves() bool { return r == Leaves || r == CutsInAndLeaves }

// Every effect of package fault is probed with the reaction Stays: at each request if it can fire at one, and at the
// start of an acquire, a hold and a wait if it can fire at a time. These tables have the exceptions.
var (
	unprobed = []fault.Effect{
		// These are milder or combined forms of effects that are probed. Random runs have them.
		fault.ClockRate, fault.ClockJump, fault.Latency, fault.Jitter, fault.PartitionRequests, fault.PartitionReplies,
		fault.Hold, fault.PacketLoss, fault.Disconnect, fault.StoreDown,
		// A library need not withstand these, unless it promises to.
		fault.ClockStop, fault.ClockBack, fault.Suspend, fault.DuplicateRequest, fault.Refuse,
		fault.StaleRead, fault.ForeignRecord, fault.RemoveRecord, fault.RestoreRecord,
		// These are for applications.
		fault.Terminate, fault.KillMain,
	}

	// inRenewals has the reactions at the requests of a renewal, and inCalls those at other requests.
	inRenewals = map[fault.Effect][]Reaction{
		fault.DelayRequest: {Stays, Leaves, Overlaps, CutsIn, CutsInAndLeaves},
		fault.DelayReply:   {Stays, Leaves, Overlaps, Brief},
		fault.LoseRequest:  {Stays, Leaves},
		fault.ResetRequest: {Stays, Leaves},
		fault.ErrorReply:   {Stays, Leaves},
		fault.RetryReply:   {Stays, Overlaps}, // even on one connection, the repeated renewal arrives after the release
		fault.Partition:    {Stays, Tries},
	}
	inCalls = map[fault.Effect][]Reaction{
		fault.DelayRequest: {Stays, Leaves, Overlaps, Cancels, CutsIn, CutsInAndLeaves},
		fault.DelayReply:   {Stays, Leaves, CancelsEarly, Cancels},
		fault.LoseRequest:  {Stays, CancelsEarly},
		fault.ResetRequest: {Stays, Retries},
		fault.ResetReply:   {Stays, Retries},
		fault.RetryReply:   {},
	}

	// inSteps has the reactions at the start of each step.
	inSteps = map[fault.Effect]map[string][]Reaction{
		fault.Crash:         {StepHold: {Stays}, holdShared: {Stays}, StepWaiting: {Stays}},
		fault.Partition:     {StepHold: {Stays, Leaves, Long}, holdShared: {Stays, Leaves}, StepWaiting: {Stays, Releases}},
		fault.Pause:         {StepHold: {Stays, Leaves}, holdShared: {Stays, Leaves}, StepWaiting: {Stays}, VerbDowngrade: {Stays}},
		fault.StoreFailover: {StepHold: {Stays}},
		fault.StoreClock:    {StepHold: {Stays}},
		fault.StoreRestart:  {StepHold: {Stays, Long}, StepWaiting: {Long}},
		fault.ReplicaLag:    {StepAcquire: {Stays}},
		fault.LostWrite:     {StepAcquire: {Stays}},
	}
)

const holdShared = StepHold + sharedSuffix

// Faults yields the faults, each with a reaction, that begin at a request of s, of which at has the Op and Nth.
// If at is zero, it yields those that begin with the step. period is as in limits.Timing.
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

// probedEffects returns the effects with the shortest stories first. Of two that show a bug alike, a report shows the earlier.
func probedEffects() (all []fault.Info) {
	for _, e := range fault.Effects() {
		if !slices.Contains(unprobed, e) {
			all = append(all, fault.Describe(e))
		}
	}
	rank := func(i fault.Info) int {
		if i.Impact == fault.Kills {
			return -1
		}
		return slices.Index([]fault.Group{fault.Message, fault.Network, fault.Process, fault.Clock, fault.StoreSide}, i.Group)
	}
	slices.SortStableFunc(all, func(a, b fault.Info) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}

// reactions returns the reactions to an effect at the requests of s, or at its start.
func (s Step) reactions(info fault.Info, atRequest bool) []Reaction {
	requests := inCalls
	if s.Call == Renewing {
		requests = inRenewals
	}
	switch {
	case atRequest && requests[info.Effect] != nil:
		return requests[info.Effect]
	case atRequest && (info.OnMessage() || info.Moments != nil):
		return []Reaction{Stays}
	case atRequest || info.OnMessage():
		return nil
	case inSteps[info.Effect] == nil && slices.Contains([]string{StepAcquire, StepHold, StepWaiting}, s.Name):
		return []Reaction{Stays}
	}
	return inSteps[info.Effect][s.Name]
}

// aim returns a fault of the victim or the server, without its amount.
func aim(info fault.Info, at fault.Trigger, r Reaction) fault.Fault {
	f := fault.Fault{Effect: info.Effect, Target: Victim, Trigger: at}
	switch {
	case info.OnStore():
		f.Target = fault.Store
	case at.Nth == 0 || info.OnMessage():
	case r == Tries: // the lease must end as the last renewal has left it
		f.Moment = fault.Sent
	default:
		f.Moment = fault.Applied
	}
	return f
}

// amounts returns the sizes in which an effect is probed.
func amounts(info fault.Info, period time.Duration) []int64 {
	switch {
	case info.Effect == fault.ClockOffset:
		shift := int64(timing.LibraryClockShift(period))
		return []int64{shift, -shift}
	case info.MinAmount == 0:
		return []int64{0}
	case info.Unit == fault.Nanoseconds:
		return []int64{min(int64(timing.StoreShift(period)), info.MaxAmount)}
	}
	return []int64{info.MaxAmount / 2}
}
