//go:build linux

package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestEveryVariantHasACase(t *testing.T) {
	cases, err := selectCases(nil)
	if err != nil {
		t.Fatal(err)
	}
	variant := regexp.MustCompile(`(?m)^    "([\w-]+)": "`)
	for _, program := range []string{lockProgram, leaderProgram, "jobs.py"} {
		source, err := programs.ReadFile("programs/" + program)
		if err != nil {
			t.Fatal(err)
		}
		var want, got []string
		for _, m := range variant.FindAllStringSubmatch(string(source), -1) {
			want = append(want, m[1])
		}
		for _, c := range cases {
			if c.Program == program && c.Mode != "" {
				got = append(got, c.Mode)
			}
		}
		slices.Sort(want)
		slices.Sort(got)
		if diff := cmp.Diff(want, slices.Compact(got)); diff != "" {
			t.Errorf("%s (-variants +cases):\n%s", program, diff)
		}
	}
}

func TestSelectCases(t *testing.T) {
	cases, err := selectCases([]string{"correct/lock", "jobs/"})
	if err != nil || len(cases) != 12 {
		t.Errorf("got %d cases and %v, want the 11 bugs of the queue and one more case", len(cases), err)
	}
	if _, err := selectCases([]string{"jobs/ack"}); err == nil {
		t.Error("the beginning of a name was accepted")
	}
}

func TestFirstStory(t *testing.T) {
	// The golden file of the report keeps this test true to what locksim prints.
	summary, err := os.ReadFile("../../internal/report/testdata/probes.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, lesser, found := strings.Cut(string(summary), "\n4. ")
	if !found {
		t.Fatal("the summary has no fourth finding")
	}
	const story = "\n    0.001s  c0  SETNX lock c0#1 -> 1\n"
	for text, want := range map[string]bool{
		string(summary):                                    true,
		"4. " + lesser:                                     false,
		"probing: 3 of 97, 1 violation\n":                  false,
		"Found: Two holders (unconfirmed)" + story:         true,
		"Found: A long title\n       (limitation)" + story: false,
		"Found: A lost lease (warning)" + story + "\nFound: Two holders" + story: true,
	} {
		output := &transcript{started: time.Now().Add(-time.Second), log: io.Discard}
		w := output.stream()
		for piece := range slices.Chunk([]byte(text), 7) {
			if _, err := w.Write(piece); err != nil {
				t.Fatal(err)
			}
		}
		if got := output.firstStory > 0; got != want {
			t.Errorf("a story was seen: %t, want %t, in\n%s", got, want, text)
		}
	}
}

func TestObserveCountsKilledOrphans(t *testing.T) {
	// The grandchild works, notes its own CPU time in ticks of 10 ms, and is killed. Nobody in the script waits for it.
	const script = `(sh -c '
		while read -r _ _ _ _ _ _ _ _ _ _ _ _ _ ticks _ </proc/$$/stat && [ "$ticks" -lt 10 ]; do :; done
		echo "$ticks"
		kill -KILL $$' >ticks &); exit 1`
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = t.TempDir()
	m, err := observe(t.Context(), cmd, 1, ending{limit: time.Hour}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(cmd.Dir, "ticks"))
	if err != nil {
		t.Fatal(err)
	}
	ticks, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	if used := time.Duration(ticks) * 10 * time.Millisecond; m.Status != 1 || m.CPU < used {
		t.Errorf("got status %d and %v of CPU time, want 1 and at least %v", m.Status, m.CPU, used)
	}
}

func TestObserveInterruptsAtTheLimit(t *testing.T) {
	m, err := observe(t.Context(), exec.Command("sleep", "600"), 0, ending{limit: time.Millisecond}, io.Discard)
	if r := (result{measurement: m}); err != nil || !r.reachedLimit() || m.Status != 130 {
		t.Errorf("got %+v and %v, want a run that SIGINT ended at its limit", m, err)
	}
}

func TestObserveInterruptsAtTheStory(t *testing.T) {
	cmd := exec.Command("sh", "-c", `printf 'Found: Two holders\n    0.001s  c0  GET\n'; exec sleep 600`)
	m, err := observe(t.Context(), cmd, 0, ending{limit: time.Hour, atStory: true}, io.Discard)
	if r := (result{measurement: m}); err != nil || !r.endedAtStory() || m.Status != 130 || r.exitCell() != "" {
		t.Errorf("got %+v and %v, want a run that SIGINT ended at its story", m, err)
	}
}

func TestTables(t *testing.T) {
	const s = time.Second
	file := filepath.Join(t.TempDir(), "results.jsonl")
	for _, r := range []result{
		{key{"old", 0, "lock/renew_dead"}, measurement{9 * s, 9 * s, 1, 9 * s, 60 * s, 9, false}}, // replaced by the next
		{key{"old", 0, "lock/renew_dead"}, measurement{2 * s, 3 * s, 1, 4 * s, 60 * s, 1, false}},
		{key{"old", 0, "lock/loss_late"}, measurement{0, 1 * s, 0, 1 * s, 60 * s, 2, false}},
		{key{"old", 0, "jobs/peek"}, measurement{61 * s, 61 * s, 1, 2 * s, 60 * s, 3, false}},
		{key{"new", 0, "lock/renew_dead"}, measurement{1 * s, 61 * s, 2, 2 * s, 60 * s, 1, false}},
		{key{"new", 6, "correct/lock"}, measurement{0, 30 * s, 0, 8 * s, 60 * s, 7, false}},
	} {
		if err := appendResult(file, r); err != nil {
			t.Fatal(err)
		}
	}
	results, err := readResults(file)
	if err != nil {
		t.Fatal(err)
	}
	cases, err := selectCases(nil)
	if err != nil {
		t.Fatal(err)
	}
	const want = `## Idle

| case | old: story | exit | CPU | load | new: story | exit | CPU | load |
| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |
| lock/renew_dead | 2.0 | 3.0 | 4.0 | 1.0 | 1.0 | none in 60 | 2.0 | 1.0 |
| lock/loss_late | none | 1.0, status 0 | 1.0 | 2.0 |  |  |  |  |
| jobs/peek | none | none in 60 | 2.0 | 3.0 |  |  |  |  |
| **median of lock/** | none | none | none | 2.0 | 1.0 | none | none | 1.0 |
| **median of jobs/** | none | none | none | 3.0 |  |  |  |  |
| **median of all bugs** | none | none | none | 2.0 | 1.0 | none | none | 1.0 |
| **bugs found** | 1 of 3 | 1 of 3 |  |  | 1 of 1 | 0 of 1 |  |  |

## Beside 6 busy loops

| case | new: story | exit | CPU | load |
| --- | ---: | ---: | ---: | ---: |
| correct/lock | none | 30.0 | 8.0 | 7.0 |

`
	if diff := cmp.Diff(want, tables(cases, results)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
