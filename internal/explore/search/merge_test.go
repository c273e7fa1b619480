package search

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// merge returns the summary of shards. first is the scenario of the first seed.
func merge(first scenario.Scenario, shards []*ShardResult) *Summary {
	all := mergedOf(shards...)
	all.sort()
	return all.summary(first)
}

func TestCampaignSumsEvidence(t *testing.T) {
	contended := history.Events{
		{At: 1, Lock: "a", Op: history.OpAcquire, Phase: history.Invoke},
		{At: 2, Lock: "a", Op: history.OpAcquire, Phase: history.OK, Grant: 1},
		{At: 3, Lock: "a", Op: history.OpAcquire, Phase: history.Invoke, Client: 1, Process: 1},
		{At: 4, Lock: "a", Op: history.OpRelease, Phase: history.Invoke, Grant: 1},
		{At: 4, Lock: "a", Op: history.OpAcquire, Phase: history.OK, Grant: 2, Client: 1, Process: 1},
	}
	alone := contended[:2]
	// Each history is a shard, whose properties travel as JSON.
	campaign := func(histories ...history.Events) *Summary {
		var shards []*ShardResult
		for n, h := range histories {
			shard := NewShardResult()
			coverage := linearizability.CoverageOf(history.Params{}, h)
			coverage.Accesses = coverage.Grants // as in a run
			shard.record(n, &executor.Result{Verdict: linearizability.Check(t.Context(), history.Params{}, h), Coverage: coverage})
			text, err := json.Marshal(shard.Properties)
			if err != nil {
				t.Fatal(err)
			}
			shard.Properties = nil
			if err := json.Unmarshal(text, &shard.Properties); err != nil {
				t.Fatal(err)
			}
			shards = append(shards, shard)
		}
		s := merge(scenario.Scenario{Backend: scenario.BackendSim}, shards)
		s.conclude()
		return s
	}
	s := campaign(alone, contended, contended)
	if counts := s.Properties[0].Counts(); s.Verdict != verdict.OK || s.UndecidedCount != 0 || counts != "checked 2" {
		t.Errorf("with evidence in two of three seeds: %v, %d undecided, %s", s.Verdict, s.UndecidedCount, counts)
	}
	if s := campaign(alone, alone); s.Verdict != verdict.Unknown || s.Vacuous == "" {
		t.Errorf("without evidence: %v (%q)", s.Verdict, s.Vacuous)
	}
}

// resultWith returns a run with the given seed and verdict for lock-linearizability.
func resultWith(seed uint64, v verdict.Status) *executor.Result {
	p := verdict.Property{Name: verdict.LockLinearizability, Verdict: v, Detail: "set by the test"}
	return &executor.Result{Scenario: scenario.Scenario{Seed: seed, Backend: scenario.BackendSim}, Coverage: linearizability.Coverage{Grants: 1},
		Verdict: verdict.Verdict{Verdict: v, Properties: []verdict.Property{p}}}
}

func TestMergeKeepsUndecidedRuns(t *testing.T) {
	shards := []*ShardResult{NewShardResult(), NewShardResult()}
	for n := range 40 {
		v := verdict.OK
		switch {
		case n%10 == 3:
			v = verdict.Violation
		case n%4 == 1 && n > 4:
			v = verdict.Unknown
		}
		shards[n%2].record(n, resultWith(uint64(100+n), v))
	}
	s := merge(scenario.Scenario{Backend: scenario.BackendSim}, shards)
	if got, want := seedsOf(s.Failures), []uint64{103, 113, 123, 133}; !cmp.Equal(got, want) || s.Failed != 4 {
		t.Errorf("%d failures, kept %v, want %v", s.Failed, got, want)
	}
	if got, want := seedsOf(s.Undecided), []uint64{105, 109, 117, 121, 125}; !cmp.Equal(got, want) || s.UndecidedCount != 7 {
		t.Errorf("%d undecided, kept %v, want %v", s.UndecidedCount, got, want)
	}
	if one := Summarize(resultWith(7, verdict.Unknown)); len(one.Undecided) != 1 || one.UndecidedCount != 1 {
		t.Errorf("one run: %d undecided", one.UndecidedCount)
	}
}

// A campaign that stops early may leave gaps.
func TestMergeFindsGaps(t *testing.T) {
	for _, c := range []struct {
		ran  []int
		gaps bool
	}{{nil, false}, {[]int{0, 1, 2}, false}, {[]int{0, 1, 3, 4}, true}, {[]int{1, 2}, true}} {
		shards := []*ShardResult{NewShardResult(), NewShardResult()}
		for i, n := range c.ran {
			shards[1-i%2].record(n, resultWith(uint64(100+n), verdict.Violation))
		}
		s := merge(scenario.Scenario{Seed: 100}, shards)
		if s.Gaps != c.gaps || s.Failed != len(c.ran) {
			t.Errorf("of %v: gaps %v, %d failed", c.ran, s.Gaps, s.Failed)
		}
	}
}

func TestMergeLetsNoLimitationHideAFailure(t *testing.T) {
	limitation := verdict.Property{Verdict: verdict.Violation, Informational: true, Size: 2}
	for status, wins := range map[verdict.Status]bool{verdict.Violation: true, verdict.Unknown: true, verdict.OK: false} {
		other := verdict.Property{Verdict: status, Size: 1}
		for _, p := range [][]verdict.Property{{limitation, other}, {other, limitation}} {
			if got := mergeProperties(propertyResults(1, p[:1]), propertyResults(2, p[1:]))[0]; got.Informational == wins {
				t.Errorf("a limitation and a result that is %s merge into %+v", status, got.Property)
			}
		}
	}
}
