package scenario

import (
	"time"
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
