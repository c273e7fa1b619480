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

// secondCall is the Call of a mechanism that needs two faults. Its Trigger is that of the second fault.
const secondCall = "second-fault"

// Name returns the mechanism of a symptom: the call and the kind of fault that are blamed for it.
func (Workload) Name(r *executor.Result, s verdict.Symptom) workload.Mechanism {
	if m, ok := workload.ByContract(r, s); ok {
		return m
	}
	return lockMechanism(r, s)
}

// Grouping treats two bugs as the same if they are blamed on the same call. Two steps of the
// recovery, script.StepRetry and script.StepReuse, count as one call. In both, the victim acquires
// its next lease after the fault.
func (Workload) Grouping() workload.Grouping {
	nextLease := func(m workload.Mechanism) bool { return m.Call == script.StepRetry || m.Call == script.StepReuse }
	return workload.Grouping{SameCause: func(m, simpler workload.Mechanism) bool {
		return m.SameCall(simpler) || nextLease(m) && nextLease(simpler)
	}}
}

// lockMechanism returns the mechanism of a symptom that does not follow from the lock's contract. By
// default, it blames the call in which the fault began, and the kind of that fault. The exceptions
// give one name to a bug that many different probes would show.
func lockMechanism(r *executor.Result, s verdict.Symptom) workload.Mechanism {
	p := r.Scenario.Probe
	m := workload.Mechanism{Call: string(p.FindStep().Call), Trigger: workload.TriggerOf(p.Fault, p.Reaction), Symptom: s.Kind}
	harmful := harmfulStep(r, s)
	switch {
	case s.Kind == verdict.LeaseDropped && p.Fault.Effect == fault.ConflictReply:
		// The trigger names the exact fault, because a library may handle a conflict differently from
		// other errors.
		m.Call = workload.LockCall
		m.Trigger = workload.Trigger(fault.ConflictReply)
	case symptomtext.Describe(s.Kind).NamesCause:
		// The symptom itself says what is wrong.
		m.Call = workload.LockCall
		m.Trigger = workload.AnyFault
	case s.Kind == verdict.CallHangs && s.Client != script.Victim && m.Trigger != workload.ServerDown:
		// No fault has hit this client, so the library has leaked something that the call needs.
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

// harmfulStep returns the step that ended a valid lease, or "" if the symptom s is of another kind
// or no step is to blame.
//
// After its fault, every probe goes on with the steps of the recovery: the victim tries the lock
// again, releases its ended lease, and later uses the lock once more. Shrinking cannot drop those
// steps. If one of them does the harm, many different faults lead to that harm, so the step is
// blamed instead of the fault.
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
		// The step has not released anything yet. It has only queried the lease, and so revealed harm
		// that was done earlier.
		return ""
	case s.Kind == verdict.TwoHolders && s.Client == script.Victim:
		// The victim is the second holder, but a release grants nothing. So the grant belongs to the
		// victim's earlier retry, and has arrived only now.
		return script.StepRetry
	}
	return step.Step
}

// followsLateRelease reports whether a late release has succeeded during the exclusive hold that is
// current at the given time. Only releases before that time count. A late release is the release of
// an earlier lease that had already expired.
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
