package explore_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// simulateRace plays steps, which are separated by semicolons.
func simulateRace(t *testing.T, subjectName, steps string, seed uint64) (*executor.Result, error) {
	t.Helper()
	subject, err := registry.Find(subjectName)
	if err != nil {
		t.Fatal(err)
	}
	race, err := racefile.Parse([]byte(strings.ReplaceAll(steps, ";", "\n")))
	if err != nil {
		t.Fatal(err)
	}
	return explore.PlayRace(t.Context(), subject, scenario.Scenario{Seed: seed}, "test", race, false)
}

func TestRacesThatACorrectLockPasses(t *testing.T) {
	for _, steps := range []string{
		"A acquire; B try -> refused; A release -> ok; B try -> granted",
		"A acquire; hold A every write as r; B acquire; deliver r; A check -> lost; A release -> lost; C try -> refused; B check -> valid",
		"A acquire; B start acquire; A release; B await -> granted; A try -> refused",
		"A acquire; B start acquire; B cancel; A release; C try -> granted",
		"A acquire; B start acquire; A release; hold B write as w; deliver w; B await -> granted",
		"A start acquire; B start acquire; hold A write as a; hold B write as b; deliver b; deliver a; B await -> granted; A cancel",
		"A start acquire; drop A reply to write; A await -> granted; B try -> refused",
		"A start acquire; error-reply A write; error-reply A write; A await -> granted",
		"A acquire; hold A write as first; hold A write as second; deliver second; deliver first; sleep 2; A check -> valid",
		"A acquire; hold A any Scan; hold B any write as w; B start try; A release; deliver w; B await",
		"A acquire; pause A; B acquire; heal A; A check -> lost",
		"A acquire; crash A; B acquire; B release; A start acquire; hold A write as w; deliver w; A await -> granted",
		"A acquire; crash A at write as c; B acquire; heal c; A try -> refused",
		"A acquire; partition A; sleep 3; heal; B acquire",
		"A acquire; store-restart; sleep 2; A release; B acquire",
		"B acquire; clock-offset A +1h; A start acquire; sleep 3; B check -> valid",
		"A acquire; A2 try -> refused; A2 try on other -> granted; A2 release; A check -> valid",
	} {
		for seed := range uint64(8) {
			r, err := simulateRace(t, "reference", steps, seed)
			if err != nil {
				t.Fatalf("%s: %v", steps, err)
			}
			if r.Outcome.Status != executor.ProbeOK {
				t.Errorf("%s: seed %d: %s: %s %+v", steps, seed, r.Outcome.Status, r.Outcome.Reason, r.Verdict.Symptoms)
			}
		}
	}
}

func TestAnExpectationIsARule(t *testing.T) {
	for steps, want := range map[string]string{
		"A acquire; B try -> granted":     "line 2 (B try -> granted) gives refused",
		"A acquire; B acquire -> granted": "gives no result in time",
		"A acquire; A check -> lost":      "gives valid",
	} {
		r, err := simulateRace(t, "reference", steps, 0)
		if err != nil {
			t.Fatal(err)
		}
		explore.Check(t.Context(), r) // the history alone must show it
		if !workload.Shows(r, verdict.Unexpected) || r.Verdict.Verdict != verdict.Violation || !strings.Contains(r.Verdict.Symptoms[0].Detail, want) {
			t.Errorf("%s: got %s %+v, want a violation with %q", steps, r.Verdict.Verdict, r.Verdict.Symptoms, want)
		}
	}
}

func TestAStepThatIsNeverReachedIsNoPass(t *testing.T) {
	for steps, want := range map[string]string{
		"A acquire; hold A KV.Update":                   "line 2 (hold A KV.Update) was never reached: no such request came; A sent CompareAndSwap x",
		"hold A write; A acquire":                       `as in "A start acquire"`,
		"A acquire; hold A write; B acquire":            "A still had its lease; A sent CompareAndSwap x",
		"A start acquire; hold A CompareAndSwop":        `did you mean "CompareAndSwap"?`,
		"A acquire; B try; B release":                   "line 3 (B release) was never reached: B has no lease",
		"A acquire; partition B; B acquire; A release":  `write "B start acquire"`,
		"A acquire; A release; hold A write; A acquire": "A sent no request, and in earlier steps",
	} {
		r, err := simulateRace(t, "reference", steps, 0)
		if err != nil {
			t.Fatal(err)
		}
		if r.Verdict.Verdict != verdict.Unknown || !strings.Contains(r.Outcome.Reason, want) {
			t.Errorf("%s: got %s, %q; want unknown with %q", steps, r.Verdict.Verdict, r.Outcome.Reason, want)
		}
	}
}

func TestAnImpossibleStepIsAnError(t *testing.T) {
	_, err := simulateRace(t, "reference", "A acquire; half-open A", 0)
	if want := "line 2 (half-open A) cannot be played with reference on sim"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestACallThatTheLockLacksIsNotHeldAgainstIt(t *testing.T) {
	for _, steps := range []string{"A acquire shared; B try shared -> granted", "A acquire; A renew -> ok", "A acquire; A downgrade -> ok", "A acquire; A close", "A acquire; A reenter"} {
		r, err := simulateRace(t, "natslock-corrected", steps, 0)
		if err != nil || r.Verdict.Verdict != verdict.Unknown || !strings.Contains(r.Outcome.Reason, "this lock") {
			t.Errorf("%s: got %+v, %v", steps, r.Outcome, err)
		}
	}
}

// A held renewal is no reason to go on before the release has sent its own request.
func TestAStartedCallGetsAsFarAsItCan(t *testing.T) {
	r, err := simulateRace(t, "natslock", "A acquire; hold A reply to write as renewal; A start release; B try -> granted; deliver renewal", 0)
	if err != nil || r.Verdict.Verdict != verdict.OK {
		t.Errorf("got %+v, %+v, %v", r.Outcome, r.Verdict.Symptoms, err)
	}
}

func TestTheCostOfARaceGrowsLinearly(t *testing.T) {
	allocations := func(turns int) float64 {
		return testing.AllocsPerRun(1, func() {
			r, err := simulateRace(t, "reference", strings.Repeat("A acquire; B try -> refused; A release;", turns), 0)
			if err != nil || r.Outcome.Status != executor.ProbeOK {
				t.Fatalf("got %+v and %v", r, err)
			}
		})
	}
	if few, many := allocations(10), allocations(100); many > 12*few {
		t.Errorf("10 turns take %.0f allocations, and 100 take %.0f", few, many)
	}
}

// A server's clock can be set only if that is asked for at its start.
func TestRaceGetsAServerThatSuitsItsFaults(t *testing.T) {
	for steps, want := range map[string]bool{"A acquire\nstore-clock +2s": true, "A acquire": false} {
		race, err := racefile.Parse([]byte(steps))
		if err != nil {
			t.Fatal(err)
		}
		var asked []bool
		kind := backend.Kind{Name: "fake", Open: func(_ context.Context, o backend.Options) (backend.Instance, error) {
			asked = append(asked, o.ClockFaults)
			return nil, errors.New("no server")
		}}
		subject := builtIn(t, "natslock")
		subject.RealServer = true
		_, err = explore.PlayRace(t.Context(), subject, scenario.Scenario{Backend: kind.Name}, "test", race, false, kind)
		if !slices.Equal(asked, []bool{want}) {
			t.Errorf("%q: a clock that can be set was asked for: %v, want %t; %v", steps, asked, want, err)
		}
	}
}
