package linearizability

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/anishathalye/porcupine"

	"github.com/lockproof/lockproof/history"
)

// visualized is the maximum number of grants in a picture, so that it stays readable.
const visualized = 40

// Visualize writes porcupine's visualization of one lock's answers, a self-contained
// HTML page. A longer history is cut down to the surroundings of the place where no
// order was found, or to its start. It returns an error if h is malformed or has no such
// lock, or if w does.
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
	l := &c.lin
	x.searchPartOf(&l.part, at, &p)
	found, _ := l.part.order()
	lo := max(0, found.at-visualized/2)
	chosen := l.part.around(lo, lo+visualized, found)
	if len(l.part.holds) <= visualized {
		chosen = l.part.everything()
	}
	steps := x.steps(&l.part, at, chosen, &p)
	if len(steps) == 0 {
		return errors.New("nothing to show: the lock was never granted")
	}
	x.clampForever(steps)
	model := lockModel(&l.part, steps)
	limited := newBudget(context.Background()).limited(model, len(steps))
	_, info := porcupine.CheckOperationsVerbose(limited, operations(steps), 0)
	if err := porcupine.Visualize(model, info, w); err != nil {
		return fmt.Errorf("visualize lock %s: %w", lock, err)
	}
	return nil
}

// clampForever lets open operations end shortly after everything else, because a
// picture has to end somewhere.
func (x *index) clampForever(steps []step) {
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
