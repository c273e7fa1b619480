package replica

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/script"
)

// The scripts.
const (
	// InTurn starts the second replica once the first works.
	InTurn = "in-turn"
	// Together starts three replicas, and lets their first requests reach the server at once. It has no fault.
	Together = "together"
)

// The steps of InTurn in which a fault begins, by what the victim is then.
const (
	Starting = "starting"
	Leader   = "leader"
	Standby  = "standby"
)

// Where a fault begins in the steps Leader and Standby: the Index of its script.Point. In Starting, an index from 1 is
// that of a single request.
const (
	BetweenRequests = iota
	LockRequests
	AllRequests
)

// A Fault is one way to disturb the victim.
type Fault struct {
	// Name is part of the name of a probe, and Trigger of the ID of a finding.
	Name    string
	Trigger string
	// Steps are those in which it can begin.
	Steps []string
	// Inject is what the world injects. If it has a Moment, it is aimed at requests. An Amount is in percent of a lease.
	Inject fault.Fault
	// Cause begins the title of a finding. Begins and Ends are the lines of its story.
	Cause, Begins, Ends string
	// Terminates sends SIGTERM at the end of Inject. Brief ends the fault before any replica can take over, and
	// Lasts leaves it in effect until the probe ends.
	Terminates, Brief, Lasts bool
}

// AtRequests reports whether f is aimed at requests.
func (f Fault) AtRequests() bool { return f.Inject.AtRequest() }

// paused is the trigger of a pause. A replica that is slow to stop afterwards may well stop in time while it runs.
const paused string = "paused"

// Orphaned is the trigger of a crash that spares the program's children, as kill -9 and the OOM killer do. It has
// findings of its own, since a container or a systemd unit rules it out.
const Orphaned string = "orphaned"

// Crash is the name of the fault by which the time of a takeover is measured.
const Crash = "crash"

// Faults lists the faults of replicas. Of two that show a bug alike, a report shows the earlier.
func Faults() []Fault {
	leader, either, starting := []string{Leader}, []string{Leader, Standby}, []string{Starting}
	const hundredLeases = 100 * 100
	return []Fault{
		{Name: "partition", Trigger: "interrupted", Steps: []string{Leader, Standby, Starting}, Inject: fault.Fault{Effect: fault.Partition},
			Cause: "A partition", Begins: "is cut off from the server", Ends: "can reach the server again"},
		{Name: Crash, Trigger: "interrupted", Steps: leader, Inject: fault.Fault{Effect: fault.Crash}, Cause: "A crash"},
		{Name: "terminate", Trigger: "canceled", Steps: leader, Terminates: true, Cause: "SIGTERM"},
		{Name: "pause", Trigger: paused, Steps: either, Inject: fault.Fault{Effect: fault.Pause},
			Cause: "A pause", Begins: "is paused", Ends: "resumes"},
		{Name: "pause-terminate", Trigger: paused, Steps: leader, Inject: fault.Fault{Effect: fault.Pause}, Terminates: true,
			Cause: "SIGTERM during a pause", Begins: "is paused", Ends: "resumes"},
		{Name: "reset", Trigger: "interrupted", Steps: leader, Brief: true, Cause: "A lost connection", Begins: "loses its connections"},
		{Name: "slow", Trigger: "late", Steps: leader, Inject: fault.Fault{Effect: fault.Latency, Amount: 25},
			Cause: "A slow server", Begins: "gets a round trip of half a lease", Ends: "has a fast network again"},
		{Name: "lose-request", Trigger: "interrupted", Steps: leader, Inject: fault.Fault{Effect: fault.LoseRequest},
			Cause: "A lost renewal", Begins: "its lock's requests are lost", Ends: "its requests pass again"},
		{Name: "lose-reply", Trigger: "interrupted", Steps: leader, Inject: fault.Fault{Effect: fault.LoseReply},
			Cause: "A lost reply", Begins: "its lock's replies are lost", Ends: "its replies pass again"},
		{Name: "delay-request", Trigger: "late", Steps: leader, Inject: fault.Fault{Effect: fault.DelayRequest},
			Cause: "A late renewal", Begins: "its lock's requests are delayed", Ends: "its requests arrive"},
		{Name: "delay-reply", Trigger: "late", Steps: leader, Inject: fault.Fault{Effect: fault.DelayReply},
			Cause: "A late reply", Begins: "its lock's replies are delayed", Ends: "its replies arrive"},
		{Name: "reset-request", Trigger: "interrupted", Steps: leader, Inject: fault.Fault{Effect: fault.ResetRequest},
			Cause: "A failing renewal", Begins: "its lock's requests are reset", Ends: "its requests pass again"},
		{Name: "error-reply", Trigger: "interrupted", Steps: leader, Inject: fault.Fault{Effect: fault.ErrorReply},
			Cause: "An error from the server", Begins: "gets errors from the server", Ends: "is served again"},
		{Name: "conflict-reply", Trigger: "interrupted", Steps: leader, Inject: fault.Fault{Effect: fault.ConflictReply},
			Cause: "A busy server", Begins: "is asked to retry its requests", Ends: "is served again"},
		{Name: "turn", Trigger: "late", Steps: starting, Inject: fault.Fault{Effect: fault.DelayRequest},
			Brief: true, Cause: "A race", Begins: "a request is held back", Ends: "the request arrives"},
		{Name: "crash-after", Trigger: "interrupted", Steps: starting, Inject: fault.Fault{Effect: fault.Crash, Trigger: fault.Trigger{Moment: fault.Applied}},
			Cause: "A crash after a request"},
		{Name: "reset-reply", Trigger: "interrupted", Steps: starting, Inject: fault.Fault{Effect: fault.ResetReply},
			Brief: true, Cause: "A lost reply", Begins: "loses a reply, with its connection"},
		{Name: "clock-ahead", Trigger: "clock", Steps: []string{Standby}, Inject: fault.Fault{Effect: fault.ClockOffset, Amount: hundredLeases},
			Lasts: true, Cause: "A clock jump", Begins: "its wall clock jumps 100 leases ahead"},
		{Name: "clock-behind", Trigger: "clock", Steps: leader, Inject: fault.Fault{Effect: fault.ClockOffset, Amount: -hundredLeases},
			Cause: "A clock jump", Begins: "its wall clock jumps 100 leases back", Ends: "its wall clock is set right"},
		{Name: "server-restart", Trigger: "server", Steps: leader, Inject: fault.Fault{Effect: fault.StoreRestart, Target: fault.Store},
			Brief: true, Cause: "A restart of the server", Begins: "stops", Ends: "starts again"},
		{Name: "server-outage", Trigger: "server", Steps: leader, Inject: fault.Fault{Effect: fault.StoreRestart, Target: fault.Store},
			Cause: "An outage of the server", Begins: "stops", Ends: "starts again"},
		// This is last so that its advice, to accept the finding, is not given for other faults too.
		{Name: "orphan", Trigger: Orphaned, Steps: leader, Lasts: true, Cause: "A crash of the main process", Begins: "is killed, but its children are not"},
	}
}

// FaultOf returns the fault of a probe. If it has none, that has only the trigger "no-fault". The error says that
// there is no such probe.
func FaultOf(p script.Probe) (Fault, error) {
	if !p.HasFault() && (p.Script == InTurn || p.Script == Together) {
		return Fault{Trigger: "no-fault"}, nil
	}
	for _, f := range Faults() {
		if f.Name == p.FaultName() && p.Script == InTurn && slices.Contains(f.Steps, p.Point.Step) && f.AtRequests() == (p.Point.Index > 0) {
			return f, nil
		}
	}
	return Fault{}, fmt.Errorf("an application has no probe %s", p.Name())
}
