package explore

// This file turns failures into groups, in two steps. Neither plays probes of its own, because the plan
// already has the simpler variants of each probe.
//
// First each failure is shrunk: it joins a simpler probe with the same failure. What remains has an ID, which
// users keep in baselines. Then the failures that have the same key become one finding, which keeps all of their IDs.
// So an exact line of a baseline never accepts a failure that it does not list.

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A group is a set of failures that are reported together.
type group struct {
	// failure is the member whose story is told; see engine.chooseStory.
	*failure
	// next is the member that takes its place if its probe proves reliable. It may be that failure itself.
	next    *failure
	members []*failure
	// ids are the ID of the group, and those of the groups that were merged into it.
	ids []string
	key key
	// accepted reports that the baseline accepts all of the members.
	accepted bool
	// confirmed reports that the symptom is taken to be real, and not due to an unrecorded stall; see
	// engine.confirm.
	confirmed bool
}

// A key is what the failures of one finding have in common: the same symptom at the same request. A failure that
// the baseline lacks never joins one that the baseline has.
type key struct {
	kind     verdict.SymptomKind
	grade    verdict.Grade
	declare  history.Contract
	lacks    string
	request  string
	accepted bool
}

// absorb adds the members and the IDs of other to g.
func (g *group) absorb(other *group) {
	g.members = append(g.members, other.members...)
	g.ids = append(g.ids, other.ids...)
}

// shrink returns a group for each failure that drops to no simpler one, the simplest first.
func shrink(failures []*failure) (groups []*group) {
	for _, f := range slices.SortedStableFunc(slices.Values(failures), simpler) {
		if i := slices.IndexFunc(groups, f.dropsTo); i >= 0 {
			groups[i].members = append(groups[i].members, f)
		} else {
			groups = append(groups, &group{failure: f, members: []*failure{f}})
		}
	}
	return groups
}

func simpler(a, b *failure) int { return slices.Compare(a.entry.size, b.entry.size) }

// merge returns a group for each key of the shrunk groups. Its first ID is that of the group which has its story.
func (e *engine) merge(shrunk []*group) (merged []*group) {
	groupOf := map[*failure]*group{}
	for _, g := range shrunk {
		for _, f := range g.members {
			groupOf[f] = g
		}
	}
	byKey := map[key]*group{}
	for _, g := range shrunk {
		s := g.symptom
		k := key{s.Kind, s.Grade, s.Declare, s.Lacks, e.requestOf(g.failure, groupOf), g.accepted}
		if byKey[k] == nil {
			byKey[k] = &group{key: k, accepted: g.accepted}
			merged = append(merged, byKey[k])
		}
		byKey[k].absorb(g)
	}
	for _, g := range merged {
		e.chooseStory(g)
		g.ids = distinct(slices.Concat(groupOf[g.failure].ids, g.ids))
	}
	return merged
}

// requestOf returns the request at which f arose. That is the one which its run shows to be at fault. If the run
// shows none, it is the one that the fault has hit, in the least part of the probe that fails in the same way.
func (e *engine) requestOf(f *failure, groupOf map[*failure]*group) string {
	if !f.isBug() {
		return f.mechanism.Kind() // it follows from the kind of lock, or from the kind of call
	}
	for seen := map[*failure]bool{}; f.cause().Request == ""; {
		seen[f] = true
		part := groupOf[cmp.Or(e.failingPart(f), e.failingCalls(f))]
		if part == nil || seen[part.failure] {
			return f.origin.Request
		}
		f = part.failure
	}
	return f.cause().Request
}

// maxUnreliable is the number of probes of one finding that may prove unreliable, before no further one is repeated.
const maxUnreliable = 3

// chooseStory moves the most reliable member of g to its front, and among equals the simplest. So a sighting takes
// the place of another only when its own repetition has shown it again.
func (e *engine) chooseStory(g *group) {
	slices.SortStableFunc(g.members, simpler)
	// detours ranks a story by what it has that the bug may not need.
	detours := func(f *failure) []int {
		return []int{rank(e.failingPart(f) != nil), rank(f.severalFaults || f.blamed.Fault.Target == fault.Store)}
	}
	unreliable := filter(g.members, (*failure).unreliable)
	// What has shown by chance without a fault, some fault probably makes certain.
	byChance := slices.ContainsFunc(unreliable, func(f *failure) bool { return !f.blamed.HasFault() })
	g.next = least(g.members, func(f *failure) []int {
		burst := f.entry.lane == workload.AloneLane // its story is long, and depends on exact timing
		return append([]int{rank(f.unreliable()), rank(f.guessed()), rank(burst), rank(f.blamed.HasFault() != byChance)}, detours(f)...)
	})
	if len(unreliable) >= maxUnreliable {
		g.next = unreliable[0]
	}
	g.failure = g.next
	if !g.next.proven() {
		g.failure = least(g.members, func(f *failure) []int {
			return append([]int{rank(!f.proven()), rank(f.fluke()), rank(!recurs(f.sightings)), rank(f != g.next)}, detours(f)...)
		})
	}
	g.members = distinct(append([]*failure{g.failure}, g.members...))
}

// partsOf returns the planned probes that leave out some of what came before f.
func (e *engine) partsOf(f *failure) (parts []*entry) {
	for _, name := range f.origin.Parts {
		if x := e.named[name]; x != nil && name != f.blamed.Name() {
			parts = append(parts, x)
		}
	}
	return parts
}

// failingPart returns a failure with the symptom of f in a part of its probe, or nil. A fluke does not count.
func (e *engine) failingPart(f *failure) *failure {
	for _, x := range e.partsOf(f) {
		if i := slices.IndexFunc(x.failures, func(o *failure) bool { return sameSymptom(o.symptom, f.symptom) && !o.fluke() }); i >= 0 {
			return x.failures[i]
		}
	}
	return nil
}

// failingCalls returns the simplest failure that needs no fault and no unusual call that f lacks, or nil. Its run must
// show all that the run of f does, and it must be as reliable, or else the rest of the probe of f matters.
func (e *engine) failingCalls(f *failure) *failure {
	if f.origin.Request == workload.ClockReading && !workload.IsLiveness(f.run(), f.symptom) && f.cause().Title("") == "" {
		return nil // only the requests could show that the clock plays no part
	}
	lacks := func(feature string) bool { return !slices.Contains(f.entry.calls.Features(), feature) }
	parts := filter(e.failures, func(o *failure) bool {
		x := o.entry
		if o.blamed.HasFault() || !sameSymptom(o.symptom, f.symptom) || !f.blamed.HasFault() && !x.simplerThan(f.entry) {
			return false
		}
		known := len(x.calls) > 0 && x.lane != workload.AloneLane
		within := o.blamed.Script == f.blamed.Script || known && !slices.ContainsFunc(x.calls.Features(), lacks)
		return (f.unreliable() || within && !o.unreliable()) && f.cause().Fits(o.cause())
	})
	if len(parts) == 0 {
		return nil
	}
	return slices.MinFunc(parts, simpler)
}

// causeInDoubt reports whether several faults came before the bug f, and it has not been seen that f goes
// away without each of them. A stall counts as a fault.
func (e *engine) causeInDoubt(f *failure) bool {
	open := e.failingPart(f) != nil || slices.ContainsFunc(e.partsOf(f), func(x *entry) bool { return !x.Decided() })
	return f.isBug() && (f.onlyInStall() || e.mayNeedNoFault(f) || f.severalFaults && open)
}

// mayNeedNoFault reports whether the runs so far suggest that the failure f of an application shows without
// its fault too. Either f has shown only after a stall, or a stall has left the same symptom undecided in a
// probe without a fault.
func (e *engine) mayNeedNoFault(f *failure) bool {
	if !f.run().Params.HasReplicas() || !f.blamed.HasFault() {
		return false
	}
	undecided := func(x *entry) bool {
		_, in := x.doubt()
		return in != nil && !x.probe.HasFault() && slices.ContainsFunc(in.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Kind == f.symptom.Kind })
	}
	return f.followsStall() && !recurs(f.sightings) || slices.ContainsFunc(e.entries, undecided)
}

// contains reports whether part is what remains of the probe x without some of its calls, or without
// its fault, its reaction, its continuation or its second fault.
func (x *entry) contains(part *entry) bool {
	p, q := x.probe, part.probe
	switch {
	case !p.HasFault() && !q.HasFault():
		return len(part.calls) > 0 && x.calls.Contains(part.calls)
	case !q.HasFault():
		return p.Script == q.Script
	case p.Then != "" && q.Then != "":
		// The faults are not compared, because it varies between runs which fault gets the continuations.
		return p.Continuation().Contains(q.Continuation())
	case p.Point != q.Point || p.Fault != q.Fault || q.IsFollowUp():
		return false
	}
	return q.Reaction == p.Reaction || q.Reaction == script.Stays
}

// isBug reports whether f is a violation that no declaration would allow.
func (f *failure) isBug() bool { return f.symptom.Violates() && !f.mechanism.Undeclared() }

// dropsTo reports whether the group to shows the failure f in a simpler way: without calls or a
// fault that f does not need, or with the same mechanism at a simpler place.
func (f *failure) dropsTo(to *group) bool {
	switch {
	case !sameSymptom(f.symptom, to.symptom):
		return false
	case f.mechanism == to.mechanism:
		// The calls of an application are not seen, so two of its bugs may have the same mechanism. Each probe then
		// gives an ID of its own, so that a baseline which accepts one bug does not hide the other.
		kind := cmp.Or(f.run().Params.Kind, f.run().Scenario.Kind)
		perProbe := f.isBug() && (kind == history.KindLeader || kind == history.KindTasks)
		return !perProbe || f.blamed.Name() == to.blamed.Name()
	case !f.isBug() || f.mechanism.Call == workload.LockCall:
		// The name of such a failure does not depend on its probe, so another name is another problem.
		return false
	case !f.entry.probe.HasFault():
	case to.rare():
		// The simpler probe fails only now and then, and the fault of f may be what makes that race certain.
		return false
	case to.mechanism.Trigger != workload.NoFault && to.mechanism.Trigger != workload.AfterFault:
		// The simpler failure blames something other than its calls, so sharing those calls explains nothing.
		return false
	}
	return slices.ContainsFunc(to.members, func(part *failure) bool {
		// If the part did harm only to the next lease after its script, that does not explain harm
		// to the script's own lease.
		return f.entry.contains(part.entry) && (inReuse(f.run(), f.symptom) || !inReuse(part.run(), part.symptom))
	})
}

// inReuse reports whether the symptom s of r came after the last release of the script, when a client
// took the lock again.
func inReuse(r *executor.Result, s verdict.Symptom) bool {
	return workload.StepAt(r, s.At).Step == script.StepReuse
}
