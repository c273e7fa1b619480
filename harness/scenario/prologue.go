package scenario

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// Prologue is a script that precedes the random workload and faults. A run against a server is too short
// to leave the basic cases to chance: a hand-off, a lock that is held for several leases while a contender
// waits, a holder that is cut off until the contender has taken over, and a release that comes too late.
//
//	                    HoldAt                     HoldAt+HoldFor
//	c0      |=|    |----|=============[ cut off ]==|    release
//	c1          |=====|  |---------------------|====
//	others               random workload ...          |=========|
type Prologue struct {
	// HoldAt is when c0 is expected to begin its long hold, in true time since the start of the run. If
	// it begins later in a live run, for example because programs are slow to start, the faults are
	// delayed by as much, and Result.Scenario has the times that applied.
	HoldAt Duration `json:"hold_at"`
	// HoldFor is how long c0 holds the lock, unless its lease ends first. The fault that cuts it off
	// is part of the plan.
	HoldFor Duration `json:"hold_for"`
	// ReleaseFor is a fault-free period after the hold. If c0's lease has ended, c0 releases it during
	// this period, while another client holds the lock. If zero, c0 releases as soon as the lease
	// ends.
	ReleaseFor Duration `json:"release_for,omitzero"`
}

const (
	// prologueLeases is the length of the undisturbed hold and of the cut, in leases. A contender that
	// polls once per lease needs two of them to take over, and an overlap shows in the third.
	prologueLeases = 3
	// releaseLeases is Prologue.ReleaseFor in leases: time for c0 to reconnect, and for a successor to
	// get the lock.
	releaseLeases = 2
)

// End returns the time at which the prologue ends, or 0 if o is nil.
func (o *Prologue) End() time.Duration {
	if o == nil {
		return 0
	}
	return o.HoldEnd() + o.ReleaseFor.D()
}

// HoldEnd returns the time at which the long hold ends.
func (o *Prologue) HoldEnd() time.Duration { return (o.HoldAt + o.HoldFor).D() }

func (s Scenario) validatePrologue() error {
	switch o := s.Prologue; {
	case o == nil:
		return nil
	case Simulated(s.Backend):
		return errors.New("prologue: only a run on a real server can have one")
	case s.Clients < 2:
		return errors.New("prologue: needs at least 2 clients")
	case min(o.HoldAt, o.HoldFor, o.ReleaseFor) < 0 || max(o.HoldAt, o.HoldFor, o.ReleaseFor).D() > maxDuration:
		return fmt.Errorf("prologue: hold_at %s, hold_for %s and release_for %s must be between 0 and 720h", o.HoldAt, o.HoldFor, o.ReleaseFor)
	}
	return nil
}

// withPrologue puts a prologue before the plan of a run against a server. A workload whose holds were
// made shorter than the default gets none.
func (s Scenario) withPrologue() Scenario {
	s.Prologue = nil
	if s.Backend == BackendSim || s.Clients < 2 || s.Workload.HoldMax < s.TTL/2 {
		return s
	}
	length := prologueLeases * s.TTL
	s.Prologue = &Prologue{HoldAt: s.TTL / 2, HoldFor: length, ReleaseFor: releaseLeases * s.TTL}
	var cut fault.Plan
	if f, ok := cutOffFault(s.Kinds); ok {
		f.Start, f.Duration = s.Prologue.HoldEnd(), length.D()
		cut = fault.Plan{f}
		s.Prologue.HoldFor += length
	}
	s.Plan = slices.Concat(cut, delayed(s.Plan, s.Prologue.End()))
	return s
}

// cutOffFault returns a fault, of one of the given kinds, that stops c0 from renewing. Its times are
// not set.
func cutOffFault(kinds []fault.Effect) (fault.Fault, bool) {
	always := fault.Trigger{Chance: 1000}
	for _, f := range []fault.Fault{
		{Effect: fault.Partition}, {Effect: fault.PartitionRequests}, {Effect: fault.Hold}, {Effect: fault.LoseRequest, Trigger: always},
		{Effect: fault.Pause}, {Effect: fault.PartitionReplies}, {Effect: fault.LoseReply, Trigger: always},
		{Effect: fault.Crash},
	} {
		if slices.Contains(kinds, f.Effect) {
			return f, true
		}
	}
	return fault.Fault{}, false
}

// delayed returns a copy of plan in which every fault starts d later.
func delayed(plan fault.Plan, d time.Duration) fault.Plan {
	plan = slices.Clone(plan)
	for i := range plan {
		plan[i].Start += d
	}
	return plan
}

// DelayPrologue returns s with the long hold of its prologue, and all faults, starting d later. s must have
// a prologue.
func (s Scenario) DelayPrologue(d time.Duration) Scenario {
	o := *s.Prologue
	o.HoldAt += Duration(d)
	s.Prologue, s.Plan = &o, delayed(s.Plan, d)
	return s
}
