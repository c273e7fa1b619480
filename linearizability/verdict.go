package linearizability

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/history"
)

// Status is the result of a check. The zero value is Unknown, so that a missing result is never
// ok.
type Status uint8

// The statuses.
const (
	// Unknown means that the checker gave up, or that the history cannot decide the property.
	Unknown Status = iota
	// OK means that the property held in this history and could have failed.
	OK
	// Violation means that the property did not hold. There is a counterexample.
	Violation
	// NotApplicable means that the lock does not promise the property, or that the history did
	// not exercise it.
	NotApplicable
)

var statusNames = [...]string{"unknown", "ok", "violation", "n/a"}

func (s Status) String() string {
	if int(s) < len(statusNames) {
		return statusNames[s]
	}
	return fmt.Sprintf("status(%d)", uint8(s))
}

// MarshalText writes "ok", "violation", "unknown" or "n/a".
func (s Status) MarshalText() ([]byte, error) {
	if int(s) >= len(statusNames) {
		return nil, fmt.Errorf("unknown status %d", uint8(s))
	}
	return []byte(statusNames[s]), nil
}

// UnmarshalText reads what MarshalText writes.
func (s *Status) UnmarshalText(b []byte) error {
	for i, name := range statusNames {
		if name == string(b) {
			*s = Status(i)
			return nil
		}
	}
	return fmt.Errorf("unknown status %q", b)
}

// Worst returns the worse of two statuses. From worst to best: Violation, Unknown, OK,
// NotApplicable.
func Worst(a, b Status) Status {
	rank := func(s Status) int {
		switch s {
		case NotApplicable:
			return 0
		case OK:
			return 1
		case Violation:
			return 3
		}
		return 2
	}
	if rank(b) > rank(a) {
		return b
	}
	return a
}

// Class is a category of properties. Reports keep the classes apart, because a slow or expensive
// lock is not an unsafe one.
type Class string

// The classes.
const (
	Safety   Class = "safety"
	Notice   Class = "notice"
	Liveness Class = "liveness"
	Cost     Class = "cost"
)

// The names of the properties, in the order of Verdict.Properties.
const (
	MutualExclusion         = "mutual-exclusion"
	LockLinearizability     = "lock-linearizability"
	ProtectedEffectFenced   = "protected-effect-fenced"
	ProtectedEffectUnfenced = "protected-effect-unfenced"
	TokenOrder              = "token-order"
	DataKept                = "data-kept"
	LossNotice              = "loss-notice"
	LeaseKept               = "lease-kept"
	EndIsFinal              = "end-is-final"
	ValidAnswers            = "valid-answers"
	HolderAnswers           = "holder-answers"
	RenewalOff              = "renewal-off"
	Progress                = "progress"
	CallReturns             = "call-returns"
	AcquirePersists         = "acquire-persists"
	NoSpuriousRefusal       = "no-spurious-refusal"
	HandOff                 = "hand-off"
	NoTaskLeak              = "no-task-leak"
	Starvation              = "starvation"
	Fairness                = "fairness"
	RenewalInterval         = "renewal-interval"
	RequestBudget           = "request-budget"
)

// properties lists the checkers in the order of Verdict.Properties.
var properties = [...]struct {
	name  string
	class Class
	check func(*Checker, context.Context, *history.Params) Property
}{
	{MutualExclusion, Safety, (*Checker).mutualExclusion},
	{LockLinearizability, Safety, (*Checker).lockLinearizability},
	{ProtectedEffectFenced, Safety, (*Checker).fencedEffect},
	{ProtectedEffectUnfenced, Safety, (*Checker).unfencedEffect},
	{TokenOrder, Safety, (*Checker).tokenOrder},
	{DataKept, Safety, (*Checker).dataKept},
	{LossNotice, Notice, (*Checker).lossNotice},
	{LeaseKept, Notice, (*Checker).leaseKept},
	{EndIsFinal, Notice, (*Checker).endIsFinal},
	{ValidAnswers, Notice, (*Checker).validAnswers},
	{HolderAnswers, Notice, (*Checker).holderAnswers},
	{RenewalOff, Notice, (*Checker).renewalOff},
	{Progress, Liveness, (*Checker).progress},
	{CallReturns, Liveness, (*Checker).callReturns},
	{AcquirePersists, Liveness, (*Checker).acquirePersists},
	{NoSpuriousRefusal, Liveness, (*Checker).noSpuriousRefusal},
	{HandOff, Liveness, (*Checker).handOff},
	{NoTaskLeak, Liveness, (*Checker).noTaskLeak},
	{Starvation, Liveness, (*Checker).starvation},
	{Fairness, Liveness, (*Checker).fairness},
	{RenewalInterval, Liveness, (*Checker).renewalInterval},
	{RequestBudget, Cost, (*Checker).requestBudget},
}

const numProperties = len(properties)

// Property is the result for one property.
type Property struct {
	Name    string `json:"name"`
	Class   Class  `json:"class,omitempty"`
	Verdict Status `json:"verdict"`
	// Informational means that the overall verdict does not depend on this property.
	Informational bool `json:"informational,omitempty"`
	// Detail explains the verdict in one sentence.
	Detail string `json:"detail"`
	Evidence
	// Lock and At (true time in nanoseconds) locate the counterexample.
	Lock string `json:"lock,omitempty"`
	At   int64  `json:"at,omitempty"`
	// Count is the number of violations, if the checker counts them.
	Count int `json:"count,omitempty"`
	// Size is the duration of the overlap, delay or stall in nanoseconds.
	Size int64 `json:"size_ns,omitempty"`
	// Events are the indexes of the counterexample's events in the history, in ascending order.
	Events []int `json:"events,omitempty"`
}

// Verdict is the result for a history. See Conclude for how it follows from the properties.
type Verdict struct {
	Verdict Status `json:"verdict"`
	// Malformed is the reason why the history could not be checked, if any.
	Malformed string `json:"malformed,omitempty"`
	// Vacuous is the reason why the verdict is Unknown although no property is.
	Vacuous string `json:"vacuous,omitempty"`
	// StoreContractBroken means that faults made the store violate its own guarantees, so a
	// violation may not be a bug in the lock.
	StoreContractBroken bool `json:"store_contract_broken,omitempty"`
	// Properties always contains all properties, in the order of the package comment.
	Properties []Property `json:"properties"`
}

// Property returns the property with the given name.
func (v *Verdict) Property(name string) (Property, bool) {
	for _, p := range v.Properties {
		if p.Name == name {
			return p, true
		}
	}
	return Property{}, false
}

// Checker checks histories one after another and reuses its buffers. It is not safe for
// concurrent use. The zero value is ready to use.
type Checker struct {
	index  index
	search linearizer
	spans  []span
	ends   []int64
	busy   intervalSet
	order  []int32
}

// Check checks every property of h against the promises in p. Properties that are undecided when
// ctx is done are Unknown.
func Check(ctx context.Context, p history.Params, h history.Events) Verdict {
	var c Checker
	return c.Check(ctx, p, h)
}

// Check is like the function [Check], but reuses c's buffers.
func (c *Checker) Check(ctx context.Context, p history.Params, h history.Events) Verdict {
	v := Verdict{StoreContractBroken: p.StoreContractBroken, Properties: make([]Property, 0, numProperties)}
	if err := c.load(&p, h); err != nil {
		v.Malformed = err.Error()
		for _, property := range properties {
			v.add(Property{Name: property.name, Class: property.class, Detail: "malformed history: " + err.Error()}, &p.Promises)
		}
		return v
	}
	c.checkAll(ctx, &p, &v)
	v.conclude()
	return v
}

// checkAll checks the loaded history and adds the results to v.
func (c *Checker) checkAll(ctx context.Context, p *history.Params, v *Verdict) {
	for _, of := range properties {
		property := Property{Detail: "not judged: the checker was stopped"}
		switch {
		case p.Promises.Holders > 1 && assumesOneHolder(of.name):
			why := "not promised"
			if explicitlyPromised(&p.Promises, of.name) {
				why = "cannot be checked"
			}
			property = Property{Verdict: NotApplicable, Detail: fmt.Sprintf("%s: %d clients can hold the lock at once", why, p.Promises.Holders)}
		case ctx.Err() == nil:
			c.index.tally = tally{}
			property = of.check(c, ctx, p)
			property.Evidence = c.index.tally.evidence()
		}
		property.Name, property.Class = of.name, of.class
		v.add(property, &p.Promises)
	}
}

// assumesOneHolder reports whether a property assumes a single holder, and so does not apply to a
// semaphore.
func assumesOneHolder(property string) bool {
	switch property {
	case ProtectedEffectFenced, ProtectedEffectUnfenced, DataKept, HolderAnswers,
		NoSpuriousRefusal, HandOff, Fairness, RequestBudget:
		return true
	}
	return false
}

// explicitlyPromised reports whether p makes the promise that corresponds to a single-holder
// property. It is false for those without a promise of their own.
func explicitlyPromised(p *history.Promises, property string) bool {
	return map[string]bool{
		HolderAnswers: p.Exact, NoSpuriousRefusal: p.GrantsFree, HandOff: p.HandOff > 0, Fairness: p.FairAfter > 0,
		RequestBudget: p.Requests != history.RequestBudget{},
	}[property]
}

func (c *Checker) load(p *history.Params, h history.Events) error {
	if err := p.Validate(); err != nil {
		return fmt.Errorf("params: %w", err)
	}
	if len(h) > maxEvents {
		return errors.New("too many events")
	}
	return c.index.build(p, h)
}

// maxEvents is the number of events that an index can address.
const maxEvents = 1<<31 - 1

func (v *Verdict) add(p Property, promised *history.Promises) {
	p.Informational = p.Name == ProtectedEffectUnfenced || p.Name == MutualExclusion && promised.FencedOnly
	v.Properties = append(v.Properties, p)
}
