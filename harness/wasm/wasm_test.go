package wasm_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/harness/wasm"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/sim/wasi"
)

// pad compiles testdata/pad.
func pad(t *testing.T) *wasi.Module {
	t.Helper()
	file := filepath.Join(t.TempDir(), "pad.wasm")
	cmd := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", file, ".")
	cmd.Dir = filepath.Join("testdata", "pad")
	cmd.Env = append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	code, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	m, err := wasi.Compile(t.Context(), "pad", code, wasi.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Close)
	return m
}

// The lock reads and then writes unconditionally. Both it and its server are opaque programs.
func TestProgramViolationIsFoundAndReplayed(t *testing.T) {
	slow.Test(t)
	m := pad(t)
	lock, err := wasm.Lock(t.Context(), "wasm:pad", m)
	if err != nil {
		t.Fatal(err)
	}
	service := wasm.Server{Module: m, Description: "pad", Hosts: []string{"pad"}, Port: 7, Args: func(backend.Options, string) []string { return []string{"serve"} }}.Service()
	store := backend.Simulated("pad", "", func(context.Context) (*backend.Service, error) { return service, nil })
	base := scenario.Scenario{
		Subject: lock.Name, Backend: store.Name, Clients: 3, TTL: scenario.Duration(time.Second), Duration: scenario.Duration(10 * time.Second),
	}.WithDefaults()
	sum, err := search.Sweep{Subject: lock, Base: base, Backends: []backend.Kind{store}, First: 1, Seeds: 20, StopAfter: 1}.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if sum.Failed == 0 {
		t.Fatalf("verdict %s after %d seeds: %+v", sum.Verdict, sum.Seeds, sum.Coverage)
	}
	r := sum.Failures[0]
	if p, _ := r.Verdict.Property("mutual-exclusion"); p.Verdict != linearizability.Violation {
		t.Errorf("properties %+v", r.Verdict.Properties)
	}
	again, err := harness.Run(t.Context(), lock, r.Scenario, store)
	if err != nil || again.TraceHash != r.TraceHash {
		t.Errorf("hash %016x, then %016x (%v)", r.TraceHash, again.TraceHash, err)
	}
	t.Logf("seed %d of %d, %d events, %s", r.Scenario.Seed, sum.Seeds, len(r.History), r.Counters.Wall)

	// A client that is partitioned from the start opens its lock later.
	late := base
	late.Duration = scenario.Duration(time.Minute)
	late.Plan = fault.Plan{{Kind: fault.Partition, Target: 1, Duration: 50 * time.Second}}
	if r, err := harness.Run(t.Context(), lock, late, store); err != nil || len(r.History) == 0 {
		t.Errorf("a client that is cut off for 50 leases: %v", err)
	}
}
