package report

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// limitFiles simulates a full disk by limiting files to n bytes, until lift is called or the test ends.
func limitFiles(t *testing.T, n uint64) (lift func()) {
	t.Helper()
	signal.Ignore(syscall.SIGXFSZ)
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		t.Fatal(err)
	}
	limit := before
	limit.Cur = n
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit); err != nil {
		t.Fatal(err)
	}
	lift = func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(lift)
	return lift
}

func TestFolderOnFullDisk(t *testing.T) {
	if os.Getenv(writerVariable) == "" { // the limit applies to the whole process
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), writerVariable+"=limited")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	whole := filepath.Join(t.TempDir(), "whole")
	r := violating()
	if _, err := WriteFolder(whole, Section{Result: r}); err != nil {
		t.Fatal(err)
	}
	size := func(name string) uint64 {
		info, err := os.Stat(filepath.Join(whole, name))
		if err != nil {
			t.Fatal(err)
		}
		return uint64(info.Size())
	}
	// The files grow in the order in which they are written.
	for _, c := range []struct {
		fits, fails string
		replay      string
	}{
		{VerdictFile, ReportFile, ""},
		{ScenarioFile, HistoryFile, "/" + ScenarioFile},
	} {
		if size(c.fits) >= size(c.fails) {
			t.Fatalf("%s has %d bytes and %s %d", c.fits, size(c.fits), c.fails, size(c.fails))
		}
		dir := filepath.Join(t.TempDir(), "run")
		// A page does without a visualization that did not fit, but never without its style.
		lift := limitFiles(t, (size(c.fits)+min(size(c.fails), uint64(len(pageCSS))))/2)
		f, err := WriteFolder(dir, Section{Result: r})
		lift()
		if err != nil || f.Missing == nil || !strings.Contains(f.Missing.Error(), c.fails+": file too large") || !strings.Contains(f.Missing.Error(), dir) {
			t.Errorf("no room for %s: %v, missing %v", c.fails, err, f.Missing)
			continue
		}
		replay := Section{Folder: f}.replay(r, ".")
		if want := replayFolderLine(dir+c.replay, scenario.Scenario{}); replay != want {
			t.Errorf("no room for %s: replay line %q, want %q", c.fails, replay, want)
		}
		if f.path(ReportFile) != "" {
			t.Errorf("no room for %s, but the page is listed", c.fails)
		}
		if _, err := os.Stat(filepath.Join(dir, c.fails)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("partial %s was left: %v", c.fails, err)
		}
		if s, err := readFile(filepath.Join(dir, ScenarioFile), scenario.Decode); err != nil || s.Seed != r.Scenario.Seed {
			t.Errorf("no room for %s: the scenario is %v", c.fails, err)
		}
		if _, err := ReadFolder(dir); (err == nil) != (c.fails == ReportFile) {
			t.Errorf("no room for %s: reading the folder: %v", c.fails, err)
		}
	}
	dir := filepath.Join(t.TempDir(), "run")
	lift := limitFiles(t, 10)
	_, err := WriteFolder(dir, Section{Result: r})
	lift()
	if err == nil || !strings.Contains(err.Error(), ScenarioFile) {
		t.Errorf("no room for anything: %v", err)
	}
	left, _ := filepath.Glob(filepath.Join(filepath.Dir(dir), "*"))
	hidden, _ := filepath.Glob(filepath.Join(filepath.Dir(dir), ".*"))
	if len(left)+len(hidden) > 0 {
		t.Errorf("left behind: %v %v", left, hidden)
	}
}

const writerVariable = "LOCKPROOF_TEST_FOLDER"

// Several processes repeatedly write the same run to the same folder.
func TestFolderConcurrentWriters(t *testing.T) {
	if dir := os.Getenv(writerVariable); dir != "" {
		for range 40 {
			if _, err := WriteFolder(dir, Section{Result: smallRun()}); err != nil {
				t.Error(err)
			}
		}
		return
	}
	dir := filepath.Join(t.TempDir(), "runs", "same")
	var all []*exec.Cmd
	var outputs []*strings.Builder
	for range 6 {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), writerVariable+"="+dir)
		out := &strings.Builder{}
		cmd.Stdout, cmd.Stderr = out, out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		all, outputs = append(all, cmd), append(outputs, out)
	}
	for i, cmd := range all {
		if err := cmd.Wait(); err != nil {
			t.Errorf("process %d: %v\n%.2000s", i, err, outputs[i])
		}
	}
	if r, err := ReadFolder(dir); err != nil || r.TraceHash != smallRun().TraceHash {
		t.Error(err)
	}
	entries, err := os.ReadDir(filepath.Dir(dir))
	if err != nil || len(entries) != 1 {
		t.Errorf("there are %v, %v; want one folder", entries, err)
	}
}

// smallRun returns a run that is fast to write.
func smallRun() *executor.Result {
	r := violating()
	r.History, r.Verdict = r.History[:0], verdict.Verdict{Verdict: verdict.Violation}
	r.Scenario.Subject = "natslock"
	return r
}
