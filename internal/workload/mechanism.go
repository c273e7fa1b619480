package workload

import (
	"cmp"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/faultinfo"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Mechanism is the name of a failure. It consists of the symptom, the call that is blamed, and
// the kind of fault that is blamed. Mechanisms are compared with ==. The ID of a finding begins
// with its mechanism, so renaming a mechanism invalidates the entries in users' baselines.
type Mechanism struct {
	// Call is what is blamed: a kind of call such as "release", a step, a script, or one of the
	// constants LockCall and ServerCall.
	Call string
	// Trigger says how that call was disturbed.
	Trigger Trigger
	// Symptom is the kind of the symptom.
	Symptom verdict.SymptomKind
	// Declare, if it is not zero, is what the subject could add to its contract so that the symptom
	// would no longer be a violation.
	Declare history.Contract
}

// The values of Mechanism.Call that blame no call of a client.
const (
	// LockCall blames the lock as a whole, because the symptom would show whatever call was disturbed.
	LockCall = "lock"
	// ServerCall blames a server that has broken its own guarantees.
	ServerCall = "server"
)

// ReuseSuffix is appended to the name of a script in Mechanism.Call if the symptom showed only
// after the script's last release, when a client took the lock again.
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
	// AfterFault means that the symptom needs further calls after a fault. Mechanism.Call then names
	// those calls.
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
	return cmp.Or(map[faulttable.Impact]Trigger{
		faulttable.Delays:         LateCall,
		faulttable.Pauses:         LateCall,
		faulttable.Cuts:           InterruptedCall,
		faulttable.Kills:          InterruptedCall,
		faulttable.Skews:          ClockSkew,
		faulttable.Outage:         ServerDown,
		faulttable.BreaksContract: ServerBroken,
	}[faultinfo.Impact(f)], NoFault)
}

// Kind returns m as the kind of a finding, such as "release/late/two-holders".
func (m Mechanism) Kind() string { return m.Call + "/" + string(m.Trigger) + "/" + string(m.Symptom) }

// Undeclared reports whether the symptom would be allowed if the subject declared another contract.
func (m Mechanism) Undeclared() bool { return m.Declare != history.Contract{} }

// General reports whether m blames neither a call nor a kind of fault.
func (m Mechanism) General() bool { return m.Call == LockCall && m.Trigger == AnyFault }

// SameCall reports whether m and other blame the same call. A general mechanism agrees with any other.
func (m Mechanism) SameCall(other Mechanism) bool {
	return m.General() || other.General() || m.Call == other.Call
}

// ByContract returns the mechanism of a symptom that does not depend on which call was disturbed.
// There are three such cases:
//
//   - Another declared contract would allow the symptom. The lock as a whole is blamed.
//   - The lock has no means to prevent the symptom, and the fault made the server break its own
//     guarantees. The server is blamed.
//   - The lock has no means to prevent the symptom, and the server kept its guarantees. The lock as
//     a whole is blamed.
//
// In any other case, ok is false.
func ByContract(r *executor.Result, s verdict.Symptom) (m Mechanism, ok bool) {
	f := r.Scenario.Probe.Fault
	m = Mechanism{Call: LockCall, Trigger: AnyFault, Symptom: s.Kind, Declare: s.Declare}
	// A limitation is a symptom that the lock has no means to prevent. The grade alone does not
	// identify one, because --strict grades it as a violation. s.Lacks is set even then.
	excusable := s.Grade == verdict.GradeLimitation || s.Lacks != ""
	switch {
	case m.Undeclared():
		m.Trigger = undeclaredTrigger(s.Declare)
	case !excusable:
		return Mechanism{}, false
	case faultinfo.Impact(f) == faulttable.BreaksContract:
		m.Call = ServerCall
		m.Trigger = Trigger(f.Effect)
	}
	return m, true
}

// undeclaredTrigger returns the trigger of the symptoms that declaring c would allow, such as
// "undeclared-fixed".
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

// Grouping says how a workload's failures are grouped into findings. It concerns only bugs. A bug
// is a violation that no declared contract would allow.
type Grouping struct {
	// IDPerProbe gives each probe that shows a bug an ID of its own, even if a simpler probe shows
	// the same mechanism. A baseline that accepts a symptom after one fault then does not accept
	// the symptom after another fault.
	//
	// Set IDPerProbe if the subject's calls cannot be seen, so that only the fault tells bugs
	// apart.
	IDPerProbe bool
	// SameCause reports whether two bugs with the same symptom probably have the same cause. It gets
	// the mechanism of each bug; "simpler" is that of the bug with the simpler probe. If the result
	// is true, the report lists the other bug under the finding of the simpler one. That changes no
	// ID. SameCause must not be nil.
	SameCause func(m, simpler Mechanism) bool
	// ByMechanismAlone lets SameCause alone decide whether one bug is listed under another. If it
	// is false, package explore also compares the probes of the two bugs; see failure.simplifiesTo
	// in that package.
	ByMechanismAlone bool
}
