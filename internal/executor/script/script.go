// Package script describes probes as data: a script, a fault in one of its steps, and the clients' reaction to it.
// Most scripts are sequences of calls, generated from a model of a correct lock. Package library plays them.
package script

// The roles of a probe's clients, by index. Only the victim is disturbed.
const (
	Victim = iota
	Contender
	Observer
	// Roles is the number of roles. Further clients hold all permits of a semaphore but one.
	Roles
)

// The names of steps, which are parts of a probe. The other steps are named after their call.
const (
	StepAcquire     = "acquire"
	StepHold        = "hold"
	StepWaiting     = "waiting"
	StepHandOff     = "hand-off"
	StepIdle        = "idle"
	StepEnding      = "ending"       // releases what a sequence has left
	StepContinue    = "continue"     // makes the calls of a continuation
	StepRetry       = "retry"        // an acquire by a victim whose lease has ended
	StepLateRelease = "late-release" // the release of such a lease
	StepRecover     = "recover"      // tests that the lock is available again
	StepReuse       = "reuse"        // tests that the victim still works
)

// A Step is the part of a script in which faults begin. Each of the victim's requests in it gets every fault.
type Step struct {
	Name string
	Call CallKind
	// Repeats is set if the step lasts for a time, and so has as many requests as fit into it.
	Repeats bool
	// Secondary is set if only the requests that no earlier step of its kind has are probed.
	Secondary bool
	// StaysArmed is set if a fault may still fire in StepEnding.
	StaysArmed bool
}

// Holds reports whether the victim only holds its lease in s.
func (s Step) Holds() bool { return s.Call == Renewing && s.Repeats }

// CallKind is the kind of call that a step makes. It decides which faults apply, and is part of the ID of a
// finding.
type CallKind string

// The kinds of calls.
const (
	Acquiring   CallKind = "acquire"
	Renewing    CallKind = "renewal"
	Releasing   CallKind = "release"
	Downgrading CallKind = "downgrade"
	Reentering  CallKind = "reentry"
)
