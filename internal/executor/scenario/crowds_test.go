package scenario_test

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// drawDefaultSeeds returns the scenarios of a default run, after change has been applied to its settings.
func drawDefaultSeeds(t *testing.T, subject subjects.Subject, change func(*scenario.Scenario)) (all []scenario.Scenario) {
	t.Helper()
	kinds, _ := sim.ParseEffects("all")
	base := scenario.Scenario{Subject: subject.Name, Kinds: kinds}.WithDefaults()
	change(&base)
	for seed := range uint64(300) {
		s, err := base.Draw(subject, seed+1, 0)
		if err == nil {
			err = s.ValidateFor(subject)
		}
		if err != nil || !s.Seeded(subject) {
			t.Fatalf("seed %d is not reproduced by its own settings, or is invalid: %v", seed+1, err)
		}
		all = append(all, s)
	}
	return all
}

func TestCrowdsAreAmongDefaultSeeds(t *testing.T) {
	all := drawDefaultSeeds(t, reference.Subject(), func(*scenario.Scenario) {})
	for name, has := range map[string]func(scenario.Scenario, scenario.Client) bool{
		"twenty clients":   func(s scenario.Scenario, _ scenario.Client) bool { return s.Clients >= 20 },
		"a distant reader": func(_ scenario.Scenario, c scenario.Client) bool { return c.Reader && c.Distance > 0 },
		"a distant caller with a deadline": func(_ scenario.Scenario, c scenario.Client) bool {
			return c.Behavior == scenario.Hurried && c.Distance > 0
		},
		"a busy store that stalls": func(s scenario.Scenario, _ scenario.Client) bool { return s.Backlog() > 0 && len(s.Plan) > 0 },
	} {
		if !slices.ContainsFunc(all, func(s scenario.Scenario) bool { return has(s, s.World.Client(0)) }) {
			t.Errorf("no seed has %s", name)
		}
	}
}

func TestCrowdsOnlyWhereWanted(t *testing.T) {
	off := drawDefaultSeeds(t, reference.Subject(), func(s *scenario.Scenario) { s.Workload.Crowd = 0 })
	unpromised := drawDefaultSeeds(t, models.NATSLock(), func(*scenario.Scenario) {})
	for _, s := range append(off, unpromised...) {
		if s.Clients != scenario.DefaultClients || s.Locks != 1 || s.Backlog() > 0 {
			t.Errorf("%s, seed %d: %d clients, %d locks, backlog %s", s.Subject, s.Seed, s.Clients, s.Locks, s.Backlog())
		}
	}
}

func TestFleetWithShortOutageIsValid(t *testing.T) {
	tested := reference.Subject()
	tested.Guarantees = func(s subject.Settings) oracle.Guarantees {
		p := reference.Subject().Guarantees(s)
		p.MaxOutage = 10 * time.Millisecond // less than the store needs to serve a fleet
		return p
	}
	drawDefaultSeeds(t, tested, func(*scenario.Scenario) {})
}
