package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const root = "../.."

func TestPagesMatchResults(t *testing.T) {
	c, err := load(root, allLocks())
	if err != nil {
		t.Fatal(err)
	}
	files, err := c.files()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		got, err := os.ReadFile(filepath.Join(root, name))
		if diff := cmp.Diff(string(got), string(want)); err != nil || diff != "" {
			t.Errorf("%s is stale; run go run ./tools/scorecard -steps '' (%v):\n%s", name, err, diff)
		}
	}
	entries, err := os.ReadDir(filepath.Join(root, rowsDir))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if files[rowsDir+"/"+e.Name()] == nil {
			t.Errorf("%s/%s is left from an earlier result", rowsDir, e.Name())
		}
	}
	for _, r := range c.Rows {
		if r.Probe == nil || len(r.Shown()) < len(r.Bugs) {
			t.Errorf("%s: violations: %s", r.ID, r.Verdict())
		}
		for _, u := range r.WithoutScript() {
			if !strings.Contains(string(files["results/scorecard.md"]), "**No script:** "+u.Title) {
				t.Errorf("%s: the page does not show that %s has no script", r.ID, u.ID)
			}
		}
	}
}

func TestBugsHaveEvidence(t *testing.T) {
	for _, l := range allLocks() {
		for _, b := range l.Bugs {
			script, err := os.ReadFile(filepath.Join(root, scriptPath(l.ID, b)))
			if err != nil || strings.Contains(strings.ToLower(string(script)), "lockproof") {
				t.Errorf("%s: %s must exist, and use the library alone (%v)", l.ID, b.Script, err)
			}
			for _, kind := range b.Findings {
				if strings.Count(kind, "/") != 2 || strings.ContainsAny(kind, `*|(\:`) {
					t.Errorf("%s: %q is not the exact kind of a finding", l.ID, kind)
				}
			}
			if (b.Status == reported || b.Status == documented) && b.Source == "" {
				t.Errorf("%s: %q is %s, but has no source", l.ID, b.Title, b.Status)
			}
			if b.Status == fixed && b.Report == "" {
				continue
			}
			if _, err := os.ReadFile(filepath.Join(root, "results", "bug-reports", b.Report)); err != nil {
				t.Errorf("%s: %q has no report: %v", l.ID, b.Title, err)
			}
		}
	}
}

func TestQueuesHaveTheVersionsOfTheirExamples(t *testing.T) {
	for _, l := range mustRead[lock]("rows/queues") {
		example, err := appendFiles(nil, filepath.Join(root, filepath.Dir(queueScript), l.Application))
		if err != nil || !strings.Contains(string(example), l.Version.Number) {
			t.Errorf("%s: the example does not pin version %s (%v)", l.ID, l.Version.Number, err)
		}
	}
}

func TestDefinitionsAreDecodedStrictly(t *testing.T) {
	for text, ok := range map[string]bool{
		"- library: {registry: npm}":  true,
		"- library: {registry: cpan}": false,
		"- bugs: [{finding: [a]}]":    false,
	} {
		if _, err := decodeList[lock]([]byte(text)); (err == nil) != ok {
			t.Errorf("%s: got error %v", text, err)
		}
	}
}

func TestVerdict(t *testing.T) {
	violation := &probeResult{Verdict: "violation", Findings: []finding{
		{ID: "a", Title: "A"}, {ID: "b", Title: "B"}, {ID: "c", Limitation: true}, {ID: "d", Warning: true},
	}}
	ok := &probeResult{Verdict: "ok", Findings: violation.Findings[2:]}
	bugOf := func(s status, kinds ...string) []bug {
		return []bug{{Title: "X", Findings: kinds, Script: "s", Status: s}}
	}
	both := bugOf(reported, "a", "b")
	seen := map[string]string{"s": "two holders"}
	undecided := &probeResult{Verdict: "unknown", Planned: 9, Statuses: map[string]int{"ok": 6, "unknown": 2, "violation": 1}}
	for want, r := range map[string]row{
		"Not run: the probes have no result":           {},
		"no violation":                                 {Probe: ok},
		"Not reproduced: X":                            {Probe: ok, Bugs: both},
		"Missed by the probes: X":                      {Probe: ok, Bugs: both, Reproduced: seen},
		"Unknown: stalls":                              {Probe: &probeResult{Verdict: "unknown", Message: "stalls"}},
		"In a benchmark: two holders":                  {Probe: ok, Failover: &timing{Overlaps: 1}},
		"In the model: A (and 1 more)":                 {Probe: violation, Backend: simulator},
		"Not reproduced: X; No script: A (and 1 more)": {Probe: violation, Bugs: both},
		"Bug: X":               {Probe: violation, Bugs: both, Reproduced: seen},
		"Bug: X; No script: B": {Probe: violation, Bugs: bugOf(reported, "a"), Reproduced: seen},
		"Documented: X":        {Probe: violation, Bugs: bugOf(documented, "a", "b"), Reproduced: seen},
		"Missed by the probes: X; Unknown: stalls":                           {Probe: &probeResult{Verdict: "unknown", Message: "stalls"}, Bugs: both, Reproduced: seen},
		"Unknown: 3 of 9 probes did not pass, but no violation is confirmed": {Probe: undecided},
	} {
		if got := r.Verdict(); got != want || r.Passed() != (want == "no violation") {
			t.Errorf("got %q, passed %v; want %q", got, r.Passed(), want)
		}
	}
}

// A finding belongs to a bug that lists its exact kind, or that of a failure which was folded into it.
func TestWhichFindingsAreConfirmed(t *testing.T) {
	for _, c := range []struct {
		listed string
		found  finding
		want   bool
	}{
		{"A.try+pass/no-fault/stuck", finding{ID: "A.try+pass/no-fault/stuck:1"}, true},
		{".*/stuck", finding{ID: "acquire/late/stuck"}, false},
		{"a", finding{ID: "a:1", Also: []string{"b:2", "b:3"}}, true},
		{"b", finding{ID: "a:1", Also: []string{"b:2"}}, true},
		{"c", finding{ID: "a:1", Also: []string{"b:2"}}, false},
	} {
		r := row{
			Probe: &probeResult{Findings: []finding{c.found}},
			Bugs:  []bug{{Findings: []string{c.listed}, Script: "s", Status: reported}}, Reproduced: map[string]string{"s": "stuck"},
		}
		if (len(r.Confirmed()) == 1) != c.want || (len(r.WithoutScript()) == 0) != c.want {
			t.Errorf("%s and %v: got %q", c.listed, c.found.kinds(), r.Verdict())
		}
	}
}

func TestBugIsShownByItsOwnProbe(t *testing.T) {
	r := row{Probe: &probeResult{Findings: []finding{
		{ID: "a:leader/0/partition", Probe: "leader/0/partition", Also: []string{"b:leader/0/kill-main", "c", "d"}},
		{ID: "d", Probe: "leader/0/pause"},
	}}}
	for kind, want := range map[string]string{
		"a": "the probe `leader/0/partition`",
		"b": "the probe `leader/0/kill-main`, which was grouped with `leader/0/partition`",
		"c": "a probe that was grouped with `leader/0/partition`",
		"d": "the probe `leader/0/pause`",
		"e": "",
	} {
		if got := r.ShownBy(bug{Findings: []string{kind}}); got != want {
			t.Errorf("%s: got %q, want %q", kind, got, want)
		}
	}
}

func TestRecheckNeedsEachBugAsViolation(t *testing.T) {
	saved := row{
		Probe: &probeResult{Findings: []finding{
			{ID: "a:1", Probe: "hold/0/pause"},
			{ID: "d:1", Probe: "burst", Also: []string{"b:try/4/pause", "e:try/5/pause"}},
			{ID: "c", Probe: "threads", Warning: true},
		}},
		Bugs: []bug{
			{Findings: []string{"a"}, Script: "s", Report: "a.md"},
			{Findings: []string{"b"}, Script: "s", Report: "b.md"},
			{Findings: []string{"c"}, Script: "s", Report: "missed.md"},
		},
		Reproduced: map[string]string{"s": "stuck"},
	}
	if diff := cmp.Diff([]string{"burst", "hold/0/pause", "try/4/pause"}, saved.probesOfBugs()); diff != "" {
		t.Errorf("probes (-want +got):\n%s", diff)
	}
	for _, c := range []struct {
		now  []finding
		want []string
	}{
		{[]finding{{ID: "a:2"}, {ID: "b:2"}}, nil},
		{[]finding{{ID: "a:2", Also: []string{"b:2"}}}, nil},
		{[]finding{{ID: "a:2"}, {ID: "b:2", Limitation: true}}, []string{"b.md"}},
		{[]finding{{ID: "a:2", Unconfirmed: true}}, []string{"a.md", "b.md"}},
	} {
		got := regexp.MustCompile(`\w+\.md`).FindAllString(fmt.Sprint(saved.stillShows(&probeResult{Findings: c.now})), -1)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%v: reports no longer shown (-want +got):\n%s", c.now, diff)
		}
	}
}

func TestOutdatedRunShowsOnlyConfirmedBugs(t *testing.T) {
	for _, outdated := range []bool{false, true} {
		c := card{Rows: []*row{
			{
				ID: "broken", Bugs: []bug{{Title: "confirmed bug", Findings: []string{"a"}, Script: "s", Status: reported}},
				Reproduced: map[string]string{"s": "two holders"},
				Probe: &probeResult{Outdated: outdated, Verdict: "violation", Planned: 77, Findings: []finding{
					{ID: "a", Title: "confirmed story"}, {ID: "b", Title: "doubtful story"}, {ID: "c", Title: "some warning", Warning: true},
				}},
			},
			{ID: "passing", Probe: &probeResult{Outdated: outdated, Verdict: "ok"}},
		}}
		files, err := c.files()
		if err != nil {
			t.Fatal(err)
		}
		shown := string(files["results/scorecard.md"]) + string(files[rowsDir+"/broken.txt"])
		for text, want := range map[string]bool{
			"confirmed bug": true, "confirmed story": true,
			"doubtful story": !outdated, "some warning": !outdated, "77 probes": !outdated, "## passing": !outdated,
		} {
			if strings.Contains(shown, text) != want {
				t.Errorf("outdated %t: shows %q: %t", outdated, text, !want)
			}
		}
		if c.Rows[1].has("probe") == outdated {
			t.Errorf("outdated %t: the next run probes the row again: %t", outdated, !outdated)
		}
	}
}

func TestLoadDropsResultsOfAnotherVersion(t *testing.T) {
	newer := allLocks()[0]
	newer.Version.Number += ".1"
	c, err := load(root, []lock{newer, allLocks()[1]})
	if err != nil || c.Rows[0].Probe != nil || c.Rows[0].Reproduced != nil || c.Rows[1].Probe == nil {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestChangedAdapterIsMeasuredAgain(t *testing.T) {
	changed := allLocks()[0]
	changed.Version.Option = "changed"
	c, err := load(root, []lock{changed})
	if err != nil {
		t.Fatal(err)
	}
	r := c.Rows[0]
	if r.Probe == nil {
		t.Error("writing the page drops the result")
	}
	r.Acquire, r.Failover = &timing{}, &timing{}
	r.begin()
	if r.Probe != nil || r.has("bench") {
		t.Errorf("the next run keeps %+v", r)
	}
	r.Probe = &probeResult{}
	r.begin()
	if !r.has("probe") || r.has("bench") {
		t.Errorf("the run after that would not resume at the benchmarks: %+v", r)
	}
}

func TestParseProbeNeedsCompleteRun(t *testing.T) {
	const one = `{"probes": [{"status": "ok"}], `
	for text, ok := range map[string]bool{
		one + `"exit_code": 1, "planned": 1}`: true, one + `"exit_code": 2, "planned": 1}`: true,
		one + `"exit_code": 3, "planned": 1}`: false, one + `"exit_code": 1, "planned": 2}`: false,
		one + `"exit_code": 2, "planned": 1, "interrupted": true}`: false, `{}`: false, `panic`: false,
	} {
		if _, err := parseProbe([]byte(text)); (err == nil) != ok {
			t.Errorf("%s: got error %v", text, err)
		}
	}
}

// What locksim itself could not confirm is neither held against a lock, nor counted as a bug that was found.
func TestUnconfirmedFindingIsNoViolation(t *testing.T) {
	p, err := parseProbe([]byte(`{"verdict": "unknown", "message": "a finding did not recur", "exit_code": 2, "planned": 1,
		"probes": [{"status": "violation"}], "findings": [{"id": "a", "title": "A", "grade": "violation", "unconfirmed": true}]}`))
	if err != nil {
		t.Fatal(err)
	}
	r := row{Probe: p}
	if got, want := r.Verdict(), "Unknown: 1 of 1 probe did not pass, but no violation is confirmed"; got != want || len(r.Unconfirmed()) != 1 {
		t.Errorf("got %q and %d unconfirmed findings, want %q and 1", got, len(r.Unconfirmed()), want)
	}
	r.Bugs, r.Reproduced = []bug{{Findings: []string{"a"}, Script: "s", Status: reported}}, map[string]string{"s": "stuck"}
	if len(r.Confirmed()) > 0 {
		t.Errorf("the row counts it as found: %s", r.Verdict())
	}
	if (caseResult{Want: []string{"a"}, inBroken: p, inFixed: runWith()}).check() == nil {
		t.Error("the corpus counts it as found")
	}
}

func TestReproduced(t *testing.T) {
	for output, want := range map[string]bool{
		"log\ncontrol: one holder\nreproduced: two holders\n": true, "control: x\nreproduced: x": true, "log\nreproduced: x": false,
		"control: x\nnot reproduced: one holder": false, "control: x\nreproduced: x\npanic": false, "control: x\nreproduced:": false, "": false,
	} {
		if _, ok := reproduced(output); ok != want {
			t.Errorf("%q: got %v", output, ok)
		}
	}
}

// A computed deadline hides what a library does after its lease; see adapters/libraries/README.md.
func TestAdaptersAddNoDeadline(t *testing.T) {
	deadline := regexp.MustCompile(`(?i)valid_?(for|since)\(`)
	for _, pattern := range []string{"adapters/libraries/*/*", "internal/servers/libraries/adapter/*.go"} {
		files, _ := filepath.Glob(filepath.Join(root, pattern))
		if len(files) == 0 {
			t.Errorf("no file matches %s", pattern)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err == nil && deadline.Match(text) {
				t.Errorf("%s computes a deadline", file)
			}
		}
	}
}

func TestPageMarksTimeOfOverloadedHost(t *testing.T) {
	for _, overloaded := range []bool{false, true} {
		if got := (&timing{Median: 1e9, Overloaded: overloaded}).Details(); strings.Contains(got, "overloaded") != overloaded {
			t.Errorf("overloaded %t: got %q", overloaded, got)
		}
	}
}
