package harness

import (
	"encoding/json"
	"testing"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	lin "github.com/lockproof/lockproof/linearizability"
)

func TestSweepSumsEvidence(t *testing.T) {
	contended := history.Events{
		{At: 1, Lock: "a", Op: history.OpAcquire, Phase: history.Invoke},
		{At: 2, Lock: "a", Op: history.OpAcquire, Phase: history.OK, Grant: 1},
		{At: 3, Lock: "a", Op: history.OpAcquire, Phase: history.Invoke, Client: 1, Process: 1},
		{At: 4, Lock: "a", Op: history.OpRelease, Phase: history.Invoke, Grant: 1},
		{At: 4, Lock: "a", Op: history.OpAcquire, Phase: history.OK, Grant: 2, Client: 1, Process: 1},
	}
	alone := contended[:2]
	// Each history is a shard, whose properties travel as JSON.
	sweep := func(histories ...history.Events) *Summary {
		var shards []*partial
		for n, h := range histories {
			shard := &partial{hashes: map[int]uint64{}}
			coverage := lin.CoverageOf(history.Params{}, h)
			coverage.Accesses = coverage.Grants // as in a run
			shard.add(n, &Result{Verdict: lin.Check(t.Context(), history.Params{}, h), Coverage: coverage})
			text, err := json.Marshal(shard.properties)
			if shard.properties = nil; err == nil {
				err = json.Unmarshal(text, &shard.properties)
			}
			if err != nil {
				t.Fatal(err)
			}
			shards = append(shards, shard)
		}
		s := merge(scenario.Scenario{Backend: scenario.BackendSim}, shards)
		s.conclude()
		return s
	}
	s := sweep(alone, contended, contended)
	if counts := s.Properties[0].Counts(); s.Verdict != lin.OK || s.UndecidedCount != 0 || counts != "checked 2; exempted 2 same-time" {
		t.Errorf("with evidence in two of three seeds: %v, %d undecided, %s", s.Verdict, s.UndecidedCount, counts)
	}
	if s := sweep(alone, alone); s.Verdict != lin.Unknown || s.Vacuous == "" {
		t.Errorf("without evidence: %v (%q)", s.Verdict, s.Vacuous)
	}
}
