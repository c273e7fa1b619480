package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func runWith(ids ...string) *probeResult {
	p := &probeResult{Seconds: 12}
	for _, id := range ids {
		p.Findings = append(p.Findings, finding{ID: id, Title: "title of " + id, Probe: "probe-of-" + id})
	}
	return p
}

func TestCaseCheck(t *testing.T) {
	for want, runs := range map[string][2]*probeResult{
		"":                               {runWith("a", "b"), runWith("c")},
		"b is not in the broken version": {runWith("a"), runWith("c")},
		"a is not in the broken version": {runWith("c"), runWith("c")},
		"a is in the fixed version":      {runWith("a", "b"), runWith("a")},
	} {
		err := caseResult{Want: []string{"a", "b"}, inBroken: runs[0], inFixed: runs[1]}.check()
		if errors.Is(err, errUnexpected) != (want != "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestCaseNeedsPatternAndGrade(t *testing.T) {
	const id = "A.acquire+A.downgrade/no-fault/stuck"
	for _, c := range []struct {
		f           finding
		warning, ok bool
	}{
		{finding{ID: id}, false, true},
		{finding{ID: "a", Also: []string{id + ":probe"}}, false, true},
		{finding{ID: id + "-not"}, false, false},
		{finding{ID: id, Warning: true}, false, false},
		{finding{ID: id, Warning: true}, true, true},
		{finding{ID: id, Limitation: true}, true, false},
	} {
		b := realBug{Want: []string{".*downgrade/no-fault/stuck"}, Warning: c.warning}
		err := caseResult{realBug: b, inBroken: &probeResult{Findings: []finding{c.f}}, inFixed: runWith()}.check()
		if (err == nil) != c.ok {
			t.Errorf("%+v: got error %v", c, err)
		}
	}
}

func TestCasesPageShowsMissesAndOtherFindings(t *testing.T) {
	found := caseResult{realBug: allCases()[0], inBroken: runWith("a", "b"), inFixed: runWith("b", "c")}
	found.Want, found.Others = []string{"a"}, map[string]string{"b": "it is real"}
	missed := caseResult{realBug: allCases()[1], inBroken: runWith(), inFixed: runWith()}
	missed.Want = nil
	notRun := caseResult{realBug: allCases()[2], err: errors.New("no Java")}
	lost := caseResult{realBug: allCases()[4], inBroken: runWith(), inFixed: runWith()}
	page := casesPage([]caseResult{found, missed, notRun, lost}, stamp{}, false)
	for _, want := range []string{
		"| R1 | redis-py | 2.10.6 | 3.0.1 | 12 | found in the broken version alone |",
		"| `a`: title of a | `probe-of-a` | not found | **the bug of this case** |",
		"| `b`: title of b | `probe-of-b` | `probe-of-b` | it is real |",
		"| `c`: title of c | not found | `probe-of-c` | not examined |",
		"| 6.1.3 | 12 | **missed** |", "| 6.7.0 safeUpdate | | **not run** |", "| 5.3.1 | 12 | **not as expected** |",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in:\n%s", want, page)
		}
	}
}

func TestCaseWithoutFix(t *testing.T) {
	r := caseResult{ID: "R0", Library: allCases()[0].Library, Broken: version{Number: "1"}, Want: []string{"a"}, inBroken: runWith("a"), inFixed: runWith()}
	page := casesPage([]caseResult{r}, stamp{}, false)
	if len(r.locks()) != 1 || !strings.Contains(page, "| 1 | none | 12 | found |") || !strings.Contains(page, "| `probe-of-a` | - |") || strings.Contains(page, "Reported in") {
		t.Errorf("%d versions are probed for:\n%s", len(r.locks()), page)
	}
}

func TestCaseNeedsVerdict(t *testing.T) {
	for verdict, ok := range map[string]bool{"ok": true, "violation": true, "unknown": false, "": false} {
		if err := (&probeResult{Verdict: verdict}).undecided(); (err == nil) != ok {
			t.Errorf("%q: got error %v", verdict, err)
		}
	}
}

func TestCasesAreComplete(t *testing.T) {
	for i, b := range allCases() {
		if b.ID != fmt.Sprint("R", i+1) || len(b.Only) == 0 || len(b.Reports) == 0 && b.Fixed.Number != "" || b.Broken.String() == b.Fixed.String() {
			t.Errorf("case %d is out of order, or lacks its probes, a report or a fixed version: %+v", i+1, b)
		}
		for _, pattern := range b.Want {
			if matches(pattern, "") {
				t.Errorf("%s: %q matches nothing in particular", b.ID, pattern)
			}
		}
		if _, err := os.Stat(filepath.Join(root, b.Library.adapterFile())); err != nil {
			t.Errorf("%s: %v", b.ID, err)
		}
	}
}
