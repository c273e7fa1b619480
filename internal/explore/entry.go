package explore

// This file has the rule of repetition. A probe is run again while its result is in doubt. That is
// so if no run has decided the probe, or if the probe is the simplest of a finding and its symptom
// has shown only once.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/registry"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The repetition of a probe ends when either of these numbers of runs is reached.
const (
	// maxDecided is the most runs that decide something. A symptom thus gets two chances to recur.
	maxDecided = 3
	// maxUndecided is the most runs that decide nothing, for example because the host stalled.
	maxUndecided = 4
)

// An entry is a planned probe, with its runs so far. It implements workload.Planned, where its
// exported methods are documented.
type entry struct {
	probe script.Probe
	// calls are the calls of the probe's script and continuation. It is empty if they are not known, as
	// with an application.
	calls script.Sequence
	lane  workload.Lane
	// order is the probe's place within its part of the queue, for slices.Compare.
	order []int
	// size is the probe's place among all probes from the simplest on, for slices.Compare.
	size []int
	// optional is set if Config.Only does not select the probe. It may still run, to measure the lock or
	// to shrink a finding.
	optional bool
	// skipped is set if the probe was dropped: its fault cannot be injected, a finding has made it
	// redundant, or the budget has ended.
	skipped bool
	// job is the probe's waiting or running job, or nil.
	job  *job
	runs []run
	// failures has one element for each distinct symptom of the runs.
	failures []*failure
	// suspect, if set, is a run that ended in an error for which the lock may be to blame. A later clean
	// run does not make up for it.
	suspect *executor.Result
}

func (x *entry) Probe() script.Probe { return x.probe }

func (x *entry) Ran() bool { return len(x.runs) > 0 }

func (x *entry) Decided() bool { return slices.ContainsFunc(x.runs, run.decided) }

func (x *entry) Optional() bool { return x.optional }

func (x *entry) SetOptional(optional bool) { x.optional = optional }

func (x *entry) Selected() bool { return !x.optional && !x.skipped }

// A run is one result of a probe.
type run struct {
	*executor.Result
	// overloaded is set if the run repeated a failure while the host was overloaded. Any timeout would
	// recur then, so the run confirms none, and does not count toward maxDecided.
	overloaded bool
}

func isUndecided(s verdict.Symptom) bool { return s.Undecided }

// counts reports whether the run reached its fault, and has a verdict.
func (r run) counts() bool {
	return r.Outcome.Status != executor.ProbeUnknown && r.Outcome.Status != executor.ProbeNotReached
}

// decided reports whether the run counts, and has no symptom that a stall may have caused.
func (r run) decided() bool {
	return r.counts() && !slices.ContainsFunc(r.Verdict.Symptoms, isUndecided)
}

// countUndecided returns the number of runs that decided nothing.
func countUndecided(runs []run) int {
	return len(filter(runs, func(r run) bool { return !r.decided() }))
}

// usedUp reports whether a probe with these runs may not be repeated any more.
func usedUp(runs []run) bool {
	decided := filter(runs, func(r run) bool { return r.decided() && !r.overloaded })
	return countUndecided(runs) >= maxUndecided || len(decided) >= maxDecided
}

// add adds the run r to x, and returns the failures that r is the first to show.
func (x *entry) add(r run) []*failure {
	known := len(x.failures)
	for _, s := range r.Verdict.Symptoms {
		isKnown := slices.ContainsFunc(x.failures, func(f *failure) bool { return sameSymptom(f.symptom, s) })
		if r.counts() && !s.Undecided && !isKnown {
			x.failures = append(x.failures, &failure{
				entry:     x,
				first:     len(x.runs),
				symptom:   s,
				mechanism: namerOf(r.Result).Name(r.Result, s),
				features:  featuresOf(r.Result, s),
			})
		}
	}
	x.runs = append(x.runs, r)
	return x.failures[known:]
}

func (x *entry) simplerThan(other *entry) bool { return slices.Compare(x.size, other.size) < 0 }

// generated reports whether the probe is a generated script, and not a hand-written one, and has no
// fault.
func (x *entry) generated() bool { return !x.probe.HasFault() && x.probe.Script == x.calls.String() }

func (x *entry) Pending() bool { return x.job != nil && len(x.runs) == 0 }

// hasEvidence reports whether a run has shown anything that may count against the lock.
func (x *entry) hasEvidence() bool {
	return x.suspect != nil || slices.ContainsFunc(x.runs, func(r run) bool { return len(r.Verdict.Symptoms) > 0 })
}

// undecided reports whether the probe has run, and needs another run to be decided.
func (x *entry) undecided() bool {
	if !x.Ran() || x.Decided() {
		return false
	}
	// A fault that did not fire gets one more try, because requests vary between runs. A second
	// fault gets none, because the requests after a first fault vary too much.
	if x.runs[len(x.runs)-1].Outcome.Status == executor.ProbeNotReached {
		return len(x.runs) == 1 && !x.probe.HasSecond()
	}
	return !usedUp(x.runs)
}

// Result returns the run that stands for the probe, or nil. In order of preference, that is a run
// with a violation, a suspect run, a run with a milder failure, and the last run that counts. A
// clean run never hides a violation: if the violation needed to recur and did not, the probe is
// unknown.
func (x *entry) Result() *executor.Result {
	violations := filter(x.failures, func(f *failure) bool { return f.symptom.Violates() })
	if i := slices.IndexFunc(violations, (*failure).stands); i >= 0 {
		return violations[i].run()
	}
	if len(violations) > 0 {
		return violations[0].asUnknown()
	}
	if x.suspect != nil || len(x.runs) == 0 {
		return x.suspect
	}
	if i := slices.IndexFunc(x.failures, (*failure).stands); i >= 0 {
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

// A failure is one symptom of one probe.
type failure struct {
	entry *entry
	// first is the index in entry.runs of the first run that showed the symptom. The other fields describe
	// that run.
	first   int
	symptom verdict.Symptom
	// mechanism is the name that the workload has given to the failure.
	mechanism workload.Mechanism
	// features are the unusual calls that preceded the symptom; see featuresOf.
	features []string
}

// namerOf returns what names the failures of r.
func namerOf(r *executor.Result) workload.Namer {
	return registry.ForKind(cmp.Or(r.Params.Kind, r.Scenario.Kind))
}

// sameSymptom reports whether a and b have the same kind and grade, and would be excused by the same
// declaration or the same lack of the lock.
func sameSymptom(a, b verdict.Symptom) bool {
	sameGrade := a.Grade == b.Grade && a.Undecided == b.Undecided
	sameExcuse := a.Declare == b.Declare && a.Lacks == b.Lacks
	return a.Kind == b.Kind && sameGrade && sameExcuse
}

// runs returns the first run that showed f, and all later runs of its probe.
func (f *failure) runs() []run { return f.entry.runs[f.first:] }

// run returns the first run that showed f.
func (f *failure) run() *executor.Result { return f.runs()[0].Result }

// shown returns the number of runs that showed f. A timeout that recurred during an overload is not
// counted.
func (f *failure) shown() int {
	n := 1
	for _, r := range f.runs()[1:] {
		recurs := slices.ContainsFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return sameSymptom(f.symptom, s) })
		if recurs && (!r.overloaded || !f.symptom.Timing) {
			n++
		}
	}
	return n
}

// proven reports whether no unnoticed stall of the host can explain f, because its symptom does not
// depend on timing or has recurred.
func (f *failure) proven() bool { return !f.symptom.Timing || f.shown() > 1 }

// needsRepetition reports whether the probe must run again before f is reported as a finding. Every
// violation is repeated, but a warning only if it depends on timing.
func (f *failure) needsRepetition() bool {
	matters := f.symptom.Violates() || f.symptom.Grade == verdict.GradeWarning && f.symptom.Timing
	return matters && f.shown() == 1 && !usedUp(f.runs())
}

// rare reports whether f has shown only once, although its probe was repeated as often as allowed.
func (f *failure) rare() bool { return f.shown() == 1 && usedUp(f.runs()) }

// stands reports whether f belongs in a finding. A symptom that depends on timing and did not recur
// does not.
func (f *failure) stands() bool { return f.proven() || !f.rare() }

// asUnknown returns a copy of the run of a failure that does not stand, with the status unknown.
func (f *failure) asUnknown() *executor.Result {
	r := *f.run()
	o := *r.Outcome
	r.Outcome = &o
	o.Status = executor.ProbeUnknown
	o.Reason = fmt.Sprintf("in 1 of %d runs, %s%s", len(f.runs()), f.symptom.Detail, Needs(o.Earlier))
	if n := countUndecided(f.runs()[1:]); n > 0 {
		o.Reason += fmt.Sprintf("; %d of the others were undecided", n)
	}
	return &r
}

// Needs returns the end of a sentence about a symptom that did not recur in new processes. earlier
// names the probes that the victim's process had served before it showed the symptom, which may have
// left some state behind. The result is empty if there are none.
func Needs(earlier []string) string {
	const named = 3
	if len(earlier) == 0 {
		return ""
	}
	return fmt.Sprintf("; it did not recur in new processes, and may need the %d earlier probes of its process, lastly %v",
		len(earlier), earlier[max(0, len(earlier)-named):])
}
