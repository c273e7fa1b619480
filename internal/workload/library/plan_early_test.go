package library

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// livePlanner returns a planner for a renewed lease on a real server.
func livePlanner(only ...string) *planner {
	e := testPlanner()
	e.Scenario = scenario.Scenario{Backend: "redis", TTL: scenario.Duration(time.Second)}
	e.Subject.Contract.Lease = history.Renewed
	e.Only = only
	return e
}

func TestEarlyProbesAimAtTheRequestsOfOneSample(t *testing.T) {
	call := func(op history.Op, from, to int64) history.Events {
		return history.Events{{Op: op, Phase: history.Invoke, At: from}, {Op: op, Phase: history.OK, At: to}}
	}
	e := livePlanner()
	e.Subject.Contract.Lease = "" // a lease of an undeclared kind may be renewed too
	once := &executor.Result{
		History:  slices.Concat(call(history.OpAcquire, 1, 3), call(history.OpRelease, 6, 9)),
		Requests: []wire.Request{{Op: "SET", Sent: 2}, {Op: "PTTL", Sent: 5}, {Op: "GET", Sent: 7}, {Op: "DEL", Sent: 8}},
		Outcome:  new(executor.Outcome),
	}
	e.planEarly(e.guess(once), once)
	ops := map[string]string{}
	for _, x := range e.Plan() {
		p := x.Probe()
		ops[p.Name()] = p.Fault.Op
		if err := p.Validate(); err != nil {
			t.Errorf("%s: %v", p.Name(), err)
		}
	}
	for name, want := range map[string]string{
		"acquire/1/delay-request": "SET", "release/2/delay-request": "DEL", "hold/1/delay-request": "", "B.acquire+A.try": "",
		"release/1/reset-request": "GET", "try/1/delay-request": "", "wait/1/lose-reply": "",
	} {
		if got, ok := ops[name]; !ok || got != want {
			t.Errorf("%s is planned: %t, at %q", name, ok, got)
		}
	}
	if _, ok := ops["waiting/1/delay-request"]; ok {
		t.Error("a request of a secondary step is planned")
	}
}

func TestOnlyRunsTheSitesThatItNeeds(t *testing.T) {
	for name, whole := range map[string]bool{"release/1/crash": false, "hand-off/1/crash": false, "release/": true, "crash": true} {
		e := livePlanner(name)
		all := e.planScripts()
		needed := e.neededSites(all)
		hasRelease := slices.Contains(needed, "A.acquire+A.release")
		if len(needed) == len(all) != whole || needed[0] != all[0] || !hasRelease {
			t.Errorf("%s needs %q", name, needed)
		}
	}
}

func TestSamplesWithTheWrongLeaseAreRepeated(t *testing.T) {
	assumed := limits.NewTiming(history.Profile{}, time.Second)
	for lease, want := range map[time.Duration]bool{time.Second / 10: false, 1050 * time.Millisecond: true, 2 * time.Second: false} {
		measured := history.Profile{Lease: scenario.Duration(lease), Takeover: scenario.Duration(lease)}
		if got := similarWaits(assumed, limits.NewTiming(measured, time.Second)); got != want {
			t.Errorf("a lease of %s is similar to 1s: %t", lease, got)
		}
	}
}
