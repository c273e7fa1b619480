// Package worklog reads from a history what the replicas of an application have done. The workloads
// use it while a probe runs, and the checker afterwards, so both come to the same conclusions.
//
// A [TaskLog] groups the events by task, for replicas that take turns at tasks; begin with [Tasks].
// The load is the program that submits those tasks.
package worklog

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
)

// A Task is all that a history says about the task with one ID.
type Task struct {
	ID string
	// Known is when the task was first submitted, begun or done.
	Known time.Duration
	// Events has the indexes in the history of the submissions, beginnings and ends of the task, and
	// of its acknowledgments, including those that failed.
	Events []int
	// Submissions counts how often the load has submitted the task.
	Submissions int
	// Runs has the attempts at the task, in the order in which they began.
	Runs []*TaskRun
	// Done reports that some replica has finished the task.
	Done bool
	// Acknowledgments has the successful acknowledgments of the task, in order. A process may send one
	// although the history shows no end of the task, or not even a beginning.
	Acknowledgments []Request
}

// Abandoned reports whether the process that last began t has exited without finishing it.
func (t *Task) Abandoned() bool {
	return !t.Done && len(t.Runs) > 0 && t.Runs[len(t.Runs)-1].Process.To != history.Forever
}

// MayBeSkipped reports whether the contract c allows that t never begins, and t has not begun.
func (t *Task) MayBeSkipped(c history.Contract) bool { return c.Exclusive && len(t.Runs) == 0 }

// A TaskRun is one attempt at a task.
type TaskRun struct {
	Process *Process
	// From is when the run began. To is when it was done, or history.Forever if it never was.
	From, To time.Duration
	// Claimed is when the process claimed the task for this run, and Acknowledged is when it had
	// acknowledged the task afterwards. Each is 0 if the history does not show it.
	Claimed, Acknowledged time.Duration
	// Stopped is when the run ended without being done, or 0 if the history does not show that. Error
	// reports that it ended with an error. Otherwise the process stopped waiting for it.
	Stopped time.Duration
	Error   bool
	// Slow reports that a fault has made the run take long.
	Slow bool
}

// End returns when r was done or stopped, or else when its process exited. It is history.Forever if the
// history shows none of these.
func (r *TaskRun) End() time.Duration {
	return min(r.To, cmp.Or(r.Stopped, history.Forever), r.Process.To)
}

// A Request is a claim or an acknowledgment of a task. By a claim, a process got the task, or would have
// got it if the reply had arrived.
type Request struct {
	Process *Process
	At      time.Duration
	// Event is the index of the request in the history.
	Event int
}

// A Process is one life of a replica, from a start to the next exit.
type Process struct {
	Client int
	// From is when the process started. To is when it exited, or history.Forever if it has not.
	From, To time.Duration
	// Failed reports that the process was killed, or exited with an error.
	Failed bool
	// Killed reports that a fault has killed the process.
	Killed bool
	// LastReport is when the process last began or finished a task, or 0.
	LastReport time.Duration
	// Unacknowledged has the runs that the process has finished since its last acknowledgment.
	Unacknowledged []*TaskRun
	// Slow has the runs of the process that a fault has made take long.
	Slow []*TaskRun

	signaled bool // whether a fault has killed the process, or has told it to stop
}

// A TaskLog groups the events of a history by task. The zero value is empty.
type TaskLog struct {
	// Tasks are in the order of their first events.
	Tasks []*Task
	// Processes are in the order of their starts.
	Processes []*Process
	// ShowsClaims reports that the history has a claim of some task, and ShowsAcknowledgments that it
	// has a successful acknowledgment.
	ShowsClaims, ShowsAcknowledgments bool

	byID      map[string]*Task
	claims    map[string][]Request // by the ID of the task: the claims that no run has followed yet
	allClaims map[string][]Request // by the ID of the task
	processes map[int]*Process     // the latest process of each client
	events    int                  // how many events have been added
	timesOut  bool                 // whether a process has stopped waiting for a slow run of its own accord
}

// Tasks returns the log of a whole history.
func Tasks(h history.Events) *TaskLog {
	log := new(TaskLog)
	for _, e := range h {
		log.Add(e)
	}
	return log
}

// Events returns how many events have been added.
func (l *TaskLog) Events() int { return l.events }

// Add adds the next event of a history.
func (l *TaskLog) Add(e history.Event) {
	if l.events == 0 {
		l.byID = map[string]*Task{}
		l.claims = map[string][]Request{}
		l.allClaims = map[string][]Request{}
		l.processes = map[int]*Process{}
	}
	if e.Op == history.OpStart || l.processes[e.Client] == nil {
		l.processes[e.Client] = &Process{Client: e.Client, From: e.Time(), To: history.Forever}
		l.Processes = append(l.Processes, l.processes[e.Client])
	}
	switch p := l.processes[e.Client]; e.Op {
	case history.OpExit:
		p.To = e.Time()
		p.Failed = e.Phase != history.OK
		p.Killed = e.Phase == history.Info
	case history.OpFault:
		p.signaled = p.signaled || e.Phase == history.Invoke && e.Fault.Impact() == fault.Kills
	case history.OpSubmit, history.OpTask:
		t := l.byID[e.Task]
		if t == nil {
			t = &Task{ID: e.Task, Known: e.Time()}
			l.byID[e.Task] = t
			l.Tasks = append(l.Tasks, t)
		}
		t.Events = append(t.Events, l.events)
		l.addToTask(t, e, p)
	case history.OpRequest:
		l.addRequest(e, p)
	}
	l.events++
}

// addRequest records the claim or the acknowledgment e of the process p. A claim does not make its
// task known, because a scheduler may claim a task long before the task is due.
func (l *TaskLog) addRequest(e history.Event, p *Process) {
	q := Request{Process: p, At: e.Time(), Event: l.events}
	switch t := l.byID[e.Task]; {
	case e.Claims:
		l.ShowsClaims = true
		l.claims[e.Task] = append(l.claims[e.Task], q)
		l.allClaims[e.Task] = append(l.allClaims[e.Task], q)
	case !e.Acknowledges || t == nil:
	case e.NotApplied:
		t.Events = append(t.Events, l.events)
	default:
		l.ShowsAcknowledgments = true
		t.Events = append(t.Events, l.events)
		t.Acknowledgments = append(t.Acknowledgments, q)
		p.Unacknowledged = nil
		for _, r := range t.Runs {
			if r.Process == p && r.Acknowledged == 0 {
				r.Acknowledged = e.Time()
			}
		}
	}
}

// takeClaims removes the claims of a task by the process p, which has just begun the task. It returns
// the time of the first of them, or 0 if there is none.
func (l *TaskLog) takeClaims(id string, p *Process) (first time.Duration) {
	own := func(c Request) bool { return c.Process == p }
	if i := slices.IndexFunc(l.claims[id], own); i >= 0 {
		first = l.claims[id][i].At
		l.claims[id] = slices.DeleteFunc(l.claims[id], own)
	}
	return first
}

// Claims returns all claims of a task, in the order of their times.
func (l *TaskLog) Claims(id string) []Request { return l.allClaims[id] }

// Took returns when the process p last began the task or, if it never did, when it last claimed the
// task. Only events up to the given time count. The result is 0 if there is none.
func (l *TaskLog) Took(t *Task, p *Process, until time.Duration) time.Duration {
	for _, r := range slices.Backward(t.Runs) {
		if r.Process == p && r.From <= until {
			return r.From
		}
	}
	for _, c := range slices.Backward(l.allClaims[t.ID]) {
		if c.Process == p && c.At <= until {
			return c.At
		}
	}
	return 0
}

// addToTask records e, which is a submission of t, or the beginning or the end of a run in the process p.
func (l *TaskLog) addToTask(t *Task, e history.Event, p *Process) {
	switch open := t.openRun(p); {
	case e.Op == history.OpSubmit:
		t.Submissions++
	case e.Phase == history.Invoke:
		p.LastReport = e.Time()
		r := &TaskRun{Process: p, From: e.Time(), To: history.Forever, Claimed: l.takeClaims(t.ID, p), Slow: e.Slow}
		t.Runs = append(t.Runs, r)
		if r.Slow {
			p.Slow = append(p.Slow, r)
		}
	case e.Phase == history.OK:
		p.LastReport = e.Time()
		t.Done = true
		if open != nil {
			open.To = e.Time()
			p.Unacknowledged = append(p.Unacknowledged, open)
		}
	case open != nil:
		open.Stopped = e.Time()
		open.Error = e.Phase == history.Fail
		l.timesOut = l.timesOut || open.Slow && !open.Error && !p.signaled
	}
}

// openRun returns a run of t that p has begun and not ended, or nil. That is the first such run, except that
// a slow run comes last, because a run that begins beside it ends sooner.
func (t *Task) openRun(p *Process) (open *TaskRun) {
	for _, r := range t.Runs {
		isOpen := r.Process == p && r.To == history.Forever && r.Stopped == 0
		if isOpen && (open == nil || open.Slow) {
			open = r
		}
	}
	return open
}

// Failed reports whether r has ended with an error, or has reached a time limit of the application. A slow
// run that ends early after SIGTERM may have been canceled instead. It counts as failed only if another
// slow run shows that there is a limit.
func (l *TaskLog) Failed(r *TaskRun) bool { return r.Error || r.Slow && r.Stopped > 0 && l.timesOut }

// Running reports whether the latest process of a client has begun a task, and is not done with it.
func (l *TaskLog) Running(client int, id string) bool {
	t := l.byID[id]
	return t != nil && t.openRun(l.processes[client]) != nil
}

// Unfinished returns the tasks that were known before a time and are not done. If the history
// does not show when a task is done (m.Ends is false), it returns the tasks that have not begun. It
// leaves out a task that has failed, because an application may drop that.
func (l *TaskLog) Unfinished(m history.TaskProfile, before time.Duration) (tasks []*Task) {
	for _, t := range l.Tasks {
		finished := t.Done || !m.Ends && len(t.Runs) > 0 || slices.ContainsFunc(t.Runs, l.Failed)
		if t.Known < before && !finished {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// LastBegun returns the last time at which a task began, or 0. If onlyDone is set, the tasks that are
// not done do not count.
func (l *TaskLog) LastBegun(onlyDone bool) (last time.Duration) {
	for _, t := range l.Tasks {
		if len(t.Runs) > 0 && (t.Done || !onlyDone) {
			last = max(last, t.Runs[len(t.Runs)-1].From)
		}
	}
	return last
}

// LastReport returns the last time at which a replica began or finished a task, or 0.
func (l *TaskLog) LastReport() (last time.Duration) {
	for _, p := range l.Processes {
		last = max(last, p.LastReport)
	}
	return last
}

// SucceedsAfter reports whether a process has started after the given time, and has exited successfully.
func (l *TaskLog) SucceedsAfter(at time.Duration) bool {
	return slices.ContainsFunc(l.Processes, func(p *Process) bool { return p.From > at && p.To != history.Forever && !p.Failed })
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

// QueueEmpty returns the first time, from the given time on, at which every task that was known by
// then had begun. Tasks that never begin do not count, because they may be lost.
func (l *TaskLog) QueueEmpty(from time.Duration) time.Duration {
	for _, t := range l.Tasks {
		if t.Known <= from && len(t.Runs) > 0 {
			from = max(from, t.Runs[0].From)
		}
	}
	return from
}

// ProcessAt returns the last process that a client had started by a time, or nil.
func (l *TaskLog) ProcessAt(client int, at time.Duration) *Process {
	for _, p := range slices.Backward(l.Processes) {
		if p.Client == client && p.From <= at {
			return p
		}
	}
	return nil
}

// Interrupted returns the task that a client was running at the given time, and that run of the
// task. If the client was running several, it is the one that became known last. Both results are
// nil if there was none. Only the process that [TaskLog.ProcessAt] returns is considered.
func (l *TaskLog) Interrupted(client int, at time.Duration) (*Task, *TaskRun) {
	p := l.ProcessAt(client, at)
	for _, t := range slices.Backward(l.Tasks) {
		for _, r := range t.Runs {
			// A process that is killed stops waiting for its task, so only a failure ends a run here.
			if r.Process == p && r.From <= at && at < r.To && !(l.Failed(r) && r.Stopped <= at) {
				return t, r
			}
		}
	}
	return nil, nil
}
