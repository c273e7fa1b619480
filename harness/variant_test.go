package harness

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects/reference"
)

func TestAWorldThatIsNamedIsKept(t *testing.T) {
	s := fixture.Short(t, reference.Name, "all")
	s.World = &scenario.Variant{Watch: true, WatchLag: scenario.Duration(time.Second)}
	for _, f := range []bool{false, true} {
		sw := sweep(t, Sweep{Base: s, First: 1, Seeds: 3, FixedPlan: f})
		if kept := *sw.Base.World == *s.World; kept != f {
			t.Errorf("with a fixed plan %v: the world is %+v, named was %+v", f, *sw.Base.World, *s.World)
		}
	}
	// A scenario without one, as a person writes it, has that of its seed.
	whole := fixture.Draw(t, fixture.Short(t, reference.Name, "all"), 3)
	short := whole
	short.World = nil
	a, b := simulated(t, whole), simulated(t, short)
	if a.TraceHash != b.TraceHash || b.Scenario.World == nil {
		t.Errorf("trace hashes %016x and %016x, world %v", a.TraceHash, b.TraceHash, b.Scenario.World)
	}
	if live := fixture.Draw(t, scenario.Scenario{Backend: "memory"}.WithDefaults(), 1); live.World != nil {
		t.Errorf("a real world was drawn: %+v", *live.World)
	}
}

func TestTheWorldReachesTheSimulator(t *testing.T) {
	v := &scenario.Variant{Watch: true, ConflictReturnsCurrent: true, RevisionsPerKey: true, Retry: 1, WatchLag: 2, PreemptEvery: 3}
	want := sim.Config{PreemptEvery: 3, Store: sim.StoreConfig{
		Watch: true, ConflictReturnsCurrent: true, RevisionsPerKey: true, Retry: 1, WatchLag: 2}}
	if diff := cmp.Diff(want, variantConfig(v)); diff != "" {
		t.Error(diff)
	}
}

func TestAWorldIsMadePlainer(t *testing.T) {
	s := fixture.Default(t, reference.Name, "none")
	s.World = &scenario.Variant{Watch: true, ConflictReturnsCurrent: true, RevisionsPerKey: true, Retry: 1, WatchLag: 2, PreemptEvery: 3}
	before := *s.World
	var best scenario.Variant
	// It takes a store that watches, however late.
	simplerWorld(s, func(s scenario.Scenario) bool {
		if err := s.Validate(); err != nil {
			t.Error(err)
		}
		if s.World.Watch {
			best = *s.World
		}
		return s.World.Watch
	})
	if want := (scenario.Variant{Watch: true}); best != want || *s.World != before {
		t.Errorf("came down to %+v from %+v", best, *s.World)
	}
}

// TestAnAimedPauseExcusesWhoWasPausedWhenItStruck: the plan does not say when.
func TestAnAimedPauseExcusesWhoWasPausedWhenItStruck(t *testing.T) {
	s := fixture.Short(t, reference.Name, "none")
	s.World = &scenario.Variant{}
	s.Plan = fault.Plan{{Kind: fault.TargetedPause, Target: 1, Start: 5 * time.Second, Duration: 12 * time.Second,
		Selector: fault.Selector{Moment: fault.Before, Nth: 3}}}
	r := simulated(t, s)
	if len(r.Params.Faulty) != 1 {
		t.Fatalf("faulty: %v", r.Params.Faulty)
	}
	x := r.Params.Faulty[0]
	if x.Client != 1 || x.From <= 5*time.Second || x.To-x.From != 12*time.Second {
		t.Errorf("faulty: %+v", x)
	}
}

func TestAnOperatorsEditIsPartOfTheHistory(t *testing.T) {
	for _, c := range []struct {
		fault string
		times []time.Duration
	}{
		{"7s remove-record store", []time.Duration{7 * time.Second}},
		{"7s restore-record store 6s", []time.Duration{7 * time.Second}},
		{"7s +1s foreign-record store", []time.Duration{7 * time.Second, 8 * time.Second}},
	} {
		f, err := fault.ParseFault(c.fault)
		if err != nil {
			t.Fatal(err)
		}
		for _, subject := range []string{reference.Name, "natslock"} {
			s := fixture.Short(t, subject, "none")
			s.Seed, s.Plan = 3, fault.Plan{f}
			r := simulated(t, s)
			var at []time.Duration
			for _, e := range r.History {
				if e.Op == history.OpTamper {
					at = append(at, time.Duration(e.At))
					if e.Lock != "lock-0" || e.Phase != history.Info {
						t.Errorf("%s: %+v", c.fault, e)
					}
				}
			}
			if len(at) == 0 || at[0] != c.times[0] || len(at) > len(c.times) || !r.Params.StoreContractBroken {
				t.Errorf("%s, %s: tampered with at %v, want %v; broken %v", subject, c.fault, at, c.times, r.Params.StoreContractBroken)
			}
		}
	}
}
