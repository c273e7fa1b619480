package search

import (
	"os"
	"slices"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestReferencePassesAllFaults(t *testing.T) {
	passesAllFaults(t, reference.Subject())
}

func TestFairReferencePassesAllFaults(t *testing.T) { passesAllFaults(t, reference.Fair()) }

// passesAllFaults checks a campaign of subject.
func passesAllFaults(t *testing.T, subject subjects.Subject) {
	t.Helper()
	seeds := 25 // with fewer, the test would demand no coverage
	if slow.Enabled() || os.Getenv(fixture.LongVariable) != "" {
		seeds = max(fullCoverageSeeds, fixture.Count(400, 50))
	}
	first := fixture.FirstSeed(t)
	s := campaign(t, Campaign{Subject: subject, Base: fixture.Default(t, subject.Name, "all"), First: first, Seeds: seeds, Workers: 2})
	if s.Verdict != verdict.OK {
		for _, p := range s.Properties {
			t.Logf("%s: %s: %s", p.Name, p.Verdict, p.Detail)
		}
		for _, f := range s.Failures {
			t.Log(fixture.ReplayHint(f.Scenario))
		}
		t.Fatalf("the verdict is %s (%s) with %d of %d seeds failed", s.Verdict, s.Vacuous, s.Failed, s.Seeds)
	}
	c := s.Coverage
	for _, covered := range []struct {
		name  string
		count int64
	}{
		{"grants", int64(c.Grants)}, {"contended", int64(c.Contended)}, {"failed", int64(c.Failed)}, {"renews", int64(c.Renews)},
		{"releases", int64(c.Releases)}, {"expired", int64(c.Expired)}, {"lost", int64(c.Lost)}, {"takeovers", int64(c.Takeovers)},
		{"hand-offs", int64(c.Handoffs)}, {"indefinite", int64(c.Indefinite)}, {"crashes", int64(c.Crashes)},
		{"accesses", int64(c.Accesses)}, {"unanswered", s.Counters.Indefinite},
		{"failovers", int64(s.Latencies.Failover.Count())},
	} {
		if covered.count < int64(s.Seeds)/25 {
			t.Errorf("%s: %d in %d seeds: the campaign proves little", covered.name, covered.count, s.Seeds)
		}
	}
	// Every promised property was checked at least once. Recovery needs other faults.
	for _, p := range s.Properties {
		if p.Verdict == verdict.NotApplicable && !p.Unpromised && p.Name != oracle.Recovery {
			t.Errorf("%s does not apply: %s", p.Name, p.Detail)
		}
	}
}

// Only an access that the network delays arrives with a stale token. Among all faults that is too rare to count on.
func TestReferenceTokensFenceDelayedAccesses(t *testing.T) {
	slow.Simulation(t)
	base := fixture.Default(t, reference.Name, "network,message")
	s := campaign(t, Campaign{Subject: reference.Subject(), Base: base, First: fixture.FirstSeed(t), Seeds: 200, Workers: 2})
	if s.Verdict != verdict.OK || s.Coverage.Rejected < s.Seeds/25 {
		t.Errorf("the verdict is %s, with %d rejected accesses in %d seeds", s.Verdict, s.Coverage.Rejected, s.Seeds)
	}
	t.Log(s.Coverage.Rejected, "accesses were rejected")
}

func TestReferenceRecovers(t *testing.T) {
	base := fixture.Default(t, reference.Name, "lost-write,remove-record,restore-record")
	s := campaign(t, Campaign{Subject: reference.Subject(), Base: base, First: fixture.FirstSeed(t), Seeds: max(10, fixture.Count(60, 10)), Workers: 2})
	for _, name := range []string{oracle.Recovery, verdict.Progress} {
		if p := property(t, s, name); p.Verdict != verdict.OK {
			t.Errorf("%s is %s: %s", name, p.Verdict, p.Detail)
		}
	}
}

// caught campaigns until a run violates subject.Breaks, and returns that run and the number of seeds it
// took.
func caught(t testing.TB, subject subjects.Subject, first uint64, most int) (after int, r *executor.Result) {
	t.Helper()
	faults := "all"
	if subject.Breaks == oracle.Recovery {
		faults = string(fault.RemoveRecord)
	} else if subject.Name == "evicted-by-read" {
		faults = string(fault.StaleRead)
	}
	for after < most {
		s := campaign(t, Campaign{Base: fixture.Default(t, subject.Name, faults), First: first + uint64(after), Seeds: most - after, StopAfter: 1})
		after += s.Seeds
		for _, f := range s.Failures {
			if p, ok := f.Verdict.Property(subject.Breaks); ok && p.Verdict == verdict.Violation && !p.Informational {
				return after, f
			}
		}
	}
	return 0, nil
}

func TestEveryBrokenLockIsCaught(t *testing.T) {
	slow.Simulation(t)
	first := fixture.FirstSeed(t)
	for _, subject := range registry.All() {
		if subject.Breaks == "" {
			continue
		}
		t.Run(subject.Name, func(t *testing.T) {
			t.Parallel()
			after, r := caught(t, subject, first, 1000)
			if r == nil {
				t.Fatalf("no violation of %s in 1000 seeds from %d", subject.Breaks, first)
			}
			// The history alone must show the violation.
			v := linearizability.Check(t.Context(), r.Params, r.History)
			p, _ := v.Property(subject.Breaks)
			if p.Verdict != verdict.Violation || len(p.Events) == 0 {
				t.Errorf("checked again: %s: %s, witness %v\n%s", p.Verdict, p.Detail, p.Events, fixture.ReplayHint(r.Scenario))
			}
			t.Logf("after %d seeds: %s", after, p.Detail)
		})
	}
}

func TestExcessiveClockDriftBreaksExclusionNotFencing(t *testing.T) {
	first := fixture.FirstSeed(t)
	s := campaign(t, Campaign{
		Base: light(fixture.Default(t, reference.Name, "clock-rate")), First: first, Seeds: max(20, fixture.Count(60, 50)), ClockRatePPM: 50_000, Workers: 2,
	})
	if p := property(t, s, verdict.MutualExclusion); p.Verdict != verdict.Violation {
		t.Errorf("5%% clock drift: mutual-exclusion is %s: %s", p.Verdict, p.Detail)
	}
	if p := property(t, s, verdict.ProtectedEffectFenced); p.Verdict != verdict.OK {
		t.Errorf("5%% clock drift: protected-effect-fenced is %s: %s", p.Verdict, p.Detail)
	}
	for _, f := range s.Failures {
		for _, x := range f.Scenario.Plan {
			if x.Amount != 50_000 {
				t.Errorf("the plan has %s", x)
			}
		}
	}
}

func TestLostWriteIsBlamedOnStore(t *testing.T) {
	first := fixture.FirstSeed(t)
	// Leave seed 2 to the long campaigns: its linearizability search uses the checker's whole budget.
	if os.Getenv(fixture.LongVariable) == "" {
		first += 40
	}
	base := light(fixture.Default(t, reference.Name, "lost-write"))
	base.Strict = true // what a lost write causes is otherwise a limitation
	s := campaign(t, Campaign{Subject: reference.Subject(), Base: base, First: first, Seeds: max(20, fixture.Count(60, 10)), Workers: 2})
	if s.Verdict != verdict.Violation || len(s.Failures) == 0 {
		t.Fatalf("the verdict is %s: a store that loses writes breaks any lock", s.Verdict)
	}
	for _, f := range s.Failures {
		if !f.Verdict.StoreContractBroken || !f.Params.StoreContractBroken {
			t.Errorf("seed %d blames the lock, not the store", f.Scenario.Seed)
		}
	}
	honest := campaign(t, Campaign{Subject: reference.Subject(), Base: light(fixture.Short(t, reference.Name, "all")), First: first, Seeds: 10})
	if honest.Sample.Verdict.StoreContractBroken {
		t.Error("StoreContractBroken is set, but the faults of \"all\" keep the contract")
	}
}

// A lock that counts its lease from the response is wrong only if it is paused between request and
// response, a few milliseconds in a two-minute run. Pauses at a time rarely hit that window; those at a
// request do. Nobody waits in this run, because after a hand-off any pause exposes the bug. The reference
// lock survives both kinds of pause (TestReferencePassesAllFaults).
func TestPauseAtRequestFindsNarrowRace(t *testing.T) {
	slow.Simulation(t)
	base := fixture.Default(t, "lease-from-reply", "pause")
	base.Workload.Try = 1000
	// On the slowest networks the window is not narrow, and a try may run out of time again and again.
	base.Workload.Uneven = 0
	s := campaign(t, Campaign{Base: base, First: fixture.FirstSeed(t), Seeds: max(200, fixture.Count(300, 10)), Workers: 2})
	atRequest := 0
	for _, f := range s.Failures {
		// If nobody holds the lock when the stale grant is returned, only its token shows it.
		exclusion, _ := f.Verdict.Property(verdict.MutualExclusion)
		order, _ := f.Verdict.Property(verdict.TokenOrder)
		if exclusion.Verdict != verdict.Violation && order.Verdict != verdict.Violation {
			t.Errorf("seed %d breaks something else", f.Scenario.Seed)
		}
		if slices.ContainsFunc(f.Scenario.Plan, fault.Fault.AtRequest) {
			atRequest++
		}
	}
	if atRequest == 0 || atRequest < 4*(len(s.Failures)-atRequest) {
		t.Errorf("%d of %d failures had a pause at a request", atRequest, len(s.Failures))
	}
}

// BenchmarkSimulate simulates and checks one seed per operation: the reference lock under all faults,
// with five clients and a ttl of 10 s, on one core.
func BenchmarkSimulate(b *testing.B) {
	b.ReportAllocs()
	s := campaign(b, Campaign{Subject: reference.Subject(), Base: fixture.Default(b, reference.Name, "all"), First: 1, Seeds: b.N})
	if s.Verdict == verdict.Violation {
		b.Fatal(s.Properties)
	}
	seconds := b.Elapsed().Seconds()
	b.ReportMetric(float64(s.Counters.StoreOps)/seconds, "store-ops/s")
	b.ReportMetric(float64(s.Counters.Events)/seconds, "events/s")
	b.ReportMetric(s.Counters.Virtual.Seconds()/seconds, "x-real-time")
}

// BenchmarkMutantsCaught measures how many seeds it takes to catch each broken lock.
func BenchmarkMutantsCaught(b *testing.B) {
	for _, subject := range registry.All() {
		if subject.Breaks == "" {
			continue
		}
		b.Run(subject.Name, func(b *testing.B) {
			seeds, next := 0, uint64(1)
			for b.Loop() {
				after, r := caught(b, subject, next, 10_000)
				if r == nil {
					b.Fatalf("not caught in 10000 seeds from %d", next)
				}
				seeds += after
				next += uint64(after)
			}
			b.ReportMetric(float64(seeds)/float64(b.N), "seeds/catch")
		})
	}
}
