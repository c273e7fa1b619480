package leader

// This file lists the probes of an application with a leader. A probe here is only a description: a
// fault, the step at which the fault begins, and a reaction. steps.go plays the probes.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// These are the steps at which a fault can begin. They are the values of script.Point.Step, and the
// first part of a probe's name, as in "leader/0/partition". A fault of the server has the step
// replica.Server.
const (
	// Starting means that the fault hits the victim while it starts and takes a free lock.
	Starting = "starting"
	// Takeover is like Starting, but a leader has crashed before and left its expired lock behind.
	Takeover = "takeover"
	// Leader means that the fault hits the victim while it is the leader.
	Leader = "leader"
	// Standby means that the fault hits the victim while another replica is the leader.
	Standby = "standby"
)

// classIndex numbers the classes of requests at which a fault can be aimed: the lock's requests, all
// requests, and the requests that are not the lock's (WorkRequests). In the steps Leader and Standby,
// this number is the probe's script.Point.Index, and so appears in the probe's name. For example, the
// fault of "leader/1/error-reply" hits the lock's requests. A fault that is aimed at no request has
// the number 0.
var classIndex = map[fault.Class]int{fault.LockRequests: 1, fault.AllRequests: 2, fault.WorkRequests: 3}

// Probes returns the probes whose fault begins while the replicas are running, in the steps Leader,
// Standby and replica.Server. It considers every effect that can be injected with a real server, and
// probesOf decides which probes the effect gets. Probes with simpler faults come first. "work" comes
// from the application's profile, and "lease" is the length of the application's lease.
func Probes(work history.Work, lease time.Duration) (probes []script.Probe) {
	// These three effects go first, because their findings are the easiest to understand.
	simplest := []fault.Effect{fault.Partition, fault.Crash, fault.Terminate}
	others := slices.DeleteFunc(fault.Effects(), func(e fault.Effect) bool { return slices.Contains(simplest, e) })
	for _, effect := range append(simplest, others...) {
		info := effect.Info()
		f := fault.Fault{Effect: effect, Target: script.Victim, Amount: replica.Amount(info, lease)}
		switch {
		case effect == fault.HalfOpen:
			// This fault tests a replica that waits, so only a standby gets it. A leader whose
			// lock ends with its connection could not know that it has lost the lock.
			probes = append(probes, probesOf(f, Standby, work.Standby)...)
		case live.Lacks{live.Tasks: true}.Check(f) != nil:
			// The fault needs tasks, or only the simulator can inject it, so it gets no probe.
		case info.OnStore():
			f.Target = fault.Store
			probes = append(probes, probesOf(f, replica.Server, history.Traffic{})...)
		default:
			probes = slices.Concat(probes, probesOf(f, Leader, work.Leader), probesOf(f, Standby, work.Standby))
		}
	}
	return append(probes, comebackProbes(work)...)
}

// probesOf returns the probes of the fault f in one step. They differ in the requests at which f is
// aimed, if any, and in their reactions. sends has the classes of requests that the
// victim keeps sending in that step. Other classes get no probes, because a fault that waits for such
// a request would never fire.
func probesOf(f fault.Fault, step string, sends history.Traffic) (probes []script.Probe) {
	add := func(index int, t fault.Trigger, r script.Reaction) {
		f.Trigger = t
		probes = append(probes, replica.FaultProbe(step, index, f, r))
	}
	info := f.Effect.Info()
	// Add the probes in which the fault is aimed at no request, and begins at once. The effect gets
	// one with the default reaction, script.Stays, unless it needs a request or reply to act on
	// (OnMessage). A fault that breaks connections is brief by default, so it gets a second probe,
	// with script.Long, in which it lasts. A pause gets a second probe in which the paused victim is
	// sent SIGTERM.
	if !info.OnMessage() {
		add(0, fault.Trigger{}, script.Stays)
	}
	if replica.BreaksConnections(f) {
		add(0, fault.Trigger{}, script.Long)
	}
	if info.Impact == fault.Pauses {
		add(0, fault.Trigger{}, replica.Terminated)
	}
	if takesLockByClock(f, step) {
		add(0, fault.Trigger{}, slowLeader)
	}
	// Add the probes in which the fault hits requests. AllRequests gets probes only if the victim
	// sends both LockRequests and WorkRequests. Otherwise it would select the same requests as one of
	// those classes.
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
		case info.ByMoment && class != fault.AllRequests:
			// An effect on the whole replica, such as a crash, begins when the server has applied the
			// next request of the class. AllRequests is left out here: its next request is also the
			// next of LockRequests or of WorkRequests, and so has a probe already.
			add(classIndex[class], fault.Trigger{Class: class, Moment: fault.Applied, Nth: 1}, script.Stays)
		}
	}
	return probes
}

// slowLeader is the reaction in which the leader has a slow network while a clock is wrong.
//
// If a lock compares the wall clocks of two hosts, a wrong clock lets a standby take it from a healthy
// leader. But that leader learns of it at its next renewal, and the two may not both have worked by then.
// With a slow network, the news comes late enough to show them. The delay is that of the probe of
// fault.Latency, which must pass before the clock is blamed.
const slowLeader script.Reaction = "slow-leader"

// takesLockByClock reports whether the fault f, in the given step, puts a standby's wall clock ahead of
// the leader's.
func takesLockByClock(f fault.Fault, step string) bool {
	skews := f.Impact() == fault.Skews && f.Effect != fault.ClockRate
	return skews && (step == Standby) == (f.Amount > 0)
}

// StartProbes returns the probes of the step Starting. Each element of the requests parameter aims
// a fault at one of the lock's requests before the first unit of work.
func StartProbes(requests []fault.Trigger) (probes []script.Probe) {
	add := func(index int, e fault.Effect, t fault.Trigger, r script.Reaction) {
		f := fault.Fault{Effect: e, Target: script.Victim, Trigger: t}
		probes = append(probes, replica.FaultProbe(Starting, index, f, r))
	}
	// Cut the victim off from the server from the beginning.
	add(0, fault.Partition, fault.Trigger{}, script.Stays)
	for i, t := range requests {
		// Delay the request while the contender tries to take the lock.
		add(i+1, fault.DelayRequest, t, script.CutsIn)
		// Reset the connection before the reply arrives.
		add(i+1, fault.ResetReply, t, script.Stays)
		// Crash the victim once the server has applied the request.
		t.Moment = fault.Applied
		add(i+1, fault.Crash, t, script.Stays)
	}
	return probes
}

// TakeoverProbes returns the probes of the step Takeover. Each element of the requests parameter
// aims a fault at one of the requests with which a replica takes over the expired lock of a dead
// leader. Each probe delays one of these requests while the contender tries to take the lock, to show
// whether the takeover is atomic.
func TakeoverProbes(requests []fault.Trigger) (probes []script.Probe) {
	for _, p := range StartProbes(requests) {
		if p.Reaction == script.CutsIn {
			p.Point.Step = Takeover
			probes = append(probes, p)
		}
	}
	return probes
}

// aimsAtTakeover reports whether the fault of p kills the leader or keeps it from renewing its
// lock, so that a standby is expected to take over.
func aimsAtTakeover(p script.Probe) bool {
	info := p.Fault.Effect.Info()
	stops := info.Blocks || info.Impact == fault.Kills
	// A fault that hits only the requests of the work lets the renewals through.
	sparesLock := info.OnMessage() && p.Fault.Class == fault.WorkRequests
	return p.Point.Step == Leader && stops && !sparesLock
}
