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

// Probe is one run of a script, with at most one fault.
type Probe struct {
	// Script is the name of the script.
	Script string `json:"script"`
	// Point is where in the script the fault begins.
	Point Point `json:"point,omitzero"`
	// Fault is the name of the fault, or empty for a run without one.
	Fault string `json:"fault,omitempty"`
	// Reaction is what the other clients do during the fault, and the victim after it.
	Reaction Reaction `json:"reaction,omitempty"`
	// Strict makes every limitation a violation.
	Strict bool `json:"strict,omitempty"`
	// Profile is what was measured about the lock. Scripts take their timing from it.
	Profile history.Profile `json:"profile,omitzero"`
}

// Point is a request of the victim, or the start of a step.
type Point struct {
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
	return name
}

// Scripts and Faults return all scripts and all faults. The lists are built once, and must not be modified.
var (
	Scripts = sync.OnceValue(scripts)
	Faults  = sync.OnceValue(faults)
)

// FindScript returns the probe's script, or the zero Script if there is no such one.
func (p Probe) FindScript() Script {
	if i := slices.IndexFunc(Scripts(), func(s Script) bool { return s.Name == p.Script }); i >= 0 {
		return Scripts()[i]
	}
	return Script{}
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

// FindStep returns the step in which the probe's fault begins, or the zero Step.
func (p Probe) FindStep() Step {
	for _, step := range p.FindScript().Steps() {
		if step.Name == p.Point.Step {
			return step
		}
	}
	return Step{}
}

// Steps returns the steps of s in which faults can begin.
func (s Script) Steps() (steps []Step) {
	for _, a := range s.Actions {
		if a.Step.Call != "" {
			steps = append(steps, a.Step)
		}
		steps = append(steps, Script{Actions: a.Body}.Steps()...)
	}
	return steps
}

// Injected returns the fault that a world injects for the probe, given the ttl. ok is false if its fault
// cannot begin at its point.
func (p Probe) Injected(ttl time.Duration) (f fault.Fault, ok bool) {
	for _, site := range p.FindFault().Sites {
		if site.AtRequest() == (p.Point.Index > 0) {
			f = site.Inject
			f.Selector.Op, f.Selector.Nth = p.Point.Op, p.Point.Nth
			if f.Kind == fault.ClockOffset {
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
	switch {
	case p.FindScript().Name == "":
		return fmt.Errorf("unknown script %q", p.Script)
	case !injected && (p.Fault != "" || p.Point.Index != 0):
		return fmt.Errorf("there is no fault %q at request %d", p.Fault, p.Point.Index)
	case p.Point.Index < 0 || p.Point.Index > 0 && p.Point.Nth < 1:
		return errors.New("index and nth of a request count from 1")
	case !slices.Contains([]Reaction{Stays, Leaves, Lookalike, Overlaps}, p.Reaction):
		return fmt.Errorf("unknown reaction %q", p.Reaction)
	}
	return p.Profile.Validate()
}
