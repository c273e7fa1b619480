package explore

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/faultinfo"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/symptomtext"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A mechanism is the name of a failure: its symptom, and the call and the kind of fault that led to it.
type mechanism struct {
	call    string // a script.CallKind, a step after the fault, a script, or lockCall if the symptom says it all
	trigger disturbance
	symptom verdict.SymptomKind
	// declare is as in the symptom.
	declare history.Contract
}

// A disturbance says how a fault disturbs a call. It is the second part of the kind of a finding.
type disturbance string

const (
	noFault         disturbance = "no-fault"
	lateCall        disturbance = "late"
	interruptedCall disturbance = "interrupted"
	canceledCall    disturbance = "canceled"
	clockSkew       disturbance = "clock"
	serverDown      disturbance = "server"
	serverBroken    disturbance = "server-contract"
	// paused and orphaned are for applications. A replica that is slow to stop after a pause may well stop in time while
	// it runs, and a container rules out orphans.
	paused   disturbance = "paused"
	orphaned disturbance = "orphaned"
	// crashed is for tasks, which a crash and a lost message harm in different ways.
	crashed disturbance = "crashed"
	// anyFault is the trigger of a symptom that does not depend on the kind of fault.
	anyFault disturbance = "any"
	// afterFault is that of a symptom which needs a continuation. The call is then its name.
	afterFault disturbance = "after-fault"
)

func disturbanceOf(f fault.Fault, r script.Reaction) disturbance {
	switch r {
	case script.Cancels, script.CancelsEarly:
		return canceledCall
	case script.Overlaps:
		return lateCall
	}
	return cmp.Or(map[faulttable.Impact]disturbance{
		faulttable.Delays: lateCall, faulttable.Pauses: lateCall, faulttable.Cuts: interruptedCall, faulttable.Kills: interruptedCall,
		faulttable.Skews: clockSkew, faulttable.Outage: serverDown, faulttable.BreaksContract: serverBroken,
	}[faultinfo.Impact(f)], noFault)
}

// The calls of the mechanisms that are not named after one of the victim's.
const (
	lockCall   = "lock"
	serverCall = "server"
	secondCall = "second-fault"
)

// reuseSuffix follows the name of a script that harms a lease after its last release.
const reuseSuffix = "+" + script.StepReuse

func (m mechanism) kind() string { return m.call + "/" + string(m.trigger) + "/" + string(m.symptom) }

// undeclared reports whether a declaration would allow the symptom.
func (m mechanism) undeclared() bool { return m.declare != history.Contract{} }

// sameCall reports whether m and o blame the same call. One that blames none agrees with any.
func (m mechanism) sameCall(o mechanism) bool {
	general := func(m mechanism) bool { return m.call == lockCall && m.trigger == anyFault }
	nextLease := func(m mechanism) bool { return m.call == script.StepRetry || m.call == script.StepReuse }
	if general(m) || general(o) {
		return true
	}
	if o.trigger == orphaned { // its advice, to accept the finding, is wrong for any other
		return m.trigger == orphaned
	}
	return m.call == o.call || nextLease(m) && nextLease(o)
}

// featuresOf returns what led to a symptom, in the terms of script.Sequence.Features. A probe may cancel a wait that
// its script does not, and a crash is the simplest of faults.
func featuresOf(r *executor.Result, s verdict.Symptom) []string {
	p := r.Scenario.Probe
	features := p.Calls().Features()
	if p.HasFault() {
		features = append(features, script.VerbCrash)
	}
	if slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Op == history.OpGiveUp && e.Time() < s.At }) {
		features = append(features, script.VerbCancel)
	}
	return features
}

// inReuse reports whether a symptom came after the last release of its script, when a client took the lock again.
func inReuse(r *executor.Result, s verdict.Symptom) bool {
	return stepAt(r, s.At).Step == script.StepReuse
}

// mechanismOf classifies a symptom of r. What follows from the lock's contract does not depend on the call.
func mechanismOf(r *executor.Result, s verdict.Symptom) mechanism {
	p := r.Scenario.Probe
	m := mechanism{call: lockCall, trigger: anyFault, symptom: s.Kind, declare: s.Declare}
	excusable := s.Grade == verdict.GradeLimitation || s.Lacks != ""
	switch {
	case r.Params.Kind == history.KindTasks:
		return taskMechanism(r, s)
	case m.undeclared():
		m.trigger = undeclaredTrigger(s.Declare)
	case excusable && faultinfo.Impact(p.Fault) == faulttable.BreaksContract:
		m.call, m.trigger = serverCall, disturbance(p.Fault.Effect)
	case excusable:
	case r.Scenario.Application != nil:
		return applicationMechanism(*p, s)
	default:
		return lockMechanism(r, s)
	}
	return m
}

// undeclaredTrigger returns the trigger of the symptoms that c would allow, such as "undeclared-fixed".
func undeclaredTrigger(c history.Contract) disturbance {
	name := "undeclared"
	if c.Lease != "" {
		name += "-" + string(c.Lease)
	}
	if c.SharedByThreads {
		name += "-sharing"
	}
	return disturbance(name)
}

// lockMechanism names a symptom of a library after the call and the fault that led to it.
func lockMechanism(r *executor.Result, s verdict.Symptom) mechanism {
	p := r.Scenario.Probe
	m := mechanism{call: string(p.FindStep().Call), trigger: disturbanceOf(p.Fault, p.Reaction), symptom: s.Kind}
	harmful := harmfulStep(r, s)
	switch {
	case s.Kind == verdict.LeaseDropped && p.Fault.Effect == fault.ConflictReply: // a library may retry these errors alone
		m.call, m.trigger = lockCall, disturbance(fault.ConflictReply)
	case symptomtext.Describe(s.Kind).NamesCause:
		m.call, m.trigger = lockCall, anyFault
	case s.Kind == verdict.CallHangs && s.Client != script.Victim && m.trigger != serverDown: // it has leaked something
		m.call, m.trigger = lockCall, anyFault
	case s.Kind == verdict.Blocked:
		m.trigger = anyFault
	case s.Kind == verdict.NeverTold || s.Kind == verdict.ToldLate:
		m.call, m.trigger = string(script.Renewing), anyFault
	case m.trigger == clockSkew && !p.HasSecond() && !followsLateRelease(r.History, s.At):
		m.call = lockCall
	case harmful == script.StepLateRelease:
		m.call, m.trigger = string(script.Releasing), lateCall
	case !p.HasFault() && harmful == script.StepReuse:
		m.call = p.Script + reuseSuffix
	case !p.HasFault():
		m.call = strings.TrimPrefix(p.Script, "try-")
	case p.HasSecond():
		m.call, m.trigger = secondCall, disturbanceOf(p.Second.Fault, p.Second.Reaction)
	case harmful == script.StepRetry || harmful == script.StepReuse:
		m.call, m.trigger = harmful, anyFault
	case p.Then != "":
		m.call, m.trigger = p.Then, afterFault
	}
	return m
}

// harmfulStep returns the step that ended a valid lease, if s says that one has ended. Every probe goes on with a
// retry, a late release and a new lease, which shrinking cannot drop. If one of those does harm, any fault leads to it.
func harmfulStep(r *executor.Result, s verdict.Symptom) string {
	step := stepAt(r, s.At)
	released := func(e history.Event) bool {
		return e.Op == history.OpRelease && step.From <= e.Time() && e.Time() <= s.At
	}
	switch {
	case s.Kind != verdict.TwoHolders && s.Kind != verdict.LeaseLost:
		return ""
	case followsLateRelease(r.History, s.At):
		return script.StepLateRelease
	case step.Step != script.StepLateRelease:
	case !slices.ContainsFunc(r.History, released): // the query before that release has shown it
		return ""
	case s.Kind == verdict.TwoHolders && s.Client == script.Victim: // its grant came late
		return script.StepRetry
	}
	return step.Step
}

// stepAt returns the last step that had begun by a true time.
func stepAt(r *executor.Result, at time.Duration) (last executor.StepSpan) {
	for _, step := range r.Outcome.Steps {
		if step.From <= at {
			last = step
		}
	}
	return last
}

// followsLateRelease reports whether, since the holder at a true time was granted the lock, the release
// of an earlier lease has succeeded, though that lease had expired.
func followsLateRelease(h history.Events, at time.Duration) bool {
	var last history.Event // the latest exclusive grant, unless it was released
	expired, late := map[int64]bool{}, false
	for _, e := range h {
		switch {
		case e.Time() >= at:
		case isGrant(e) && e.Mode == history.Exclusive:
			last, late = e, false
		case e.Op == history.OpExpire:
			expired[e.Grant] = true
		case e.Op == history.OpRelease && e.Grant == last.Grant:
			last, late = history.Event{}, false
		case e.Op == history.OpRelease && e.Phase == history.OK && e.Lock == last.Lock:
			late = late || expired[e.Grant]
		}
	}
	return late
}

// applicationMechanism is like lockMechanism, for an application.
func applicationMechanism(p script.Probe, s verdict.Symptom) mechanism {
	if s.Kind == verdict.StaleHolder || s.Kind == verdict.Overwrite {
		return mechanism{call: lockCall, trigger: anyFault, symptom: s.Kind}
	}
	if s.Kind == verdict.Stuck && (p.Profile.Permanent || p.Profile.Takeover == 0) { // every fault shows that
		return mechanism{call: lockCall, trigger: anyFault, symptom: s.Kind}
	}
	m := mechanism{call: cmp.Or(p.Point.Step, p.Script), trigger: disturbanceOf(p.Fault, p.Reaction), symptom: s.Kind}
	switch f := p.Fault; {
	case f.Effect == fault.KillMain:
		m.trigger = orphaned
	case f.Effect == fault.Terminate:
		m.trigger = canceledCall
	case faultinfo.Impact(f) == faulttable.Pauses:
		m.trigger = paused
	case f.Target == fault.Store: // it hits the leader too, and mostly shows what a partition of that does
		m.call = leader.Leader
	}
	return m
}
