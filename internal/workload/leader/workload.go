package leader

import (
	"context"
	"errors"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Workload is the workload.Workload for an application with a leader. Its method Explore is in
// plan.go, and the methods that name its findings are in name.go.
type Workload struct{ replica.Defaults }

// Kind returns the kind of the runs of an application with a leader.
func (Workload) Kind() history.Kind { return history.KindLeader }

// Takes reports whether this workload can probe the subject. That is so for an application without tasks.
func (Workload) Takes(subject subjects.Subject) bool {
	return subject.Application != nil && !subject.Application.HasTasks()
}

// NewPlayer returns the workload.Player with which package explore runs probes. It calls Play for
// each probe, and follows any lead in the result. If the replicas turn out to have no leader, the Player returns an error that wraps
// workload.ErrWrongKind. Package explore then plays no further probes.
func (Workload) NewPlayer(setting workload.Setting) workload.Player {
	return replica.NewPlayer(setting, func(
		ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind,
	) (*executor.Result, error) {
		var r *executor.Result
		var err error
		if s.Probe.Name() == workload.ProbeName(script.Point{Step: Leader}, fault.Terminate, script.Stays) {
			// Play has no rival, because benchmarks time the takeover with it.
			r, err = play(ctx, app, s, backends, (*group).playShutdown)
		} else {
			r, err = Play(ctx, app, s, backends)
		}
		if errors.Is(err, ErrTakesTurns) || errors.Is(err, ErrJob) {
			err = workload.WrongKind(err)
		}
		if err != nil || s.Probe.Profile.Work == (history.Work{}) {
			return r, err
		}
		return followLead(ctx, r, func(l *lead) (*executor.Result, error) {
			return play(ctx, app, s, backends, func(g *group) { g.playWithRival(*l) })
		}), nil
	})
}

// followLead returns the run that is to stand for a probe, of which r is a run. If r has a lead and accuses
// nobody, followLead has the probe played again with a rival. That run replaces r only if it shows late
// work, because a rival may get in the way of whatever else the script tests.
func followLead(ctx context.Context, r *executor.Result, playWithRival func(*lead) (*executor.Result, error)) *executor.Result {
	l := findLead(r)
	// In Together the observer is a standby, and InTurn has the same leads.
	if l == nil || r.Scenario.Probe.Script == replica.Together || workload.Accuses(judged(ctx, r)) {
		return r
	}
	again, err := playWithRival(l)
	if err == nil && slices.ContainsFunc(judged(ctx, again).Verdict.Symptoms, func(s verdict.Symptom) bool {
		return s.Kind == verdict.LateWork && s.Grade == verdict.GradeViolation
	}) {
		return again
	}
	r.Outcome.LeadLost = err != nil || !rivalCameInTime(again)
	return r
}

// judged returns a checked copy of r.
func judged(ctx context.Context, r *executor.Result) *executor.Result {
	checked := r.Clone()
	workload.Judge(ctx, checked)
	return checked
}
