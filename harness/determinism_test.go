package harness_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
)

// compareTwoRuns runs a scenario twice and returns how the runs differ, or "".
func compareTwoRuns(t testing.TB, s scenario.Scenario) string {
	a, b := recordOnly(t, s), recordOnly(t, s)
	switch {
	case a.TraceHash != b.TraceHash:
		return fmt.Sprintf("trace hashes %016x and %016x", a.TraceHash, b.TraceHash)
	case !slices.Equal(a.History, b.History):
		return "same trace hash, different histories"
	case a.TraceHash == 0:
		return "no trace hash"
	}
	return ""
}

// recordOnly simulates s without checking its history.
func recordOnly(t testing.TB, s scenario.Scenario) *harness.Result {
	t.Helper()
	subject, err := registry.Find(s.Subject)
	if err != nil {
		t.Fatal(err)
	}
	r, err := harness.SimulateUnchecked(s, subject, sim.Config{Chooser: sim.NewRandom(s.Seed)})
	if err != nil {
		t.Fatalf("seed %d: %v", s.Seed, err)
	}
	return r
}

func TestDeterminismOfVariedScenarios(t *testing.T) {
	first := fixture.FirstSeed(t)
	n := fixture.Count(300, 300)
	t.Logf("%d scenarios, each run twice (%s=1 for more)", n, fixture.LongVariable)
	for seed := first; seed < first+uint64(n); seed++ {
		s := fixture.Varied(t, seed)
		if differs := compareTwoRuns(t, s); differs != "" {
			b, _ := s.Encode()
			t.Fatalf("seed %d: %s\n%s\n%s", seed, differs, fixture.ReplayHint(s), b)
		}
	}
}

func TestDeterminismOfResults(t *testing.T) {
	first := fixture.FirstSeed(t)
	for seed := first; seed < first+uint64(fixture.Count(50, 10)); seed++ {
		s := fixture.Varied(t, seed)
		a, b := simulated(t, s), simulated(t, s)
		for _, r := range []*harness.Result{a, b} {
			r.Counters.Wall, r.Counters.CPUTime = 0, 0
		}
		if diff := cmp.Diff(a, b); diff != "" {
			t.Fatalf("seed %d:\n%s\n%s", seed, diff, fixture.ReplayHint(s))
		}
		if err := linearizability.Validate(a.History); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, fixture.ReplayHint(s))
		}
	}
}

func TestChoicesReplay(t *testing.T) {
	first := fixture.FirstSeed(t)
	for seed := first; seed < first+uint64(fixture.Count(40, 10)); seed++ {
		s := fixture.Varied(t, seed)
		recorder := sim.NewRecorder(sim.NewRandom(s.Seed))
		a, err := harness.Simulate(t.Context(), fixture.Subject(t, s), s, recorder)
		if err != nil {
			t.Fatal(err)
		}
		replayer := sim.NewReplayer(recorder.Choices())
		b, err := harness.Simulate(t.Context(), fixture.Subject(t, s), s, replayer)
		if err != nil || replayer.Err() != nil || replayer.Remaining() != 0 {
			t.Fatalf("seed %d: %v, %v, %d choices left\n%s", seed, err, replayer.Err(), replayer.Remaining(), fixture.ReplayHint(s))
		}
		if a.TraceHash != b.TraceHash || !slices.Equal(a.History, b.History) {
			t.Fatalf("seed %d: %016x recorded, %016x replayed\n%s", seed, a.TraceHash, b.TraceHash, fixture.ReplayHint(s))
		}
		if plain := simulated(t, s); plain.TraceHash != a.TraceHash {
			t.Fatalf("seed %d: recording changed the run", seed)
		}
	}
}

func TestChoicesOfOtherRunAreRejected(t *testing.T) {
	s := fixture.Draw(t, fixture.Short(t, reference.Name, "all"), 1)
	recorder := sim.NewRecorder(sim.NewRandom(s.Seed))
	if _, err := harness.Simulate(t.Context(), fixture.Subject(t, s), s, recorder); err != nil {
		t.Fatal(err)
	}
	other := s
	other.Clients--
	other.Plan = nil
	if _, err := harness.Simulate(t.Context(), fixture.Subject(t, other), other, sim.NewReplayer(recorder.Choices())); err == nil {
		t.Error("replaying the choices of a different scenario succeeded")
	}
}

func TestSeedsDiffer(t *testing.T) {
	hashes := map[uint64]uint64{}
	for seed := range uint64(50) {
		h := recordOnly(t, fixture.Draw(t, fixture.Short(t, reference.Name, "all"), seed)).TraceHash
		if other, ok := hashes[h]; ok {
			t.Errorf("seeds %d and %d have the same trace hash", seed, other)
		}
		hashes[h] = seed
	}
}
