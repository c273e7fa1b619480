// Package tasks checks the history of a task queue: each task runs once, no task is lost, and every
// replica goes on taking tasks. These are the rules of docs/reference/tasks.md. For such a history,
// they take the place of the rules for a lock.
//
// Begin with [Rules]. Each check is a function that takes a [timeline.Pass], called p in these
// comments. The check reads the history from p, and reports what it finds to p. possession.go
// works out when a process had a task, interruption.go decides which faults excuse a failure, and
// slow.go what a slow task explains. loss.go finds the tasks that are lost, and overlap.go the runs of an
// exclusive job that overlap. job.go has the rules for a job, whose tasks come to an end.
//
// The comments use these terms:
//
//   - A replica is one instance of the application that takes the tasks. It is a client in the
//     history, and gets a new process whenever it is restarted.
//   - The load is a separate command that submits the tasks. It is optional, because replicas may
//     also schedule tasks by themselves.
//   - An attempt ([worklog.TaskRun]) is the time in which one process runs a task. The process
//     claims the task from the server before the attempt, and acknowledges the task afterwards.
//   - The drain is a time in which the load is paused, so that all tasks can finish. It follows the
//     fault that a probe injects. Another one ends the probe.
//   - A queue declares its delivery. With at-least-once delivery it may repeat a task that a fault
//     interrupts, and with at-most-once delivery it may drop that task.
package tasks

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/liveness"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Rules returns the properties that make up the verdict on a history of tasks with the parameters p, and
// the rules that check them, in the order of docs/reference/tasks.md.
func Rules(p *history.Params) ([]verdict.Property, []timeline.Rule) {
	properties := []verdict.Property{
		{Name: verdict.RunsOnce, Class: verdict.Safety, Basis: verdict.Rule},
		{Name: verdict.Progress, Class: verdict.Liveness, Basis: verdict.Rule},
	}
	rules := []timeline.Rule{
		{Property: verdict.RunsOnce, Check: runsOnce},
		{Property: verdict.Progress, Check: noneIsLost},
		{Property: verdict.Progress, Check: replicaGoesOn},
	}
	if p.Profile.Work.Tasks.Finite() {
		rules = []timeline.Rule{{Property: verdict.RunsOnce, Check: doneOnce}, {Property: verdict.Progress, Check: jobEnds}}
	}
	rules = append(rules, timeline.Rule{Property: verdict.Progress, Check: liveness.ReplicaSucceeds})
	if p.Contract.Exclusive {
		properties = slices.Insert(properties, 0, verdict.Property{Name: verdict.MutualExclusion, Class: verdict.Safety, Basis: verdict.Rule})
		rules = append(rules, timeline.Rule{Property: verdict.MutualExclusion, Check: noneOverlaps})
	}
	return properties, rules
}

// The values of Symptom.Lacks. Each names what a queue would need to avoid a limitation.
const (
	exactlyOnce    = "exactly-once delivery"
	reliableServer = "a server that keeps its guarantees"
	longerLease    = "a lease that lasts as long as the task"
	fencing        = "a way to stop a run that has lost its lease"
)

// excuse grades s as a limitation. The argument lacks names what the queue would need to avoid the
// limitation.
func excuse(s *verdict.Symptom, lacks string) {
	s.Grade = verdict.GradeLimitation
	s.Lacks = lacks
}

// runsOnce checks that no task begins more often than it was submitted. Each attempt that fails may be
// retried. Any further attempt is a violation, except in three cases, in which it is only a limitation:
//
//   - A slow task has held up an earlier attempt for longer than the user has declared; see overrun.
//   - The delivery is at-least-once, and an earlier attempt was interrupted, for example by a crash.
//     Each interruption allows one more attempt; see explainedRepeats.
//   - The server has broken its own guarantees, for example by losing a write.
//
// The length of the queue's lease is unknown, except that it is at most p.Period, and at most the time
// that a task was measured to wait after a crash. So a stall certainly explains an attempt only if
// everything stopped for the shorter of those times while the process had the task. After a lesser
// stall the queue may be correct or not, and the symptom is marked as suspect.
func runsOnce(p *timeline.Pass) {
	longestLease := min(p.Period, cmp.Or(p.Profile.Takeover.D(), p.Period))
	stopped := withLongStops(p, longestLease)
	log := worklog.Tasks(p.Index.Events)
	for _, t := range log.Tasks {
		p.Tally.Count(index.NotExempt)
		allowed := max(1, t.Submissions) // a task without a recorded submission may run once
		// These count the repetitions so far that a failure, a slow task and an interruption explain.
		var retried, overran, excused int
		for n := allowed; n < len(t.Runs); n++ {
			runs := t.Runs[:n+1]
			if failures(p, log, runs) > retried {
				retried++
				continue
			}
			previous, again := t.Runs[n-1], t.Runs[n]
			s := verdict.Symptom{
				Kind: verdict.RanTwice, Note: "the task runs twice",
				Task: t.ID, Client: again.Process.Client, At: again.From,
			}
			remark := ""
			switch slow := overrunsOf(p, log, t, runs); {
			case serverFailed(p, t.Known-limits.TaskMargin(&p.Params), s.At):
				excuse(&s, reliableServer)
			case len(slow) > overran:
				remark = slow[overran].explain(p, &s)
				overran++
			case p.Contract.Delivery == history.AtLeastOnce:
				remark = assumptions(p, log, t, s.At)
				switch {
				case explainedRepeats(p, stopped, log, t, runs) > excused:
					excused++
					excuse(&s, exactlyOnce)
				case explainedRepeats(p, p, log, t, runs) > excused:
					excused++
					s.Undecided = true
					s.Suspect = true
				}
			}
			p.Report(s, cite(p, t, s.At), "began task %s, which c%d had begun %s earlier%s%s",
				t.ID, previous.Process.Client, index.Text(again.From-previous.From), outcome(p, log, t, previous, s.At), remark)
		}
	}
}

// failures returns how many of the attempts had failed when the last one began.
func failures(p *timeline.Pass, log *worklog.TaskLog, runs []*worklog.TaskRun) (n int) {
	last := len(runs) - 1
	for _, r := range runs[:last] {
		if log.Failed(r) && !runsPast(p, r, runs[last].From) {
			n++
		}
	}
	return n
}

// runsPast reports whether the attempt r went on after the given time. Its end may be recorded a little late.
func runsPast(p *timeline.Pass, r *worklog.TaskRun, at time.Duration) bool {
	end := min(r.End(), p.End)
	return at < end && p.Running(at, end) > limits.WorkSlack
}

// outcome returns a clause that says what had become of the attempt r at the task t by the given time, or
// "" if the history does not tell.
func outcome(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, r *worklog.TaskRun, at time.Duration) string {
	has := possessionOf(p, log, t, r, at)
	failsToAcknowledge := func(i int) bool {
		e := &p.Index.Events[i]
		return e.NotApplied && e.Client == r.Process.Client && r.From <= e.Time() && e.Time() <= at
	}
	switch process := r.Process; {
	case has.acknowledged:
		return ", and had acknowledged"
	case process.Failed && !process.Killed && process.To <= has.To:
		return ", before it exited with an error"
	case stoppedAcknowledging(p, has):
		return fmt.Sprintf("; c%d acknowledged none of its last %d tasks", process.Client, len(process.Unacknowledged))
	case slices.ContainsFunc(t.Events, failsToAcknowledge):
		return ", and had failed to acknowledge"
	}
	return ""
}

// replicaGoesOn checks that no replica has stopped taking tasks. A replica that takes no tasks need
// not be stuck, because other replicas may always be quicker. To find out, a probe ends by killing
// the replicas that do take tasks. If no task then begins for a long time, the survivors are stuck.
// If the history shows the ends of tasks, a task that begins and never finishes does not count.
func replicaGoesOn(p *timeline.Pass) {
	h := p.Index.Events
	var since time.Duration     // the last time that a task that counts began, or a fault or the drain began or ended
	var submitted time.Duration // the time of the last submission
	for _, e := range h {
		switch e.Op {
		case history.OpFault, history.OpDrain:
			since = e.Time()
		case history.OpSubmit:
			submitted = e.Time()
		}
	}
	log := worklog.Tasks(h)
	since = max(since, log.LastBegun(p.Profile.Work.Tasks.Ends))
	// No task that counts has begun after the time in the variable "since". That is fine if there was
	// nothing to do, because the last submission came before that time. This exemption needs a load
	// that prints the IDs of its tasks (Submits is set). Without such a load, the history records no
	// submissions.
	nothingToDo := p.Profile.Work.Tasks.Submits != "" && submitted < since
	if since == 0 || p.Exempts(nothingToDo, index.ExemptCutShort) || !p.Exceeds(since, p.End, limits.TaskTimeout(&p.Params)) {
		return
	}

	// Report each replica that was not killed, and cite the events at which the other replicas were
	// killed.
	idle := index.Text(p.End - since)
	present := "takes"
	past := "took"
	if log.LastBegun(false) > since {
		present = "finishes"
		past = "finished"
	}
	var survivors []int // clients
	var kills []int     // indexes of events
	for client := range p.Clients {
		switch last := p.LastEvent(client, p.End, history.OpStart, history.OpExit); {
		case last < 0: // the replica was never started
		case h[last].Op == history.OpExit && h[last].Phase == history.Info: // Info marks a kill
			kills = append(kills, last)
		default:
			survivors = append(survivors, client)
		}
	}
	for _, client := range survivors {
		s := verdict.Symptom{Kind: verdict.TakesNoTasks, Note: present + " no task for " + idle, Client: client, At: p.End}
		switch {
		case serverFailed(p, 0, p.End):
			// Replicas may create their tasks from a schedule that they keep in the server. If the server
			// has lost a write, it may have lost that schedule, so that no task is created any more.
			excuse(&s, reliableServer)
		case p.HalfOpenDuring(index.Span{From: since, To: p.End}):
			s.Grade = verdict.GradeWarning
		}
		p.Report(s, append([]int{p.LastEvent(client, p.End, history.OpTask)}, kills...),
			"%s no task for %s, although no fault was active and no other replica %[1]s any", past, idle)
	}
}

// victim returns the replica that the first fault hit. A lost task that no replica began is
// reported under that replica. victim returns 0 if there was no fault. It also returns 0 if the
// fault hit the server, because such a fault is recorded under client 0.
func victim(h history.Events) int {
	if i := slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpFault }); i >= 0 {
		return h[i].Client
	}
	return 0
}

// cite returns the indexes of the events that a report about the task t should show, up to the
// given time. They are the task's own events, and the last exit of each replica that has exited
// since the task became known.
func cite(p *timeline.Pass, t *worklog.Task, until time.Duration) []int {
	events := slices.DeleteFunc(slices.Clone(t.Events), func(i int) bool { return p.Index.Events[i].Time() > until })
	for client := range p.Clients {
		exit := p.LastEvent(client, until, history.OpExit)
		if exit >= 0 && p.Index.Events[exit].Time() > t.Known-limits.WorkSlack {
			events = append(events, exit)
		}
	}
	return events
}
