package explore

// This file applies Config.List.

import (
	"errors"
	"slices"
)

// errListed ends a run with Config.List, at the point where its plan would begin to run.
var errListed = errors.New("the probes were only listed")

// list records the names of the selected probes, in the order of the queue, and returns errListed.
func (e *engine) list() error {
	probes := filter(e.selected(), func(x *entry) bool { return !e.cannotInject(x) })
	for _, x := range probes {
		e.enqueue(x) // a probe that the measurement has played has no job yet, and so no place
	}
	slices.SortStableFunc(probes, func(a, b *entry) int { return slices.Compare(a.job.order, b.job.order) })
	for _, x := range probes {
		e.listed = append(e.listed, x.probe.Name())
	}
	if e.MoreProbes {
		e.Note("follow-ups are planned from results, so they are not listed")
	}
	// Leave the summary only the runs of the measurement that accuse the subject; see entry.Selected.
	for _, x := range e.entries {
		x.optional = true
	}
	return errListed
}
