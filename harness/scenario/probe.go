package scenario

import "strconv"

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
	return "holder " + strconv.Itoa(client)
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
	// Profile is what was measured about the lock. Scripts take their timing from it.
	Profile Profile `json:"profile,omitzero"`
}

// Script names a sequence of calls.
type Script string

// Step names a part of a script in which the victim makes requests.
type Step string

// ProbeFault names the fault of a probe.
type ProbeFault string

// Reaction names a variant of a probe.
type Reaction string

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
	// PollEvery is the interval between a waiter's requests, or 0 if it does not poll.
	PollEvery Duration `json:"poll_every,omitzero"`
	// HandOff is the time from a release to the grant to a waiter.
	HandOff Duration `json:"hand_off,omitzero"`
	// Deadline, LossSignal and Tokens report how a holder can tell that its lease has ended.
	Deadline   bool `json:"deadline,omitempty"`
	LossSignal bool `json:"loss_signal,omitempty"`
	Tokens     bool `json:"tokens,omitempty"`
}
