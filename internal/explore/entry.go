package explore

// This file has a planned probe and its runs. A probe may be run again for two reasons: no run has
// decided it yet, or a finding depends on its failure, which has not recurred yet (see failure.go).

import (
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The repetition of a probe ends when either of these numbers of runs is reached.
const (
	// maxDecided is the most runs that decide something. A symptom thus gets two chances to recur.
	maxDecided = 3
	// maxUndecided is the most runs that decide nothing, for example because the host stalled.
	maxUndecided = 4
)

// An entry is a probe, with its runs so far. It implements workload.Planned, where its
// exported methods are documented.
type entry struct {
	probe script.Probe
	// calls are the calls of the probe's script and continuation. It is empty if they are not known, as
	// with an application.
	calls script.Sequence
	lane  workload.Lane
	// planned is set if the probe is in the present plan. Any other entry is optional, and is left from an
	// earlier plan or from the measurement.
	planned bool
	// order is the probe's place within its part of the queue, for slices.Compare.
	order []int
	// turn is the part of order that does not depend on the yield; see catalog.insert.
	turn []int
	// first is set if the probe runs before most others; see catalog.insert.
	first bool
	// size is the probe's place among all probes from the simplest on, for slices.Compare.
	size []int
	// optional is set if Config.Only does not select the probe. It may still run, to measure the lock
	// or to shrink a finding. If such a run shows a possible violation (see workload.Accuses), the
	// probe counts like a selected one.
	optional bool
	// skipped is set if the probe was dropped: its fault cannot be injected, or a finding has made it
	// redundant.
	skipped bool
	// job is the probe's waiting or running job, or nil.
	job *job
	// runs has the whole runs, and those short ones that accuse the subject.
	runs []run
	// early has the early runs as they were played, unless they are known to be whole; see engine.weigh.
	early []run
	// tries counts the early runs that have started, other than samples.
	tries int
	// failures has one element for each distinct symptom of the runs.
	failures []*failure
	// suspect, if set, is a run that ended in an error for which the lock may be to blame. A later clean
	// run does not make up for it.
	suspect *executor.Result
}

func (x *entry) Probe() script.Probe { return x.probe }

func (x *entry) Ran() bool { return slices.ContainsFunc(x.runs, run.whole) }

// plays reports whether r is a run of the probe as it is planned. An earlier plan may have had another
// fault under the same name, for example at another request.
func (x *entry) plays(r *executor.Result) bool {
	p := *r.Scenario.Probe
	p.Profile = x.probe.Profile
	return x.planned && p == x.probe
}

func (x *entry) Decided() bool { return slices.ContainsFunc(x.runs, run.decided) }

func (x *entry) Optional() bool { return x.optional }

func (x *entry) SetOptional(optional bool) { x.optional = optional }

func (x *entry) Selected() bool {
	accuses := func(r run) bool { return r.short || workload.Accuses(r.Result) } // a short run is kept only if it accuses
	return !x.skipped && (!x.optional || x.suspect != nil || slices.ContainsFunc(x.runs, accuses))
}

// A run is one result of a probe.
type run struct {
	*executor.Result
	// began is the value of the counter tally.ended when the run began, and ended is its value once
	// the run was counted. A run b began after a run a had ended if b.began >= a.ended.
	began, ended int
	// overloaded is set if the host was overloaded during the run. The overload alone may cause
	// timeouts, so such a run does not count as the recurrence of a symptom that depends on timing.
	overloaded bool
	// early is set if the run began before the plan was complete, and may yet be weighed again; see early.go.
	early bool
	// fresh is set if the run shared no process and no server with an earlier one.
	fresh bool
	// sample is set if the run was part of the measurement.
	sample bool
	// short is set if the run may have waited too little, and so does not show that its probe passes.
	short bool
	// accusations has those symptoms of a short run that count. guessed has those that rest on a guess, and so
	// confirm nothing.
	accusations, guessed []verdict.Symptom
}

// symptoms returns the symptoms in the verdict of r that count for its probe.
func (r run) symptoms() []verdict.Symptom {
	if r.short {
		return r.accusations
	}
	return r.Verdict.Symptoms
}

func (r run) whole() bool { return !r.short }

func isUndecided(s verdict.Symptom) bool { return s.Undecided }

// counts reports whether the run is whole, has reached its fault, and has a verdict.
func (r run) counts() bool {
	return r.whole() && r.Outcome.Status != executor.ProbeUnknown && r.Outcome.Status != executor.ProbeNotReached
}

// decided reports whether the run counts, and has no symptom that a stall may have caused.
func (r run) decided() bool {
	return r.counts() && !slices.ContainsFunc(r.Verdict.Symptoms, isUndecided)
}

// countUndecided returns the number of whole runs that decided nothing.
func countUndecided(runs []run) int {
	return len(filter(runs, func(r run) bool { return r.whole() && !r.decided() }))
}

// doubt returns the detail of a symptom of r that would be a violation if it were decided. ok is false
// if r has no such symptom.
func (r run) doubt() (detail string, ok bool) {
	for _, s := range r.symptoms() {
		if s.Undecided && s.Grade == verdict.GradeViolation {
			return s.Detail, true
		}
	}
	return "", false
}

// add adds the run r to x, and returns the failures that r is the first to show.
//
// An undecided symptom never becomes a failure. A decided violation always does. A warning or a
// limitation does unless the status of r is unknown, because the probe is then normally run again.
func (x *entry) add(r run) []*failure {
	known := len(x.failures)
	for _, s := range r.symptoms() {
		if s.Undecided || !s.Violates() && r.Outcome.Status == executor.ProbeUnknown {
			continue
		}
		i := slices.IndexFunc(x.failures, func(f *failure) bool { return sameSymptom(f.symptom, s) })
		if i < 0 {
			i = len(x.failures)
			x.failures = append(x.failures, newFailure(x, r.Result, s))
		}
		x.failures[i].sightings = append(x.failures[i].sightings, sighting{run: r, timing: s.Timing, guessed: r.isGuessed(s)})
	}
	x.runs = append(x.runs, r)
	return x.failures[known:]
}

func (x *entry) simplerThan(other *entry) bool { return slices.Compare(x.size, other.size) < 0 }

// precedes reports whether x is simpler than other, is not slow, and has an earlier turn. A failure of
// other is unlikely to shrink to any other probe, apart from the parts of other; see entry.contains.
func (x *entry) precedes(other *entry) bool {
	return x.lane < workload.LongLane && x.simplerThan(other) && slices.Compare(x.turn, other.turn) < 0
}

// generated reports whether the probe is a generated script, and not a hand-written one, and has no
// fault.
func (x *entry) generated() bool { return !x.probe.HasFault() && x.probe.Script == x.calls.String() }

func (x *entry) Pending() bool { return x.job != nil && !x.Ran() }

// hasEvidence reports whether a run has shown anything that may count against the lock.
func (x *entry) hasEvidence() bool {
	return x.suspect != nil || slices.ContainsFunc(x.runs, func(r run) bool { return len(r.symptoms()) > 0 })
}

// undecided reports whether the probe has run, and needs another run to be decided.
func (x *entry) undecided() bool {
	if !x.Ran() || x.Decided() {
		return false
	}
	// A fault that did not fire gets one more try, because requests vary between runs. A second
	// fault gets none, because the requests after a first fault vary too much.
	if _, doubtful := x.doubt(); doubtful == nil && x.runs[len(x.runs)-1].Outcome.Status == executor.ProbeNotReached {
		return countUndecided(x.runs) == 1 && !x.probe.HasSecond()
	}
	return countUndecided(x.runs) < maxUndecided
}

// doubt returns the detail of an undecided violation, and the run of x that has it, unless another run
// has cleared it up. The run is nil if there is no such violation.
//
// A violation is usually undecided because a recorded stall may explain it, but the lock may be to
// blame all the same. Another run clears it up only if that run has no undecided violation, and got
// at least as far. For example, a run in which the fault did not fire says nothing about what
// followed the fault in another run. No run clears up a symptom that the checker has marked as Suspect.
func (x *entry) doubt() (detail string, in *executor.Result) {
	for _, doubtful := range x.runs {
		if i := slices.IndexFunc(doubtful.symptoms(), func(s verdict.Symptom) bool { return s.Suspect }); i >= 0 {
			return doubtful.symptoms()[i].Detail, doubtful.Result
		}
		clears := func(r run) bool {
			_, alike := r.doubt()
			bothMissed := r.Outcome.Status == executor.ProbeNotReached && doubtful.Outcome.Status == executor.ProbeNotReached
			return !alike && (r.counts() || bothMissed)
		}
		if detail, ok := doubtful.doubt(); ok && !slices.ContainsFunc(x.runs, clears) {
			return detail, doubtful.Result
		}
	}
	return "", nil
}

// Result returns the run that stands for the probe, or nil. In order of preference, that is a run
// with a violation, a suspect run, a run with a milder failure, and the last run that counts. So a
// clean run never hides a failure.
func (x *entry) Result() *executor.Result {
	if i := slices.IndexFunc(x.failures, func(f *failure) bool { return f.symptom.Violates() }); i >= 0 {
		return x.failures[i].run()
	}
	if x.suspect != nil || len(x.runs) == 0 {
		return x.suspect
	}
	if i := slices.IndexFunc(x.failures, func(f *failure) bool { return f.sightings[0].counts() }); i >= 0 {
		return x.failures[i].run()
	}
	for _, r := range slices.Backward(x.runs) {
		if r.counts() {
			return r.Result
		}
	}
	return x.runs[len(x.runs)-1].Result
}

func (x *entry) Is(status executor.ProbeStatus) bool {
	r := x.Result()
	return r != nil && r.Outcome.Status == status
}
