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

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/advice"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// regroup shrinks the failures so far, and returns a group for each finding, the gravest first.
//
// The second result has the failures whose probes may need repeating: the one whose story each group
// tells, the one that may take its place, and the next that may confirm an unconfirmed group. It includes those of the
// groups that are then merged into another as side effects, or are left out as unconfirmed warnings.
func (e *engine) regroup() (groups []*group, examined []*failure) {
	var covered []*failure
	if len(e.AcceptedFindings) > 0 {
		// A bare ID stands for a finding of a run without a baseline. Such a run also repeats the
		// probes that decide which failures belong to that finding.
		groups, examined = e.groupFailures(nil, nil)
		for _, id := range e.AcceptedFindings {
			covered = append(covered, e.coveredBy(id, groups)...)
		}
	}
	groups, more := e.groupFailures(e.Accepted, covered)
	return groups, append(examined, more...)
}

// groupFailures is like regroup, but accepts only the exact IDs and the covered failures.
func (e *engine) groupFailures(exact []string, covered []*failure) (groups []*group, examined []*failure) {
	// Leave out a group if none of its probes is selected. That drops only warnings and limitations,
	// because a probe with a violation counts as selected.
	groups = filter(shrink(e.failures), func(g *group) bool {
		return slices.ContainsFunc(g.members, func(f *failure) bool { return f.entry.Selected() })
	})
	for _, g := range groups {
		simplest := g.failure
		g.ids = []string{e.baselineID(simplest)}
		// The next run may miss an unreliable failure, and then give the same mechanism the ID of another probe.
		if simplest.unreliable() {
			e.chooseStory(g)
		}
		if g.mechanism == simplest.mechanism {
			g.ids = distinct(append([]string{e.baselineID(g.failure)}, g.ids...))
		}
		listed := slices.ContainsFunc(g.ids, func(id string) bool { return slices.Contains(exact, id) })
		g.accepted = e.grave(g.symptom) && (listed || slices.Contains(covered, simplest))
	}
	groups = e.merge(groups)
	e.confirm(groups)
	for _, g := range groups {
		examined = append(examined, g.failure, g.next)
		if i := slices.IndexFunc(g.members, (*failure).needsRepetition); i > 0 && !g.confirmed {
			examined = append(examined, g.members[i])
		}
	}
	// Leave out the unconfirmed warnings. An unconfirmed violation stays, and keeps the verdict from
	// being OK.
	groups = filter(attachSideEffects(groups), func(g *group) bool {
		return g.confirmed || e.Strict || g.symptom.Grade != verdict.GradeWarning
	})
	slices.SortStableFunc(groups, func(a, b *group) int { return slices.Compare(e.gravity(a), e.gravity(b)) })
	return groups, examined
}

// gravity returns the key by which findings are sorted. The findings that fail the run come first,
// and the others follow by grade. Within a grade, unconfirmed findings come before accepted ones,
// bugs before missing declarations, and overlaps before other symptoms.
func (e *engine) gravity(g *group) []int {
	return []int{rank(!e.fails(g)), int(g.symptom.Grade), rank(g.accepted), rank(!g.isBug()), rank(!showsOverlap(g.symptom))}
}

// attachSideEffects merges each bug into a graver bug that it accompanies, such as a failed call
// that comes only together with two holders. The merged bug keeps its IDs.
//
// Two bugs stay apart if either is unconfirmed, so that the report still shows that doubt. They
// also stay apart if the baseline lists only one of them, so that a known bug does not hide a new
// one.
func attachSideEffects(groups []*group) []*group {
	for _, g := range filter(groups, func(g *group) bool { return g.isBug() && g.confirmed && mayBeSideEffect(g.symptom) }) {
		i := slices.IndexFunc(groups, func(graver *group) bool {
			other := graver != g && graver.isBug() && graver.confirmed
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

// accompanies reports whether g is only another symptom of graver. That is so if g never shows by itself, or if
// graver is an overlap that implies it: a lease that is taken away, or is too short, gives two holders only if
// another client comes in time.
func (g *group) accompanies(graver *group) bool {
	graverIn := func(f *failure) []*failure {
		earlier := f.entry.failures[:slices.Index(f.entry.failures, f)] // the checker lists the gravest first
		return filter(earlier, func(m *failure) bool {
			return m.isBug() && slices.ContainsFunc(m.sightings, func(s sighting) bool { return s.Result == f.run() })
		})
	}
	beside := slices.ContainsFunc(graverIn(g.failure), func(m *failure) bool { return slices.Contains(graver.members, m) })
	switch {
	case g.symptom.Kind == verdict.ShortLease:
		return graver.symptom.Kind == verdict.TwoHolders && !graver.blamed.HasFault()
	case showsOverlap(graver.symptom) && !workload.IsLiveness(g.run(), g.symptom):
		return beside || g.cause().Request == graver.key.request && graver.cause().Request != ""
	}
	return beside && !slices.ContainsFunc(g.members, func(f *failure) bool {
		adds := func(m *failure) bool { return m.entry.simplerThan(f.entry) && f.entry.contains(m.entry) }
		return len(graverIn(f)) == 0 && !slices.ContainsFunc(g.members, adds)
	})
}

// id returns the ID of a finding whose simplest failure is f. The ID begins with the kind of the
// mechanism. For a bug, the name of its probe and the requests of the blamed call follow, so that a
// baseline does not accept another bug of the same kind. An example is
// "release/late/two-holders:release/2/delay-request:GET,DEL".
func (e *engine) id(f *failure) string {
	m := f.mechanism
	p := f.blamed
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

// hasID reports whether the ID of g can be told yet. That of a library names the requests of a call,
// which are measured last.
func (e *engine) hasID(g *group) bool { return e.started || g.run().Params.HasReplicas() }

// describeGroup returns the finding of g.
func (e *engine) describeGroup(g *group) finding.Finding {
	f := describeSymptom(g.run(), g.symptom, e.causeInDoubt(g.failure))
	f.ID = g.ids[0]
	f.Kind, _, _ = strings.Cut(f.ID, ":")
	// A bare ID may belong to a member that has no ID of its own in this run. List that ID too, because
	// it is not stale.
	bare := filter(e.AcceptedFindings, func(id string) bool {
		return g.accepted && slices.ContainsFunc(g.members, func(m *failure) bool { return e.baselineID(m) == id })
	})
	f.Also = distinct(slices.Concat(g.ids, bare))[1:]
	f.Accepted = g.accepted
	f.Shown = len(g.sightings)
	f.Runs = len(g.runs())
	f.Unconfirmed = e.grave(g.symptom) && !g.confirmed
	if e.Strict {
		f.Symptom = f.Symptom.Strictly()
		f.Grade = f.Symptom.Grade
	}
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

// describeSymptom returns a finding, without an ID, for the symptom s of the run r. If it is in doubt which faults
// the symptom needs, the title blames none, and there is no advice.
func describeSymptom(r *executor.Result, s verdict.Symptom, inDoubt bool) finding.Finding {
	sighted, s := workload.FirstSighting(r, s)
	f := finding.Finding{Grade: s.Grade, Run: r, Probes: []*executor.Result{r}, Symptom: s, Shown: 1, Runs: 1}
	cause, p := advice.For(r, s), r.Scenario.Probe
	tried := s.Kind.Describe().Title
	switch {
	case namerOf(r).Name(sighted, s).Undeclared():
		tried += ", which only a declaration would allow"
	case inDoubt:
		cause.Advice = ""
	case p.Script == "", p.Race != "":
		// A history that was recorded elsewhere names no fault, and a race has no single one to blame.
	case !sighted.Scenario.Probe.HasFault() && (p.HasFault() || r.Params.HasReplicas() && r.FirstFault() <= s.At):
		// No fault is to blame, but the probe or the story has one. So the title must not say that there was none.
	default:
		tried = namerOf(r).Title(sighted, s)
	}
	f.Title, f.Advice = cause.Title(tried), cause.Advice
	return f
}

// Findings returns a finding for each decided symptom of one probe run, described as in the summary
// of Run. The findings have no IDs, because an ID depends on the other probes.
func Findings(r *executor.Result) (all []finding.Finding) {
	for _, s := range r.Verdict.Symptoms {
		if !s.Undecided {
			all = append(all, describeSymptom(r, s, false))
		}
	}
	return all
}

// makesRedundant reports whether x need not run, because it could show nothing graver than the
// confirmed finding g. No probe is redundant if the user has selected probes, or if a baseline may
// accept g, because other findings then decide the verdict.
func (e *engine) makesRedundant(g *group, x *entry) bool {
	maySkip := !e.exhaustive() && len(e.Only) == 0
	return maySkip && recurs(g.sightings) && g.spoils(x)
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
	s := &Summary{Scenario: e.scenario, Library: cmp.Or(e.subject.Library(), e.subject.Name), Interrupted: e.interrupted}
	unrun := 0
	for _, x := range e.selected() {
		switch r := x.Result(); {
		case r == nil && !e.started:
		case r == nil:
			unrun++
		case r.Outcome.Status == executor.ProbeNotReached && r.Outcome.Declined != "":
			e.NoteNotTested(r.Outcome.Declined, workload.NotInProtocol)
		default:
			s.Probes = append(s.Probes, r)
		}
		if s.Doubtful == nil {
			s.Doubt, s.Doubtful = x.hiddenDoubt()
		}
	}
	e.groups, _ = e.regroup()
	for _, g := range e.groups {
		f := e.describeGroup(g)
		if e.mayBeListed(g) {
			f.Unconfirmed = true
			e.Note(f.ID + " may be a bug that the baseline lists: the run ended before the probes that decide its ID")
		}
		if !e.hasID(g) {
			e.Note("the run ended during the measurement, so a whole run may give its findings other IDs")
		}
		if t := e.retellings[g.failure]; t != nil {
			f.Race, f.NoRace = e.raceOf(t, f.Title)
		}
		s.Findings = append(s.Findings, f)
		s.Probes = append(s.Probes, f.Run)
	}
	e.accountForShown()
	s.Probes = distinct(s.Probes)
	s.Planned = len(s.Probes) + unrun
	if e.outOfBudget {
		s.OutOfBudget = e.describeUntried(unrun, s.Planned)
	}

	e.addFacts(s)
	s.Incomplete = cmp.Or(s.Incomplete, e.unreachedName())
	if e.Strict {
		s.checkStrictly()
	}
	return s
}

// unreachedName describes the first name in Config.Only whose probes have all missed their requests, or returns "".
// The user has asked for that fault, so the other probes cannot make up for it.
func (e *engine) unreachedName() string {
	for _, name := range e.Only {
		named := filter(e.selected(), func(x *entry) bool { return workload.Matches(x.Probe(), name) })
		mayHaveFired := func(x *entry) bool { return x.Result() == nil || x.Result().Outcome.Status != executor.ProbeNotReached }
		if len(named) > 0 && !slices.ContainsFunc(named, mayHaveFired) {
			r := named[0].Result()
			return fmt.Sprintf("the fault of %s never fired: %s; %s", name, r.Outcome.Reason, r.VictimTraffic())
		}
	}
	return ""
}

// addFacts completes the facts of the run, and copies them to s.
func (e *engine) addFacts(s *Summary) {
	e.noteSeen()
	if short := filter(e.selected(), func(x *entry) bool { return x.tries > 0 && len(x.early) > 0 && x.Result() == nil }); len(short) > 0 {
		e.Note(humanize.Counted(len(short), "further probe") + " had only a short trial run, which showed nothing certain")
	}
	if e.interrupted || e.outOfBudget || len(e.Only) > 0 || e.Incomplete != "" {
		e.Coverage.Partial = true
	}
	for _, f := range slices.Sorted(maps.Keys(e.Unsupported)) {
		e.NoteNotTested(f, e.Unsupported[f])
	}
	s.Server = e.Server
	s.Contract = e.subject.ContractFor(e.scenario.Promises(e.subject))
	if e.Measured { // until then, a part of the profile is a guess
		s.Profile = e.Profile
	}
	s.Calls = e.Calls
	s.Coverage = e.Coverage
	s.Seen = e.Seen
	s.NotTested = e.NotTested
	s.Notes = e.Notes
	s.Listed = e.listed
	s.Incomplete = e.Incomplete
	s.Wall = time.Since(e.began)
}

// hiddenDoubt returns values for Summary.Doubt and Summary.Doubtful: the reason why x is in doubt,
// although its result does not show that, and the run that raised the doubt. It returns "" and nil for
// any other probe. For example, a run has a violation that the baseline accepts, and a second violation
// that is undecided. The status shows only the first, but the second must keep the verdict from being OK.
func (x *entry) hiddenDoubt() (why string, in *executor.Result) {
	why, in = x.doubt()
	if x.suspect != nil {
		why = x.suspect.Outcome.Reason
		in = x.suspect
	}
	if in == nil || x.Is(executor.ProbeUnknown) && x.Result().Verdict.Verdict != verdict.OK {
		return "", nil
	}
	return x.probe.Name() + " is undecided: " + why, in
}

// noteSeen adds to e.Seen the harm (see workload.Harms) that runs have shown, but that does not
// count as a violation. That is harm that a recorded stall may explain, even if a later run was
// clean, and two holders that are a limitation of the lock. Neither is listed if such harm was also
// found as a violation.
func (e *engine) noteSeen() {
	found := map[verdict.SymptomKind]bool{}
	// The report prints these lines right below the verdict. If some overlap is a violation, a line
	// that calls two holders a limitation would seem to excuse that overlap. So the line is left out
	// then. The limitation still has a finding of its own.
	overlapFails := e.Strict
	for _, f := range e.failures {
		found[f.symptom.Kind] = found[f.symptom.Kind] || f.symptom.Violates()
		overlapFails = overlapFails || f.symptom.Violates() && showsOverlap(f.symptom)
	}
	probes := map[string][]string{} // the names of the probes, by the format of their line
	for _, x := range e.selected() {
		for _, r := range x.runs {
			for _, s := range r.symptoms() {
				var format string
				switch {
				case s.Undecided && workload.Harms(s) && !found[s.Kind]:
					format = inWords(s.Kind) + " in %s, such as %s, which a recorded stall may explain"
				case s.Grade == verdict.GradeLimitation && s.Kind == verdict.Overlap && !overlapFails:
					format = "runs that overlap in %[1]s, which is a limitation of this job"
				case s.Grade == verdict.GradeLimitation && s.Property == verdict.MutualExclusion && !overlapFails:
					format = "two holders in %[1]s, which is a limitation of this lock"
				default:
					continue
				}
				probes[format] = append(probes[format], x.probe.Name())
			}
		}
	}
	for _, format := range slices.Sorted(maps.Keys(probes)) {
		names := distinct(probes[format])
		e.Seen = append(e.Seen, fmt.Sprintf(format, humanize.Counted(len(names), "probe"), names[0]))
	}
}

// inWords returns a kind of symptom as it appears in a sentence, such as "two holders".
func inWords(k verdict.SymptomKind) string { return strings.ReplaceAll(string(k), "-", " ") }

// showsOverlap reports whether a symptom is what a lock exists to prevent: two holders at once, work
// without the lock, or two runs of a job at once.
func showsOverlap(s verdict.Symptom) bool {
	return s.Kind == verdict.TwoHolders || s.Kind == verdict.LateWork || s.Kind == verdict.Overlap
}
