// Package finding defines what a test reports: a rule that a lock broke, and the run that shows it.
// Random runs, probes, replays and checks of recorded histories all end in findings, which package
// report renders. Package explore makes the findings of probes, and [OfRun] makes the finding of any
// other run. Begin reading at [Finding].
package finding

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Finding is one way in which a lock went wrong.
type Finding struct {
	// ID identifies the finding in a baseline, which is a file that lists known findings. Only a run of
	// many probes sets ID, Kind and Also.
	ID string
	// Kind is the beginning of ID, which bugs of the same sort have in common, such as
	// "release/late/two-holders".
	Kind string
	// Also lists the IDs of other failures that are taken to have the same cause. They follow ID on the
	// line that updating a baseline writes.
	Also []string
	// Title describes the finding in one line.
	Title string
	// Advice, if set, says what to do about the finding.
	Advice string
	// Grade says whether the finding is a violation, a warning or a limitation.
	Grade verdict.Grade

	// Run is the run that shows the finding most clearly.
	Run *executor.Result
	// Symptom is what the checker found in Run: the rule, the time, and the events of Run.History that
	// it cites.
	Symptom verdict.Symptom
	// Accompanying lists milder symptoms that showed only together with Symptom.
	Accompanying []verdict.SymptomKind
	// Probes has a run of each selected probe that showed the finding, beginning with the one that names
	// it, if that is selected. It is empty for a random run.
	Probes []*executor.Result

	// Race is the text of a race file that was played, and showed the symptom again.
	Race string
	// NoRace says why a finding of a library has no such file, in words that can follow "no race file: ".
	NoRace string

	// Runs is how often the scenario of Run was played, counted from Run on.
	Runs int
	// Shown is how many of those runs showed the symptom.
	Shown int
	// Earlier is set if the symptom did not recur in new processes. It names the probes that the
	// victim's process had served before Run, on whose leftovers the symptom may depend.
	Earlier []string
	// Skipped is the number of probes that were not run because they contain the script of Run, and so
	// would only have failed in the same way.
	Skipped int
	// Unconfirmed reports that the symptom may not be the lock's fault. Either an unrecorded stall
	// could explain it and it has not recurred, or the checker could not decide it. It is also set if
	// the budget ended before it was clear whether the baseline accepts the finding.
	Unconfirmed bool
	// Accepted reports that the baseline accepts all of the finding's failures.
	Accepted bool
}

// Fails reports whether the finding makes the verdict a violation.
func (f Finding) Fails() bool {
	return f.Grade == verdict.GradeViolation && !f.Accepted && !f.Unconfirmed
}

// IDs returns ID and Also, which an exact line of a baseline lists for the finding.
func (f Finding) IDs() []string { return append([]string{f.ID}, f.Also...) }

// Cited returns the indexes in Run.History of the events that the checker cites, in ascending order.
// It leaves out any index that the history does not have.
func (f Finding) Cited() []int {
	cited := slices.Compact(slices.Sorted(slices.Values(f.Symptom.Events)))
	return slices.DeleteFunc(cited, func(i int) bool { return i < 0 || i >= len(f.Run.History) })
}

// Clients returns the distinct clients of the cited events, in ascending order.
func (f Finding) Clients() (clients []int) {
	for _, i := range f.Cited() {
		if c := f.Run.History[i].Client; c >= 0 {
			clients = append(clients, c)
		}
	}
	slices.Sort(clients)
	return slices.Compact(clients)
}

// Interval returns the shortest stretch of the run that includes the symptom and the cited events.
func (f Finding) Interval() (from, to time.Duration) {
	from, to = f.Symptom.At, f.Symptom.At
	for _, i := range f.Cited() {
		at := time.Duration(f.Run.History[i].At)
		from, to = min(from, at), max(to, at)
	}
	return from, to
}

// OfRun returns the finding of a random run that did not pass. Its symptom is the property that
// decides the verdict, and any other violations accompany it. The finding is unconfirmed if
// the checker could not decide that property. ok is false if no property is violated or undecided.
func OfRun(r *executor.Result) (f Finding, ok bool) {
	p, ok := verdict.Decisive(r.Verdict.Properties, r.Verdict.Verdict)
	undecided := p.Verdict == verdict.Unknown
	if !ok || p.Verdict != verdict.Violation && !undecided {
		return Finding{}, false
	}
	f = Finding{Title: p.Name, Run: r, Shown: 1, Runs: 1, Unconfirmed: undecided, Race: r.Race, NoRace: r.NoRace}
	if b := r.Scenario.Backend; b != "" && !scenario.Simulated(b) && !r.Params.HasReplicas() && !undecided {
		f.NoRace = "a random run on a real server is not shrunk to a few steps"
	}
	f.Symptom = verdict.Symptom{
		Kind:      verdict.SymptomKind(p.Name),
		Property:  p.Name,
		Detail:    p.Detail,
		Lock:      p.Lock,
		Undecided: undecided,
		At:        time.Duration(p.At),
		Size:      time.Duration(p.Size),
		Count:     p.Count,
		Events:    p.Events,
	}
	if r.Cause != "" && p.Name == verdict.MutualExclusion {
		f.Title += ": " + r.Cause
	}
	for _, other := range r.Verdict.Properties {
		if other.Verdict == verdict.Violation && !other.Informational && other.Name != p.Name {
			f.Accompanying = append(f.Accompanying, verdict.SymptomKind(other.Name))
		}
	}
	// The property describes only its first violation.
	violations := slices.DeleteFunc(slices.Clone(r.Verdict.Symptoms), func(s verdict.Symptom) bool { return s.Property != p.Name || !s.Violates() })
	for _, s := range violations[min(1, len(violations)):] {
		f.Accompanying = append(f.Accompanying, s.Kind)
	}
	return f, true
}
