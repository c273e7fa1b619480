package verdicts_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite advice.txt")

// The file advice.txt has the advice on each recorded finding of a probe. Before you accept a change
// with -update, compare it with the bug's true cause; see README.md.
func TestAdvice(t *testing.T) {
	const file = "advice.txt"
	var got []string
	for _, e := range readEntries(t) {
		if e.grade == "ok" || e.grade == "unknown" || !slices.Contains(knownCauses, strings.Split(e.file, "/")[1]) {
			continue
		}
		r := checkedRun(t, e.file)
		if !r.Params.Kind.IsProbe() {
			continue
		}
		name := strings.TrimSuffix(strings.TrimPrefix(e.file, "testdata/"), ".jsonl.gz")
		for _, f := range findingsOf(t, r) {
			if f.Advice != "" {
				first, _, _ := strings.Cut(f.Advice, ". ") // it tells the pieces apart
				got = append(got, fmt.Sprintf("%s %s: %s [%s]", name, f.Symptom.Kind, strings.TrimSuffix(first, "."), f.Title))
			}
		}
	}
	if *update {
		if err := os.WriteFile(file, []byte(strings.Join(got, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(strings.TrimSpace(string(text)), "\n")
	for _, line := range slices.Concat(got, want) {
		if isNew, isGone := !slices.Contains(want, line), !slices.Contains(got, line); isNew || isGone {
			t.Errorf("new %t, gone %t: %s", isNew, isGone, line)
		}
	}
}

// knownCauses are the tables of the histories whose bugs have been traced to a line of their source.
var knownCauses = []string{"planted", "programs", "reported", "scorecard", "tasks-and-files"}
