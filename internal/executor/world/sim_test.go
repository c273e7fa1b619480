package world

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/sim"
)

func TestVariantConfig(t *testing.T) {
	v := &scenario.Variant{Watch: true, ConflictReturnsCurrent: true, RevisionsPerKey: true, Retry: 1, WatchLag: 2, ScanSpread: 4, PreemptEvery: 3}
	want := sim.Config{PreemptEvery: 3, Store: sim.StoreConfig{
		Watch: true, ConflictReturnsCurrent: true, RevisionsPerKey: true, Retry: 1, WatchLag: 2, ScanSpread: 4}}
	if diff := cmp.Diff(want, variantConfig(v)); diff != "" {
		t.Error(diff)
	}
}
