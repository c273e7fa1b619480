// Package registry lists the workloads, so that package explore need not know any of them. Package
// workload says how to add one.
package registry

import (
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/internal/workload/library"
	"github.com/lockproof/lockproof/internal/workload/tasks"
)

// all returns the workloads. A subject gets the first one that takes it. The last three take every
// subject between them, so a new workload goes first.
func all() []workload.Workload {
	return []workload.Workload{
		tasks.Workload{},
		leader.Workload{},
		library.Workload{},
	}
}

// ForSubject returns the workload that probes a subject.
func ForSubject(subject subjects.Subject) workload.Workload {
	for _, w := range all() {
		if w.Takes(subject) {
			return w
		}
	}
	panic("no workload takes the subject " + subject.Name)
}

// ForKind returns what names the failures in runs of the given kind. A history that was recorded
// elsewhere may have a kind that no workload has; its failures get the default names.
func ForKind(kind history.Kind) workload.Namer {
	for _, w := range all() {
		if w.Kind() == kind {
			return w
		}
	}
	return workload.Defaults{}
}
