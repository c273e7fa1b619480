package random_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

func TestRunExtremeScenarios(t *testing.T) {
	slow.Simulation(t)
	for name, change := range map[string]func(*scenario.Scenario){
		"shortest intervals": func(s *scenario.Scenario) {
			s.TTL = scenario.Duration(time.Second)
			s.RenewEvery, s.PollEvery, s.RequestTimeout = scenario.Duration(time.Millisecond), scenario.Duration(time.Millisecond), scenario.Duration(time.Millisecond)
			s.Workload.HoldMax, s.Workload.ThinkMax, s.Workload.EffectEvery = 1, 1, 1
		},
		"longest intervals": func(s *scenario.Scenario) {
			s.Workload.HoldMax, s.Workload.ThinkMax, s.Workload.EffectEvery = scenario.Duration(720*time.Hour), scenario.Duration(720*time.Hour), scenario.Duration(720*time.Hour)
		},
		"a long lease":  func(s *scenario.Scenario) { s.TTL = scenario.Duration(24 * time.Hour) },
		"a short lease": func(s *scenario.Scenario) { s.TTL = scenario.Duration(30 * time.Millisecond) },
		"one client":    func(s *scenario.Scenario) { s.Clients = 1 },
		"many clients":  func(s *scenario.Scenario) { s.Clients = 256 },
		"many locks":    func(s *scenario.Scenario) { s.Locks = 1024 },
		"always":        func(s *scenario.Scenario) { s.Workload.Try, s.Workload.Abandon, s.Workload.Die = 1000, 1000, 1000 },
	} {
		t.Run(name, func(t *testing.T) {
			s := scenario.Scenario{Duration: scenario.Duration(2 * time.Second)}
			change(&s)
			s.Workload = scenario.Workload{}
			s = s.WithDefaults()
			change(&s)
			s.Kinds, _ = sim.ParseEffects("clock-offset,crash")
			s.Duration = max(s.Duration, s.TTL/100)
			s, err := s.Draw(reference.Subject(), 1, 0)
			if err != nil {
				t.Skip(err)
			}
			if r := simulated(t, s); r.Verdict.Malformed != "" {
				t.Error(r.Verdict.Malformed)
			}
		})
	}
}

func TestRunInterrupted(t *testing.T) {
	s := fixture.Short(t, reference.Name, "none")
	s.Duration = scenario.Duration(720 * time.Hour)
	ctx, cancel := fixture.CancelAfterChecks(t, 20)
	defer cancel()
	r, err := random.Runner{}.Run(ctx, fixture.Subject(t, s), s)
	if err != nil {
		t.Fatal(err)
	}
	if !r.Interrupted || r.TraceHash != 0 || r.Counters.Virtual >= s.Length() || len(r.History) == 0 {
		t.Errorf("interrupted %v, hash %x, %s of %s, %d events", r.Interrupted, r.TraceHash, r.Counters.Virtual, s.Length(), len(r.History))
	}
	if r.Verdict.Malformed != "" {
		t.Errorf("the partial history is malformed: %s", r.Verdict.Malformed)
	}
}

// The plan has only the time at which the fault is armed.
func TestTargetedPauseIsExcusedWhenItFires(t *testing.T) {
	s := fixture.Short(t, reference.Name, "none")
	s.World = &scenario.Variant{}
	s.Plan = fault.Plan{{Effect: fault.Pause, Target: 1, Duration: 12 * time.Second,
		Start: 5 * time.Second, Moment: fault.Before, Nth: 3}}
	r := simulated(t, s)
	if len(r.Params.Paused) != 1 {
		t.Fatalf("faulty: %v", r.Params.Paused)
	}
	x := r.Params.Paused[0]
	if x.Client != 1 || x.From <= 5*time.Second || x.To-x.From != 12*time.Second {
		t.Errorf("faulty: %+v", x)
	}
}

func TestTamperingIsRecorded(t *testing.T) {
	for _, c := range []struct {
		fault string
		times []time.Duration
	}{
		{"7s remove-record store", []time.Duration{7 * time.Second}},
		{"7s restore-record store 6s", []time.Duration{7 * time.Second}},
		{"7s +1s foreign-record store", []time.Duration{7 * time.Second, 8 * time.Second}},
	} {
		var f fault.Fault
		err := f.UnmarshalText([]byte(c.fault))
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

func TestLostWritesAreRecorded(t *testing.T) {
	lost := fault.Fault{Effect: fault.LostWrite, Target: fault.Store, Start: 7 * time.Second, Amount: int64(6 * time.Second)}
	s := fixture.Short(t, reference.Name, "none")
	s.Seed, s.Plan = 3, fault.Plan{lost}
	r := simulated(t, s)
	// The fault comes first; writes that match a reused revision may follow.
	if at := r.Params.LostWrites; len(at) == 0 || at[0] != lost.Start {
		t.Errorf("writes were lost at %v", at)
	}
	s.Plan = append(s.Plan, fault.Fault{Effect: fault.StaleRead, Target: fault.Store, Start: 8 * time.Second, Duration: time.Second, Amount: 1})
	if p, _ := simulated(t, s).Verdict.Property(oracle.Recovery); !p.Unpromised {
		t.Errorf("with stale reads, recovery is %v: %s", p.Verdict, p.Detail)
	}
}

// TestRunParams pins the bounds that the checkers use. A bound ten times too large would let every
// stall and late notice pass, and no run of a correct lock would reveal it.
func TestRunParams(t *testing.T) {
	for _, world := range []struct {
		variant scenario.Variant
		slack   time.Duration
	}{
		{scenario.Variant{}, time.Millisecond},
		{scenario.Variant{PreemptEvery: 50}, 3 * time.Millisecond}, // a preempted task notices later
	} {
		s := scenario.Scenario{Seed: 1, Duration: scenario.Duration(20 * time.Second), World: &world.variant}.WithDefaults()
		r, err := random.Run(context.Background(), reference.Subject(), s)
		if err != nil {
			t.Fatal(err)
		}
		p := r.Params
		for _, test := range []struct {
			name      string
			got, want time.Duration
		}{
			{"ttl", p.TTL, 10 * time.Second},
			{"heal_at", p.HealAt, 20 * time.Second},
			{"end", p.End, 80 * time.Second},
			{"liveness bound in leases", time.Duration(p.LivenessTTLs), 4},
			{"poll_every", p.PollEvery, time.Second},
			{"notice_slack", p.NoticeSlack, world.slack},
			{"max_clock_drift_ppm", time.Duration(p.MaxClockDriftPPM), 10_000},
		} {
			if test.got != test.want {
				t.Errorf("%+v: %s: %d, want %d", world.variant, test.name, test.got, test.want)
			}
		}
	}
}

// TestFalseAlarmRegressions runs scenarios in which a checker once raised a false alarm.
// Bugs of the lock have scripted tests instead (tools/reverts).
func TestFalseAlarmRegressions(t *testing.T) {
	files, err := filepath.Glob("testdata/regressions/*.json")
	if err != nil || len(files) == 0 {
		t.Fatal("no regressions found", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			b, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			s, err := scenario.Decode(b)
			if err != nil {
				t.Fatal(err)
			}
			r, err := random.Run(context.Background(), fixture.Subject(t, s), s)
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range r.Verdict.Properties {
				bad := p.Verdict == verdict.Violation || p.Verdict == verdict.Unknown
				if bad && !p.Informational {
					t.Errorf("%s: %s\nagain: go run ./cmd/locksim replay internal/workload/random/%s", p.Name, p.Detail, file)
				}
			}
		})
	}
}
