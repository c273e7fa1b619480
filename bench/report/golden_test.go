package report

import (
	"bytes"
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/bench/result"
)

var update = flag.Bool("update", false, "update the golden files")

// examples returns the names of the made-up results in testdata.
func examples() []string { return []string{"acquire", "failover", "tune", "peers"} }

func example(t testing.TB, name string) *result.Result {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name+".json"))
	if err != nil {
		t.Fatal(err)
	}
	r, err := result.Read(text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return r
}

func render(t testing.TB, write func(io.Writer) error) string {
	t.Helper()
	var b bytes.Buffer
	if err := write(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v; go test ./bench/report -update writes it", err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s differs (-want +got); go test ./bench/report -update updates it:\n%s", path, diff)
	}
}

// The CSS is the same on every page, and charts have their own golden files.
var styleAndSVG = regexp.MustCompile(`(?s)<style>.*</style>|<svg.*?</svg>`)

func TestGolden(t *testing.T) {
	for _, name := range examples() {
		t.Run(name, func(t *testing.T) {
			r := example(t, name)
			golden(t, name+".txt", render(t, func(w io.Writer) error { return Terminal(w, r, 100) }))
			golden(t, name+".csv", render(t, func(w io.Writer) error { return writeCSV(w, r) }))
			golden(t, name+".bench", render(t, func(w io.Writer) error { return writeBenchfmt(w, r) }))
			page := render(t, func(w io.Writer) error { return writeHTML(w, r) })
			golden(t, name+".html", styleAndSVG.ReplaceAllString(page, ""))
			for _, p := range svgChartsOf(r) {
				golden(t, name+"-"+p.file(), render(t, func(w io.Writer) error { return writeSVG(w, r, p) }))
			}
		})
	}
}

func TestExamplesAreMarkedMadeUp(t *testing.T) {
	for _, name := range examples() {
		r := example(t, name)
		if len(r.Notes) == 0 || !regexp.MustCompile("^Made up").MatchString(r.Notes[0]) {
			t.Errorf("%s: the first note must begin with \"Made up\"", name)
		}
	}
}

func TestSVGChartsPerKind(t *testing.T) {
	for name, want := range map[string][]svgChart{
		"acquire": {svgCDF}, "failover": {svgCDF, svgFailover}, "tune": {svgPareto}, "peers": nil,
	} {
		if diff := cmp.Diff(want, svgChartsOf(example(t, name))); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
	if err := writeSVG(io.Discard, example(t, "tune"), svgCDF); err == nil {
		t.Error("a chart without data was drawn")
	}
	if err := writeSVG(io.Discard, example(t, "tune"), "pie"); err == nil {
		t.Error("an unknown chart was drawn")
	}
}
