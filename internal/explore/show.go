package explore

// This file tells the user about findings while the run goes on. A finding is shown at first sight,
// when it may still be refuted, or shrink to another. Whatever then becomes of it is said in one line.

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/linearizability/verdict"
)

// An announcement is a finding that was passed to Config.Found, with what the user has been told about it.
type announcement struct {
	// entry, run and symptom are what was shown. The run is identified by its field ended.
	entry   *entry
	run     int
	symptom verdict.Symptom
	// failure is the failure for that symptom, or nil if the entry no longer has one.
	failure *failure
	// name is the ID with which the finding was shown. If it had none yet, name describes the finding.
	name string
	// id is the latest ID that the user was told, or "".
	id string
	// status is the latest status that the user was told.
	status status
}

// A status says how far a finding that was shown can be trusted.
type status int

const (
	// unconfirmed means that the finding awaits further runs.
	unconfirmed status = iota
	// notRecurred means that those runs did not show it again. It stays in the summary, as unconfirmed.
	notRecurred
	// confirmed means that the finding fails the run.
	confirmed
	// withdrawn means that the finding is no violation after all, or that the baseline accepts it.
	withdrawn
)

// show passes the finding of g to Config.Found.
func (e *engine) show(g *group) {
	f := e.describeGroup(g)
	s := &announcement{entry: g.entry, run: g.sightings[0].ended, symptom: f.Symptom, failure: g.failure, name: f.ID, id: f.ID}
	if !e.hasID(g) {
		f.ID, s.id = "", ""
		s.name = fmt.Sprintf("%q in %s", inWords(f.Symptom.Kind), g.entry.probe.Name())
	}
	if !f.Unconfirmed {
		s.status = confirmed
	}
	e.shown = append(e.shown, s)
	if e.Found != nil {
		e.Found(f)
	}
}

// isFirstSight reports whether g should be shown before it has been shrunk.
// One bug usually fails many probes, and may cause several symptoms in each. So only the first
// symptom of each kind is shown that early, and only one of each run.
func (e *engine) isFirstSight(g *group) bool {
	known := slices.ContainsFunc(e.shown, func(s *announcement) bool {
		return s.status != withdrawn && (s.run == g.sightings[0].ended || s.symptom.Kind == g.symptom.Kind)
	})
	return !known && !e.mayAccept(g.symptom)
}

// showNews tells the user what has become of the findings that were shown, and shows the new ones.
func (e *engine) showNews() {
	for _, s := range e.shown {
		e.followUp(s, false)
	}
	for _, g := range e.groups {
		if e.grave(g.symptom) && !g.accepted && !e.wasShown(g) && (e.isFirstSight(g) || e.isSettled(g)) {
			e.show(g)
		}
	}
	e.count()
}

// wasShown reports whether a failure of g was shown, other than a side effect.
func (e *engine) wasShown(g *group) bool {
	return slices.ContainsFunc(e.shown, func(s *announcement) bool {
		return s.status != withdrawn && s.symptom.Kind == g.symptom.Kind && slices.Contains(g.members, s.failure)
	})
}

// count updates the numbers of findings in the progress.
func (e *engine) count() {
	fails := func(g *group) bool { return g.confirmed && !g.accepted && e.wasShown(g) }
	e.state.Violations = len(filter(e.groups, fails))
	e.state.Unconfirmed = len(filter(e.shown, func(s *announcement) bool { return s.status < confirmed }))
}

// groupOf returns the group that has the failure of s, or nil. It updates s.failure if the failures
// of its entry have been made anew.
func (e *engine) groupOf(s *announcement) *group {
	x := s.entry
	if !slices.Contains(x.failures, s.failure) {
		s.failure = nil
		alike := func(f *failure) bool { return f.symptom.Kind == s.symptom.Kind && e.grave(f.symptom) }
		if i := slices.IndexFunc(x.failures, alike); i >= 0 {
			s.failure = x.failures[i]
		}
	}
	if i := slices.IndexFunc(e.groups, func(g *group) bool { return slices.Contains(g.members, s.failure) }); i >= 0 {
		return e.groups[i]
	}
	return nil
}

// followUp tells the user if the status or the ID of s has changed. If ended is true, no
// more probes will run.
func (e *engine) followUp(s *announcement, ended bool) {
	if s.status == withdrawn {
		return
	}
	switch g := e.groupOf(s); {
	case g == nil && (s.entry.job != nil || !e.started) && !ended:
		// The run that is to come may show the symptom again.
	case g == nil:
		e.withdraw(s, whyNoViolation(s))
	case g.accepted:
		e.withdraw(s, "the baseline accepts it as "+g.ids[0])
	case g.confirmed && s.status != confirmed:
		s.status = confirmed
		if s.id == "" && e.hasID(g) {
			s.id = g.ids[0]
			e.tell(s, "is confirmed as "+s.id)
		} else {
			e.tell(s, "is confirmed")
		}
	case !g.confirmed && s.status == confirmed:
		s.status = unconfirmed
		e.tell(s, "is unconfirmed again, because too few probes show it")
	case !g.confirmed && g.rare() && s.status == unconfirmed:
		s.status = notRecurred
		e.tell(s, "did not recur, and stays unconfirmed")
	case s.id != g.ids[0] && !ended && e.isSettled(g):
		// A finding may shrink in many steps, which would only distract the user.
		s.id = g.ids[0]
		e.tell(s, "is now part of "+s.id)
	}
}

// whyNoViolation says why the symptom of s belongs to no finding.
func whyNoViolation(s *announcement) string {
	for _, f := range s.entry.failures {
		if f.symptom.Property == s.symptom.Property && !f.symptom.Violates() {
			return "with what has been measured since, it is only a " + f.symptom.Grade.String()
		}
	}
	if !s.entry.Ran() {
		return "it may be due to a wait that was guessed, and its probe was not run again"
	}
	return "with what has been measured since, its probe does not show it"
}

// withdraw tells the user that s does not count, and why, both at once and in the summary.
func (e *engine) withdraw(s *announcement, why string) {
	s.status = withdrawn
	e.tell(s, "is withdrawn: "+why)
	e.noteShown(s, "is withdrawn: "+why)
}

// tell says at once what has become of s.
func (e *engine) tell(s *announcement, what string) {
	if e.Found != nil {
		e.Notify(s.name + " " + what)
	}
}

// noteShown adds a note to the summary that says what has become of s.
func (e *engine) noteShown(s *announcement, what string) {
	if e.Found != nil {
		e.Note(s.name + ", which was shown during the run, " + what)
	}
}

// accountForShown makes the summary account for each finding that was shown, and that the summary does
// not list under the same name.
func (e *engine) accountForShown() {
	for _, s := range e.shown {
		e.followUp(s, true)
		if g := e.groupOf(s); s.status != withdrawn && s.name != g.ids[0] {
			e.noteShown(s, "is now part of "+g.ids[0])
		}
	}
}

// withdrawAll withdraws the findings that were shown, because the run ends without a summary.
func (e *engine) withdrawAll() {
	for _, s := range e.shown {
		if s.status != withdrawn {
			e.withdraw(s, "an error has ended the run")
		}
	}
}
