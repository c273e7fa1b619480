package search

import (
	"context"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestMain(m *testing.M) { slow.Main(m) }

// light returns s without crowds and uneven clients, unless slow tests are enabled. Runs
// that have them take much longer to simulate.
func light(s scenario.Scenario) scenario.Scenario {
	if !slow.Enabled() {
		s.Workload.Crowd, s.Workload.Uneven = 0, 0
	}
	return s
}

// campaign runs s, by default with the subject that it names, and fails the test on an error.
func campaign(t testing.TB, s Campaign) *Summary {
	t.Helper()
	if s.Subject.New == nil {
		s.Subject = fixture.Subject(t, s.Base)
	}
	summary, err := s.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return summary
}

// property returns the summary's result for one property.
func property(t testing.TB, s *Summary, name string) verdict.Property {
	t.Helper()
	for _, p := range s.Properties {
		if p.Name == name {
			return p
		}
	}
	t.Fatalf("there is no property %q among %v", name, s.Properties)
	return verdict.Property{}
}

// simulated runs s in the simulator, and fails the test on an error.
func simulated(t testing.TB, s scenario.Scenario) *executor.Result {
	t.Helper()
	r, err := random.Run(context.Background(), fixture.Subject(t, s), s)
	if err != nil {
		t.Fatalf("%v\n%s", err, fixture.ReplayHint(s))
	}
	return r
}
