package explore

// This file shrinks failures. Shrinking plays no probes of its own, because the plan already has the
// simpler variants of each probe. It only looks for a simpler probe with the same failure.
//
// Two failures are one finding only if they have the same symptom, and either the probe of one is a
// part of the other's, or both arose at the same request; see workload.Origin.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A group is a failure, together with the failures that shrink to it.
type group struct {
	// failure is the member that names the group. It is normally the simplest one; merge and
	// selectedInstead have the exceptions.
	*failure
	// members are all failures of the group, beginning with the one that names it.
	members []*failure
	// ids are the ID of the group, and those of the groups that were merged into it.
	ids []string
	// accepted reports that the baseline accepts all of the members.
	accepted bool
	// confirmed reports that the symptom is taken to be real, and not due to an unrecorded stall; see
	// engine.confirm.
	confirmed bool
}

// absorb adds the members and the IDs of other to g.
func (g *group) absorb(other *group) {
	g.members = append(g.members, other.members...)
	g.ids = append(g.ids, other.ids...)
}

// nameAfter moves the member f and its ID to the front of g.
func (g *group) nameAfter(f *failure, id string) {
	g.failure = f
	g.members = distinct(slices.Concat([]*failure{f}, g.members))
	g.ids = distinct(slices.Concat([]string{id}, g.ids))
}

// A rule reports whether a failure belongs to the group "to".
type rule func(f *failure, to *group) bool

// shrink merges each group into the first earlier group that it belongs to, by the first rule that finds
// one, and returns the groups that remain. So the caller puts first the groups that should remain. A
// failure that the baseline lacks never shrinks to one that the baseline has, nor the other way round.
//
// Failures are shrunk twice. Each group that remains by the cautious rule dropsTo gets an ID. Each
// group that then remains in the function merge is a finding, and keeps the IDs of all groups in it.
// So an exact line of a baseline never accepts a failure that it does not list.
func shrink(groups []*group, rules ...rule) (remaining []*group) {
next:
	for _, g := range groups {
		for _, belongs := range rules {
			if i := slices.IndexFunc(remaining, func(to *group) bool { return g.accepted == to.accepted && belongs(g.failure, to) }); i >= 0 {
				remaining[i].absorb(g)
				continue next
			}
		}
		remaining = append(remaining, g)
	}
	return remaining
}

// merge returns a group for each bug, given groups that are sorted by their size.
//
// The first failure of a bug names it. That is one without a fault if there is any, however rare. Else it is
// one that needs all of its faults, can be reproduced, and leaves the least doubt about the request. A
// fault that hits many requests thus never joins two bugs into one. Among equals, one fault is better than several.
func (e *engine) merge(groups []*group) []*group {
	place := map[*group][]int{}
	for _, g := range groups {
		reducible := slices.ContainsFunc(e.partsOf(g.failure), func(x *entry) bool { return x.shows(g.symptom) })
		place[g] = []int{
			rank(g.fluke()), rank(g.blamed.HasFault()), rank(reducible), rank(g.rare()),
			len(g.origin.Requests), rank(g.severalFaults),
		}
	}
	slices.SortStableFunc(groups, func(a, b *group) int { return slices.Compare(place[a], place[b]) })
	return shrink(groups, (*failure).showsInPart, (*failure).showsWithoutFault, (*failure).sharesRequest, (*failure).followsFrom)
}

// selectedInstead returns the member that should name g instead, or nil. The probes that measure a lock run
// even if Config.Only leaves them out, and may hit a race by chance. If a selected probe has shown the same bug
// in every run, the user wants its story and its replay. But if the chance was in a part of that probe, the
// rest of the probe is not to blame.
func (e *engine) selectedInstead(g *group) *failure {
	if len(e.Only) == 0 || !g.entry.optional || !g.intermittent() {
		return nil
	}
	for _, f := range g.members {
		reliable := !f.entry.optional && !f.guessed() && !f.intermittent() && !f.rare()
		adds := f.hasPart(g.failure) || f.entry.contains(g.entry)
		if reliable && !adds && f.isLike(g) && slices.Contains(g.ids, e.baselineID(f)) {
			return f
		}
	}
	return nil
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

// shows reports whether x has a failure with the symptom s that is no fluke.
func (x *entry) shows(s verdict.Symptom) bool {
	return slices.ContainsFunc(x.failures, func(f *failure) bool { return sameSymptom(f.symptom, s) && !f.fluke() })
}

// causeInDoubt reports whether several faults came before the bug f, and it has not been seen that f goes
// away without each of them. A stall counts as a fault.
func (e *engine) causeInDoubt(f *failure) bool {
	open := func(x *entry) bool { return !x.Decided() || x.shows(f.symptom) }
	return f.isBug() && (f.onlyInStall() || e.mayNeedNoFault(f) || f.severalFaults && slices.ContainsFunc(e.partsOf(f), open))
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
		perProbe := f.isBug() && namerOf(f.run()).IDPerProbe()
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

// isLike reports whether f is a bug with the symptom of the group "to".
func (f *failure) isLike(to *group) bool { return f.isBug() && sameSymptom(f.symptom, to.symptom) }

// showsInPart reports whether a part of the probe of f has the same symptom, and belongs to "to".
func (f *failure) showsInPart(to *group) bool {
	return f.isLike(to) && slices.ContainsFunc(to.members, f.hasPart)
}

// hasPart reports whether the probe of other is a part of the probe of f.
func (f *failure) hasPart(other *failure) bool {
	return other.entry != f.entry && slices.Contains(f.origin.Parts, other.entry.probe.Name())
}

// showsWithoutFault reports whether "to" has the symptom of f without a fault, and without calls that f
// lacks. The calls do not matter if f is rare, because a race may show in any probe.
func (f *failure) showsWithoutFault(to *group) bool {
	if !f.isLike(to) || to.blamed.HasFault() {
		return false
	}
	plain := func(m *failure) bool { return !m.blamed.HasFault() && f.hasCallsOf(m) }
	return f.rare() || slices.ContainsFunc(to.members, plain) && !f.tooEarlyFor(to)
}

// sharesRequest reports whether f and "to" have the same symptom at the same request. A fluke says
// nothing about a request, so it matches any. But no stall does what a wrong clock does.
func (f *failure) sharesRequest(to *group) bool {
	shared := func(request string) bool { return slices.Contains(to.origin.Requests, request) }
	return f.isLike(to) && (f.fluke() && !shared(workload.ClockReading) || slices.ContainsFunc(f.origin.Requests, shared))
}

// hasCallsOf reports whether the probe of f has the script of other, or makes all of the unusual calls
// that led to other.
func (f *failure) hasCallsOf(other *failure) bool {
	lacks := func(feature string) bool { return !slices.Contains(f.features, feature) }
	known := other.entry.lane != workload.AloneLane && len(other.entry.calls) > 0
	return f.blamed.Script == other.blamed.Script || known && !slices.ContainsFunc(other.features, lacks)
}

// followsFrom reports whether the bug "to" explains f, which a declaration would allow. That is so if
// both show two holders, and the bug needs no fault and comes sooner after a grant.
//
// For example, a lease ends after 100ms, so that c1 is granted the lock that c0 holds. If a second
// thread of c0 is granted the lock after 150ms, that does not show that the threads share the lock.
func (f *failure) followsFrom(to *group) bool {
	twoHolders := f.symptom.Kind == verdict.TwoHolders && to.symptom.Kind == verdict.TwoHolders
	undeclared := f.symptom.Violates() && f.mechanism.Undeclared()
	return twoHolders && undeclared && to.isBug() && slices.ContainsFunc(to.members, func(m *failure) bool {
		return !m.blamed.HasFault() && f.hasCallsOf(m) && m.sinceGrant() < f.sinceGrant()
	})
}

// tooEarlyFor reports whether f shows two holders so soon after a grant that the group "to" cannot
// explain them. For example, "to" shows that a lock stops renewing, so that c1 is granted it once
// c0 has held it for a ttl. That cannot explain a probe in which c1 is granted the lock right after
// c0.
//
// f counts as too early only if it came much earlier after its grant than all members of "to" that
// have no fault. Members with a fault do not count, because a delay can make the same bug show at any time.
func (f *failure) tooEarlyFor(to *group) bool {
	reach := f.sinceGrant() + timing.MuchEarlier(f.run().Params.TTL)
	asEarly := func(m *failure) bool { return !m.blamed.HasFault() && m.sinceGrant() <= reach }
	return f.symptom.Kind == verdict.TwoHolders && !slices.ContainsFunc(to.members, asEarly)
}

// sinceGrant returns the time from the last grant before the symptom of f to that symptom, or 0.
func (f *failure) sinceGrant() time.Duration {
	for _, e := range slices.Backward(f.run().History) {
		if e.Op == history.OpAcquire && e.Phase == history.OK && e.Time() < f.symptom.At {
			return f.symptom.At - e.Time()
		}
	}
	return 0
}

// featuresOf returns the unusual calls that may have led to the symptom s of r, in the terms of
// script.Sequence.Features. Besides those of the script, any fault counts as a crash, which is the
// simplest of faults. A wait that was given up before the symptom counts as a cancellation, because
// a probe may cancel a wait that its script does not.
func featuresOf(r *executor.Result, s verdict.Symptom) []string {
	p := r.Scenario.Probe
	features := p.Calls().Features()
	if p.HasFault() {
		features = append(features, script.VerbCrash)
	}
	if slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Op == history.OpGiveUp && e.Time() < s.At }) {
		features = append(features, script.VerbCancel)
	}
	return features
}

// inReuse reports whether the symptom s of r came after the last release of the script, when a client
// took the lock again.
func inReuse(r *executor.Result, s verdict.Symptom) bool {
	return workload.StepAt(r, s.At).Step == script.StepReuse
}
