package tasks

// This file has the script of an application's first run. That run has no fault. It measures the
// profile, from which all later probes take their timing, and finds mistakes in the user's patterns
// and load. The file ends with functions for later runs, which tell what a fault did to a task.

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// sampleTasks is how many tasks are enough to show what an application usually does.
const sampleTasks = 10

// firstRun is the script of the first run of an application with tasks. It starts the replicas,
// watches them take some tasks, and stores the measurements in g.probe.Profile. If it finds a mistake
// in the set-up, it stops the script with a set-up error.
func (g *group) firstRun() {
	g.startAndLearn()
	started := g.Now()
	g.Wait(max(3*time.Second, limits.TaskMargin(g.Params())))
	g.awaitTasks(sampleTasks)
	if g.seesEnds() {
		// Watch for long enough to see acknowledgments that a timer sends.
		g.Wait(max(0, started+limits.LatestAcknowledgment-g.Now()))
	}
	if g.app.Load == "" {
		g.awaitTasks(1) // those of a job may have come to an end by now
	}
	if g.app.Lease != "" {
		g.Stop(g.Failure(g.Replicas()[0], "%v", subjects.ErrLeaseOfTasks))
	}
	g.awaitFirstEnd()
	// Try again to learn how the load prints the IDs of tasks, in case the first few tasks did not
	// show that.
	g.learnSubmissions()
	g.stopIfMisprinted()
	if why := g.explainTasks(); why != "" {
		g.Stop(g.Failure(g.Replicas()[0], "%s", why))
	}
	g.probe.Profile.Work = g.measureTasks()
	g.drain()
}

// startAndLearn starts the replicas of an application that has not been measured, and learns from the
// first tasks how to read the replicas' requests and the load's output.
func (g *group) startAndLearn() {
	// Let one replica run alone at first, so that g.classifier can learn what ambiguous replies mean.
	// For example, a Redis script may return 0 to refuse a request, or as its normal result. Nobody
	// competes with a lone replica, so a 0 that it keeps getting is taken to be a normal result.
	g.startFirst(replica.FirstUnits)
	// Learn from the first tasks how the load prints the IDs of the tasks that it submits.
	g.learnSubmissions()
	if g.app.Exclusive && !g.seesEnds() { // only now is it known that the tasks make no calls
		g.Stop(g.Failure(g.Replicas()[0], "--exclusive needs to know when a task ends; give --done"))
	}
	// Stop g.classifier from learning before the other replicas start. From then on, the first replica
	// can lose a race for a task, so an ambiguous reply may really be a refusal.
	g.classifier.StopLearning()
	g.startOthers(g.measureTasks().Every.D())
}

// awaitFirstEnd waits until some task is done, if the ends of tasks are seen. If none is, it stops the
// script with a set-up error.
func (g *group) awaitFirstEnd() {
	ended := func(l *worklog.TaskLog) bool {
		return slices.ContainsFunc(l.Tasks, func(t *worklog.Task) bool { return t.Done })
	}
	switch {
	case !g.seesEnds() || g.poll(replica.FirstStartLimit, ended):
	case g.app.Timed:
		g.Stop(g.Failure(g.Replicas()[0], "no task was done within a minute; a task must wait for the answer to its call"))
	default:
		g.Stop(g.Failure(g.Replicas()[0], "no task was done within a minute; check --done"))
	}
}

// measureTasks computes the field Work of the profile from the tasks and requests so far.
func (g *group) measureTasks() (m history.Work) {
	requests := g.Driver().Log(0)
	g.Lock()
	defer g.Unlock()
	m.AmbiguousWork = g.Secrets().String(g.classifier.Learned())
	m.Tasks = history.TaskProfile{Ends: g.seesEnds(), Timed: g.app.Timed, Loaded: g.app.Load != ""}
	if g.load.submitPattern != nil {
		m.Tasks.Submits = g.load.submitPattern.String()
		m.Tasks.Ignored = g.load.lastIgnoredLine()
	}
	// If a task has begun more than once, measure only the first task run.
	var runs []*worklog.TaskRun
	for _, t := range g.tasks.log.Tasks {
		runs = append(runs, t.Runs[:min(1, len(t.Runs))]...)
	}
	if len(runs) == 0 {
		return m
	}
	// Find the longest time between the beginnings of two consecutive tasks, and the longest task.
	slices.SortFunc(runs, func(a, b *worklog.TaskRun) int { return cmp.Compare(a.From, b.From) })
	for i, r := range runs {
		m.Every = max(m.Every, history.Duration(r.From-runs[max(0, i-1)].From))
		if r.To != history.Forever {
			m.Tasks.Length = max(m.Tasks.Length, history.Duration(r.To-r.From))
		}
	}
	process := runs[0].Process
	m.Startup = history.Duration(runs[0].From - process.From)
	// An application is called a job if it exits when it has done its work, as a cron job does. Take
	// it for a job if the process that took the first task has exited successfully.
	m.Job = process.To != history.Forever && !process.Failed
	// Some jobs exit with an error if they find the lock held, as "flock --nonblock" does. If a
	// process of a job has failed in this run, assume that this was the reason. The checker then
	// excuses a replica that fails before it has worked.
	failed := func(r *replica.Replica) bool { return r.StatusLocked().Failures > 0 }
	m.FailsIfHeld = m.Job && slices.ContainsFunc(g.Replicas(), failed)
	measureRequests(&m.Tasks, newTraffic(requests, &g.tasks.log, g.Secrets()))
	return m
}

// Redelivery returns the task run that the first fault in r interrupted, and the time from the fault
// until that task began again. The task run is nil if no fault fired, or if the fault's target was not
// running a task. The time is 0 if the task never began again.
func Redelivery(r *executor.Result) (interrupted *worklog.TaskRun, wait time.Duration) {
	if len(r.Firings) == 0 {
		return nil, 0
	}
	f := r.Firings[0]
	t, run := worklog.Tasks(r.History).Interrupted(f.Fault.Target, f.At)
	if t == nil {
		return nil, 0
	}
	if next := runAfter(t, f.At); next != nil {
		wait = next.From - f.At
	}
	return run, wait
}

// measureFailover returns history.TaskProfile.Failover, given the history of a run with a crash, and
// the usual time between two tasks.
//
// The wait of the interrupted task does not show the failover. For example, c0 crashes, and c1
// requeues the task after 2s. But c1 is the elected scheduler, and replacing it takes 30s. That shows
// only at the end of the run, when the replicas are killed one by one; see tryEachAlone.
func measureFailover(h history.Events, every history.Duration) history.Duration {
	crash := slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpFault })
	if crash < 0 {
		return 0
	}
	var longest history.Duration
	since := h[crash].At
	for _, e := range h[crash:] {
		switch {
		case e.Op == history.OpTask && e.Phase == history.Invoke:
			longest = max(longest, history.Duration(e.At-since)-every)
			since = e.At
		case e.Op == history.OpDrain && e.Phase == history.OK: // until now, the load was paused
			since = e.At
		}
	}
	return longest
}

// runAfter returns the first run of t that began after the given time, or nil.
func runAfter(t *worklog.Task, at time.Duration) *worklog.TaskRun {
	if i := slices.IndexFunc(t.Runs, func(r *worklog.TaskRun) bool { return r.From > at }); i >= 0 {
		return t.Runs[i]
	}
	return nil
}

// TooShort reports whether the profile shows that tasks are too short for a fault to hit them. A
// script injects its fault when it sees a task begin, which can be up to limits.WorkSlack late. A
// short task may be over by then. TooShort returns false if the user gave no --done, because the
// length of tasks is then unknown.
func TooShort(m history.TaskProfile) bool { return m.Ends && m.Length.D() < 2*limits.WorkSlack }

// missedTask reports whether a probe's fault was meant to interrupt a task, but came too late. Such
// a probe gets the status executor.ProbeNotReached. Only a fault that begins in the step [Work],
// while the victim runs a task, can miss in this way.
func missedTask(r *executor.Result) bool {
	p := r.Scenario.Probe
	// A fault that waits for a particular request cannot come too late, because that request sets it
	// off. If the tasks are too short to hit, a miss is not reported either, because repeating the
	// probe would only miss again.
	if p.Point.Step != Work || p.Fault.AtRequest() || TooShort(p.Profile.Work.Tasks) {
		return false
	}
	run, _ := Redelivery(r)
	// The fault missed if the victim was running no task. A crash also missed if the victim still
	// finished its task, in the moment between the injection of the crash and the death of its
	// process.
	return run == nil || p.Fault.Effect == fault.Crash && run.To != history.Forever
}
