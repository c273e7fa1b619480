package random_test

import (
	"context"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// campaign runs s, by default with the subject that it names, and fails the test on an error.
func campaign(t testing.TB, s search.Campaign) *search.Summary {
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
func property(t testing.TB, s *search.Summary, name string) verdict.Property {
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

// takesRealTime marks a test as slow, and checks that it leaks no goroutine or temporary file.
func takesRealTime(t *testing.T) {
	t.Helper()
	slow.Test(t)
	before := goleak.IgnoreCurrent()
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	t.Cleanup(func() {
		goleak.VerifyNone(t, before)
		left, err := filepath.Glob(filepath.Join(temp, "*"))
		if err != nil || len(left) > 0 {
			t.Errorf("left in the temporary directory: %v, %v", left, err)
		}
	})
}
