package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/limits"
)

// sampleTasks is how many tasks show what a program usually does.
const sampleTasks = 10

// firstTaskRun is like firstRun, for an application with tasks. It sets the probe's profile.
func (g *group) firstTaskRun() {
	first := g.replicas[0]
	g.startFirst(firstUnits)
	g.learnSubmissions()
	g.requests.learns = false // from now on, the first replica may lose a race
	g.startOthers(g.measureTasks().Every.D())
	g.wait(max(3*time.Second, limits.TaskMargin(g.params())))
	g.awaitTasks(sampleTasks)
	ended := func(l *history.TaskLog) bool {
		return slices.ContainsFunc(l.Tasks, func(t *history.Task) bool { return t.Done })
	}
	if g.app.Done != "" && !g.poll(firstStartLimit, ended) {
		g.stop(g.failure(first, "no task was done within a minute; check --done"))
	}
	g.learnSubmissions()
	if why := g.explainTasks(); why != "" {
		g.stop(g.failure(first, "%s", why))
	}
	g.probe.Profile.Work = g.measureTasks()
	g.drain()
}

// measureTasks returns what the tasks so far say about the application.
func (g *group) measureTasks() (m history.Work) {
	requests := g.d.Log(0)
	g.mu.Lock()
	defer g.mu.Unlock()
	m.AmbiguousWork, m.Tasks = g.secrets.String(g.requests.learned()), history.TaskProfile{Ends: g.app.Done != "", Loaded: g.app.Load != ""}
	if g.load.submits != nil {
		m.Tasks.Submits, m.Tasks.Ignored = g.load.submits.String(), g.load.ignored()
	}
	var runs []*history.TaskRun
	for _, t := range g.tasks.log.Tasks {
		runs = append(runs, t.Runs[:min(1, len(t.Runs))]...)
	}
	if len(runs) == 0 {
		return m
	}
	slices.SortFunc(runs, func(a, b *history.TaskRun) int { return cmp.Compare(a.From, b.From) })
	for i, r := range runs {
		m.Every = max(m.Every, history.Duration(r.From-runs[max(0, i-1)].From))
		if r.To != history.Forever {
			m.Tasks.Length = max(m.Tasks.Length, history.Duration(r.To-r.From))
		}
	}
	process := runs[0].Process
	m.Startup, m.Job = history.Duration(runs[0].From-process.From), process.To != history.Forever && !process.Failed
	m.FailsIfHeld = m.Job && slices.ContainsFunc(g.replicas, func(r *replica) bool { return r.state.failures > 0 })
	g.measureRequests(&m.Tasks, requests, runs)
	return m
}

// explainTasks says what is wrong with the patterns or the load, if the tasks so far show that. Otherwise it returns "".
func (g *group) explainTasks() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	var begun, repeated []*history.Task
	for _, t := range g.tasks.log.Tasks {
		switch {
		case t.Submissions > 1:
			return "--load has printed the ID " + t.ID + " twice; it is started again whenever it exits, and must give each task a new ID"
		case t.Done && len(t.Runs) == 0:
			return "--done has matched the ID " + t.ID + ", which --task has not; their groups must match the same text"
		case len(t.Runs) == 0:
			continue
		}
		begun = append(begun, t)
		if slices.ContainsFunc(t.Runs[1:], func(r *history.TaskRun) bool { return r.Process.Client == t.Runs[0].Process.Client }) {
			repeated = append(repeated, t)
		}
	}
	if len(repeated) > len(begun)*2/3 {
		return "one replica begins nearly every task more than once, such as " + repeated[0].ID +
			". Unless that is the bug, let --task match only once for each task, and let each task have a new ID"
	}
	return ""
}

// Redelivery returns how long the task that the first fault of a run interrupted had to wait until it began again, or 0 if
// it did not. The task is nil if the fault interrupted none.
func Redelivery(r *executor.Result) (t *history.Task, wait time.Duration) {
	if len(r.Firings) == 0 {
		return nil, 0
	}
	f := r.Firings[0]
	t = history.Tasks(r.History).Interrupted(f.Fault.Target, f.At)
	if t == nil || len(t.Runs) == 1 {
		return t, 0
	}
	return t, max(0, t.Runs[1].From-f.At)
}

// TooShort reports whether tasks are known to be over before a fault can hit them.
func TooShort(m history.TaskProfile) bool { return m.Ends && m.Length.D() < 2*limits.WorkSlack }

// missedTask reports whether a fault that was meant to interrupt a task came too late.
func missedTask(r *executor.Result) bool {
	p := r.Scenario.Probe
	if p.Point.Step != Work || p.Fault.AtRequest() || TooShort(p.Profile.Work.Tasks) {
		return false
	}
	t, _ := Redelivery(r)
	return t == nil || p.Fault.Effect == fault.Crash && t.Runs[0].To != history.Forever
}
