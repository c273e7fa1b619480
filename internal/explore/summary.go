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
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Summary is the result of probing one subject on one backend.
type Summary struct {
	// Scenario has the subject, the backend and the lease settings. Its Probe is nil.
	Scenario scenario.Scenario
	// Library is the name of the subject, or a program's own description of itself.
	Library string
	// Server is the name and version of the server.
	Server string
	// Contract is what a library declares. The contract of an application is in the Params of its runs.
	Contract history.Contract
	// Profile is what was measured about the subject.
	Profile history.Profile
	// Calls are the victim's requests without faults, in the order of the scripts.
	Calls []workload.Call
	// Probes has one run of each probe, in the order of the plan. For a probe that was repeated, it is
	// the run that decided the probe's status. Any other runs that findings show come last. Each run
	// has a Scenario.Probe and an Outcome.
	Probes []*executor.Result
	// Findings are ordered with violations first.
	Findings []finding.Finding
	// Coverage says how deep the probes went.
	Coverage workload.Coverage
	// Seen has a line for each kind of harm that was seen, but that a limitation or a stall explains.
	Seen []string
	// NotTested lists what could not be probed.
	NotTested []workload.NotTested
	// Notes are remarks for the user, such as that the clients could not share a process.
	Notes []string
	// Incomplete, if set, says why the verdict cannot be OK, whatever the probes showed.
	Incomplete string
	// Doubt, if set, names a probe that is in doubt although its run in Probes hides that, and gives the
	// reason; see entry.hiddenDoubt. The verdict cannot be OK then.
	Doubt string
	// Doubtful is the run that raised Doubt, or nil. Probes may have another run of the same probe.
	Doubtful *executor.Result
	// Planned is the number of probes. It is greater than len(Probes) only if the run ended early.
	Planned int
	// Listed has, with Config.List, the names of the probes in the order in which they would start.
	Listed []string
	// Interrupted reports that the context of Run ended before the run did.
	Interrupted bool
	// OutOfBudget is set if Config.Budget ended before the probes did. It says how much was not
	// tried. The verdict cannot be OK then.
	OutOfBudget string
	// Wall is how long the run took.
	Wall time.Duration
}

// Count returns the number of probes with the given status.
func (s *Summary) Count(status executor.ProbeStatus) int {
	return len(filter(s.Probes, func(r *executor.Result) bool { return r.Outcome.Status == status }))
}

// Verdict returns Violation if a finding fails. Otherwise it returns OK, or Unknown with the reason
// if too little was tested to say that.
func (s *Summary) Verdict() (status verdict.Status, reason string) {
	switch {
	case slices.ContainsFunc(s.Findings, finding.Finding.Fails):
		return verdict.Violation, ""
	case s.Interrupted:
		return verdict.Unknown, "interrupted"
	case s.Incomplete != "":
		return verdict.Unknown, s.Incomplete
	case s.OutOfBudget != "":
		return verdict.Unknown, s.OutOfBudget
	case slices.ContainsFunc(s.Findings, func(f finding.Finding) bool { return f.Unconfirmed }):
		return verdict.Unknown, "a finding is unconfirmed: it has not recurred, and may be due to an unrecorded stall or a guessed wait"
	case s.Doubt != "":
		return verdict.Unknown, s.Doubt
	}
	if undecided := s.Undecided(); len(undecided) > 0 {
		r := undecided[0]
		count := humanize.Counted(s.Count(executor.ProbeUnknown), "probe")
		return verdict.Unknown, fmt.Sprintf("%s undecided; %s: %s", count, r.Scenario.Probe.Name(), r.Outcome.Reason)
	}
	// Some fault must have fired at every point. A probe with a second fault counts as having
	// reached its point, because its parent has, and its own status may refer to the second fault.
	reached := map[script.Point]bool{}
	for _, r := range s.Probes {
		p := r.Scenario.Probe
		reached[p.Point] = reached[p.Point] || p.HasSecond() || r.Outcome.Status != executor.ProbeNotReached
	}
	for _, r := range s.Probes {
		if p := r.Scenario.Probe.Point; !reached[p] && !mayBePoll(r) {
			return verdict.Unknown, fmt.Sprintf("no fault reached request %d of the step %s; the lock's requests vary between runs",
				p.Index, p.Step)
		}
	}
	if len(s.Probes) == 0 {
		return verdict.Unknown, "no probe could be run"
	}
	return verdict.OK, ""
}

// Undecided returns the unknown probes that keep the verdict from being OK. One in which only a warning is in
// doubt does not.
func (s *Summary) Undecided() []*executor.Result {
	return filter(s.Probes, func(r *executor.Result) bool {
		return r.Outcome.Status == executor.ProbeUnknown && r.Verdict.Verdict != verdict.OK
	})
}

// mayBePoll reports whether the fault of r may have missed its request only because that request
// repeats an earlier one, and was not needed this time. The requests of an unknown protocol all look
// alike, so they are taken for repetitions only in a step that polls or renews.
func mayBePoll(r *executor.Result) bool {
	p := r.Scenario.Probe
	opaque := slices.ContainsFunc(r.Requests, func(q wire.Request) bool { return q.Opaque && !q.Background })
	return p.Fault.Nth > 1 && (p.FindStep().Repeats || !opaque)
}
