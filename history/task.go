package history

import (
	"fmt"
	"slices"
	"time"
)

// Delivery declares what must happen to a task that a fault interrupts. It is empty for a program without tasks.
type Delivery string

// The kinds of delivery.
const (
	// AtLeastOnce means that the task must finish in some replica.
	AtLeastOnce Delivery = "at-least-once"
	// AtMostOnce means that it must not begin again.
	AtMostOnce Delivery = "at-most-once"
)

// Validate returns an error if d is unknown.
func (d Delivery) Validate() error {
	if d != "" && d != AtLeastOnce && d != AtMostOnce {
		return fmt.Errorf("unknown delivery %q: must be %s or %s", d, AtLeastOnce, AtMostOnce)
	}
	return nil
}

// TaskProfile describes the tasks of an application, as measured without faults.
type TaskProfile struct {
	// Ends reports that the history shows when a task is done. Length is then the longest time that one took.
	Ends   bool     `json:"ends,omitempty"`
	Length Duration `json:"length,omitzero"`
	// Loaded reports that a load submits tasks. If it prints their IDs, Submits is a regular expression for those lines.
	Loaded  bool   `json:"loaded,omitempty"`
	Submits string `json:"submits,omitempty"`
	// Ignored is a line of the load that Submits does not match, although it may name a task.
	Ignored string `json:"ignored,omitempty"`
	// Claim and Ack have a line for each kind of request that a replica sends just before a task, and just after it.
	Claim string `json:"claim,omitempty"`
	Ack   string `json:"ack,omitempty"`
}

// A Task is all that a history says about one ID.
type Task struct {
	ID string
	// Known is the time of its first event, and Events has the indexes of all.
	Known  time.Duration
	Events []int
	// Submissions counts how often the load has submitted it.
	Submissions int
	Runs        []*TaskRun
	// Done reports that some replica has finished it.
	Done bool
}

// Abandoned reports whether the process that last began t has exited without finishing it.
func (t *Task) Abandoned() bool {
	return !t.Done && len(t.Runs) > 0 && t.Runs[len(t.Runs)-1].Process.To != Forever
}

// A TaskRun is one attempt at a task.
type TaskRun struct {
	Process *Process
	// From is when it began, and To when it was done, or Forever.
	From, To time.Duration
}

// A Process is one life of a replica.
type Process struct {
	Client int
	// From is when it started, and To when it exited, or Forever.
	From, To time.Duration
	// Failed reports that it was killed, or exited with an error.
	Failed bool
}

// A TaskLog groups the events of a history by task. The zero value is empty.
type TaskLog struct {
	// Tasks are in the order of their first events.
	Tasks []*Task

	byID      map[string]*Task
	processes map[int]*Process // the latest of each client
	events    int
}

// Tasks returns the log of a whole history.
func Tasks(h Events) *TaskLog {
	log := new(TaskLog)
	for _, e := range h {
		log.Add(e)
	}
	return log
}

// Add adds the next event of a history.
func (l *TaskLog) Add(e Event) {
	if l.events == 0 {
		l.byID, l.processes = map[string]*Task{}, map[int]*Process{}
	}
	if e.Op == OpStart || l.processes[e.Client] == nil {
		l.processes[e.Client] = &Process{Client: e.Client, From: e.Time(), To: Forever}
	}
	switch p := l.processes[e.Client]; e.Op {
	case OpExit:
		p.To, p.Failed = e.Time(), e.Phase != OK
	case OpSubmit, OpTask:
		t := l.byID[e.Task]
		if t == nil {
			t = &Task{ID: e.Task, Known: e.Time()}
			l.byID[e.Task], l.Tasks = t, append(l.Tasks, t)
		}
		t.Events = append(t.Events, l.events)
		t.add(e, p)
	}
	l.events++
}

func (t *Task) add(e Event, p *Process) {
	switch {
	case e.Op == OpSubmit:
		t.Submissions++
	case e.Phase == Invoke:
		t.Runs = append(t.Runs, &TaskRun{Process: p, From: e.Time(), To: Forever})
	default:
		t.Done = true
		if r := t.openRun(p); r != nil {
			r.To = e.Time()
		}
	}
}

func (t *Task) openRun(p *Process) *TaskRun {
	if i := slices.IndexFunc(t.Runs, func(r *TaskRun) bool { return r.Process == p && r.To == Forever }); i >= 0 {
		return t.Runs[i]
	}
	return nil
}

// Running reports whether the latest process of a client has begun a task, and is not done with it.
func (l *TaskLog) Running(client int, id string) bool {
	t := l.byID[id]
	return t != nil && t.openRun(l.processes[client]) != nil
}

// Unfinished returns the tasks that were known before a time and are not done. If m does not show ends, it returns
// those that have not begun.
func (l *TaskLog) Unfinished(m TaskProfile, before time.Duration) (tasks []*Task) {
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
func (l *TaskLog) BacklogEnd(m TaskProfile) (end time.Duration) {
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
