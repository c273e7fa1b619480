package search

import (
	"reflect"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestReproNATSGetPut(t *testing.T) {
	race, err := FindRepro("nats-get-put")
	if err != nil {
		t.Fatal(err)
	}
	shown, err := race.Simulate(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r := shown
	if p, _ := r.Verdict.Property(verdict.MutualExclusion); p.Verdict != verdict.Violation {
		t.Errorf("mutual-exclusion: %s: %s", p.Verdict, p.Detail)
	}
	if len(r.Scenario.Plan) != 0 {
		t.Errorf("the race needs no fault, and the plan has %v", r.Scenario.Plan)
	}
	b, err := r.Scenario.Encode()
	if err != nil {
		t.Fatal(err)
	}
	read, err := scenario.Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	again := simulated(t, read)
	if again.TraceHash != r.TraceHash || !reflect.DeepEqual(again.History, r.History) {
		t.Errorf("trace hash %016x, replayed %016x", r.TraceHash, again.TraceHash)
	}
	if len(shown.Requests) == 0 {
		t.Error("the race has no requests")
	}
}

func TestReprosAreValid(t *testing.T) {
	for _, r := range Repros() {
		if err := r.Sim.ValidateFor(r.Subject); err != nil {
			t.Errorf("%s, simulated: %v", r.Name, err)
		}
		if r.Live.Backend == "" {
			continue
		}
		if err := r.Live.ValidateFor(r.Subject); err != nil {
			t.Errorf("%s, live: %v", r.Name, err)
		}
	}
	if _, err := FindRepro("nobody"); err == nil || !strings.Contains(err.Error(), "nats-get-put") {
		t.Errorf("error %v", err)
	}
}
