package workload

// This file lets the probes of an application run breadth first. Such a probe takes many seconds, so a
// user may see only the first few dozen. Those should differ as much as possible.

import (
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
)

// A Breadth remembers for which steps and effects a plan has a plain probe. The zero value is not usable;
// make an empty one.
type Breadth map[string]bool

// The ranks of an application's probes, in the order in which they run.
const (
	// common is for no fault at all, and for the plain faults that every deployment meets.
	common = iota
	// uncommon is for the other plain faults.
	uncommon
	// wrongClock is for the plain faults of clocks. They find true bugs, but seldom the one that a user has met.
	wrongClock
	// variant is for all other probes.
	variant
)

// commonEffects are those of a crash, a deploy, a pause, an outage, and a task that is slow or fails.
var commonEffects = []fault.Effect{
	fault.Crash, fault.KillMain, fault.Terminate, fault.Pause, fault.SlowTask, fault.TaskError,
	fault.Partition, fault.Disconnect, fault.StoreDown, fault.StoreRestart,
}

// plainReactions add no second fault to a probe, and do not prolong its first unless the user has asked for that.
var plainReactions = []script.Reaction{script.Stays, script.Brief, script.CutsIn, script.Declared}

// Rank returns the place of p among the probes of an application; a lower rank runs sooner. It must be
// called once for each probe, in the order of the plan.
//
// A probe is plain if it is the first with its effect and reaction in its step, and that reaction adds
// nothing to the fault. The parts of a probe with two faults are plain, and so run before it.
func (b Breadth) Rank(p script.Probe) (rank int, plain bool) {
	class := p.Script + "/" + p.Point.Step + "/" + string(p.Fault.Effect) + "/" + string(p.Reaction)
	if b[class] || !slices.Contains(plainReactions, p.Reaction) {
		return variant, false
	}
	b[class] = true
	switch {
	case !p.HasFault(), slices.Contains(commonEffects, p.Fault.Effect):
		return common, true
	case p.Fault.Impact() == fault.Skews, p.Fault.Effect == fault.StoreClock:
		return wrongClock, true
	}
	return uncommon, true
}
