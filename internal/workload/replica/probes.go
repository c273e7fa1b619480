package replica

// This file lists the probes of an application with a leader. A probe here is only a description: a
// fault, the step at which the fault begins, and a reaction. steps.go plays the probes.

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// The values of script.Probe.Script for an application, with a leader or with tasks. They say how the
// replicas start.
const (
	// InTurn starts one replica, and starts the others once the first works. Every probe with a fault
	// uses InTurn.
	InTurn = "in-turn"
	// Together starts three replicas, and lets their first requests reach the server at the same
	// moment, to provoke a race. It has no fault.
	Together = "together"
)

// The steps at which a fault can begin, for an application with a leader. They are the values of
// script.Point.Step, and the first part of a probe's name, as in "leader/0/partition".
const (
	// Starting means that the fault hits the victim while it starts and takes a free lock.
	Starting = "starting"
	// Takeover is like Starting, but a leader has crashed before and left its expired lock behind.
	Takeover = "takeover"
	// Leader means that the fault hits the victim while it is the leader.
	Leader = "leader"
	// Standby means that the fault hits the victim while another replica is the leader.
	Standby = "standby"
	// Server means that the fault hits the server. An application with tasks has this step too.
	Server = "server"
)

// classIndex gives the script.Point.Index for a fault that hits a class of requests in the step
// Leader or Standby. The index is the number in the probe's name: "leader/1/error-reply" hits the
// lock's requests. A fault that begins between requests has the index 0.
var classIndex = map[fault.Class]int{fault.LockRequests: 1, fault.AllRequests: 2, fault.WorkRequests: 3}

// Terminated is the reaction in which the victim gets SIGTERM while the fault holds it up, as a hung
// process would from its supervisor. The fault then ends, so that the victim can shut down.
const Terminated script.Reaction = "terminate"

// Probes returns the probes whose fault begins while the replicas are running, in the steps Leader,
// Standby and Server. They cover every effect that can be injected with a real server, at every
// target and with every trigger that suits the effect. work is the application's profile, and lease
// is the length of its lease. Probes with simpler faults come first.
func Probes(work history.Work, lease time.Duration) (probes []script.Probe) {
	// These three effects go first, because their findings are the easiest to understand.
	simplest := []fault.Effect{fault.Partition, fault.Crash, fault.Terminate}
	others := slices.DeleteFunc(fault.Effects(), func(e fault.Effect) bool { return slices.Contains(simplest, e) })
	for _, effect := range append(simplest, others...) {
		info := fault.Describe(effect)
		f := fault.Fault{Effect: effect, Target: script.Victim, Amount: amount(info, lease)}
		switch {
		case live.Lacks(nil).Check(f) != nil:
			// The effect cannot be injected with a real server, even if the run lacks nothing.
		case info.OnStore():
			f.Target = fault.Store
			probes = append(probes, probesOf(f, Server, history.Traffic{})...)
		case work.Job:
			// A job gets no probes in the step Standby, because its replicas stand by only briefly.
			probes = append(probes, probesOf(f, Leader, work.Leader)...)
		default:
			probes = slices.Concat(probes, probesOf(f, Leader, work.Leader), probesOf(f, Standby, work.Standby))
		}
	}
	return probes
}

// amount returns the fault.Fault.Amount with which an effect is probed, such as the length of a delay
// or the offset of a clock. It returns 0 for an effect that needs no amount.
func amount(info fault.Info, lease time.Duration) int64 {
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
	// A temporary offset sets the clock behind. A clock that was set ahead would jump back when the
	// fault ends, and a program that schedules its work by that clock would then sleep for longer
	// than the probe lasts.
	return -int64(timing.LeaderClockShift(lease))
}

// probesOf returns the probes of the fault f in one step: one probe for each trigger and reaction
// that suits f. sends says which classes of requests the target keeps sending in that step, because a
// fault at any other class would never fire.
func probesOf(f fault.Fault, step string, sends history.Traffic) (probes []script.Probe) {
	add := func(index int, t fault.Trigger, r script.Reaction) {
		f.Trigger = t
		probes = append(probes, script.Probe{
			Script: InTurn, Point: script.Point{Step: step, Index: index}, Fault: f, Reaction: r,
		})
	}
	info := fault.Describe(f.Effect)
	// Add the probes in which the fault begins between requests.
	if !info.OnMessage() {
		add(0, fault.Trigger{}, script.Stays)
	}
	if breaksConnections(f) {
		add(0, fault.Trigger{}, script.Long)
	}
	if info.Impact == fault.Pauses {
		add(0, fault.Trigger{}, Terminated)
	}
	// Add the probes in which the fault hits requests. AllRequests differs from the other two classes
	// only if the target sends both.
	sent := map[fault.Class]bool{
		fault.LockRequests: sends.Lock,
		fault.WorkRequests: sends.Work,
		fault.AllRequests:  sends.Lock && sends.Work,
	}
	for _, class := range []fault.Class{fault.LockRequests, fault.WorkRequests, fault.AllRequests} {
		switch {
		case !sent[class]:
		case info.OnMessage():
			add(classIndex[class], fault.Trigger{Class: class, Every: true}, script.Stays)
		case info.Moments != nil && class != fault.AllRequests:
			// An effect on the whole replica, such as a crash, begins when the server has applied the
			// next request of the class. AllRequests would add nothing, because the next request of
			// all is also the next request of one of the other two classes.
			add(classIndex[class], fault.Trigger{Class: class, Moment: fault.Applied, Nth: 1}, script.Stays)
		}
	}
	return probes
}

// breaksConnections reports whether f breaks the connections of replicas that keep running, as a
// disconnect, a restart of the server or a failover does. Such a fault does its harm however short it
// is, so it is probed twice: briefly, and for a long time with the reaction script.Long.
func breaksConnections(f fault.Fault) bool {
	return f.Span() == fault.Recovering && f.Impact() != fault.Kills
}

// StartProbes returns the probes of the step Starting. requests has a trigger for each of the lock's
// requests that a replica sends when it starts.
//
// In one probe, the victim is cut off from the server from the beginning. Each of the requests then
// gets three probes: the request is delayed while the contender tries to take the lock, the
// connection is reset before the reply, or the victim crashes once the request has been applied. If
// the program is a job, a fourth probe delays the request until the contender has done a whole run.
func StartProbes(requests []fault.Trigger, job bool) (probes []script.Probe) {
	add := func(index int, e fault.Effect, t fault.Trigger, r script.Reaction) {
		f := fault.Fault{Effect: e, Target: script.Victim, Trigger: t}
		probes = append(probes, script.Probe{
			Script: InTurn, Point: script.Point{Step: Starting, Index: index}, Fault: f, Reaction: r,
		})
	}
	add(0, fault.Partition, fault.Trigger{}, script.Stays)
	for i, t := range requests {
		add(i+1, fault.DelayRequest, t, script.CutsIn)
		if job {
			add(i+1, fault.DelayRequest, t, script.CutsInAndLeaves)
		}
		add(i+1, fault.ResetReply, t, script.Stays)
		t.Moment = fault.Applied
		add(i+1, fault.Crash, t, script.Stays)
	}
	return probes
}

// TakeoverProbes returns the probes of the step Takeover. requests has a trigger for each request
// with which a replica takes over the expired lock of a dead leader. Each probe delays one of these
// requests while the contender tries to take the lock, to show whether the takeover is atomic.
func TakeoverProbes(requests []fault.Trigger) (probes []script.Probe) {
	for _, p := range StartProbes(requests, false) {
		if p.Reaction == script.CutsIn {
			p.Point.Step = Takeover
			probes = append(probes, p)
		}
	}
	return probes
}

// validate returns an error if p cannot be played with an application. The script must be InTurn or
// Together. If p has a fault, the script must be InTurn, the fault must begin in one of the given
// steps, and its target must be the victim or the server.
func validate(p script.Probe, steps ...string) error {
	known := p.Script == InTurn || p.Script == Together
	if p.HasFault() {
		known = p.Script == InTurn && slices.Contains(steps, p.Point.Step)
	}
	if !known || p.Fault.Target > script.Victim {
		return fmt.Errorf("an application has no probe %s", p.Name())
	}
	return nil
}

// aimsAtTakeover reports whether the fault of p kills the leader or keeps it from renewing its lock,
// so that a standby is expected to take over. A fault that hits only requests other than the lock's
// does neither.
func aimsAtTakeover(p script.Probe) bool {
	info := fault.Describe(p.Fault.Effect)
	stops := info.Blocks || info.Impact == fault.Kills
	sparesLock := info.OnMessage() && p.Fault.Class == fault.WorkRequests
	return p.Point.Step == Leader && stops && !sparesLock
}
