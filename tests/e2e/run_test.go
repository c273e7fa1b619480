//go:build sdk

package e2e_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/races"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/random"
)

func TestNATSReference(t *testing.T) {
	liveTest(t)
	t.Setenv("LOCKPROOF_NATS_URL", "")
	r, err := random.Run(t.Context(), reference.Subject(), liveScenario(t, "nats", "clock,network,lose-request,lose-reply,duplicate-request,crash", 500*time.Millisecond, 3*time.Second), sdk.All()...)
	if err != nil {
		t.Fatal(err)
	}
	wantNoViolation(t, r)
	if !strings.HasPrefix(r.Server, "embedded nats-server") {
		t.Errorf("server %q", r.Server)
	}
}

func TestNATSElection(t *testing.T) {
	liveTest(t)
	t.Setenv("LOCKPROOF_NATS_URL", "")
	s := liveScenario(t, "nats", "clock,network,lose-request,lose-reply,duplicate-request,crash", 500*time.Millisecond, 3*time.Second)
	s.Subject = reference.Election().Name
	r, err := random.Run(t.Context(), reference.Election(), s, sdk.All()...)
	if err != nil {
		t.Fatal(err)
	}
	wantNoViolation(t, r)
}

func TestInterruptBeforeStartCleansUp(t *testing.T) {
	liveTest(t)
	t.Setenv("LOCKPROOF_NATS_URL", "")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r, err := random.Run(ctx, reference.Subject(), liveScenario(t, "nats", "clock", 300*time.Millisecond, time.Minute), sdk.All()...)
	if err == nil && !r.Interrupted {
		t.Error("a run whose context had ended was carried out")
	}
}

func TestNATSGetPutRace(t *testing.T) {
	liveTest(t)
	t.Setenv("LOCKPROOF_NATS_URL", "")
	race, _ := races.Find("nats-get-put")
	r, err := race.Play(t.Context(), race.Server, sdk.All()...)
	if err != nil {
		t.Fatal(err)
	}
	if !r.Occurred() {
		t.Errorf("the race did not occur: %+v", r.Run.Verdict.Symptoms)
	}
	if c := r.Corrected; c.Outcome.Status != executor.ProbeOK {
		t.Errorf("the correction is %s: %s: %+v", c.Outcome.Status, c.Outcome.Reason, c.Verdict.Symptoms)
	}
}

func TestInterruptCleansUp(t *testing.T) {
	liveTest(t)
	t.Setenv("LOCKPROOF_NATS_URL", "")
	ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
	defer cancel()
	r, err := random.Run(ctx, reference.Subject(), liveScenario(t, "nats", "clock,crash", 300*time.Millisecond, time.Minute), sdk.All()...)
	if err != nil {
		t.Fatal(err)
	}
	if !r.Interrupted || r.Counters.Virtual >= time.Minute {
		t.Errorf("interrupted %v after %s", r.Interrupted, r.Counters.Virtual)
	}
	wantNoViolation(t, r)
}
