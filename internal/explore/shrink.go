package explore

import (
	"slices"

	"github.com/lockproof/lockproof/internal/executor/script"
)

// A group is a failure, and the failures that shrink to it.
type group struct {
	*failure
	members []*failure // beginning with the failure itself
	// ids are the lines that a baseline needs to accept the group, and accepted reports that it has them all.
	ids      []string
	accepted bool
}

func (g *group) absorb(other *group) {
	g.members, g.ids = append(g.members, other.members...), append(g.ids, other.ids...)
}

// shrink merges each group into the simplest one that it shrinks to, and returns those that remain. groups must
// be sorted from the simplest on. A failure only ever shrinks to one with the same symptom and grade, and one that
// the baseline lacks never to one that it has.
//
// A run shrinks its failures twice. What remains by dropsTo has an ID, and what then remains by simplifiesTo is a
// finding. So a guess that two failures have one cause shortens the report, but never widens a baseline.
func shrink(groups []*group, shrinksTo func(*failure, *group) bool) (remaining []*group) {
	for _, g := range groups {
		i := slices.IndexFunc(remaining, func(to *group) bool {
			return sameSymptom(g.symptom, to.symptom) && g.accepted == to.accepted && shrinksTo(g.failure, to)
		})
		if i < 0 {
			remaining = append(remaining, g)
		} else {
			remaining[i].absorb(g)
		}
	}
	return remaining
}

// contains reports whether part is what remains of x without some of its calls, or without its fault, its reaction,
// its continuation or its second fault.
func (x *entry) contains(part *entry) bool {
	p, q := x.probe, part.probe
	switch {
	case !p.HasFault() && !q.HasFault():
		return len(part.calls) > 0 && x.calls.Contains(part.calls)
	case !q.HasFault():
		return p.Script == q.Script
	case p.Then != "" && q.Then != "": // which fault is continued varies between runs
		return p.Continuation().Contains(q.Continuation())
	case p.Point != q.Point || p.Fault != q.Fault || isFollowUp(q):
		return false
	}
	return q.Reaction == p.Reaction || q.Reaction == script.Stays
}

// isBug reports whether f is a violation that no declaration would allow.
func (f *failure) isBug() bool { return f.symptom.Violates() && !f.mechanism.undeclared() }

// dropsTo reports whether to is f without the calls or the fault that it does not need, or at a simpler place.
func (f *failure) dropsTo(to *group) bool {
	switch {
	case f.mechanism == to.mechanism: // nothing but the fault tells the bugs of an application apart
		return !f.isBug() || f.run().Scenario.Application == nil
	case !f.isBug() || f.mechanism.call == lockCall:
		return false
	case !f.entry.probe.HasFault():
	case to.rare(): // the fault may be what makes a race certain
		return false
	case to.mechanism.trigger != noFault && to.mechanism.trigger != afterFault: // it blames something other than its calls
		return false
	}
	return slices.ContainsFunc(to.members, func(part *failure) bool {
		// Harm to the lease after a script does not explain harm to the script's own.
		return f.entry.contains(part.entry) && (inReuse(f.run(), f.symptom) || !inReuse(part.run(), part.symptom))
	})
}

// simplifiesTo reports whether to is f with a simpler fault or reaction in the same call, or with no fault and only
// calls that f makes too. That includes the calls with which every probe tests the lock after its fault.
func (f *failure) simplifiesTo(to *group) bool {
	switch {
	case !f.isBug():
		return false
	case f.rare() || isFollowUp(f.entry.probe): // it does not tell which call is to blame
		return true
	case f.mechanism.call == taskCall:
		return to.mechanism.trigger == noFault || to.mechanism == f.mechanism
	case to.mechanism.trigger == noFault:
		lacks := func(feature string) bool { return !slices.Contains(f.features, feature) }
		return to.entry.lane != aloneLane && len(to.entry.calls) > 0 && !slices.ContainsFunc(to.features, lacks)
	}
	return f.mechanism.sameCall(to.mechanism) || to.entry.probe.HasFault() && f.entry.contains(to.entry)
}
