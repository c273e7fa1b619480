package scenario_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects/reference"
)

// Each seed's variant is stored in its scenario, and every feature occurs about as often as intended.
func TestVariantDistribution(t *testing.T) {
	const seeds = 6000
	counts := map[string]int{}
	note := func(what string, yes bool) {
		if yes {
			counts[what]++
		}
	}
	for seed := range uint64(seeds) {
		s := fixture.Draw(t, fixture.Default(t, reference.Name, "none"), seed)
		v := s.World
		if v == nil {
			t.Fatalf("seed %d has no variant", seed)
		}
		if again := fixture.Draw(t, fixture.Default(t, reference.Name, "none"), seed); !reflect.DeepEqual(again.World, v) {
			t.Fatalf("seed %d: %+v and %+v", seed, *v, *again.World)
		}
		if err := s.Validate(); err != nil {
			t.Fatal(err)
		}
		note("watch", v.Watch)
		note("current", v.ConflictReturnsCurrent)
		note("revisions", v.RevisionsPerKey)
		note("retry", v.Retry > 0)
		note("lag", v.WatchLag > 0)
		note("preempt", v.PreemptEvery > 0)
		note("all of them", v.Watch && v.ConflictReturnsCurrent && v.RevisionsPerKey && v.Retry > 0 && v.WatchLag > 0 && v.PreemptEvery > 0)
		note("none of them", reflect.DeepEqual(*v, scenario.Variant{Clients: []scenario.Client{{Behavior: scenario.Lingering}}}))
		if s.AskedFor != nil {
			note("crowd", v.ServiceTime == 0)
			note("fleet", v.ServiceTime > 0)
			continue
		}
		note("uneven", v.MaxDistance() > 0)
		note("handshake", v.Handshake > 0)
		note(string(v.Client(1).Behavior), true)
	}
	for what, parts := range map[string][2]int{
		"watch": {2, 3}, "current": {1, 2}, "revisions": {1, 2}, "retry": {1, 4}, "lag": {1, 6}, "preempt": {1, 3},
		"uneven": {2, 5}, "handshake": {1, 15}, "occasional": {1, 15},
		"impatient": {8, 105}, "short-lived": {8, 105}, "busy": {8, 105}, "crash-looping": {4, 105},
		"crowd": {3, 80}, "fleet": {1, 80},
	} {
		if want := seeds * parts[0] / parts[1]; counts[what] < want*8/10 || counts[what] > want*12/10 {
			t.Errorf("%s: in %d of %d seeds, want about %d", what, counts[what], seeds, want)
		}
	}
	if counts["all of them"] == 0 || counts["none of them"] == 0 {
		t.Errorf("all together in %d seeds, none in %d", counts["all of them"], counts["none of them"])
	}
}

func TestVariantValidation(t *testing.T) {
	for want, change := range map[string]func(*scenario.Scenario){
		"only the simulated store has variants":  func(s *scenario.Scenario) { s.Backend = "memory" },
		"sdk_retry -1ns":                         func(s *scenario.Scenario) { s.World.Retry = -1 },
		"sdk_retry 11s":                          func(s *scenario.Scenario) { s.World.Retry = scenario.Duration(11 * time.Second) },
		"watch_lag 11s":                          func(s *scenario.Scenario) { s.World.WatchLag = scenario.Duration(11 * time.Second) },
		"needs watch":                            func(s *scenario.Scenario) { s.World.Watch, s.World.WatchLag = false, 1 },
		"preempt_every -1":                       func(s *scenario.Scenario) { s.World.PreemptEvery = -1 },
		"may hold a mutex while it reads the cl": func(s *scenario.Scenario) { s.Subject, s.World.PreemptEvery = "natslock", 5 },
	} {
		s := fixture.Default(t, reference.Name, "none")
		s.World = &scenario.Variant{Watch: true}
		change(&s)
		if err := s.ValidateFor(fixture.Subject(t, s)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
