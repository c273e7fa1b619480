package search

import (
	"context"
	"testing"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
)

// explore explores a lock with two clients.
func explore(t *testing.T, name string, m scenario.Moves, most int) *ExplorationResult {
	t.Helper()
	s, err := registry.Find(name)
	if err != nil {
		t.Fatal(err)
	}
	r, err := Exploration{Subject: s, Clients: 2, Moves: m, MaxSchedules: most}.Run(t.Context())
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return r
}

func TestExplorationPassesReference(t *testing.T) {
	r := explore(t, reference.Name, scenario.Moves{Ops: 2, Tries: 1, Faults: 1, Crashes: 1, Drops: 1, Pauses: 1}, 0)
	if r.Failure != nil || r.Pending != 0 || r.Undecided != 0 || r.Faults != 1 || r.Schedules < 500 {
		t.Errorf("explored %+v", r)
	}
}

func TestExplorationFindsBugs(t *testing.T) {
	small := scenario.Moves{Ops: 2, Faults: 2, Crashes: 1, Drops: 1, Pauses: 1}
	leaving := small
	leaving.Ops = 3
	for _, x := range []struct {
		name, breaks string
		size         scenario.Moves
	}{
		{"natslock", linearizability.MutualExclusion, scenario.Moves{Ops: 2}},
		{"token-not-raised", linearizability.TokenOrder, small},
		{"successor-token-not-raised", linearizability.TokenOrder, small},
		{"data-remembered", linearizability.DataKept, leaving},
		{"early-takeover", linearizability.LockLinearizability, small},
		{"beat-ignored", linearizability.LockLinearizability, small},
		{"no-local-end", linearizability.MutualExclusion, small},
		{"takeover-blind", linearizability.DataKept, small},
		{"renew-blind", linearizability.DataKept, small},
		{"release-blind", linearizability.LockLinearizability, small},
		{"unanswered-is-success", linearizability.DataKept, scenario.Moves{Ops: 2, Tries: 1, Faults: 1, Drops: 1}},
	} {
		r := explore(t, x.name, x.size, 2000)
		if r.Failure == nil {
			t.Errorf("%s: nothing found: %+v", x.name, r)
			continue
		}
		if p, _ := r.Failure.Verdict.Property(x.breaks); p.Verdict != linearizability.Violation {
			t.Errorf("%s: %s is %s, want a violation", x.name, x.breaks, p.Verdict)
		}
	}
}

// These bugs need a non-waiting client that is told of the wrong holder.
func TestExplorationFindsBugsThatNeedObserver(t *testing.T) {
	slow.Test(t)
	for _, name := range []string{"unanswered-is-failure", "heartbeat-not-joined"} {
		r := explore(t, name, scenario.DefaultMoves(), 50_000)
		if r.Failure == nil {
			t.Errorf("%s: nothing found: %+v", name, r)
			continue
		}
		if p, _ := r.Failure.Verdict.Property(linearizability.LockLinearizability); p.Verdict != linearizability.Violation {
			t.Errorf("%s: %s is %s, want a violation", name, p.Name, p.Verdict)
		}
	}
}

func TestExplorationFailureReplays(t *testing.T) {
	r := explore(t, "no-local-end", scenario.Moves{Ops: 2, Faults: 1, Pauses: 1}, 0)
	if r.Failure == nil {
		t.Fatalf("nothing found: %+v", r)
	}
	file, err := r.Failure.Scenario.Encode()
	if err != nil {
		t.Fatal(err)
	}
	s, err := scenario.Decode(file)
	if err != nil {
		t.Fatalf("%v\n%s", err, file)
	}
	subject, _ := registry.Find("no-local-end")
	again, err := harness.Run(t.Context(), subject, s)
	if err != nil {
		t.Fatal(err)
	}
	if again.TraceHash != r.Failure.TraceHash || again.Verdict.Verdict != linearizability.Violation {
		t.Errorf("the run has the hash %x and is %s, want %x and a violation", again.TraceHash, again.Verdict.Verdict, r.Failure.TraceHash)
	}
	s.Moves.Schedule = scenario.Schedule{200}
	if _, err := harness.Run(t.Context(), subject, s); err == nil {
		t.Error("a choice that does not exist was accepted")
	}
}

func TestExplorationIsIndependentOfWorkers(t *testing.T) {
	s := reference.Subject()
	x := Exploration{Subject: s, Clients: 2, Moves: scenario.Moves{Ops: 3, Faults: 1, Drops: 1}}
	one, err := x.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	x.Workers = 3
	three, err := x.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if *one != *three {
		t.Errorf("one worker: %+v\nthree: %+v", *one, *three)
	}
}

func TestExplorationStoppedEarly(t *testing.T) {
	r := explore(t, reference.Name, scenario.Moves{Ops: 2, Faults: 1, Drops: 1}, 60)
	if r.Schedules != 60 || r.Pending == 0 || r.Faults != 0 {
		t.Errorf("explored %+v", r)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r, err := Exploration{Subject: reference.Subject(), Clients: 2, Moves: scenario.Moves{Ops: 2}}.Run(ctx)
	if err != nil || r.Pending == 0 {
		t.Errorf("after an interrupt: %+v, %v", r, err)
	}
}

func TestExplorationPruningHidesNoViolation(t *testing.T) {
	for _, name := range []string{reference.Name, "successor-token-not-raised", "release-blind", "unanswered-is-success", "takeover-blind", "lockgate-2020"} {
		s, err := registry.Find(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, size := range []scenario.Moves{{Ops: 2, Faults: 1, Drops: 1}, {Ops: 3}} {
			var found [2]*ExplorationResult
			for i := range found {
				x := Exploration{Subject: s, Clients: 2, Moves: size, MaxSchedules: 5000, noPruning: i == 1}
				if found[i], err = x.Run(t.Context()); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			if (found[0].Failure == nil) != (found[1].Failure == nil) {
				t.Errorf("%s, %+v: %+v, but without pruning %+v", name, size, found[0], found[1])
			}
			t.Logf("%s: %d schedules instead of %d", name, found[0].Schedules, found[1].Schedules)
		}
	}
}
