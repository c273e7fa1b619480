package explore

// This file applies Config.Budget, whose end means one of two things.
//
// While the subject is measured or the default probes run, the budget is a time limit. Its end stops
// the runs in progress as an interrupt does, so only the harm that they have shown by then counts.
// Waiting for them could take minutes. The verdict cannot be OK afterwards.
//
// Once the default probes are done, the workload may spend the rest of the budget on further probes.
// Nobody has asked for any particular one of those, so those that have not started in time are
// dropped. A probe that has started is played to its end and decided, so that the verdict does not
// depend on the moment at which the budget ends.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
)

// errBudget is the cause with which the end of the budget cancels the exploration.
var errBudget = errors.New("the budget has ended")

// limitToBudget calls cancel when the budget ends, unless e.liftLimit is called first.
func (e *engine) limitToBudget(cancel context.CancelCauseFunc) {
	e.liftLimit = func() {}
	if e.Budget > 0 {
		e.state.deadline = e.began.Add(e.Budget)
		timer := time.AfterFunc(time.Until(e.state.deadline), func() { cancel(errBudget) })
		e.liftLimit = func() { timer.Stop() }
	}
}

func (e *engine) RunInBudget(ctx context.Context) (more bool, err error) {
	e.liftLimit()
	e.deadline = e.began.Add(e.Budget)
	err = e.RunAll(ctx)
	return err == nil && time.Now().Before(e.deadline), err
}

// mayBeListed reports whether the budget, or anything during the measurement, has ended the run before it was
// clear whether the baseline accepts g.
// A likely probe often fails before the simpler probe has run whose name is in the baseline's ID.
func (e *engine) mayBeListed(g *group) bool {
	fails := e.grave(g.symptom) && g.confirmed && !g.accepted
	return fails && e.mayAccept(g.symptom) && (!e.started || e.outOfBudget && !e.isSettled(g))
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
