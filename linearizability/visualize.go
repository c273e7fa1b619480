package linearizability

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/anishathalye/porcupine"

	"github.com/lockproof/lockproof/history"
)

// maxVisualized is the maximum number of grants in a visualization, to keep it readable.
const maxVisualized = 40

// Visualize writes porcupine's visualization of one lock's operations as a self-contained HTML
// page. A long history is trimmed to the region where linearization failed, or else to its start.
// It returns an error if h is malformed or has no such lock, or if writing fails.
func Visualize(w io.Writer, p history.Params, h history.Events, lock string) error {
	var c Checker
	x := &c.index
	if err := c.load(&p, h); err != nil {
		return fmt.Errorf("malformed history: %w", err)
	}
	at, ok := x.byName[lock]
	if !ok {
		return fmt.Errorf("the history has no lock %q", lock)
	}
	l := &c.search
	x.projectPruned(&l.sub, at, &p)
	found, _ := l.sub.order()
	lo := max(0, found.at-maxVisualized/2)
	chosen := l.sub.selectAround(lo, lo+maxVisualized, found)
	if len(l.sub.holds) <= maxVisualized {
		chosen = l.sub.selectAll()
	}
	steps := x.steps(&l.sub, chosen, &p)
	if len(steps) == 0 {
		return errors.New("nothing to show: the lock was never granted")
	}
	x.clampOpenSteps(steps)
	model := lockModel(&l.sub, steps)
	limited := newBudget(context.Background()).limited(model, len(steps))
	_, info := porcupine.CheckOperationsVerbose(limited, operations(steps), 0)
	if err := porcupine.Visualize(model, info, w); err != nil {
		return fmt.Errorf("visualize lock %s: %w", lock, err)
	}
	return nil
}

// clampOpenSteps ends open operations just after the last event, so that they can be drawn.
func (x *index) clampOpenSteps(steps []step) {
	last := x.end
	for i := range steps {
		last = max(last, steps[i].call)
	}
	for i := range steps {
		if s := &steps[i]; s.ret >= never {
			s.ret = last + 1
		}
	}
}
