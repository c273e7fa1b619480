package leader

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

const second = history.Duration(time.Second)

// emptyRun returns a run without events, of an application with the declared lease.
func emptyRun(declared history.Duration, m history.Profile) *executor.Result {
	s := scenario.Scenario{TTL: second, Application: &subjects.Application{TTL: declared}, Probe: &script.Probe{Profile: m}}
	return &executor.Result{Scenario: s, Params: Params(s), Outcome: new(executor.Outcome)}
}

func TestEarlyRunCountsIfItHasWaitedLongEnough(t *testing.T) {
	first := history.Profile{RenewEvery: second, Work: history.Work{Every: second / 10}}
	for name, c := range map[string]struct {
		declared, takeover, ready history.Duration
		want                      bool
	}{
		"takeover soon after the lease":  {3 * second, 4 * second, 0, true},
		"slow takeover":                  {3 * second, 5 * second, 0, false},
		"standby that needs time":        {3 * second, 3 * second, second, false},
		"unknown lease, prompt takeover": {0, second / 10, 0, true},
		"unknown lease, slow takeover":   {0, 2 * second, 0, false},
	} {
		r := emptyRun(c.declared, guess(emptyRun(c.declared, first).Params).Profile)
		m := first
		m.Takeover, m.Work.Ready = c.takeover, c.ready
		if got := (Workload{}).Revise(r, m); got != c.want || *r.Params.Profile != m {
			t.Errorf("%s: got %t, and the profile %+v", name, got, r.Params.Profile)
		}
	}
}

func TestWhichProbesNeedTheTakeover(t *testing.T) {
	together := script.Probe{Script: replica.Together}
	race := script.Probe{Point: script.Point{Step: Starting}, Fault: fault.Fault{Effect: fault.DelayRequest}}
	for name, c := range map[string]struct {
		probe    script.Probe
		declared history.Duration
		want     bool
	}{
		"service with a known lease": {together, second, false},
		"service without one":        {together, 0, true},
		"race of a service":          {race, second, true},
	} {
		e := planner{replica.Planner{Calm: emptyRun(c.declared, history.Profile{})}}
		if got := e.needsTakeover(c.probe); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
