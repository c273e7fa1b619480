// Package finding defines what a test reports: a rule that a lock broke, and the run that shows it. Random runs,
// probes, replays and checks of recorded histories all end in findings, which package report renders.
package finding

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Finding is one way in which a lock went wrong.
type Finding struct {
	// ID identifies the finding in a baseline, and Also lists the IDs of other failures that are taken for the same
	// cause. Kind is the part of ID that bugs of the same sort have in common. Only a run of many probes sets them.
	ID, Kind string
	Also     []string
	// Title describes the finding in one line. Advice, if set, says what to do about it.
	Title, Advice string
	Grade         verdict.Grade

	// Run is the run that shows the finding most clearly. Symptom is what the checker found in it: the rule, the
	// time, and the events of Run.History that it cites.
	Run     *executor.Result
	Symptom verdict.Symptom
	// Accompanying lists milder symptoms that showed only beside this one.
	Accompanying []verdict.SymptomKind
	// Probes are all probes that showed the finding, beginning with Run. It is empty for a random run.
	Probes []*executor.Result

	// Run's scenario was run Runs times, and showed the symptom in Shown of them.
	Shown, Runs int
	// Earlier, if the symptom did not recur in new processes, names the probes that the process had served before.
	Earlier []string
	// Skipped is the number of probes that were not run because they contain the script of Run.
	Skipped int
	// Unconfirmed reports that testing ended before Run could be repeated, or that the checker could not decide it.
	Unconfirmed bool
	// Accepted reports that the baseline lists all of the finding's IDs.
	Accepted bool
}

// Fails reports whether the finding makes the verdict a violation.
func (f Finding) Fails() bool {
	return f.Grade == verdict.GradeViolation && !f.Accepted && !f.Unconfirmed
}

// IDs returns ID and Also, which a baseline needs to accept the finding.
func (f Finding) IDs() []string { return append([]string{f.ID}, f.Also...) }

// Cited returns the indexes of the events that the checker cites, in order, without any that the history lacks.
func (f Finding) Cited() []int {
	cited := slices.Compact(slices.Sorted(slices.Values(f.Symptom.Events)))
	return slices.DeleteFunc(cited, func(i int) bool { return i < 0 || i >= len(f.Run.History) })
}

// Clients returns the clients of the cited events, in order.
func (f Finding) Clients() (clients []int) {
	for _, i := range f.Cited() {
		if c := f.Run.History[i].Client; c >= 0 {
			clients = append(clients, c)
		}
	}
	slices.Sort(clients)
	return slices.Compact(clients)
}

// Interval returns the shortest time that includes the symptom and the cited events.
func (f Finding) Interval() (from, to time.Duration) {
	from, to = f.Symptom.At, f.Symptom.At
	for _, i := range f.Cited() {
		at := time.Duration(f.Run.History[i].At)
		from, to = min(from, at), max(to, at)
	}
	return from, to
}

// OfRun returns the finding of a random run that did not pass: the property that decides its verdict, accompanied by
// the others that it violates. The finding is unconfirmed if the checker could not decide that property.
func OfRun(r *executor.Result) (f Finding, ok bool) {
	p, ok := verdict.Decisive(r.Verdict.Properties, r.Verdict.Verdict)
	undecided := p.Verdict == verdict.Unknown
	if !ok || p.Verdict != verdict.Violation && !undecided {
		return Finding{}, false
	}
	f = Finding{Title: p.Name, Run: r, Shown: 1, Runs: 1, Unconfirmed: undecided, Symptom: verdict.Symptom{
		Kind: verdict.SymptomKind(p.Name), Property: p.Name, Detail: p.Detail, Lock: p.Lock, Undecided: undecided,
		At: time.Duration(p.At), Size: time.Duration(p.Size), Count: p.Count, Events: p.Events,
	}}
	if r.Cause != "" && p.Name == verdict.MutualExclusion {
		f.Title += ": " + r.Cause
	}
	for _, other := range r.Verdict.Properties {
		if other.Verdict == verdict.Violation && !other.Informational && other.Name != p.Name {
			f.Accompanying = append(f.Accompanying, verdict.SymptomKind(other.Name))
		}
	}
	return f, true
}
