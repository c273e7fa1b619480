package tasks

// This file looks for signs that the IDs in the history are not those of the application's tasks, because
// of a mistake in --task, --done or --load, or because lines of output have run together. The checker
// would take such IDs for tasks that are lost or run twice.

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// explainTasks looks in the tasks so far for signs of a mistake in --task, --done or --load. It
// returns a message for the user, or "" if it finds no mistake. A fault can cause the same signs.
func (g *group) explainTasks() string {
	requests := g.Driver().Log(0)
	g.Lock()
	defer g.Unlock()
	for _, t := range g.tasks.log.Tasks {
		switch {
		case t.Submissions > 1:
			return "--load has printed the ID " + t.ID + " twice; " +
				"it is started again whenever it exits, and must give each task a new ID"
		case t.Done && len(t.Runs) == 0:
			return g.tasks.unmatchedEnd(t)
		}
	}
	return g.tasks.explainRepeats(requests)
}

// explainRepeats returns a message for the user if most tasks only seem to repeat, and otherwise "".
// Tasks that really repeat are left to the checker.
func (k *taskTracker) explainRepeats(requests []wire.Request) string {
	var begun []*worklog.Task    // the tasks that have begun
	var repeated []*worklog.Task // those that the same replica has begun more than once
	var doubled []*worklog.Task  // those of them for which one task run has matched twice
	for _, t := range k.log.Tasks {
		if len(t.Runs) == 0 {
			continue
		}
		begun = append(begun, t)
		i := 1 + slices.IndexFunc(t.Runs[1:], func(r *worklog.TaskRun) bool { return r.Process.Client == t.Runs[0].Process.Client })
		if i > 0 {
			repeated = append(repeated, t)
		}
		if i > 0 && !k.beginsAnew(t, i, requests) {
			doubled = append(doubled, t)
		}
	}
	if len(doubled) > len(begun)*2/3 {
		return "one replica seems to begin nearly every task more than once, such as " + doubled[0].ID +
			"; let --task match only once for each task, or let each make only one call"
	}
	// If no new ID has come for half of the time, and the load vouches for none, the IDs are not unique.
	if len(repeated) > len(begun)*2/3 && repeated[0].Submissions == 0 {
		if first, newest := begun[0].Known, begun[len(begun)-1].Known; newest-first < k.log.LastBegun(false)-newest {
			return "the same few IDs begin again and again, such as " + repeated[0].ID +
				". Unless that is the bug, let each task have a new ID"
		}
	}
	return ""
}

// beginsAnew reports whether the task run i of t is a run of its own, and not a second line of the first
// run. That is so if the same line comes again after a while, or if the server has handed the task out again.
func (k *taskTracker) beginsAnew(t *worklog.Task, i int, requests []wire.Request) bool {
	first, again := t.Runs[0], t.Runs[i]
	lines := k.beginnings[t.ID]
	if outline(lines[0]) == outline(lines[i]) && again.From-first.From > limits.WorkSlack {
		return true
	}
	name := wire.Shorten(t.ID)
	return slices.ContainsFunc(requests, func(q wire.Request) bool {
		between := first.From < q.Answered && q.Answered < again.From
		return between && q.Client == again.Process.Client && hasWord(q.Reply, name) && !hasWord(q.Text, name)
	})
}

// A misprintError has the set-up error for an ID or a call that cannot be right. It does not unwrap to that error,
// which in a probe with a fault would mean only that a replica failed to start.
type misprintError struct{ error }

// stopIfMisprinted stops the script with a misprintError if a replica has printed an ID that cannot be
// right. Unlike explainTasks, it can be called after a fault.
func (g *group) stopIfMisprinted() {
	requests := g.Driver().Log(0)
	g.Lock()
	why := g.tasks.explainLines(&g.load, requests, g.probe.Fault.Target == fault.Store)
	g.Unlock()
	if why != "" {
		g.Stop(misprintError{g.Failure(g.Replicas()[0], "%s", why)})
	}
}

// explainLines returns a message for the user if a line of output has an ID that belongs to no task, and
// otherwise "". If the server has had a fault, the load may have submitted a task without learning so.
func (k *taskTracker) explainLines(l *load, requests []wire.Request, serverFault bool) string {
	for _, t := range k.log.Tasks {
		line, printed := k.printed[t.ID]
		// The load prints an ID only after the submission, so wait until it has gone on to later tasks.
		overdue := l.lastSubmittedAt > t.Known+time.Second
		if printed && t.Submissions == 0 && overdue && !serverFault && !isNamed(t.ID, l.printed, requests) {
			return fmt.Sprintf("a replica has printed %.80q, but --load has submitted no task %s%s; "+
				"otherwise, let --task and --done match only the IDs that --load prints", line, t.ID, joinedLines)
		}
	}
	// A beginning that is a request may be recorded after the end, or never, if it is part of a transaction.
	printsBeginnings := slices.ContainsFunc(k.log.Tasks, func(t *worklog.Task) bool {
		return slices.Contains(k.beginnings[t.ID], k.printed[t.ID])
	})
	for _, t := range k.log.Tasks {
		if _, printed := k.printed[t.ID]; printed && printsBeginnings && t.Done && len(t.Runs) == 0 {
			return k.unmatchedEnd(t)
		}
	}
	return ""
}

// isNamed reports whether the load's output or the traffic with the server has the given ID. Such a task
// exists even if no submission was recorded. For example, another task may have submitted it.
func isNamed(id string, loadLines history.Events, requests []wire.Request) bool {
	name := wire.Shorten(id)
	return slices.ContainsFunc(loadLines, func(line history.Event) bool { return hasWord(line.Detail, id) }) ||
		slices.ContainsFunc(requests, func(q wire.Request) bool { return hasWord(q.Text, name) || hasWord(q.Reply, name) })
}

// unmatchedEnd returns the message for a task that is done although it never began.
func (k *taskTracker) unmatchedEnd(t *worklog.Task) string {
	why := "--done has matched the ID " + t.ID + ", which --task has not; their groups must match the same text"
	if _, printed := k.printed[t.ID]; printed {
		why += joinedLines
	}
	return why
}

// joinedLines is the advice for a replica whose lines may have run together.
const joinedLines = "; if the lines of threads have joined, print each line with its newline in one write"
