package report

import (
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

func namesIn(t *testing.T, dir string) []string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

func TestWriteFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "folder")
	if err := WriteFiles(dir, example(t, "failover")); err != nil {
		t.Fatal(err)
	}
	want := []string{chartFile, HTMLFile, benchFile, JSONFile, textFile, samplesFile}
	if diff := cmp.Diff(want, namesIn(t, dir)); diff != "" {
		t.Error(diff)
	}
	text, err := os.ReadFile(filepath.Join(dir, JSONFile))
	if err != nil {
		t.Fatal(err)
	}
	if r, err := result.Read(text); err != nil || !cmp.Equal(r, example(t, "failover"), cmpopts.IgnoreFields(result.Distribution{}, "Samples")) {
		t.Errorf("the result changed in a round trip: %v", err)
	}
	saved, _ := os.ReadFile(filepath.Join(dir, samplesFile))
	for _, c := range example(t, "failover").Cells {
		if got := strings.Count(string(saved), "\n"+c.Name+","); int64(got) != c.Distribution().Count {
			t.Errorf("%s has %d saved samples, want %d", c.Name, got, c.Distribution().Count)
		}
	}
}

func TestWriteFilesReplacesOnlyItsOwn(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "mine.txt"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"failover", "empty"} {
		if err := WriteFiles(dir, example(t, name)); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{"mine.txt", HTMLFile, benchFile, JSONFile, textFile, samplesFile}
	if diff := cmp.Diff(want, namesIn(t, dir)); diff != "" {
		t.Error(diff)
	}
}

func TestWriteFilesKeepsForeignChart(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, chartFile), []byte("<svg>mine</svg>"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := WriteFiles(dir, example(t, "empty")); err != nil || !slices.Contains(namesIn(t, dir), chartFile) {
		t.Errorf("%v, %v", namesIn(t, dir), err)
	}
}

func TestWriteFilesErrorNamesFile(t *testing.T) {
	// A directory in the file's place makes the write fail even for root.
	for _, name := range []string{JSONFile, HTMLFile, chartFile} {
		dir := t.TempDir()
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
		err := WriteFiles(dir, example(t, "acquire"))
		if err == nil || !strings.Contains(err.Error(), filepath.Join(dir, name)) {
			t.Errorf("%s: %v", name, err)
		}
		if slices.ContainsFunc(namesIn(t, dir), func(n string) bool { return strings.HasPrefix(n, ".") }) {
			t.Errorf("%s: temporary file left behind: %v", name, namesIn(t, dir))
		}
	}
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := WriteFiles(path, example(t, "acquire")); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("WriteFiles into a regular file: %v", err)
	}
}

func TestWriteFilesRendersBeforeWriting(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "folder")
	r := example(t, "tune")
	r.Cells[0].Metrics[0].Value = math.NaN() // not representable in JSON
	if err := WriteFiles(dir, r); err == nil || !strings.Contains(err.Error(), JSONFile) {
		t.Errorf("%v", err)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the directory was created: %v", err)
	}
}
