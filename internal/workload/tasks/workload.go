package tasks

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

// Workload is the workload.Workload for an application with tasks. Its method Explore is in plan.go,
// and the methods that name its findings are in name.go.
type Workload struct{ replica.Defaults }

// Kind returns the kind of the runs of an application with tasks.
func (Workload) Kind() history.Kind { return history.KindTasks }

// Takes reports whether this workload can probe the subject. That is so for an application with tasks.
func (Workload) Takes(subject subjects.Subject) bool {
	return subject.Application != nil && subject.Application.HasTasks()
}

// NewPlayer returns a player that calls Play. If a replica misreports a task, the player's error ends the
// whole exploration, because no finding can be trusted if those reports cannot.
func (Workload) NewPlayer(setting workload.Setting) workload.Player {
	return replica.NewPlayer(setting, func(
		ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind,
	) (*executor.Result, error) {
		r, err := Play(ctx, app, s, backends)
		if misprint, ok := errors.AsType[misprintError](err); ok {
			err = workload.WrongKind(misprint.error)
		}
		return r, err
	})
}
