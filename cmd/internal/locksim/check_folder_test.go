package locksim

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestCheckGivesTheVerdictOfTheRun(t *testing.T) {
	for _, command := range []string{
		"run --duration 20s --seed 1",
		"run --duration 20s --seed 1 --subject reference/combined",
		"run --duration 20s --seed 1 --subject natslock",
		"run --duration 20s --seed 1 --faults lost-write",
		"probe --subject natslock --only acquire/2/delay-request",
		"probe --subject natslock --only hold/0/pause",
	} {
		for _, command := range []string{command, command + " --strict"} {
			t.Run(command, func(t *testing.T) {
				t.Chdir(t.TempDir())
				if code, _, stderr := locksim(append(strings.Fields(command), "--out", "run")...); code == exitCannotRun {
					t.Fatal(stderr)
				}
				saved := 0
				for _, path := range files(t) {
					if filepath.Base(path) == report.HistoryFile {
						saved++
						wantRecordedVerdict(t, filepath.Dir(path))
					}
				}
				if saved == 0 {
					t.Error("no run was saved")
				}
			})
		}
	}
}

// wantRecordedVerdict checks a run folder, and then its history alone.
func wantRecordedVerdict(t *testing.T, dir string) {
	t.Helper()
	recorded, err := report.ReadFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{dir, filepath.Join(dir, report.HistoryFile)} {
		section, err := checkHistory(t.Context(), path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(recorded.Verdict, section.Result.Verdict); diff != "" {
			t.Errorf("%s (-run +check):\n%s", path, diff)
		}
	}
}

// The header of this folder does not list the unanswered requests, as in one that an earlier version has saved.
func TestCheckFindsAnUnansweredRequestInTheFolder(t *testing.T) {
	const ms = time.Millisecond
	for answered, want := range map[time.Duration]verdict.Status{340 * ms: verdict.OK, 120 * ms: verdict.Violation} {
		r := &executor.Result{Requests: []wire.Request{{Op: "UPDATE", Sent: 110 * ms, Delivered: 111 * ms, Answered: answered}}}
		r.Params, r.History = historytest.Parse("acquire c0 1-2; release c0 100-270 info Detail=timeout; acquire c1 280-345")
		for i := range r.History {
			r.History[i].At *= int64(ms)
		}
		r.Params.Kind, r.Params.TTL, r.Params.Profile = history.KindLibrary, time.Second, new(history.Profile)
		r.Scenario = scenario.Scenario{Kind: history.KindLibrary, Subject: "reference", Backend: "postgres", Clients: script.Roles, Locks: 2}.WithDefaults()
		r.Scenario.Probe = &script.Probe{Script: script.Once}
		explore.Check(t.Context(), r)
		dir := filepath.Join(t.TempDir(), "run")
		if _, err := report.WriteFolder(dir, report.Section{Result: r}); err != nil {
			t.Fatal(err)
		}
		section, err := checkHistory(t.Context(), dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := section.Result.Verdict; got.Verdict != want {
			t.Errorf("with a reply at %s: %s, want %s; %+v", answered, got.Verdict, want, got.Symptoms)
		}
	}
}
