package harness

import (
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
)

// ProbeStatus is the result of one probe.
type ProbeStatus string

// The statuses of a probe.
const (
	ProbeOK        ProbeStatus = "ok"
	ProbeViolation ProbeStatus = "violation"
	// ProbeLimitation means that the victim went on believing in a lease that had ended, in a lock
	// that offers nothing against that, or that the server broke its contract.
	ProbeLimitation ProbeStatus = "limitation"
	// ProbeNotReached means that the fault did not fire.
	ProbeNotReached ProbeStatus = "not reached"
	// ProbeUnknown means that the run decides nothing, for example because the host stalled.
	ProbeUnknown ProbeStatus = "unknown"
)

// Outcome is what a probe showed.
type Outcome struct {
	Status ProbeStatus `json:"status"`
	// Reason says why the status is ProbeNotReached or ProbeUnknown.
	Reason string `json:"reason,omitempty"`
	// Symptoms are what went wrong, violations first.
	Symptoms []Symptom `json:"symptoms,omitempty"`
	// Validity is how long the first grant of scenario.ScriptExpiry was valid for its holder, or 0 if the
	// lock has no deadline.
	Validity time.Duration `json:"validity_ns,omitempty"`
	// Steps are the parts of the script that were run, in order.
	Steps []StepSpan `json:"steps,omitempty"`
}

// Symptom is one way in which a probe went wrong.
type Symptom struct {
	Kind SymptomKind `json:"kind"`
	// Limitation reports that the symptom is not a violation.
	Limitation bool `json:"limitation,omitempty"`
	// Timing reports that a slow host or server could have caused it, so that it must be repeated.
	Timing bool `json:"timing,omitempty"`
	// Property is the name of the property in package linearizability that it belongs to.
	Property string `json:"property"`
	// Detail describes it in one sentence, and Note in a few words, such as "two holders".
	Detail string `json:"detail"`
	Note   string `json:"note"`
	// Client is the client that it showed at, and At the true time. Often that is the time of one of
	// the client's events.
	Client int           `json:"client"`
	At     time.Duration `json:"at_ns"`
}

// SymptomKind classifies symptoms. The kind of a broken promise is the name of its property.
type SymptomKind string

// The symptoms that are checked for every lock.
const (
	// TwoHolders means that more clients believed that they held the lock than it allows.
	TwoHolders SymptomKind = "two-holders"
	// StaleHolder means that a holder still believed in a lease that had ended, when another client
	// was granted the lock.
	StaleHolder SymptomKind = "stale-holder"
	// NeverTold means that such a holder got no loss signal after the fault, though the lock has one.
	NeverTold SymptomKind = "never-told"
	// SharedByThreads means that two threads of one client held the lock at once.
	SharedByThreads SymptomKind = "shared-by-threads"
	// WriterInDowngrade means that a downgrade succeeded, though another writer held the lock meanwhile.
	WriterInDowngrade SymptomKind = "writer-in-downgrade"
	// LeaseLost means that an undisturbed holder lost the lock within its lease.
	LeaseLost SymptomKind = "lease-lost"
	// ExpiredGrant means that an undisturbed client was granted a lease that had already expired.
	ExpiredGrant SymptomKind = "expired-grant"
	// Stuck means that nobody held the lock, and an undisturbed client could not acquire it.
	Stuck SymptomKind = "stuck"
	// NoRecovery means that only the victim could not acquire it.
	NoRecovery SymptomKind = "no-recovery"
	// NotFreed means that the lock was refused after a successful release.
	NotFreed SymptomKind = "not-freed"
	// MissedRelease means that a waiter slept on while the lock was free.
	MissedRelease SymptomKind = "missed-release"
	// CallHangs means that a call did not return, and CallFails that it failed without a fault.
	CallHangs SymptomKind = "call-hangs"
	CallFails SymptomKind = "call-fails"
	// RequestsContinue means that a client kept sending requests for a lock that it had given up.
	RequestsContinue SymptomKind = "requests-continue"
)

// StepSpan is the true time in which a step of a script ran.
type StepSpan struct {
	Step scenario.Step `json:"step"`
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
	// The requests of the step are Result.Requests[First:End]. Times would not tell, because in the
	// simulator much happens at one instant.
	First int `json:"first_request"`
	End   int `json:"end_request"`
}
