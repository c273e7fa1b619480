package leader

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// Workload is the workload.Workload for an application with a leader. Its method Explore is in
// plan.go, and the methods that name its findings are in name.go.
type Workload struct{ replica.Defaults }

// Kind returns the kind of the runs of an application with a leader.
func (Workload) Kind() history.Kind { return history.KindLeader }

// Takes reports whether this workload can probe the subject. That is so for an application for which
// the user has not given --task.
func (Workload) Takes(subject subjects.Subject) bool {
	return subject.Application != nil && subject.Application.Task == ""
}

// NewPlayer returns the workload.Player with which package explore runs probes. It calls Play for
// each probe. If the replicas turn out to have no leader, the Player returns an error that wraps
// workload.ErrWrongKind. Package explore then plays no further probes.
func (Workload) NewPlayer(setting workload.Setting) workload.Player {
	return replica.NewPlayer(setting, func(
		ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind,
	) (*executor.Result, error) {
		r, err := Play(ctx, app, s, backends)
		if errors.Is(err, ErrTakesTurns) {
			err = workload.WrongKind(err)
		}
		return r, err
	})
}
