package report

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/version"
	"github.com/lockproof/lockproof/linearizability"
)

func TestFolderRoundTrip(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "runs", "42")
	want := violating()
	f, err := WriteFolder(dir, Section{Result: want})
	if err != nil {
		t.Fatal(err)
	}
	if replay := (Section{Folder: f}).replay(want, "."); replay != "locksim replay "+humanize.ShellQuote(dir) {
		t.Errorf("replay line %q", replay)
	}
	got, err := ReadFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	want.Coverage = linearizability.CoverageOf(want.Params, want.History)
	want.RecordedBy = version.Current()
	want.Seeded = false // depends on the subject, which a folder only names
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	page, err := os.ReadFile(filepath.Join(dir, ReportFile))
	if err != nil {
		t.Fatal(err)
	}
	drawn := exists(filepath.Join(dir, VisualizationFile))
	if included := strings.Contains(string(page), `<details class="drawing"`); included != drawn {
		t.Errorf("included %v, drawn: %v", included, drawn)
	}
	left, _ := filepath.Glob(filepath.Join(filepath.Dir(dir), ".lockproof-*"))
	if len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestFolderIsReadAsAnEditorSavesIt(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "run")
	if _, err := WriteFolder(dir, Section{Result: violating()}); err != nil {
		t.Fatal(err)
	}
	want, err := ReadFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{ScenarioFile, HistoryFile, VerdictFile, RequestsFile} {
		text, _ := os.ReadFile(filepath.Join(dir, name)) // a run without requests has no such file
		saved := "\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n")
		if err := os.WriteFile(filepath.Join(dir, name), []byte(saved), 0o644); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadFolder(dir); err != nil || !cmp.Equal(want, got) {
			t.Fatalf("%s: %v\n%s", name, err, cmp.Diff(want, got))
		}
	}
}

func TestFolderIsReplacedOnlyBySameRun(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "run")
	write := func(change func(*executor.Result)) error {
		r := violating()
		change(r)
		_, err := WriteFolder(dir, Section{Result: r})
		return err
	}
	if err := write(func(*executor.Result) {}); err != nil {
		t.Fatal(err)
	}
	if err := write(func(*executor.Result) {}); err != nil {
		t.Errorf("the same run again: %v", err)
	}
	for name, change := range map[string]func(*executor.Result){
		"another seed":         func(r *executor.Result) { r.Scenario.Seed++ },
		"another trace":        func(r *executor.Result) { r.TraceHash++ },
		"a run without a hash": func(r *executor.Result) { r.TraceHash = 0 },
	} {
		if err := write(change); !errors.Is(err, ErrOtherRun) || !strings.Contains(err.Error(), dir) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if r, err := ReadFolder(dir); err != nil || r.Scenario.Seed != 42 {
		t.Errorf("the run that was there: %v", err)
	}
}

func TestFolderKeepsUnrelatedFiles(t *testing.T) {
	dir := t.TempDir()
	precious := filepath.Join(dir, "thesis.tex")
	if err := os.WriteFile(precious, []byte("all of it"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := WriteFolder(dir, Section{Result: violating()}); !errors.Is(err, ErrOtherRun) {
		t.Errorf("error %v", err)
	}
	if b, err := os.ReadFile(precious); err != nil || string(b) != "all of it" {
		t.Errorf("%q, %v", b, err)
	}
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.Mkdir(empty, 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := WriteFolder(empty, Section{Result: violating()}); err != nil {
		t.Errorf("an empty directory: %v", err)
	}
}

func TestFolderKeepsAdditionsAndLink(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Skip(err)
	}
	_, first := WriteFolder(link, Section{Result: violating()})
	noted := os.WriteFile(filepath.Join(link, "notes.txt"), nil, 0o600)
	_, second := WriteFolder(link, Section{Result: violating()})
	if err := errors.Join(first, noted, second); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{filepath.Join(link, "notes.txt"), filepath.Join(dir, VerdictFile)} {
		if !exists(path) {
			t.Errorf("%s is missing", path)
		}
	}
}

func TestFolderErrorNamesPath(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{file, filepath.Join(file, "run")} {
		if _, err := WriteFolder(dir, Section{Result: violating()}); err == nil || !strings.Contains(err.Error(), dir) {
			t.Errorf("%s: error %v", dir, err)
		}
	}
	if _, err := ReadFolder(filepath.Join(t.TempDir(), "none")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("error %v", err)
	}
}

func TestFolderErrorNamesCorruptFile(t *testing.T) {
	for name, content := range map[string]string{
		ScenarioFile: `{"schema":"lockproof.scenario/v1","subject":"nobody"}`,
		VerdictFile:  `{"schema":"lockproof.verdict/v9"}`,
		HistoryFile:  `{"schema":"lockproof.history/v2","events":4}` + "\n",
	} {
		dir := filepath.Join(t.TempDir(), "run")
		if _, err := WriteFolder(dir, Section{Result: passing()}); err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadFolder(dir); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: error %v", name, err)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadFolder(dir); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s missing: error %v", name, err)
		}
	}
}

// FuzzReadVerdict checks that every verdict that decodes can be rendered.
func FuzzReadVerdict(f *testing.F) {
	var b strings.Builder
	if err := writeIndented(&b, verdictOf(violating())); err != nil {
		f.Fatal(err)
	}
	f.Add([]byte(b.String()))
	f.Add([]byte(`{"schema":"lockproof.verdict/v1","properties":[{"name":"x","verdict":"violation","at":-9223372036854775808,"size_ns":9223372036854775807,"events":[-1,5]}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := decodeVerdict(b)
		if err != nil {
			return
		}
		r := violating()
		r.Verdict, r.Server, r.Counters = v.Verdict, v.Server, v.Counters
		htmlOf(t, r)
	})
}

func TestReadFolderRejectsMalformedHistory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "run")
	r := violating()
	if _, err := WriteFolder(dir, Section{Result: r}); err != nil {
		t.Fatal(err)
	}
	twice := historytest.Encode(r.Params, slices.Concat(r.History, r.History))
	if err := os.WriteFile(filepath.Join(dir, HistoryFile), []byte(twice), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadFolder(dir); err == nil || !strings.Contains(err.Error(), "time goes backwards") {
		t.Errorf("got %v", err)
	}
}
