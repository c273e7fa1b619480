package explore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/faultinfo"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/symptomtext"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/tasks"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// crashWorker returns a run in which a replica crashes during a task, and adds to m how long that task had to wait.
func crashWorker(ctx context.Context, play PlayFunc, s scenario.Scenario, m *history.Profile) (*executor.Result, error) {
	s.Probe = &script.Probe{Script: replica.InTurn, Point: script.Point{Step: tasks.Work}, Fault: fault.Fault{Effect: fault.Crash}, Profile: *m}
	crash, err := playCrash(ctx, play, s, func(r *executor.Result) bool { return r.Outcome.Status != executor.ProbeNotReached })
	if err != nil {
		return nil, err
	}
	_, wait := tasks.Redelivery(crash)
	m.Takeover, m.Permanent = cmp.Or(history.Duration(wait), s.TTL), wait == 0
	m.Lease = m.Takeover
	return crash, nil
}

// planTasks is like planLeader, for an application with tasks.
func (e *engine) planTasks(calm *executor.Result) {
	m := e.Profile.Work.Tasks
	e.addSupported(calm, tasks.Probes(tasks.Params(calm.Scenario)))
	for _, step := range []string{tasks.Claim, tasks.Ack} {
		call := Call{Step: step}
		for _, kind := range tasks.Requests(m, step) {
			op, _, _ := strings.Cut(kind, ":")
			call.Ops = append(call.Ops, op)
		}
		if call.Ops == nil {
			e.noteNotTested("faults in the "+step, "no request was seen to belong to it")
		}
		e.Calls = append(e.Calls, call)
	}
	if declared := e.subject.Application.TTL; declared > 0 && e.Profile.Takeover.D() > timing.OverdueExpiry(declared.D()) {
		e.note("an interrupted task waited for more than twice the --ttl, so the time limits count from that")
	}
	if tasks.TooShort(m) {
		e.noteNotTested("faults during a task", "the tasks are over too soon; let each take 0.3s")
	}
	if !e.Profile.Permanent && m.Ends && m.Length < e.Profile.Takeover {
		e.noteNotTested("a task that outlasts its lease", "if yours can, do a second run with such a task")
	}
}

// noteUnseenTasks says what cannot be checked because the ends or the submissions of tasks are not seen.
func (e *engine) noteUnseenTasks() {
	m := e.Profile.Work.Tasks
	if !m.Ends {
		e.noteNotTested("whether a task that has begun finishes, and whether one that a fault repeats had finished", "give --done")
	}
	if m.Submits == "" {
		e.noteNotTested("whether every task begins", "that needs a --load that prints the ID of each task on a line; an ID must contain a digit")
	}
	if m.Ignored != "" {
		e.noteNotTested(fmt.Sprintf("any task that --load names in a line such as %.80q", m.Ignored), "only lines that match "+m.Submits+" count")
	}
}

// taskCall is the call of each mechanism of an application with tasks. The step of a fault says little about a bug,
// since a fault may last through all of them.
const taskCall = "task"

// taskFault returns the fault of r that came before a symptom, or the zero Fault.
func taskFault(r *executor.Result, s verdict.Symptom) fault.Fault {
	switch p := r.Scenario.Probe; {
	case !slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Op == history.OpFault && e.Time() <= s.At }):
		return fault.Fault{}
	case p.Reaction == replica.Terminated:
		return fault.Fault{Effect: fault.Terminate}
	default:
		return p.Fault
	}
}

// taskMechanism is like lockMechanism, for an application with tasks.
func taskMechanism(r *executor.Result, s verdict.Symptom) mechanism {
	f := taskFault(r, s)
	kills := map[fault.Effect]disturbance{fault.Crash: crashed, fault.KillMain: crashed, fault.Terminate: canceledCall}
	m := mechanism{call: taskCall, trigger: cmp.Or(kills[f.Effect], disturbanceOf(f, script.Stays)), symptom: s.Kind}
	if s.Lacks != "" && m.trigger != serverBroken {
		m.trigger = anyFault
	}
	return m
}

// taskMoments has the words for each step at a replica.
var taskMoments = map[string]string{
	tasks.Idle: " between tasks", tasks.Claim: " in the claim", tasks.Work: " during a task", tasks.Ack: " in the acknowledgment",
}

// describeTask returns the title of a finding about tasks, and what to do about it.
func describeTask(r *executor.Result, s verdict.Symptom) (title, advice string) {
	f, words := taskFault(r, s), symptomtext.Describe(s.Kind)
	title = words.Title + ", without any fault"
	if cause := faultinfo.Noun(f); cause != "" {
		if faultinfo.Impact(f) != faulttable.Skews {
			cause += taskMoments[r.Scenario.Probe.Point.Step]
		}
		if tasks.StaysDown(*r.Scenario.Probe) {
			cause += ", with no restart,"
		}
		title = strings.ToUpper(cause[:1]) + cause[1:] + " " + words.Effect
	}
	switch delivery := r.Params.Contract.Delivery; {
	case s.Lacks != "" && faultinfo.Impact(f) == faulttable.BreaksContract:
		return title, "The server has lost a write, or ended a lease early. No queue on it can prevent this."
	case s.Lacks != "":
		return title, fmt.Sprintf("Delivery is %s, which allows this. Your tasks must be able to cope with it.", delivery)
	case s.Kind == verdict.ReplicaFails:
		return title, "Its output says why. If the replicas race to create a schema, create it with --setup."
	case faultinfo.Impact(f) == faulttable.Skews:
		return title, "Time leases by the server's clock, and keep the claim of a periodic job for longer than clocks can differ."
	case s.Kind == verdict.TaskLost && f.Effect != "" && delivery == history.AtLeastOnce:
		return title, words.Advice + " If that only takes longer, give its time with --ttl. If tasks may be lost, use --delivery at-most-once."
	case s.Kind == verdict.TaskLost:
		return title, "Check that the task does not fail, and that --load prints an ID only after it has submitted that task, and nothing else that looks like one."
	}
	return title, words.Advice
}
