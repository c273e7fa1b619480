package tasks

// This file measures how long it takes after a crash until the interrupted task begins again. It also
// plans the probes that probes.go lists, and tells the user what those probes cannot test.

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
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
	e := &planner{Planner: replica.Planner{Exploration: exploration}}
	if err := e.measure(ctx); err != nil {
		return err
	}
	e.noteUnseenTasks()
	return e.Run(ctx, Params(e.Calm.Scenario).TTL, e.planFaults)
}

// MeasureCrash is the replica.CrashFunc of this workload. It plays and returns a run in which a
// replica crashes during a task. It stores the time from the crash until that task began again in the
// profile m, as both m.Takeover and m.Lease. If the task never began again, it stores the ttl in both
// fields, and sets m.Permanent. It also measures the failover; see measureFailover.
func MeasureCrash(
	ctx context.Context, play replica.PlayFunc, s scenario.Scenario, m *history.Profile, _ bool,
) (*executor.Result, error) {
	s.Probe = new(crashProbe(*m))
	crash, err := replica.PlayCrash(ctx, play, s, hitsTask)
	if err != nil {
		return nil, err
	}
	storeTakeover(m, crash, s.TTL)
	return crash, nil
}

// crashProbe returns the probe that measures the takeover, with the profile m.
func crashProbe(m history.Profile) script.Probe {
	return script.Probe{
		Script:  replica.InTurn,
		Point:   script.Point{Step: Work},
		Fault:   fault.Fault{Effect: fault.Crash},
		Profile: m,
	}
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

// storeTakeover stores in m what a run of crashProbe has shown; see MeasureCrash.
func storeTakeover(m *history.Profile, crash *executor.Result, ttl history.Duration) {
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
	if !e.Profile.Permanent && m.Ends && m.Length < e.Profile.Takeover {
		e.NoteNotTested("a task that outlasts its lease", "if yours can, do a second run with such a task")
	}
}

// CheckName returns an error if the name can select no probe of any application with tasks.
func (Workload) CheckName(name string) error {
	// An application has all probes if it has a load, and every sort of request in every step.
	const requests = "request\nrequest" + findsOrphan
	m := history.TaskProfile{Loaded: true, Claim: requests, Ack: requests, Requeue: requests}
	p := history.Params{TTL: time.Second, Profile: &history.Profile{Work: history.Work{Tasks: m}}} // no name depends on the lease
	possible := append([]script.Probe{{Script: replica.InTurn}, {Script: replica.Together}}, Probes(p)...)
	return workload.CheckName(name, possible, "an application with tasks")
}

// noteUnseenTasks tells the user what cannot be checked because the ends of tasks, or their
// submissions by the load, are not seen.
func (e *planner) noteUnseenTasks() {
	m := e.Profile.Work.Tasks
	if !m.Ends {
		e.NoteNotTested("whether a task that has begun finishes, and whether one that a fault repeats had finished", "give --done")
	}
	if m.Ends && m.AfterTask == "" {
		e.NoteNotTested("whether a task that repeats after a lost connection had been acknowledged", "no acknowledgment was recognized")
	}
	if m.Submits == "" {
		e.NoteNotTested("whether every task begins",
			"that needs a --load that prints the ID of each task on a line; an ID must contain a digit")
	}
	if m.Ignored != "" {
		e.NoteNotTested(fmt.Sprintf("any task that --load names in a line such as %.80q", m.Ignored),
			"only lines that match "+m.Submits+" count")
	}
}
