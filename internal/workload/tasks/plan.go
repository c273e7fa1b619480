package tasks

// This file measures how long it takes after a crash until the interrupted task begins again. It also
// plans the probes that probes.go lists, and tells the user what those probes cannot test.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A planner measures an application with tasks, and plans its probes.
type planner struct {
	replica.Planner
	// glanced is the profile of the glance, and awaitCrash waits for the run with a crash that was begun with it.
	// awaitCrash is nil if there is no such run, or if it has been used.
	glanced    history.Profile
	awaitCrash func(context.Context) ([]*executor.Result, error)
}

// Explore measures the application, and plans and runs its probes.
func (Workload) Explore(ctx context.Context, exploration *workload.Exploration) error {
	e := &planner{Exploration: exploration}
	if err := e.measure(ctx); err != nil {
		return err
	}
	if e.Subject.Application.Lease == history.Permanent && slices.ContainsFunc(e.Crashes, isResumed) {
		e.Incomplete = "the lease is declared permanent, but another replica took over after a crash"
	}
	e.noteUnseenTasks()
	defer e.noteSlowTask()
	return e.Run(ctx, Params(e.Calm.Scenario).TTL, e.planFaults)
}

// isResumed reports whether the task that the fault of r interrupted began again.
func isResumed(r *executor.Result) bool {
	_, wait := Redelivery(r)
	return wait > 0
}

// MeasureCrash is the replica.CrashFunc of this workload. It plays and returns a run in which a
// replica crashes during a task. It stores the time from the crash until that task began again in the
// profile m, as both m.Takeover and m.Lease. If the task never began again, it stores the ttl in both
// fields, and sets m.Permanent. It also measures the failover; see measureFailover.
func MeasureCrash(
	ctx context.Context, play replica.PlayFunc, s scenario.Scenario, m *history.Profile, _ bool,
) (*executor.Result, error) {
	s.Probe = new(replica.CrashProbe(Work, *m))
	crash, err := replica.PlayCrash(ctx, play, s, hitsTask)
	if err != nil {
		return nil, err
	}
	storeTakeover(m, crash, s.TTL)
	return crash, nil
}

// hitsTask reports whether the crash in r came during a task that then had to begin again. A run may also
// end before its crash, if the replicas start too slowly. And on a slow host, the task may have outlasted
// its lease, so that another replica was running it already.
func hitsTask(r *executor.Result) bool {
	if len(r.Firings) == 0 || r.Outcome.Status == executor.ProbeNotReached {
		return false
	}
	f := r.Firings[0]
	t, _ := worklog.Tasks(r.History).Interrupted(f.Fault.Target, f.At)
	return t == nil || !t.Done || runAfter(t, f.At) != nil // t is nil if the tasks are too short to hit
}

// storeTakeover stores in m what a run of replica.CrashProbe has shown; see MeasureCrash.
func storeTakeover(m *history.Profile, crash *executor.Result, ttl history.Duration) {
	if m.Work.Tasks.Finite() {
		storeJobTakeover(m, crash, ttl)
		return
	}
	_, wait := Redelivery(crash)
	m.Takeover = cmp.Or(history.Duration(wait), ttl)
	m.Permanent = wait == 0
	m.Lease = m.Takeover
	m.Work.Tasks.Failover = measureFailover(crash.History, m.Work.Every)
	m.Work.Tasks.Requeue = measureRequeue(crash)
}

// planFaults plans the probes that have a fault. For the summary that the user sees, it also lists
// the store operations with which a replica claims a task and acknowledges it, and notes what the
// probes cannot test.
func (e *planner) planFaults() {
	m := e.Profile.Work.Tasks
	if m.Finite() {
		e.AddSupported(jobProbes(Params(e.Calm.Scenario)))
		return
	}
	e.AddSupported(Probes(Params(e.Calm.Scenario)))
	for _, step := range []string{Claim, Ack} {
		call := workload.Call{Step: step}
		for _, kind := range Requests(m, step) {
			op, _, _ := strings.Cut(kind, ":")
			call.Ops = append(call.Ops, op)
		}
		if call.Ops == nil {
			e.NoteNotTested("faults in the "+step, "no request was seen to belong to it")
		}
		e.Calls = append(e.Calls, call)
	}
	if declared := e.Subject.Application.TTL; declared > 0 && e.Profile.Takeover.D() > timing.OverdueExpiry(declared.D()) {
		e.Note("an interrupted task waited for more than twice the --ttl, so the time limits count from that")
	}
	if TooShort(m) {
		e.NoteNotTested("faults during a task", "the tasks are over too soon; let each take 0.3s")
	}
	requeues := e.Profile.Takeover > 0 && !e.Profile.Permanent
	if m.Timed && requeues && m.Requeue == "" {
		e.NoteNotTested("a slow task that ends while it is requeued", "no request that names a task was seen to requeue it")
	}
	if !m.Timed {
		e.NoteNotTested("a task that is slow or fails",
			`replace the task's sleep by a POST of its ID, as in: curl -fsS -d "$id" "$`+subjects.WorkVariable+`"`)
	}
}

// noteSlowTask tells the user what became of a slow task, even if that is no finding. It also says what the slow
// tasks have failed to test.
func (e *planner) noteSlowTask() {
	result := func(r script.Reaction) *executor.Result {
		if x := e.Find(workload.ProbeName(script.Point{Step: Work}, fault.SlowTask, r)); x != nil && x.Decided() {
			return x.Result()
		}
		return new(executor.Result)
	}
	declared := result(script.Declared)
	told := result(script.Stays)
	if workload.Accuses(declared) { // the other may have passed by luck
		told = declared
	}
	if fate := fateOfSlowTask(told); fate != "" {
		e.Note("a slow task " + fate)
	}
	if _, run := lastSlowRun(worklog.Tasks(declared.History)); run != nil && run.Stopped > 0 {
		e.NoteNotTested("a task that takes as long as --longest-task", "its replica hung up after "+humanize.Duration(run.Stopped-run.From))
	}
	races := slices.DeleteFunc(slices.Clone(e.Plan()), func(x workload.Planned) bool { return !isSlowRace(new(x.Probe())) || !x.Ran() })
	if len(races) > 0 && !slices.ContainsFunc(races, func(x workload.Planned) bool { return hadSlowRace(x.Result()) }) {
		e.NoteNotTested("a slow task that ends while it is requeued", "no replica requeued it, or its acknowledgment was not seen to succeed")
	}
}

// fateOfSlowTask completes a sentence about the slow task of r. It returns "" if there was none.
func fateOfSlowTask(r *executor.Result) string {
	t, run := lastSlowRun(worklog.Tasks(r.History))
	if t == nil || run.End() == history.Forever {
		return ""
	}
	took := humanize.Duration(run.End() - run.From)
	overrun := slices.IndexFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Overrun > 0 })
	switch again := runAfter(t, run.From); {
	case overrun >= 0:
		return "is safe only if it takes less than " + humanize.Duration(r.Verdict.Symptoms[overrun].Overrun)
	case run.Stopped > 0 && again != nil:
		return "ended after " + took + ", when its replica hung up, and ran again"
	case run.Stopped > 0:
		return "ended after " + took + ", when its replica hung up, and was not seen to run again"
	case again == nil && !workload.Accuses(r):
		return "took " + took + ", and ran once"
	}
	return ""
}

// CheckName returns an error if the name can select no probe of any application with tasks.
func (Workload) CheckName(name string) error {
	// An application has all probes if it has a load, timed tasks of a declared length, and every sort of request in every step.
	const requests = "request\nrequest" + findsOrphan
	m := history.TaskProfile{Loaded: true, Timed: true, Claim: requests, Ack: requests, Requeue: requests}
	for step := range atSites {
		m.Sites += step + "\t1\trequest\n"
	}
	p := history.Params{TTL: time.Second, Profile: &history.Profile{Work: history.Work{Tasks: m}}} // no name depends on the lease
	p.Contract.LongestTask = history.Duration(time.Second)
	possible := slices.Concat(replica.CalmProbes(), Probes(p), jobProbes(p))
	return workload.CheckName(name, possible, "an application with tasks")
}

// noteUnseenTasks tells the user what cannot be checked because the ends of tasks, or their
// submissions by the load, are not seen.
func (e *planner) noteUnseenTasks() {
	m := e.Profile.Work.Tasks
	if !m.Ends {
		e.NoteNotTested("whether a task that has begun finishes, and whether one that a fault repeats had finished", "give --done")
	}
	if m.Finite() {
		return
	}
	if m.Ends && m.AfterTask == "" {
		e.NoteNotTested("whether a task that repeats after a lost connection had been acknowledged", "no acknowledgment was recognized")
	}
	if e.Subject.Application.Exclusive {
		e.NoteNotTested("whether every task begins", "an exclusive job may skip a run")
	} else if m.Submits == "" {
		e.NoteNotTested("whether every task begins",
			"that needs a --load that prints the ID of each task on a line; an ID must contain a digit")
	}
	if m.Ignored != "" {
		e.NoteNotTested(fmt.Sprintf("any task that --load names in a line such as %.80q", m.Ignored),
			"only lines that match "+m.Submits+" count")
	}
}
