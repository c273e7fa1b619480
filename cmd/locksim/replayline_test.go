package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/report"
)

// failuresOf runs a command that must find a violation, and returns the failures in its JSON.
func failuresOf(t *testing.T, command string) []report.Failure {
	t.Helper()
	code, stdout, stderr := locksim(append(strings.Fields(command)[1:], "--json", "-")...)
	var result struct{ Failures []report.Failure }
	if err := json.Unmarshal([]byte(stdout), &result); err != nil || code != exitViolation {
		t.Fatalf("%s: exit code %d, %v\n%s", command, code, err, stderr)
	}
	return result.Failures
}

func TestReplayLinesReproduce(t *testing.T) {
	slow.Test(t)
	for _, writable := range []bool{true, false} {
		t.Chdir(t.TempDir())
		if !writable {
			write(t, "runs", "")
		}
		failures := failuresOf(t, "locksim run --subject natslock --faults latency --seeds 5")
		if !failures[0].Shrunk {
			t.Errorf("not labelled as shrunk: %+v", failures[0])
		}
		for _, f := range failures {
			again := failuresOf(t, f.Replay)[0]
			if exact := writable || !f.Shrunk; again.Seed != f.Seed || exact && (again.Message != f.Message || again.Shrunk != f.Shrunk) {
				t.Errorf("%+v\nis replayed as\n%+v", f, again)
			}
		}
	}
}

func TestReplayLineOmittedWithoutFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "runs", "")
	failuresOf(t, "locksim run --subject doclock-reused --faults none --duration 20s --seed 1 --out failed")
	write(t, "edited.json", strings.Replace(read(t, "failed/scenario.json"), `"liveness_ttls": 6`, `"liveness_ttls": 7`, 1))
	for _, command := range []string{"explore --subject natslock", "shrink failed", "replay edited.json"} {
		if code, stdout, stderr := locksim(strings.Fields(command)...); code != exitViolation || strings.Contains(stdout, "replay:") {
			t.Errorf("%s: exit code %d\n%s%s", command, code, stdout, stderr)
		}
	}
}

func TestReproExitCodes(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "file", "")
	for out, want := range map[string]int{"runs": exitOK, "file": exitCannotRun} {
		if code, stdout, stderr := locksim("repro", "doclock-same-id", "--out", out); code != want {
			t.Errorf("--out %s: exit code %d, want %d\n%s%s", out, code, want, stdout, stderr)
		}
	}
}
