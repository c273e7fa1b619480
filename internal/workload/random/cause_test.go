package random

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// overlapAt returns a run with a ttl of 10 s in which c0 acquires the lock at 22 s, c2 releases an
// older grant from 23 s to 25 s, and c1 acquires the lock at the given second.
func overlapAt(second int64, plan ...fault.Fault) *executor.Result {
	r := &executor.Result{Scenario: scenario.Scenario{Plan: plan}.WithDefaults(), Params: history.Params{TTL: 10 * time.Second}}
	for _, f := range plan {
		r.Firings = append(r.Firings, sim.Firing{Fault: f, At: f.Start, Until: f.End()})
	}
	add := func(at int64, client int, op history.Op, phase history.Phase, grant int64) {
		r.History = append(r.History, history.Event{At: at * 1e9, Client: client, Process: client, Lock: "k", Op: op, Phase: phase, Grant: grant})
	}
	add(20, 0, history.OpAcquire, history.Invoke, 0)
	add(20, 1, history.OpAcquire, history.Invoke, 0)
	add(22, 0, history.OpAcquire, history.OK, 2)
	add(23, 2, history.OpRelease, history.Invoke, 1)
	add(25, 2, history.OpRelease, history.OK, 1)
	add(second, 1, history.OpAcquire, history.OK, 3)
	r.Verdict.Properties = []verdict.Property{{Name: verdict.MutualExclusion, Verdict: verdict.Violation, At: second * 1e9, Lock: "k", Events: []int{2, 5}}}
	return r
}

func TestCauseIsEstablished(t *testing.T) {
	write := func(at time.Duration, client int, key string, kind sim.WriteKind) sim.Write {
		return sim.Write{At: at * time.Second, Sent: at * time.Second, Client: client, Key: key, Kind: kind}
	}
	cas := func(at time.Duration, client int) sim.Write { return write(at, client, "k", sim.Conditional) }
	suspend := func(d time.Duration) fault.Fault {
		return fault.Fault{Effect: fault.Suspend, Start: 23 * time.Second, Duration: d * time.Second}
	}
	type writes = []sim.Write
	for name, c := range map[string]struct {
		run    *executor.Result
		writes writes
		want   string
	}{
		"release":                  {overlapAt(28), writes{cas(21, 0), cas(24, 2), cas(27, 1)}, CauseOldRelease},
		"removal before the reply": {overlapAt(28), writes{cas(21, 0), write(22, 2, "k", sim.Removal), cas(27, 1)}, "a third client removed the record of the holder"},
		"renewal after a release":  {overlapAt(28), writes{cas(21, 0), cas(24, 2), cas(26, 0), cas(27, 1)}, ""},
		"two suspects":             {overlapAt(28), writes{cas(21, 0), cas(23, 3), cas(24, 2), cas(27, 1)}, ""},
		"removal of another":       {overlapAt(28), writes{cas(21, 0), cas(23, 3), write(24, 2, "k", sim.Removal), cas(27, 1)}, ""},
		"expiry of a waiter":       {overlapAt(28), writes{cas(21, 0), write(24, -1, "k", sim.Removal), cas(27, 1)}, ""},
		"keys with a prefix":       {overlapAt(28), writes{write(21, 0, "x/k", sim.Conditional), write(27, 1, "x/k", sim.Conditional)}, ""},
		"suspend":                  {overlapAt(40, suspend(20)), writes{cas(21, 0), cas(24, 2), cas(39, 1)}, CauseSuspended},
		"short suspend":            {overlapAt(40, suspend(1)), writes{cas(21, 0), cas(39, 1)}, CauseOverstayed},
		"suspend within the lease": {overlapAt(28, suspend(20)), writes{cas(21, 0), cas(27, 1)}, CauseEarlyGrant},
	} {
		if got := overlapCause(c.run, c.writes); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
