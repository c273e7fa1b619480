package script

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
)

// Probe describes one run of a script, with up to two faults. It is stored in a scenario, so that
// the run can be repeated.
type Probe struct {
	// Script is the name of a hand-written script, such as "hold", or of a Sequence, such as
	// "A.acquire+A.release".
	Script string `json:"script" null:"refused"`
	// Race, if set, is the text of a race file, which has all calls and faults of the probe. Script is then
	// only the name of the race.
	Race string `json:"race,omitempty"`
	// Point is where in the script the first fault begins.
	Point Point `json:"point,omitzero"`
	// Fault is the first fault, or the zero Fault in a run without one. The fault is armed when the
	// step identified by Point.Step begins. Some faults fire right then. For the others,
	// Fault.Trigger selects the request at which the fault fires. The trigger counts only the
	// requests that the victim has sent since that step began.
	Fault fault.Fault `json:"fault,omitzero"`
	// Reaction is what the clients do while the first fault lasts.
	Reaction Reaction `json:"reaction,omitempty"`
	// Then is the name of the continuation, a Sequence whose calls are made after the first fault has
	// ended. It is empty if the probe has no continuation.
	Then string `json:"then,omitempty"`
	// Second is the second fault, or zero. It either hits a request that the victim sends only because
	// of the first fault, such as a retry, or is CutOff.
	Second Second `json:"second,omitzero"`
	// BeyondBound is set if the fault makes a wall clock differ from the others by more than the
	// subject declares. Another probe has the same fault at the declared size.
	BeyondBound bool `json:"beyond_bound,omitempty"`
	// Strict makes the checker report as a violation what would otherwise be a limitation or a
	// warning.
	Strict bool `json:"strict,omitempty"`
	// Profile is the lock's timing and abilities, as measured before this probe. It determines how
	// long the script waits, for example for a takeover.
	Profile history.Profile `json:"profile,omitzero"`
}

// Second describes the second fault of a probe. Unless it is CutOff, both faults are armed at the
// same time, and the second fires at a later request.
type Second struct {
	// Index is used in the probe's name, and says which request the second fault hits. The first
	// fault may make the victim send additional requests, such as retries. Those that are probed are
	// numbered from 1, and Index is such a number. It is 0 in CutOff.
	Index int `json:"index" null:"refused"`
	// Fault is the second fault itself. Fault.Trigger selects the request at which it fires; Index
	// plays no part in that. Like the trigger of the first fault, this trigger counts requests from
	// the start of the step.
	Fault fault.Fault `json:"fault" null:"refused"`
	// Reaction is what the clients do while the second fault lasts.
	Reaction Reaction `json:"reaction,omitempty"`
}

// CutOff is a second fault that cuts the victim off from the store. It begins when the victim has
// got over the first fault, and before the victim's next renewal.
//
// The first fault may have made the victim miscalculate the end of its lease. For example, an
// acquire of c0 loses its reply. c0 tries again, finds its own record, and counts a whole lease from
// then, although the record is older. That does no harm if the next renewal succeeds. Without that
// renewal, c1 gets the lock while c0 still believes that it is the holder.
var CutOff = Second{Fault: fault.Fault{Effect: fault.Partition, Target: Victim}, Reaction: Tries}

// Point is the place in a script at which a fault begins: a request of the victim, or the start of
// a step.
type Point struct {
	// Step identifies the step in which the fault begins, and is the first part of the probe's
	// name. It is normally the name of the step, such as "release".
	//
	// Several scripts may have a step called "release", but the names of their probes must differ.
	// So only the first such script to be planned uses "release". For each of the others, Step is
	// the name of the script.
	Step string `json:"step" null:"refused"`
	// Index is the position of the request in the step, from 1, as seen in a run without faults. It
	// is 0 for a fault that begins with the step, and not at a request.
	Index int `json:"index,omitempty"`
}

// HasFault reports whether p has a fault.
func (p Probe) HasFault() bool { return p.Fault.Effect != "" }

// HasSecond reports whether p has a second fault.
func (p Probe) HasSecond() bool { return p.Second.Fault.Effect != "" }

// IsFollowUp reports whether p has a continuation or a second fault. Such a probe repeats the
// script and the first fault of an earlier probe, its parent, and is planned from the parent's
// result.
func (p Probe) IsFollowUp() bool { return p.Then != "" || p.HasSecond() }

// Name returns a name that is unique among the probes of a lock. It joins the step, the index of
// the request, the fault and the reaction, as in "release/3/delay-request/leaves", followed by any
// continuation or second fault. A probe without a fault has the name of its script.
func (p Probe) Name() string {
	if !p.HasFault() {
		return p.Script
	}
	name := p.Point.Step + "/" + strconv.Itoa(p.Point.Index) + "/" + p.FaultName()
	if p.Reaction != Stays {
		name += "/" + string(p.Reaction)
	}
	if p.BeyondBound {
		name += "/beyond-bound"
	}
	if p.Then != "" {
		name += "/" + p.Then
	}
	if s := p.Second; p.HasSecond() {
		name += "/" + Probe{Point: Point{"then", s.Index}, Fault: s.Fault, Reaction: s.Reaction}.Name()
	}
	return name
}

// FaultName returns the name of the first fault's effect, or "" if there is no fault. A clock
// offset is probed in both directions, so its name is "clock-behind" or "clock-ahead".
func (p Probe) FaultName() string {
	switch {
	case p.Fault.Effect != fault.ClockOffset:
		return string(p.Fault.Effect)
	case p.Fault.Amount < 0:
		return "clock-behind"
	}
	return "clock-ahead"
}

// ForContract returns the probes that stand for p if the subject declares c. That is p alone, unless
// p shifts a wall clock by more than c.MaxClockSkew. Then the first probe shifts the clock by just that
// much, which tests the declaration, and the second shows what the whole shift would do.
func (p Probe) ForContract(c history.Contract) []Probe {
	bound, shift := c.MaxClockSkew.D(), p.Fault.ClockError(0)
	if bound == 0 || shift.Abs() <= bound {
		return []Probe{p}
	}
	within, beyond := p, p
	within.Fault.Amount = min(max(p.Fault.Amount, -int64(bound)), int64(bound))
	beyond.BeyondBound = true
	return []Probe{within, beyond}
}

// FindScript returns the script that p names, or the zero Script if the name is unknown.
func (p Probe) FindScript() Script {
	if p.Race != "" {
		return Script{Name: p.Script}
	}
	if i := slices.IndexFunc(Scripts(), func(s Script) bool { return s.Name == p.Script }); i >= 0 {
		return Scripts()[i]
	}
	if s, err := Parse(p.Script); err == nil {
		return Script{Name: p.Script, Calls: s}
	}
	return Script{}
}

// Calls returns the calls of the probe's script, followed by those of its continuation.
func (p Probe) Calls() Sequence { return slices.Concat(p.FindScript().Calls, p.Continuation()) }

// Continuation returns the calls that are made after the first fault, or nil if there are none.
func (p Probe) Continuation() Sequence {
	s, _ := Parse(p.Then)
	return s
}

// FindStep returns the step of the probe's script in which faults begin. It returns the zero Step
// if the script has no such step, as is the case for every hand-written script.
func (p Probe) FindStep() Step {
	if s, err := Parse(p.Script); err == nil && p.Race == "" {
		return s.step()
	}
	return Step{}
}

// Validate returns an error if p is not a well-formed probe of a library. The probes of
// applications have other scripts, and are validated by their own workload.
func (p Probe) Validate() error {
	switch {
	case p.FindScript().Name == "":
		return fmt.Errorf("unknown script %q", p.Script)
	case p.Then != "" && p.Continuation() == nil:
		return fmt.Errorf("unknown script %q", p.Then)
	case !p.HasFault() && (p.Then != "" || p.HasSecond()):
		return errors.New("a continuation or a second fault needs a first fault")
	case p.HasSecond() && p.Second.Index == 0 && p.Second != CutOff:
		return errors.New("a second fault must be at a request, or cut the victim off")
	}
	return errors.Join(
		validateFault(p.Fault, p.Point.Index, p.Reaction),
		validateFault(p.Second.Fault, p.Second.Index, p.Second.Reaction),
		p.Profile.Validate(),
	)
}

// validateFault returns an error if the fault f or its reaction r is invalid. The zero Fault is
// valid. Any other fault must hit the victim or the store. The parameter index is the position of
// the request at which f fires (see Point.Index). It must be positive if f fires at a request, and
// 0 otherwise.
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
