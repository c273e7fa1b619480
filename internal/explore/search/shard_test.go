package search

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// runShards runs a campaign in shards of the given size, and returns them in reverse order after a JSON
// round trip.
func runShards(t *testing.T, cp Campaign, size int) []*ShardResult {
	t.Helper()
	var shards []*ShardResult
	for from := 0; from < cp.Seeds; from += size {
		p, err := cp.RunShard(t.Context(), from, min(size, cp.Seeds-from))
		if err != nil {
			t.Fatal(err)
		}
		b, err := json.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		read := new(ShardResult)
		if err := json.Unmarshal(b, read); err != nil {
			t.Fatal(err)
		}
		shards = append([]*ShardResult{read}, shards...)
	}
	return shards
}

func mergedOf(shards ...*ShardResult) *ShardResult {
	all := NewShardResult()
	for _, p := range shards {
		all.Add(p)
	}
	return all
}

func TestShardsMergeToSameSummary(t *testing.T) {
	slow.Test(t)
	for _, name := range []string{reference.Name, "natslock"} {
		subject, err := registry.Find(name)
		if err != nil {
			t.Fatal(err)
		}
		cp := Campaign{Subject: subject, Base: fixture.Short(t, name, "all"), First: 31, Seeds: 70, Workers: 2}
		want, err := cp.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got, err := cp.Merge(t.Context(), mergedOf(runShards(t, cp, 16)...))
		if err != nil {
			t.Fatal(err)
		}
		ignoreTimes := cmpopts.IgnoreFields(executor.Counters{}, "Wall", "CPUTime")
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.EquateComparable(wire.Request{}), ignoreTimes); diff != "" {
			t.Errorf("%s, whole and sharded:\n%s", name, diff)
		}
	}
}

func TestShardHashMismatch(t *testing.T) {
	cp := Campaign{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 5, Seeds: 4}
	a, b := runShards(t, cp, 4)[0], runShards(t, cp, 4)[0]
	if _, _, _, differs := a.Differs(b, cp.First); differs {
		t.Error("two runs of the same seeds differ")
	}
	b.Hashes[3]++
	b.Hashes[2]++
	if seed, hash, other, differs := a.Differs(b, cp.First); !differs || seed != 7 || other != hash+1 {
		t.Errorf("differs %v: seed %d, %x and %x", differs, seed, hash, other)
	}
	if _, err := cp.Merge(t.Context(), mergedOf(b)); err != nil {
		t.Errorf("seeds 7 and 8 are not rerun, so Merge should succeed: %v", err)
	}
	b.Hashes[0]++
	if _, err := cp.Merge(t.Context(), mergedOf(b)); err == nil {
		t.Error("Merge accepted a wrong hash for the first seed")
	}
	if _, err := cp.RunShard(t.Context(), 3, 2); err == nil {
		t.Error("RunShard accepted seeds beyond the last")
	}
}

func TestMissingShardIsNotOK(t *testing.T) {
	cp := Campaign{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 5, Seeds: 9}
	shard, err := cp.RunShard(t.Context(), 0, 8)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := cp.Merge(t.Context(), shard); err != nil || s.Verdict != verdict.Unknown {
		t.Errorf("got %+v, %v", s.Verdict, err)
	}
}
