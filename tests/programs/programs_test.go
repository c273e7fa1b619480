// Package programs_test makes whole runs of locksim probe on ordinary programs, to show that its findings
// are true. See README.md.
package programs_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/adapters"
)

var (
	binaries = flag.String("binaries", "", "the `directory` that has locksim and lockrun; without it, no program is run")
	out      = flag.String("out", "../../runs/programs", "the `directory` for dependencies, copies of the programs, and reports")
	busy     = flag.Int("busy", 0, "the `number` of busy loops beside each run")
)

// The directories of the programs.
const (
	ownPrograms    = "testdata"
	publicPrograms = "testdata/public"
	reportedBugs   = "testdata/reports"
	longJobBugs    = "testdata/long-jobs"
)

// A treatment says how a program is probed.
type treatment struct {
	twin  bool          // plant its bug
	limit time.Duration // if set, interrupt the run after this time
}

func TestCorrect(t *testing.T) {
	probeEach(t, ownPrograms, treatment{}, func(t *testing.T, _ program, r result) {
		// On a busy host a run may stay undecided, but it must not accuse.
		if r.Verdict != "ok" && (r.Verdict == "violation" || *busy == 0) {
			t.Errorf("a correct program got the verdict %s: %s", r.Verdict, r.Message)
		}
	})
}

func TestTwin(t *testing.T) {
	probeEach(t, ownPrograms, treatment{twin: true}, func(t *testing.T, p program, r result) {
		named := func(f finding) bool { return regexp.MustCompile(p.Bug.Title).MatchString(f.Title) }
		if !slices.ContainsFunc(r.violations(), named) {
			t.Errorf("no violation has a title like %q; the bug is this: %s", p.Bug.Title, p.Bug.About)
		}
	})
}

func TestPublic(t *testing.T) {
	probeEach(t, publicPrograms, treatment{}, func(t *testing.T, p program, r result) {
		for _, f := range r.violations() {
			if kind, _, _ := strings.Cut(f.ID, ":"); p.Judged[kind] == "" {
				t.Errorf("nobody has judged %s from the program's source: %s", kind, f.Title)
			}
		}
	})
}

// A reported bug that has been shown within four minutes must still be. The others only have their findings logged.
func TestReported(t *testing.T) { probeReports(t, reportedBugs) }

func TestLongJobs(t *testing.T) { probeReports(t, longJobBugs) }

func probeReports(t *testing.T, dir string) {
	probeEach(t, dir, treatment{limit: 4 * time.Minute}, func(t *testing.T, p program, r result) {
		if p.Shown == "" {
			t.Skip("no run has shown the reported bug yet")
		}
		if !slices.ContainsFunc(r.Findings, func(f finding) bool { return f.Grade == "violation" && strings.HasPrefix(f.ID, p.Shown) }) {
			t.Errorf("no violation has an ID that begins with %s", p.Shown)
		}
	})
}

// A result is the part of locksim's JSON output that the tests read.
type result struct {
	Verdict, Message string
	ExitCode         int     `json:"exit_code"`
	Seconds          float64 `json:"wall_seconds"`
	Findings         []finding
}

type finding struct {
	ID, Title, Grade string
	Unconfirmed      bool
}

// violations returns the findings that have failed the run.
func (r result) violations() []finding {
	return slices.DeleteFunc(slices.Clone(r.Findings), func(f finding) bool { return f.Grade != "violation" || f.Unconfirmed })
}

// probeEach makes a subtest for each program in dir, which probes the program or its twin and then calls
// check. The subtests run one at a time, because two runs would slow each other down.
func probeEach(t *testing.T, dir string, how treatment, check func(*testing.T, program, result)) {
	if *binaries == "" {
		t.Skip("whole runs take hours; see README.md")
	}
	root, err := filepath.Abs(*out)
	must(t, err)
	prepare(t, root)
	for _, folder := range folders(t, dir) {
		t.Run(filepath.Base(folder), func(t *testing.T) {
			p, err := read(folder)
			must(t, err)
			work := filepath.Join(root, t.Name())
			copyWithKits(t, work, folder)
			if how.twin {
				must(t, p.plantBug(work))
				p.Probe = "--fail-fast " + p.Probe
			}
			shell(t, work, p.Build)
			check(t, p, probe(t, work, p.Probe, how.limit))
		})
	}
}

// prepare installs in root what the programs share, and sets the environment in which they find it.
func prepare(t *testing.T, root string) {
	must(t, os.MkdirAll(root, 0o750))
	for _, name := range []string{"requirements.txt", "package.json"} {
		text, err := os.ReadFile(filepath.Join(ownPrograms, name))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(root, name), text, 0o600))
	}
	shell(t, root, "{ test -d venv || python3 -m venv venv; } && venv/bin/pip install -q -r requirements.txt")
	shell(t, root, "npm install --no-audit --no-fund")
	bin, err := filepath.Abs(*binaries)
	must(t, err)
	t.Setenv("PATH", strings.Join([]string{bin, filepath.Join(root, "venv", "bin"), os.Getenv("PATH")}, string(os.PathListSeparator)))
}

// copyWithKits replaces the directory work by a copy of folder, and adds the adapter kits for Python and Node.
func copyWithKits(t *testing.T, work, folder string) {
	must(t, os.RemoveAll(work))
	must(t, os.CopyFS(work, os.DirFS(folder)))
	for _, language := range []string{"python", "node"} {
		kit, err := adapters.FindKit(language)
		must(t, err)
		text, err := fs.ReadFile(adapters.Files, language+"/"+kit.Library)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(work, kit.Library), text, 0o600))
	}
}

// probe runs locksim probe in the directory work, where it leaves output.txt, result.json and the run folder.
// Each line of the output begins with the seconds since the start. The limit is that of a treatment.
func probe(t *testing.T, work, arguments string, limit time.Duration) (r result) {
	for range *busy {
		loop := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
		must(t, loop.Start())
		t.Cleanup(func() { _ = loop.Wait() }) // the end of the test has killed it
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "exec 2>&1 locksim probe --out run --json result.json "+arguments)
	cmd.Dir = work
	lines, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	if limit > 0 {
		defer time.AfterFunc(limit, func() { _ = cmd.Process.Signal(os.Interrupt) }).Stop() // it may have just exited
	}
	must(t, copyWithTimes(filepath.Join(work, "output.txt"), lines))
	if err := cmd.Wait(); !errors.As(err, new(*exec.ExitError)) {
		must(t, err)
	}
	text, err := os.ReadFile(filepath.Join(work, "result.json"))
	if err != nil || json.Unmarshal(text, &r) != nil || r.ExitCode == 3 {
		output, _ := os.ReadFile(filepath.Join(work, "output.txt"))
		t.Fatalf("the program could not be tested:\n%s", output)
	}
	t.Logf("%s after %.0f s; the report is in %s", r.Verdict, r.Seconds, work)
	for _, f := range r.Findings {
		t.Logf("%s: %s", f.Grade, f.Title)
	}
	return r
}

// copyWithTimes writes the lines of r to a file as they come, each after the seconds since the call.
func copyWithTimes(path string, r io.Reader) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	began := time.Now()
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		fmt.Fprintf(file, "%6.1f  %s\n", time.Since(began).Seconds(), lines.Text())
	}
	return errors.Join(lines.Err(), file.Close())
}

// shell runs a command in dir, and ends the test if it fails.
func shell(t *testing.T, dir, command string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, output)
	}
}
