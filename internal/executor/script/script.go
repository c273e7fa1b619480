package script

// The roles of a probe's clients. Each value is the index of the client that has the role.
const (
	// Victim is the client whose calls are under test. A fault hits either the victim or the store.
	Victim = iota
	// Contender competes with the victim for the lock.
	Contender
	// Observer tries the lock, to test that it is taken or free when it should be.
	Observer
	// Roles is the number of roles. A probe of a semaphore has more clients than roles. The extra
	// clients hold all permits but one, so that the three clients above compete for the last permit
	// as they would for a mutex.
	Roles
)

// The names of steps. A step is a part of a probe for which the start, the end and the requests are
// recorded. A step that is not listed here has the name of its call, such as "release".
const (
	// StepAcquire is the victim's acquire of a lock that is free, or whose holder has crashed.
	StepAcquire = "acquire"
	// StepHold is a time in which the victim holds the lock.
	StepHold = "hold"
	// StepWaiting is a time in which the victim waits for a lock that the contender holds.
	StepWaiting = "waiting"
	// StepHandOff lasts from the contender's release until the grant to the waiting victim.
	StepHandOff = "hand-off"
	// StepIdle is a time in which the victim neither holds the lock nor waits for it.
	StepIdle = "idle"
	// StepEnding releases the leases that remain after the last call of a sequence.
	StepEnding = "ending"
	// StepContinue comes before the calls of a continuation. A lease could expire during those calls
	// for a reason that has nothing to do with them, and they would be blamed. This step prevents
	// that.
	//
	// For example, some libraries tie all leases of a client to a session, which heartbeats keep
	// alive. If the victim has missed heartbeats during the fault, its session may yet expire, and
	// end even a new lease. The step waits until that can no longer happen.
	StepContinue = "continue"
	// StepRetry is a new acquire by a victim whose lease has ended without a release.
	StepRetry = "retry"
	// StepLateRelease is the release of a lease that has already ended.
	StepLateRelease = "late-release"
	// StepRecover tests that the lock is available again after a fault.
	StepRecover = "recover"
	// StepReuse tests that the clients can still acquire, hold and release the lock.
	StepReuse = "reuse"
)

// A Step describes the one step of a generated script in which a fault can begin. That step
// consists of the last call of the script's Sequence. The victim may send several requests in the
// step, and a probe aims its fault at one of them, or at the start of the step.
type Step struct {
	// Name is the name of the step, such as StepHold or "release". It is empty if no fault begins
	// in the script.
	Name string
	// Call is the kind of call that the victim makes in the step.
	Call CallKind
	// Repeats is set if the victim polls or renews in the step. The victim then sends the same
	// requests over and over, for as long as the step lasts. So only the first few requests of each
	// operation, such as GET or SET, are probed.
	Repeats bool
	// Secondary is set if most requests of the step also occur in other steps. To save probes, an
	// operation such as GET then gets no probes in this step if it already has some in another step
	// with the same CallKind.
	Secondary bool
	// StaysArmed is set if a fault that has not fired by the end of the step may still fire in
	// StepEnding. For example, a fault is aimed at the reply to a request that waits for the lock
	// to become free. That reply comes only when the holder releases the lock, in StepEnding.
	StaysArmed bool
}

// Holds reports whether the victim only holds its lease in the step, while the library renews the
// lease in the background.
func (s Step) Holds() bool { return s.Call == Renewing && s.Repeats }

// CallKind is the kind of call that a step makes. It decides which faults are injected in the step,
// and is part of the ID of a finding.
type CallKind string

// The kinds of calls.
const (
	Acquiring   CallKind = "acquire"
	Renewing    CallKind = "renewal"
	Releasing   CallKind = "release"
	Downgrading CallKind = "downgrade"
	Reentering  CallKind = "reentry"
)
