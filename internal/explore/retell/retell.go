// Package retell writes the race file of a finding, from the record of the run that showed it.
//
//	history -> actions -> a few candidates -> the caller plays them -> file
//
// The record does not say which of its calls the symptom needs. So there are several candidates, from one
// with only the calls that the checker cites, to one with all. The caller plays them, and keeps the shortest
// that shows the symptom again. Where plays are cheap, [Candidate.Shorten] then removes further steps.
//
// A file is meant to be kept as a test, so it is worded such that a corrected lock can reach its end. It names
// requests by their class, expects no results, and does not wait for a grant that a correct lock may withhold.
//
// actions.go reads the history, slow.go adds the delays that no fault caused, candidates.go chooses actions,
// steps.go turns them into steps, and text.go writes those. Begin with [New].
package retell

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Draft is the record of one symptom of a run, from which candidates for its race are made.
type Draft struct {
	run     *executor.Result
	symptom verdict.Symptom
	ttl     time.Duration
	// profile is what was measured about the lock. It is zero for a random run.
	profile history.Profile
	// actions are all that happened until the time end, by which the run had shown the symptom.
	actions []*action
	end     time.Duration
}

// New returns the draft for the symptom s of the checked run r, which tested a library. For a random run, s
// needs only its property, its time and its events.
func New(r *executor.Result, s verdict.Symptom) *Draft {
	d := &Draft{run: r, symptom: s, ttl: r.Scenario.TTL.D(), end: s.At}
	if r.Scenario.Probe != nil {
		d.profile = r.Scenario.Probe.Profile
		d.findEnd()
	}
	d.readActions(nil)
	return d
}

// findEnd finds the earliest time by which the history shows the symptom, and takes the events that the
// checker cites by then. The symptom's own time will not do: it may be that at which an overlap ended, or at
// which a wait began that was too long only later.
func (d *Draft) findEnd() {
	var early time.Duration
	if len(d.symptom.Events) > 0 {
		early = d.run.History[slices.Min(d.symptom.Events)].Time()
	}
	for d.end = d.run.Params.End; d.end-early > 1; {
		middle := early + (d.end-early)/2
		if s, ok := d.Shown(workload.Until(d.run, middle)); ok {
			d.end, d.symptom = middle, s
		} else {
			early = middle
		}
		next := slices.IndexFunc(d.run.History, func(e history.Event) bool { return e.Time() > early })
		if d.end-early < d.ttl/20 && (next < 0 || d.run.History[next].Time() >= d.end) {
			return // what is left of the interval is short, and has no event
		}
	}
}

// Shown returns the symptom of the checked probe r that is that of the draft. ok is false if r has none, or
// the checker could not decide it.
func (d *Draft) Shown(r *executor.Result) (s verdict.Symptom, ok bool) {
	// A random run's symptom is known only by its property.
	anyKind := d.run.Scenario.Probe == nil
	for _, s := range r.Verdict.Symptoms {
		same := s.Kind == d.symptom.Kind || anyKind && s.Property == d.symptom.Property
		if same && s.Grade == d.symptom.Grade && !s.Undecided {
			return s, true
		}
	}
	return verdict.Symptom{}, false
}

// isLiveness reports whether the symptom is that something did not happen in time.
func (d *Draft) isLiveness() bool { return workload.IsLiveness(d.run, d.symptom) }
