package harness_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/subjects/reference"
)

// huntsOf returns the hunts for the mistakes of one lock.
func huntsOf(t *testing.T, subject string) []harness.Hunt {
	t.Helper()
	var hunts []harness.Hunt
	for _, h := range harness.Hunts() {
		if h.Subject.Name == subject {
			hunts = append(hunts, h)
		}
	}
	if len(hunts) == 0 {
		t.Fatalf("%s has no known mistake", subject)
	}
	return hunts
}

// smallRaces returns the hunts for natslock without that for a late write, which small runs do not have.
func smallRaces(t *testing.T) []harness.Hunt {
	t.Helper()
	return slices.DeleteFunc(huntsOf(t, "natslock"), func(h harness.Hunt) bool { return strings.HasPrefix(h.Cause, "a late write") })
}

func TestEveryStrategyFindsTheRacesOfNATSLock(t *testing.T) {
	for _, h := range smallRaces(t) {
		for _, by := range harness.Strategies() {
			r, err := h.Run(t.Context(), by, time.Minute)
			if err != nil || r.Found == 0 || r.Runs < r.Found || r.Time <= 0 {
				t.Errorf("%s, by %s: %+v, %v", h.Cause, by, r, err)
			}
		}
	}
}

// Without faults, no long run has this mistake.
func TestLongRunsHaveFaults(t *testing.T) {
	r, err := huntsOf(t, "wall-clock")[0].Run(t.Context(), harness.BySeeds, time.Minute)
	if err != nil || r.Found == 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestAHuntThatFindsNothingEndsWithItsBudget(t *testing.T) {
	h := harness.Hunt{Subject: reference.Subject()}
	for _, by := range harness.Strategies() {
		r, err := h.Run(t.Context(), by, 20*time.Millisecond)
		if err != nil || r.Found != 0 || r.Runs == 0 {
			t.Errorf("by %s: %+v, %v", by, r, err)
		}
	}
}

func TestAHuntWithoutAResultIsAnError(t *testing.T) {
	h := harness.Hunt{Subject: reference.Subject()}
	if _, err := h.Run(t.Context(), "luck", time.Second); err == nil {
		t.Error("an unknown strategy was accepted")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, by := range harness.Strategies() {
		if _, err := h.Run(ctx, by, time.Minute); !errors.Is(err, context.Canceled) {
			t.Errorf("by %s, interrupted: %v", by, err)
		}
	}
}

func TestAnExplorationForOneCausePassesOverOthers(t *testing.T) {
	for _, h := range smallRaces(t) {
		r, err := harness.Exploration{Subject: h.Subject, Clients: 2, Moves: harness.DefaultMoves(), Cause: h.Cause}.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if r.Failure == nil || r.Failure.Cause != h.Cause {
			t.Errorf("looked for %q and found %+v", h.Cause, r)
		}
	}
}
