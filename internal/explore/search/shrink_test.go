package search

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
)

// failing returns the first failing run of a subject.
func failing(t testing.TB, subject string, faults string) *executor.Result {
	t.Helper()
	s := campaign(t, Campaign{Base: fixture.Default(t, subject, faults), First: 1, Seeds: 1000, StopAfter: 1})
	if len(s.Failures) == 0 {
		t.Fatalf("%s does not fail in 1000 seeds", subject)
	}
	return s.Failures[0]
}

func firstViolation(r *executor.Result) string {
	for _, p := range r.Verdict.Properties {
		if p.Verdict == verdict.Violation && !p.Informational {
			return p.Name
		}
	}
	return ""
}

func TestShrinkKeepsViolation(t *testing.T) {
	slow.Test(t)
	broken := []string{"natslock", "no-drift-margin", "wall-clock"}
	if slow.Race {
		broken = broken[:1] // the others take hundreds of simulations
	}
	for _, subject := range broken {
		t.Run(subject, func(t *testing.T) {
			t.Parallel()
			r := failing(t, subject, "all")
			before, _ := r.Scenario.Encode()
			// No time limit applies, so that the result does not depend on the speed of the host.
			small, err := shrink(t.Context(), fixture.Subject(t, r.Scenario), r, shrinkBudget)
			if err != nil {
				t.Fatal(err)
			}
			after, _ := r.Scenario.Encode()
			if diff := cmp.Diff(string(before), string(after)); diff != "" {
				t.Errorf("Shrink modified its input:\n%s", diff)
			}
			if firstViolation(small) != firstViolation(r) {
				t.Errorf("it broke %s, shrunk it breaks %s", firstViolation(r), firstViolation(small))
			}
			a, b := r.Scenario, small.Scenario
			t.Logf("%d faults became %d, %s became %s, %d clients became %d", len(a.Plan), len(b.Plan), a.Duration, b.Duration, a.Clients, b.Clients)
			if len(b.Plan) > len(a.Plan) || b.Duration > a.Duration || b.Clients > a.Clients {
				t.Error("the scenario grew")
			}
			if len(b.Plan) == len(a.Plan) && b.Duration == a.Duration && b.Clients == a.Clients {
				t.Error("the scenario did not shrink")
			}
			again := simulated(t, b)
			if again.TraceHash != small.TraceHash || firstViolation(again) != firstViolation(r) {
				t.Errorf("run again: trace hash %016x for %016x, broken %q", again.TraceHash, small.TraceHash, firstViolation(again))
			}
			if subject != broken[0] {
				return // one subject is enough to test determinism
			}
			twin, err := shrink(t.Context(), fixture.Subject(t, r.Scenario), r, shrinkBudget)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(small.Scenario, twin.Scenario); diff != "" || twin.TraceHash != small.TraceHash {
				t.Errorf("shrinking twice gave different results:\n%s", diff)
			}
		})
	}
}

func TestShrinkIgnoresPassingRun(t *testing.T) {
	r := simulated(t, fixture.Draw(t, light(fixture.Short(t, reference.Name, "none")), 1))
	small, err := Shrink(t.Context(), fixture.Subject(t, r.Scenario), r)
	if err != nil || small != r {
		t.Errorf("%v, another result: %v", err, small != r)
	}
}

func TestShrinkInterrupted(t *testing.T) {
	r := failing(t, "natslock", "all")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	small, err := Shrink(ctx, fixture.Subject(t, r.Scenario), r)
	if err == nil || small == nil || small.Verdict.Verdict != verdict.Violation {
		t.Errorf("error %v, result %v", err, small)
	}
}

// Each run of the subject is slow, like one with a crowd of clients.
func TestShrinkEndsAtItsLimit(t *testing.T) {
	s := campaign(t, Campaign{Base: fixture.Default(t, "natslock", "all"), First: 1, Seeds: 10})
	r := s.Failures[0]
	heavy := fixture.Subject(t, r.Scenario)
	promises := heavy.Promises
	heavy.Promises = func(s subject.Settings) history.Promises {
		time.Sleep(ShrinkLimit / 300)
		return promises(s)
	}
	check := func(t *testing.T, small *executor.Result, err error) {
		t.Helper()
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v, want that of the limit", err)
		}
		if small.Scenario.ShrunkFrom == nil || firstViolation(small) != firstViolation(r) || len(small.Requests) == 0 {
			t.Errorf("kept %s, which breaks %q and has %d requests", small.Scenario.Label(), firstViolation(small), len(small.Requests))
		}
	}
	synctest.Test(t, func(t *testing.T) {
		small, err := Shrink(t.Context(), heavy, r)
		check(t, small, err)
		err = s.Shrink(t.Context(), heavy, func() {})
		check(t, s.Failures[0], err)
	})
}

func TestShrinkVariant(t *testing.T) {
	s := fixture.Default(t, reference.Name, "none")
	s.World = &scenario.Variant{Watch: true, ConflictReturnsCurrent: true, RevisionsPerKey: true, Retry: 1, WatchLag: 2, ScanSpread: 4, PreemptEvery: 3}
	s.World.Handshake, s.World.Clients = 4, []scenario.Client{{Distance: 5, Behavior: scenario.Busy}}
	before := fmt.Sprint(*s.World)
	var best scenario.Variant
	// The failure needs a store with watches, whatever their lag.
	shrinkVariant(s, func(s scenario.Scenario) bool {
		if err := s.Validate(); err != nil {
			t.Error(err)
		}
		if s.World.Watch {
			best = *s.World
		}
		return s.World.Watch
	})
	want := scenario.Variant{Watch: true, Clients: []scenario.Client{{}}}
	if !reflect.DeepEqual(best, want) || fmt.Sprint(*s.World) != before {
		t.Errorf("shrunk to %+v from %+v", best, *s.World)
	}
}
