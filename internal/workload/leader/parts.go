package leader

// This file finds out whether a job has several parts, as one has that does one batch of a backlog in each
// run. Such a job can look like a broken one in two ways. Two replicas work and later ones find nothing to do,
// as if a migration had run twice. Or the work ceases for good, as if the lock were stuck. But a replica that
// runs alone has no rival and no fault, so if it does the same, the lock is not to blame.

import (
	"context"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// seemsToRepeat reports whether several processes of r have finished a job that is done only once.
func seemsToRepeat(r *executor.Result) bool {
	return r.Params.Profile.Work.Once > 0 && len(finishers(lifetimes(r.History))) > 1
}

// runsOutOfWork reports whether a process has started and exited successfully after the last work in h.
func runsOutOfWork(h history.Events) bool {
	succeeds := map[int]bool{} // by client, whether its next exit is successful
	for _, e := range slices.Backward(h) {
		switch {
		case e.Op == history.OpWork:
			return false
		case e.Op == history.OpExit:
			succeeds[e.Client] = e.Phase == history.OK
		case e.Op == history.OpStart && succeeds[e.Client]:
			return true
		}
	}
	return false
}

// partsUnknown is recorded in the first run if it is left open whether the job has repeated itself.
const partsUnknown = "several replicas did the job, and one that ran alone neither did as many parts nor found the job done"

// hasUnknownParts reports whether measureParts has recorded partsUnknown in r.
func hasUnknownParts(r *executor.Result) bool {
	return slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Op == history.OpSkip && e.Detail == partsUnknown })
}

// measureParts runs one replica of app alone on an empty server, until it has worked in more processes
// than all replicas of r have, or its work ceases. It records the outcome in the profile of r.
func measureParts(ctx context.Context, app *subjects.Application, r *executor.Result, backends []backend.Kind) error {
	s, worked := r.Scenario, countWorkers(r.History)
	s.Probe = &script.Probe{Script: replica.InTurn, Profile: s.Probe.Profile}
	alone, err := play(ctx, app, s, backends, func(g *group) { g.runAlone(worked + 1) })
	if err != nil {
		return err
	}
	all := lifetimes(alone.History)
	parts := finishers(all)
	work := &r.Params.Profile.Work
	switch {
	case 0 < len(parts) && len(parts) <= worked && endsIdle(all):
		work.Once = history.Duration(parts[0].lastWork - parts[0].firstWork)
		work.Parts = len(parts)
	case work.Once > 0:
		work.Parts = worked // nothing shows that the job needs fewer
		if len(parts) < worked {
			r.AddEvents(history.Events{{At: int64(r.Params.End), Op: history.OpSkip, Phase: history.Info, Detail: partsUnknown}})
		}
	}
	r.Scenario.Probe.Profile.Work = *work
	return nil
}

// runAlone is a script that runs only the victim, until n of its processes have worked and exited, or it has
// not worked for longer than a takeover needs.
func (g *group) runAlone(n int) {
	victim := g.Replicas()[script.Victim]
	g.startLeader(victim)
	for worked := 1; ; worked++ {
		exits := victim.Status().Exits
		if !g.Until(g.WorkLimit(), func() bool { return victim.Status().Exits > exits }) || worked == n {
			return
		}
		units := victim.Status().Units
		if !g.Until(timing.Beyond(g.takeoverLimit()), func() bool { return victim.Status().Units > units }) {
			return
		}
	}
}

// finishers returns the processes that have worked, and have exited successfully.
func finishers(all []*lifetime) []*lifetime {
	return slices.DeleteFunc(slices.Clone(all), func(l *lifetime) bool { return !l.finished() })
}

// countWorkers returns the number of processes in h that have worked.
func countWorkers(h history.Events) int {
	workers := map[process]bool{}
	for _, e := range h {
		if e.Op == history.OpWork {
			workers[processAt(h, e.Client, e.At)] = true
		}
	}
	return len(workers)
}
