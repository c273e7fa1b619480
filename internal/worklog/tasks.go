// Package worklog reads from a history what the replicas of an application have done. The workloads
// use it while a probe runs, and the checker afterwards, so both come to the same conclusions.
//
// A [TaskLog] groups the events by task, for replicas that take turns at tasks; begin with [Tasks].
// The load is the program that submits those tasks. [Progress] tells which events show that an
// application of any kind is making progress.
package worklog

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
)

// A Task is all that a history says about the task with one ID.
type Task struct {
	ID string
	// Known is the time of the first event of the task.
	Known time.Duration
	// Events has the indexes in the history of all events of the task.
	Events []int
	// Submissions counts how often the load has submitted the task.
	Submissions int
	// Runs has the attempts at the task, in the order in which they began.
	Runs []*TaskRun
	// Done reports that some replica has finished the task.
	Done bool
}

// Abandoned reports whether the process that last began t has exited without finishing it.
func (t *Task) Abandoned() bool {
	return !t.Done && len(t.Runs) > 0 && t.Runs[len(t.Runs)-1].Process.To != history.Forever
}

// A TaskRun is one attempt at a task.
type TaskRun struct {
	Process *Process
	// From is when the run began. To is when it was done, or history.Forever if it never was.
	From, To time.Duration
}

// A Process is one life of a replica, from a start to the next exit.
type Process struct {
	Client int
	// From is when the process started. To is when it exited, or history.Forever if it has not.
	From, To time.Duration
	// Failed reports that the process was killed, or exited with an error.
	Failed bool
}

// A TaskLog groups the events of a history by task. The zero value is empty.
type TaskLog struct {
	// Tasks are in the order of their first events.
	Tasks []*Task

	byID      map[string]*Task
	processes map[int]*Process // the latest process of each client
	events    int              // how many events have been added
}

// Tasks returns the log of a whole history.
func Tasks(h history.Events) *TaskLog {
	log := new(TaskLog)
	for _, e := range h {
		log.Add(e)
	}
	return log
}

// Add adds the next event of a history.
func (l *TaskLog) Add(e history.Event) {
	if l.events == 0 {
		l.byID = map[string]*Task{}
		l.processes = map[int]*Process{}
	}
	if e.Op == history.OpStart || l.processes[e.Client] == nil {
		l.processes[e.Client] = &Process{Client: e.Client, From: e.Time(), To: history.Forever}
	}
	switch p := l.processes[e.Client]; e.Op {
	case history.OpExit:
		p.To = e.Time()
		p.Failed = e.Phase != history.OK
	case history.OpSubmit, history.OpTask:
		t := l.byID[e.Task]
		if t == nil {
			t = &Task{ID: e.Task, Known: e.Time()}
			l.byID[e.Task] = t
			l.Tasks = append(l.Tasks, t)
		}
		t.Events = append(t.Events, l.events)
		t.add(e, p)
	}
	l.events++
}

// add records e, which is a submission of t, or the beginning or the end of a run in the process p.
func (t *Task) add(e history.Event, p *Process) {
	switch {
	case e.Op == history.OpSubmit:
		t.Submissions++
	case e.Phase == history.Invoke:
		t.Runs = append(t.Runs, &TaskRun{Process: p, From: e.Time(), To: history.Forever})
	default:
		t.Done = true
		if r := t.openRun(p); r != nil {
			r.To = e.Time()
		}
	}
}

// openRun returns the first run of t that p has begun and not finished, or nil.
func (t *Task) openRun(p *Process) *TaskRun {
	if i := slices.IndexFunc(t.Runs, func(r *TaskRun) bool { return r.Process == p && r.To == history.Forever }); i >= 0 {
		return t.Runs[i]
	}
	return nil
}

// Running reports whether the latest process of a client has begun a task, and is not done with it.
func (l *TaskLog) Running(client int, id string) bool {
	t := l.byID[id]
	return t != nil && t.openRun(l.processes[client]) != nil
}

// Unfinished returns the tasks that were known before a time and are not done. If the history
// does not show when a task is done (m.Ends is false), it returns the tasks that have not begun.
func (l *TaskLog) Unfinished(m history.TaskProfile, before time.Duration) (tasks []*Task) {
	for _, t := range l.Tasks {
		finished := t.Done || !m.Ends && len(t.Runs) > 0
		if t.Known < before && !finished {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// BacklogEnd returns the last time at which a task of the load first began, or 0. Until then, other tasks may have
// had to wait for their turn.
func (l *TaskLog) BacklogEnd(m history.TaskProfile) (end time.Duration) {
	for _, t := range l.Tasks {
		ofLoad := t.Submissions > 0 || m.Loaded && m.Submits == ""
		if ofLoad && len(t.Runs) > 0 {
			end = max(end, t.Runs[0].From)
		}
	}
	return end
}

// Interrupted returns the last task that a client had begun, and not finished, at a time. It returns nil if there is none.
func (l *TaskLog) Interrupted(client int, at time.Duration) *Task {
	for _, t := range slices.Backward(l.Tasks) {
		if slices.ContainsFunc(t.Runs, func(r *TaskRun) bool { return r.Process.Client == client && r.From <= at && at < r.To }) {
			return t
		}
	}
	return nil
}
