package tasks

// This file finds the tasks that are lost.

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// noneIsLost checks that every task that was submitted or begun finishes. A task is judged at the end of
// the next drain. If none follows, it is judged by how long the replicas went on with other tasks.
func noneIsLost(p *timeline.Pass) {
	h := p.Index.Events
	m := p.Profile.Work.Tasks
	timeout := limits.TaskTimeout(&p.Params)
	faultless := !slices.ContainsFunc(h, func(e history.Event) bool { return e.Op == history.OpFault })
	var judged time.Duration // the tasks that were known before this time have been judged
	var began time.Duration  // the start of the latest drain
	var calm time.Duration   // when the last fault or drain ended
	unfinished := func(log *worklog.TaskLog, before time.Duration) []*worklog.Task {
		return slices.DeleteFunc(log.Unfinished(m, before), func(t *worklog.Task) bool {
			return t.Known < judged || t.MayBeSkipped(p.Contract) || !m.Timed && finishedSilently(p, log, t)
		})
	}
	log := new(worklog.TaskLog) // has the events before e
	for _, e := range h {
		if e.Op == history.OpFault || e.Op == history.OpDrain {
			calm = e.Time()
			if e.Phase == history.Invoke {
				calm = p.End
			}
		}
		switch {
		case e.Op != history.OpDrain:
		case e.Phase == history.Invoke:
			began = e.Time()
		default:
			// The load may have submitted tasks faster than the replicas can run them. While the replicas
			// work off such a backlog, an unfinished task may just be waiting for its turn. So start the
			// timeout at the last time that a task of the load began its first attempt.
			wait := index.Span{From: max(began, log.BacklogEnd(m)), To: e.Time()}
			overdue := p.Exceeds(wait.From, wait.To, timeout)
			notRedelivered := p.Exceeds(wait.From, wait.To, limits.RedeliveryTimeout(&p.Params))
			for _, t := range unfinished(log, began) {
				if overdue || notRedelivered && (t.Abandoned() || faultless) || isAbandoned(p, t) {
					reportLoss(p, log, t, wait)
				}
			}
			judged = began
		}
		log.Add(e)
	}
	lastBegun := log.LastBegun(m.Ends)
	for _, t := range unfinished(log, history.Forever) {
		wait := index.Span{From: max(calm, log.QueueEmpty(t.Known)), To: lastBegun}
		if len(t.Runs) > 0 {
			wait.From = max(wait.From, t.Runs[len(t.Runs)-1].From)
		}
		// Without the IDs of the load's tasks, a backlog cannot be told from a loss.
		if (!m.Loaded || m.Submits != "") && p.Running(wait.From, wait.To) > timeout {
			reportLoss(p, log, t, wait)
		}
	}
}

// isAbandoned reports whether the loss of t is final, so that there is no need to wait for the timeout.
// With at-most-once delivery, a task must not begin again if the process that was running it has exited.
func isAbandoned(p *timeline.Pass, t *worklog.Task) bool {
	return p.Contract.Delivery == history.AtMostOnce && t.Abandoned()
}

// reportLoss grades and reports the loss of the task t, for which the checker has waited during the
// given span.
func reportLoss(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, wait index.Span) {
	end := wait.To
	s := verdict.Symptom{Kind: verdict.TaskLost, Note: "the task is lost", Task: t.ID, At: end}
	assumed := ""
	switch claims := log.Claims(t.ID); {
	case p.Exempts(len(t.Runs)+len(claims) == 0 && serverWasDown(p, t.Known), index.ExemptUnknownOutcome):
		// The task may never have been queued, because the server was down when the load submitted
		// it. A load may print a task's ID even if the submission has failed.
		return
	case serverFailed(p, t.Known-limits.TaskMargin(&p.Params), end):
		excuse(&s, reliableServer)
	case p.Contract.Delivery == history.AtMostOnce:
		assumed = assumptions(p, log, t, end)
		if mayBeDropped(p, log, t, end) {
			excuse(&s, exactlyOnce)
		}
	}
	// A history cannot show whether a replica would wait for ever, or has a long read timeout.
	if s.Violates() && !isAbandoned(p, t) && mayAwaitDeadConnection(p, log, t, wait) {
		s.Grade = verdict.GradeWarning
	}
	events := cite(p, t, end)
	var what string
	switch claims := log.Claims(t.ID); {
	case len(t.Runs) > 0:
		s.Client = t.Runs[len(t.Runs)-1].Process.Client
		what = fmt.Sprintf("began task %s, but no replica finished it", t.ID)
	case len(t.Acknowledgments) > 0:
		s.Client = t.Acknowledgments[0].Process.Client
		what = fmt.Sprintf("acknowledged task %s, but no replica began it", t.ID)
	case len(claims) > 0:
		last := claims[len(claims)-1]
		s.Client = last.Process.Client
		events = append(events, last.Event)
		what = fmt.Sprintf("claimed task %s, but no replica began it", t.ID)
	default:
		s.Client = victim(p.Index.Events)
		what = fmt.Sprintf("never began task %s, nor did any other replica", t.ID)
	}
	p.Report(s, events, "%s in %s%s", what, index.Text(end-t.Known), assumed)
}

// finishedSilently reports whether the task t has finished although the history shows no end. An end is
// only a line of output, which can get lost, so an acknowledgment outweighs it. But it must come late
// enough for the work to have been done, or the process has cut the task short. A process that could still
// print has not run a task that it never began, nor finished one during which it was told to stop.
func finishedSilently(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task) bool {
	type key struct{ events int }
	quickest := func() time.Duration {
		return timeline.Remember(p.Facts, key{log.Events()}, func() time.Duration { return quickestTask(log) })
	}
	return slices.ContainsFunc(t.Acknowledgments, func(a worklog.Request) bool {
		began := slices.ContainsFunc(t.Runs, func(r *worklog.TaskRun) bool { return r.Process == a.Process && r.From <= a.At })
		took := earlier(p, a.Process, cmp.Or(log.Took(t, a.Process, a.At), t.Known), limits.WorkSlack)
		stopped := slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
			return f.Effect == fault.Terminate && f.Hits(a.Process.Client) && took <= f.From && f.From <= a.At
		})
		silenced := (began || len(t.Runs) == 0) && isSilenced(p, a.Process, a.At)
		return (began && !stopped || silenced) && a.At-took >= quickest()*3/4
	})
}

// isSilenced reports whether a fault can have destroyed what the process printed before the given time.
// For example, the main process passes on the output of its children, and is killed.
func isSilenced(p *timeline.Pass, process *worklog.Process, at time.Duration) bool {
	orphaned := slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.Effect == fault.KillMain && f.Hits(process.Client) && process.From <= f.From && f.From <= process.To
	})
	return (process.Killed || orphaned) && process.LastReport < at
}

// quickestTask returns the shortest time that a finished attempt took, or 0 if there is none.
func quickestTask(log *worklog.TaskLog) time.Duration {
	var lengths []time.Duration
	for _, t := range log.Tasks {
		for _, r := range t.Runs {
			if r.To != history.Forever {
				lengths = append(lengths, r.To-r.From)
			}
		}
	}
	if len(lengths) == 0 {
		return 0
	}
	return slices.Min(lengths)
}
