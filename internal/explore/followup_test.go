package explore_test

import (
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
)

// On a real server, a fault may lead to another situation than the one for which its continuation was generated.
func TestContinuationsAreHarmlessInAnySituation(t *testing.T) {
	slow.Simulation(t)
	for name, subject := range map[string]subjects.Subject{
		"reference": builtIn(t, "reference"),
		"reentrant": toy{reentrant: true, renews: true}.subject(),
		"manual":    toy{manual: true}.subject(),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			situations, continuations := map[script.Situation]scenario.Scenario{}, map[string]bool{}
			for _, r := range run(t, subject, watchable, explore.Config{Only: []string{"acquire/", "release/", "hold/"}}).Probes {
				if p := r.Scenario.Probe; p.Then != "" {
					situations[*r.Outcome.Situation], continuations[p.Then] = r.Scenario, true
				}
			}
			if len(situations) < 3 {
				t.Fatalf("only the situations %v", situations)
			}
			for situation, s := range situations {
				p := *s.Probe
				s.Probe = &p
				for p.Then = range continuations {
					r, err := explore.Replay(t.Context(), subject, s)
					if err != nil {
						t.Fatal(err)
					}
					if r.Outcome.Status != executor.ProbeOK {
						t.Errorf("%s in %+v: %s: %s", p.Name(), situation, r.Outcome.Status, r.Outcome.Reason)
					}
				}
			}
		})
	}
}
