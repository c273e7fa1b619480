package tasks

// This file measures a job, and lists its probes. job.go plays them.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// The steps of a job, besides Work and replica.Server.
const (
	// Starting has the victim's requests before its first task.
	Starting = "starting"
	// Finishing has its later requests.
	Finishing = "finishing"
	// Takeover has the further requests with which the victim replaces the expired lock of a dead replica.
	Takeover = "takeover"
	// Waiting means that the victim starts while another replica does the job, or after that.
	Waiting = "waiting"
)

// errJob ends a first run whose tasks have come to an end.
var errJob = errors.New("the program is a job")

// ranDry reports whether a replica that started well after the last task has found nothing to do. Until then, the
// next run of a periodic job may just not have been due.
func ranDry(l *worklog.TaskLog) bool {
	const quiet = 3 * time.Second
	return len(l.Tasks) > 0 && l.SucceedsAfter(l.LastReport()+quiet)
}

// turnsOutJob stops a first run with errJob, and reports true, if its tasks have come to an end.
func (g *group) turnsOutJob() bool {
	if g.Measures() && g.app.Load == "" && g.tasksShow(ranDry) {
		g.Stop(errJob)
	}
	return g.Stopped() != nil
}

// refuseLongJob returns an error if r is the probe of a job that was taken for a queue, because the first run did not
// see its end. The tasks of a periodic job end too, if a fault leaves its lock stuck. But they go on without the fault.
func refuseLongJob(ctx context.Context, app *subjects.Application, r *executor.Result, backends []backend.Kind) error {
	s, l := r.Scenario, worklog.Tasks(r.History)
	if app.Load != "" || s.Probe.Profile.Work.Tasks.Finite() || !ranDry(l) {
		return nil
	}
	s.Probe = &script.Probe{Script: replica.InTurn}
	if _, err := play(ctx, app, s, backends, func(g *group) { g.startFirst(2 * len(l.Tasks)) }); !errors.Is(err, errJob) {
		return context.Cause(ctx)
	}
	return fmt.Errorf("the program is a job that ends after about %d tasks, which take too long to test; "+
		"give it less to do, such as three tasks of a second", len(l.Tasks))
}

// measureJob stands for the first run of a job. One replica does the job alone, another meets a held lock, and the result
// is that of the probe without a fault. Each of the three runs has an empty server.
func measureJob(ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind) (*executor.Result, error) {
	alone, err := play(ctx, app, s, backends, (*group).runAlone)
	if err != nil {
		return nil, err
	}
	s.Probe = alone.Scenario.Probe
	var failed bool
	met, err := play(ctx, app, s, backends, func(g *group) { failed = g.meetHeldLock() })
	if err != nil {
		return nil, err
	}
	if failed {
		replica.LearnHeldError(&s.Probe.Profile.Work, met.History)
	}
	return play(ctx, app, s, backends, (*group).playJob)
}

// runAlone lets the victim do the whole job, and stores what that shows in the profile.
func (g *group) runAlone() {
	r := g.Replicas()[script.Victim]
	g.startFirst(1)
	var repeated *worklog.Task
	ends := g.poll(replica.FirstStartLimit, func(l *worklog.TaskLog) bool {
		if i := slices.IndexFunc(l.Tasks, func(t *worklog.Task) bool { return len(t.Runs) > 1 }); i >= 0 {
			repeated = l.Tasks[i]
		}
		return repeated != nil || l.SucceedsAfter(l.LastReport()) || r.StatusLocked().Failures > 0
	})
	switch {
	case r.Status().Failures > 0:
		g.Stop(g.Failure(r, "the job fails although it runs alone"))
	case repeated != nil:
		g.Stop(g.Failure(r, "the task %q begins twice in a replica that runs alone. If there are several tasks, put their "+
			"names in a group of --task. If every start is meant to do the job, give --exclusive and --done", repeated.ID))
	case !ends:
		g.Stop(g.Failure(r, "the job has not ended within a minute; if the program is a worker that keeps running, "+
			"put the ID of each task in a group of --task"))
	case g.app.NamesWholeJob() && g.app.Exclusive:
		g.Stop(g.Failure(r, "the job is done only once, so no two runs may overlap in any case; drop --exclusive"))
	case g.seesEnds() && r.Status().Done == 0:
		g.Stop(g.Failure(r, "the job has ended, but none of its tasks has; check --done"))
	}
	if why := g.explainTasks(); why != "" {
		g.Stop(g.Failure(r, "%s", why))
	}
	if g.Stopped() != nil || g.Driver().Err() != nil {
		return
	}
	m := g.measureTasks()
	requests := slices.DeleteFunc(g.Driver().Log(0), func(q wire.Request) bool { return !g.classifier.IsLockRequest(q) })
	g.Lock()
	l := worklog.Tasks(g.tasks.events)
	g.Unlock()
	first, last := l.Tasks[0].Runs[0], l.Tasks[len(l.Tasks)-1].Runs[0]
	idle := l.Processes[slices.Index(l.Processes, last.Process)+1]
	m.Every = max(m.Every, history.Duration(last.Process.To-last.From))
	if TooShort(m.Tasks) || m.Every.D() < 2*limits.WorkSlack {
		g.Stop(g.Failure(r, "the job is over too soon for a fault to hit it; let each task take 0.3s"))
	}
	m.Tasks = history.TaskProfile{Ends: m.Tasks.Ends, Timed: m.Tasks.Timed, Length: m.Tasks.Length, Total: len(l.Tasks)}
	m.Tasks.Sites = sites(Starting, requests, first.Process, func(q wire.Request) bool { return q.Sent < first.From }) +
		sites(Finishing, requests, first.Process, func(q wire.Request) bool { return q.Sent >= first.From }) +
		sites(Waiting, requests, idle, func(wire.Request) bool { return true })
	g.probe.Profile.Work = m
}

// meetHeldLock reports whether a replica fails if it starts while another is at work. That one is paused for the length
// of the job. So its work cannot end too soon, and a replica that fails only once it has ended does not count.
func (g *group) meetHeldLock() (fails bool) {
	m, contender := g.probe.Profile.Work, g.Replicas()[script.Contender]
	release := g.lineUp(g.Replicas()[script.Victim], contender)
	defer g.Inject(fault.Fault{Effect: fault.Pause, Target: script.Victim}, nil)()
	release()
	length := timing.Start(m.Startup.D(), time.Duration(m.Tasks.Total)*m.Every.D())
	g.Until(length, func() bool { s := contender.Status(); return s.Exits+s.Units > 0 })
	return contender.Status().Failures > 0 && contender.Status().Units == 0
}

// sites returns the lines of history.TaskProfile.Sites for one step. Among the wanted requests of the process, it
// chooses the first of each kind.
func sites(step string, requests []wire.Request, process *worklog.Process, wanted func(wire.Request) bool) (lines string) {
	const maxSites = 16
	kinds := &requestKinds{secrets: redact.FromProcess()}
	sent, seen := map[string]int{}, map[string]bool{}
	for _, q := range requests {
		if q.Client != process.Client || q.Sent < process.From || q.Sent > process.To || q.Pushed || q.Background {
			continue
		}
		kind := kinds.classify(q)
		if step != Takeover || !seen[kind] { // the polls before a takeover are not sent if the lock has expired already
			sent[q.Op]++
		}
		if kind != "" && !seen[kind] && wanted(q) && strings.Count(lines, "\n") < maxSites {
			lines += fmt.Sprintf("%s\t%d\t%s\n", step, sent[q.Op], q.Op)
		}
		seen[kind] = seen[kind] || wanted(q) || step == Takeover
	}
	return lines
}

// storeJobTakeover is storeTakeover for a job.
func storeJobTakeover(m *history.Profile, crash *executor.Result, ttl history.Duration) {
	m.Takeover, m.Lease = ttl, ttl
	if len(crash.Firings) == 0 {
		return
	}
	at, l := crash.Firings[0].At, worklog.Tasks(crash.History)
	i := slices.IndexFunc(l.Tasks, func(t *worklog.Task) bool { return runAfter(t, at) != nil })
	if i < 0 {
		m.Permanent = !l.SucceedsAfter(at)
		return
	}
	next := runAfter(l.Tasks[i], at)
	m.Takeover = history.Duration(next.From - at)
	m.Lease = m.Takeover
	kinds, usual := &requestKinds{secrets: redact.FromProcess()}, map[string]bool{}
	for _, q := range crash.Requests {
		kind := kinds.classify(q)
		usual[kind] = usual[kind] || q.Sent < at
	}
	m.Work.Tasks.Sites += sites(Takeover, crash.Requests, next.Process, func(q wire.Request) bool {
		return q.Sent < next.From && !usual[kinds.classify(q)]
	})
}

// jobProbes returns the probes with a fault for a job, the simplest first.
func jobProbes(p history.Params) (probes []script.Probe) {
	for _, probe := range Probes(p) {
		step, effect := probe.Point.Step, probe.Fault.Effect
		if (step == Work || step == replica.Server) && (probe.Reaction == script.Stays || probe.Reaction == script.Declared) {
			probes = append(probes, probe)
		} else if step == Idle && (effect == fault.Terminate || effect == fault.ClockOffset) {
			probes = append(probes, replica.FaultProbe(Waiting, 0, probe.Fault, script.Stays))
		}
	}
	probes = append(probes, replica.FaultProbe(Starting, 0, fault.Fault{Effect: fault.Partition}, script.Stays))
	count := map[string]int{}
	for line := range strings.Lines(p.Profile.Work.Tasks.Sites) {
		step, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		number, op, _ := strings.Cut(rest, "\t")
		nth, _ := strconv.Atoi(number) // sites has written it
		count[step]++
		for _, v := range atSites[step] {
			t := fault.Trigger{Class: fault.LockRequests, Op: op, Nth: nth}
			if v.effect == fault.Crash {
				t.Moment = fault.Applied
			}
			probes = append(probes, replica.FaultProbe(step, count[step], fault.Fault{Effect: v.effect, Trigger: t}, v.reaction))
		}
	}
	return probes
}

// atSites has the faults that are aimed at each request of a step. A waiting replica gets an error, because that
// reaches the application, whereas its client library may hide a broken connection.
var atSites = map[string][]struct {
	effect   fault.Effect
	reaction script.Reaction
}{
	Starting: {
		{fault.DelayRequest, script.CutsIn}, {fault.DelayRequest, script.CutsInAndLeaves},
		{fault.ResetReply, script.Stays}, {fault.Crash, script.Stays},
	},
	Finishing: {{fault.DelayRequest, script.CutsIn}, {fault.ResetRequest, script.Stays}, {fault.Crash, script.Stays}},
	Takeover:  {{fault.DelayRequest, script.CutsIn}},
	Waiting:   {{fault.ErrorReply, script.Stays}, {fault.ErrorReply, script.CutsIn}},
}
