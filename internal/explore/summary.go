package explore

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Summary is the result of probing one lock on one backend.
type Summary struct {
	// Scenario has the subject, the backend and the lease settings. Its Probe is nil.
	Scenario scenario.Scenario
	// Library is the subject's own description, and Server the name and version of the server.
	Library, Server string
	Profile         history.Profile
	// Calls are the victim's requests without faults, in the order of the scripts.
	Calls []Call
	// Probes has one run of each probe, in a fixed order. Each has Scenario.Probe and Outcome. For a
	// probe that was repeated, it is the run that decided the status. Any other runs that findings show follow.
	Probes []*executor.Result
	// Findings are ordered with violations first.
	Findings []finding.Finding
	// Coverage says how deep the probes went.
	Coverage Coverage
	// Seen has a line for each kind of harm that was seen, but that no violation among Findings shows.
	Seen []string
	// NotTested lists what could not be probed.
	NotTested []NotTested
	// Notes are remarks on the measurement, such as request counts that vary.
	Notes []string
	// Incomplete, if set, says why the verdict cannot be OK, whatever the probes showed.
	Incomplete string
	// Planned is the number of probes. It is greater than len(Probes) only if the run ended early.
	Planned     int
	Interrupted bool
	Wall        time.Duration
}

// Call lists the requests of one step of a script.
type Call struct {
	Step string `json:"step"`
	// Ops has the operation of each request; Ops[i] is the request with Point.Index i+1.
	Ops  []string `json:"ops"`
	step script.Step
}

// Coverage is the bounds up to which a run was exhaustive.
type Coverage struct {
	// All scripts of up to Depth calls were run, and up to Reach calls one for each call in each state.
	Depth int `json:"depth"`
	Reach int `json:"reach"`
	// Every fault was injected at Requests requests, and at Second more that followed a fault.
	Requests int `json:"requests"`
	Second   int `json:"second_requests"`
	// Files reports that the requests are file calls. Those that change nothing got only the faults of hitsPassiveCalls.
	Files bool `json:"files,omitempty"`
	// All sequences of up to Continued calls followed each situation that a fault left, or else every fault.
	Continued           int  `json:"continued"`
	EveryFaultContinued bool `json:"every_fault_continued,omitempty"`
	// Partial reports that probes were left out, so that none of this is claimed.
	Partial bool `json:"partial,omitempty"`
}

// String describes c in one sentence. It is empty if nothing is claimed.
func (c Coverage) String() string {
	if c.Partial || c.Depth == 0 {
		return ""
	}
	text := fmt.Sprintf("all scripts of up to %d calls", c.Depth)
	if c.Reach > c.Depth {
		text += fmt.Sprintf(", and each call in each state up to %d", c.Reach)
	}
	text += "; every fault"
	if c.Requests > 0 {
		text += " at " + humanize.Counted(c.Requests, "request")
	}
	if c.EveryFaultContinued {
		text += fmt.Sprintf(", then %d calls", c.Continued)
	} else if c.Continued > 0 {
		text += fmt.Sprintf(", then %d calls from each outcome", c.Continued)
	}
	if c.Second > 0 {
		text += fmt.Sprintf("; a second fault at %d more", c.Second)
	}
	if c.Files {
		text += "; but only a delay, an error and a pause at file calls that change nothing"
	}
	return text
}

// The grades.
const (
	Violation  = verdict.GradeViolation
	Warning    = verdict.GradeWarning
	Limitation = verdict.GradeLimitation
)

// NotTested is a fault or script that was left out.
type NotTested struct {
	What string `json:"what"`
	// Why gives the reason and, if there is one, the remedy.
	Why string `json:"why"`
}

// Count returns the number of probes with the given status.
func (s *Summary) Count(status executor.ProbeStatus) int {
	n := 0
	for _, r := range s.Probes {
		if r.Outcome.Status == status {
			n++
		}
	}
	return n
}

// Verdict returns Violation if a finding fails. Otherwise it returns
// OK, or Unknown with the reason if too little was tested.
func (s *Summary) Verdict() (status verdict.Status, reason string) {
	switch {
	case slices.ContainsFunc(s.Findings, finding.Finding.Fails):
		return verdict.Violation, ""
	case s.Interrupted:
		return verdict.Unknown, "interrupted"
	case s.Incomplete != "":
		return verdict.Unknown, s.Incomplete
	case slices.ContainsFunc(s.Findings, func(f finding.Finding) bool { return f.Unconfirmed }):
		return verdict.Unknown, "a finding is unconfirmed"
	}
	if undecided := s.Undecided(); len(undecided) > 0 {
		r, count := undecided[0], humanize.Counted(s.Count(executor.ProbeUnknown), "probe")
		return verdict.Unknown, fmt.Sprintf("%s undecided; %s: %s", count, r.Scenario.Probe.Name(), r.Outcome.Reason)
	}
	reached := map[script.Point]bool{}
	for _, r := range s.Probes {
		p := r.Scenario.Probe
		reached[p.Point] = reached[p.Point] || p.HasSecond() || r.Outcome.Status != executor.ProbeNotReached
	}
	for _, r := range s.Probes {
		if p := r.Scenario.Probe.Point; !reached[p] && !mayBePoll(r) {
			return verdict.Unknown, fmt.Sprintf("no fault reached request %d of the step %s; the lock's requests vary between runs", p.Index, p.Step)
		}
	}
	if len(s.Probes) == 0 {
		return verdict.Unknown, "no probe could be run"
	}
	return verdict.OK, ""
}

// Undecided returns the unknown probes that keep the verdict from being OK.
func (s *Summary) Undecided() []*executor.Result {
	return filter(s.Probes, func(r *executor.Result) bool {
		return r.Outcome.Status == executor.ProbeUnknown && !doubtsOnlyWarnings(r.Verdict)
	})
}

// doubtsOnlyWarnings reports whether an unknown probe has a warning at worst, which would not fail the run either.
func doubtsOnlyWarnings(v verdict.Verdict) bool {
	graver := func(s verdict.Symptom) bool { return s.Grade == verdict.GradeViolation }
	return v.Vacuous == "" && len(v.Symptoms) > 0 && !slices.ContainsFunc(v.Symptoms, graver)
}

// mayBePoll reports whether a probe may have missed its request because it repeats an earlier one and was
// not needed. Opaque writes all look alike, so that holds for them only in a step that repeats.
func mayBePoll(r *executor.Result) bool {
	p := r.Scenario.Probe
	opaque := slices.ContainsFunc(r.Requests, func(q wire.Request) bool { return q.Opaque && !q.Background })
	return p.Fault.Nth > 1 && (p.FindStep().Repeats || !opaque)
}
