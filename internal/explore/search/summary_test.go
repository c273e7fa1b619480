package search

import (
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

func TestSummaryVacuous(t *testing.T) {
	kinds := func(faults string) []fault.Effect {
		k, err := sim.ParseEffects(faults)
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	good := func() *Summary {
		return &Summary{
			Base: scenario.Scenario{Kinds: kinds("all")}.WithDefaults(), Seeds: fullCoverageSeeds,
			Coverage: linearizability.Coverage{Grants: 9, Contended: 1, Expired: 1, Takeovers: 1, Lost: 1, Accesses: 1},
			Counters: executor.Counters{Indefinite: 1},
			Sample:   &executor.Result{Params: history.Params{Promises: history.Promises{RenewalOff: true, LossNotice: true}}},
		}
	}
	for name, c := range map[string]struct {
		change func(*Summary)
		want   string
	}{
		"complete":                   {func(*Summary) {}, ""},
		"no grant":                   {func(s *Summary) { s.Coverage.Grants = 0 }, "never granted"},
		"no grant in one seed":       {func(s *Summary) { s.Coverage.Grants, s.Seeds = 0, 1 }, "never granted"},
		"no lease was used":          {func(s *Summary) { s.Coverage.Accesses = 0 }, "before its holder could use it"},
		"no contention":              {func(s *Summary) { s.Coverage.Contended = 0 }, "no two clients"},
		"one client alone":           {func(s *Summary) { s.Coverage.Contended, s.Base.Clients = 0, 1 }, ""},
		"no lease expired":           {func(s *Summary) { s.Coverage.Expired = 0 }, "no lease expired"},
		"no takeover":                {func(s *Summary) { s.Coverage.Takeovers = 0 }, "taken over"},
		"no takeover in a few seeds": {func(s *Summary) { s.Seeds, s.Coverage.Takeovers = 2, 0 }, "taken over"},
		"no takeover of a permit":    {func(s *Summary) { s.Sample.Params.Promises.Holders, s.Coverage.Takeovers = 2, 0 }, "taken over"},
		"no takeover by faults":      {func(s *Summary) { s.Sample.Params.Promises.RenewalOff, s.Coverage.Takeovers = false, 0 }, "taken over"},
		"no loss":                    {func(s *Summary) { s.Coverage.Lost = 0 }, "told of a loss"},
		"no loss notice promised":    {func(s *Summary) { s.Coverage.Lost, s.Sample.Params.Promises.LossNotice = 0, false }, ""},
		"no lease abandoned":         {func(s *Summary) { s.Coverage.Expired, s.Base.Workload.Abandon = 0, 0 }, ""},
		"all requests answered":      {func(s *Summary) { s.Counters.Indefinite = 0 }, "went unanswered"},
		"nothing could be lost":      {func(s *Summary) { s.Counters.Indefinite, s.Base.Kinds = 0, kinds("clock") }, ""},
		"small campaign":             {func(s *Summary) { s.Seeds, s.Coverage.Expired = fullCoverageSeeds-1, 0 }, ""},
		"single live run":            {func(s *Summary) { s.Seeds, s.Base.Backend, s.Coverage.Expired = 1, "nats", 0 }, "no lease expired"},
		"a bucket expires by itself": {func(s *Summary) { s.Sample.Params.Promises.RenewalOff, s.Coverage.Expired = false, 0 }, ""},
	} {
		s := good()
		c.change(s)
		got := vacuous(s)
		if (c.want == "") != (got == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
		s.Properties = []verdict.Property{{Class: verdict.Safety, Verdict: verdict.OK}}
		s.conclude()
		if (s.Verdict == verdict.OK) != (c.want == "") {
			t.Errorf("%s: verdict %s", name, s.Verdict)
		}
	}
}

func TestSummaryVerdict(t *testing.T) {
	property := func(v verdict.Status, informational bool) verdict.Property {
		return verdict.Property{Class: verdict.Safety, Verdict: v, Informational: informational}
	}
	for name, c := range map[string]struct {
		properties []verdict.Property
		want       verdict.Status
	}{
		"nothing":                 {nil, verdict.Unknown},
		"nothing applies":         {[]verdict.Property{property(verdict.NotApplicable, false)}, verdict.Unknown},
		"violation beats unknown": {[]verdict.Property{property(verdict.Unknown, false), property(verdict.Violation, false)}, verdict.Violation},
		"unknown beats ok":        {[]verdict.Property{property(verdict.OK, false), property(verdict.Unknown, false)}, verdict.Unknown},
		"informational violation": {[]verdict.Property{property(verdict.OK, false), property(verdict.Violation, true)}, verdict.OK},
		"only informational":      {[]verdict.Property{property(verdict.OK, true)}, verdict.Unknown},
	} {
		s := &Summary{
			Base: scenario.Scenario{}.WithDefaults(), Seeds: 1, Properties: c.properties,
			Coverage: linearizability.Coverage{Grants: 1, Contended: 1},
		}
		s.conclude()
		if s.Verdict != c.want {
			t.Errorf("%s: %s, want %s", name, s.Verdict, c.want)
		}
	}
}

// causes campaigns a few seeds and returns the causes of the violations of mutual exclusion.
func causes(t *testing.T, subject, faults string, clients, seeds int) []string {
	t.Helper()
	base := fixture.Default(t, subject, faults)
	base.Clients = clients
	base.Strict = true // an overlap after a pause is otherwise a limitation, if the lock has no deadline
	s := campaign(t, Campaign{Base: base, First: 1, Seeds: seeds, Workers: 2})
	failed := 0
	var all []string
	for _, m := range s.Mechanisms {
		failed += m.Seeds
		if m.Property == verdict.MutualExclusion {
			all = append(all, m.Cause)
		}
	}
	if failed != s.Failed {
		t.Errorf("%s: the mechanisms have %d of %d failing runs", subject, failed, s.Failed)
	}
	return all
}

func TestMechanismCauses(t *testing.T) {
	slow.Simulation(t)
	for _, c := range []struct {
		subject, faults, cause string
		clients, seeds         int
	}{
		{"natslock", "none", "the next holder wrote over the record of the holder, without a condition", 5, 5},
		{"natslock", "lose-request", "a client was granted the lock without a write to its record", 5, 25},
		{"dynamolock", "suspend", random.CauseSuspended, 5, 25},
		{"lockgate-2020", "pause", random.CausePaused, 5, 5},
		{"natslock", "pause", "the store expired the record of the holder", 5, 25},
		{"early-takeover", "none", random.CauseEarlyGrant, 2, 10}, // more waiters would write in between
	} {
		if got := causes(t, c.subject, c.faults, c.clients, c.seeds); !slices.Contains(got, c.cause) {
			t.Errorf("%s under %s: %q is not among the causes %q", c.subject, c.faults, c.cause, got)
		}
	}
}

func TestMechanismsAreShrunk(t *testing.T) {
	slow.Simulation(t)
	s := campaign(t, Campaign{Base: fixture.Default(t, "natslock", "all"), First: 1, Seeds: 10, Workers: 2})
	// No time limit applies, so that the result does not depend on the speed of the host.
	if err := s.shrinkMechanisms(t.Context(), fixture.Subject(t, s.Base)); err != nil {
		t.Fatal(err)
	}
	if len(s.Mechanisms) < 2 {
		t.Fatalf("%d mechanisms", len(s.Mechanisms))
	}
	for i, m := range s.Mechanisms {
		if i > 0 && m.Run.Scenario.Seed < s.Mechanisms[i-1].Run.Scenario.Seed {
			t.Errorf("the mechanisms are not sorted by their first seeds")
		}
		if i >= maxFailures {
			continue
		}
		if m.Shrunk == nil || m.Shrunk.Cause != m.Cause || len(m.Shrunk.Scenario.Plan) > len(m.Run.Scenario.Plan) {
			t.Errorf("%s: the shrunk run has a different cause, or more faults", m.Cause)
		}
	}
}

// These locks release only their own record.
func TestCauseSparesConditionalReleases(t *testing.T) {
	slow.Test(t)
	for subject, faults := range map[string]string{"dynamolock": "suspend", "lockgate-2020": "process"} {
		if got := causes(t, subject, faults, 5, 30); len(got) == 0 || slices.Contains(got, random.CauseOldRelease) {
			t.Errorf("%s: %q", subject, got)
		}
	}
}
