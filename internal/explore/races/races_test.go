package races

import (
	"context"
	"errors"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects/registry"
)

func TestEveryRaceOccurs(t *testing.T) {
	for _, race := range All() {
		t.Run(race.Name, func(t *testing.T) {
			t.Parallel()
			r, err := race.Play(t.Context(), scenario.BackendSim)
			if err != nil {
				t.Fatal(err)
			}
			if !r.Occurred() {
				t.Errorf("no violation %s in %+v", race.Symptom, r.Run.Verdict.Symptoms)
			}
			checkReplays(t, r.Run)
			if race.Correction == nil {
				return
			}
			if c := r.Corrected; c.Outcome.Status != executor.ProbeOK {
				t.Errorf("the correction is %s: %+v", c.Outcome.Status, c.Verdict.Symptoms)
			}
			checkReplays(t, r.Corrected)
		})
	}
}

// checkReplays checks that the scenario file of r is enough to repeat it.
func checkReplays(t *testing.T, r *executor.Result) {
	t.Helper()
	file, err := r.Scenario.Encode()
	if err != nil {
		t.Fatal(err)
	}
	s, err := scenario.Decode(file)
	if err != nil {
		t.Fatal(err)
	}
	subject, err := registry.Find(s.Subject)
	if err != nil {
		t.Fatal(err)
	}
	again, err := explore.Replay(t.Context(), subject, s)
	if err != nil {
		t.Fatal(err)
	}
	if again.TraceHash != r.TraceHash {
		t.Errorf("%s: trace hash %016x, replayed %016x", s.Subject, r.TraceHash, again.TraceHash)
	}
}

func TestInterrupt(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if r, err := All()[0].Play(ctx, scenario.BackendSim); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, %v; want no result and the context's error", r, err)
	}
}
