// Package tasks has the rules of docs/reference/tasks.md, for replicas that take turns at tasks: each task runs once,
// none is lost, and each replica goes on taking them.
package tasks

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/liveness"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Properties returns the properties that the rules decide, without results.
func Properties() []verdict.Property {
	return []verdict.Property{
		{Name: verdict.RunsOnce, Class: verdict.Safety, Verdict: verdict.NotApplicable},
		{Name: verdict.Progress, Class: verdict.Liveness, Verdict: verdict.NotApplicable},
	}
}

// Rules returns the rules in the order of the specification.
func Rules() []timeline.Rule {
	return []timeline.Rule{
		{Property: verdict.RunsOnce, Check: runsOnce},
		{Property: verdict.Progress, Check: noneIsLost},
		{Property: verdict.Progress, Check: replicaGoesOn},
		{Property: verdict.Progress, Check: liveness.ReplicaSucceeds},
	}
}

// What a program lacks if a symptom is a limitation.
const (
	exactlyOnce    = "exactly-once delivery"
	reliableServer = "a server that keeps its guarantees"
)

// excuse makes s a limitation.
func excuse(s *verdict.Symptom, lacks string) { s.Grade, s.Lacks = verdict.GradeLimitation, lacks }

// runsOnce checks that no task begins more often than it was submitted. With at-least-once delivery, each run that
// was interrupted excuses one more.
func runsOnce(p *timeline.Pass) {
	for _, t := range history.Tasks(p.Index.Events).Tasks {
		p.Tally.Count(index.NotExempt)
		allowed := max(1, t.Submissions)
		for n := allowed; n < len(t.Runs); n++ {
			previous, again := t.Runs[n-1], t.Runs[n]
			s := verdict.Symptom{Kind: verdict.RanTwice, Note: "the task runs twice", Task: t.ID, Client: again.Process.Client, At: again.From}
			whole := slices.DeleteFunc(slices.Clone(t.Runs[:n+1]), func(r *history.TaskRun) bool { return interrupted(p, t, r, s.At) })
			switch {
			case serverFailed(p, t.Known-limits.TaskMargin(&p.Params), s.At):
				excuse(&s, reliableServer)
			case p.Contract.Delivery == history.AtLeastOnce && len(whole) <= allowed:
				excuse(&s, exactlyOnce)
			}
			p.Report(s, cite(p, t, s.At), "began task %s, which c%d had begun %s earlier", t.ID, previous.Process.Client, index.Text(again.From-previous.From))
		}
	}
}

// noneIsLost checks that the tasks from before the drain have finished by its end, if that has left them the time.
func noneIsLost(p *timeline.Pass) {
	h, m := p.Index.Events, p.Profile.Work.Tasks
	began := slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpDrain })
	ended := p.LastEvent(0, p.End, history.OpDrain)
	if began == ended {
		return
	}
	log, end := history.Tasks(h[:ended]), h[ended].Time()
	idleSince := max(h[began].Time(), log.BacklogEnd(m))
	overdue, atMostOnce := p.Exceeds(idleSince, end, limits.TaskTimeout(&p.Params)), p.Contract.Delivery == history.AtMostOnce
	for _, t := range log.Unfinished(m, h[began].Time()) {
		s := verdict.Symptom{Kind: verdict.TaskLost, Note: "the task is lost", Task: t.ID, Client: victim(h), At: end}
		format := "never began task %s, nor did any other replica in %s"
		if len(t.Runs) > 0 {
			s.Client = t.Runs[len(t.Runs)-1].Process.Client
			format = "began task %s, but no replica finished it in %s"
		}
		switch final := atMostOnce && t.Abandoned(); {
		case !overdue && !final:
			continue
		case p.Exempts(len(t.Runs) == 0 && serverWasDown(p, t.Known), index.ExemptUnknownOutcome): // the load may ignore errors
			continue
		case serverFailed(p, t.Known-limits.TaskMargin(&p.Params), end):
			excuse(&s, reliableServer)
		case atMostOnce && mayBeDropped(p, t, end):
			excuse(&s, exactlyOnce)
		}
		p.Report(s, cite(p, t, end), format, t.ID, index.Text(end-t.Known))
	}
}

// replicaGoesOn checks that the history does not end with a long time in which no task began. Before that, the script has
// killed the replicas that take tasks, so that they cannot hide one that does not.
func replicaGoesOn(p *timeline.Pass) {
	h := p.Index.Events
	var since, submitted time.Duration
	for _, e := range h {
		begins := e.Op == history.OpTask && e.Phase == history.Invoke
		switch {
		case begins, e.Op == history.OpFault, e.Op == history.OpDrain:
			since = e.Time()
		case e.Op == history.OpSubmit:
			submitted = e.Time()
		}
	}
	nothingToDo := p.Profile.Work.Tasks.Submits != "" && submitted < since
	if since == 0 || p.Exempts(nothingToDo, index.ExemptCutShort) || !p.Exceeds(since, p.End, limits.TaskTimeout(&p.Params)) {
		return
	}
	idle := index.Text(p.End - since)
	var survivors, kills []int
	for client := range p.Clients {
		switch last := p.LastEvent(client, p.End, history.OpStart, history.OpExit); {
		case last < 0:
		case h[last].Op == history.OpExit && h[last].Phase == history.Info:
			kills = append(kills, last)
		default:
			survivors = append(survivors, client)
		}
	}
	for _, client := range survivors {
		s := verdict.Symptom{Kind: verdict.TakesNoTasks, Note: "takes no task for " + idle, Client: client, At: p.End}
		if serverFailed(p, 0, p.End) { // it may have lost a schedule
			excuse(&s, reliableServer)
		}
		p.Report(s, append([]int{p.LastEvent(client, p.End, history.OpTask)}, kills...),
			"took no task for %s, although no fault was active and no other replica took any", idle)
	}
}

// victim returns the client of the first fault, or 0.
func victim(h history.Events) int {
	if i := slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpFault }); i >= 0 {
		return h[i].Client
	}
	return 0
}

// cite returns the events of a task up to a time, and the last exit of each replica since its first.
func cite(p *timeline.Pass, t *history.Task, until time.Duration) []int {
	events := slices.DeleteFunc(slices.Clone(t.Events), func(i int) bool { return p.Index.Events[i].Time() > until })
	for client := range p.Clients {
		if exit := p.LastEvent(client, until, history.OpExit); exit >= 0 && p.Index.Events[exit].Time() > t.Known-limits.WorkSlack {
			events = append(events, exit)
		}
	}
	return events
}
