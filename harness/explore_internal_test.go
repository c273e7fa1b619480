package harness

import (
	"testing"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
)

func TestRunsThatEndInAKnownStateHideNoViolation(t *testing.T) {
	for _, name := range []string{reference.Name, "successor-token-not-raised", "release-blind", "unanswered-is-success", "takeover-blind", "lockgate-2020"} {
		s, err := registry.Find(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, size := range []scenario.Moves{{Ops: 2, Faults: 1, Drops: 1}, {Ops: 3}} {
			var found [2]*ExplorationResult
			for i := range found {
				x := Exploration{Subject: s, Clients: 2, Moves: size, MaxSchedules: 5000, everything: i == 1}
				if found[i], err = x.Run(t.Context()); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			if (found[0].Failure == nil) != (found[1].Failure == nil) {
				t.Errorf("%s, %+v: %+v, but if every run goes on to its end %+v", name, size, found[0], found[1])
			}
			t.Logf("%s: %d schedules instead of %d", name, found[0].Schedules, found[1].Schedules)
		}
	}
}
