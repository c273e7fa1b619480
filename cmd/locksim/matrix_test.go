//go:build unix

package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
)

func TestMatrix(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	code, stdout, stderr := locksim("matrix", "--subject", "reference,natslock", "--faults", "none", "--faults", "clock-jump,latency", "--seeds", "10", "--out", "a/b")
	if code != exitOK || !strings.Contains(stdout, filepath.Join("a", "b", "safety-matrix.md")) || stderr != "" {
		t.Fatalf("exit code %d\n%s\n%s", code, stdout, stderr)
	}
	for name, want := range map[string]string{
		"a/b/safety-matrix.md": "| lock | none | clock-jump, latency |", "a/b/safety-matrix.json": `"lockproof.matrix/v1"`,
		"a/b/safety-matrix.html": `<th scope="col">clock-jump, latency</th>`,
	} {
		if text := read(t, name); !strings.Contains(text, want) {
			t.Errorf("%s: no %s", name, want)
		}
	}
	// What is known to break does not change the exit code.
	if code, stdout, _ := locksim("matrix", "--subject", "wall-clock", "--faults", "clock-jump", "--seeds", "10"); code != exitOK || !strings.Contains(stdout, "violation") {
		t.Errorf("exit code %d\n%s", code, stdout)
	}
}

func TestARedCellIsReplayedFromItsScenario(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	if code, _, stderr := locksim("matrix", "--subject", "wall-clock,natslock", "--faults", "clock-jump", "--seeds", "10", "--out", "out"); code != exitOK {
		t.Fatalf("exit code %d\n%s", code, stderr)
	}
	var m report.Matrix
	if err := json.Unmarshal([]byte(read(t, "out/safety-matrix.json")), &m); err != nil {
		t.Fatal(err)
	}
	page, document := read(t, "out/safety-matrix.html"), read(t, "out/safety-matrix.md")
	red := 0
	for _, l := range m.Locks {
		for _, p := range l.Cells[0].Properties {
			if p.Verdict != linearizability.Violation {
				continue
			}
			red++
			for _, want := range []string{p.Shrunk.File, p.Shrunk.Replay} {
				if !strings.Contains(page, want) || !strings.Contains(document, want) {
					t.Errorf("%s breaks %s; a document does not have %s", l.Name, p.Name, want)
				}
			}
			code, stdout, stderr := locksim(append(strings.Fields(p.Shrunk.Replay)[1:], "--json", "-")...)
			if code != exitViolation || !regexp.MustCompile(`"name": "`+p.Name+`",\s*"class": "[a-z]*",\s*"verdict": "violation"`).MatchString(stdout) {
				t.Errorf("%s: exit code %d, and %s is not broken\n%s%s", p.Shrunk.Replay, code, p.Name, stdout, stderr)
			}
		}
	}
	if red < 2 {
		t.Errorf("%d properties are broken", red)
	}
}

func TestWhatIsGivenTwiceStandsOnceInTheMatrix(t *testing.T) {
	t.Chdir(t.TempDir())
	code, _, stderr := locksim("matrix", "--subject", "reference,reference", "--faults", "clock,store", "--faults", "clock, store", "--seeds", "2", "--out", "out")
	if code != exitOK {
		t.Fatalf("exit code %d\n%s", code, stderr)
	}
	if text := read(t, "out/safety-matrix.md"); !strings.Contains(text, "| lock | clock, store |\n| --- | --- |\n| reference | ok") {
		t.Error(text)
	}
	if _, err := os.Stat("out/safety-matrix"); err == nil {
		t.Error("nothing was broken, and there is a folder for scenarios")
	}
}

func TestAnInterruptedMatrixLeavesTheOldOne(t *testing.T) {
	slow.Test(t)
	p := prepare(t, "matrix", "--seeds", "1000000", "--out", "old")
	old := filepath.Join(p.work, "old", "safety-matrix.md")
	if err := os.Mkdir(filepath.Dir(old), 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, old, "an older matrix")
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	created := filepath.Join(p.work, "old", "safety-matrix.json")
	for _, err := os.Stat(created); err != nil; _, err = os.Stat(created) {
		pollPause()
	}
	p.send(t, os.Interrupt)
	if code := p.code(t); code != exitUnknown || !strings.Contains(p.stderr.String(), "interrupted") {
		t.Errorf("exit code %d\n%s", code, &p.stderr)
	}
	if got := read(t, old); got != "an older matrix" {
		t.Errorf("the old matrix is now %q", got)
	}
	if _, err := os.Stat(created); err == nil {
		t.Error("an empty file was left behind")
	}
	if _, err := os.Stat(filepath.Join(p.work, "old", "safety-matrix")); err == nil {
		t.Error("an empty folder was left behind")
	}
}
