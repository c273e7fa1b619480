// Package verdict defines the result of checking a history: a [Verdict], with a [Property] for each
// guarantee and a [Symptom] for each way in which a probe went wrong. Package linearizability produces it.
package verdict

import (
	"fmt"
	"slices"
	"strings"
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
func (s *Status) UnmarshalText(b []byte) error { return parseName(s, "status", statusNames[:], b) }

// parseName sets *into to the position of name among names.
func parseName[T ~uint8](into *T, what string, names []string, name []byte) error {
	i := slices.Index(names, string(name))
	if i < 0 {
		return fmt.Errorf("unknown %s %q", what, name)
	}
	*into = T(i)
	return nil
}

// Worst returns the worse of two statuses. From worst to best: Violation, Unknown, OK,
// NotApplicable.
func Worst(a, b Status) Status {
	order := []Status{Violation, Unknown, OK, NotApplicable}
	if slices.Index(order, b) < slices.Index(order, a) {
		return b
	}
	return a
}

// Class is a category of properties. Reports keep the classes apart, because a slow lock
// is not an unsafe one.
type Class string

// The classes.
const (
	Safety   Class = "safety"
	Notice   Class = "notice"
	Liveness Class = "liveness"
)

// The names of the properties, in the order of Verdict.Properties.
const (
	MutualExclusion         = "mutual-exclusion"
	LockLinearizability     = "lock-linearizability"
	ProtectedEffectFenced   = "protected-effect-fenced"
	ProtectedEffectUnfenced = "protected-effect-unfenced"
	TokenOrder              = "token-order"
	DataKept                = "data-kept"
	Recovery                = "recovery"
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
	Starvation              = "starvation"
	Fairness                = "fairness"
	RenewalInterval         = "renewal-interval"
	LeaseRenewed            = "lease-renewed"
)

// RunsOnce is the name of the safety property of tasks. A history of tasks has only it and Progress.
const RunsOnce = "runs-once"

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
	// violation may not be a bug in the lock, unless it is one of Recovery.
	StoreContractBroken bool `json:"store_contract_broken,omitempty"`
	// Properties always contains all properties, in the order of their constants.
	Properties []Property `json:"properties"`
	// Symptoms are what went wrong in a probe, the gravest first.
	Symptoms []Symptom `json:"symptoms,omitempty"`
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

// Promised reports whether the lock promises the property. If it does and the verdict is
// NotApplicable, the property was not checked.
func (p Property) Promised() bool {
	return p.Verdict != NotApplicable || !strings.HasPrefix(p.Detail, "not promised")
}

// Conclude returns the overall verdict for the properties of one history, or for the worst
// results of many: the worst status among those that are not informational. If that would be OK
// but no safety property is OK, the verdict is Unknown and vacuous gives the reason.
func Conclude(properties []Property) (verdict Status, vacuous string) {
	verdict, safe := OK, false
	for i := range properties {
		if p := &properties[i]; !p.Informational {
			verdict = Worst(verdict, p.Verdict)
			safe = safe || p.Class == Safety && p.Verdict == OK
		}
	}
	if verdict == OK && !safe {
		return Unknown, "no safety property had the chance to fail"
	}
	return verdict, ""
}

// Decisive returns the property that best explains a verdict: the first with that status that is
// not informational. A violation of Recovery comes before all others, because the store may have
// caused those.
func Decisive(properties []Property, verdict Status) (Property, bool) {
	first := -1
	for i := range properties {
		p := &properties[i]
		preferred := first < 0 || verdict == Violation && p.Name == Recovery
		if p.Verdict == verdict && !p.Informational && preferred {
			first = i
		}
	}
	if first < 0 {
		return Property{}, false
	}
	return properties[first], true
}
