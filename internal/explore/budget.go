package explore

// This file applies Config.Budget. Its end stops the runs in progress as an interrupt does, so only the harm
// that they have shown by then counts. Waiting for them could take minutes. The verdict cannot be OK afterwards.

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/internal/humanize"
)

// errBudget is the cause with which the end of the budget cancels the exploration.
var errBudget = errors.New("the budget has ended")

// mayBeListed reports whether the budget, or anything during the measurement, has ended the run before it was
// clear whether the baseline accepts g.
// A likely probe often fails before the simpler probe has run whose name is in the baseline's ID.
func (e *engine) mayBeListed(g *group) bool {
	return e.fails(g) && e.mayAccept(g.symptom) && (!e.started || e.outOfBudget && !e.isSettled(g))
}

// describeUntried returns the text of Summary.OutOfBudget. Of the planned probes, untried have had no run.
func (e *engine) describeUntried(untried, planned int) string {
	ended := "the budget of " + humanize.Duration(e.Budget) + " ended"
	switch {
	case !e.started:
		return ended + " during the measurement, before the probes were planned"
	case untried == 0:
		return ended + " before every probe was decided and every finding confirmed"
	}
	verb := "were"
	if untried == 1 {
		verb = "was"
	}
	text := fmt.Sprintf("%s: %s of %s %s not tried", ended, humanize.Count(untried), humanize.Counted(planned, "probe"), verb)
	switch {
	case !e.MoreProbes:
		return text
	case slices.ContainsFunc(e.entries, func(x *entry) bool { return x.probe.IsFollowUp() && x.Ran() }):
		return text + ", nor their follow-ups"
	}
	return text + ", nor any follow-ups"
}
