package replica

// This file has the measuring and planning that the workloads for applications share. An application
// is measured first by a run without a fault, and then by a run in which a replica crashes. The probes
// that the first run is enough to plan start beside the second. After that, the whole list is planned.

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A PlayFunc plays the probe of a scenario, for one application.
type PlayFunc func(scenario.Scenario) (*executor.Result, error)

// A CrashFunc plays a probe in which a replica crashes while it works, and returns the result with
// the checker's verdict. It stores in the profile m how long the other replicas needed to take over
// the work. The function sets s.Probe itself.
//
// If no replica takes over, the others may not have been ready yet when the crash came. So a
// CrashFunc may try again with a later crash. If the strict parameter is true, which means that
// the user gave --strict, it must first repeat the early crash, so that the missing takeover can be
// confirmed.
type CrashFunc func(
	ctx context.Context, play PlayFunc, s scenario.Scenario, m *history.Profile, strict bool,
) (*executor.Result, error)

// Measure measures an application with two runs. The first result is the run without a fault, and
// its Scenario.Probe has the profile. The second result is the run that measureCrash returns. It
// may be nil if the run without a fault already has a violation.
func Measure(
	ctx context.Context, play PlayFunc, s scenario.Scenario, strict bool, measureCrash CrashFunc,
) (calm, crash *executor.Result, err error) {
	s.Probe = &script.Probe{Script: InTurn}
	if calm, err = play(s); err != nil {
		return nil, nil, err
	}
	workload.Judge(ctx, calm)
	// If the replicas violate a property even without a fault, a crash would show nothing new, so
	// stop here. But go on if the only violation is that a replica has exited with an error
	// (verdict.ReplicaFails), because the other replicas can still be tested.
	grave := func(s verdict.Symptom) bool { return s.Violates() && s.Kind != verdict.ReplicaFails }
	if slices.ContainsFunc(calm.Verdict.Symptoms, grave) {
		return calm, nil, nil
	}
	crash, err = measureCrash(ctx, play, s, &calm.Scenario.Probe.Profile, strict)
	// Return an error of measureCrash, except in one case. A replica may have exited with an error in
	// the run without a fault, which is the one violation that the test above lets pass. Unless ctx has
	// ended, measureCrash has then probably failed for the same reason. Its error would end the
	// exploration before the violation is reported, so the error is dropped.
	if err != nil && (calm.Outcome.Status != executor.ProbeViolation || ctx.Err() != nil) {
		return nil, nil, err
	}
	return calm, crash, nil
}

// PlayCrash plays and checks s.Probe, a probe with a crash, and returns the last run. The hit
// function reports whether the crash in a run came at the intended moment, such as while the victim was
// the leader. PlayCrash repeats the probe if hit(r) is false, or if the server does not start. It
// makes at most workload.Attempts runs.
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

// A Planner measures an application, plans its probes and runs them. It does the part of an
// exploration that is the same for all applications. A workload calls MeasureApplication, and then
// Run.
type Planner struct {
	*workload.Exploration
	// Calm is the run without a fault.
	Calm *executor.Result
	// Crashes are all runs of the measurement that had a crash, in order.
	Crashes []*executor.Result
	// fails is set if the replicas have failed even without a fault, so that no crash was measured.
	fails bool
}

// MeasureApplication measures the application as the function Measure does, and sets the profile. Between
// the two runs it calls planEarly, which should call PlanEarly.
//
// If the user has selected probes, and needsTakeover is false for all of them, no crash is measured. The
// time of a takeover then stays 0, for which the checker has its most generous limits.
func (e *Planner) MeasureApplication(
	ctx context.Context, measureCrash CrashFunc, planEarly func(), needsTakeover func(script.Probe) bool,
) error {
	skipped := false
	measureIfNeeded := func(ctx context.Context, play PlayFunc, s scenario.Scenario, m *history.Profile, strict bool) (*executor.Result, error) {
		planEarly()
		skipped = e.SelectsOnly(func(p script.Probe) bool { return !needsTakeover(p) })
		if skipped {
			return nil, nil
		}
		// Measure again if stalls have inflated the time of the takeover.
		unmeasured := *m
		measure := func() (*executor.Result, error) {
			*m = unmeasured
			return measureCrash(ctx, play, s, m, strict)
		}
		return e.untilUnspoiled(ctx, measure, func(r *executor.Result) bool { return spoilsTakeover(r, *m) })
	}
	play := func(s scenario.Scenario) (*executor.Result, error) { return e.play(ctx, *s.Probe) }
	_, crash, err := Measure(ctx, play, e.Scenario, e.Strict, measureIfNeeded)
	if err != nil {
		return err
	}
	e.fails = crash == nil && !skipped
	e.Profile = e.Calm.Scenario.Probe.Profile
	e.Measured = true
	e.Server = e.Calm.Server
	return nil
}

// play plays one run of the measurement, and remembers it. It repeats the run without a fault if stalls have
// spoiled the profile which that run has measured.
func (e *Planner) play(ctx context.Context, p script.Probe) (*executor.Result, error) {
	a := workload.Assignment{Probe: p, Placement: e.Placement}
	if p.HasFault() {
		return e.AwaitCrash(ctx, e.Measure(a))
	}
	return e.untilUnspoiled(ctx, func() (*executor.Result, error) {
		await := e.Measure(a)
		e.Measuring("how the replicas work without a fault")
		results, err := await(ctx)
		if err != nil {
			return nil, err
		}
		e.Calm = results[0]
		return e.Calm, nil
	}, spoilsProfile)
}

// AwaitCrash waits for a run of the measurement that has a crash, and adds it to e.Crashes. The await
// function is the result of Measure for that run.
func (e *Planner) AwaitCrash(ctx context.Context, await func(context.Context) ([]*executor.Result, error)) (*executor.Result, error) {
	e.Measuring("how the replicas recover from a crash")
	calm := e.Calm.Params
	slow := time.AfterFunc(calm.End+limits.StartupTime+timing.OverdueExpiry(calm.TTL), func() {
		limit := limits.TakeoverLimit(*calm.Profile, calm.TTL)
		e.Notify("The run with a crash may wait for " + humanize.Duration(limit) + " for another replica to take over.")
	})
	defer slow.Stop()
	results, err := await(ctx)
	if err != nil {
		return nil, err
	}
	e.Crashes = append(e.Crashes, results[0])
	return results[0], nil
}

// PlanEarly replaces the plan by the probes without a fault and the given ones, which then run with the
// guess while the measurement goes on.
func (e *Planner) PlanEarly(guess workload.Guess, probes []script.Probe) {
	e.Replan(guess)
	for _, p := range e.ForContract(append(CalmProbes(), probes...)...) {
		e.Add(p)
	}
	e.SelectEarly()
}

// SelectsOnly reports whether the user has selected probes of the early plan by their whole names, and
// the condition is true of them all. A baseline needs the IDs of a whole run, and so the whole profile.
func (e *Planner) SelectsOnly(condition func(script.Probe) bool) bool {
	return len(e.Only) > 0 && !e.Exhaustive && !slices.ContainsFunc(e.Only, func(name string) bool {
		x := e.Find(name)
		return x == nil || !condition(x.Probe())
	})
}

// Run plans the probes, and runs them all. It adds the two probes that have no fault, and calls
// planFaults to add the others.
//
// The lease argument is the ttl with which the probes are checked. It serves only to advise the
// user.
func (e *Planner) Run(ctx context.Context, lease time.Duration, planFaults func()) error {
	// noteFailsIfHeld looks at the probes that have run, so call it last. Call it after an error too,
	// because the user may still get a summary of those probes.
	defer e.noteFailsIfHeld()
	e.Replan(workload.Guess{})
	if e.fails {
		e.Add(script.Probe{Script: InTurn})
		e.Incomplete = "the probes with a fault were left out, since the replicas fail without one"
		return e.RunAll(ctx)
	}
	for _, p := range CalmProbes() {
		e.Add(p)
	}
	planFaults()
	e.NoteNoRequests(e.Calm, "{shared}", true)
	err := e.Select(nil)
	e.excuseMissingTakeovers()
	if err != nil {
		return err
	}
	e.AdviseShorterLease(lease)
	return e.RunAll(ctx)
}

// noteFailsIfHeld adds a note for the user if any probe ran with history.Work.FailsIfHeld set. That
// field says that the application exits with an error, instead of waiting, when another replica has
// the lock. The checker then does not report a process that fails before it has worked, so a real
// failure at start-up can go unnoticed. The note is added even if no process has failed.
func (e *Planner) noteFailsIfHeld() {
	assumed := func(x workload.Planned) bool { return x.Ran() && x.Result().Scenario.Probe.Profile.Work.FailsIfHeld }
	if slices.ContainsFunc(e.Plan(), assumed) {
		e.Note("the program exits with an error if the lock is held, " +
			"so a replica that fails before it works may not be reported")
	}
}

// excuseMissingTakeovers excuses the runs of the measurement in which nobody took over, if a later one has
// had a takeover. The surviving replica may not have been ready yet. With --strict, such a run is still
// reported if the measurement then had to give the replica more time.
func (e *Planner) excuseMissingTakeovers() {
	if len(e.Crashes) == 0 || e.Profile.Permanent {
		return
	}
	missed := func(s verdict.Symptom) bool { return s.Kind == verdict.Stuck && s.Violates() }
	for _, r := range e.Crashes[:len(e.Crashes)-1] {
		if !slices.ContainsFunc(r.Verdict.Symptoms, missed) {
			continue
		}
		r.Params.LaterTakeover = true
		workload.Judge(context.Background(), r)
		r.Outcome.Superseded = !e.Strict || r.Scenario.Probe.Profile.Work.Ready >= e.Profile.Work.Ready
		if !r.Outcome.Superseded {
			e.Add(*r.Scenario.Probe).SetOptional(false)
		}
	}
}

// Recheck checks the run r again with the profile m. The params function is that of r's workload; see Params.
func Recheck(r *executor.Result, m history.Profile, params func(scenario.Scenario) history.Params) {
	r.Scenario.Probe.Profile = m
	observed := r.Params
	r.Params = params(r.Scenario)
	r.Params.End, r.Params.Stalls = observed.End, observed.Stalls
	r.Params.InterruptedAt, r.Params.LaterTakeover = observed.InterruptedAt, observed.LaterTakeover
	r.Params.Unreadable = observed.Unreadable
	workload.Judge(context.Background(), r)
}

// AddSupported plans each of the given probes whose fault can be injected with this backend and its
// protocol. It records the faults of the remaining probes as unsupported. The protocol matters if a
// fault replaces a reply by an error, because the proxy must know how to write that error.
func (e *Planner) AddSupported(probes []script.Probe) {
	kind, _ := backend.Find(e.Backends, e.Scenario.Backend) // cannot fail, because the measurement has used the backend
	lacks, _ := world.Lacks(kind, e.Subject)                // after an error, unsupported probes may be planned, and fail when played
	parsed := slices.ContainsFunc(e.Calm.Requests, func(q wire.Request) bool { return !q.Opaque })
	conflicts := slices.ContainsFunc(e.Calm.Requests, func(q wire.Request) bool { return q.Conflicts })
	for _, p := range e.ForContract(probes...) {
		switch err := lacks.Check(p.Fault); {
		case err != nil && len(e.Only) == 0:
			// The backend cannot inject the fault, so leave the probe out. This case does not apply if the
			// user has selected probes by name (e.Only). The user may have named this very probe, and would
			// be told that no such probe exists. The probe is then found to be unsupported only when it is
			// played.
			e.Unsupported[p.FaultName()] = err.Error()
		case p.Fault.Effect.Info().Answers && !parsed, p.Fault.Effect.Info().NeedsProtocol && !conflicts:
			e.Unsupported[p.FaultName()] = workload.NotInProtocol
		default:
			e.Add(p)
		}
	}
}
