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
	// Steps are the parts of the script that were run, in order.
	Steps []StepSpan `json:"steps,omitempty"`
}

// Symptom is one way in which a probe went wrong.
type Symptom struct {
	Kind SymptomKind `json:"kind"`
	// Limitation reports that the symptom is not a violation.
	Limitation bool `json:"limitation,omitempty"`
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

// SymptomKind classifies symptoms, such as "two-holders" or "stuck".
type SymptomKind string

// StepSpan is the true time in which a step of a script ran.
type StepSpan struct {
	Step scenario.Step `json:"step"`
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
}
