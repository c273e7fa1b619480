package leader

// This file tells a job that has several parts from one that has repeated itself. Both look alike in
// the first run: two replicas work, and later ones find nothing to do. But a replica that runs alone
// races with nobody, so a job that needs two processes then has two parts.

import (
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// measureParts sets Work.Parts in the profile of the first run, if several processes of that run have
// finished a job that is done only once. To do so, it has playAgain play a script on a new server.
func measureParts(first *executor.Result, playAgain func(func(*group)) (*executor.Result, error)) error {
	seen := countFinished(first)
	if first.Params.Profile.Work.Once == 0 || seen < 2 {
		return nil
	}
	alone, err := playAgain(func(g *group) { g.runAlone(seen + 1) })
	if err != nil {
		return err
	}
	parts := countFinished(alone)
	if !endsIdle(lifetimes(alone.History)) {
		parts = max(parts, seen) // the run has not shown that the job ends any sooner
	}
	first.Params.Profile.Work.Parts = parts
	first.Scenario.Probe.Profile.Work.Parts = parts
	return nil
}

// runAlone is a script that runs only the victim, until n of its processes have exited successfully.
func (g *group) runAlone(n int) {
	victim := g.Replicas()[script.Victim]
	victim.Start()
	g.Until(replica.FirstStartLimit, func() bool {
		s := victim.Status()
		return s.Exits-s.Failures >= n
	})
}

// countFinished returns the number of processes in r that have worked, and have exited successfully.
func countFinished(r *executor.Result) int {
	return len(slices.DeleteFunc(lifetimes(r.History), func(l *lifetime) bool { return !l.finished() }))
}
