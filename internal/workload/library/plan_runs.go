package library

// This file has the small questions that the planner asks about finished runs.

import (
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
)

// ofScript returns the runs of the script with the given name.
func ofScript(runs []*executor.Result, name string) []*executor.Result {
	return filter(runs, func(r *executor.Result) bool { return r.Scenario.Probe.Script == name })
}

// allStalled reports whether the host stalled in every one of the runs, so that none of them can be
// trusted as a measurement.
func allStalled(runs []*executor.Result) bool {
	return len(filter(runs, workload.Stalled)) == len(runs)
}

func isGrant(e history.Event) bool { return e.Op == history.OpAcquire && e.Phase == history.OK }

// findStep returns the first step of r with the given name, and whether r has reached such a step.
func findStep(r *executor.Result, name string) (executor.StepSpan, bool) {
	i := slices.IndexFunc(r.Outcome.Steps, func(s executor.StepSpan) bool { return s.Step == name })
	if i < 0 {
		return executor.StepSpan{}, false
	}
	return r.Outcome.Steps[i], true
}

// stepLog returns all requests that the victim sent during the named step of r.
func stepLog(r *executor.Result, name string) []wire.Request {
	s, _ := findStep(r, name)
	return filter(r.Requests[s.First:s.End], func(q wire.Request) bool { return q.Client == script.Victim })
}

// stepRequests is like stepLog, without the requests that only set up or maintain a connection.
func stepRequests(r *executor.Result, name string) []wire.Request {
	return filter(stepLog(r, name), func(q wire.Request) bool { return !q.Background })
}
