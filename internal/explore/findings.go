package explore

// This file turns failures into findings: it groups them, gives the groups IDs and titles, and
// writes the summary.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/symptomtext"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// regroup shrinks the failures so far. It returns a group for each finding, the gravest first.
// decisive are the failures that name a finding or an ID, and so must be confirmed.
func (e *engine) regroup() (groups []*group, decisive []*failure) {
	for _, f := range filter(e.failures, (*failure).stands) {
		groups = append(groups, &group{failure: f, members: []*failure{f}})
	}
	slices.SortStableFunc(groups, func(a, b *group) int { return slices.Compare(a.entry.size, b.entry.size) })
	// Give an ID to each group that remains by dropsTo, unless only probes that the user did not
	// select have shown it.
	identified := filter(shrink(groups, (*failure).dropsTo), func(g *group) bool {
		return slices.ContainsFunc(g.members, func(f *failure) bool { return !f.entry.optional || e.announced[f] != "" })
	})
	for _, g := range identified {
		g.ids = []string{e.id(g.failure)}
		if e.Swapped {
			g.ids[0] += swappedSuffix
		}
		g.accepted = g.symptom.Violates() && slices.Contains(e.Accepted, g.ids[0])
	}
	// Merge those groups into findings. The rare ones go last, so that a finding is named after a
	// failure that can be reproduced.
	slices.SortStableFunc(identified, func(a, b *group) int { return rank(a.rare()) - rank(b.rare()) })
	groups = shrink(identified, (*failure).simplifiesTo)
	for _, g := range identified {
		if e.exhaustive() || slices.Contains(groups, g) { // a baseline gets every ID
			decisive = append(decisive, g.failure)
		}
	}
	groups = attachSideEffects(groups)
	slices.SortStableFunc(groups, func(a, b *group) int { return slices.Compare(a.gravity(), b.gravity()) })
	return groups, decisive
}

// gravity returns the key by which findings are sorted. They are sorted by grade. Within a grade,
// new findings come before accepted ones, bugs before missing declarations, and overlaps before
// other symptoms.
func (g *group) gravity() []int {
	return []int{int(g.symptom.Grade), rank(g.accepted), rank(!g.isBug()), rank(!showsOverlap(g.symptom))}
}

// attachSideEffects merges each bug into a graver bug that it accompanies, such as a failed call
// that comes only together with two holders. The merged bug keeps its own IDs.
func attachSideEffects(groups []*group) []*group {
	for _, g := range filter(groups, func(g *group) bool { return g.isBug() && mayBeSideEffect(g.symptom) }) {
		i := slices.IndexFunc(groups, func(graver *group) bool {
			other := graver != g && graver.isBug()
			return other && graver.accepted == g.accepted && g.accompanies(graver)
		})
		if i >= 0 {
			groups[i].absorb(g)
			groups = filter(groups, func(other *group) bool { return other != g })
		}
	}
	return groups
}

// mayBeSideEffect reports whether another symptom can explain s. The gravest symptoms always get a
// finding of their own.
func mayBeSideEffect(s verdict.Symptom) bool {
	return !showsOverlap(s) && s.Kind != verdict.RanTwice && s.Kind != verdict.TakesNoTasks
}

// accompanies reports whether g never shows without graver. If both have shrunk to the same probe,
// only that probe is considered.
func (g *group) accompanies(graver *group) bool {
	// A failure is alone if its probe neither has an earlier failure in graver, nor contains a
	// script that graver has shown to be broken.
	alone := func(f *failure) bool {
		earlier := f.entry.failures[:slices.Index(f.entry.failures, f)] // the checker lists the gravest first
		beside := slices.ContainsFunc(earlier, func(m *failure) bool { return slices.Contains(graver.members, m) })
		return !beside && !graver.spoils(f.entry)
	}
	if g.entry == graver.entry {
		return !alone(g.failure)
	}
	return !slices.ContainsFunc(g.members, alone)
}

// id returns the ID of a failure that has nothing left to drop. The ID begins with the kind of the
// mechanism. For a bug, the name of its probe and the requests of the blamed call follow, so that a
// baseline does not accept another bug of the same kind. An example is
// "release/late/two-holders:release/2/delay-request:GET,DEL".
func (e *engine) id(f *failure) string {
	m := f.mechanism
	p := f.entry.probe
	namedAfterScript := m.Trigger == workload.NoFault && strings.TrimSuffix(m.Call, workload.ReuseSuffix) == p.Name()
	if !f.isBug() || namedAfterScript {
		return m.Kind()
	}
	// It varies between runs which probe gets the follow-ups, so the ID names only the call of the
	// first fault.
	if p.IsFollowUp() {
		return m.Kind() + ":" + string(p.FindStep().Call)
	}
	id := m.Kind() + ":" + p.Name()
	i := slices.IndexFunc(e.Calls, func(c workload.Call) bool { return string(c.Site.Call) == m.Call })
	if i < 0 {
		return id
	}
	// A line of a baseline cannot have spaces or comment signs, and the colon separates the parts of
	// the ID.
	return id + ":" + strings.NewReplacer(" ", "_", "#", "_", ":", "_").Replace(strings.Join(distinct(e.Calls[i].Ops), ","))
}

// describeGroup returns the finding of g.
func (e *engine) describeGroup(g *group) finding.Finding {
	f := describeSymptom(g.run(), g.symptom)
	f.Kind = g.mechanism.Kind()
	f.ID = g.ids[0]
	f.Also = distinct(g.ids)[1:]
	f.Accepted = g.accepted
	f.Shown = g.shown()
	f.Runs = len(g.runs())
	f.Unconfirmed = g.symptom.Violates() && !slices.ContainsFunc(g.members, (*failure).proven)
	var kinds []verdict.SymptomKind
	for _, m := range g.members {
		kinds = append(kinds, m.symptom.Kind)
		if !m.entry.optional {
			f.Probes = append(f.Probes, m.run())
		}
	}
	f.Probes = distinct(f.Probes)
	f.Accompanying = distinct(kinds)[1:]
	f.Skipped = len(filter(e.entries, func(x *entry) bool { return x.skipped && !e.cannotInject(x) && e.makesRedundant(g, x) }))
	if g.rare() {
		f.Earlier = g.run().Outcome.Earlier
	}
	return f
}

// describeSymptom returns a finding, without an ID, for the symptom s of the run r.
func describeSymptom(r *executor.Result, s verdict.Symptom) finding.Finding {
	f := finding.Finding{Grade: s.Grade, Run: r, Probes: []*executor.Result{r}, Symptom: s, Shown: 1, Runs: 1}
	namer := namerOf(r)
	switch m := namer.Name(r, s); {
	case m.Undeclared():
		f.Title = symptomtext.Describe(s.Kind).Title + ", which only a declaration would allow"
		f.Advice = declarationAdvice(m.Declare)
	case r.Scenario.Probe.Script == "": // a history that was recorded elsewhere names no script and no fault
		f.Title = symptomtext.Describe(s.Kind).Title
	default:
		f.Title, f.Advice = namer.Describe(r, s)
	}
	return f
}

// declarationAdvice tells the user how to declare c.
func declarationAdvice(c history.Contract) string {
	var inAdapter, inGo []string
	if c.Lease != "" {
		inAdapter = append(inAdapter, fmt.Sprintf("lease to %q", c.Lease))
		inGo = append(inGo, "Lease")
	}
	if c.SharedByThreads {
		inAdapter = append(inAdapter, "shared_by_threads to true")
		inGo = append(inGo, "SharedByThreads")
	}
	return fmt.Sprintf("If the lock is meant to work this way, declare that: set the adapter's %s (in locktest, the subject's %s). "+
		"This is then no violation.", strings.Join(inAdapter, " and "), strings.Join(inGo, " and "))
}

// Findings returns a finding for each decided symptom of one probe run, described as in the summary
// of Run. The findings have no IDs, because an ID depends on the other probes.
func Findings(r *executor.Result) (all []finding.Finding) {
	for _, s := range r.Verdict.Symptoms {
		if !s.Undecided {
			all = append(all, describeSymptom(r, s))
		}
	}
	return all
}

// makesRedundant reports whether x need not run, because it could show nothing graver than the
// confirmed finding g. No probe is redundant if the user has selected probes, or if a baseline needs
// all IDs.
func (e *engine) makesRedundant(g *group, x *entry) bool {
	maySkip := !e.exhaustive() && len(e.Only) == 0
	return maySkip && g.shown() > 1 && g.spoils(x)
}

// spoils reports whether x contains the calls of a simpler script in g that gives two holders even
// without a fault. Whatever x shows may then be a consequence of that bug.
func (g *group) spoils(x *entry) bool {
	return g.isBug() && showsOverlap(g.symptom) && slices.ContainsFunc(g.members, func(f *failure) bool {
		plain := f.entry.generated() && showsOverlap(f.symptom) && !inReuse(f.run(), f.symptom)
		return plain && f.entry.simplerThan(x) && x.calls.Contains(f.entry.calls)
	})
}

// summarize returns the summary of the run. It must be called only once.
func (e *engine) summarize() *Summary {
	s := &Summary{Scenario: e.scenario, Library: e.subject.Name, Interrupted: e.interrupted}
	if e.subject.Source == e.subject.Name {
		s.Library = cmp.Or(e.subject.Summary, e.subject.Name) // a program describes itself
	}
	unrun := 0
	for _, x := range e.selected() {
		if r := x.Result(); r != nil {
			s.Probes = append(s.Probes, r)
		} else {
			unrun++
		}
	}
	e.groups, _ = e.regroup()
	for _, g := range e.groups {
		f := e.describeGroup(g)
		s.Findings = append(s.Findings, f)
		s.Probes = append(s.Probes, f.Run)
		for _, m := range g.members {
			if id := e.announced[m]; id != "" && id != f.ID {
				e.Note(fmt.Sprintf("%s, which was shown during the run, is now part of %s", id, f.ID))
			}
		}
	}
	s.Probes = distinct(s.Probes)
	s.Planned = len(s.Probes) + unrun

	// Complete the facts, and copy them.
	e.noteSeen(slices.ContainsFunc(s.Findings, finding.Finding.Fails))
	if e.interrupted || len(e.Only) > 0 || e.Incomplete != "" {
		e.Coverage.Partial = true
	}
	for _, f := range slices.Sorted(maps.Keys(e.Unsupported)) {
		e.NoteNotTested(f, e.Unsupported[f])
	}
	s.Server = e.Server
	s.Profile = e.Profile
	s.Calls = e.Calls
	s.Coverage = e.Coverage
	s.Seen = e.Seen
	s.NotTested = e.NotTested
	s.Notes = e.Notes
	s.Incomplete = e.Incomplete
	s.Wall = time.Since(e.began)
	return s
}

// noteSeen lists the harm that runs have shown, and that no violation among the findings has.
//
// fails says whether some finding fails the run. If none does, noteSeen also checks that no doubt is
// hidden behind an accepted violation; see noteUnsettled.
func (e *engine) noteSeen(fails bool) {
	found := map[verdict.SymptomKind]bool{}
	for _, g := range filter(e.groups, func(g *group) bool { return g.symptom.Violates() }) {
		for _, f := range g.members {
			found[f.symptom.Kind] = true
		}
	}
	probes := map[string][]string{} // the names of the probes, by the format of their line
	for _, x := range e.entries {
		for _, r := range x.runs {
			for _, s := range r.Verdict.Symptoms {
				if format := x.seenFormat(s); format != "" && (s.Grade == verdict.GradeLimitation || !found[s.Kind]) {
					probes[format] = append(probes[format], x.probe.Name())
				}
				if !fails && !found[s.Kind] && x.doubts(s) {
					e.noteUnsettled(x, s.Detail)
				}
			}
		}
		if !fails && x.suspect != nil {
			e.noteUnsettled(x, x.suspect.Outcome.Reason)
		}
	}
	for _, format := range slices.Sorted(maps.Keys(probes)) {
		names := distinct(probes[format])
		e.Seen = append(e.Seen, fmt.Sprintf(format, humanize.Counted(len(names), "probe"), names[0]))
	}
}

// noteUnsettled marks the run as incomplete because of a doubt about x, if x also has a violation.
// The status of x then does not show the doubt, so a baseline that accepts the violation would make
// the run pass.
func (e *engine) noteUnsettled(x *entry, why string) {
	if !x.optional && x.Is(executor.ProbeViolation) {
		e.Incomplete = cmp.Or(e.Incomplete, x.probe.Name()+" is undecided, apart from its known findings: "+why)
	}
}

// doubts reports whether s, a symptom of x that is in no finding, may yet be a violation. An
// undecided symptom is no longer in doubt once another run has decided the probe.
func (x *entry) doubts(s verdict.Symptom) bool {
	explained := s.Undecided && slices.ContainsFunc(x.runs, run.decided)
	return s.Grade == verdict.GradeViolation && !explained
}

// seenFormat returns the format of the line in Summary.Seen for the symptom s of x, or "" if s needs
// no line. The arguments of the format are a number of probes and the name of one of them. An
// overlap gets a line even if a later run was clean.
func (x *entry) seenFormat(s verdict.Symptom) string {
	kind := strings.ReplaceAll(string(s.Kind), "-", " ")
	switch {
	case x.optional && s.Violates():
		return kind + " in %s, such as %s, which ran only to measure the lock or to shrink a finding"
	case x.optional:
	case s.Grade == verdict.GradeLimitation && s.Property == verdict.MutualExclusion:
		return "two holders in %[1]s, which is a limitation of this lock"
	case x.doubts(s) || s.Undecided && showsOverlap(s):
		return kind + " in %s, such as %s, but not confirmed"
	}
	return ""
}

// showsOverlap reports whether a symptom is what a lock exists to prevent: two holders at once, or
// work without the lock.
func showsOverlap(s verdict.Symptom) bool {
	return s.Kind == verdict.TwoHolders || s.Kind == verdict.LateWork
}
