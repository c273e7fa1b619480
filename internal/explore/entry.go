package explore

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The rule of repetition: a probe is run again while its result is in doubt, which it is if no run has decided it, or
// if it names a finding whose symptom has shown only once. That ends after either of these numbers of runs.
const (
	maxDecided   = 3
	maxUndecided = 4
)

// An entry is a planned probe, with its runs so far.
type entry struct {
	probe script.Probe
	calls script.Sequence
	lane  lane
	// order is its place in the queue, and size its place from the simplest probe on. Both are for slices.Compare.
	order, size []int
	// optional is set if Config.Only does not select it. It may still run, to measure the lock or to shrink a finding.
	optional bool
	// skipped is set if it is not run after all.
	skipped bool
	// job is its waiting or running job, or nil.
	job  *job
	runs []run
	// failures has the distinct symptoms of its runs.
	failures []*failure
	// suspect is a run that ended in an error for which the lock may be to blame. No later run makes up for that.
	suspect *executor.Result
}

// A run is one result of a probe.
type run struct {
	*executor.Result
	// overloaded is set for a repetition during an overload, in which any timeout would recur. It is made up for.
	overloaded bool
}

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

// usedUp reports whether no further run follows these.
func usedUp(runs []run) bool {
	decided := filter(runs, func(r run) bool { return r.decided() && !r.overloaded })
	return countUndecided(runs) >= maxUndecided || len(decided) >= maxDecided
}

// add adds a run, and returns the failures that it is the first to show.
func (x *entry) add(r run) []*failure {
	known := len(x.failures)
	for _, s := range r.Verdict.Symptoms {
		isKnown := slices.ContainsFunc(x.failures, func(f *failure) bool { return sameSymptom(f.symptom, s) })
		if r.counts() && !s.Undecided && !isKnown {
			x.failures = append(x.failures, &failure{
				entry: x, first: len(x.runs), symptom: s, mechanism: mechanismOf(r.Result, s), features: featuresOf(r.Result, s),
			})
		}
	}
	x.runs = append(x.runs, r)
	return x.failures[known:]
}

func (x *entry) simplerThan(other *entry) bool { return slices.Compare(x.size, other.size) < 0 }

// generated reports whether the probe is a generated script without a fault.
func (x *entry) generated() bool { return !x.probe.HasFault() && x.probe.Script == x.calls.String() }

// pending reports whether the probe's first run is waiting or under way.
func (x *entry) pending() bool { return x.job != nil && len(x.runs) == 0 }

// hasEvidence reports whether a run has shown anything that may count against the lock.
func (x *entry) hasEvidence() bool {
	return x.suspect != nil || slices.ContainsFunc(x.runs, func(r run) bool { return len(r.Verdict.Symptoms) > 0 })
}

// undecided reports whether the probe has run, and needs another run to be decided.
func (x *entry) undecided() bool {
	if len(x.runs) == 0 || slices.ContainsFunc(x.runs, run.decided) {
		return false
	}
	if x.runs[len(x.runs)-1].Outcome.Status == executor.ProbeNotReached { // requests vary, above all after a fault
		return len(x.runs) == 1 && !x.probe.HasSecond()
	}
	return !usedUp(x.runs)
}

// result returns the run that stands for the probe, or nil. A clean run never hides a violation: if that did not
// recur, the probe is unknown.
func (x *entry) result() *executor.Result {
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

func (x *entry) is(status executor.ProbeStatus) bool {
	r := x.result()
	return r != nil && r.Outcome.Status == status
}

// A failure is one symptom of one probe.
type failure struct {
	entry *entry
	// first is the index of the first run that showed it. The other fields describe that run.
	first     int
	symptom   verdict.Symptom
	mechanism mechanism
	features  []string
}

// sameSymptom reports whether a and b have the same kind and grade, and the same excuse.
func sameSymptom(a, b verdict.Symptom) bool {
	sameGrade := a.Grade == b.Grade && a.Undecided == b.Undecided
	sameExcuse := a.Declare == b.Declare && a.Lacks == b.Lacks
	return a.Kind == b.Kind && sameGrade && sameExcuse
}

// runs returns the first run that showed f, and its repetitions.
func (f *failure) runs() []run { return f.entry.runs[f.first:] }

func (f *failure) run() *executor.Result { return f.runs()[0].Result }

// shown returns the number of runs that showed f.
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

// proven reports whether no unnoticed stall of the host can explain f.
func (f *failure) proven() bool { return !f.symptom.Timing || f.shown() > 1 }

// needsRepetition reports whether the probe must run again before f names a finding.
func (f *failure) needsRepetition() bool {
	matters := f.symptom.Violates() || f.symptom.Grade == verdict.GradeWarning && f.symptom.Timing
	return matters && f.shown() == 1 && !usedUp(f.runs())
}

// rare reports whether the probe was repeated in vain.
func (f *failure) rare() bool { return f.shown() == 1 && usedUp(f.runs()) }

// stands reports whether f belongs in a finding. A timeout that did not recur does not.
func (f *failure) stands() bool { return f.proven() || !f.rare() }

// asUnknown returns the run of a failure that does not stand, with the status unknown.
func (f *failure) asUnknown() *executor.Result {
	r, o := *f.run(), *f.run().Outcome
	r.Outcome, o.Status = &o, executor.ProbeUnknown
	o.Reason = fmt.Sprintf("in 1 of %d runs, %s%s", len(f.runs()), f.symptom.Detail, Needs(o.Earlier))
	if n := countUndecided(f.runs()[1:]); n > 0 {
		o.Reason += fmt.Sprintf("; %d of the others were undecided", n)
	}
	return &r
}

// Needs returns the end of a sentence about a symptom that did not recur in new processes, given the probes
// that the victim's process had served before. It is empty if there are none.
func Needs(earlier []string) string {
	const named = 3
	if len(earlier) == 0 {
		return ""
	}
	return fmt.Sprintf("; it did not recur in new processes, and may need the %d earlier probes of its process, lastly %v",
		len(earlier), earlier[max(0, len(earlier)-named):])
}
