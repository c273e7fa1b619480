package replica

// This file has what the probes of all applications have in common.

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// The values of script.Probe.Script for an application. They say how the replicas start.
const (
	// InTurn starts one replica, and starts the others once the first replica works. Every probe with
	// a fault uses InTurn.
	InTurn = "in-turn"
	// Together starts three replicas, and lets their first requests reach the server at the same
	// moment, to provoke a race. It has no fault.
	Together = "together"
)

// CalmProbes returns the probes that have no fault.
func CalmProbes() []script.Probe { return []script.Probe{{Script: InTurn}, {Script: Together}} }

// FaultProbe returns the probe with the fault f and the reaction r. The step and the index are those of its script.Point.
func FaultProbe(step string, index int, f fault.Fault, r script.Reaction) script.Probe {
	return script.Probe{Script: InTurn, Point: script.Point{Step: step, Index: index}, Fault: f, Reaction: r}
}

// CrashProbe returns the probe that measures the takeover, with the profile m. The victim crashes in the given step.
func CrashProbe(step string, m history.Profile) script.Probe {
	p := FaultProbe(step, 0, fault.Fault{Effect: fault.Crash}, script.Stays)
	p.Profile = m
	return p
}

// Server is the step (script.Point.Step) in which the fault hits the server. Each workload defines
// the steps in which a fault hits a replica.
const Server = "server"

// Terminated is the reaction in which the victim gets SIGTERM while the fault keeps it from going
// on, for example while it is paused. A supervisor such as systemd sends that signal to a process
// that seems to hang. The fault then ends, so that the victim can shut down.
const Terminated script.Reaction = "terminate"

// Amount returns the fault.Fault.Amount with which an effect is probed, such as the length of a delay
// or the offset of a clock. It returns 0 for an effect that needs no amount.
func Amount(info fault.Info, lease time.Duration) int64 {
	switch {
	case info.MinAmount == 0:
		return 0
	case info.Unit != fault.Nanoseconds:
		return info.MaxAmount / 4
	case info.OnStore():
		return int64(timing.StoreShift(lease))
	case info.Impact != fault.Skews:
		return int64(timing.Latency(lease))
	case info.Span == fault.Instant:
		return int64(timing.LeaderClockShift(lease))
	}
	// The only effect left is a clock offset, which is undone when the fault ends. Set the clock
	// behind, so that it jumps forward at that moment. A clock that was ahead would jump back. An
	// application that had scheduled its next work by the wrong clock would then wait until the clock
	// reached that time again, which is long after the end of the probe.
	return -int64(timing.LeaderClockShift(lease))
}

// BreaksConnections reports whether f breaks the connections of replicas that keep running. Examples
// are a disconnect, and a restart or failover of the server.
//
// The workloads plan two probes for such a fault. In one, the fault is brief, which tests what a
// replica does about the broken connection alone. In the other, which has the reaction script.Long,
// the replica also cannot reconnect for a long time.
func BreaksConnections(f fault.Fault) bool {
	return f.Span() == fault.Recovering && f.Impact() != fault.Kills
}

// Validate returns an error if p cannot be played with an application. The script must be InTurn or
// Together. If p has a fault, the script must be InTurn, the fault must begin in one of the given
// steps, and its target must be the victim or the server.
func Validate(p script.Probe, steps ...string) error {
	known := p.Script == InTurn || p.Script == Together
	if p.HasFault() {
		known = p.Script == InTurn && slices.Contains(steps, p.Point.Step)
	}
	if !known || p.Fault.Target > script.Victim {
		return fmt.Errorf("an application has no probe %s", p.Name())
	}
	return nil
}
