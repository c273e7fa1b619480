package explore_test

import (
	"slices"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/verdict"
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

// After a failed reentry, this lock renews its lease before the cut begins, as etcd's Mutex does with
// the heartbeat of its session. That happens in every run, so no repetition would decide the probe.
func TestRenewalBeforeTheCutNeedsNoRepetitionWithoutAStall(t *testing.T) {
	const parent = "reenter/1/reset-request/retries"
	s := run(t, toy{reentrant: true, renews: true}.subject(), watchable, only("reenter/1/reset-request/"))
	wantVerdict(t, s, verdict.OK)
	cut := func(r *executor.Result) bool { return r.Scenario.Probe.Name() == parent+"/then/0/partition/tries" }
	if !slices.ContainsFunc(s.Probes, cut) {
		t.Errorf("no cut followed %s", parent)
	}
}
