package search

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/models"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
)

func TestMatrixReportsFirstFailingSeed(t *testing.T) {
	slow.Simulation(t)
	m := Matrix{
		Subjects: []subjects.Subject{reference.Subject(), models.NATSLock()}, Faults: []string{"none", "clock"},
		First: fixture.FirstSeed(t), Seeds: 20, Workers: 2,
	}
	runs := 0
	m.Progress = func(done int) { runs = max(runs, done) }
	m.Workers = 1 // Progress is not synchronized
	sweeps, err := m.Run(t.Context())
	if err != nil || len(sweeps) != 4 || runs != 80 {
		t.Fatalf("%d sweeps, %d runs, %v", len(sweeps), runs, err)
	}
	for i, s := range sweeps {
		if s.Subject.Name != m.Subjects[i/2].Name || s.Faults != m.Faults[i%2] || s.BeyondPromises {
			t.Errorf("sweep %d is %s under %s, beyond %v", i, s.Subject.Name, s.Faults, s.BeyondPromises)
		}
		if s.Subject.Name == reference.Name {
			if len(s.Broken) > 0 {
				t.Errorf("the reference under %s: %+v", s.Faults, s.Broken)
			}
			continue
		}
		if len(s.Broken) != 1 || s.Broken[0].Name != linearizability.MutualExclusion {
			t.Fatalf("natslock under %s: %+v", s.Faults, s.Broken)
		}
		failed, first := 0, uint64(0)
		for seed := m.First; seed < m.First+uint64(m.Seeds); seed++ {
			r := simulated(t, fixture.Draw(t, s.Base, seed))
			if p, _ := r.Verdict.Property(linearizability.MutualExclusion); p.Verdict == linearizability.Violation {
				if failed++; failed == 1 {
					first = seed
				}
			}
		}
		if b := s.Broken[0]; b.Seeds != failed || b.First != first {
			t.Errorf("under %s %d seeds fail, the first is %d; the matrix says %d and %d", s.Faults, failed, first, b.Seeds, b.First)
		}
	}
}

func TestMatrixMarksFaultsBeyondPromises(t *testing.T) {
	for _, faults := range MatrixFaults() {
		m := Matrix{Subjects: []subjects.Subject{reference.Subject()}, Faults: []string{faults}, First: 1, Seeds: 1}
		sweeps, err := m.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if want := faults == "stale-read" || faults == "lost-write"; sweeps[0].BeyondPromises != want {
			t.Errorf("%s: beyond is %v", faults, sweeps[0].BeyondPromises)
		}
	}
}

func TestMatrixShrinksEachFailure(t *testing.T) {
	slow.Test(t)
	m := Matrix{
		Subjects: []subjects.Subject{fixture.Subject(t, scenario.Scenario{Subject: "takeover-blind"})}, Faults: []string{"network"}, First: 1, Seeds: 2, Workers: 1, ShrinkRuns: 40,
	}
	var progress []int
	m.ShrinkProgress = func(done, all int) { progress = append(progress, done, all) }
	sweeps, err := m.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s := sweeps[0]
	if n := len(s.Broken); n < 2 || len(progress) != 2*n || progress[2*n-2] != n {
		t.Fatalf("%d properties are broken, progress %v", len(s.Broken), progress)
	}
	for _, b := range s.Broken {
		first, small := fixture.Draw(t, s.Base, b.First), *b.Shrunk
		if p, _ := simulated(t, small).Verdict.Property(b.Name); p.Verdict != linearizability.Violation {
			t.Errorf("the scenario for %s does not violate it: %s", b.Name, p.Verdict)
		}
		if len(small.Plan) > len(first.Plan)/2 {
			t.Errorf("%s: %d faults became %d", b.Name, len(first.Plan), len(small.Plan))
		}
	}
}

// neverGranted is a lock that is never granted.
type neverGranted struct{ env subjects.Env }

// Acquire implements subjects.Locker.
func (m neverGranted) Acquire(ctx context.Context, _ string, _ subjects.Options) (subjects.Lease, error) {
	_ = m.env.Runtime.Sleep(ctx, time.Hour)
	return nil, lock.ErrHeld
}

func TestMatrixReportsVacuityDespiteViolation(t *testing.T) {
	silent := subjects.Subject{
		Name: "mute", Raw: true, Preemptible: true, Promises: reference.Subject().Promises,
		New: func(env subjects.Env) (subjects.Locker, error) { return neverGranted{env}, nil },
	}
	sweeps, err := Matrix{Subjects: []subjects.Subject{silent}, Faults: []string{"none"}, First: 1, Seeds: 2}.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if s := sweeps[0]; len(s.Broken) == 0 || s.Vacuous == "" {
		t.Errorf("broken %v, vacuous %q", s.Broken, s.Vacuous)
	}
}

func TestMatrixInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	m := Matrix{Subjects: []subjects.Subject{reference.Subject()}, Faults: []string{"none"}, First: 1, Seeds: 1000}
	m.Progress = func(int) { cancel() }
	if sweeps, err := m.Run(ctx); !errors.Is(err, context.Canceled) || sweeps != nil {
		t.Errorf("%d sweeps, %v", len(sweeps), err)
	}
}

func matrixRow(t *testing.T, subject subjects.Subject, seeds int, faults ...string) []MatrixSweep {
	t.Helper()
	row, err := Matrix{Subjects: []subjects.Subject{subject}, Faults: faults, First: 1, Seeds: seeds}.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return row
}

func TestMatrixProvokesTakeovers(t *testing.T) {
	slow.Simulation(t)
	for _, subject := range registry.All() {
		if subject.Mutant {
			continue
		}
		if s := matrixRow(t, subject, 3, "clock-rate")[0]; s.Coverage.Takeovers == 0 || s.Vacuous != "" {
			t.Errorf("%s: %d takeovers, vacuous %q", subject.Name, s.Coverage.Takeovers, s.Vacuous)
		}
	}
}

func TestMatrixRunsKnownRaces(t *testing.T) {
	row := matrixRow(t, models.LeaderElection(), 2, "clock", "network")
	if len(row[0].Broken) != 0 || len(row[1].Broken) != 1 || row[1].Broken[0].Race == "" {
		t.Fatalf("clock breaks %d properties, network %d", len(row[0].Broken), len(row[1].Broken))
	}
	if r := simulated(t, row[1].Broken[0].Scenario); r.Verdict.Verdict != linearizability.Violation || !r.Seeded {
		t.Errorf("its scenario is %s, seeded %v", r.Verdict.Verdict, r.Seeded)
	}
}

// natslock reads no wall clock, but a pause lets its record expire.
func TestMatrixMasksRaceWithoutFaults(t *testing.T) {
	for _, s := range matrixRow(t, models.NATSLock(), 15, "clock-jump", "none", "pause") {
		if len(s.Broken) != 1 || s.Broken[0].Masked != (s.Faults == "clock-jump") {
			t.Errorf("%s: %+v", s.Faults, s.Broken)
		}
	}
}
