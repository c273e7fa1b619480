package tasks

import (
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// Workload is the workload.Workload for an application with tasks. Its method Explore is in plan.go,
// and the methods that name its findings are in name.go.
type Workload struct{ replica.Defaults }

// Kind returns the kind of the runs of an application with tasks.
func (Workload) Kind() history.Kind { return history.KindTasks }

// Takes reports whether this workload can probe the subject. That is so for an application for which
// the user has given --task.
func (Workload) Takes(subject subjects.Subject) bool {
	return subject.Application != nil && subject.Application.Task != ""
}

// NewPlayer returns a player that calls Play.
func (Workload) NewPlayer(s workload.Setting) workload.Player { return replica.NewPlayer(s, Play) }
