package executor

import (
	"time"

	"github.com/lockproof/lockproof/internal/executor/script"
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
	// ProbeWarning means that a brief fault cost a lease or blocked the lock, and nobody was misled.
	ProbeWarning ProbeStatus = "warning"
	// ProbeNotReached means that the fault did not fire.
	ProbeNotReached ProbeStatus = "not reached"
	// ProbeNoTakeover means that nothing went wrong, but that no standby took over from the leader whom the fault stopped.
	ProbeNoTakeover ProbeStatus = "no takeover"
	// ProbeUnknown means that the run decides nothing, for example because the host stalled.
	ProbeUnknown ProbeStatus = "unknown"
)

// Outcome is what a probe did. What went wrong is in the symptoms of its verdict.
type Outcome struct {
	Status ProbeStatus `json:"status"`
	// Reason says why the status is ProbeNotReached or ProbeUnknown.
	Reason string `json:"reason,omitempty"`
	// Validity is how long the first grant was valid for its holder, or 0 if the lock has no deadline.
	Validity time.Duration `json:"validity_ns,omitempty"`
	// ContenderLacksDeadline reports that the contender was granted a lease without a deadline.
	ContenderLacksDeadline bool `json:"-"`
	// StandbyTookLock reports that the standby of an application was granted the lock after the leader's fault.
	StandbyTookLock bool `json:"standby_took_lock,omitempty"`
	// Manual and Closes are as in history.Profile, for the first grant.
	Manual, Closes bool `json:"-"`
	// Situation is the state in which the fault left the clients, if a continuation can follow.
	Situation *script.Situation `json:"-"`
	// Steps are the parts of the script that were run, in order.
	Steps []StepSpan `json:"steps,omitempty"`
	// Stray is a line that a program wrote among the messages of the protocol, or "".
	Stray string `json:"-"`
	// Earlier names the probes that the victim's process had served before.
	Earlier []string `json:"-"`
}

// StepSpan is the true time in which a step of a script ran.
type StepSpan struct {
	Step string        `json:"step"`
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
	// The requests of the step are Result.Requests[First:End]. Times would not tell, because in the
	// simulator much happens at one instant.
	First int `json:"first_request"`
	End   int `json:"end_request"`
}
