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

// group is the entries that show one mechanism.
type group struct {
	mechanism
	grade Grade
	// cause is a failure without a fault that the entries may only repeat, or the zero value.
	cause    mechanism
	entries  []*entry // the clearest is first
	symptoms map[*entry]verdict.Symptom
}

// confirmed reports whether a probe of g was repeated.
func (g *group) confirmed() bool {
	return slices.ContainsFunc(g.entries, func(x *entry) bool { return x.runs > 0 })
}

// decided reports whether the probe has run, and its result counts.
func (x *entry) decided() bool {
	return x.result != nil && !x.is(harness.ProbeUnknown) && !x.is(harness.ProbeNotReached)
}

// leading returns the symptoms of r that count for findings. Of the violations and warnings that is only the
// gravest, since the others tend to follow from it. An expired grant and an overwritten lease do not depend
// on the others, and a lock that was blocked has recovered: these stand apart.
func leading(r *harness.Result) (all []verdict.Symptom) {
	violated := false
	apart := []verdict.SymptomKind{verdict.ExpiredGrant, verdict.StaleHolder, verdict.Blocked, verdict.Overwrite}
	for _, s := range r.Verdict.Symptoms {
		independent := s.Limitation || slices.Contains(apart, s.Kind)
		if !s.Undecided && (independent || !violated) {
			all = append(all, s)
			violated = violated || !independent
		}
	}
	return all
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

// explains reports whether g is only a longer form of f. A generated script may then fail in any way.
func (f failure) explains(g failure) bool {
	return g.hides() && (g.inReuse || !f.inReuse) && (f.generated && g.generated || sameHarm(f.symptom, g.symptom)) && g.calls.Contains(f.calls)
}

// A folder folds each failure under the first that explains it.
type folder struct{ scripts, continuations []failure }

// fold returns the mechanism that a symptom is counted for. What follows a fault resembles a basic script, so
// one of those that fails alike is the likely cause.
func (d *folder) fold(x *entry, s verdict.Symptom) (m, cause mechanism) {
	f, p := failureOf(x, s), x.probe
	if gradeOf(s) != Violation {
		return f.mechanism, cause
	}
	for _, known := range d.scripts {
		if (known.generated || p.Fault == "") && known.explains(f) {
			return known.mechanism, mechanism{}
		}
		if p.Fault != "" && known.generated && !known.inReuse && known.calls.Basic() && known.symptom == s.Kind && known.mechanism != f.mechanism {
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
		for _, s := range leading(x.result) {
			if x.runs > 0 && lacks(x.recurred, s) {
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
	}
	return all
}

// obscurity ranks the probes of a group. The clearest shows the group's symptom, and has no fault or one in
// the call that the group is named after.
func (g *group) obscurity(x *entry) (rank []int) {
	p := x.probe
	for _, obscure := range []bool{
		g.grade != Violation && x.runs == 0, g.symptoms[x].Kind != g.symptom, p.Second.Fault != "", p.Then != "",
		p.Fault != "" && string(p.FindStep().Call) != g.call, p.Fault != "", p.Reaction != script.Stays,
	} {
		rank = append(rank, map[bool]int{true: 1}[obscure])
	}
	if x.result.Scenario.Application != nil { // its probes are planned in that order
		return rank
	}
	return append(rank, strings.Count(p.Then, "+"), p.FaultIndex())
}

// sameHarm reports whether two symptoms tend to be two faces of one bug.
func sameHarm(a, b verdict.SymptomKind) bool {
	lingers := func(k verdict.SymptomKind) bool {
		return k == verdict.Stuck || k == verdict.NotFreed || k == verdict.RequestsContinue
	}
	silent := func(k verdict.SymptomKind) bool {
		return k == verdict.NeverTold || k == verdict.ToldLate
	}
	return a == b || harms(a) && harms(b) || lingers(a) && lingers(b) || silent(a) && silent(b)
}

// sameCause reports whether two violations are taken for one bug. They must do the same harm: in scripts
// with the same calls, or after faults in the same kind of call, if they are disturbed alike or at the same
// point. If g did not recur, or needs more than one fault and its aftermath, the same harm is enough.
func (g *group) sameCause(o *group) bool {
	samePoint := slices.ContainsFunc(g.entries, func(x *entry) bool {
		return slices.ContainsFunc(o.entries, func(y *entry) bool { return x.probe.Fault != "" && x.probe.Point == y.probe.Point })
	})
	nextLease := func(g *group) bool { return g.call == script.StepRetry || g.call == script.StepReuse }
	sameCall := g.call == o.call || nextLease(g) && nextLease(o)
	sameScript := g.trigger == script.NoFault && o.trigger == script.NoFault && g.entries[0].calls.Resembles(o.entries[0].calls)
	if g.cause == o.mechanism {
		return true
	}
	return g.grade == Violation && o.grade == Violation && sameHarm(g.symptom, o.symptom) &&
		(o.merelyHolds() || o.mechanism == plainHang || g.seenOnce() || g.followsUp() ||
			sameScript || sameCall && (g.trigger == o.trigger || samePoint))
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

// rank orders the groups: a lease that ends by itself, two holders, other violations, those that may have another for their cause,
// warnings, and limitations.
func (g *group) rank() int {
	leads := g.grade == Violation && !g.seenOnce() && !g.followsUp() && g.cause == mechanism{}
	return slices.Index([]bool{g.merelyHolds(), leads && g.symptom == verdict.TwoHolders, leads, g.grade == Violation, g.grade == Warning, true}, true)
}

// id returns the Finding.ID of g.
func (e *engine) id(g *group) string {
	if g.grade == Violation && g.followsUp() { // which probe is followed up varies between runs
		return g.kind() + ":" + string(g.entries[0].probe.FindStep().Call)
	}
	if g.grade != Violation || g.trigger == script.NoFault && strings.TrimSuffix(g.call, reuseSuffix) == g.entries[0].probe.Name() {
		return g.kind()
	}
	id := g.kind() + ":" + g.entries[0].probe.Name()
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
	groups := e.groups()
	slices.SortStableFunc(groups, func(a, b *group) int { return cmp.Compare(a.rank(), b.rank()) })
	var leads []*group // of the findings
	var listed []map[*entry]bool
	for _, g := range groups {
		i := slices.IndexFunc(leads, g.sameCause)
		if i < 0 {
			i, leads, e.Findings = len(leads), append(leads, g), append(e.Findings, e.finding(g))
			listed = append(listed, map[*entry]bool{})
		} else {
			e.Findings[i].Also = append(e.Findings[i].Also, e.id(g))
		}
		f := &e.Findings[i]
		f.Accepted = !slices.ContainsFunc(f.IDs(), func(id string) bool { return !e.accepts(id) })
		for _, x := range g.entries {
			if !listed[i][x] {
				listed[i][x], f.Probes = true, append(f.Probes, x.result)
			}
		}
	}
	e.noteSeen()
	if e.Interrupted || len(e.failed) > 0 || len(e.Only) > 0 || e.Incomplete != "" {
		e.Coverage.Partial = true
	}
	for _, f := range slices.Sorted(maps.Keys(e.unsupported)) {
		e.noteNotTested(f, e.unsupported[f])
	}
}

func (e *engine) finding(g *group) Finding {
	x := g.entries[0]
	f := Finding{
		Kind: g.kind(), ID: e.id(g), Grade: g.grade, Symptom: g.symptoms[x], Shown: g.shown(), Runs: max(1, x.runs),
	}
	if e.replicas != nil {
		f.Title, f.Advice = describeApplication(x.probe, f.Symptom)
	} else {
		f.Title, f.Advice = g.title(x.probe), e.advice(g)
	}
	if slices.ContainsFunc(e.failed, x.calls.Contains) {
		f.Skipped = len(filter(e.entries, func(y *entry) bool { return y.skipped && !e.cannotInject(y) && y.calls.Contains(x.calls) }))
	}
	if g.seenOnce() {
		f.Earlier = x.result.Outcome.Earlier
	}
	return f
}

// noteSeen adds to Seen what does not count against the lock: two holders in any case, and another symptom
// if its probe has stayed undecided.
func (e *engine) noteSeen() {
	doubted := filter(e.entries, func(x *entry) bool {
		if x.doubted == nil || x.is(harness.ProbeViolation) && shows(x.result, x.doubted.Kind) { // a repetition has shown it
			return false
		}
		return showsOverlap(*x.doubted) || !x.decided()
	})
	for len(doubted) > 0 {
		first, n := doubted[0], len(doubted)
		doubted = filter(doubted, func(x *entry) bool { return x.doubted.Kind != first.doubted.Kind })
		e.Seen = append(e.Seen, fmt.Sprintf("%s in %s, such as %s, but not confirmed",
			kindText(*first.doubted), humanize.Counted(n-len(doubted), "probe"), first.probe.Name()))
	}
	overlaps := filter(e.entries, func(x *entry) bool {
		return x.decided() && slices.ContainsFunc(x.result.Verdict.Symptoms, func(s verdict.Symptom) bool {
			return s.Limitation && s.Property == verdict.MutualExclusion
		})
	})
	if len(overlaps) > 0 {
		e.Seen = append(e.Seen, "two holders in "+humanize.Counted(len(overlaps), "probe")+", which no such lock can prevent (a limitation)")
	}
}

// showsOverlap reports whether a symptom is what a lock exists to prevent.
func showsOverlap(s verdict.Symptom) bool {
	return s.Kind == verdict.TwoHolders || s.Kind == verdict.LateWork
}

func kindText(s verdict.Symptom) string { return strings.ReplaceAll(string(s.Kind), "-", " ") }
