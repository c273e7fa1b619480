package executor

import (
	"time"

	"github.com/lockproof/lockproof/internal/executor/script"
)

// A ProbeStatus sums up the result of one probe.
type ProbeStatus string

// The statuses of a probe.
const (
	// ProbeOK means that the checker found nothing wrong.
	ProbeOK ProbeStatus = "ok"
	// ProbeViolation means that the lock broke a rule that it must keep.
	ProbeViolation ProbeStatus = "violation"
	// ProbeLimitation means that something went wrong that this kind of lock cannot prevent. For
	// example, the victim went on trusting a lease that had ended, and the lock has no loss signal.
	// Another example is a fault that made the server break its own guarantees.
	ProbeLimitation ProbeStatus = "limitation"
	// ProbeWarning means that a brief fault made a holder lose its lease, or made clients wait
	// needlessly. No client wrongly believed that it held the lock.
	ProbeWarning ProbeStatus = "warning"
	// ProbeNotReached means that the fault did not fire, for example because the victim never sent
	// the request at which the fault was aimed.
	ProbeNotReached ProbeStatus = "not reached"
	// ProbeNoTakeover means that a fault stopped the leader of an application, and that no standby
	// took over. The checker found nothing wrong, but the probe did not get to test a takeover.
	ProbeNoTakeover ProbeStatus = "no takeover"
	// ProbeUnknown means that the run allows no verdict, for example because the host stalled.
	ProbeUnknown ProbeStatus = "unknown"
)

// An Outcome is the part of a Result that only a probe has. It contains the probe's status, and
// observations that are used to choose later probes. What went wrong, if anything, is in
// Result.Verdict.Symptoms.
type Outcome struct {
	Status ProbeStatus `json:"status"`
	// Reason says why the status is ProbeNotReached or ProbeUnknown.
	Reason string `json:"reason,omitempty"`
	// Declined names a fault that never fired because the protocol does not allow it at the request at
	// which it was aimed, as in "error-reply at COMMIT". It is "" if there is none.
	Declined string `json:"declined,omitempty"`
	// Validity is the time from the victim's first grant to the deadline of that lease, or 0 if the
	// lease has no deadline.
	Validity time.Duration `json:"validity_ns,omitempty"`
	// ContenderLacksDeadline reports that the contender was granted a lease without a deadline.
	ContenderLacksDeadline bool `json:"-"`
	// StandbyTookLock reports that a standby of an application was granted the lock after the fault
	// had hit the leader.
	StandbyTookLock bool `json:"standby_took_lock,omitempty"`
	// LeadLost reports that a replica of an application worked after its lease seemed to have ended, and
	// that no rival could be brought to ask for the lock at that time.
	LeadLost bool `json:"lead_lost,omitempty"`
	// Superseded reports that the measurement has played the probe again, so that this run does not stand for it.
	Superseded bool `json:"-"`
	// Manual reports that the victim's first lease could be renewed by an explicit call.
	Manual bool `json:"-"`
	// Closes reports that the victim's client has a Close method.
	Closes bool `json:"-"`
	// Situation says what the victim and the contender were doing after the fault, such as holding
	// the lock or waiting for it. It is used to plan follow-ups, which repeat the fault and then
	// make further calls. Those calls must fit the situation: for example, only a client with a
	// lease can release it. Situation is nil if no call can follow, for example after a crash.
	Situation *script.Situation `json:"-"`
	// Steps are the named parts of the probe that were run, such as "acquire" and "hold", in order.
	Steps []StepSpan `json:"steps,omitempty"`
	// CallsBegan has the true time at which each call of a generated script and of its continuation
	// began, counted from the start of the probe. It lacks the calls that were never made.
	CallsBegan []time.Duration `json:"calls_began_ns,omitempty"`
	// Stray is a line of a program's standard output that was not a message of the adapter
	// protocol, or "" if there was none. The line is shown to the author of the adapter.
	Stray string `json:"-"`
	// Earlier names the probes that ran in the victim's process before this one. A failure may
	// depend on state that those probes left in the process.
	Earlier []string `json:"-"`
}

// A StepSpan says when one named part of a probe ran, and which requests were sent in it.
type StepSpan struct {
	// Step is the name of the part, such as script.StepAcquire.
	Step string `json:"step"`
	// From and To are the true times at which the step began and ended, counted from the start of
	// the probe.
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
	// The requests of the step are Result.Requests[First:End]. From and To are not enough to find
	// them, because in the simulator several steps can happen at the same instant.
	First int `json:"first_request"`
	End   int `json:"end_request"`
}
