package timeline

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Rule is one check of a property. It is applied to probes and random runs alike. If a rule needs a
// measurement that the history lacks, the rule itself falls back to the ttl, or checks nothing.
//
// docs/reference/checker.md specifies the rules for a lock, and docs/reference/tasks.md those for a
// task queue.
type Rule struct {
	// Property is the name of the property under which the rule's symptoms are reported.
	Property string
	// Check applies the rule, and records its symptoms and the cases that it checked in the Pass.
	Check func(*Pass)
	// Promise is set if the rule checks a promise of the lock, and is the kind of all its symptoms. A
	// promise holds whatever the lock's contract and the faults are, so no declaration can excuse them.
	Promise verdict.SymptomKind
	// StallProne means that a random run on a real server must allow for unrecorded stalls before it
	// reports a violation of the rule. Such a run has so many leases and calls that a short stall is
	// likely to hit one. A probe allows for such stalls in every rule.
	StallProne bool
}

// Apply applies r under the assumptions of p, which must be a new pass. It returns the symptoms, the
// earliest first.
func (r Rule) Apply(p *Pass) []verdict.Symptom {
	if r.Promise == "" {
		r.Check(p)
	} else {
		p.indexStalls()
		r.Check(p)
		p.attribute(r)
	}
	p.excuseSkew()
	for i := range p.Symptoms {
		p.Symptoms[i].Property = r.Property
	}
	slices.SortStableFunc(p.Symptoms, func(a, b verdict.Symptom) int { return cmp.Compare(a.At, b.At) })
	return p.Symptoms
}

// indexStalls gives p an Index that knows the stalls of p. They then extend Index.Deadline, and the time
// in which a call in doubt may take effect. The five rules allow for stalls with Running instead.
func (p *Pass) indexStalls() {
	if len(p.Stalls) == 0 {
		return
	}
	params := p.Params
	params.Stalls = nil
	for _, s := range p.Stalls {
		params.Stalls = append(params.Stalls, history.Stall(s))
	}
	x, _ := index.New(&params, p.Index.Events) // cannot fail, because these events have been validated
	stalled := New(x, params)
	stalled.Complete = p.Complete // params has a profile even if the header had none
	p.Timeline = stalled
}

// attribute gives the symptoms of the broken promise r their kind, and the number of violations.
func (p *Pass) attribute(r Rule) {
	count := 0
	for _, s := range p.Symptoms {
		if s.Violates() {
			count++
		}
	}
	for i := range p.Symptoms {
		s := &p.Symptoms[i]
		s.Kind, s.Note, s.Count = r.Promise, "violates "+r.Property, count
	}
}

// A Promise is a property for which a lock is checked only if it claims to have it.
type Promise struct {
	// Name, Class and DespiteStore are as in verdict.Property.
	Name         string
	Class        verdict.Class
	DespiteStore bool
	// Made reports whether the lock makes the promise.
	Made bool
	// Check checks the promise. It is nil if one of the rules in package safety does.
	Check func(*Pass)
}
