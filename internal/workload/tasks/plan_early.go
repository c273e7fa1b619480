package tasks

// This file starts early if the user has declared the ttl. After a glance at the application (see
// glance.go), three things run side by side: the first run, the run that measures the takeover, and
// previews of the probes that most often find bugs.

import (
	"context"
	"errors"
	"slices"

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

// measureEarly is like MeasureApplication, but begins with a glance.
func (e *planner) measureEarly(ctx context.Context) error {
	// The assumed takeover tells the script to stop after a glance.
	first := script.Probe{Script: replica.InTurn, Profile: e.assumedProfile(history.Profile{})}
	e.Measuring("how the replicas take their first tasks")
	glance, err := e.PlayNow(ctx, workload.Assignment{Probe: first, Sample: true})
	switch {
	case err == nil:
	case errors.Is(err, executor.ErrSetup), ctx.Err() != nil:
		return err
	default:
		// The first run will meet the same trouble if it matters, and explain it.
		return e.MeasureApplication(ctx, MeasureCrash)
	}
	// If the replicas fail even without a fault, previews would only blame their faults for that.
	measureCrash := replica.CrashFunc(MeasureCrash)
	if !workload.Accuses(glance) {
		measureCrash = e.startEarly(glance.Scenario.Probe.Profile)
	}
	err = e.MeasureApplication(ctx, measureCrash)
	if e.Calm == nil && errors.Is(err, executor.ErrSetup) {
		// The first run has found a mistake that the glance had missed. Nothing that the other runs have
		// shown counts, because the mistake may have caused it.
		return workload.WrongKind(err)
	}
	if err != nil {
		return err
	}
	recheck(ctx, glance, e.Profile)
	if workload.Accuses(glance) {
		e.Adopt(glance)
	}
	return nil
}

// startEarly begins the run that measures the takeover, and the previews, with the profile of the glance.
// It returns the replica.CrashFunc that completes the measurement after the first run.
func (e *planner) startEarly(glanced history.Profile) replica.CrashFunc {
	probe := crashProbe(glanced)
	awaitCrash := e.Begin(workload.Assignment{Probe: probe, Sample: true})
	e.PreviewLikely(append(replica.CalmProbes(), Probes(e.params(glanced))...), probe, e.assumedProfile(glanced))
	used := false
	return func(ctx context.Context, play replica.PlayFunc, s scenario.Scenario, m *history.Profile, strict bool) (*executor.Result, error) {
		if used { // stalls have spoiled the measurement, and it is being repeated
			return MeasureCrash(ctx, play, s, m, strict)
		}
		used = true
		// The first run has shown which requests claim and acknowledge a task, so the probes that aim at
		// those requests can be previewed too. If the crash has lost a task, they have over a minute.
		previewed := func(p script.Probe) bool { return p.Point.Index == 0 }
		e.PreviewLikely(slices.DeleteFunc(Probes(e.params(*m)), previewed), probe, e.assumedProfile(*m))
		if !playsAlike(e.params(glanced), e.params(*m)) {
			return MeasureCrash(ctx, play, s, m, strict)
		}
		e.Measuring("how the replicas recover from a crash")
		crash, err := awaitCrash(ctx)
		if err != nil || !hitsTask(crash) {
			return MeasureCrash(ctx, play, s, m, strict)
		}
		recheck(ctx, crash, *m)
		e.Crashes = append(e.Crashes, crash)
		storeTakeover(m, crash, s.TTL)
		return crash, nil
	}
}

// playsAlike reports whether a run that was played with the parameters of the glance can stand in for
// one with those of the first run. It must have recognized the same tasks, treated the replicas in the
// same way, and waited long enough for a lost task.
func playsAlike(glanced, measured history.Params) bool {
	g := glanced.Profile.Work
	m := measured.Profile.Work
	sameTasks := g.AmbiguousWork == m.AmbiguousWork && g.Tasks.Submits == m.Tasks.Submits
	sameScript := g.Job == m.Job && TooShort(g.Tasks) == TooShort(m.Tasks)
	return sameTasks && sameScript && timing.Beyond(limits.TaskTimeout(&glanced)) > limits.TaskTimeout(&measured)
}

// recheck gives the run r the profile m in place of that of the glance, and checks r again. Only m tells
// which of its requests are acknowledgments.
func recheck(ctx context.Context, r *executor.Result, m history.Profile) {
	x := newTraffic(r.Requests, worklog.Tasks(r.History), redact.FromProcess())
	r.AddEvents(x.acknowledgments(kindsIn(m.Work.Tasks.AfterTask)))
	r.Scenario.Probe.Profile = m
	workload.Recheck(ctx, r, m)
}

// assumedProfile returns the profile m with the takeover that the user has declared.
func (e *planner) assumedProfile(m history.Profile) history.Profile {
	return assume(m, e.Subject.Application.TTL)
}

// params returns the parameters of a run without a fault that has the profile m.
func (e *planner) params(m history.Profile) history.Params {
	s := e.Scenario
	s.Probe = &script.Probe{Script: replica.InTurn, Profile: m}
	return Params(s)
}
