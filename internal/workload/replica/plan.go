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

// A CrashFunc plays a probe in which a replica crashes while it works, and returns the checked
// result. It stores in the profile m how long the other replicas needed to take over the work. s is
// the scenario without a probe.
//
// If nobody takes over, a CrashFunc may try again, and give the replicas more time to become ready
// before the crash. It must not do so if the argument "strict" is true.
type CrashFunc func(
	ctx context.Context, play PlayFunc, s scenario.Scenario, m *history.Profile, strict bool,
) (*executor.Result, error)

// Measure measures an application with two runs. The result "calm" is the run without a fault, and
// its Scenario.Probe has the profile. The result "crash" is the run that measureCrash returns. It
// may be nil if the run without a fault already has a violation.
func Measure(
	ctx context.Context, play PlayFunc, s scenario.Scenario, strict bool, measureCrash CrashFunc,
) (calm, crash *executor.Result, err error) {
	s.Probe = &script.Probe{Script: InTurn}
	if calm, err = play(s); err != nil {
		return nil, nil, err
	}
	workload.Judge(ctx, calm)
	// After a violation without a fault, a crash would show nothing new, so stop here. A replica
	// that has merely exited with an error is an exception: the other replicas can still be tested.
	grave := func(s verdict.Symptom) bool { return s.Violates() && s.Kind != verdict.ReplicaFails }
	if slices.ContainsFunc(calm.Verdict.Symptoms, grave) {
		return calm, nil, nil
	}
	crash, err = measureCrash(ctx, play, s, &calm.Scenario.Probe.Profile, strict)
	// If the run without a fault had a violation, the same problem has probably made measureCrash
	// fail. Drop the error in that case, so that the violation is reported.
	if err != nil && (calm.Outcome.Status != executor.ProbeViolation || ctx.Err() != nil) {
		return nil, nil, err
	}
	return calm, crash, nil
}

// PlayCrash plays and checks the probe of s, and returns the last run. It repeats the probe if the
// server does not start, or if hit(r) is false, which means that the crash came at the wrong moment.
// It makes at most workload.Attempts runs.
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

// Run plans the probes, and runs them all. It adds the two probes that have no fault, and calls
// planFaults to add the others.
//
// The argument "lease" is the ttl with which the probes are checked. It serves only to estimate how
// long the probes will take.
func (e *Planner) Run(ctx context.Context, lease time.Duration, planFaults func()) error {
	// Deferred, because an exploration that ends early may still get a summary with notes.
	defer e.noteFailsIfHeld()
	if e.crash == nil {
		// The replicas have failed even without a fault, so report only that run.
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
	// Estimate the duration. The length of one probe is derived from that of the run with the crash.
	// The probes are assumed to run in waves, in which each worker runs one probe. One more wave is
	// added for the runs that confirm the findings.
	each := timing.ApplicationProbe(e.crash.Counters.Wall, limits.WorkLimit(e.Profile, lease))
	probes := len(e.Selected())
	workers := e.Workers(executor.Fresh)
	waves := time.Duration((probes+workers-1)/workers + 1)
	e.RampUp()
	e.Notify(fmt.Sprintf("%s will take about %s on an idle host, and several times that on a busy one. A shorter lease saves time.",
		humanize.Counted(probes, "probe"), (waves * each).Round(10*time.Second)))
	return e.RunAll(ctx)
}

// noteFailsIfHeld warns the user if any probe assumed that a replica exits with an error when the
// lock is held (Work.FailsIfHeld). Under that assumption, the checker excuses a replica that fails
// before it has worked. The note is added even if no replica was excused.
func (e *Planner) noteFailsIfHeld() {
	assumed := func(x workload.Planned) bool { return x.Ran() && x.Result().Scenario.Probe.Profile.Work.FailsIfHeld }
	if slices.ContainsFunc(e.Plan(), assumed) {
		e.Note("the program is assumed to exit with an error if the lock is held, " +
			"so a replica that fails before it works is not reported")
	}
}

// adoptViolations makes sure that a violation which was seen while measuring is reported. It adopts
// each run with a violation: the run then counts as if it had been a planned run of its probe.
func (e *Planner) adoptViolations() {
	for _, r := range e.Crashes {
		// A missing takeover (verdict.Stuck) counts only in the last run with a crash. In an earlier
		// run, the surviving replica may not have been ready yet.
		counts := func(s verdict.Symptom) bool { return s.Violates() && (r == e.crash || s.Kind != verdict.Stuck) }
		if slices.ContainsFunc(r.Verdict.Symptoms, counts) {
			e.Adopt(r)
		}
	}
	// A violation without any fault is reported even if the user has selected only other probes.
	if e.Calm.Outcome.Status == executor.ProbeViolation {
		e.Adopt(e.Calm)
		e.Add(*e.Calm.Scenario.Probe).SetOptional(false)
	}
}

// AddSupported plans each of the given probes whose fault can be injected with this backend and its
// protocol. It records the faults of the remaining probes as unsupported.
func (e *Planner) AddSupported(probes []script.Probe) {
	kind, _ := backend.Find(e.Backends, e.Scenario.Backend) // cannot fail, because the measurement has used the backend
	lacks, _ := world.Lacks(kind, e.Subject)                // after an error, unsupported probes may be planned, and fail when played
	parsed := slices.ContainsFunc(e.Calm.Requests, func(q wire.Request) bool { return !q.Opaque })
	conflicts := slices.ContainsFunc(e.Calm.Requests, func(q wire.Request) bool { return q.Conflicts })
	for _, p := range probes {
		switch err := lacks.Check(p.Fault); {
		case err != nil && len(e.Only) == 0:
			// The backend cannot inject the fault. If the user has selected probes (e.Only), this case
			// is skipped, so that a selection can still find the probe.
			e.Unsupported[p.FaultName()] = err.Error()
		case faulttable.Describe(p.Fault.Effect).Answers && !parsed, faulttable.Describe(p.Fault.Effect).NeedsProtocol && !conflicts:
			e.Unsupported[p.FaultName()] = "the proxy knows no such error for the lock's requests"
		default:
			e.Add(p)
		}
	}
}
