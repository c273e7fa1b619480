package explore

// This file says when a failure is confirmed. If no stall can explain its symptom, one run is
// enough, because the cause may be a race that seldom recurs. If an unrecorded stall could explain
// the symptom, a later run must show it too. That may be a run of the same probe or of another.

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

// A failure is one symptom of one probe.
type failure struct {
	entry *entry
	// sightings are the runs that showed the symptom. There is at least one.
	sightings []sighting
	// first is the index in entry.runs of the first of those runs. The fields below describe that run.
	first   int
	symptom verdict.Symptom
	// blamed is the probe without the faults that came after the symptom, and so cannot have caused
	// it; see workload.FirstSighting.
	blamed script.Probe
	// mechanism is the name that the workload has given to the failure.
	mechanism workload.Mechanism
	// features are the unusual calls that preceded the symptom; see featuresOf.
	features []string
}

// A sighting is a run that showed a failure.
type sighting struct {
	run
	// timing is set if a stall that went unrecorded could have caused the symptom in this run.
	timing bool
}

// newFailure returns the failure for the symptom s of r, which is about to become the next run of x. The
// caller adds the sighting.
func newFailure(x *entry, r *executor.Result, s verdict.Symptom) *failure {
	sighted, earliest := workload.FirstSighting(r, s)
	return &failure{
		entry:     x,
		first:     len(x.runs),
		symptom:   s,
		blamed:    *sighted.Scenario.Probe,
		mechanism: namerOf(r).Name(sighted, earliest),
		features:  featuresOf(sighted, earliest),
	}
}

// namerOf returns what names the failures of r.
func namerOf(r *executor.Result) workload.Namer {
	return registry.ForKind(cmp.Or(r.Params.Kind, r.Scenario.Kind))
}

// sameSymptom reports whether a and b have the same kind, grade and excuse. The excuse is the
// declaration that would allow the symptom (Declare), and what the lock would need in order to
// prevent it (Lacks).
func sameSymptom(a, b verdict.Symptom) bool {
	sameExcuse := a.Declare == b.Declare && a.Lacks == b.Lacks
	return a.Kind == b.Kind && a.Grade == b.Grade && sameExcuse
}

// runs returns the first run that showed f, and all later runs of its probe.
func (f *failure) runs() []run { return f.entry.runs[f.first:] }

// run returns the first run that showed f.
func (f *failure) run() *executor.Result { return f.sightings[0].Result }

// confirmed reports whether the given failures together confirm their symptom, which must be the
// same for all. They do if a stall cannot explain one of their sightings, or if the symptom has
// recurred.
func confirmed(failures ...*failure) bool {
	var all []sighting
	for _, f := range failures {
		all = append(all, f.sightings...)
	}
	return slices.ContainsFunc(all, func(s sighting) bool { return !s.timing }) || recurs(all)
}

// recurs reports whether one of the sightings began after another had ended. Runs that were in
// progress at the same time count as one, because a single stall of the host hits them all. The
// later sighting does not count if it depends on timing and the host was overloaded.
func recurs(all []sighting) bool {
	first := slices.MinFunc(all, func(a, b sighting) int { return a.ended - b.ended })
	return slices.ContainsFunc(all, func(s sighting) bool { return s.began >= first.ended && !(s.timing && s.overloaded) })
}

// usedUp reports whether the probe of f has been repeated as often as allowed. A repetition during an
// overload is not counted, because it could not have confirmed a timeout.
func (f *failure) usedUp() bool {
	repetitions := filter(f.runs()[1:], func(r run) bool { return r.decided() && !r.overloaded })
	return countUndecided(f.runs()) >= maxUndecided || 1+len(repetitions) >= maxDecided
}

// needsRepetition reports whether the probe of f should run again, supposing that f is the failure
// that a finding shows. A violation is repeated to tell the user how often it happens. A symptom
// that depends on timing is repeated to confirm it.
func (f *failure) needsRepetition() bool {
	return (f.symptom.Violates() || f.symptom.Timing) && !recurs(f.sightings) && !f.usedUp()
}

// rare reports whether f has not recurred, although its probe was repeated as often as allowed.
func (f *failure) rare() bool { return !recurs(f.sightings) && f.usedUp() }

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
