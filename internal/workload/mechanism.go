package workload

import (
	"cmp"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Mechanism names the cause of a failure. It consists of the symptom, the call that is blamed, and
// the kind of fault that is blamed. Mechanisms are compared with ==.
//
// Each finding has an ID, which begins with the result of its mechanism's method Kind. A baseline
// lists the accepted findings by their IDs. So renaming a mechanism needs an upgrade of users'
// baselines; see explore/baseline_upgrade.go.
type Mechanism struct {
	// Call is what is blamed: a kind of call such as "release", the name of a step or a script, or one
	// of the constants LockCall and ServerCall.
	Call string
	// Trigger says how that call was disturbed.
	Trigger Trigger
	// Symptom is the kind of the symptom.
	Symptom verdict.SymptomKind
	// Declare is usually zero. Otherwise it is an addition to the subject's contract under which the
	// symptom would not be a violation. For example, two threads of one client may hold a lock at once
	// if the contract has SharedByThreads.
	Declare history.Contract
}

// The values of Mechanism.Call that blame no call of a client.
const (
	// LockCall blames the lock as a whole. It is for a symptom that does not depend on which call the
	// fault has hit.
	LockCall = "lock"
	// ServerCall blames a server that has broken its own guarantees.
	ServerCall = "server"
)

// ReuseSuffix marks a symptom that showed only after the script's last release, when a client took
// the lock again to test that it still works. Mechanism.Call is then the name of the script,
// followed by this suffix.
const ReuseSuffix = "+" + script.StepReuse

// A Trigger says how a fault disturbs a call. Many faults have the same trigger, because they look
// alike to a client. A workload may define further triggers.
type Trigger string

// The triggers that mean the same in every workload.
const (
	// NoFault means that the symptom shows without a fault.
	NoFault Trigger = "no-fault"
	// LateCall means that a request, a reply or a whole process was held up.
	LateCall Trigger = "late"
	// InterruptedCall means that a message or a connection was lost, or that a process was killed.
	InterruptedCall Trigger = "interrupted"
	// CanceledCall means that the call was canceled, or that its process was asked to end.
	CanceledCall Trigger = "canceled"
	// ClockSkew means that a client's clock was wrong.
	ClockSkew Trigger = "clock"
	// ServerDown means that the server was unavailable for a time.
	ServerDown Trigger = "server"
	// ServerBroken means that the server broke its own guarantees, for example by losing a write.
	ServerBroken Trigger = "server-contract"
	// AnyFault means that the symptom does not depend on the kind of fault.
	AnyFault Trigger = "any"
	// AfterFault means that a fault alone does not cause the symptom, which shows only if certain
	// calls follow the fault. Mechanism.Call then names those calls.
	AfterFault Trigger = "after-fault"
)

// TriggerOf returns how the fault f, together with the reaction r, disturbs a call. It returns
// NoFault for the zero Fault.
func TriggerOf(f fault.Fault, r script.Reaction) Trigger {
	switch r {
	case script.Cancels, script.CancelsEarly:
		return CanceledCall
	case script.Overlaps:
		return LateCall
	}
	return cmp.Or(map[fault.Impact]Trigger{
		fault.Delays:         LateCall,
		fault.Pauses:         LateCall,
		fault.Cuts:           InterruptedCall,
		fault.Kills:          InterruptedCall,
		fault.Skews:          ClockSkew,
		fault.Outage:         ServerDown,
		fault.BreaksContract: ServerBroken,
	}[f.Impact()], NoFault)
}

// Kind returns m as the kind of a finding, such as "release/late/two-holders".
func (m Mechanism) Kind() string { return m.Call + "/" + string(m.Trigger) + "/" + string(m.Symptom) }

// Undeclared reports whether the symptom would be allowed if the subject declared another contract.
func (m Mechanism) Undeclared() bool { return m.Declare != history.Contract{} }

// General reports whether m blames the lock as a whole, and no particular call or kind of fault.
func (m Mechanism) General() bool { return m.Call == LockCall && m.Trigger == AnyFault }

// ByContract returns the mechanism of the symptom s of the run r, if s follows from what kind of
// lock the subject is, and not from a bug in one call. There are three such cases:
//
//   - The symptom would be allowed if the subject declared another contract. The lock as a whole is
//     blamed.
//   - The lock has no means to prevent the symptom, and the fault made the server break its own
//     guarantees. The server is blamed.
//   - The lock has no means to prevent the symptom, and the server kept its guarantees. The lock as
//     a whole is blamed.
//
// In any other case, ok is false.
func ByContract(r *executor.Result, s verdict.Symptom) (m Mechanism, ok bool) {
	f := r.Scenario.Probe.Fault
	m = Mechanism{Call: LockCall, Trigger: AnyFault, Symptom: s.Kind, Declare: s.Declare}
	// A symptom that the lock has no means to prevent is normally graded as a limitation. With the
	// flag --strict it is graded as a violation, so look at s.Lacks too. That field names the missing
	// means, such as "a deadline", whatever the grade.
	excusable := s.Grade == verdict.GradeLimitation || s.Lacks != ""
	switch {
	case m.Undeclared():
		m.Trigger = undeclaredTrigger(s.Declare)
	case !excusable:
		return Mechanism{}, false
	case f.Impact() == fault.BreaksContract:
		m.Call = ServerCall
		m.Trigger = Trigger(f.Effect)
	}
	return m, true
}

// undeclaredTrigger returns a trigger such as "undeclared-fixed". It is the trigger of a symptom
// that would be allowed if the subject declared the contract c.
func undeclaredTrigger(c history.Contract) Trigger {
	name := "undeclared"
	if c.Lease != "" {
		name += "-" + string(c.Lease)
	}
	if c.SharedByThreads {
		name += "-sharing"
	}
	return Trigger(name)
}

// ByFault returns the mechanism that blames the symptom s on the fault of p and on the step in which
// that fault begins. If p has no fault, it blames p's script.
func ByFault(p script.Probe, s verdict.Symptom) Mechanism {
	return Mechanism{Call: cmp.Or(p.Point.Step, p.Script), Trigger: TriggerOf(p.Fault, p.Reaction), Symptom: s.Kind}
}
