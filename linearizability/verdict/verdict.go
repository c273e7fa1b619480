// Package verdict defines the result of checking a history. Package linearizability produces it.
//
// A [Verdict] has an overall [Status], and a [Property] with the result for each guarantee, such as
// mutual exclusion. Each property has [Evidence], which says how often it had the chance to fail.
// A verdict also has a [Symptom] for each way in which the run broke a rule. Begin with [Verdict].
//
// docs/reference/checker.md specifies the rules, and docs/reference/promises.md lists the
// promises. Times are true times: they count from the start of the run, and do not depend on any
// client's clock.
package verdict

import (
	"fmt"
	"slices"
)

// Status is the result of a check. The zero value is Unknown, so that a missing result is never
// mistaken for OK.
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

// String returns "ok", "violation", "unknown" or "n/a".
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
func (s *Status) UnmarshalText(b []byte) error { return parseName(s, "status", statusNames[:], b) }

// Worst returns the worse of two statuses. From worst to best, they are Violation, Unknown, OK and
// NotApplicable.
func Worst(a, b Status) Status {
	order := []Status{Violation, Unknown, OK, NotApplicable}
	if slices.Index(order, b) < slices.Index(order, a) {
		return b
	}
	return a
}

// parseName looks for the given name in the list of names, and stores its position in *into. If the
// name is not there, parseName returns an error such as `unknown status "x"`. The what parameter
// supplies the word "status" in that message.
func parseName[T ~uint8](into *T, what string, names []string, name []byte) error {
	i := slices.Index(names, string(name))
	if i < 0 {
		return fmt.Errorf("unknown %s %q", what, name)
	}
	*into = T(i)
	return nil
}

// Class is a category of properties. Reports keep the classes apart, because a slow lock
// is not an unsafe one.
type Class string

// The classes.
const (
	// Safety is the class of the properties that protect the user's data, such as mutual exclusion.
	Safety Class = "safety"
	// Notice is the class of the properties about what a lock tells its clients, such as whether a
	// lease is still valid.
	Notice Class = "notice"
	// Liveness is the class of the properties that require something to happen in time, such as a
	// grant to a waiting client.
	Liveness Class = "liveness"
)

// A Basis says why a lock is checked for a property.
type Basis string

// The bases.
const (
	// Rule means that every lock is checked for the property.
	Rule Basis = "rule"
	// Promise means that a lock is checked for the property if it declares so; see history.Promises.
	Promise Basis = "promise"
	// Oracle means that the property belongs to the tests of Lockproof's own reference lock. The
	// verdict on any other lock has no such property.
	Oracle Basis = "oracle"
)

// The names of the five rules, which docs/reference/checker.md specifies.
const (
	MutualExclusion  = "mutual-exclusion"
	LossNotification = "loss-notification"
	LeaseRetention   = "lease-retention"
	Progress         = "progress"
	Termination      = "termination"
)

// Expectations is the name of the property that each call of a race has the result that its file expects.
// Only the verdict of a race with such a call has it.
const Expectations = "expectations"

// APIContract is the name of the property that each call does what the subject's API documents. Only the
// verdict of a history with history.Params.Assertions has it.
const APIContract = "api-contract"

// The names of the properties that a lock may promise, which docs/reference/promises.md lists.
const (
	LockLinearizability     = "lock-linearizability"
	ProtectedEffectFenced   = "protected-effect-fenced"
	ProtectedEffectUnfenced = "protected-effect-unfenced"
	TokenOrder              = "token-order"
	DataKept                = "data-kept"
	Replicated              = "replicated"
	EndIsFinal              = "end-is-final"
	RenewalOff              = "renewal-off"
)

// RunsOnce is the name of the property that no task runs twice. It applies to an application with
// tasks, such as a scheduler or the workers of a queue. The verdict on such an application has only
// the properties RunsOnce and Progress.
const RunsOnce = "runs-once"

// A Property is the result of checking one guarantee, such as mutual exclusion.
type Property struct {
	// Name is one of the constants above, such as MutualExclusion.
	Name string `json:"name"`
	// Class is the category of the property.
	Class Class `json:"class,omitempty"`
	// Basis says whether the property is a rule or a promise.
	Basis Basis `json:"basis,omitempty"`
	// DespiteStore means that the property must hold even if the store has broken its contract.
	DespiteStore bool `json:"despite_store,omitempty"`
	// Unpromised means that the property is NotApplicable because the lock does not promise it. A
	// promised property also gets that status if the history gave no chance to check it.
	Unpromised bool `json:"unpromised,omitempty"`
	// Verdict says whether the property held.
	Verdict Status `json:"verdict"`
	// Informational means that the overall verdict does not depend on this property.
	Informational bool `json:"informational,omitempty"`
	// Detail explains the verdict in one sentence.
	Detail string `json:"detail"`
	// Lacks is set if something went wrong that is only a limitation, so that the property has not
	// failed. It names what the lock would need to avoid the limitation, such as "a deadline". Detail
	// then describes what went wrong.
	Lacks string `json:"lacks,omitempty"`
	// Evidence counts the chances that the property had to fail.
	Evidence
	// Lock is the name of the lock in the counterexample, which is the part of the history that shows
	// a violation. An Unknown result may also use Lock and the following fields, to show what could
	// not be decided. In other results, they are zero.
	Lock string `json:"lock,omitempty"`
	// At is the time of the counterexample, in nanoseconds since the start of the run.
	At int64 `json:"at,omitempty"`
	// Count is the number of violations, or 0 if the checker does not count them for this property.
	Count int `json:"count,omitempty"`
	// Size is the duration of the overlap or the delay in the counterexample, in nanoseconds.
	Size int64 `json:"size_ns,omitempty"`
	// Events are the indexes of the counterexample's events in the history, in ascending order.
	Events []int `json:"events,omitempty"`
}

// A Verdict is the result of checking a history.
type Verdict struct {
	// Verdict is the overall result: the worst status among the properties that are not
	// informational. From worst to best, the statuses are Violation, Unknown, OK and NotApplicable.
	// A run that is not a probe is OK only if some property of the class Safety is OK; see Vacuous.
	Verdict Status `json:"verdict"`
	// Malformed is the reason why the history could not be checked, or "" if the history is valid.
	Malformed string `json:"malformed,omitempty"`
	// Vacuous, if not empty, is the reason why the run shows too little to pass, although nothing
	// failed. For example, the run was interrupted, a probe skipped a step, or no safety property had the
	// chance to fail in a random run. The verdict is then Unknown.
	Vacuous string `json:"vacuous,omitempty"`
	// StoreContractBroken means that faults made the store violate its own guarantees, so a
	// violation need not be a bug in the lock, unless its property has DespiteStore set.
	StoreContractBroken bool `json:"store_contract_broken,omitempty"`
	// Properties has a result for every rule and every promise, including those that do not apply.
	// They are ordered by class: Safety, Notice, Liveness. A history of tasks has other properties:
	// see [RunsOnce].
	Properties []Property `json:"properties"`
	// Symptoms lists what went wrong, the gravest symptom first.
	Symptoms []Symptom `json:"symptoms,omitempty"`
}

// Property returns the property with the given name, and whether v has such a property.
func (v *Verdict) Property(name string) (Property, bool) {
	for _, p := range v.Properties {
		if p.Name == name {
			return p, true
		}
	}
	return Property{}, false
}

// SetResult replaces the result in p by that in r. It keeps the fields that say which property p
// is: Name, Class, Basis and DespiteStore.
func (p *Property) SetResult(r Property) {
	r.Name, r.Class, r.Basis, r.DespiteStore = p.Name, p.Class, p.Basis, p.DespiteStore
	*p = r
}

// Conclude returns the overall verdict for a list of properties, which are the results of one
// history or the worst results of many histories. The verdict is the worst status among the
// properties that are not informational.
//
// A run that tested no safety property must not pass. So if the verdict would be OK but no safety
// property is OK, the verdict is Unknown, and vacuous gives the reason.
func Conclude(properties []Property) (status Status, vacuous string) {
	status = OK
	safe := false // whether some safety property is OK
	for i := range properties {
		if p := &properties[i]; !p.Informational {
			status = Worst(status, p.Verdict)
			safe = safe || p.Class == Safety && p.Verdict == OK
		}
	}
	if status == OK && !safe {
		return Unknown, "no safety property had the chance to fail"
	}
	return status, ""
}

// Decisive returns the property that best explains the given overall verdict. That is the first
// property that has the same status and is not informational, except that a violation with
// DespiteStore is preferred to other violations. Decisive returns false if there is no such property.
func Decisive(properties []Property, verdict Status) (Property, bool) {
	first := -1
	for i := range properties {
		p := &properties[i]
		// After a store has broken its contract, even a correct lock may violate other properties.
		preferred := first < 0 || verdict == Violation && p.DespiteStore
		if p.Verdict == verdict && !p.Informational && preferred {
			first = i
		}
	}
	if first < 0 {
		return Property{}, false
	}
	return properties[first], true
}
