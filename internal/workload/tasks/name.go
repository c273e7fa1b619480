package tasks

// This file names the failures of an application with tasks, and has the titles of its findings.

import (
	"cmp"
	"strings"

	"github.com/lockproof/lockproof/fault"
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

// taskFault returns the fault that is blamed for a symptom of the probe p. That is normally the
// probe's fault.
//
// In a probe with the reaction replica.Terminated, the fault only delays a reply, so that the script
// can send SIGTERM while the victim waits for that reply. The signal is then blamed, and not the
// delay.
func taskFault(p *script.Probe) fault.Fault {
	if p.Reaction == replica.Terminated {
		return fault.Fault{Effect: fault.Terminate}
	}
	return p.Fault
}

// Name returns the mechanism of the symptom s of the run r. The mechanism says which kind of fault is
// to blame, but not in which step that fault began; see taskCall.
func (Workload) Name(r *executor.Result, s verdict.Symptom) workload.Mechanism {
	f := taskFault(r.Scenario.Probe)
	kills := map[fault.Effect]workload.Trigger{
		fault.Crash:     crashedTrigger,
		fault.KillMain:  crashedTrigger,
		fault.Terminate: workload.CanceledCall,
	}
	m := workload.Mechanism{Call: taskCall, Trigger: cmp.Or(kills[f.Effect], workload.TriggerOf(f, script.Stays)), Symptom: s.Kind}
	if s.Lacks != "" && m.Trigger != workload.ServerBroken {
		// s.Lacks is set if the application has no means to prevent the symptom. Here the server has kept
		// its guarantees, so the symptom is one that the user's --delivery allows. For example,
		// at-least-once allows an interrupted task to run twice. That is so for any fault, so blame no
		// particular one.
		m.Trigger = workload.AnyFault
	}
	return m
}

// Grouping returns the rules by which failures are grouped into findings. Suppose that two probes
// show the same symptom. The failure of the more complex probe is listed under the finding of the
// simpler one if both failures have the same mechanism. It is also listed there if the simpler
// probe's failure needed no fault at all.
func (Workload) Grouping() workload.Grouping {
	return workload.Grouping{
		IDPerProbe:       true,
		SameCause:        func(m, simpler workload.Mechanism) bool { return simpler.Trigger == workload.NoFault || simpler == m },
		ByMechanismAlone: true,
	}
}

// taskMoments maps each step to the words for it in the title of a finding.
var taskMoments = map[string]string{
	Idle:    " between tasks",
	Claim:   " in the claim",
	Work:    " during a task",
	Ack:     " in the acknowledgment",
	Requeue: " while a dead replica's task is requeued",
}

// Title returns the title of a finding, which is represented by the symptom s of the run r.
func (Workload) Title(r *executor.Result, s verdict.Symptom) string {
	f := taskFault(r.Scenario.Probe)
	step := r.Scenario.Probe.Point.Step
	race := step == Requeue && r.Scenario.Probe.Reaction == script.Brief
	if race && s.Lacks != "" {
		// The repetition that the delivery allows is due to the crash with which the probe begins.
		f = fault.Fault{Effect: fault.Crash}
		step = Work
	}
	words := s.Kind.Describe()
	title := words.Title + ", without any fault"
	if cause := f.Effect.Noun(); cause != "" {
		if f.Impact() != fault.Skews {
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
