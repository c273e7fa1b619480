package random_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// liveScenario is a scenario that takes real time.
func liveScenario(t testing.TB, backend, faults string, ttl, duration time.Duration) scenario.Scenario {
	t.Helper()
	kinds, err := sim.ParseEffects(faults)
	if err != nil {
		t.Fatal(err)
	}
	s := scenario.Scenario{
		Backend: backend, Kinds: kinds, Clients: 3, TTL: scenario.Duration(ttl), Duration: scenario.Duration(duration), LivenessTTLs: 4,
	}.WithDefaults()
	return fixture.Draw(t, s, fixture.FirstSeed(t))
}

func wantNoViolation(t *testing.T, r *executor.Result) {
	t.Helper()
	if r.Verdict.Malformed != "" {
		t.Errorf("the history is malformed: %s", r.Verdict.Malformed)
	}
	for _, p := range r.Verdict.Properties {
		if p.Verdict == verdict.Violation && !p.Informational {
			t.Errorf("%s: %s\n%s", p.Name, p.Detail, fixture.ReplayHint(r.Scenario))
		}
	}
	if r.Coverage.Grants == 0 {
		t.Error("the lock was never granted")
	}
}

func TestLiveReferenceOnMemory(t *testing.T) {
	takesRealTime(t)
	r, err := random.Run(t.Context(), reference.Subject(), liveScenario(t, "memory", "clock", 300*time.Millisecond, 2*time.Second), backend.Memory())
	if err != nil {
		t.Fatal(err)
	}
	wantNoViolation(t, r)
	if r.Interrupted || r.TraceHash != 0 || r.Server == "" || r.Counters.StoreOps == 0 {
		t.Errorf("interrupted %v, trace hash %x, server %q, %d store operations", r.Interrupted, r.TraceHash, r.Server, r.Counters.StoreOps)
	}
}

func TestLiveTargetedFaults(t *testing.T) {
	takesRealTime(t)
	s := liveScenario(t, "memory", "none", 300*time.Millisecond, 3*time.Second)
	var err error
	s.Plan, err = fault.Parse(`
		0s +600ms delay-request c0 nth=1
		0s +100ms crash c1 writes applied nth=1
		0s +600ms partition c2 answered nth=1
		0s        error-reply c2 op=Remove nth=1`)
	if err != nil {
		t.Fatal(err)
	}
	r, err := random.Run(t.Context(), reference.Subject(), s, backend.Memory())
	if err != nil {
		t.Fatal(err)
	}
	wantNoViolation(t, r)
	if len(r.Firings) != 3 {
		t.Errorf("fired %v, want all but the fault at a request that the lock never makes", r.Firings)
	}
}

func TestLiveInterruptedRunCleansUp(t *testing.T) {
	takesRealTime(t)
	ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
	defer cancel()
	r, err := random.Run(ctx, reference.Subject(), liveScenario(t, "memory", "clock,crash", 300*time.Millisecond, time.Minute), backend.Memory())
	if err != nil {
		t.Fatal(err)
	}
	if !r.Interrupted || r.Counters.Virtual >= time.Minute {
		t.Errorf("interrupted %v after %s", r.Interrupted, r.Counters.Virtual)
	}
	wantNoViolation(t, r)
}

func TestLiveRejectsUnsupportedFaults(t *testing.T) {
	takesRealTime(t)
	s := liveScenario(t, "memory", "none", 300*time.Millisecond, time.Second)
	for line, want := range map[string]string{
		"0s +1ms hold c0": "a proxy", "0s +1ms store-down store": "a proxy", "0s +1ms pause c0": "a process of its own",
		"lost-write store 1ms": "only a probe", "0s +1ms clock-stop c0": "only the simulator", "lose-reply c0 lock nth=1": "cannot be told",
	} {
		var f fault.Fault
		if err := f.UnmarshalText([]byte(line)); err != nil {
			t.Fatal(err)
		}
		kind := f.Effect
		refused := s
		refused.Plan = fault.Plan{f}
		_, err := random.Run(t.Context(), reference.Subject(), refused, backend.Memory())
		if err == nil || !strings.Contains(err.Error(), string(kind)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want one with %q", kind, err, want)
		}
	}
}

func TestLiveRejectsUnsupportedExpiry(t *testing.T) {
	takesRealTime(t)
	s := liveScenario(t, "memory", "none", 300*time.Millisecond, time.Second)
	s.Subject = "natslock"
	if _, err := random.Run(t.Context(), models.NATSLock(), s, backend.Memory()); err == nil || !strings.Contains(err.Error(), "expire keys") {
		t.Errorf("error %v", err)
	}
}

// Running a different subject than the scenario names would attribute the result to the wrong lock.
func TestRunRejectsWrongBackendOrSubject(t *testing.T) {
	s := liveScenario(t, "nats", "none", 300*time.Millisecond, time.Second)
	for want, run := range map[string]func() (*executor.Result, error){
		`backend "nats": no real store`: func() (*executor.Result, error) { return random.Run(t.Context(), reference.Subject(), s) },
		`"nats"; available: memory, file`: func() (*executor.Result, error) {
			return random.Run(t.Context(), reference.Subject(), s, backend.Memory(), backend.File())
		},
		`for subject "reference", not for "natslock"`: func() (*executor.Result, error) { return random.Run(t.Context(), models.NATSLock(), s) },
		"no New function": func() (*executor.Result, error) {
			return random.Run(t.Context(), subjects.Subject{Name: s.Subject}, s)
		},
	} {
		if _, err := run(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
