package explore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// regroup shrinks the failures so far. It returns a group for each finding, the gravest first, and the failures
// that must be confirmed for them.
func (e *engine) regroup() (groups []*group, decisive []*failure) {
	for _, f := range filter(e.failures, (*failure).stands) {
		groups = append(groups, &group{failure: f, members: []*failure{f}})
	}
	slices.SortStableFunc(groups, func(a, b *group) int { return slices.Compare(a.entry.size, b.entry.size) })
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

// gravity orders groups by grade, with new findings and two holders first.
func (g *group) gravity() []int {
	return []int{int(g.symptom.Grade), rank(g.accepted), rank(!g.isBug()), rank(!showsOverlap(g.symptom))}
}

// attachSideEffects lists a violation with a graver one that it accompanies. It keeps its own IDs.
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

// mayBeSideEffect reports whether another symptom can explain s.
func mayBeSideEffect(s verdict.Symptom) bool {
	return !showsOverlap(s) && s.Kind != verdict.RanTwice && s.Kind != verdict.TakesNoTasks
}

// accompanies reports whether g has shrunk to the same probe as graver, or never shows without it.
func (g *group) accompanies(graver *group) bool {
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

// id returns the ID of a failure that has nothing left to drop: its kind, and for a bug its probe and the requests
// of its call. An example is "release/late/two-holders:release/2/delay-request:GET,DEL".
func (e *engine) id(f *failure) string {
	m, p := f.mechanism, f.entry.probe
	namedAfterScript := m.trigger == noFault && strings.TrimSuffix(m.call, reuseSuffix) == p.Name()
	if !f.isBug() || namedAfterScript {
		return m.kind()
	}
	if isFollowUp(p) { // which probe is followed up varies between runs
		return m.kind() + ":" + string(p.FindStep().Call)
	}
	id := m.kind() + ":" + p.Name()
	i := slices.IndexFunc(e.Calls, func(c Call) bool { return string(c.step.Call) == m.call })
	if i < 0 {
		return id
	}
	// A baseline has no room for spaces and comment signs.
	return id + ":" + strings.NewReplacer(" ", "_", "#", "_", ":", "_").Replace(strings.Join(distinct(e.Calls[i].Ops), ","))
}

// describeGroup returns the finding of g.
func (e *engine) describeGroup(g *group) finding.Finding {
	f := describeSymptom(g.run(), g.symptom)
	f.Kind, f.ID, f.Also, f.Accepted = g.mechanism.kind(), g.ids[0], distinct(g.ids)[1:], g.accepted
	f.Shown, f.Runs = g.shown(), len(g.runs())
	f.Unconfirmed = g.symptom.Violates() && !slices.ContainsFunc(g.members, (*failure).proven)
	var kinds []verdict.SymptomKind
	for _, m := range g.members {
		kinds = append(kinds, m.symptom.Kind)
		if !m.entry.optional {
			f.Probes = append(f.Probes, m.run())
		}
	}
	f.Probes, f.Accompanying = distinct(f.Probes), distinct(kinds)[1:]
	f.Skipped = len(filter(e.entries, func(x *entry) bool { return x.skipped && !e.cannotInject(x) && e.makesRedundant(g, x) }))
	if g.rare() {
		f.Earlier = g.run().Outcome.Earlier
	}
	return f
}

func describeSymptom(r *executor.Result, s verdict.Symptom) finding.Finding {
	f := finding.Finding{Grade: s.Grade, Run: r, Probes: []*executor.Result{r}, Symptom: s, Shown: 1, Runs: 1}
	f.Title, f.Advice = mechanismOf(r, s).describe(r, s)
	return f
}

// Findings returns a finding for each symptom of one probe, described as in the summary of a run. They have no IDs,
// which depend on the other probes.
func Findings(r *executor.Result) (all []finding.Finding) {
	for _, s := range r.Verdict.Symptoms {
		if !s.Undecided {
			all = append(all, describeSymptom(r, s))
		}
	}
	return all
}

// makesRedundant reports whether x need not run, because it could show nothing graver than g.
func (e *engine) makesRedundant(g *group, x *entry) bool {
	maySkip := !e.exhaustive() && len(e.Only) == 0
	return maySkip && g.shown() > 1 && g.spoils(x)
}

// spoils reports whether x contains a script of g that gives two holders without a fault.
func (g *group) spoils(x *entry) bool {
	return g.isBug() && showsOverlap(g.symptom) && slices.ContainsFunc(g.members, func(f *failure) bool {
		plain := f.entry.generated() && showsOverlap(f.symptom) && !inReuse(f.run(), f.symptom)
		return plain && f.entry.simplerThan(x) && x.calls.Contains(f.entry.calls)
	})
}

// summarize completes the summary.
func (e *engine) summarize() {
	unrun := 0
	for _, x := range e.selected() {
		if r := x.result(); r != nil {
			e.Probes = append(e.Probes, r)
		} else {
			unrun++
		}
	}
	e.groups, _ = e.regroup()
	for _, g := range e.groups {
		f := e.describeGroup(g)
		e.Findings, e.Probes = append(e.Findings, f), append(e.Probes, f.Run)
		for _, m := range g.members {
			if id := e.announced[m]; id != "" && id != f.ID {
				e.note(fmt.Sprintf("%s, which was shown during the run, is now part of %s", id, f.ID))
			}
		}
	}
	e.Probes = distinct(e.Probes)
	e.Planned = len(e.Probes) + unrun
	e.noteSeen()
	if e.Interrupted || len(e.Only) > 0 || e.Incomplete != "" {
		e.Coverage.Partial = true
	}
	for _, f := range slices.Sorted(maps.Keys(e.unsupported)) {
		e.noteNotTested(f, e.unsupported[f])
	}
}

// noteSeen lists the harm that runs have shown, and that no violation among the findings has. If that is in doubt,
// a baseline that accepts the probe's other violations must not make the run pass.
func (e *engine) noteSeen() {
	found := map[verdict.SymptomKind]bool{}
	for _, g := range filter(e.groups, func(g *group) bool { return g.symptom.Violates() }) {
		for _, f := range g.members {
			found[f.symptom.Kind] = true
		}
	}
	probes := map[string][]string{} // by the format of their line
	for _, x := range e.entries {
		for _, r := range x.runs {
			for _, s := range r.Verdict.Symptoms {
				if format := x.seenFormat(s); format != "" && (s.Grade == verdict.GradeLimitation || !found[s.Kind]) {
					probes[format] = append(probes[format], x.probe.Name())
				}
				if !found[s.Kind] && x.doubts(s) {
					e.noteUnsettled(x, s.Detail)
				}
			}
		}
		if x.suspect != nil {
			e.noteUnsettled(x, x.suspect.Outcome.Reason)
		}
	}
	for _, format := range slices.Sorted(maps.Keys(probes)) {
		names := distinct(probes[format])
		e.Seen = append(e.Seen, fmt.Sprintf(format, humanize.Counted(len(names), "probe"), names[0]))
	}
}

func (e *engine) noteUnsettled(x *entry, why string) {
	if !x.optional && x.is(executor.ProbeViolation) && !slices.ContainsFunc(e.Findings, finding.Finding.Fails) {
		e.Incomplete = cmp.Or(e.Incomplete, x.probe.Name()+" is undecided, apart from its known findings: "+why)
	}
}

// doubts reports whether a symptom of x that is in no finding may yet be a violation.
func (x *entry) doubts(s verdict.Symptom) bool {
	explained := s.Undecided && slices.ContainsFunc(x.runs, run.decided)
	return s.Grade == verdict.GradeViolation && !explained
}

// seenFormat returns the format of the line in Summary.Seen for a symptom of x, or "". Its arguments are a number of
// probes and the name of one. Two holders get a line even if a later run was clean.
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

// showsOverlap reports whether a symptom is what a lock exists to prevent.
func showsOverlap(s verdict.Symptom) bool {
	return s.Kind == verdict.TwoHolders || s.Kind == verdict.LateWork
}
