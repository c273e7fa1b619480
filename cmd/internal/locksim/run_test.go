package locksim

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/slow"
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
	if code != exitViolation || len(j.Replays) < 3 {
		t.Fatalf("exit code %d, %d failures", code, len(j.Replays))
	}
	for _, replay := range j.Replays[1:3] {
		words := strings.Fields(replay)
		if code, _, stderr := locksim(words[1:]...); code != exitViolation {
			t.Errorf("%s: exit code %d: %s", replay, code, stderr)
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
	if all := outcomeJSON(t, read(t, "x.json")).Replays; len(all) > 1 {
		replay := all[1]
		if !strings.Contains(replay, "try=0.5%") {
			t.Errorf("replay line %s", replay)
		}
		if code, _, stderr := locksim(append(strings.Fields(replay)[1:], "--out", "again")...); code != exitViolation {
			t.Errorf("%s: exit code %d: %s", replay, code, stderr)
		}
		again, err := report.ReadFolder("again")
		if err != nil || again.Scenario.Workload != r.Scenario.Workload {
			t.Errorf("%v: %+v", err, again.Scenario.Workload)
		}
	} else {
		t.Errorf("%d failures, want two or more", len(all))
	}
}

// findingsOf runs a command that must find a violation, and returns the findings in its JSON.
func findingsOf(t *testing.T, command string) []jsonFinding {
	t.Helper()
	code, stdout, stderr := locksim(append(strings.Fields(command)[1:], "--json", "-")...)
	if code != exitViolation {
		t.Fatalf("%s: exit code %d\n%s", command, code, stderr)
	}
	return outcomeJSON(t, stdout).Findings
}

func TestReplayLinesReproduce(t *testing.T) {
	slow.Test(t)
	for _, writable := range []bool{true, false} {
		t.Chdir(t.TempDir())
		if !writable {
			write(t, "runs", "")
		}
		for i, f := range findingsOf(t, "locksim run --subject natslock --faults latency --seeds 5") {
			if !strings.HasSuffix(f.Run, " (shrunk)") {
				t.Errorf("not labelled as shrunk: %+v", f)
			}
			again := findingsOf(t, f.Replay)[0]
			if exact := writable && i == 0; exact && (again.Symptom != f.Symptom || again.Run != f.Run) || !exact && again.Run+" (shrunk)" != f.Run {
				t.Errorf("%+v\nis replayed as\n%+v", f, again)
			}
		}
	}
}

func TestReplayLinesKeepFlags(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	_, stdout, _ := locksim("run", "--subject", "natslock", "--seeds", "20", "--faults", "network", "--clients", "3", "--json", "-")
	var o jsonOutcome
	if err := json.Unmarshal([]byte(stdout), &o); err != nil || len(o.Replays) < 2 {
		t.Fatalf("%v, %d failures", err, len(o.Replays))
	}
	for _, replay := range o.Replays[:2] {
		words := strings.Fields(replay)
		if len(words) < 2 || words[0] != "locksim" {
			t.Fatalf("replay line %q", replay)
		}
		if code, _, stderr := locksim(words[1:]...); code != exitViolation {
			t.Errorf("%s: exit code %d: %s", replay, code, stderr)
		}
	}
}
