package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestReadExplained(t *testing.T) {
	path := filepath.Join(t.TempDir(), "explained.txt")
	read := func(text string) ([]*explanation, error) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return readExplained(path)
	}
	all, err := read("# a remark\n\na.go f: 1 => 0\nb.go g: [...] => true\n\tequivalent: it is always true\n\nc.go h: x => y\n\taccepted: nobody promised: ever\n")
	if err != nil || len(all) != 3 {
		t.Fatalf("%d entries, error %v", len(all), err)
	}
	if e := all[0]; e.class != equivalent || e.reason != "it is always true" || e.line != 3 || *all[1] != (explanation{"b.go g: [...] => true", e.class, e.reason, 4, 0}) {
		t.Errorf("got %+v and %+v", e, all[1])
	}
	if e := all[2]; e.class != accepted || e.reason != "nobody promised: ever" {
		t.Errorf("got %+v", e)
	}
	for text, want := range map[string]string{
		"a.go f: 1 => 0\n":                    ":1: \"a.go f: 1 => 0\" has no reason",
		"\tequivalent: alone\n":               ":1: want a pattern",
		"a.go f: 1 => 0\n\tprobably: it is\n": ":2: want a pattern",
		"a.go f: 1 => 0\n\tequivalent\n":      ":2: want a pattern",
		"a\n\tequivalent: x\n\taccepted: y\n": ":3: want a pattern",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", text, err, want)
		}
	}
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"a.go f: x => y", "a.go f: x => y", true},
		{"a.go f: x => y", "a.go f: x => yy", false},
		{"a.go [...]: x => y", "a.go T.f#2: x => y", true},
		{"a.go [...]: x => y", "a.go f: xx => y", false},
		{"a.go f: [...]*[...] => y", "a.go f: 2*3 => y", true},
		{"a.go f: [...]*[...] => y", "a.go f: 2+3 => y", false},
		{"[...]", "anything", true},
		{"aa[...]aa", "aaa", false},
	} {
		if got := matches(c.pattern, c.name); got != c.want {
			t.Errorf("%q matches %q: %v", c.pattern, c.name, got)
		}
	}
}

func reported(all []*explanation, outcomes ...*outcome) *report {
	r := &report{}
	r.add(target{name: "p", seeds: 9, oneIn: 1}, &targetResult{outcomes: outcomes, made: len(outcomes), names: []string{"a.go f: 7 => 14"}})
	r.explain(all)
	return r
}

func TestReportCountsUnexplainedSurvivors(t *testing.T) {
	r := reported([]*explanation{
		{pattern: "a.go f: 3 => 6", class: equivalent, reason: "same"},
		{pattern: "a.go f: 4 => 8", class: accepted, reason: "not promised"},
	},
		&outcome{Key: "a.go f: 1 => 0", File: "a.go", Simulator: "violation: progress", Reached: 7, Sampled: true},
		&outcome{Key: "a.go f: 2 => 4", File: "a.go", Test: "TestF", Reached: 1},
		&outcome{Key: "a.go f: 3 => 6", File: "a.go"},
		&outcome{Key: "a.go f: 4 => 8", File: "a.go", Reached: 2},
		&outcome{Key: "b.go f: 5 => 10", File: "b.go"},
		&outcome{Key: "b.go f: 6 => 12", File: "b.go", Simulator: "hang: no answer", Sampled: true},
	)
	if r.Unexplained != 1 || len(r.Stale) != 0 {
		t.Errorf("%d unexplained, stale %q", r.Unexplained, r.Stale)
	}
	if got, want := r.Targets[0].Total, (score{File: "all", Run: 6, Equivalent: 1, Reached: 3, Sampled: 2, Violated: 1, Aborted: 1, Hung: 1, Caught: 3, Accepted: 1}); got != want {
		t.Errorf("the total is %+v, want %+v", got, want)
	}
	text := r.markdown()
	for _, want := range []string{
		"| a.go | 4 | 1 | 2 (66 %) | 1 | 0 |", "| b.go | 2 | 0 | 1 (50 %) | 0 | 1 |", "1 (50 %) violated a property",
		"not promised", "[never reached]", "[reached in 2 seeds, same traces]",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not have %q:\n%s", want, text)
		}
	}
}

func TestReportFindsStaleExplanations(t *testing.T) {
	r := reported([]*explanation{
		{pattern: "a.go f: 1 => 0", class: equivalent, reason: "wrong", line: 1},
		{pattern: "a.go f: gone => 0", class: equivalent, reason: "old", line: 3},
		{pattern: "elsewhere.go f: x => y", class: equivalent, reason: "not run today", line: 5},
		{pattern: "a.go f: 7 => 14", class: equivalent, reason: "not in the sample", line: 7},
	}, &outcome{Key: "a.go f: 1 => 0", File: "a.go", Test: "TestF"})
	if len(r.Stale) != 2 || !strings.Contains(r.Stale[0], "is caught") || !strings.Contains(r.Stale[1], "no such mutant") {
		t.Errorf("stale: %q", r.Stale)
	}
	if o := r.Targets[0].Mutants[0]; o.Class != "" {
		t.Errorf("a mutant that was caught is called %s", o.Class)
	}
}

func TestCacheIsInvalidatedBySourceChanges(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x.jsonl")
	open := func(sweep, tests string) *cache {
		c, err := openCache(path, sweep, tests)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.close)
		return c
	}
	none := ""
	put := func(c *cache, key string, k cacheEntry) {
		if err := c.put(key, &k); err != nil {
			t.Fatal(err)
		}
	}
	c := open("s1", "t1")
	put(c, "m", cacheEntry{Reached: 3, Sweep: &sweepResult{Seeds: 10}})
	put(c, "m", cacheEntry{Reached: 3, Sweep: &sweepResult{Seeds: 10}, Tests: &none})
	put(c, "n", cacheEntry{Sweep: &sweepResult{Caught: "violation: progress", Seed: 4}})
	if _, err := c.out.WriteString(`{"key":"n","of_sw`); err != nil { // a truncated line
		t.Fatal(err)
	}
	r := &runner{}
	done := func(c *cache, key string) bool { return r.next(key, c.get(key)) == stepDone }
	if c := open("s1", "t1"); !done(c, "m") || !done(c, "n") || done(c, "o") {
		t.Errorf("kept: %+v, %+v, %+v", c.get("m"), c.get("n"), c.get("o"))
	}
	put(open("s1", "t1"), "o", cacheEntry{Sweep: &sweepResult{Caught: "panic"}})
	if !done(open("s1", "t1"), "o") {
		t.Error("a result written after a truncated line was lost")
	}
	if c := open("s2", "t2"); !c.survived["m"] || c.survived["n"] {
		t.Errorf("survivors were not remembered: %v", c.survived)
	}
	if k := open("s1", "t2").get("m"); k.Sweep == nil || k.Tests != nil || k.Reached != 3 {
		t.Errorf("after a change of the tests: %+v", k)
	}
	if k := open("s2", "t1").get("m"); k.Sweep != nil || k.Tests == nil {
		t.Errorf("after a change of what is swept: %+v", k)
	}
}

func TestNextStep(t *testing.T) {
	swept, sampled, unswept := &runner{p: target{seeds: 1}}, &runner{p: target{seeds: 1, sweepOneIn: 1}}, &runner{}
	by, none, nothing := "TestF", "", &sweepResult{}
	for _, c := range []struct {
		name string
		r    *runner
		k    cacheEntry
		want step
	}{
		{"at first", swept, cacheEntry{}, stepTests},
		{"a test fails", swept, cacheEntry{Tests: &by}, stepDone},
		{"no test fails", swept, cacheEntry{Tests: &none}, stepSweep},
		{"the target has no sweep", unswept, cacheEntry{Tests: &none}, stepDone},
		{"only the trace hash differs", swept, cacheEntry{Sweep: &sweepResult{Differs: true}}, stepTests},
		{"it survived", swept, cacheEntry{Sweep: nothing, Tests: &none}, stepDone},
		{"it is in the sample", sampled, cacheEntry{Tests: &by}, stepSweep},
		{"it was swept", sampled, cacheEntry{Tests: &by, Sweep: nothing}, stepDone},
	} {
		if got := c.r.next("a.go f: 1 => 0", &c.k); got != c.want {
			t.Errorf("%s: next is %q, want %q", c.name, got, c.want)
		}
	}
}

// TestGoldenTestsAreExcluded finds the golden tests by their use of datadriven, so that a new or
// renamed one does not raise the score unnoticed.
func TestGoldenTestsAreExcluded(t *testing.T) {
	testName := regexp.MustCompile(`(?m)^func (Test\w+)`)
	found := 0
	for _, p := range targets() {
		files, err := filepath.Glob(filepath.Join("..", "..", p.pkg, "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(string(text), "datadriven.RunTest") {
				continue
			}
			for _, m := range testName.FindAllSubmatch(text, -1) {
				if found++; !golden.Match(m[1]) {
					t.Errorf("%s: %s compares with a golden file, but would count as catching a mutant", file, m[1])
				}
			}
		}
	}
	if found == 0 {
		t.Error("no golden test was found")
	}
}

func TestBinariesAreCachedByFingerprint(t *testing.T) {
	path := filepath.Join(t.TempDir(), "binaries.json")
	if loadBinaries(path, "x") != nil {
		t.Error("loaded binaries that were never saved")
	}
	b := &binaries{Fingerprint: "x", Oracle: "oracle", Tests: testBinary{Pkg: "./p", Tests: []test{{Name: "TestF", Reaches: map[int]bool{3: true}}}}, Reached: map[int]int{3: 7}}
	if err := b.save(path); err != nil {
		t.Fatal(err)
	}
	if got := loadBinaries(path, "x"); got == nil || got.Reached[3] != 7 || !got.Tests.Tests[0].Reaches[3] {
		t.Errorf("got %+v", got)
	}
	if loadBinaries(path, "y") != nil {
		t.Error("loaded binaries with another fingerprint")
	}
}

func TestFailureNamesFirstTest(t *testing.T) {
	for out, want := range map[string]string{
		"=== RUN TestA\n    --- FAIL: TestA/b (0.00s)\n--- FAIL: TestA (0.01s)\nFAIL": "TestA/b",
		"panic: test timed out after 1m0s\nrunning tests:\n":                          "hang",
		"\npanic: nil map\n\ngoroutine 1":                                             "panic: nil map",
		"":                                                                            "no output",
	} {
		if got := failure(out); got != want {
			t.Errorf("%q: %q, want %q", out, got, want)
		}
	}
}

func TestReportKeepsOtherTargets(t *testing.T) {
	dir := t.TempDir()
	all := targetNames()
	for _, run := range []struct {
		commit string
		parts  []string
	}{{"old", all}, {"new", all[1:2]}} {
		r := &report{Commit: run.commit}
		for _, name := range run.parts {
			r.add(target{name: name}, &targetResult{})
		}
		if err := r.write(dir); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(filepath.Join(dir, resultFile))
	if err != nil {
		t.Fatal(err)
	}
	var got report
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	for i, p := range got.Targets {
		want := "old"
		if i == 1 {
			want = "new"
		}
		if p.Name != all[i] || p.Commit != want {
			t.Errorf("target %d is %s of commit %s, want %s of %s", i, p.Name, p.Commit, all[i], want)
		}
	}
}

// TestPatternsMatchTests fails when a renamed test no longer matches the pattern that excludes it.
func TestPatternsMatchTests(t *testing.T) {
	testName := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)`)
	var all []string
	for _, p := range targets() {
		files, _ := filepath.Glob(filepath.Join("..", "..", p.pkg, "*_test.go")) // the pattern is valid
		var names []string
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range testName.FindAllSubmatch(text, -1) {
				names = append(names, string(m[1]))
			}
		}
		if p.skip != nil {
			wantEachMatched(t, p.skip, names)
		}
		all = append(all, names...)
	}
	wantEachMatched(t, golden, all)
}

// wantEachMatched requires every alternative of a flat alternation to match one of names.
func wantEachMatched(t *testing.T, re *regexp.Regexp, names []string) {
	t.Helper()
	for word := range strings.SplitSeq(strings.Trim(re.String(), "^()$"), "|") {
		if !slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, word) }) {
			t.Errorf("no test name contains %q", word)
		}
	}
}
