package harness

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects/reference"
)

func TestExtremeScenariosRunToTheirEnd(t *testing.T) {
	slow.Simulation(t)
	for name, change := range map[string]func(*scenario.Scenario){
		"as fast as it goes": func(s *scenario.Scenario) {
			s.TTL = scenario.Duration(time.Second)
			s.RenewEvery, s.PollEvery, s.RequestTimeout = scenario.Duration(time.Millisecond), scenario.Duration(time.Millisecond), scenario.Duration(time.Millisecond)
			s.Workload.HoldMax, s.Workload.ThinkMax, s.Workload.EffectEvery = 1, 1, 1
		},
		"as slow as it goes": func(s *scenario.Scenario) {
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
			s.Kinds, _ = fault.ParseKinds("clock-offset,crash")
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

func TestARunThatIsInterruptedSaysSo(t *testing.T) {
	s := fixture.Short(t, reference.Name, "none")
	s.Duration = scenario.Duration(720 * time.Hour)
	ctx, cancel := fixture.CancelAfterChecks(t, 20)
	defer cancel()
	r, err := Simulate(ctx, fixture.Subject(t, s), s, sim.NewRandom(1))
	if err != nil {
		t.Fatal(err)
	}
	if !r.Interrupted || r.TraceHash != 0 || r.Counters.Virtual >= s.Length() || len(r.History) == 0 {
		t.Errorf("interrupted %v, hash %x, %s of %s, %d events", r.Interrupted, r.TraceHash, r.Counters.Virtual, s.Length(), len(r.History))
	}
	if r.Verdict.Malformed != "" {
		t.Errorf("what there was is malformed: %s", r.Verdict.Malformed)
	}
}
