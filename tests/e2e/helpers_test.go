//go:build sdk

package e2e_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// seedVariable is the environment variable that sets the first seed.
const seedVariable = "LOCKPROOF_SEED"

// liveScenario is a scenario that takes real time.
func liveScenario(t testing.TB, backend, words string, ttl, duration time.Duration) scenario.Scenario {
	t.Helper()
	kinds, err := sim.ParseEffects(words)
	if err != nil {
		t.Fatal(err)
	}
	s := scenario.Scenario{
		Backend: backend, Kinds: kinds, Clients: 3, TTL: scenario.Duration(ttl), Duration: scenario.Duration(duration), LivenessTTLs: 4,
	}.WithDefaults()
	return draw(t, s, firstSeed(t))
}

// liveTest skips slow tests, and checks for leaked goroutines and temporary directories.
func liveTest(t *testing.T) {
	t.Helper()
	slow.Test(t)
	before := goleak.IgnoreCurrent()
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	t.Cleanup(func() {
		goleak.VerifyNone(t, before)
		left, err := filepath.Glob(filepath.Join(temp, "*"))
		if err != nil || len(left) > 0 {
			t.Errorf("left in the temporary folder: %v, %v", left, err)
		}
	})
}

func wantNoViolation(t *testing.T, r *executor.Result) {
	t.Helper()
	if r.Verdict.Malformed != "" {
		t.Errorf("the history is malformed: %s", r.Verdict.Malformed)
	}
	for _, p := range r.Verdict.Properties {
		if p.Verdict == verdict.Violation && !p.Informational {
			t.Errorf("%s: %s\n%s", p.Name, p.Detail, replayCommand(r.Scenario))
		}
	}
	if r.Coverage.Grants == 0 {
		t.Error("the lock was never granted")
	}
}

// firstSeed logs and returns the first seed. On failure it logs a command that repeats the
// test.
func firstSeed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	if text := os.Getenv(seedVariable); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s=%q is not a seed", seedVariable, text)
		}
	}
	t.Logf("seed %d", seed)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("again: %s=%d go test -tags sdk ./tests/e2e -run '^%s$'", seedVariable, seed, t.Name())
		}
	})
	return seed
}

// subjectOf returns the subject that s names.
func subjectOf(t testing.TB, s scenario.Scenario) subjects.Subject {
	t.Helper()
	for _, subject := range registry.All() {
		if subject.Name == s.Subject {
			return subject
		}
	}
	return subjects.Subject{}
}

// draw returns s with a fault plan generated from seed.
func draw(t testing.TB, s scenario.Scenario, seed uint64) scenario.Scenario {
	t.Helper()
	s, err := s.Draw(subjectOf(t, s), seed, 0)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// replayCommand returns the command that runs s again.
func replayCommand(s scenario.Scenario) string {
	return fmt.Sprintf("again: locksim run --subject %s --backend %s --seed %d --ttl %s --duration %s --clients %d --faults %s",
		s.Subject, s.Backend, s.Seed, s.TTL, s.Duration, s.Clients, kindsText(s.Kinds))
}

func kindsText(kinds []fault.Effect) string {
	text := ""
	for i, k := range kinds {
		if i > 0 {
			text += ","
		}
		text += string(k)
	}
	if text == "" {
		return "none"
	}
	return text
}

// waitUntil waits for d or until ctx is done.
func waitUntil(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(max(0, d))
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}
