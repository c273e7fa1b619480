package replica

import (
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// The steps of InTurn in which a fault hits a replica that takes tasks. The fifth is Server.
const (
	Idle  = "idle"
	Claim = "claim"
	Work  = "work"
	Ack   = "ack"
)

// resets is the reaction in which a partition begins with a reset of all connections. The replica's next ones are accepted
// and later reset without an answer, as by a load balancer that has no server.
const resets script.Reaction = "resets"

// taskEffects has the effects of each step at a replica, the simplest first. Each probe needs three new processes, so
// of the effects that look alike to a replica there is one. Only its reply shows that a request is a claim.
var taskEffects = map[string][]fault.Effect{
	Work:  {fault.Crash, fault.Terminate, fault.KillMain, fault.Pause, fault.Partition, fault.Disconnect, fault.Hold, fault.ErrorReply},
	Idle:  {fault.Crash, fault.Terminate, fault.Pause, fault.Partition, fault.Disconnect, fault.ErrorReply, fault.ClockOffset},
	Claim: {fault.Crash, fault.Terminate, fault.Pause, fault.ResetReply, fault.DelayReply},
	Ack:   {fault.Crash, fault.ResetRequest, fault.ResetReply, fault.DelayRequest},
}

// TaskProbes returns the probes with a fault for an application with tasks.
func TaskProbes(p history.Params) (probes []script.Probe) {
	lease := limits.NewTiming(*p.Profile, p.TTL).Period.Round(time.Millisecond)
	for _, step := range []string{Work, Idle} {
		for _, effect := range taskEffects[step] {
			probes = append(probes, probesAtTime(fault.Fault{Effect: effect}, script.Point{Step: step}, lease)...)
		}
	}
	for _, effect := range fault.Effects() {
		info := fault.Describe(effect)
		f := fault.Fault{Effect: effect, Target: fault.Store, Amount: amount(info, lease)}
		if info.OnStore() && live.Lacks(nil).Check(f) == nil {
			probes = append(probes, probesAtTime(f, script.Point{Step: Server}, lease)...)
		}
	}
	for _, step := range []string{Claim, Ack} {
		for i := range TaskRequests(p.Profile.Work.Tasks, step) {
			for _, effect := range taskEffects[step] {
				probes = append(probes, probeAtRequest(effect, script.Point{Step: step, Index: i + 1}))
			}
		}
	}
	if p.Profile.Work.Tasks.Ack != "" { // see delayNextAck
		probes = append(probes, probesAtTime(fault.Fault{Effect: fault.ClockOffset}, script.Point{Step: Ack, Index: 1}, lease)...)
	}
	return probes
}

// probesAtTime returns the probes of a fault that begins between requests.
func probesAtTime(f fault.Fault, at script.Point, lease time.Duration) []script.Probe {
	f.Every = fault.Describe(f.Effect).OnMessage()
	p := script.Probe{Script: InTurn, Point: at, Fault: f}
	other := p
	switch {
	case f.Effect == fault.ClockOffset:
		p.Fault.Amount = int64(timing.TaskClockShift(lease))
		other.Fault.Amount = -p.Fault.Amount
	case breaksConnections(f), f.Effect == fault.Crash && at.Step == Work:
		other.Reaction = script.Long
	case f.Effect == fault.Partition && at.Step == Idle:
		other.Reaction = resets
	default:
		return []script.Probe{p}
	}
	return []script.Probe{p, other}
}

// StaysDown reports whether the victim of p crashes, and the other replicas must finish its task without it.
func StaysDown(p script.Probe) bool {
	return p.Fault.Effect == fault.Crash && p.Reaction == script.Long
}

// probeAtRequest returns the probe of an effect at one request of a claim or an acknowledgment.
func probeAtRequest(effect fault.Effect, at script.Point) script.Probe {
	p := script.Probe{Script: InTurn, Point: at, Fault: fault.Fault{Effect: effect, Trigger: fault.Trigger{Class: fault.ChosenRequests, Nth: 1}}}
	switch effect {
	case fault.Crash, fault.Pause:
		p.Fault.Moment = fault.Applied
	case fault.DelayReply: // which widens a race, and excuses nothing
		p.Reaction = script.Brief
	case fault.Terminate: // a signal has no moment, so the reply waits for it
		p.Fault.Effect, p.Reaction = fault.DelayReply, Terminated
	}
	return p
}
