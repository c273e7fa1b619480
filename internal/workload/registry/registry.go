// Package registry lists the workloads that test a subject with probes. Package explore, which runs
// the probes, looks a workload up here, and so need not import any workload itself. The comment of
// package workload says how to add one.
package registry

import (
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/internal/workload/library"
	"github.com/lockproof/lockproof/internal/workload/tasks"
)

// registered returns the workloads. A subject gets the first workload whose method Takes accepts
// the subject. The three below together accept every subject, so a new workload must be listed
// before them.
func registered() []workload.Workload {
	return []workload.Workload{
		tasks.Workload{},
		leader.Workload{},
		library.Workload{},
	}
}

// ForSubject returns the workload that probes a subject.
func ForSubject(subject subjects.Subject) workload.Workload {
	for _, w := range registered() {
		if w.Takes(subject) {
			return w
		}
	}
	panic("no workload takes the subject " + subject.Name)
}

// ForKind returns the Namer for runs of the given kind. A Namer is the part of a workload that gives
// names to failures. A history that another tool has recorded may have a kind that no workload has.
// ForKind then returns a Namer that gives default names.
func ForKind(kind history.Kind) workload.Namer {
	if w := find(kind); w != nil {
		return w
	}
	return workload.Defaults{}
}

// ForReplay returns the workload that plays a recorded probe of the given kind again. It fails if no
// workload has that kind, or if that workload does not take the subject.
func ForReplay(kind history.Kind, subject subjects.Subject) (workload.Workload, error) {
	w := find(kind)
	switch {
	case w == nil:
		return nil, fmt.Errorf("no workload has the kind %q, so this version cannot play the probe", kind)
	case !w.Takes(subject):
		return nil, fmt.Errorf("the workload %q cannot probe the subject %s", kind, subject.Name)
	}
	return w, nil
}

// find returns the workload of the given kind, or nil.
func find(kind history.Kind) workload.Workload {
	for _, w := range registered() {
		if w.Kind() == kind {
			return w
		}
	}
	return nil
}
