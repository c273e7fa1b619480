package script

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
)

// Probe is one run of a script, with up to two faults.
type Probe struct {
	// Script is the name of a script or of a Sequence.
	Script string `json:"script"`
	// Point is where in the script the fault begins.
	Point Point `json:"point,omitzero"`
	// Fault is injected at the start of the point's step, from which its trigger counts requests. It is zero in a
	// run without one.
	Fault    fault.Fault `json:"fault,omitzero"`
	Reaction Reaction    `json:"reaction,omitempty"`
	// Then, if set, is the name of the Sequence that follows the fault.
	Then string `json:"then,omitempty"`
	// Second is a fault at a request that the first one has caused.
	Second Second `json:"second,omitzero"`
	// Strict makes every limitation and warning a violation.
	Strict bool `json:"strict,omitempty"`
	// Profile is what was measured about the lock. Scripts take their timing from it.
	Profile history.Profile `json:"profile,omitzero"`
}

// Second is a second fault, which is injected together with the first.
type Second struct {
	// Index is the position of its request among those that the first fault has caused, from 1.
	Index    int         `json:"index"`
	Fault    fault.Fault `json:"fault"`
	Reaction Reaction    `json:"reaction,omitempty"`
}

// Point is a request of the victim, or the start of a step.
type Point struct {
	// Step is the name of the step, or that of its script if an earlier script has a step of that name.
	Step string `json:"step"`
	// Index is the request's position in the step in a run without faults, from 1. It is 0 for a
	// fault that begins between requests.
	Index int `json:"index,omitempty"`
}

// HasFault reports whether p has a fault.
func (p Probe) HasFault() bool { return p.Fault.Effect != "" }

// HasSecond reports whether p has a second fault.
func (p Probe) HasSecond() bool { return p.Second.Fault.Effect != "" }

// Name returns a name that is unique among the probes of a lock, such as "release/3/delay-request/leaves".
// The name of a probe without a fault is that of its script.
func (p Probe) Name() string {
	if !p.HasFault() {
		return p.Script
	}
	name := p.Point.Step + "/" + strconv.Itoa(p.Point.Index) + "/" + p.FaultName()
	if p.Reaction != Stays {
		name += "/" + string(p.Reaction)
	}
	if p.Then != "" {
		name += "/" + p.Then
	}
	if s := p.Second; p.HasSecond() {
		name += "/" + Probe{Point: Point{"then", s.Index}, Fault: s.Fault, Reaction: s.Reaction}.Name()
	}
	return name
}

// FaultName returns the effect of the first fault, or "". A clock offset is named after its direction.
func (p Probe) FaultName() string {
	switch {
	case p.Fault.Effect != fault.ClockOffset:
		return string(p.Fault.Effect)
	case p.Fault.Amount < 0:
		return "clock-behind"
	}
	return "clock-ahead"
}

// FindScript returns the probe's script, or the zero Script if there is no such one.
func (p Probe) FindScript() Script {
	if i := slices.IndexFunc(Scripts(), func(s Script) bool { return s.Name == p.Script }); i >= 0 {
		return Scripts()[i]
	}
	if s, err := Parse(p.Script); err == nil {
		return Script{Name: p.Script, Calls: s}
	}
	return Script{}
}

// Calls returns the calls of the probe's script, and those of its continuation.
func (p Probe) Calls() Sequence { return slices.Concat(p.FindScript().Calls, p.Continuation()) }

// Continuation returns the calls that follow the fault, if any.
func (p Probe) Continuation() Sequence {
	s, _ := Parse(p.Then)
	return s
}

// FindStep returns the step of the probe's script in which faults begin, or the zero Step.
func (p Probe) FindStep() Step {
	if s, err := Parse(p.Script); err == nil {
		return s.step()
	}
	return Step{}
}

// Validate returns an error if p is no probe of a library.
func (p Probe) Validate() error {
	switch {
	case p.FindScript().Name == "":
		return fmt.Errorf("unknown script %q", p.Script)
	case p.Then != "" && p.Continuation() == nil:
		return fmt.Errorf("unknown script %q", p.Then)
	case !p.HasFault() && (p.Then != "" || p.HasSecond()):
		return errors.New("a continuation or a second fault needs a first fault")
	case p.HasSecond() && p.Second.Index == 0:
		return errors.New("a second fault must be at a request")
	}
	return errors.Join(
		validateFault(p.Fault, p.Point.Index, p.Reaction),
		validateFault(p.Second.Fault, p.Second.Index, p.Second.Reaction),
		p.Profile.Validate(),
	)
}

func validateFault(f fault.Fault, index int, r Reaction) error {
	switch {
	case !r.Valid():
		return fmt.Errorf("unknown reaction %q", r)
	case index < 0 || f.AtRequest() != (index > 0):
		return fmt.Errorf("there is no fault %q at request %d", f.Effect, index)
	case f == fault.Fault{}:
		return nil
	case f.Target > Victim:
		return fmt.Errorf("fault %q: a probe disturbs only c0 and the store", f)
	}
	return f.Validate()
}
