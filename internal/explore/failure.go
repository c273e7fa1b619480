package explore

// This file says when a failure is confirmed. If no stall can explain its symptom, one run is
// enough, because the cause may be a race that seldom recurs. If an unrecorded stall could explain
// the symptom, a later run of the same probe must show it too, or else many other probes.

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore/advice"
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
	// origin says which request the fault has hit, and names the parts of its probe.
	origin workload.Origin
	// severalFaults is set if more than one fault came before the symptom.
	severalFaults bool
	// cause returns what the requests show. Few failures are asked for that.
	cause func() advice.Cause
}

// A sighting is a run that showed a failure.
type sighting struct {
	run
	// timing is set if a stall that went unrecorded could have caused the symptom in this run.
	timing bool
	// guessed is set if a wrong guess at the profile could have caused it.
	guessed bool
}

// newFailure returns the failure for the symptom s of r, which is about to become the next run of x. The
// caller adds the sighting.
func newFailure(x *entry, r *executor.Result, s verdict.Symptom) *failure {
	sighted, earliest := workload.FirstSighting(r, s)
	return &failure{
		entry:         x,
		first:         len(x.runs),
		symptom:       s,
		blamed:        *sighted.Scenario.Probe,
		mechanism:     namerOf(r).Name(sighted, earliest),
		origin:        namerOf(r).Trace(sighted, earliest),
		severalFaults: len(workload.OtherFaults(sighted, earliest)) > 0,
		cause:         sync.OnceValue(func() advice.Cause { return advice.For(r, earliest) }),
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

// confirm sets group.confirmed for each of the groups. An accepted group needs no confirmation,
// because the baseline shows that it is real. Any other group is confirmed if one of its failures is.
// In the groups that remain, failures with the same symptom may confirm each other; see addUp.
func (e *engine) confirm(groups []*group) {
	var doubtful []*failure
	for _, g := range groups {
		g.confirmed = g.accepted || slices.ContainsFunc(g.members, (*failure).confirmsItself)
		if !g.confirmed {
			doubtful = append(doubtful, g.members...)
		}
	}
	for _, g := range filter(groups, func(g *group) bool { return !g.confirmed }) {
		alike := filter(doubtful, func(f *failure) bool { return sameSymptom(f.symptom, g.symptom) })
		// A bug may show in any probe, or only after one kind of fault in one step.
		anywhere := e.addUp(alike, func(*entry) bool { return true })
		g.confirmed = anywhere || slices.ContainsFunc(g.members, func(f *failure) bool {
			place := workload.ByFault(f.entry.probe, f.symptom)
			return e.addUp(alike, func(x *entry) bool { return workload.ByFault(x.probe, f.symptom) == place })
		})
	}
}

// confirmsItself reports whether a stall cannot explain one of the sightings of f, or f has recurred.
func (f *failure) confirmsItself() bool {
	return slices.ContainsFunc(f.sightings, func(s sighting) bool { return !s.timing && !s.guessed }) || recurs(f.sightings)
}

// probesPerSighting is the most probes for each one that shows a symptom, if sightings in different
// probes are to add up. Unrecorded stalls hit far fewer runs than that, even on a busy host.
const probesPerSighting = 20

// addUp reports whether failures with the same symptom confirm each other. It looks only at the
// probes for which "among" is true. The symptom must have recurred, and be too frequent for chance.
// For example, two timeouts in 10 probes are a bug, but two in 900 may be two stalls.
//
// The probes that have yet to run count too, so that a finding is not announced early in the run, and
// doubted later.
func (e *engine) addUp(failures []*failure, among func(*entry) bool) bool {
	shown := filter(failures, func(f *failure) bool { return among(f.entry) && !f.guessed() })
	var all []sighting
	for _, f := range shown {
		all = append(all, f.sightings...)
	}
	if !recurs(all) {
		return false
	}
	probes := filter(e.entries, func(x *entry) bool { return (x.Ran() || x.Selected()) && among(x) })
	return len(probes) <= len(shown)*probesPerSighting
}

// recurs reports whether one of the sightings began after another had ended. Runs that were in
// progress at the same time count as one, because a single stall of the host hits them all. The
// later sighting does not count if it depends on timing and the host was overloaded. No sighting
// counts that rests on a guess.
func recurs(all []sighting) bool {
	all = filter(all, func(s sighting) bool { return !s.guessed })
	if len(all) == 0 {
		return false
	}
	first := slices.MinFunc(all, func(a, b sighting) int { return a.ended - b.ended })
	return slices.ContainsFunc(all, func(s sighting) bool {
		return s.began >= first.ended && !(s.timing && s.overloaded)
	})
}

// usedUp reports whether the probe of f has been repeated as often as allowed. A run during an
// overload is not counted, because it could not have confirmed a timeout. Nor is one beside the first.
func (f *failure) usedUp() bool {
	repetitions := filter(f.runs()[1:], func(r run) bool { return r.decided() && !r.overloaded && r.began >= f.sightings[0].ended })
	return countUndecided(f.runs()) >= maxUndecided || 1+len(repetitions) >= maxDecided
}

// needsRepetition reports whether the probe of f should run again, supposing that a finding depends
// on f; see regroup. A violation is repeated to tell the user how often it happens. A symptom that
// depends on timing is repeated to confirm it. One of the runs must be fresh, in case an earlier probe is to blame.
func (f *failure) needsRepetition() bool {
	repeated := recurs(f.sightings) && slices.ContainsFunc(f.runs(), func(r run) bool { return r.fresh })
	return (f.symptom.Violates() || f.symptom.Timing) && !f.guessed() && !repeated && !f.usedUp()
}

// guessed reports whether every sighting of f rests on a guess.
func (f *failure) guessed() bool {
	return !slices.ContainsFunc(f.sightings, func(s sighting) bool { return !s.guessed })
}

// rare reports whether f has not recurred, although its probe was repeated as often as allowed.
func (f *failure) rare() bool { return !recurs(f.sightings) && f.usedUp() }

// unreliable reports whether f is rare, or a decided repetition of its probe did not show it.
func (f *failure) unreliable() bool {
	return f.rare() || slices.ContainsFunc(f.runs(), func(r run) bool {
		return r.decided() && !slices.ContainsFunc(f.sightings, func(s sighting) bool { return s.Result == r.Result })
	})
}

// proven reports whether f has shown in every run of its probe, and needs no further one.
func (f *failure) proven() bool { return !f.unreliable() && !f.guessed() && !f.needsRepetition() }

// followsStall reports whether the host stalled for a whole lease before f first showed. The stall may then
// have provoked f, as a pause would. Shorter stalls say nothing, because most runs on a small host have some.
func (f *failure) followsStall() bool {
	p := &f.run().Params
	return slices.ContainsFunc(p.Stalls, func(s history.Stall) bool { return s.From < f.symptom.At && s.To-s.From >= p.TTL })
}

// onlyInStall reports whether f is rare, and may have been provoked by a stall.
func (f *failure) onlyInStall() bool { return f.rare() && f.followsStall() }

// fluke reports whether f is probably due to a stall, recorded or not, and not to its probe.
func (f *failure) fluke() bool { return f.onlyInStall() || f.rare() && !f.confirmsItself() }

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
