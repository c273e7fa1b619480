package tasks

// This file names the failures of an application with tasks, and has the titles of its findings.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// taskCall is the value of workload.Mechanism.Call in all mechanisms of this workload. That field
// says what is blamed for a failure. Other workloads can blame the step in which the fault began.
// Here that step says little about the cause. For example, a partition that begins between tasks may
// do its harm during a later claim.
const taskCall = "task"

// crashedTrigger is the kind of fault that a mechanism blames if a replica was killed. By default,
// a crash and a lost message are both called workload.InterruptedCall. This workload keeps them
// apart, because they harm a task in different ways and so are separate problems.
const crashedTrigger workload.Trigger = "crashed"

// The triggers of the faults that hit a task.
const (
	slowTrigger   workload.Trigger = "slow"
	failedTrigger workload.Trigger = "failed"
)

// taskFault returns the fault that is blamed for a symptom of the probe p. That is normally the
// probe's fault.
//
// In a probe with the reaction replica.Terminated, the fault only delays a reply, so that the script
// can send SIGTERM while the victim waits for that reply. The signal is then blamed, and not the
// delay. A slow task is a cause of its own.
func taskFault(p *script.Probe) fault.Fault {
	if p.Reaction == replica.Terminated && p.Fault.Effect != fault.SlowTask {
		return fault.Fault{Effect: fault.Terminate}
	}
	return p.Fault
}

// Name returns the mechanism of the symptom s of the run r. The mechanism says which kind of fault is
// to blame, but not in which step that fault began; see taskCall.
func (Workload) Name(r *executor.Result, s verdict.Symptom) workload.Mechanism {
	f := taskFault(r.Scenario.Probe)
	triggers := map[fault.Effect]workload.Trigger{
		fault.Crash:     crashedTrigger,
		fault.KillMain:  crashedTrigger,
		fault.Terminate: workload.CanceledCall,
		fault.SlowTask:  slowTrigger,
		fault.TaskError: failedTrigger,
	}
	m := workload.Mechanism{Call: taskCall, Trigger: cmp.Or(triggers[f.Effect], workload.TriggerOf(f, script.Stays)), Symptom: s.Kind}
	// If even a crash leaves a job stuck, or a declaration would allow the symptom, no particular fault is to blame.
	profile := r.Scenario.Probe.Profile
	alwaysStuck := s.Kind == verdict.Stuck && (profile.Permanent || profile.Takeover == 0 && f.Effect != "")
	m.Declare = s.Declare
	if alwaysStuck || m.Undeclared() {
		m.Trigger = workload.AnyFault
	}
	if s.Lacks != "" && s.Overrun == 0 && m.Trigger != workload.ServerBroken {
		// s.Lacks is set if the application has no means to prevent the symptom. Here the server has kept
		// its guarantees, so the symptom is one that the user's --delivery allows. For example,
		// at-least-once allows an interrupted task to run twice. That is so for any fault, so blame no
		// particular one.
		m.Trigger = workload.AnyFault
	}
	return m
}

// The requests at which a failure can arise, besides those of the steps Claim, Ack and Requeue; see
// workload.Origin.
const (
	// atShutdown stands for what a replica does when it is asked to end, or has lost its main process.
	atShutdown = "shutdown"
	// atOverrun stands for the renewals that a slow task needs, and atFailure for what a replica does
	// when a task has failed or has reached its time limit.
	atOverrun = "overrun"
	atFailure = "failure"
)

// Trace returns the origin of a symptom.
func (w Workload) Trace(r *executor.Result, s verdict.Symptom) workload.Origin {
	p := *r.Scenario.Probe
	if p.Profile.Work.Tasks.Finite() {
		o := workload.Origin{Request: cmp.Or(p.Point.Step, Starting), Parts: []string{replica.InTurn}}
		if w.Name(r, s).Trigger == workload.AnyFault {
			o.Request = workload.LockCall
		}
		return o
	}
	o := workload.Origin{Request: blamedRequest(r, s), Parts: workload.WithoutAdditions(p)}
	if o.Request == atShutdown {
		// If a plain crash does the same harm, the manner in which the replica ends plays no part.
		o.Parts = append(o.Parts,
			workload.ProbeName(p.Point, fault.Crash, script.Stays), workload.ProbeName(p.Point, fault.Crash, p.Reaction))
	}
	if p.Fault.Effect == fault.SlowTask && p.Reaction == replica.Terminated {
		o.Parts = append(o.Parts,
			workload.ProbeName(p.Point, fault.Terminate, script.Stays), workload.ProbeName(p.Point, fault.SlowTask, script.Declared))
	}
	for _, f := range workload.OtherFaults(r, s) {
		switch f.Effect {
		case fault.DelayRequest:
			o.Parts = append(o.Parts, workload.ProbeName(p.Point, f.Effect, script.Brief))
		case fault.Terminate:
			o.Parts = append(o.Parts, workload.ProbeName(p.Point, p.Fault.Effect, script.Brief))
		case fault.Crash:
			o.Parts = append(o.Parts, workload.ProbeName(script.Point{Step: Work}, f.Effect, script.Stays))
		default:
			o.Parts = append(o.Parts, workload.ProbeName(p.Point, f.Effect, script.Stays))
		}
	}
	return o
}

// blamedRequest returns the request at which the symptom s of r has most likely arisen.
func blamedRequest(r *executor.Result, s verdict.Symptom) string {
	f := taskFault(r.Scenario.Probe)
	step := stepOf(r, s)
	unbegun := harmsUnbegunTask(r.History, s)
	switch {
	case f.Effect == "":
		return Claim
	case f.Impact() == fault.Skews:
		return workload.ClockReading
	case f.Effect == fault.Terminate, f.Effect == fault.KillMain, r.Scenario.Probe.Reaction == replica.Terminated:
		return atShutdown
	case s.Overrun > 0:
		return atOverrun
	case f.Impact() == fault.HitsTask && step == Work:
		return atFailure
	case f.Effect == fault.Crash && s.Kind != verdict.TaskLost:
		return Requeue // the dead replica does nothing, so the harm comes from the recovery
	case step == Claim && hitsBothSteps(r.Scenario.Probe) && !unbegun:
		return Ack
	case step == Claim, step == Ack, step == Requeue:
		return step
	case f.Effect == fault.Crash:
		return Claim // that is the last request for the lost task
	}
	// The fault hits all requests for a while. Those of a task are its claim until it has begun, and its
	// acknowledgment from then on. A replica that is out of reach may also pass for dead, and its task be requeued.
	switch {
	case unbegun || s.Task == "" && step == Idle:
		return Claim
	case s.Kind == verdict.RanTwice:
		return Requeue
	}
	return Ack
}

// stepOf returns the step in which the fault of r did the harm s. That is the step at which it was aimed,
// unless the run shows that the measurement has mistaken a claim for an acknowledgment.
func stepOf(r *executor.Result, s verdict.Symptom) string {
	if hitsBothSteps(r.Scenario.Probe) && harmsUnbegunTask(r.History, s) {
		return Claim
	}
	return r.Scenario.Probe.Point.Step
}

// hitsBothSteps reports whether p is aimed at a kind of request that was measured as a part of both the claim
// and the acknowledgment. A replica asks for a task right after it has acknowledged the last one, so the
// measurement may take either request for a part of the other step.
func hitsBothSteps(p *script.Probe) bool {
	m := p.Profile.Work.Tasks
	other := map[string]string{Claim: Ack, Ack: Claim}[p.Point.Step]
	kinds, i := Requests(m, p.Point.Step), p.Point.Index-1
	return 0 <= i && i < len(kinds) && slices.Contains(Requests(m, other), kinds[i])
}

// harmsUnbegunTask reports whether s concerns a task that no replica had begun when the first fault fired.
// Nobody was acknowledging such a task.
func harmsUnbegunTask(h history.Events, s verdict.Symptom) bool {
	end := slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpFault })
	return s.Task != "" && !slices.ContainsFunc(worklog.Tasks(h[:max(0, end)]).Tasks, func(t *worklog.Task) bool {
		return t.ID == s.Task && len(t.Runs) > 0
	})
}

// taskMoments maps each step to the words for it in the title of a finding.
var taskMoments = map[string]string{
	Idle:    " between tasks",
	Claim:   " in the claim",
	Work:    " during a task",
	Ack:     " in the acknowledgment",
	Requeue: " while a dead replica's task is requeued",

	Starting:  " at the start",
	Finishing: " after the work has begun",
	Takeover:  " in a takeover",
	Waiting:   " to a waiting replica",
}

// Title returns the title of a finding, which is represented by the symptom s of the run r.
func (Workload) Title(r *executor.Result, s verdict.Symptom) string {
	f := taskFault(r.Scenario.Probe)
	step := stepOf(r, s)
	race := step == Requeue && r.Scenario.Probe.Reaction == script.Brief
	if race && s.Lacks != "" {
		// The repetition that the delivery allows is due to the crash with which the probe begins.
		f = fault.Fault{Effect: fault.Crash}
		step = Work
	}
	words := s.Kind.Describe()
	if m := r.Scenario.Probe.Profile.Work.Tasks; m.Finite() && s.Kind == verdict.RanTwice {
		what := map[bool]string{true: "job", false: "task"}[m.Total == 1]
		words = verdict.Description{Title: "A finished " + what + " runs again", Effect: "makes a finished " + what + " run again"}
		if s.Size > 0 {
			words = verdict.Description{Title: "Two replicas do the same " + what, Effect: "lets two replicas do the same " + what}
		}
	}
	title := words.Title + ", without any fault"
	if cause := f.Effect.Noun(); cause != "" {
		switch {
		case f.Effect == fault.SlowTask && r.Scenario.Probe.Reaction == replica.Terminated:
			cause = "SIGTERM during " + cause
		case isSlowRace(r.Scenario.Probe) && s.Overrun == 0:
			cause += " that ends while it is requeued"
		case f.Impact() != fault.Skews && f.Impact() != fault.HitsTask:
			cause += taskMoments[step]
		}
		if StaysDown(*r.Scenario.Probe) {
			cause += ", with no restart,"
		}
		if r.Scenario.Probe.Reaction == backlog {
			cause += ", with a backlog,"
		}
		title = strings.ToUpper(cause[:1]) + cause[1:] + " " + words.Effect
	}
	if s.Lacks == "" && f.Effect == fault.HalfOpen && s.Grade == verdict.GradeWarning {
		return "A replica is slow to recover from a half-open connection, or never does"
	}
	return title
}
