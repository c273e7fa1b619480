// Package script defines probes as data. Package drive plays them. They only act: whatever they provoke is
// found in the history, by package linearizability.
//
//	calls.go      the calls, and the model that says when each is legal
//	generate.go   their sequences: scripts, the sites of faults, and continuations
//	sequence.go   the actions of a sequence, with its ending
//	scripts.go    the few scripts that are not generated
//	faults.go     the faults
//	aftermath.go  what the clients do after a fault
//
// To add a call, a script or a fault, add a value to the list in its file.
package script

import (
	"strconv"

	"github.com/lockproof/lockproof/history"
)

// The roles of a probe's clients, by index. Only the victim is disturbed.
const (
	Victim = iota
	Contender
	Observer
	// Roles is the number of roles. Further clients hold all permits of a semaphore but one.
	Roles
)

// RoleName returns the name of a probe's client.
func RoleName(client int) string {
	if client >= 0 && client < Roles {
		return [...]string{"victim", "contender", "observer"}[client]
	}
	return "client " + strconv.Itoa(client)
}

// A Handle names a set of acquires, each with its lease. An action that acquires gives its handle to that
// one acquire. A handle that was never given is empty.
type Handle string

// These handles name all acquires that the a role, or any role, has made.
const (
	OfVictim    Handle = "victim"
	OfContender Handle = "contender"
	OfObserver  Handle = "observer"
	OfAll       Handle = "all"
)

// An Action is one thing that a script does. A call on a lease that is not held does nothing.
type Action struct {
	Verb Verb
	// Op is the call that VerbCall makes on a lease.
	Op history.Op
	// Role crashes, or makes an acquire of Lock. Handle is what the action creates or acts on.
	Role   int
	Lock   int
	Shared bool
	Handle Handle
	// Limit is how long the action waits. Without one, a call is awaited for as long as a correct lock may
	// need, and the probe ends if that is not enough.
	Limit Span
	// The action is skipped unless all of Guards hold. A wait or a loop ends as soon as one of Ends does.
	Guards, Ends []Condition
	Body         []Action
	// Select is the acquires that Pick selects, and Reason the explanation of Skip.
	Select Condition
	Reason string
	// Step, if it has a name, lasts as long as the action.
	Step Step
}

// Verb is the kind of an action.
type Verb int

// The verbs. The functions below describe them.
const (
	VerbDo Verb = iota
	VerbRepeat
	VerbWait
	VerbPick
	VerbSkip
	VerbEnd
	VerbAcquire
	VerbEnqueue
	VerbTry
	VerbAwait
	VerbFinish
	VerbCancel
	VerbRelease
	VerbReleaseAgain
	VerbCall
	VerbCrash
	VerbHeal
	VerbFill
	VerbBurst
	VerbTryBurst
)

// Do runs actions in order.
func Do(body ...Action) Action { return Action{Verb: VerbDo, Body: body} }

// Repeat runs actions in order, again and again, until its limit or one of its ends.
func Repeat(body ...Action) Action { return Action{Verb: VerbRepeat, Body: body} }

// Wait lets time pass.
func Wait(s Span) Action { return Action{Verb: VerbWait, Limit: s} }

// Pick gives the name h to those acquires of c.Of that are in the state c.State now.
func Pick(h Handle, c Condition) Action { return Action{Verb: VerbPick, Handle: h, Select: c} }

// Skip records that the script could not test what it was meant to, so that the probe is not ok.
func Skip(reason string) Action { return Action{Verb: VerbSkip, Reason: reason} }

// End ends the script.
func End() Action { return Action{Verb: VerbEnd} }

// Acquire begins a blocking acquire, and then is like Await.
func Acquire(role int, h Handle) Action { return Action{Verb: VerbAcquire, Role: role, Handle: h} }

// Enqueue begins a blocking acquire, and waits briefly until that has returned or become a waiter.
func Enqueue(role int, h Handle) Action { return Action{Verb: VerbEnqueue, Role: role, Handle: h} }

// Try makes an acquire that does not wait for the lock.
func Try(role int, h Handle) Action { return Action{Verb: VerbTry, Role: role, Handle: h} }

// Await waits until an acquire is granted. Meanwhile, it is repeated whenever it fails.
func Await(h Handle) Action { return Action{Verb: VerbAwait, Handle: h} }

// Finish waits until all calls have returned.
func Finish(h Handle) Action { return Action{Verb: VerbFinish, Handle: h} }

// Cancel cancels the calls that have not returned, and does not wait for them.
func Cancel(h Handle) Action { return Action{Verb: VerbCancel, Handle: h} }

// Release cancels an acquire that has not returned, and releases a lease with any inner one.
func Release(h Handle) Action { return Action{Verb: VerbRelease, Handle: h} }

// ReleaseAgain repeats the releases that failed, and does not wait for them.
func ReleaseAgain(h Handle) Action { return Action{Verb: VerbReleaseAgain, Handle: h} }

// Renew renews a lease manually.
func Renew(h Handle) Action { return Action{Verb: VerbCall, Op: history.OpExtend, Handle: h} }

// Reenter acquires a held lock again.
func Reenter(h Handle) Action { return Action{Verb: VerbCall, Op: history.OpReenter, Handle: h} }

// Leave releases the inner lease of Reenter.
func Leave(h Handle) Action { return Action{Verb: VerbCall, Op: history.OpLeave, Handle: h} }

// Downgrade turns an exclusive lease into a shared one.
func Downgrade(h Handle) Action { return Action{Verb: VerbCall, Op: history.OpDowngrade, Handle: h} }

// Close closes the client that holds a lease.
func Close(h Handle) Action { return Action{Verb: VerbCall, Op: history.OpClose, Handle: h} }

// Crash replaces the process of a role.
func Crash(role int) Action { return Action{Verb: VerbCrash, Role: role} }

// Heal ends the probe's fault.
func Heal() Action { return Action{Verb: VerbHeal} }

// Fill lets the clients without a role take new leases on all permits of a semaphore but one.
func Fill() Action { return Action{Verb: VerbFill} }

// Burst lets all roles take turns as fast as they can, by blocking acquires.
func Burst() Action { return Action{Verb: VerbBurst} }

// TryBurst is like Burst, by tries.
func TryBurst() Action { return Action{Verb: VerbTryBurst} }

// Read makes an acquire or a reentry shared.
func (a Action) Read() Action {
	a.Shared = true
	return a
}

// OnLock makes an acquire ask for the lock with an index. The default is 0.
func (a Action) OnLock(i int) Action {
	a.Lock = i
	return a
}

// For sets the limit of a.
func (a Action) For(s Span) Action {
	a.Limit = s
	return a
}

// If sets the guards of a.
func (a Action) If(guards ...Condition) Action {
	a.Guards = guards
	return a
}

// Until sets the ends of a.
func (a Action) Until(ends ...Condition) Action {
	a.Ends = ends
	return a
}

// As makes a a step.
func (a Action) As(s Step) Action {
	a.Step = s
	return a
}

// A Step is a named part of a script. If it has a Call, each of the victim's requests in it gets every
// fault. A script has at most one such step.
type Step struct {
	Name string
	Call CallKind
	// Repeats is set if the step lasts for a time, and so has as many requests as fit into it.
	Repeats bool
	// Secondary is set if only the requests that no earlier step of its kind has are probed.
	Secondary bool
	// ArmedUntil is the later step at whose end a fault is disarmed. The default is this one.
	ArmedUntil string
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
