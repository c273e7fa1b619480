package tasks

// This file lets the probes start while the application is being measured. If the user has declared the ttl,
// they start after a glance (see glance.go), beside the first run and the run that measures the takeover.
// Otherwise they start after the first run.

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// measure finds the profile of the application.
func (e *planner) measure(ctx context.Context) error {
	glanced, err := e.glance(ctx)
	if err != nil {
		return err
	}
	planEarly := func() { e.planEarly(e.Calm.Scenario.Probe.Profile, true) }
	err = e.MeasureApplication(ctx, e.measureCrash, planEarly, script.Probe.HasFault)
	if glanced && e.Calm == nil && errors.Is(err, executor.ErrSetup) {
		// The first run has found a mistake that the glance had missed. Nothing that the other runs have
		// shown counts, because the mistake may have caused it.
		return workload.WrongKind(err)
	}
	return err
}

// glance plays the glance, if the probes can start after it. It then plans them, and begins the run that
// measures the takeover. It reports whether the glance has had a result.
func (e *planner) glance(ctx context.Context) (bool, error) {
	app := e.Subject.Application
	// A glance cannot tell the first tasks of a job from endless ones.
	mayBeJob := app.Load == "" && !app.DescribesTasks()
	if app.TTL == 0 || mayBeJob || replica.Collide(app, e.Scenario.Backend, e.Backends) {
		return false, nil
	}
	e.Measuring("how the replicas take their first tasks")
	// The assumed takeover tells the script to stop after a glance.
	first := script.Probe{Script: replica.InTurn, Profile: assume(history.Profile{}, app.TTL)}
	results, err := e.Measure(workload.Assignment{Probe: first, Placement: e.Placement})(ctx)
	switch {
	case errors.Is(err, executor.ErrSetup), ctx.Err() != nil:
		return false, err
	case err != nil:
		return false, nil // the first run will meet the same trouble if it matters, and explain it
	case workload.Accuses(results[0]):
		return true, nil // the probes would only blame their faults for what happens without any
	}
	e.glanced = results[0].Scenario.Probe.Profile
	e.planEarly(e.glanced, false)
	if !e.SelectsOnly(func(p script.Probe) bool { return !p.HasFault() }) {
		e.awaitCrash = e.Measure(workload.Assignment{Probe: replica.CrashProbe(Work, e.glanced), Placement: e.Placement})
	}
	return true, nil
}

// planEarly plans the probes that the profile m is enough for, assuming that a takeover takes one ttl. The
// parameter sure is false for the profile of a glance, which may have missed a mistake in the set-up.
func (e *planner) planEarly(m history.Profile, sure bool) {
	p := e.params(m)
	guess := workload.GuessTakeover(assume(m, history.Duration(p.TTL)))
	if !sure {
		guess.Extremes = nil
	}
	if m.Work.Tasks.Finite() { // its runs end as soon as the job does, so an early one would be no shorter
		e.PlanEarly(guess, nil)
		return
	}
	e.PlanEarly(guess, Probes(p))
}

// measureCrash is like MeasureCrash, but uses the run that was begun after the glance, if that will do.
func (e *planner) measureCrash(
	ctx context.Context, play replica.PlayFunc, s scenario.Scenario, m *history.Profile, strict bool,
) (*executor.Result, error) {
	await := e.awaitCrash
	e.awaitCrash = nil // the measurement is repeated if stalls spoil it
	if await == nil || !playsAlike(e.params(e.glanced), e.params(*m)) {
		return MeasureCrash(ctx, play, s, m, strict)
	}
	crash, err := e.AwaitCrash(ctx, await)
	if err != nil || !hitsTask(crash) {
		return MeasureCrash(ctx, play, s, m, strict)
	}
	recheck(crash, *m)
	storeTakeover(m, crash, s.TTL)
	return crash, nil
}

// Revise checks r with the profile m. No early run has waited long enough, because its script is shorter
// than that of a whole run.
func (Workload) Revise(r *executor.Result, m history.Profile) (waited bool) {
	played := *r.Params.Profile
	if played.Takeover == 0 { // a run of the measurement keeps its generous limits
		m.Takeover, m.Permanent = 0, false
		m.Lease = played.Lease
		m.Work.Tasks.Failover, m.Work.Tasks.Requeue = 0, ""
	}
	switch {
	case !seesAlike(played.Work, m.Work):
		r.History = nil // its tasks are not those of the application
		r.Skip("the run began before the tasks could be recognized")
		workload.Judge(context.Background(), r)
	case played != m:
		recheck(r, m)
	}
	return false
}

// seesAlike reports whether runs with these two profiles recognize the same tasks.
func seesAlike(a, b history.Work) bool {
	return a.AmbiguousWork == b.AmbiguousWork && a.Tasks.Submits == b.Tasks.Submits &&
		a.Tasks.Timed == b.Tasks.Timed && a.Tasks.Total == b.Tasks.Total
}

// playsAlike reports whether a run that was played with the parameters of the glance can stand in for
// one with those of the first run. It must have recognized the same tasks, treated the replicas in the
// same way, and waited long enough for a lost task.
func playsAlike(glanced, measured history.Params) bool {
	g := glanced.Profile.Work
	m := measured.Profile.Work
	sameScript := g.Job == m.Job && TooShort(g.Tasks) == TooShort(m.Tasks)
	return seesAlike(g, m) && sameScript && timing.Beyond(limits.TaskTimeout(&glanced)) > limits.TaskTimeout(&measured)
}

// recheck gives the run r the profile m, and checks r again. Unlike the profile of a glance, m tells which
// of its requests are acknowledgments.
func recheck(r *executor.Result, m history.Profile) {
	if r.Params.Profile.Work.Tasks.AfterTask == "" {
		x := newTraffic(r.Requests, worklog.Tasks(r.History), redact.FromProcess())
		r.AddEvents(x.acknowledgments(kindsIn(m.Work.Tasks.AfterTask)))
	}
	m.Work.FailsIfHeld = m.Work.FailsIfHeld || r.Params.Profile.Work.FailsIfHeld
	replica.Recheck(r, m, Params)
}

// params returns the parameters of a run without a fault that has the profile m.
func (e *planner) params(m history.Profile) history.Params {
	s := e.Scenario
	s.Probe = &script.Probe{Script: replica.InTurn, Profile: m}
	return Params(s)
}
