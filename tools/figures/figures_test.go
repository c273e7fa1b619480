package figures_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../.."

var update = flag.Bool("update", false, "copy the results into the README and results/benchmarks.md")

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// words returns text with one space between its words.
func words(text string) string { return strings.Join(strings.Fields(text), " ") }

// headlineRow matches a row of the table of locksim run with several backends, and readmeRows the rows of the README's copy.
var (
	headlineRow = regexp.MustCompile(`(?m)^(\w+) +(clock skew|partitions|latency) +(.*)$`)
	readmeRows  = regexp.MustCompile(`(?m)(?:^\|.*results/headline\.md#.*\n)+`)
)

func TestREADMEHasTheHeadlineTable(t *testing.T) {
	readme := read(t, "README.md")
	got, want := readmeRows.FindString(readme), ""
	for _, m := range headlineRow.FindAllStringSubmatch(read(t, "results/headline.md"), -1) {
		anchor := strings.ReplaceAll(m[1]+" "+m[2], " ", "-")
		want += fmt.Sprintf("|%s|[%s](results/headline.md#%s)|%s|\n", m[1], m[2], anchor, strings.Join(strings.Fields(m[3]), "|"))
	}
	switch {
	case got == "" || want == "":
		t.Fatal("the README or results/headline.md has no table")
	case *update:
		if err := os.WriteFile(filepath.Join(root, "README.md"), []byte(strings.Replace(readme, got, want, 1)), 0o644); err != nil {
			t.Fatal(err)
		}
	case got != want:
		t.Errorf("the README has\n%s\nbut the result is\n%s\ngo test ./tools/figures -update copies it", got, want)
	}
}

func TestHeadlineFollowsFromItsSamples(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("there is no python3")
	}
	recompute := func(text string) ([]byte, error) {
		page := filepath.Join(t.TempDir(), "page")
		if err := os.WriteFile(page, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return exec.CommandContext(t.Context(), "python3", root+"/results/recompute.py", page, root+"/results/headline").CombinedOutput()
	}
	page := read(t, "results/headline.md")
	if out, err := recompute(page); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	// The script must notice a change in any one figure.
	row := headlineRow.FindString(page)
	for _, at := range regexp.MustCompile(` \d`).FindAllStringIndex(row, -1) {
		changed := row[:at[0]] + " 1" + row[at[0]+1:]
		if out, err := recompute(strings.Replace(page, row, changed, 1)); err == nil || !strings.Contains(string(out), "is printed as") {
			t.Errorf("%q: %v\n%s", changed, err, out)
		}
	}
}

// benchmark matches an item of results/benchmarks.md: its link, the file that it names, and the quotation.
var benchmark = regexp.MustCompile(`(?m)^(- \[.+\]\((lockbench/.+/result\.txt)\): ).*$`)

func TestBenchmarksPageQuotesEveryResult(t *testing.T) {
	const page = "results/benchmarks.md"
	got := read(t, page)
	want := benchmark.ReplaceAllStringFunc(got, func(item string) string {
		m := benchmark.FindStringSubmatch(item)
		answer, _, _ := strings.Cut(read(t, "results/"+m[2]), "\n\n")
		return m[1] + words(answer)
	})
	if *update {
		if err := os.WriteFile(filepath.Join(root, page), []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got != want {
		t.Errorf("%s does not quote the present results; go test ./tools/figures -update copies them", page)
	}
	runs, err := os.ReadDir(filepath.Join(root, "results", "lockbench"))
	if err != nil {
		t.Fatal(err)
	}
	for _, run := range runs {
		if !strings.Contains(got, "(lockbench/"+run.Name()+"/") {
			t.Errorf("%s has no link to %s", page, run.Name())
		}
	}
}

func TestGuideQuotesTheExample(t *testing.T) {
	example := words(read(t, "examples/sqlstore/store.go") + read(t, "examples/sqlstore/store_test.go"))
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(read(t, "docs/guides/write-a-backend.md"), -1)
	if len(blocks) == 0 {
		t.Error("the guide has no code")
	}
	for _, block := range blocks {
		if !strings.Contains(example, words(block[1])) {
			t.Errorf("examples/sqlstore does not have this code of the guide:\n%s", block[1])
		}
	}
}
