package tasks

// This file lists the probes of an application with tasks. A probe here is only a description: a
// fault, the step at which the fault begins, and a reaction. steps.go plays the probes.

import (
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// These are the steps at which a fault can hit a replica. They are the values of script.Point.Step,
// and the first part of a probe's name, as in "claim/1/crash". A fault of the server has the step
// replica.Server.
const (
	// Idle means that the fault begins while the victim has no task.
	Idle = "idle"
	// Claim means that the fault hits one of the requests with which the victim takes a task.
	Claim = "claim"
	// Work means that the fault begins while the victim is running a task.
	Work = "work"
	// Ack means that the fault hits one of the requests with which the victim acknowledges a task.
	Ack = "ack"
)

// In the reaction "resets", a partition begins with a reset of all the victim's connections. The
// victim's new connections are accepted, get no answer, and are later reset too. This imitates a
// load balancer that has lost its servers.
const resets script.Reaction = "resets"

// taskEffects has the effects that are probed at a replica in each step, the simplest first. If
// several effects look alike to a replica, only one is listed, because each probe starts three new
// processes and so is costly.
var taskEffects = map[string][]fault.Effect{
	Work: {
		fault.Crash, fault.Terminate, fault.KillMain, fault.Pause,
		fault.Partition, fault.Disconnect, fault.Hold, fault.ErrorReply,
	},
	Idle: {fault.Crash, fault.Terminate, fault.Pause, fault.Partition, fault.Disconnect, fault.ErrorReply, fault.ClockOffset},
	// A fault of a claim fires only after the server has replied. Only the reply shows whether the
	// request has claimed a task or found none.
	Claim: {fault.Crash, fault.Terminate, fault.Pause, fault.ResetReply, fault.DelayReply},
	Ack:   {fault.Crash, fault.ResetRequest, fault.ResetReply, fault.DelayRequest},
}

// Probes returns all probes with a fault for an application with tasks. p must come from the
// function Params, and must include the application's profile.
func Probes(p history.Params) (probes []script.Probe) {
	lease := limits.NewTiming(*p.Profile, p.TTL).Period.Round(time.Millisecond)
	// Add the faults that hit a replica during a task, and between tasks.
	for _, step := range []string{Work, Idle} {
		for _, effect := range taskEffects[step] {
			probes = append(probes, probesAtTime(fault.Fault{Effect: effect}, script.Point{Step: step}, lease)...)
		}
	}
	// Add every fault of the server that can be injected into a real server.
	for _, effect := range fault.Effects() {
		info := faulttable.Describe(effect)
		f := fault.Fault{Effect: effect, Target: fault.Store, Amount: replica.Amount(info, lease)}
		if info.OnStore() && live.Lacks(nil).Check(f) == nil {
			probes = append(probes, probesAtTime(f, script.Point{Step: replica.Server}, lease)...)
		}
	}
	// Add the faults at each request of a claim and of an acknowledgment.
	for _, step := range []string{Claim, Ack} {
		for i := range Requests(p.Profile.Work.Tasks, step) {
			for _, effect := range taskEffects[step] {
				probes = append(probes, probeAtRequest(effect, script.Point{Step: step, Index: i + 1}))
			}
		}
	}
	// Add the probes in which a replica's clock is wrong. Such a replica may mistake a valid claim
	// for an expired one. In these probes the script also delays acknowledgments, so that tasks stay
	// claimed for longer and the mistake has more time to happen.
	if p.Profile.Work.Tasks.Ack != "" {
		at := script.Point{Step: Ack, Index: 1}
		probes = append(probes, probesAtTime(fault.Fault{Effect: fault.ClockOffset}, at, lease)...)
	}
	return probes
}

// probesAtTime returns one or two probes of a fault that the script begins at a moment of its
// choosing, rather than at one particular request.
func probesAtTime(f fault.Fault, at script.Point, lease time.Duration) []script.Probe {
	// An effect on messages hits every request while the fault lasts.
	f.Every = faulttable.Describe(f.Effect).OnMessage()
	p := script.Probe{Script: replica.InTurn, Point: at, Fault: f}
	other := p
	switch {
	case f.Effect == fault.ClockOffset:
		// Set the clock ahead in one probe, and behind in the other.
		p.Fault.Amount = int64(timing.TaskClockShift(lease))
		other.Fault.Amount = -p.Fault.Amount
	case replica.BreaksConnections(f), f.Effect == fault.Crash && at.Step == Work:
		// The second probe has the reaction script.Long. If the fault breaks connections, it then
		// lasts for longer. If the fault is a crash, the victim is not restarted; see StaysDown.
		other.Reaction = script.Long
	case f.Effect == fault.Partition && at.Step == Idle:
		other.Reaction = resets
	default:
		return []script.Probe{p}
	}
	return []script.Probe{p, other}
}

// StaysDown reports whether the victim of p crashes and is not restarted, so that the other replicas
// must finish its task without it.
func StaysDown(p script.Probe) bool {
	return p.Fault.Effect == fault.Crash && p.Reaction == script.Long
}

// probeAtRequest returns the probe in which an effect hits one request of a claim or an
// acknowledgment. at.Index says which one: it counts from 1 in the list that Requests returns.
// During the probe, chooseRequests recognizes that request.
func probeAtRequest(effect fault.Effect, at script.Point) script.Probe {
	p := script.Probe{
		Script: replica.InTurn,
		Point:  at,
		Fault:  fault.Fault{Effect: effect, Trigger: fault.Trigger{Class: fault.ChosenRequests, Nth: 1}},
	}
	switch effect {
	case fault.Crash, fault.Pause:
		p.Fault.Moment = fault.Applied
	case fault.DelayReply:
		// A delay gives another replica more time to claim the same task. The delay must be brief.
		// After a long delay the claim might have expired, and the checker would then excuse a second
		// task run.
		p.Reaction = script.Brief
	case fault.Terminate:
		// SIGTERM cannot be triggered by a request. So the fault holds back the reply instead, and
		// the script sends the signal while the victim waits for that reply.
		p.Fault.Effect = fault.DelayReply
		p.Reaction = replica.Terminated
	}
	return p
}
