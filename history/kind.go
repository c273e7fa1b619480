package history

import (
	"cmp"
	"fmt"
)

// Kind names the workload that produced a history, and so decides by which rules it is checked.
//
// The list of constants is not closed: every other name stands for a further kind of probe. So code
// that applies to several kinds should ask [Kind.IsProbe] or [Params.HasReplicas].
type Kind string

// The kinds of runs.
const (
	// KindRandom is a run whose calls follow no script: a random run, a benchmark, or a history that
	// a user has recorded.
	KindRandom Kind = "random"
	// KindLibrary is a probe of a lock whose calls Lockproof makes.
	KindLibrary Kind = "library"
	// KindLeader is a probe of an application of which only one replica may work at a time.
	KindLeader Kind = "leader"
	// KindTasks is a probe of an application whose replicas take turns at tasks.
	KindTasks Kind = "tasks"
)

// IsProbe reports whether k is a kind of probe. It is false for the empty Kind.
func (k Kind) IsProbe() bool { return k != "" && k != KindRandom }

// HasReplicas reports whether the clients are the replicas of an application, which record their
// work instead of their calls. A further kind of probe has replicas if its profile describes work.
func (p *Params) HasReplicas() bool {
	return p.Kind == KindTasks || p.Kind.IsProbe() && p.Profile != nil && p.Profile.Work != Work{}
}

// InferKind sets p.Kind from the other fields, if it is empty. [Read] and the checker call
// InferKind, so neither a file nor a caller of the checker has to state the kind.
func (p *Params) InferKind() { p.Kind = cmp.Or(p.Kind, p.impliedKind()) }

// impliedKind returns the one among the four constants that fits the other fields of p.
func (p *Params) impliedKind() Kind {
	switch {
	case p.Profile == nil:
		return KindRandom
	case p.Contract.Delivery != "":
		return KindTasks
	case p.Profile.Work != Work{}:
		return KindLeader
	}
	return KindLibrary
}

// kindNeeds says in words which headers fit each kind.
var kindNeeds = map[Kind]string{
	KindRandom:  "no profile, or that of a library",
	KindLibrary: "a profile, but neither profile.work nor contract.delivery",
	KindLeader:  "profile.work, but no contract.delivery",
	KindTasks:   "a profile and contract.delivery",
}

// validateKind returns an error if p.Kind contradicts the other fields. An unknown kind that has a
// profile is accepted, because it may be that of a workload which this package does not know.
func (p *Params) validateKind() error {
	switch needs, known := kindNeeds[p.Kind]; {
	case p.Kind == KindRandom && p.impliedKind() == KindLibrary:
		// A random run may have the profile of a library. It must then state its kind, because
		// KindLibrary would otherwise be inferred.
	case known && p.Kind != p.impliedKind():
		return fmt.Errorf("kind %q contradicts the rest of the header, which must have %s", p.Kind, needs)
	case p.Kind.IsProbe() && p.Profile == nil:
		return fmt.Errorf("kind %q stands for a probe, so the history needs a profile; only kind %q needs none", p.Kind, KindRandom)
	case !known && p.Kind != "" && p.Contract.Delivery != "":
		// Otherwise a misspelled kind would turn off the rules for tasks.
		return fmt.Errorf("unknown kind %q: a probe with contract.delivery must be of kind %q", p.Kind, KindTasks)
	}
	return nil
}
