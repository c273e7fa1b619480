package harness

import (
	"context"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects/reference"
)

// judged is a run of that seed with that verdict on lock-linearizability.
func judged(seed uint64, v linearizability.Status) *Result {
	p := linearizability.Property{Name: linearizability.LockLinearizability, Verdict: v, Detail: "as the test says"}
	return &Result{Scenario: scenario.Scenario{Seed: seed, Backend: scenario.BackendSim}, Coverage: linearizability.Coverage{Grants: 1},
		Verdict: linearizability.Verdict{Verdict: v, Properties: []linearizability.Property{p}}}
}

func TestASweepKeepsTheRunsThatNobodyCouldJudge(t *testing.T) {
	parts := []*partial{{hashes: map[int]uint64{}}, {hashes: map[int]uint64{}}}
	for n := range 40 {
		v := linearizability.OK
		switch {
		case n%10 == 3:
			v = linearizability.Violation
		case n%4 == 1 && n > 4:
			v = linearizability.Unknown
		}
		parts[n%2].add(n, judged(uint64(100+n), v))
	}
	s := merge(scenario.Scenario{Backend: scenario.BackendSim}, parts)
	if got, want := seedsOf(s.Failures), []uint64{103, 113, 123, 133}; !cmp.Equal(got, want) || s.Failed != 4 {
		t.Errorf("%d failures, kept %v, want %v", s.Failed, got, want)
	}
	if got, want := seedsOf(s.Undecided), []uint64{105, 109, 117, 121, 125}; !cmp.Equal(got, want) || s.UndecidedCount != 7 {
		t.Errorf("%d undecided, kept %v, want %v", s.UndecidedCount, got, want)
	}
	if one := Summarize(judged(7, linearizability.Unknown)); len(one.Undecided) != 1 || one.UndecidedCount != 1 {
		t.Errorf("one run: %d undecided", one.UndecidedCount)
	}
}

// What was run of a sweep that ended early depends on its workers. Who goes on from Next leaves out no seed.
func TestTheNextSeedIsTheFirstThatWasNotRun(t *testing.T) {
	for _, c := range []struct {
		ran  []int
		next uint64
		gaps bool
	}{{nil, 100, false}, {[]int{0, 1, 2}, 103, false}, {[]int{0, 1, 3, 4}, 102, true}, {[]int{1, 2}, 100, true}} {
		parts := []*partial{{hashes: map[int]uint64{}}, {hashes: map[int]uint64{}}}
		for i, n := range c.ran {
			parts[1-i%2].add(n, judged(uint64(100+n), linearizability.Violation))
		}
		s := merge(scenario.Scenario{Seed: 100}, parts)
		if s.Next != c.next || s.Gaps() != c.gaps || len(s.FailedSeeds) != len(c.ran) || !slices.IsSorted(s.FailedSeeds) {
			t.Errorf("of %v: next %d, gaps %v, failed %v", c.ran, s.Next, s.Gaps(), s.FailedSeeds)
		}
	}
}

func TestWhatIsInterruptedIsNeverOk(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s, err := Sweep{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 1, Seeds: 1000, Progress: func(done, _ int) {
		if done == enoughSeeds+1 {
			cancel()
		}
	}}.Run(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if !s.Interrupted || s.Verdict != linearizability.Unknown || s.Vacuous != "" || s.Requested != 1000 {
		t.Errorf("interrupted %v after %d of %d: %s, vacuous %q", s.Interrupted, s.Seeds, s.Requested, s.Verdict, s.Vacuous)
	}
	ctx, cancel = fixture.CancelAfterChecks(t, 3)
	defer cancel()
	long := fixture.Default(t, reference.Name, "all")
	long.Duration = scenario.Duration(10 * time.Hour)
	r, err := Run(ctx, reference.Subject(), fixture.Draw(t, long, 1))
	if err != nil {
		t.Fatal(err)
	}
	if !r.Interrupted || r.Verdict.Verdict != linearizability.Unknown {
		t.Errorf("interrupted %v: %s", r.Interrupted, r.Verdict.Verdict)
	}
	if s := Summarize(r); s.Verdict != linearizability.Unknown {
		t.Errorf("its summary: %s", s.Verdict)
	}
}

// Two workers that share a core take no more time together than has passed.
func TestWorkersThatWaitForEachOtherAreNotCountedTwice(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	began := time.Now()
	s := sweep(t, Sweep{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 1, Seeds: fixture.Count(100, 1), Workers: 4})
	passed := time.Since(began)
	if s.Counters.Wall > passed || s.Counters.Wall <= 0 {
		t.Errorf("it took %s, and %s are said to have passed", passed, s.Counters.Wall)
	}
	if s.Counters.CPUTime <= 0 {
		t.Errorf("processor time %s", s.Counters.CPUTime)
	}
	for _, r := range append(s.Failures, s.Sample) {
		if r.Counters.CPUTime != 0 {
			t.Error("the processor time of the whole process is not that of one run among others")
		}
	}
}

func TestABudgetEndsBetweenRoundsAndEachTurnGetsItsShare(t *testing.T) {
	var turns []scenario.Scenario
	for _, words := range []string{"all", "clock", "none"} {
		turns = append(turns, fixture.Short(t, reference.Name, words))
	}
	for _, workers := range []int{1, 4} {
		asked := 0
		s := sweep(t, Sweep{Base: turns[0], Rotation: turns, First: 10, Workers: workers, over: func() bool { asked++; return asked == 3 }})
		if s.Seeds != 9 || s.Interrupted || s.Requested != 0 {
			t.Errorf("%d workers: %d seeds, interrupted %v, wanted %d", workers, s.Seeds, s.Interrupted, s.Requested)
		}
		if len(s.Groups) != 3 || len(s.Groups[2]) != 0 {
			t.Errorf("%d groups", len(s.Groups))
		}
		// The same number of seeds without a clock is the same sweep.
		again := sweep(t, Sweep{Base: turns[0], Rotation: turns, First: 10, Seeds: 9})
		if again.HashOfHashes != s.HashOfHashes || again.Verdict != s.Verdict {
			t.Errorf("nine seeds: %016x %s; until time was over: %016x %s", again.HashOfHashes, again.Verdict, s.HashOfHashes, s.Verdict)
		}
	}
	sw := Sweep{Subject: reference.Subject(), Base: turns[0], Rotation: turns, First: 10}
	for n, words := range []string{"all", "clock", "none", "all"} {
		s, err := sw.draw(n)
		want, _ := fault.ParseKinds(words)
		if err != nil || !cmp.Equal(s.Kinds, want) && len(want) > 0 || s.Seed != uint64(10+n) {
			t.Errorf("turn %d: seed %d with %v, %v", n, s.Seed, s.Kinds, err)
		}
	}
}

func TestABudgetThatIsTooSmallRunsOneRound(t *testing.T) {
	s := sweep(t, Sweep{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 1, Budget: time.Nanosecond, Workers: 2})
	if s.Seeds < 1 || s.Seeds > 2 || s.Interrupted || s.Verdict != linearizability.OK {
		t.Errorf("%d seeds, interrupted %v, verdict %s", s.Seeds, s.Interrupted, s.Verdict)
	}
}

func TestABudgetThatIsInterruptedSaysSo(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s, err := Sweep{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 1, Budget: time.Hour, Progress: func(done, _ int) {
		if done == 5 {
			cancel()
		}
	}}.Run(ctx)
	if err != nil || !s.Interrupted || s.Verdict != linearizability.Unknown {
		t.Errorf("%v, %+v", err, s)
	}
}

func TestASweepRefusesBeforeItWorks(t *testing.T) {
	many := fixture.Default(t, reference.Name, "all")
	many.Clients, many.Duration = 1_000_000, scenario.Duration(720*time.Hour)
	many.Plan = nil
	for name, c := range map[string]struct {
		sw   Sweep
		want string
	}{
		"more clients than there may be": {Sweep{Subject: reference.Subject(), Base: many, First: 1, Seeds: 1}, "clients 1000000"},
		"seeds beyond the last one":      {Sweep{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: math.MaxUint64 - 3, Seeds: 5}, "largest seed"},
		"no seeds":                       {Sweep{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 1}, "seeds 0"},
	} {
		if _, err := c.sw.Run(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	last := Sweep{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: math.MaxUint64 - 1, Seeds: 2}
	if s := sweep(t, last); s.Seeds != 2 {
		t.Errorf("the last two seeds: %d were run", s.Seeds)
	}
}
