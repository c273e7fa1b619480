package library

// This file names the failures of a library. Package explore groups failures by these names, and
// makes the IDs of findings from them.

import (
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// secondCall is the value of Mechanism.Call for a failure that is blamed on the second fault of a
// probe. Mechanism.Trigger then describes that fault.
const secondCall = "second-fault"

// Name returns the mechanism of a symptom: the call and the kind of fault that are blamed for it.
func (Workload) Name(r *executor.Result, s verdict.Symptom) workload.Mechanism {
	if m, ok := workload.ByContract(r, s); ok {
		return m
	}
	return lockMechanism(r, s)
}

// Trace returns the origin of a symptom. Its request is the call that is blamed, or without a fault the last
// unusual call.
func (w Workload) Trace(r *executor.Result, s verdict.Symptom) workload.Origin {
	p := *r.Scenario.Probe
	m := w.Name(r, s)
	o := workload.Origin{Request: m.Call, Parts: workload.WithoutAdditions(p)}
	switch {
	case m.Trigger == workload.NoFault:
		o.Request = causeIn(callsBefore(r, s.At))
	case m.Call == script.StepRetry:
		// Both this step and StepReuse test the victim's next lease after the fault.
		o.Request = script.StepReuse
	case p.IsFollowUp() && workload.TriggerOf(p.Fault, script.Stays) == workload.ClockSkew,
		m.Call == workload.LockCall && m.Trigger == workload.ClockSkew:
		o.Request = workload.ClockReading
	case s.Kind == verdict.StuckWaiter && p.Fault.Target == fault.Store:
		// Whatever the victim was doing, the fault has hit the waiter's requests too.
		o.Request = string(script.Acquiring)
	case m.Call == secondCall, m.Trigger == workload.AfterFault:
		// A follow-up may only reveal what the first fault has left behind.
		o.Request = string(p.FindStep().Call)
	}
	switch second := p.Second; {
	case second == script.CutOff:
		o.Parts = append(o.Parts, workload.ProbeName(script.Point{Step: script.StepHold}, fault.Partition, script.Stays))
		o.Parts = append(o.Parts, workload.ProbeName(script.Point{Step: script.StepHold, Index: 1}, fault.Partition, script.Tries))
	case p.HasSecond():
		o.Parts = append(o.Parts, workload.ProbeName(p.Point, second.Fault.Effect, second.Reaction))
	}
	return o
}

// lockMechanism returns the mechanism of a symptom for which workload.ByContract has none. By
// default, it blames the call in which the fault began, and the kind of that fault. Some bugs show
// in many different probes, and would get many names that way. The cases of the switch give each
// such bug a single name.
func lockMechanism(r *executor.Result, s verdict.Symptom) workload.Mechanism {
	p := r.Scenario.Probe
	m := workload.Mechanism{Call: string(p.FindStep().Call), Trigger: workload.TriggerOf(p.Fault, p.Reaction), Symptom: s.Kind}
	harmful := harmfulStep(r, s)
	switch {
	case s.Kind == verdict.LeaseDropped && p.Fault.Effect == fault.ConflictReply:
		// The holder lost its lease because the server briefly answered with its error for contention.
		// Name that exact fault instead of its general kind, because a library may handle this error
		// differently from all others.
		m.Call = workload.LockCall
		m.Trigger = workload.Trigger(fault.ConflictReply)
	case s.Kind.Describe().NamesCause:
		// The symptom itself says what is wrong, as in "a blocking acquire gives up at once". It does not
		// matter which call or fault has shown it.
		m.Call = workload.LockCall
		m.Trigger = workload.AnyFault
	case s.Kind == verdict.CallHangs && s.Client != script.Victim && m.Trigger != workload.ServerDown:
		// A call hangs, although its client is not the victim and the fault is no outage of the server.
		// So the call probably waits for something that the library has failed to free, and the lock as
		// a whole is blamed.
		m.Call = workload.LockCall
		m.Trigger = workload.AnyFault
	case s.Kind == verdict.Blocked:
		m.Trigger = workload.AnyFault
	case s.Kind == verdict.NeverTold || s.Kind == verdict.ToldLate:
		// A holder was told too late, or never, that it had lost its lease. A library notices such a loss
		// when it renews the lease, so blame the renewal, wherever the fault began.
		m.Call = string(script.Renewing)
		m.Trigger = workload.AnyFault
	case m.Trigger == workload.ClockSkew && !p.HasSecond() && !followsLateRelease(r.History, s.At):
		// A wrong clock affects all later calls, so no single call is blamed.
		m.Call = workload.LockCall
	case harmful == script.StepLateRelease:
		m.Call = string(script.Releasing)
		m.Trigger = workload.LateCall
	case !p.HasFault() && harmful == script.StepReuse:
		m.Call = p.Script + workload.ReuseSuffix
	case !p.HasFault():
		m.Call = strings.TrimPrefix(p.Script, "try-")
	case p.HasSecond():
		m.Call = secondCall
		m.Trigger = workload.TriggerOf(p.Second.Fault, p.Second.Reaction)
	case harmful == script.StepRetry || harmful == script.StepReuse:
		m.Call = harmful
		m.Trigger = workload.AnyFault
	case p.Then != "":
		m.Call = p.Then
		m.Trigger = workload.AfterFault
	}
	return m
}

// harmfulStep returns the step that is to blame for two holders or a lost lease. That is normally the
// step in which the symptom s appeared. The result is "" for other symptoms, or if no step is to
// blame.
//
// For example, a fault makes the lease of c0 expire, and c1 takes over. In the recovery, c0 releases
// its stale lease, which is the step StepLateRelease. A faulty library then deletes the record of c1.
// Any fault that makes the lease expire would show that bug, so lockMechanism blames the step instead
// of the fault.
func harmfulStep(r *executor.Result, s verdict.Symptom) string {
	step := workload.StepAt(r, s.At)
	released := func(e history.Event) bool {
		return e.Op == history.OpRelease && step.From <= e.Time() && e.Time() <= s.At
	}
	switch {
	case s.Kind != verdict.TwoHolders && s.Kind != verdict.LeaseLost:
		return ""
	case followsLateRelease(r.History, s.At):
		return script.StepLateRelease
	case step.Step != script.StepLateRelease:
	case !slices.ContainsFunc(r.History, released):
		// The symptom appeared in StepLateRelease, but before the victim called release. Until then, the
		// victim is only asked whether its lease is valid. That question can reveal earlier harm, but
		// does none itself, so the step is not to blame.
		return ""
	case s.Kind == verdict.TwoHolders && s.Client == script.Victim:
		// The victim has become the second holder during its late release, but a release grants nothing.
		// Just before, in StepRetry, the victim tried the lock again, and the runner waited only briefly
		// for the result. So the grant must be the result of that try.
		return script.StepRetry
	}
	return step.Step
}

// followsLateRelease reports whether the current exclusive hold has seen a late release by the time
// "at". A late release is a successful release of an earlier lease, which had already expired. For
// example, the lease of c0 expires, c1 is granted the lock, and then c0 releases. The result is true
// for any later time, until c1 releases or there is another exclusive grant.
func followsLateRelease(h history.Events, at time.Duration) bool {
	var last history.Event      // the latest exclusive grant, unless it was released
	expired := map[int64]bool{} // the IDs of the grants whose leases have expired
	late := false
	for _, e := range h {
		switch {
		case e.Time() >= at:
		case isGrant(e) && e.Mode == history.Exclusive:
			last = e
			late = false
		case e.Op == history.OpExpire:
			expired[e.Grant] = true
		case e.Op == history.OpRelease && e.Grant == last.Grant:
			last = history.Event{}
			late = false
		case e.Op == history.OpRelease && e.Phase == history.OK && e.Lock == last.Lock:
			late = late || expired[e.Grant]
		}
	}
	return late
}
