package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

func TestHunt(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	code, stdout, stderr := locksim("hunt", "--subject", "natslock", "--budget", "2s", "--out", "a/b")
	if code != exitOK || stderr != "" || !strings.Contains(stdout, "search-strategies.md") {
		t.Fatalf("exit code %d\n%s%s", code, stdout, stderr)
	}
	cell := ` [\d,]+ runs?, \S+s \|`
	row := regexp.MustCompile(`(?m)^\| natslock \| the next holder wrote over .*? \|` + cell + cell + cell + `$`)
	if text := read(t, "a/b/search-strategies.md"); !row.MatchString(text) || strings.Count(text, "| natslock |") != 4 {
		t.Errorf("%s", text)
	}
}

func TestAHuntSaysWhatItDidNotFind(t *testing.T) {
	t.Chdir(t.TempDir())
	code, stdout, stderr := locksim("hunt", "--subject", "no-drift-margin", "--budget", "1ms")
	if code != exitOK || !regexp.MustCompile(`pct +not in [\d,]+ run`).MatchString(stdout) {
		t.Errorf("exit code %d\n%s%s", code, stdout, stderr)
	}
	if text := read(t, "results/search-strategies.md"); !regexp.MustCompile(`\| not in [\d,]+ runs \|\n$`).MatchString(text) {
		t.Errorf("%s", text)
	}
}

func TestAHuntThatCannotRunWritesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "file", "")
	for args, want := range map[string]string{
		"--budget 0s":         "--budget is 0s and must be more than 0 and at most 1h",
		"--budget 2h":         "--budget is 2h0m0s and must be",
		"--subject nothing":   `no known mistake of a lock "nothing"; there are those of extra-permit,`,
		"--subject reference": `no known mistake of a lock "reference"`,
		"--out file/results":  "--out: file/results cannot be a folder",
	} {
		code, _, stderr := locksim(append([]string{"hunt"}, strings.Fields(args)...)...)
		if code != exitCannotRun || !strings.Contains(stderr, want) {
			t.Errorf("hunt %s: exit code %d\n%s", args, code, stderr)
		}
	}
	if _, err := os.Stat("results"); err == nil {
		t.Error("there is a folder for the results")
	}
}
