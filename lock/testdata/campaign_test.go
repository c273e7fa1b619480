// make mutants copies this file to lock. If it were always there, what the harness imports would be in
// the go.sum of every user of the lock.

//go:build mutants

package lock_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// campaignSeeds is the number of seeds in one campaign: enough for every property to be checked.
const campaignSeeds = 50

// TestCampaign judges the lock by the simulator's properties alone. It is the only test that make mutants
// runs against a mutant of the safety layer. Its seeds are fixed, so that all mutants get the same runs.
func TestCampaign(t *testing.T) {
	kinds, err := sim.ParseEffects("all")
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		subject subjects.Subject
		base    scenario.Scenario
	}{
		{reference.Combined(), scenario.Scenario{}},
		{reference.Fair(), scenario.Scenario{}}, // it makes every promise
		{reference.Combined(), scenario.Scenario{Locks: 3}},
		{reference.Subject(), scenario.Scenario{Clients: 9, Locks: 2}},
		{reference.WallClock(), scenario.Scenario{}},
		{reference.Combined(), scenario.Scenario{}},
	} {
		c.base.Subject, c.base.Kinds = c.subject.Name, kinds
		first := uint64(1 + i*campaignSeeds)
		campaign := search.Campaign{Subject: c.subject, Base: c.base.WithDefaults(), First: first, Seeds: campaignSeeds, StopAfter: 1}
		s, err := campaign.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, run := range s.Failures {
			if run.Stuck != "" {
				t.Fatalf("seed %d: a task is stuck: %s", run.Scenario.Seed, run.Stuck)
			}
			p := run.Violated()
			recordViolation(t, p.Name)
			t.Fatalf("seed %d violates %s: %s", run.Scenario.Seed, p.Name, p.Detail)
		}
		if s.Verdict != verdict.OK { // a later campaign may still show a violation
			t.Errorf("the campaign from seed %d is %s: %s", first, s.Verdict, s.Vacuous)
		}
	}
}

// recordViolation appends a line to the file $LOCKPROOF_VIOLATIONS, if that is set. Gremlins does not
// tell a violation from a panic or a compile error.
func recordViolation(t *testing.T, property string) {
	name := os.Getenv("LOCKPROOF_VIOLATIONS")
	if name == "" {
		return
	}
	f, err := os.OpenFile(name, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o666)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := fmt.Fprintln(f, property); err != nil {
		t.Fatal(err)
	}
}
