package scenario

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// The roles of a probe's clients, by index. Only the victim is disturbed.
const (
	Victim = iota
	Contender
	Observer
	// ProbeClients is the number of roles. Further clients hold the other permits of a semaphore.
	ProbeClients
)

// RoleName returns the name of a probe's client.
func RoleName(client int) string {
	if client >= 0 && client < ProbeClients {
		return [...]string{"victim", "contender", "observer"}[client]
	}
	return "client " + strconv.Itoa(client)
}

// Probe replaces the random workload and faults of a scenario by a short script with at most one
// fault.
type Probe struct {
	// Script is the script to run.
	Script Script `json:"script"`
	// Point is where in the script the fault begins.
	Point Point `json:"point,omitzero"`
	// Fault is empty for a run without a fault.
	Fault ProbeFault `json:"fault,omitempty"`
	// Reaction is what the other clients do during the fault, and the victim after it.
	Reaction Reaction `json:"reaction,omitempty"`
	// Strict makes every limitation a violation.
	Strict bool `json:"strict,omitempty"`
	// Profile is what was measured about the lock. Scripts take their timing from it.
	Profile Profile `json:"profile,omitzero"`
}

// Script names a sequence of calls.
type Script string

// The scripts. Those with steps are also run with faults.
const (
	// ScriptTurn acquires the lock, holds it briefly and releases it, twice.
	ScriptTurn Script = "turn"
	// ScriptHold holds the lock for several leases while the contender waits. If the lease is not
	// renewed, the victim overstays it and releases late.
	ScriptHold Script = "hold"
	// ScriptExtend renews a lease manually when half of it has passed, and then overstays it.
	ScriptExtend Script = "extend"
	// ScriptWait tries a held lock, waits for it, and is handed it.
	ScriptWait Script = "wait"
	// ScriptLongWait waits for longer than a lease.
	ScriptLongWait Script = "long-wait"
	// ScriptGiveUp cancels a wait while the observer waits behind it.
	ScriptGiveUp Script = "give-up"
	// ScriptExpiry crashes the holder. The contender waits, and the observer only tries.
	ScriptExpiry Script = "expiry"
	// ScriptTakeover crashes the holder, whose next process then takes over.
	ScriptTakeover Script = "takeover"
	// ScriptIdle leaves a connected client idle for a lease.
	ScriptIdle Script = "idle"
	// ScriptShared is like ScriptTurn in shared mode, and ScriptReaders like ScriptHold with a second
	// reader that comes and goes.
	ScriptShared  Script = "shared"
	ScriptReaders Script = "readers"
	// ScriptCoReader releases a shared lease while the contender holds another.
	ScriptCoReader Script = "co-reader"
	// ScriptDowngrade downgrades while a writer waits, and ScriptReenter acquires a held lock again.
	ScriptDowngrade Script = "downgrade"
	ScriptReenter   Script = "reenter"
	// ScriptThreads contends for one lock from two threads of a client. ScriptTwoLocks holds two locks
	// for longer than a lease, and then one while it releases and acquires the other.
	ScriptThreads  Script = "threads"
	ScriptTwoLocks Script = "two-locks"
	// ScriptClose closes a client that holds one lock and waits for another.
	ScriptClose Script = "close"
	// ScriptBurst and ScriptTryBurst let all clients contend as fast as they can.
	ScriptBurst    Script = "burst"
	ScriptTryBurst Script = "try-burst"
)

// QueueScripts returns the scripts in which one client holds the lock and two others queue up. Their
// names give the modes in that order, such as "queue-wrw" for a writer, a reader and a writer.
func QueueScripts(shared bool) []Script {
	if !shared {
		return []Script{"queue-www"}
	}
	return []Script{"queue-www", "queue-wwr", "queue-wrw", "queue-wrr", "queue-rww", "queue-rwr", "queue-rrw", "queue-rrr"}
}

// Step names a part of a script.
type Step string

// The steps in which a fault can begin. Each belongs to one script.
const (
	StepAcquire       Step = "acquire"
	StepHold          Step = "hold"
	StepRenew         Step = "renew" // a manual renewal
	StepRelease       Step = "release"
	StepReacquire     Step = "reacquire" // of a lock that was used before
	StepTry           Step = "try"       // of a held lock
	StepWait          Step = "wait"      // the start of a wait
	StepWaiting       Step = "waiting"   // between its requests
	StepHandOff       Step = "hand-off"  // from the holder's release to the waiter's grant
	StepTakeover      Step = "takeover"
	StepAcquireShared Step = "acquire-shared"
	StepHoldShared    Step = "hold-shared"
	StepReleaseShared Step = "release-shared"
	StepReleaseOne    Step = "release-one" // of two readers
	StepDowngrade     Step = "downgrade"
	StepReenter       Step = "reenter"
	StepReleaseInner  Step = "release-inner"
)

// The steps without faults.
const (
	StepIdle Step = "idle"
	// StepExtend is the manual renewal of ScriptExtend.
	StepExtend Step = "extend"
	// StepRetry is an acquire, and StepLateRelease a release, by a victim whose lease has ended.
	StepRetry       Step = "retry"
	StepLateRelease Step = "late-release"
	// StepRecover checks that the lock is available again, and StepReuse that the victim still works.
	StepRecover Step = "recover"
	StepReuse   Step = "reuse"
	// StepEarlyReuse precedes StepReuse while the victim's session may still expire.
	StepEarlyReuse Step = "early-reuse"
)

// ProbeFault names the fault of a probe.
type ProbeFault string

// The faults at a request.
const (
	// Turn holds the request back just long enough for the contender to make one attempt.
	Turn ProbeFault = "turn"
	// DelayRequest and DelayReply hold a message back until the contender has the lock.
	DelayRequest ProbeFault = "delay-request"
	DelayReply   ProbeFault = "delay-reply"
	LoseRequest  ProbeFault = "lose-request"
	LoseReply    ProbeFault = "lose-reply"
	ResetRequest ProbeFault = "reset-request"
	ResetReply   ProbeFault = "reset-reply"
	ErrorReply   ProbeFault = "error-reply"
	// CancelRequest and CancelReply cancel an acquire while that message is in flight.
	CancelRequest ProbeFault = "cancel-request"
	CancelReply   ProbeFault = "cancel-reply"
)

// The faults after a request was applied, or between requests.
const (
	Partition ProbeFault = "partition"
	Pause     ProbeFault = "pause"
	Crash     ProbeFault = "crash"
)

// The faults between requests.
const (
	Cancel         ProbeFault = "cancel"
	ClockAhead     ProbeFault = "clock-ahead"
	ClockBehind    ProbeFault = "clock-behind"
	ServerRestart  ProbeFault = "server-restart"
	ServerFailover ProbeFault = "server-failover"
	// ServerClockAhead and ServerLosesWrites break the server's contract.
	ServerClockAhead  ProbeFault = "server-clock-ahead"
	ServerLosesWrites ProbeFault = "server-loses-writes"
)

// OnServer reports whether the fault disturbs every client.
func (f ProbeFault) OnServer() bool {
	return f == ServerRestart || f == ServerFailover || f.BreaksContract()
}

// BreaksContract reports whether no lock can be expected to withstand the fault.
func (f ProbeFault) BreaksContract() bool { return f == ServerClockAhead || f == ServerLosesWrites }

// OnClock reports whether the fault changes the victim's wall clock.
func (f ProbeFault) OnClock() bool { return f == ClockAhead || f == ClockBehind }

// Cancels reports whether the fault cancels the victim's acquire.
func (f ProbeFault) Cancels() bool { return f == Cancel || f == CancelRequest || f == CancelReply }

// Reaction names a variant of a probe.
type Reaction string

// The reactions.
const (
	// Stays means that the contender still holds the lock when the fault ends.
	Stays Reaction = ""
	// Leaves means that the contender has come and gone by then. The victim acquires again before it
	// releases.
	Leaves Reaction = "leaves"
	// Lookalike is like Leaves, but the victim releases while the lock has a lease that resembles its
	// stale one: another reader's, or its own next one.
	Lookalike Reaction = "lookalike"
	// Overlaps means that the victim makes its next call while the request is in flight.
	Overlaps Reaction = "overlaps"
)

// Point is a request of the victim, or the start of a step.
type Point struct {
	Step Step `json:"step"`
	// Index is the request's position in the step in a run without faults, from 1. It is 0 for a
	// fault that begins between requests.
	Index int `json:"index,omitempty"`
	// The request is the Nth of the step with the operation Op (wire.Request.Op), or with any
	// operation if Op is empty.
	Op  string `json:"op,omitempty"`
	Nth int    `json:"nth,omitempty"`
}

// Name returns a name that is unique among the probes of a lock, such as "release/3/delay-request".
// The name of a probe without a fault is that of its script.
func (p Probe) Name() string {
	if p.Fault == "" {
		return string(p.Script)
	}
	name := string(p.Point.Step) + "/" + strconv.Itoa(p.Point.Index) + "/" + string(p.Fault)
	if p.Reaction != "" {
		name += "/" + string(p.Reaction)
	}
	return name
}

// Profile describes a lock as measured in runs without faults. Durations are in true time.
type Profile struct {
	// Takeover is the time from the grant to a holder that crashes at once, until the grant to a
	// waiter. Lease is the part of it in which the lock was certainly unavailable, or the validity that
	// the holder reported. Lease is about 0 if the lock ends with the holder's connection or process.
	Lease    Duration `json:"lease"`
	Takeover Duration `json:"takeover"`
	// Renewed reports that a holder keeps the lock for longer than that. RenewEvery is the interval
	// between its requests, or 0 if it sends none.
	Renewed    bool     `json:"renewed,omitempty"`
	RenewEvery Duration `json:"renew_every,omitzero"`
	// Session reports that a holder repeats only requests that an idle client sends too. Its leases then
	// end with a session that is older than they are.
	Session bool `json:"session,omitempty"`
	// Permanent reports that the lock promises never to expire. Lease and Takeover are then the ttl.
	Permanent bool `json:"permanent,omitempty"`
	// SharedByThreads reports that the lock belongs to a client, and does not exclude its threads.
	SharedByThreads bool `json:"shared_by_threads,omitempty"`
	// PollEvery is the interval between a waiter's requests, or 0 if it does not poll.
	PollEvery Duration `json:"poll_every,omitzero"`
	// HandOff is the time from a release to the grant to a waiter.
	HandOff Duration `json:"hand_off,omitzero"`
	// Deadline, LossSignal and Tokens report how a holder can tell that its lease has ended.
	Deadline   bool `json:"deadline,omitempty"`
	LossSignal bool `json:"loss_signal,omitempty"`
	Tokens     bool `json:"tokens,omitempty"`
}

// clockShiftLeases is the size of a clock fault, in leases. It exceeds any allowance for skew that
// is proportional to the lease, and any wait of a script.
const clockShiftLeases = 60

// Injected returns the fault that a world injects for the probe, given the ttl. ok is false if there
// is none: the probe has no fault, or one that the harness or the backend applies.
func (p Probe) Injected(ttl time.Duration) (f fault.Fault, ok bool) {
	shift := int64(clockShiftLeases * max(ttl, p.Profile.Takeover.D()))
	if p.Point.Index == 0 {
		f, ok = map[ProbeFault]fault.Fault{
			Partition:      {Kind: fault.Partition},
			Pause:          {Kind: fault.Pause},
			Crash:          {Kind: fault.Crash},
			ClockAhead:     {Kind: fault.ClockOffset, Amount: shift},
			ClockBehind:    {Kind: fault.ClockOffset, Amount: -shift},
			ServerRestart:  {Kind: fault.StoreRestart, Target: fault.Store},
			ServerFailover: {Kind: fault.StoreFailover, Target: fault.Store},
		}[p.Fault]
		return f, ok
	}
	at := func(k fault.Kind, m fault.Moment) fault.Fault {
		return fault.Fault{Kind: k, Selector: fault.Selector{Moment: m, Nth: p.Point.Nth, Op: p.Point.Op}}
	}
	f, ok = map[ProbeFault]fault.Fault{
		Turn:          at(fault.TargetedDelay, fault.Sent),
		DelayRequest:  at(fault.TargetedDelay, fault.Sent),
		DelayReply:    at(fault.TargetedDelay, fault.Applied),
		LoseRequest:   at(fault.TargetedLoseRequest, fault.Sent),
		LoseReply:     at(fault.TargetedLoseReply, fault.Applied),
		ResetRequest:  at(fault.TargetedReset, fault.Sent),
		ResetReply:    at(fault.TargetedReset, fault.Applied),
		ErrorReply:    at(fault.TargetedReject, fault.Sent),
		CancelRequest: at(fault.TargetedDelay, fault.Sent),
		CancelReply:   at(fault.TargetedDelay, fault.Applied),
		Partition:     at(fault.TargetedPartition, fault.Applied),
		Pause:         at(fault.TargetedPause, fault.Applied),
		Crash:         at(fault.TargetedCrash, fault.Applied),
	}[p.Fault]
	return f, ok
}

func (s Scenario) validateProbe() error {
	p := s.Probe
	if p == nil {
		return nil
	}
	_, injected := p.Injected(s.TTL.D())
	between := p.Point.Index == 0 && (p.Fault == "" || p.Fault == Cancel || p.Fault.BreaksContract())
	m := p.Profile
	switch {
	case s.Clients < ProbeClients || s.Locks != 2:
		return fmt.Errorf("probe: needs at least %d clients, and 2 locks", ProbeClients)
	case len(s.Plan) > 0 || s.Opening != nil:
		return errors.New("probe: cannot be combined with a plan or an opening")
	case !injected && !between:
		return fmt.Errorf("probe: there is no fault %q at request %d", p.Fault, p.Point.Index)
	case p.Point.Index < 0 || p.Point.Index > 0 && p.Point.Nth < 1:
		return errors.New("probe: index and nth of a request count from 1")
	case p.Reaction != Stays && p.Reaction != Leaves && p.Reaction != Lookalike && p.Reaction != Overlaps:
		return fmt.Errorf("probe: unknown reaction %q", p.Reaction)
	case min(m.Lease, m.Takeover, m.RenewEvery, m.PollEvery, m.HandOff) < 0 ||
		max(m.Lease, m.Takeover, m.RenewEvery, m.PollEvery, m.HandOff).D() > maxDuration:
		return errors.New("probe: the durations of the profile must be between 0 and 720h")
	}
	return nil
}
