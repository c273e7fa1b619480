package probe

import (
	"testing"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/wire"
)

// A live symptom that depends on a timeout is a violation only once it was repeated.
func TestInterruptLeavesTimeoutsUnconfirmed(t *testing.T) {
	stuck := harness.Symptom{Kind: harness.Stuck, Timing: true}
	for _, c := range []struct {
		symptom harness.Symptom
		runs    int
		want    linearizability.Status
	}{
		{stuck, 0, linearizability.Unknown},
		{stuck, 1 + repeats, linearizability.Violation},
		{harness.Symptom{Kind: harness.TwoHolders}, 0, linearizability.Violation},
	} {
		e := &engine{Summary: Summary{Scenario: scenario.Scenario{Backend: "nats"}, Interrupted: true}}
		p := scenario.Probe{Script: scenario.ScriptTurn}
		outcome := &harness.Outcome{Status: harness.ProbeViolation, Symptoms: []harness.Symptom{c.symptom}}
		e.entries = []*entry{{probe: p, result: &harness.Result{Scenario: e.scenarioOf(p), Outcome: outcome}, runs: c.runs, shown: c.runs}}
		e.summarize()
		if got, _ := e.Verdict(); got != c.want {
			t.Errorf("%s after %d runs: %s, want %s", c.symptom.Kind, c.runs, got, c.want)
		}
	}
}

func TestUnnamedRequestsAreNotTested(t *testing.T) {
	for text, want := range map[string]int{"GET app:lock-7": 0, "write 12 bytes": 1} {
		e := new(engine)
		e.noteUnnamedRequests([]*harness.Result{{
			History: history.Events{{Op: history.OpAcquire, Phase: history.OK, Lock: "lock-7"}}, Requests: []wire.Request{{Text: text}},
		}})
		if len(e.NotTested) != want {
			t.Errorf("%s: not tested: %v", text, e.NotTested)
		}
	}
}

func TestFaultlessFindingAbsorbsAllButClockSkew(t *testing.T) {
	e := &engine{Summary: Summary{Scenario: scenario.Scenario{Backend: scenario.BackendSim}}}
	for _, f := range []scenario.ProbeFault{"", scenario.Pause, scenario.ClockAhead} {
		p := scenario.Probe{Script: scenario.ScriptWait, Fault: f}
		outcome := &harness.Outcome{Status: harness.ProbeViolation, Symptoms: []harness.Symptom{{Kind: harness.TwoHolders}}}
		e.entries = append(e.entries, &entry{probe: p, result: &harness.Result{Scenario: e.scenarioOf(p), Outcome: outcome}})
	}
	e.summarize()
	if f := e.Findings; len(f) != 2 || f[0].ID != "wait/no-fault/two-holders" || len(f[0].Probes) != 2 || f[1].ID != "lock/clock/two-holders" {
		t.Errorf("got %+v", f)
	}
}
