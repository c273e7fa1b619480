package search

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
)

// partsOf runs a sweep in parts of so many seeds, and returns them in no particular order, after JSON.
func partsOf(t *testing.T, sw Sweep, size int) []*ShardResult {
	t.Helper()
	var tallies []*ShardResult
	for from := 0; from < sw.Seeds; from += size {
		p, err := sw.RunShard(t.Context(), from, min(size, sw.Seeds-from))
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
		tallies = append([]*ShardResult{read}, tallies...)
	}
	return tallies
}

func mergedOf(tallies ...*ShardResult) *Merged {
	all := new(Merged)
	for _, p := range tallies {
		all.Add(p)
	}
	return all
}

func TestASweepInPartsHasTheSummaryOfTheWhole(t *testing.T) {
	slow.Test(t)
	for _, name := range []string{reference.Name, "natslock"} {
		subject, err := registry.Find(name)
		if err != nil {
			t.Fatal(err)
		}
		sw := Sweep{Subject: subject, Base: fixture.Short(t, name, "all"), First: 31, Seeds: 70, Workers: 2, Shrink: true}
		want, err := sw.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got, err := sw.Merge(t.Context(), mergedOf(partsOf(t, sw, 16)...))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.IgnoreFields(harness.Counters{}, "Wall", "CPUTime")); diff != "" {
			t.Errorf("%s, in one and in parts:\n%s", name, diff)
		}
	}
}

func TestPartsOfDifferentLocksDiffer(t *testing.T) {
	sw := Sweep{Subject: reference.Subject(), Base: fixture.Short(t, reference.Name, "all"), First: 5, Seeds: 4}
	a, b := partsOf(t, sw, 4)[0], partsOf(t, sw, 4)[0]
	if _, _, _, differs := a.Differs(b, sw.First); differs {
		t.Error("two runs of the same seeds differ")
	}
	b.Hashes[3]++
	b.Hashes[2]++
	if seed, hash, other, differs := a.Differs(b, sw.First); !differs || seed != 7 || other != hash+1 {
		t.Errorf("differs %v: seed %d, %x and %x", differs, seed, hash, other)
	}
	if _, err := sw.Merge(t.Context(), mergedOf(b)); err != nil {
		t.Errorf("nothing of seeds 7 and 8 is shown, so nobody runs them again: %v", err)
	}
	b.Hashes[0]++
	if _, err := sw.Merge(t.Context(), mergedOf(b)); err == nil {
		t.Error("the first seed has another hash here, and nobody minds")
	}
	if _, err := sw.RunShard(t.Context(), 3, 2); err == nil {
		t.Error("it ran seeds beyond the last")
	}
}
