package replica

// This file has the measuring and planning that the workloads for applications share. An application
// is measured by two runs, one without a fault and one with a crash. All probes are then planned at
// once.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A PlayFunc plays the probe of a scenario, for one application.
type PlayFunc func(scenario.Scenario) (*executor.Result, error)

// A CrashFunc returns a checked run in which a replica crashes while it works, and adds to the profile
// m how long the other replicas took to make up for that. s is the scenario without a probe. If
// strict is set, a replica gets no extra time to become ready.
type CrashFunc func(
	ctx context.Context, play PlayFunc, s scenario.Scenario, m *history.Profile, strict bool,
) (*executor.Result, error)

// Measure measures an application with two runs. calm is a run without a fault, and its
// Scenario.Probe has the profile. crash is the result of measureCrash, or nil if calm has a violation
// that leaves nothing to learn from faults. The errors are those of play and measureCrash.
func Measure(
	ctx context.Context, play PlayFunc, s scenario.Scenario, strict bool, measureCrash CrashFunc,
) (calm, crash *executor.Result, err error) {
	s.Probe = &script.Probe{Script: InTurn}
	if calm, err = play(s); err != nil {
		return nil, nil, err
	}
	workload.Judge(ctx, calm)
	// Go on if a replica has merely failed, because that says nothing about what the others do under
	// faults.
	grave := func(s verdict.Symptom) bool { return s.Violates() && s.Kind != verdict.ReplicaFails }
	if slices.ContainsFunc(calm.Verdict.Symptoms, grave) {
		return calm, nil, nil
	}
	crash, err = measureCrash(ctx, play, s, &calm.Scenario.Probe.Profile, strict)
	// If calm has a violation, an error is taken for its consequence, and the violation is reported.
	if err != nil && (calm.Outcome.Status != executor.ProbeViolation || ctx.Err() != nil) {
		return nil, nil, err
	}
	return calm, crash, nil
}

// PlayCrash plays and checks the probe of s until its server starts and hit reports that the crash
// has hit as intended, but at most workload.Attempts times. It returns the last run.
func PlayCrash(
	ctx context.Context, play PlayFunc, s scenario.Scenario, hit func(*executor.Result) bool,
) (r *executor.Result, err error) {
	for range workload.Attempts {
		if r, err = play(s); errors.Is(err, world.ErrOpen) {
			continue
		}
		if err != nil {
			return nil, err
		}
		workload.Judge(ctx, r)
		if hit(r) {
			break
		}
	}
	return r, err
}

// A Planner has what the explorations of all applications do alike. A workload calls
// MeasureApplication, and then Run.
type Planner struct {
	*workload.Exploration
	// Calm is the run without a fault.
	Calm *executor.Result
	// Crashes are all runs of the measurement that had a crash, in order.
	Crashes []*executor.Result
	// crash is the run in which the takeover was measured. It is nil if the replicas fail even without
	// a fault.
	crash *executor.Result
}

// MeasureApplication measures the application as the function Measure does, and sets the profile.
func (e *Planner) MeasureApplication(ctx context.Context, measureCrash CrashFunc) (err error) {
	play := func(s scenario.Scenario) (*executor.Result, error) {
		r, err := e.PlayNow(ctx, workload.Assignment{Probe: *s.Probe, Samples: 1})
		if err == nil && s.Probe.HasFault() {
			e.Crashes = append(e.Crashes, r)
		}
		return r, err
	}
	if e.Calm, e.crash, err = Measure(ctx, play, e.Scenario, e.Strict, measureCrash); err != nil {
		return err
	}
	e.Profile = e.Calm.Scenario.Probe.Profile
	e.Server = e.Calm.Server
	return nil
}

// Run plans the two probes without a fault, calls planFaults to plan the others, and runs them all.
// lease is the TTL with which the probes are checked, for an estimate of how long they take.
func (e *Planner) Run(ctx context.Context, lease time.Duration, planFaults func()) error {
	// A run that ends early may still get a summary, which then needs this note too.
	defer e.noteFailsIfHeld()
	if e.crash == nil {
		e.Adopt(e.Calm)
		e.Incomplete = "no fault was injected, since the replicas fail without one"
		return e.RunAll(ctx)
	}
	e.Add(script.Probe{Script: InTurn})
	e.Add(script.Probe{Script: Together})
	planFaults()
	e.NoteNoRequests(e.Calm, "{shared}", true)
	if err := e.Select(nil); err != nil {
		return err
	}
	e.adoptViolations()
	// A probe lasts about as long as the run with the crash did. The probes run in waves, and one more
	// wave confirms the findings.
	each := timing.ApplicationProbe(e.crash.Counters.Wall, limits.WorkLimit(e.Profile, lease))
	probes := len(e.Selected())
	workers := e.Workers(executor.Fresh)
	waves := time.Duration((probes+workers-1)/workers + 1)
	e.RampUp()
	e.Notify(fmt.Sprintf("%s will take about %s on an idle host, and several times that on a busy one. A shorter lease saves time.",
		humanize.Counted(probes, "probe"), (waves * each).Round(10*time.Second)))
	return e.RunAll(ctx)
}

// noteFailsIfHeld adds a note if any probe was checked with a profile that has Work.FailsIfHeld set,
// whether or not a replica failed in that probe. The flag makes the checker excuse a replica that
// fails before it has worked.
func (e *Planner) noteFailsIfHeld() {
	assumed := func(x workload.Planned) bool { return x.Ran() && x.Result().Scenario.Probe.Profile.Work.FailsIfHeld }
	if slices.ContainsFunc(e.Plan(), assumed) {
		e.Note("the program is assumed to exit with an error if the lock is held, " +
			"so a replica that fails before it works is not reported")
	}
}

// adoptViolations counts the runs of the measurement that have a violation as runs of their probes.
func (e *Planner) adoptViolations() {
	for _, r := range e.Crashes {
		// That nobody took over counts only in the last crash, which has waited for longer than any
		// probe will. In an earlier crash, the other replica may not have been ready.
		counts := func(s verdict.Symptom) bool { return s.Violates() && (r == e.crash || s.Kind != verdict.Stuck) }
		if slices.ContainsFunc(r.Verdict.Symptoms, counts) {
			e.Adopt(r)
		}
	}
	// A violation without any fault is reported whatever the user has selected.
	if e.Calm.Outcome.Status == executor.ProbeViolation {
		e.Adopt(e.Calm)
		e.Add(*e.Calm.Scenario.Probe).SetOptional(false)
	}
}

// AddSupported plans those of the probes whose faults can be injected with this backend and
// protocol, and records the other faults as unsupported.
func (e *Planner) AddSupported(probes []script.Probe) {
	kind, _ := backend.Find(e.Backends, e.Scenario.Backend) // cannot fail, because the measurement has used the backend
	lacks, _ := world.Lacks(kind, e.Subject)                // after an error, a probe that cannot run says so itself
	parsed := slices.ContainsFunc(e.Calm.Requests, func(q wire.Request) bool { return !q.Opaque })
	conflicts := slices.ContainsFunc(e.Calm.Requests, func(q wire.Request) bool { return q.Conflicts })
	for _, p := range probes {
		switch err := lacks.Check(p.Fault); {
		case err != nil && len(e.Only) == 0:
			e.Unsupported[p.FaultName()] = err.Error()
		case faulttable.Describe(p.Fault.Effect).Answers && !parsed, faulttable.Describe(p.Fault.Effect).NeedsProtocol && !conflicts:
			e.Unsupported[p.FaultName()] = "the proxy knows no such error for the lock's requests"
		default:
			e.Add(p)
		}
	}
}
