package locksim

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/report"
)

func TestBudgetIsDividedAmongFaultGroups(t *testing.T) {
	t.Chdir(t.TempDir())
	code, stdout, stderr := locksim("run", "--budget", "300ms", "--duration", "20s", "--json", "x.json")
	if code != exitOK {
		t.Fatalf("exit code %d\n%s%s", code, stdout, stderr)
	}
	j := outcomeJSON(t, read(t, "x.json"))
	if j.Seeds < 6 || j.Seeds%6 != 0 {
		t.Errorf("%d seeds for all faults and five groups", j.Seeds)
	}
	flat := strings.Join(strings.Fields(stdout), " ")
	if !strings.Contains(flat, "with each of these faults: all; clock; network; message; process; store") || !strings.Contains(flat, fmt.Sprintf("seeds 1-%d", j.Seeds)) {
		t.Error(stdout)
	}
	// A replay line reproduces a failure with the faults of its group.
	code, _, _ = locksim("run", "--budget", "1s", "--subject", "natslock", "--seed", "70", "--out", "found", "--json", "x.json")
	j = outcomeJSON(t, read(t, "x.json"))
	if code != exitViolation || len(j.Failures) < 3 {
		t.Fatalf("exit code %d, %d failures", code, len(j.Failures))
	}
	for _, f := range j.Failures[1:3] {
		words := strings.Fields(f.Replay)
		if code, _, stderr := locksim(words[1:]...); code != exitViolation {
			t.Errorf("%s: exit code %d: %s", f.Replay, code, stderr)
		}
	}
}

func TestWorkloadFlagIsRecordedAndReplayed(t *testing.T) {
	t.Chdir(t.TempDir())
	args := []string{"run", "--subject", "natslock", "--seeds", "8", "--duration", "2m", "--faults", "none", "--out", "r",
		"--workload", "try=0.5%,abandon=0%,hold=7s,think=1s", "--workload", "give-up=2%,die=1%,effect-every=900ms", "--json", "x.json"}
	if code, _, stderr := locksim(args...); code != exitViolation {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	r, err := report.ReadFolder("r")
	if err != nil {
		t.Fatal(err)
	}
	if w := r.Scenario.Workload; w.Try != 5 || w.Abandon != 0 || w.HoldMax.String() != "7s" || w.GiveUp != 20 || w.Die != 10 {
		t.Errorf("%+v", w)
	}
	if all := outcomeJSON(t, read(t, "x.json")).Failures; len(all) > 1 {
		f := all[1]
		if !strings.Contains(f.Replay, "try=0.5%") {
			t.Errorf("replay line %s", f.Replay)
		}
		if code, _, stderr := locksim(append(strings.Fields(f.Replay)[1:], "--out", "again")...); code != exitViolation {
			t.Errorf("%s: exit code %d: %s", f.Replay, code, stderr)
		}
		again, err := report.ReadFolder("again")
		if err != nil || again.Scenario.Workload != r.Scenario.Workload {
			t.Errorf("%v: %+v", err, again.Scenario.Workload)
		}
	} else {
		t.Errorf("%d failures, want two or more", len(all))
	}
}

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

func TestReplayLinesKeepFlags(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	_, stdout, _ := locksim("run", "--subject", "natslock", "--seeds", "20", "--faults", "network", "--clients", "3", "--json", "-")
	var o struct {
		Failures []report.Failure `json:"failures"`
	}
	if err := json.Unmarshal([]byte(stdout), &o); err != nil || len(o.Failures) < 2 {
		t.Fatalf("%v, %d failures", err, len(o.Failures))
	}
	for _, f := range o.Failures[:2] {
		words := strings.Fields(f.Replay)
		if len(words) < 2 || words[0] != "locksim" {
			t.Fatalf("replay line %q", f.Replay)
		}
		if code, _, stderr := locksim(words[1:]...); code != exitViolation {
			t.Errorf("%s: exit code %d: %s", f.Replay, code, stderr)
		}
	}
}
