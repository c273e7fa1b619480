package scenario

import (
	"time"
)

// A Prologue is a fixed series of calls that precedes the random turns and the random faults. A run
// on a real server is short, so random turns alone might miss even the most basic situations. The
// prologue therefore brings them about, in this order:
//
//   - The lock is handed from c0 to c1, and back to c0.
//   - c0 holds the lock for several ttls while c1 waits. This is the long hold.
//   - A fault cuts c0 off from the store, for long enough that c1 can take over. This is left out
//     if none of the kinds of faults in Scenario.Kinds can cut c0 off.
//   - c0 releases its lease too late, when another client holds the lock.
//
// In the diagram, time runs to the right. A line of "=" means that a client believes that it holds
// the lock, and a line of "-" means that it waits. A "|" marks the start or end of either. The
// "others" are c2, c3 and so on.
//
//	                    HoldAt                     HoldAt+HoldFor
//	c0      |=|    |----|=============[ cut off ]==|    release
//	c1          |=====|  |---------------------|====
//	others               random workload ...          |=========|
type Prologue struct {
	// HoldAt is the true time at which c0 is expected to begin the long hold. The hold may begin
	// later, for example because the clients' processes are slow to start. The run then postpones
	// every fault of its plan by the same amount, and its result has a scenario with the new times.
	HoldAt Duration `json:"hold_at" null:"refused"`
	// HoldFor is the length of the long hold, including the time for which c0 is cut off. c0 stops
	// using the lock earlier if its lease ends. The fault that cuts c0 off is in Scenario.Plan.
	HoldFor Duration `json:"hold_for" null:"refused"`
	// ReleaseFor is the length of a time without faults after the long hold. If the lease of c0 has
	// ended, c0 waits for up to this long until another client has the lock, and only then releases.
	// That tests that a late release does not free the lock of the next holder. If ReleaseFor is
	// zero, c0 releases as soon as its lease ends.
	ReleaseFor Duration `json:"release_for,omitzero"`
}

const (
	// prologueLeases is the length, in ttls, of each half of the long hold. The first half has no
	// faults, and in the second half c0 is cut off. There is no second half if none of the run's
	// kinds of faults can cut c0 off.
	//
	// The second half needs three ttls. After one ttl, the lease has expired. After two, c1 has taken
	// the lock over, even if it polls only once per ttl. During the last ttl, a faulty c0 that still
	// treats its lease as valid holds the lock together with c1.
	prologueLeases = 3
	// releaseLeases is Prologue.ReleaseFor, in ttls. It gives c0 time to reconnect, and another
	// client time to get the lock.
	releaseLeases = 2
)

// End returns the true time at which the prologue ends. It returns 0 for a nil Prologue.
func (o *Prologue) End() time.Duration {
	if o == nil {
		return 0
	}
	return o.HoldEnd() + o.ReleaseFor.D()
}

// HoldEnd returns the true time at which the long hold ends.
func (o *Prologue) HoldEnd() time.Duration { return (o.HoldAt + o.HoldFor).D() }
