package tasks

// This file lists the probes of an application with tasks. A probe here is only a description: a
// fault, the step at which the fault begins, and a reaction. steps.go plays the probes.

import (
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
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
	// Requeue means that a replica has crashed during a task, and that the fault then hits one of the
	// requests with which another replica returns that task to the queue. With fault.SlowTask, the
	// replica is only slow, and finishes the task just before that request arrives.
	Requeue = "requeue"
)

// In a probe with the reaction "resets", the fault is a partition, and the script also resets the
// victim's open connections when the partition begins. If the victim connects again, the new
// connection is accepted, gets no answer, and is later reset too. This imitates a load balancer that
// has lost its servers.
const resets script.Reaction = "resets"

// taskEffects has the effects that are probed at a replica in each step, the simplest first. If
// several effects look alike to a replica, only one is listed, because each probe starts three new
// processes and so is costly.
var taskEffects = map[string][]fault.Effect{
	Work: {
		fault.Crash, fault.Terminate, fault.KillMain, fault.Pause,
		fault.Partition, fault.Disconnect, fault.Hold, fault.ErrorReply,
	},
	Idle: {
		fault.Crash, fault.Terminate, fault.Pause,
		fault.Partition, fault.Disconnect, fault.HalfOpen, fault.ErrorReply, fault.ClockOffset,
	},
	// The effects in the step Claim all begin after the server has replied. A request that claims a
	// task looks just like a poll that finds none, so only the reply shows which request to hit.
	Claim:   {fault.Crash, fault.Terminate, fault.Pause, fault.ResetReply, fault.DelayReply},
	Ack:     {fault.Crash, fault.ResetRequest, fault.ResetReply, fault.DelayRequest},
	Requeue: {fault.Crash},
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
	probes = slices.Concat(probes, backlogProbes(p.Profile.Work.Tasks), callProbes(p))
	// Add every fault of the server that can be injected into a real server.
	for _, effect := range fault.Effects() {
		info := effect.Info()
		f := fault.Fault{Effect: effect, Target: fault.Store, Amount: replica.Amount(info, lease)}
		if info.OnStore() && live.Lacks(nil).Check(f) == nil {
			probes = append(probes, probesAtTime(f, script.Point{Step: replica.Server}, lease)...)
		}
	}
	// Add the faults at each request of a claim, of an acknowledgment and of a task's return to the
	// queue. If a request gets no reply, there is none to reset, and a crash must not wait for one.
	for _, step := range []string{Claim, Ack, Requeue} {
		for i, kind := range Requests(p.Profile.Work.Tasks, step) {
			for _, effect := range taskEffects[step] {
				probe := probeAtRequest(effect, script.Point{Step: step, Index: i + 1})
				switch {
				case !strings.HasSuffix(kind, noReply):
				case effect == fault.ResetReply:
					continue
				case effect == fault.Crash:
					probe.Fault.Moment = fault.Sent
				}
				probes = append(probes, probe)
			}
		}
	}
	// Add a race at each request of a task's return to the queue; see strikeRequeue. Keep the delay brief.
	// A correct application may guard those requests with a lease, which a long delay would outlast.
	for i, kind := range Requests(p.Profile.Work.Tasks, Requeue) {
		probe := probeAtRequest(requeueDelay(kind), script.Point{Step: Requeue, Index: i + 1})
		probe.Reaction = script.Brief
		probes = append(probes, probe)
	}
	// Add two more probes with a wrong clock. A replica with a wrong clock may take another replica's
	// valid claim for an expired one, and run that task a second time. That can happen only while a
	// task is claimed. So in these probes the script also delays acknowledgments, which keeps tasks
	// claimed for longer. They have the step Ack for that reason. A third probe has only those delays,
	// and must pass before the clock is blamed.
	if p.Profile.Work.Tasks.Ack != "" {
		at := script.Point{Step: Ack, Index: 1}
		delays := probeAtRequest(fault.DelayRequest, at)
		delays.Reaction = script.Brief
		probes = append(probes, delays)
		probes = append(probes, probesAtTime(fault.Fault{Effect: fault.ClockOffset}, at, lease)...)
	}
	return probes
}

// probesAtTime returns one or two probes of a fault that the script begins at a moment of its
// choosing, rather than at one particular request.
func probesAtTime(f fault.Fault, at script.Point, lease time.Duration) []script.Probe {
	// An effect on messages hits every request while the fault lasts.
	f.Every = f.Effect.Info().OnMessage()
	p := replica.FaultProbe(at.Step, at.Index, f, script.Stays)
	other := p
	switch {
	case f.Effect == fault.ClockOffset:
		// Set the clock ahead in one probe, and behind in the other.
		p.Fault.Amount = int64(timing.TaskClockShift(lease))
		other.Fault.Amount = -p.Fault.Amount
	case replica.BreaksConnections(f), f.Effect == fault.Crash && at.Step == Work:
		// The second probe has the reaction script.Long. For a fault that breaks connections, that
		// reaction makes the fault last for longer. For a crash, it means that the victim is not
		// restarted; see StaysDown.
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

// probeAtRequest returns the probe in which an effect hits one request of the step Claim, Ack or
// Requeue. at.Index says which one: it counts from 1 in the list that Requests returns. During the
// probe, chooseRequests recognizes that request.
func probeAtRequest(effect fault.Effect, at script.Point) script.Probe {
	p := replica.FaultProbe(at.Step, at.Index, fault.Fault{Effect: effect, Class: fault.ChosenRequests, Nth: 1}, script.Stays)
	switch effect {
	case fault.Crash, fault.Pause:
		p.Fault.Moment = fault.Applied
	case fault.DelayReply:
		// While the victim waits for the reply, another replica has more time to claim the same task,
		// which a correct application must prevent. Keep the delay brief. In a long delay the
		// victim's claim might expire, so even a correct application could run the task twice, and
		// the checker would have to excuse that.
		p.Reaction = script.Brief
	case fault.Terminate:
		// A fault cannot send SIGTERM at a particular request. So use a fault that delays the reply
		// to that request. The script then sends the signal while the victim waits for the reply.
		p.Fault.Effect = fault.DelayReply
		p.Reaction = replica.Terminated
	}
	return p
}
