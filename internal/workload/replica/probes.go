package replica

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

// The scripts.
const (
	// InTurn starts the second replica once the first works.
	InTurn = "in-turn"
	// Together starts three replicas, and lets their first requests reach the server at once. It has no fault.
	Together = "together"
)

// The steps of InTurn, by what their fault hits: the server, or the victim in some role.
const (
	Starting = "starting"
	Takeover = "takeover" // like Starting, but a dead leader has left its lock behind
	Leader   = "leader"
	Standby  = "standby"
	Server   = "server"
)

// classIndex is the Index of a script.Point in the steps Leader and Standby, if its fault is at requests.
var classIndex = map[fault.Class]int{fault.LockRequests: 1, fault.AllRequests: 2, fault.WorkRequests: 3}

// Terminated is the reaction of a supervisor to a paused replica: it sends SIGTERM.
const Terminated script.Reaction = "terminate"

// Probes returns the probes of running replicas: every effect that a real server can have, at every target, and with
// every trigger. Simpler faults come first.
func Probes(work history.Work, lease time.Duration) (probes []script.Probe) {
	// These three have the shortest stories.
	simplest := []fault.Effect{fault.Partition, fault.Crash, fault.Terminate}
	others := slices.DeleteFunc(fault.Effects(), func(e fault.Effect) bool { return slices.Contains(simplest, e) })
	for _, effect := range append(simplest, others...) {
		info := fault.Describe(effect)
		f := fault.Fault{Effect: effect, Target: script.Victim, Amount: amount(info, lease)}
		switch {
		case live.Lacks(nil).Check(f) != nil:
		case info.OnStore():
			f.Target = fault.Store
			probes = append(probes, probesOf(f, Server, history.Traffic{})...)
		case work.Job: // its rivals do not stand by for long
			probes = append(probes, probesOf(f, Leader, work.Leader)...)
		default:
			probes = slices.Concat(probes, probesOf(f, Leader, work.Leader), probesOf(f, Standby, work.Standby))
		}
	}
	return probes
}

// amount returns the size in which an effect is probed.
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
	// A clock that was ahead would go back when the fault ends, and stop a scheduler for longer than the probe lasts.
	return -int64(timing.LeaderClockShift(lease))
}

// probesOf returns a probe for each trigger of f in a step, given what its target sends.
func probesOf(f fault.Fault, step string, sends history.Traffic) (probes []script.Probe) {
	add := func(index int, t fault.Trigger, r script.Reaction) {
		f.Trigger = t
		probes = append(probes, script.Probe{Script: InTurn, Point: script.Point{Step: step, Index: index}, Fault: f, Reaction: r})
	}
	info := fault.Describe(f.Effect)
	if !info.OnMessage() {
		add(0, fault.Trigger{}, script.Stays)
	}
	if breaksConnections(f) {
		add(0, fault.Trigger{}, script.Long)
	}
	if info.Impact == fault.Pauses {
		add(0, fault.Trigger{}, Terminated)
	}
	sent := map[fault.Class]bool{fault.LockRequests: sends.Lock, fault.WorkRequests: sends.Work, fault.AllRequests: sends.Lock && sends.Work}
	for _, class := range []fault.Class{fault.LockRequests, fault.WorkRequests, fault.AllRequests} {
		switch {
		case !sent[class]:
		case info.OnMessage():
			add(classIndex[class], fault.Trigger{Class: class, Every: true}, script.Stays)
		case info.Moments != nil && class != fault.AllRequests: // the first of all is the first of one class
			add(classIndex[class], fault.Trigger{Class: class, Moment: fault.Applied, Nth: 1}, script.Stays)
		}
	}
	return probes
}

// breaksConnections reports whether f does harm to running replicas however short it is. It is then brief, unless the
// reaction is script.Long. Any other fault lasts for as long as a takeover may take.
func breaksConnections(f fault.Fault) bool {
	return f.Span() == fault.Recovering && f.Impact() != fault.Kills
}

// StartProbes returns the probes of a replica that starts. It is cut off, or at one of the given requests of its lock it
// is overtaken, crashes, or misses the reply. A job is also overtaken by a whole run of another.
func StartProbes(requests []fault.Trigger, job bool) (probes []script.Probe) {
	add := func(index int, e fault.Effect, t fault.Trigger, r script.Reaction) {
		f := fault.Fault{Effect: e, Target: script.Victim, Trigger: t}
		probes = append(probes, script.Probe{Script: InTurn, Point: script.Point{Step: Starting, Index: index}, Fault: f, Reaction: r})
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

// TakeoverProbes returns the probes of a replica that is overtaken at one of the requests with which it takes a stale lock.
func TakeoverProbes(requests []fault.Trigger) (probes []script.Probe) {
	for _, p := range StartProbes(requests, false) {
		if p.Reaction == script.CutsIn {
			p.Point.Step = Takeover
			probes = append(probes, p)
		}
	}
	return probes
}

// validate returns an error if p is no probe of an application whose faults begin in the given steps.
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

// aimsAtTakeover reports whether the fault of p keeps the leader from its lock, so that a standby may take over.
func aimsAtTakeover(p script.Probe) bool {
	info := fault.Describe(p.Fault.Effect)
	stops := info.Blocks || info.Impact == fault.Kills
	sparesLock := info.OnMessage() && p.Fault.Class == fault.WorkRequests
	return p.Point.Step == Leader && stops && !sparesLock
}
