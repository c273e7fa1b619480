package script

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
)

// Probe is one run of a script, with up to two faults.
type Probe struct {
	// Script is the name of a script or of a Sequence.
	Script string `json:"script"`
	// Point is where in the script the fault begins.
	Point Point `json:"point,omitzero"`
	// Fault is the name of the fault, or empty for a run without one.
	Fault string `json:"fault,omitempty"`
	// Reaction is what the other clients do during the fault, and the victim after it.
	Reaction Reaction `json:"reaction,omitempty"`
	// Then, if set, is the name of the Sequence that follows the fault.
	Then string `json:"then,omitempty"`
	// Second is a fault at a request that the first one has caused.
	Second Second `json:"second,omitzero"`
	// Strict makes every limitation and warning a violation.
	Strict bool `json:"strict,omitempty"`
	// Profile is what was measured about the lock. Scripts take their timing from it.
	Profile history.Profile `json:"profile,omitzero"`
}

// Second is a second fault. The Index of its point counts the new requests, and Nth all since the start of
// the first fault's step.
type Second struct {
	Point Point  `json:"point"`
	Fault string `json:"fault"`
}

// Point is a request of the victim, or the start of a step.
type Point struct {
	// Step is the name of the step, or that of its script if an earlier script has a step of that name.
	Step string `json:"step"`
	// Index is the request's position in the step in a run without faults, from 1. It is 0 for a
	// fault that begins between requests.
	Index int `json:"index,omitempty"`
	// The request is the Nth of the step with the operation Op (wire.Request.Op).
	Op  string `json:"op,omitempty"`
	Nth int    `json:"nth,omitempty"`
}

// Name returns a name that is unique among the probes of a lock, such as "release/3/delay-request".
// The name of a probe without a fault is that of its script.
func (p Probe) Name() string {
	if p.Fault == "" {
		return p.Script
	}
	name := p.Point.Step + "/" + strconv.Itoa(p.Point.Index) + "/" + p.Fault
	if p.Reaction != Stays {
		name += "/" + string(p.Reaction)
	}
	if p.Then != "" {
		name += "/" + p.Then
	}
	if p.Second.Fault != "" {
		name += "/then/" + strconv.Itoa(p.Second.Point.Index) + "/" + p.Second.Fault
	}
	return name
}

// Faults returns all faults. The list must not be modified.
var Faults = sync.OnceValue(faults)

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

// FindFault returns the probe's fault. If there is none, it has only the trigger NoFault.
func (p Probe) FindFault() Fault {
	if i := p.FaultIndex(); i >= 0 {
		return Faults()[i]
	}
	return Fault{Trigger: NoFault}
}

// FaultIndex returns the position of the probe's fault in Faults, or -1.
func (p Probe) FaultIndex() int {
	return slices.IndexFunc(Faults(), func(f Fault) bool { return f.Name == p.Fault })
}

// FindStep returns the step of the probe's script in which faults begin, or the zero Step.
func (p Probe) FindStep() Step {
	if s, err := Parse(p.Script); err == nil {
		return s.step()
	}
	return Step{}
}

// Injected returns the fault that a world injects for the probe, given the ttl. ok is false if its fault
// cannot begin at its point.
func (p Probe) Injected(ttl time.Duration) (f fault.Fault, ok bool) {
	for _, site := range p.FindFault().Sites {
		if site.AtRequest() == (p.Point.Index > 0) {
			f = site.Inject
			f.Op, f.Nth = p.Point.Op, p.Point.Nth
			if f.Effect == fault.ClockOffset || f.Effect == fault.StoreClock {
				f.Amount *= int64(p.Profile.Timing(ttl).Period)
			}
			return f, true
		}
	}
	return f, false
}

// Validate returns an error if p cannot be run.
func (p Probe) Validate() error {
	_, injected := p.Injected(0)
	_, thenErr := Parse(p.Then)
	second := Probe{Script: p.Script, Point: p.Second.Point, Fault: p.Second.Fault}
	switch {
	case p.Then != "" && thenErr != nil:
		return thenErr
	case p.Fault == "" && (p.Then != "" || p.Second != Second{}):
		return errors.New("a continuation or a second fault needs a first fault")
	case p.Second != Second{} && (second.Validate() != nil || second.Point.Index == 0):
		return fmt.Errorf("there is no second fault %q at request %d", second.Fault, second.Point.Index)
	case p.FindScript().Name == "":
		return fmt.Errorf("unknown script %q", p.Script)
	case !injected && (p.Fault != "" || p.Point.Index != 0):
		return fmt.Errorf("there is no fault %q at request %d", p.Fault, p.Point.Index)
	case p.Point.Index < 0 || p.Point.Index > 0 && p.Point.Nth < 1:
		return errors.New("index and nth of a request count from 1")
	case !p.Reaction.Valid():
		return fmt.Errorf("unknown reaction %q", p.Reaction)
	}
	return p.Profile.Validate()
}
