package probe

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// group is the entries that show one mechanism, and so one kind of symptom, at one grade.
type group struct {
	mechanism
	grade Grade
	// cause is a failure without a fault that the entries may only repeat, or the zero value.
	cause    mechanism
	entries  []*entry // the clearest is first
	symptoms map[*entry]verdict.Symptom
	// ids are the lines that a baseline needs to accept the group, and accepted reports that it has them all.
	ids      []string
	accepted bool
}

// confirmed reports whether a probe of g was repeated.
func (g *group) confirmed() bool {
	return slices.ContainsFunc(g.entries, func(x *entry) bool { return x.runs > 0 })
}

// decided reports whether the probe has run, and its result counts.
func (x *entry) decided() bool {
	return x.result != nil && !x.is(harness.ProbeUnknown) && !x.is(harness.ProbeNotReached)
}

// counts reports whether a symptom of the probe belongs in a finding.
func (x *entry) counts(s verdict.Symptom) bool {
	unconfirmed := x.runs > 0 && lacks(x.recurred, s)
	return !s.Undecided && !unconfirmed
}

// A failure is a symptom with the calls that led to it: those of a script without faults, or of a continuation.
type failure struct {
	mechanism
	calls script.Sequence
	// generated is set for a generated script without a fault, and inReuse if the symptom came after its last release.
	generated, inReuse bool
}

func failureOf(x *entry, s verdict.Symptom) failure {
	_, err := script.Parse(x.probe.Name())
	return failure{mechanismOf(x.result, s), x.calls, err == nil, stepAt(x.result, s.At).Step == script.StepReuse}
}

// hides reports whether longer scripts are folded under f. A symptom that says it all has a finding of its own.
func (f failure) hides() bool { return f.call != lockCall }

// explains reports whether g is only a longer form of f, with the same symptom.
func (f failure) explains(g failure) bool {
	longer := g.calls.Contains(f.calls) && (g.inReuse || !f.inReuse)
	return f.symptom == g.symptom && g.hides() && longer
}

// resembles reports whether f has only calls like those that follow every fault, and fails as g does.
func (f failure) resembles(g failure) bool {
	basic := f.generated && !f.inReuse && f.calls.Basic()
	return basic && f.symptom == g.symptom && f.mechanism != g.mechanism
}

// A folder folds each failure under the first that explains it.
type folder struct{ scripts, continuations []failure }

// fold returns the mechanism that a symptom is counted for. What follows a fault resembles a basic script, so
// one of those that fails alike is the likely cause.
func (d *folder) fold(x *entry, s verdict.Symptom) (m, cause mechanism) {
	f, p := failureOf(x, s), x.probe
	if gradeOf(s) != Violation || f.undeclared() {
		return f.mechanism, cause
	}
	for _, known := range d.scripts {
		if (known.generated || p.Fault == "") && known.explains(f) {
			return known.mechanism, mechanism{}
		}
		if p.Fault != "" && known.resembles(f) {
			cause = cmp.Or(cause, known.mechanism)
		}
	}
	if p.Fault == "" && f.hides() {
		d.scripts = append(d.scripts, f)
	}
	if f.trigger == afterFault {
		f.calls, f.inReuse = f.calls[len(f.calls)-1-strings.Count(p.Then, "+"):], false
		if i := slices.IndexFunc(d.continuations, func(known failure) bool { return known.explains(f) }); i >= 0 {
			return d.continuations[i].mechanism, cause
		}
		d.continuations = append(d.continuations, f)
	}
	return f.mechanism, cause
}

// groups returns the mechanisms so far, in the order of their first probe.
func (e *engine) groups() (all []*group) {
	var d folder
	for _, x := range e.entries {
		if !x.decided() {
			continue
		}
		for _, s := range x.result.Verdict.Symptoms {
			if !x.counts(s) {
				continue
			}
			m, cause := d.fold(x, s)
			i := slices.IndexFunc(all, func(g *group) bool { return g.mechanism == m && g.grade == gradeOf(s) })
			if i < 0 {
				i = len(all)
				all = append(all, &group{mechanism: m, cause: cause, grade: gradeOf(s), symptoms: map[*entry]verdict.Symptom{}})
			}
			if _, known := all[i].symptoms[x]; !known {
				all[i].entries, all[i].symptoms[x] = append(all[i].entries, x), s
			}
		}
	}
	for _, g := range all {
		ranks := map[*entry][]int{}
		for _, x := range g.entries {
			ranks[x] = g.obscurity(x)
		}
		slices.SortStableFunc(g.entries, func(a, b *entry) int { return slices.Compare(ranks[a], ranks[b]) })
		e.identify(g)
	}
	return all
}

// order turns conditions into a key for slices.Compare, by which false comes before true.
func order(conditions ...bool) []int {
	key := make([]int, len(conditions))
	for i, holds := range conditions {
		if holds {
			key[i] = 1
		}
	}
	return key
}

// obscurity ranks the probes of a group. The clearest has no fault, or one in the call that the group is named after.
func (g *group) obscurity(x *entry) []int {
	p := x.probe
	rank := order(
		g.grade != Violation && x.runs == 0, p.Second.Fault != "", p.Then != "",
		p.Fault != "" && string(p.FindStep().Call) != g.call, p.Fault != "", p.Reaction != script.Stays,
	)
	if x.result.Scenario.Application != nil { // its probes are planned in that order
		return rank
	}
	return append(rank, strings.Count(p.Then, "+"), p.FaultIndex())
}

// joins reports whether g is listed in the finding of lead, which has the given probes. Only violations share a
// finding, and one that the baseline lacks is never listed under one that it has.
func (g *group) joins(lead *group, probes []*harness.Result) bool {
	if !g.isBug() || !lead.isBug() || g.accepted != lead.accepted {
		return false
	}
	if g.symptom == lead.symptom {
		return g.sameCause(lead)
	}
	return !slices.ContainsFunc(g.entries, func(x *entry) bool {
		return !slices.Contains(probes, x.result) || !slices.Contains(g.graver(x), lead.symptom)
	})
}

// isBug reports whether g is a violation that no declaration would allow.
func (g *group) isBug() bool { return g.grade == Violation && !g.undeclared() }

// graver returns the kinds of the violations in a probe of g that are graver than that of g.
func (g *group) graver(x *entry) (kinds []verdict.SymptomKind) {
	for _, s := range x.result.Verdict.Symptoms {
		if s.Kind == g.symptom || showsOverlap(g.symptoms[x]) {
			break
		}
		if s.Violates() && x.counts(s) {
			kinds = append(kinds, s.Kind)
		}
	}
	return kinds
}

// sameCause reports whether two violations with the same symptom are taken for one bug: in scripts with the
// same calls, or after faults in the same kind of call, if they are disturbed alike or at the same point. If g
// did not recur, or needs more than one fault and its recovery, the symptom is enough.
func (g *group) sameCause(o *group) bool {
	samePoint := slices.ContainsFunc(g.entries, func(x *entry) bool {
		return slices.ContainsFunc(o.entries, func(y *entry) bool { return x.probe.Fault != "" && x.probe.Point == y.probe.Point })
	})
	nextLease := func(g *group) bool { return g.call == script.StepRetry || g.call == script.StepReuse }
	sameCall := g.call == o.call || nextLease(g) && nextLease(o)
	sameScript := g.trigger == script.NoFault && o.trigger == script.NoFault && g.entries[0].calls.Resembles(o.entries[0].calls)
	sameFault := sameCall && (g.trigger == o.trigger || samePoint)
	showsAnywhere := o.merelyHolds() || o.mechanism == plainHang
	derived := g.cause == o.mechanism || g.seenOnce() || g.followsUp()
	alike := sameScript || sameFault
	return showsAnywhere || derived || alike
}

// merelyHolds reports whether g is a lease that ends while it is only held, as in every probe that takes long.
func (g *group) merelyHolds() bool {
	return g.grade == Violation && g.trigger == script.NoFault && harms(g.symptom) && !g.seenOnce() &&
		g.call == g.entries[0].probe.Name() && g.entries[0].calls.MerelyHolds()
}

// followsUp reports whether only continuations or second faults show g.
func (g *group) followsUp() bool {
	return g.entries[0].probe.Then != "" || g.entries[0].probe.Second.Fault != ""
}

// seenOnce reports whether the clearest probe was repeated in vain.
func (g *group) seenOnce() bool { return g.entries[0].runs > 0 && g.shown() == 1 }

// shown returns in how many runs the clearest probe showed its symptom.
func (g *group) shown() int { return 1 + g.entries[0].recurred[g.symptoms[g.entries[0]].Kind] }

// rank orders the groups by grade, with two holders first. A group comes after those whose findings it can join.
func (g *group) rank() []int {
	accompanies := !slices.ContainsFunc(g.entries, func(x *entry) bool { return len(g.graver(x)) == 0 })
	derived := g.seenOnce() || g.followsUp() || g.cause != mechanism{}
	return append([]int{int(g.grade)}, order(g.undeclared(), !showsOverlap(g.symptoms[g.entries[0]]), accompanies, !g.merelyHolds(), derived)...)
}

// identify gives g its IDs. The violation of a lock is known by its clearest probe. Nothing but the fault tells the
// bugs of an application apart, so each of its probes has an ID, and those that the baseline lacks come first.
func (e *engine) identify(g *group) {
	named := g.entries[:1]
	if g.isBug() && g.entries[0].result.Scenario.Application != nil {
		isKnown := func(x *entry) []int { return order(slices.Contains(e.Accepted, e.id(g, x))) }
		slices.SortStableFunc(g.entries, func(a, b *entry) int { return slices.Compare(isKnown(a), isKnown(b)) })
		named = g.entries
	}
	for _, x := range named {
		g.ids = append(g.ids, e.id(g, x))
	}
	g.accepted = g.grade == Violation && !slices.ContainsFunc(g.ids, func(id string) bool { return !slices.Contains(e.Accepted, id) })
}

// id returns the ID of g as one of its probes shows it.
func (e *engine) id(g *group, x *entry) string {
	namedAfterScript := g.trigger == script.NoFault && strings.TrimSuffix(g.call, reuseSuffix) == x.probe.Name()
	if !g.isBug() || namedAfterScript {
		return g.kind()
	}
	if g.followsUp() { // which probe is followed up varies between runs
		return g.kind() + ":" + string(x.probe.FindStep().Call)
	}
	id := g.kind() + ":" + x.probe.Name()
	i := slices.IndexFunc(e.Calls, func(c Call) bool { return string(c.step.Call) == g.call })
	if i < 0 {
		return id
	}
	// A request that is repeated counts once. A baseline has no room for spaces and comment signs.
	var ops []string
	for _, op := range e.Calls[i].Ops {
		op = strings.NewReplacer(" ", "_", "#", "_", ":", "_").Replace(op)
		if !slices.Contains(ops, op) {
			ops = append(ops, op)
		}
	}
	return id + ":" + strings.Join(ops, ",")
}

// summarize completes the summary.
func (e *engine) summarize() {
	if !e.simulated() {
		e.dropUnconfirmed()
	}
	planned := e.planned()
	e.Planned = len(planned)
	for _, x := range planned {
		if x.result != nil {
			e.Probes = append(e.Probes, x.result)
		}
	}
	e.Findings = e.findings()
	e.noteSeen()
	e.noteUnsettled()
	if e.Interrupted || len(e.failed) > 0 || len(e.Only) > 0 || e.Incomplete != "" {
		e.Coverage.Partial = true
	}
	for _, f := range slices.Sorted(maps.Keys(e.unsupported)) {
		e.noteNotTested(f, e.unsupported[f])
	}
}

// findings returns the findings, in which each group has its IDs.
func (e *engine) findings() (all []Finding) {
	groups, ranks := e.groups(), map[*group][]int{}
	for _, g := range groups {
		ranks[g] = append(order(g.grade != Violation, g.accepted), g.rank()...)
	}
	slices.SortStableFunc(groups, func(a, b *group) int { return slices.Compare(ranks[a], ranks[b]) })
	var leads []*group // of the findings
	for _, g := range groups {
		i := 0
		for i < len(leads) && !g.joins(leads[i], all[i].Probes) {
			i++
		}
		if i == len(leads) {
			leads, all = append(leads, g), append(all, e.finding(g))
		}
		g.addTo(&all[i])
	}
	return all
}

// addTo lists the IDs, the probes and the symptom of g in f.
func (g *group) addTo(f *Finding) {
	for _, id := range g.ids {
		if !slices.Contains(f.IDs(), id) {
			f.Also = append(f.Also, id)
		}
	}
	for _, x := range g.entries {
		if !slices.Contains(f.Probes, x.result) {
			f.Probes = append(f.Probes, x.result)
		}
	}
	if g.symptom != f.Symptom.Kind && !slices.Contains(f.Accompanying, g.symptom) {
		f.Accompanying = append(f.Accompanying, g.symptom)
	}
}

// finding returns the finding that g leads, without its probes.
func (e *engine) finding(g *group) Finding {
	x := g.entries[0]
	f := Finding{
		Kind: g.kind(), ID: g.ids[0], Grade: g.grade, Accepted: g.accepted,
		Run: x.result, Symptom: g.symptoms[x], Shown: g.shown(), Runs: max(1, x.runs),
	}
	f.Title, f.Advice = g.describe(x.result, f.Symptom)
	if slices.ContainsFunc(e.failed, x.calls.Contains) {
		f.Skipped = len(filter(e.entries, func(y *entry) bool { return y.skipped && !e.cannotInject(y) && y.calls.Contains(x.calls) }))
	}
	if g.seenOnce() {
		f.Earlier = x.result.Outcome.Earlier
	}
	return f
}

// Findings returns a finding for each symptom of one probe, described as in the summary of a run. They have no IDs,
// which depend on the other probes.
func Findings(r *harness.Result) (all []Finding) {
	for _, s := range r.Verdict.Symptoms {
		if s.Undecided {
			continue
		}
		f := Finding{Grade: gradeOf(s), Run: r, Probes: []*harness.Result{r}, Symptom: s, Shown: 1, Runs: 1}
		f.Title, f.Advice = mechanismOf(r, s).describe(r, s)
		all = append(all, f)
	}
	return all
}

// noteSeen adds to Seen what does not count against the lock: two holders in any case, and another symptom
// if its probe has stayed undecided, or has failed for another reason.
func (e *engine) noteSeen() {
	for _, x := range filter(e.entries, (*entry).decided) {
		for _, s := range x.unconfirmed() {
			x.doubt(s)
		}
	}
	doubted := filter(e.entries, func(x *entry) bool {
		if x.doubted == nil || x.violates(x.doubted.Kind) { // a repetition has shown it
			return false
		}
		return showsOverlap(*x.doubted) || !x.decided() || x.is(harness.ProbeViolation)
	})
	for len(doubted) > 0 {
		first, n := doubted[0], len(doubted)
		doubted = filter(doubted, func(x *entry) bool { return x.doubted.Kind != first.doubted.Kind })
		e.Seen = append(e.Seen, fmt.Sprintf("%s in %s, such as %s, but not confirmed",
			kindText(*first.doubted), humanize.Counted(n-len(doubted), "probe"), first.probe.Name()))
	}
	overlaps := filter(e.entries, func(x *entry) bool {
		return x.decided() && slices.ContainsFunc(x.result.Verdict.Symptoms, func(s verdict.Symptom) bool {
			return s.Grade == verdict.GradeLimitation && s.Property == verdict.MutualExclusion
		})
	})
	if len(overlaps) > 0 {
		e.Seen = append(e.Seen, "two holders in "+humanize.Counted(len(overlaps), "probe")+", which is a limitation of this lock")
	}
}

// violates reports whether the probe has a violation of some kind that counts.
func (x *entry) violates(kind verdict.SymptomKind) bool {
	return x.is(harness.ProbeViolation) && slices.ContainsFunc(x.result.Verdict.Symptoms, func(s verdict.Symptom) bool {
		return s.Kind == kind && s.Violates() && x.counts(s)
	})
}

// showsOverlap reports whether a symptom is what a lock exists to prevent.
func showsOverlap(s verdict.Symptom) bool {
	return s.Kind == verdict.TwoHolders || s.Kind == verdict.LateWork
}

func kindText(s verdict.Symptom) string { return strings.ReplaceAll(string(s.Kind), "-", " ") }
