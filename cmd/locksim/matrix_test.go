package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
)

func TestMatrixScenariosReplay(t *testing.T) {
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
