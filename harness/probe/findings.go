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
	"github.com/lockproof/lockproof/linearizability"
)

// group is the entries that show one mechanism.
type group struct {
	mechanism
	limitation bool
	// cause is a failure without a fault that the entries may only repeat, or the zero value.
	cause    mechanism
	entries  []*entry // the clearest is first
	symptoms map[*entry]linearizability.Symptom
}

// decided reports whether the probe has run, and its result counts.
func (x *entry) decided() bool {
	return x.result != nil && !x.is(harness.ProbeUnknown) && !x.is(harness.ProbeNotReached)
}

// leading returns the symptoms of r that count for findings. Of the violations that is only the gravest,
// since the others tend to follow from it. An expired grant does not depend on the fault, and hides none.
func leading(r *harness.Result) (all []linearizability.Symptom) {
	violated := false
	for _, s := range r.Verdict.Symptoms {
		independent := s.Limitation || s.Kind == linearizability.ExpiredGrant || s.Kind == linearizability.StaleHolder
		if !s.Undecided && (independent || !violated) {
			all = append(all, s)
			violated = violated || !independent
		}
	}
	return all
}

// groups returns the mechanisms so far, in the order of their first probe. What a script shows without a
// fault is not due to one, nor is what a turn shows. What follows a fault resembles a hand-off, a hold, and a
// takeover from a holder that has gone. If one of those fails alike, it is the likely cause.
func (e *engine) groups() (all []*group) {
	type occurrence struct {
		script  string
		symptom linearizability.SymptomKind
	}
	faultless := map[occurrence]mechanism{}
	for _, x := range filter(e.entries, (*entry).decided) {
		for _, s := range leading(x.result) {
			m := mechanismOf(x.result, s)
			shownBy := func(scripts ...string) (known mechanism) {
				for _, name := range scripts {
					if !s.Limitation {
						known = cmp.Or(known, faultless[occurrence{name, s.Kind}])
					}
				}
				return known
			}
			m = cmp.Or(shownBy(script.Turn, x.probe.Script), m)
			cause := shownBy(script.Waiter, script.Hold, script.Crashed)
			for _, other := range x.result.Verdict.Symptoms {
				if x.probe.Fault == "" && m.trigger == script.NoFault && s.Violates() && other.Violates() {
					faultless[occurrence{x.probe.Script, other.Kind}] = m
				}
			}
			i := slices.IndexFunc(all, func(g *group) bool { return g.mechanism == m && g.limitation == s.Limitation })
			if i < 0 {
				i = len(all)
				all = append(all, &group{mechanism: m, cause: cause, limitation: s.Limitation, symptoms: map[*entry]linearizability.Symptom{}})
			}
			if _, known := all[i].symptoms[x]; !known {
				all[i].entries, all[i].symptoms[x] = append(all[i].entries, x), s
			}
		}
	}
	for _, g := range all {
		slices.SortStableFunc(g.entries, func(a, b *entry) int { return slices.Compare(g.obscurity(a), g.obscurity(b)) })
	}
	return all
}

// obscurity ranks the probes of a group. The clearest shows the group's symptom, and has no fault or one in
// the call that the group is named after.
func (g *group) obscurity(x *entry) (rank []int) {
	p := x.probe
	for _, obscure := range []bool{
		g.symptoms[x].Kind != g.symptom, p.Fault != "" && string(p.FindStep().Call) != g.call, p.Fault != "", p.Reaction != script.Stays,
	} {
		rank = append(rank, map[bool]int{true: 1}[obscure])
	}
	return append(rank, p.FaultIndex())
}

// sameCause reports whether two violations are taken for one bug: the same harm after faults in the same
// kind of call, if they are disturbed alike or at the same point. If g did not recur, its fault may not be
// its cause, and the same harm is enough.
func (g *group) sameCause(o *group) bool {
	samePoint := slices.ContainsFunc(g.entries, func(x *entry) bool {
		return slices.ContainsFunc(o.entries, func(y *entry) bool { return x.probe.Fault != "" && x.probe.Point == y.probe.Point })
	})
	lingers := func(g *group) bool {
		return g.symptom == linearizability.Stuck || g.symptom == linearizability.RequestsContinue
	}
	sameHarm := g.symptom == o.symptom || harms(g.symptom) && harms(o.symptom) || lingers(g) && lingers(o)
	nextLease := func(g *group) bool { return g.call == script.StepRetry || g.call == script.StepReuse }
	sameCall := g.call == o.call || nextLease(g) && nextLease(o)
	if g.cause == o.mechanism {
		return true
	}
	return !g.limitation && !o.limitation && sameHarm && (g.seenOnce() || sameCall && (g.trigger == o.trigger || samePoint))
}

// seenOnce reports whether the clearest probe was repeated in vain.
func (g *group) seenOnce() bool { return g.entries[0].runs > 0 && g.entries[0].shown == 1 }

// rank orders the groups: two holders, other violations, those that may have another
// for their cause, and limitations.
func (g *group) rank() int {
	leads := !g.limitation && !g.seenOnce() && g.cause == mechanism{}
	return slices.Index([]bool{leads && g.symptom == linearizability.TwoHolders, leads, !g.limitation, true}, true)
}

// id returns the Finding.ID of g.
func (e *engine) id(g *group) string {
	if g.limitation {
		return g.kind()
	}
	id := g.kind() + ":" + g.entries[0].probe.Name()
	i := slices.IndexFunc(e.Calls, func(c Call) bool {
		return string(script.Probe{Script: scriptOf(c.Step), Point: script.Point{Step: c.Step}}.FindStep().Call) == g.call
	})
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
	for _, g := range groups {
		i := slices.IndexFunc(leads, g.sameCause)
		if i < 0 {
			i, leads, e.Findings = len(leads), append(leads, g), append(e.Findings, e.finding(g))
		} else {
			e.Findings[i].Also = append(e.Findings[i].Also, e.id(g))
		}
		f := &e.Findings[i]
		f.Accepted = !slices.ContainsFunc(f.ids(), func(id string) bool { return !e.accepts(id) })
		for _, x := range g.entries {
			if !slices.Contains(f.Probes, x.result) {
				f.Probes = append(f.Probes, x.result)
			}
		}
	}
	e.noteSeen()
	for _, f := range slices.Sorted(maps.Keys(e.unsupported)) {
		e.noteNotTested(f, e.unsupported[f])
	}
}

func (e *engine) finding(g *group) Finding {
	x := g.entries[0]
	f := Finding{
		Kind: g.kind(), ID: e.id(g), Title: g.title(x.probe), Limitation: g.limitation,
		Symptom: g.symptoms[x], Shown: max(1, x.shown), Runs: max(1, x.runs),
	}
	if g.limitation {
		f.Advice = e.advice(g.mechanism)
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
		return x.doubted != nil && (x.doubted.Kind == linearizability.TwoHolders || !x.decided())
	})
	for len(doubted) > 0 {
		first, n := doubted[0], len(doubted)
		doubted = filter(doubted, func(x *entry) bool { return x.doubted.Kind != first.doubted.Kind })
		e.Seen = append(e.Seen, fmt.Sprintf("%s in %s, such as %s, but not confirmed",
			kindText(*first.doubted), humanize.Counted(n-len(doubted), "probe"), first.probe.Name()))
	}
	overlaps := filter(e.entries, func(x *entry) bool {
		return x.decided() && slices.ContainsFunc(x.result.Verdict.Symptoms, func(s linearizability.Symptom) bool {
			return s.Limitation && s.Property == linearizability.MutualExclusion
		})
	})
	if len(overlaps) > 0 {
		e.Seen = append(e.Seen, "two holders in "+humanize.Counted(len(overlaps), "probe")+", as a limitation")
	}
}

func kindText(s linearizability.Symptom) string { return strings.ReplaceAll(string(s.Kind), "-", " ") }
