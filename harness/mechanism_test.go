package harness

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
)

// causes sweeps a few seeds and returns the causes of the violations of mutual exclusion.
func causes(t *testing.T, subject, faults string, seeds int) []string {
	t.Helper()
	s := sweep(t, Sweep{Base: fixture.Default(t, subject, faults), First: 1, Seeds: seeds, Workers: 2})
	failed := 0
	var all []string
	for _, m := range s.Mechanisms {
		failed += m.Seeds
		if m.Property == linearizability.MutualExclusion {
			all = append(all, m.Cause)
		}
	}
	if failed != s.Failed {
		t.Errorf("%s: the mechanisms have %d of %d failing runs", subject, failed, s.Failed)
	}
	return all
}

func TestACauseIsTheWriteThatLetASecondClientIn(t *testing.T) {
	slow.Simulation(t)
	for _, c := range []struct {
		subject, faults, cause string
		seeds                  int
	}{
		{"natslock", "none", "the next holder wrote over the record of the holder, without a condition", 5},
		{"natslock", "lose-request", "a client was granted the lock without a write to its record", 25},
		{"dynamolock", "suspend", causeSuspended, 25},
		{"leaderelection-alone", "pause", causePaused, 5},
		{"etcd-mutex-alone", "pause", "the store expired the record of the holder", 5},
		{"early-takeover", "none", causeEarlyGrant, 10},
	} {
		if got := causes(t, c.subject, c.faults, c.seeds); !slices.Contains(got, c.cause) {
			t.Errorf("%s under %s: %q is not among the causes %q", c.subject, c.faults, c.cause, got)
		}
	}
}

func TestASweepShrinksEachMechanism(t *testing.T) {
	slow.Simulation(t)
	s := sweep(t, Sweep{Base: fixture.Default(t, "natslock", "all"), First: 1, Seeds: 10, Workers: 2, Shrink: true})
	if len(s.Mechanisms) < 2 {
		t.Fatalf("%d mechanisms", len(s.Mechanisms))
	}
	for i, m := range s.Mechanisms {
		if i > 0 && m.Run.Scenario.Seed < s.Mechanisms[i-1].Run.Scenario.Seed {
			t.Errorf("the mechanisms are not sorted by their first seeds")
		}
		if i >= keptFailures {
			continue
		}
		if m.Shrunk == nil || m.Shrunk.Cause != m.Cause || len(m.Shrunk.Scenario.Plan) > len(m.Run.Scenario.Plan) {
			t.Errorf("%s: its smallest run has another cause, or more faults", m.Cause)
		}
	}
}

func TestAStoryHasALateWriteWhereItWasApplied(t *testing.T) {
	race, err := FindRepro("natslock-late-release")
	if err != nil {
		t.Fatal(err)
	}
	r, err := race.Simulate(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`targeted-delay.*acquired.*Remove lock-0 -> no answer, sent at \S+ applied now.*acquired`)
	if story := fmt.Sprint(Steps(r)); !want.MatchString(story) {
		t.Error(story)
	}
}
