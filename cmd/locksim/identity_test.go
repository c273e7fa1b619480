package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

func TestGateCountsSeedsByCode(t *testing.T) {
	s := gateState{}.merge(gateProgress{code: "a", seeds: 3}).merge(gateProgress{code: "a", seeds: 4})
	if s.CodeSeeds != 7 {
		t.Errorf("same code: %d seeds, want 7", s.CodeSeeds)
	}
	s.Schema = gateSchema
	g := gate{state: s.merge(gateProgress{code: "b", seeds: 2})}
	if text := g.details(nil)[0].text; !strings.Contains(text, "9 seeds so far") || !strings.Contains(text, "7 of them ran an earlier build") {
		t.Errorf("changed code: %s", text)
	}
}

func TestCommandDigestCoversScript(t *testing.T) {
	t.Chdir(t.TempDir())
	digest := func(script string) string {
		write(t, "lock.py", script)
		return digestFiles(subjectFiles("exec:interpreter -u lock.py " + os.DevNull))
	}
	if first, changed, again := digest("a"), digest("b"), digest("a"); first == changed || first != again {
		t.Errorf("digests %s, %s, %s; want only the second to differ", first, changed, again)
	}
}

func TestSweepReusesOnlySameProgram(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-buildvcs=false", "-o", filepath.Join(dir, "lock.wasm"), "./testdata/grantall")
	build.Env = append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Chdir(dir)
	t.Setenv("NATS_URL", "")
	t.Setenv(commandVariable, "1") // the worker is this test binary
	start := strings.Fields("sweep start --local 1 --seeds 2 --subject wasm:lock.wasm --backend sim:dynamodb --faults none --duration 2s --clients 2")
	sweep := func(out string, wantReuse bool) {
		t.Helper()
		code, _, stderr := locksim(append(start, "--out", out)...)
		if code != exitViolation || strings.Contains(stderr, "reusing stored results for 2 of 2") != wantReuse {
			t.Fatalf("%s: exit code %d, want reuse %t:\n%s", out, code, wantReuse, stderr)
		}
	}
	sweep("first", false)
	sweep("again", true)
	// A custom section changes no trace, like a bug that the first seeds do not reach.
	write(t, "lock.wasm", read(t, "lock.wasm")+"\x00\x03\x01xy")
	sweep("swapped", false)
	for _, args := range [][]string{{"replay", "first"}, {"sweep", "status"}} {
		if _, stdout, stderr := locksim(args...); strings.Count(stdout+stderr, "program has changed") != 1 {
			t.Errorf("%q does not say once that the program changed:\n%s%s", args, stdout, stderr)
		}
	}
}
