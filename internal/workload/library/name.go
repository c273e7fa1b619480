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
	"github.com/lockproof/lockproof/internal/symptomtext"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// secondCall is the value of Mechanism.Call for a failure of a probe with two faults.
// Mechanism.Trigger then describes the second fault.
const secondCall = "second-fault"

// Name returns the mechanism of a symptom: the call and the kind of fault that are blamed for it.
func (Workload) Name(r *executor.Result, s verdict.Symptom) workload.Mechanism {
	if m, ok := workload.ByContract(r, s); ok {
		return m
	}
	return lockMechanism(r, s)
}

// Grouping says when two violations with the same symptom are reported as one problem: when both
// are blamed on the same call. See workload.Mechanism.SameCall.
func (Workload) Grouping() workload.Grouping {
	// The steps StepRetry and StepReuse count as one call, because in both the victim acquires its
	// next lease after the fault.
	nextLease := func(m workload.Mechanism) bool { return m.Call == script.StepRetry || m.Call == script.StepReuse }
	return workload.Grouping{SameCause: func(m, simpler workload.Mechanism) bool {
		return m.SameCall(simpler) || nextLease(m) && nextLease(simpler)
	}}
}

// lockMechanism returns the mechanism of a symptom that does not follow from the lock's contract.
// By default, it blames the call in which the fault began, and the kind of that fault. Some bugs
// show in many different probes, and would get many names that way. The cases of the switch give
// each such bug a single name.
func lockMechanism(r *executor.Result, s verdict.Symptom) workload.Mechanism {
	p := r.Scenario.Probe
	m := workload.Mechanism{Call: string(p.FindStep().Call), Trigger: workload.TriggerOf(p.Fault, p.Reaction), Symptom: s.Kind}
	harmful := harmfulStep(r, s)
	switch {
	case s.Kind == verdict.LeaseDropped && p.Fault.Effect == fault.ConflictReply:
		// Name the exact fault instead of its general kind, because a library may handle a conflict
		// differently from other errors.
		m.Call = workload.LockCall
		m.Trigger = workload.Trigger(fault.ConflictReply)
	case symptomtext.Describe(s.Kind).NamesCause:
		// The symptom itself says what is wrong.
		m.Call = workload.LockCall
		m.Trigger = workload.AnyFault
	case s.Kind == verdict.CallHangs && s.Client != script.Victim && m.Trigger != workload.ServerDown:
		// The fault has hit neither this client nor the server. So the call probably waits for
		// something that the library has leaked.
		m.Call = workload.LockCall
		m.Trigger = workload.AnyFault
	case s.Kind == verdict.Blocked:
		m.Trigger = workload.AnyFault
	case s.Kind == verdict.NeverTold || s.Kind == verdict.ToldLate:
		// Noticing a loss is the job of the renewal, wherever the fault began.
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

// harmfulStep returns the step that is to blame for two holders or a lost lease. That is normally
// the step in which the symptom s appeared. The result is "" for other symptoms, or if no step is
// to blame.
//
// For example, the victim's release of a stale lease during the recovery may do the harm. Every
// probe with a fault has a recovery, so many different faults would show that bug. lockMechanism
// therefore blames the step instead of the fault.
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
		// The symptom appeared in StepLateRelease, but before the step called release. So far the
		// step has only asked whether the lease is valid, which revealed harm that was done
		// earlier.
		return ""
	case s.Kind == verdict.TwoHolders && s.Client == script.Victim:
		// The victim has become the second holder during its late release, but a release grants
		// nothing. So the grant is the delayed result of the victim's earlier retry.
		return script.StepRetry
	}
	return step.Step
}

// followsLateRelease reports whether a late release has happened during the exclusive hold that is
// current at the time "at", and before that time. A late release is the successful release of an
// earlier lease that had already expired.
func followsLateRelease(h history.Events, at time.Duration) bool {
	var last history.Event      // the latest exclusive grant, unless it was released
	expired := map[int64]bool{} // by grant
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
