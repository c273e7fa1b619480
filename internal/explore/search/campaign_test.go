package search

import (
	"context"
	"errors"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

func TestCampaignIsIndependentOfWorkers(t *testing.T) {
	first := fixture.FirstSeed(t)
	for _, subject := range []string{reference.Name, "natslock"} {
		var sums []*Summary
		// With more workers than seeds, some get none.
		for _, workers := range []int{1, 2, 7, 50} {
			sums = append(sums, campaign(t, Campaign{Base: light(fixture.Short(t, subject, "all")), First: first, Seeds: max(8, fixture.Count(40, 1)), Workers: workers}))
		}
		for _, s := range sums[1:] {
			if s.HashOfHashes != sums[0].HashOfHashes {
				t.Errorf("%s: hash of hashes %016x and %016x", subject, sums[0].HashOfHashes, s.HashOfHashes)
			}
			for _, part := range [][2]any{
				{sums[0].Properties, s.Properties}, {sums[0].Counters, s.Counters}, {sums[0].Failed, s.Failed},
				{sums[0].Verdict, s.Verdict}, {sums[0].Sample.TraceHash, s.Sample.TraceHash}, {seedsOf(sums[0].Failures), seedsOf(s.Failures)},
			} {
				if diff := cmp.Diff(part[0], part[1], cmpopts.IgnoreFields(executor.Counters{}, "Wall", "CPUTime")); diff != "" {
					t.Errorf("%s: summary depends on the workers:\n%s", subject, diff)
				}
			}
			anyOrder := cmpopts.SortSlices(func(a, b time.Duration) bool { return a < b })
			if diff := cmp.Diff(sums[0].Coverage, s.Coverage, anyOrder); diff != "" {
				t.Errorf("%s: coverage depends on the workers:\n%s", subject, diff)
			}
		}
	}
}

func seedsOf(results []*executor.Result) []uint64 {
	var seeds []uint64
	for _, r := range results {
		seeds = append(seeds, r.Scenario.Seed)
	}
	return seeds
}

func TestCampaignInterruptedReportsFinishedSeeds(t *testing.T) {
	for name, cause := range map[string]error{"cancelled": nil, "by a signal": errors.New("interrupt signal received")} {
		for _, workers := range []int{1, 2} {
			ctx, cancel := context.WithCancelCause(t.Context())
			var once sync.Once
			s, err := Campaign{
				Subject: reference.Subject(), Base: light(fixture.Short(t, reference.Name, "all")), First: 1, Seeds: 1 << 30, Workers: workers,
				Progress: func(done, _ int) {
					if done >= 5 {
						once.Do(func() { cancel(cause) })
					}
				},
			}.Run(ctx)
			cancel(nil)
			if err != nil {
				t.Errorf("%s: error %v", name, err)
				continue
			}
			if !s.Interrupted || s.Seeds < 5 || s.Seeds > 5+workers {
				t.Errorf("%s: interrupted %v after %d seeds", name, s.Interrupted, s.Seeds)
			}
			for _, p := range s.Properties {
				if p.Verdict == verdict.Unknown {
					t.Errorf("%s: a partly checked run was counted: %s: %s", name, p.Name, p.Detail)
				}
			}
		}
	}
}

func TestCampaignInterruptedAtStartIsUnknown(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	s, err := Campaign{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 1, Seeds: 10, Workers: 3}.Run(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if !s.Interrupted || s.Seeds != 0 || s.Verdict != verdict.Unknown || s.Sample != nil {
		t.Errorf("interrupted %v, %d seeds, verdict %s, sample %v", s.Interrupted, s.Seeds, s.Verdict, s.Sample)
	}
}

func TestCampaignStopAfter(t *testing.T) {
	for _, stop := range []int{1, 3} {
		s := campaign(t, Campaign{Base: fixture.Short(t, "natslock", "all"), First: 1, Seeds: 1000, StopAfter: stop})
		if s.Failed != stop || len(s.Failures) != stop || s.Seeds == 1000 || s.Interrupted {
			t.Errorf("StopAfter %d: %d failed, %d kept, %d seeds, interrupted %v", stop, s.Failed, len(s.Failures), s.Seeds, s.Interrupted)
		}
	}
	s := campaign(t, Campaign{Base: fixture.Short(t, "natslock", "all"), First: 1, Seeds: 30, Workers: 2})
	if len(s.Failures) != maxFailures || s.Failed <= maxFailures {
		t.Errorf("%d of %d failures were kept, want %d", len(s.Failures), s.Failed, maxFailures)
	}
	if !slices.IsSorted(seedsOf(s.Failures)) {
		t.Errorf("failures out of order: %v", seedsOf(s.Failures))
	}
}

func TestCampaignFixedPlan(t *testing.T) {
	b := fixture.Draw(t, fixture.Short(t, reference.Name, "partition,crash"), 7)
	s := campaign(t, Campaign{Base: b, First: 100, Seeds: 3, FixedPlan: true})
	if diff := cmp.Diff(b.Plan, s.Sample.Scenario.Plan); diff != "" {
		t.Errorf("the plan changed:\n%s", diff)
	}
	if s.Sample.Scenario.Seed != 100 {
		t.Errorf("the first seed was %d", s.Sample.Scenario.Seed)
	}
}

func TestCampaignRejectsInvalidScenario(t *testing.T) {
	b := fixture.Short(t, reference.Name, "all")
	b.Clients = 0
	for name, s := range map[string]Campaign{
		"clients": {Base: b, Seeds: 10, Workers: 2},
		"fixed plan": {Base: func() scenario.Scenario {
			s := fixture.Short(t, "natslock", "all")
			s.Plan = fault.Plan{{Effect: "flood"}}
			return s
		}(), Seeds: 2, FixedPlan: true},
		"no subject":  {Base: fixture.Short(t, "nobody", "all"), Seeds: 1},
		"other world": {Base: func() scenario.Scenario { s := fixture.Short(t, "reference", "pause"); s.Backend = "memory"; return s }(), Seeds: 1},
	} {
		if got, err := s.Run(t.Context()); err == nil {
			t.Errorf("%s: ran, verdict %s", name, got.Verdict)
		}
	}
}

func TestInterruptedIsNeverOK(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s, err := Campaign{Subject: reference.Subject(), Base: light(fixture.Short(t, reference.Name, "all")), First: 1, Seeds: 1000, Progress: func(done, _ int) {
		if done == fullCoverageSeeds+1 {
			cancel()
		}
	}}.Run(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if !s.Interrupted || s.Verdict != verdict.Unknown || s.Vacuous != "" || s.Requested != 1000 {
		t.Errorf("interrupted %v after %d of %d: %s, vacuous %q", s.Interrupted, s.Seeds, s.Requested, s.Verdict, s.Vacuous)
	}
	ctx, cancel = fixture.CancelAfterChecks(t, 3)
	defer cancel()
	long := fixture.Default(t, reference.Name, "all")
	long.Duration = scenario.Duration(10 * time.Hour)
	r, err := random.Run(ctx, reference.Subject(), fixture.Draw(t, long, 1))
	if err != nil {
		t.Fatal(err)
	}
	if !r.Interrupted || r.Verdict.Verdict != verdict.Unknown {
		t.Errorf("interrupted %v: %s", r.Interrupted, r.Verdict.Verdict)
	}
	if s := Summarize(r); s.Verdict != verdict.Unknown {
		t.Errorf("its summary: %s", s.Verdict)
	}
}

// Workers that share a core must not report more wall-clock time than has passed.
func TestCampaignTimeIsNotSummedOverWorkers(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	began := time.Now()
	s := campaign(t, Campaign{Subject: reference.Subject(), Base: light(fixture.Short(t, reference.Name, "all")), First: 1, Seeds: fixture.Count(100, 1), Workers: 4})
	passed := time.Since(began)
	if s.Counters.Wall > passed || s.Counters.Wall <= 0 {
		t.Errorf("took %s, but Wall is %s", passed, s.Counters.Wall)
	}
	if s.Counters.CPUTime <= 0 {
		t.Errorf("CPU time %s", s.Counters.CPUTime)
	}
	for _, r := range append(s.Failures, s.Sample) {
		if r.Counters.CPUTime != 0 {
			t.Error("an individual run of a campaign has a CPU time")
		}
	}
}

func TestCampaignBudgetEndsBetweenRounds(t *testing.T) {
	var turns []scenario.Scenario
	for _, faults := range []string{"all", "clock", "none"} {
		turns = append(turns, light(fixture.Short(t, reference.Name, faults)))
	}
	for _, workers := range []int{1, 4} {
		asked := 0
		s := campaign(t, Campaign{Base: turns[0], Rotation: turns, First: 10, Workers: workers, budgetExpired: func() bool { asked++; return asked == 3 }})
		if s.Seeds != 9 || s.Interrupted || s.Requested != 0 {
			t.Errorf("%d workers: %d seeds, interrupted %v, wanted %d", workers, s.Seeds, s.Interrupted, s.Requested)
		}
		if len(s.Groups) != 3 || len(s.Groups[2]) != 0 {
			t.Errorf("%d groups", len(s.Groups))
		}
		// The same number of seeds without a budget gives the same campaign.
		again := campaign(t, Campaign{Base: turns[0], Rotation: turns, First: 10, Seeds: 9})
		if again.HashOfHashes != s.HashOfHashes || again.Verdict != s.Verdict {
			t.Errorf("nine seeds: %016x %s; with a budget: %016x %s", again.HashOfHashes, again.Verdict, s.HashOfHashes, s.Verdict)
		}
	}
	cp := Campaign{Subject: reference.Subject(), Base: turns[0], Rotation: turns, First: 10}
	for n, faults := range []string{"all", "clock", "none", "all"} {
		s, err := cp.draw(n)
		want, _ := sim.ParseEffects(faults)
		if err != nil || !cmp.Equal(s.Kinds, want) && len(want) > 0 || s.Seed != uint64(10+n) {
			t.Errorf("turn %d: seed %d with %v, %v", n, s.Seed, s.Kinds, err)
		}
	}
}

func TestCampaignBudgetRunsAtLeastOneRound(t *testing.T) {
	s := campaign(t, Campaign{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 1, Budget: time.Nanosecond, Workers: 2})
	if s.Seeds < 1 || s.Seeds > 2 || s.Interrupted || s.Verdict != verdict.OK {
		t.Errorf("%d seeds, interrupted %v, verdict %s", s.Seeds, s.Interrupted, s.Verdict)
	}
}

func TestCampaignBudgetInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s, err := Campaign{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 1, Budget: time.Hour, Progress: func(done, _ int) {
		if done == 5 {
			cancel()
		}
	}}.Run(ctx)
	if err != nil || !s.Interrupted || s.Verdict != verdict.Unknown {
		t.Errorf("%v, %+v", err, s)
	}
}

func TestCampaignValidatesBeforeRunning(t *testing.T) {
	many := fixture.Default(t, reference.Name, "all")
	many.Clients, many.Duration = 1_000_000, scenario.Duration(720*time.Hour)
	many.Plan = nil
	for name, c := range map[string]struct {
		cp   Campaign
		want string
	}{
		"too many clients":          {Campaign{Subject: reference.Subject(), Base: many, First: 1, Seeds: 1}, "clients 1000000"},
		"seeds beyond the last one": {Campaign{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: math.MaxUint64 - 3, Seeds: 5}, "largest seed"},
		"no seeds":                  {Campaign{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 1}, "seeds 0"},
	} {
		if _, err := c.cp.Run(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	last := Campaign{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: math.MaxUint64 - 1, Seeds: 2}
	if s := campaign(t, last); s.Seeds != 2 {
		t.Errorf("the last two seeds: %d were run", s.Seeds)
	}
}

// spinAfter returns the reference lock, except that c1 spins after the given number of acquires, until
// over is closed.
func spinAfter(t *testing.T, acquires int, over <-chan struct{}) subjects.Subject {
	t.Helper()
	tested, err := registry.Find(reference.Name)
	if err != nil {
		t.Fatal(err)
	}
	open := tested.New
	tested.New = func(env subject.Env) (subject.Locker, error) {
		locker, err := open(env)
		asked := 0
		return lockerFunc(func(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
			if asked++; env.Client == 1 && asked > acquires {
				spin(over)
			}
			return locker.Acquire(ctx, name, o)
		}), err
	}
	return tested
}

func spin(over <-chan struct{}) {
	for !spinDone(over) {
	}
	panic("the test is over")
}

func spinDone(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

type lockerFunc func(context.Context, string, subject.Options) (subject.Lease, error)

func (f lockerFunc) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	return f(ctx, name, o)
}

// A subject that spins forever fails its run, which names the seed and the function. It used to abort
// the whole campaign.
func TestStuckSubjectIsViolation(t *testing.T) {
	over := make(chan struct{})
	t.Cleanup(func() { close(over) })
	subject := spinAfter(t, 12, over)
	base := fixture.Short(t, reference.Name, "none")
	base.Clients = 2
	s := campaign(t, Campaign{Base: base, First: 1, Seeds: 12, Subject: subject, stuckAfter: 100 * time.Millisecond})
	if s.Failed == 0 || s.Failed > maxStuck || len(s.Failures) != s.Failed || s.Seeds <= s.Failed {
		t.Fatalf("%d of %d runs failed, %d kept", s.Failed, s.Seeds, len(s.Failures))
	}
	r := s.Failures[0]
	p, _ := r.Verdict.Property(verdict.Termination)
	if p.Verdict != verdict.Violation || !strings.Contains(p.Detail, "search.spin") || len(r.History) == 0 {
		t.Errorf("%s: %s, %d events", p.Verdict, p.Detail, len(r.History))
	}
	if r.Scenario.Seed == 0 || !strings.Contains(r.Stuck, "spin") {
		t.Errorf("seed %d, stacks: %s", r.Scenario.Seed, r.Stuck)
	}
	if small, err := Shrink(t.Context(), fixture.Subject(t, r.Scenario), r); err != nil || small != r {
		t.Errorf("shrunk to %v, error %v", small, err)
	}
}

// The hash of a stuck run depends on when it timed out, so Merge must not compare it.
func TestStuckSubjectsStopShard(t *testing.T) {
	over := make(chan struct{})
	t.Cleanup(func() { close(over) })
	base := fixture.Short(t, reference.Name, "none")
	base.Clients = 2
	cp := Campaign{Base: base, First: 1, Seeds: 12, Subject: spinAfter(t, 0, over), stuckAfter: 100 * time.Millisecond}
	p, err := cp.RunShard(t.Context(), 0, 12)
	if err != nil {
		t.Fatal(err)
	}
	if !TooManyStuck(len(p.Stuck)) || len(p.Hashes) == 12 {
		t.Fatalf("%d seeds, stuck: %v", len(p.Hashes), p.Stuck)
	}
	p.runs = nil // as after JSON
	s, err := cp.Merge(t.Context(), mergedOf(p))
	if err != nil {
		t.Fatal(err)
	}
	if s.Failed != len(p.Stuck) || s.Seeds != len(p.Hashes) || s.Verdict != verdict.Violation || s.Failures[0].Stuck == "" {
		t.Errorf("%d of %d seeds failed: %s", s.Failed, s.Seeds, s.Verdict)
	}
}

func TestCampaignVariant(t *testing.T) {
	s := fixture.Short(t, reference.Name, "all")
	s.World = &scenario.Variant{Watch: true, WatchLag: scenario.Duration(time.Second)}
	for _, f := range []bool{false, true} {
		cp := campaign(t, Campaign{Base: s, First: 1, Seeds: 3, FixedPlan: f})
		if kept := reflect.DeepEqual(cp.Base.World, s.World); kept != f {
			t.Errorf("with a fixed plan %v: the world is %+v, given %+v", f, *cp.Base.World, *s.World)
		}
	}
	// A handwritten scenario without a variant gets that of its seed.
	whole := fixture.Draw(t, fixture.Short(t, reference.Name, "all"), 3)
	short := whole
	short.World = nil
	a, b := simulated(t, whole), simulated(t, short)
	if a.TraceHash != b.TraceHash || b.Scenario.World == nil {
		t.Errorf("trace hashes %016x and %016x, world %v", a.TraceHash, b.TraceHash, b.Scenario.World)
	}
	if live := fixture.Draw(t, scenario.Scenario{Backend: "memory"}.WithDefaults(), 1); live.World != nil {
		t.Errorf("a variant was drawn for a live run: %+v", *live.World)
	}
}
