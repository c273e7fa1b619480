package explore_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func writeBaseline(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "known.txt")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestBaselineUpdateKeepsLinesAndAddsViolations(t *testing.T) {
	const before = "# ours\r\n\n a/gone # see issue 7\na/known only"
	path := writeBaseline(t, "\uFEFF"+before)
	s := &explore.Summary{Findings: []finding.Finding{
		{ID: "a/new", Also: []string{"a/known", "b/new"}, Title: "Two\nlines"}, {ID: "a/known", Accepted: true}, {ID: "a/limit", Grade: verdict.GradeLimitation},
	}}
	added, err := explore.UpdateBaseline(path, s)
	if err != nil || !slices.Equal(added, []string{"a/new"}) {
		t.Fatalf("added %q, %v", added, err)
	}
	if !s.Findings[0].Accepted || !s.Findings[1].Accepted || s.Findings[2].Accepted {
		t.Errorf("findings: %+v", s.Findings)
	}
	if b, _ := os.ReadFile(path); string(b) != before+"\r\n# lockproof.baseline/v1\r\na/new covers b/new  # Two lines\r\n" {
		t.Errorf("the file has %q", b)
	}
	exact, bare, err := explore.ReadBaseline(path)
	if err != nil || !slices.Equal(exact, []string{"a/known", "a/new", "b/new"}) || !slices.Equal(bare, []string{"a/gone"}) {
		t.Errorf("read %q and %q, %v", exact, bare, err)
	}
}

func TestBaselineRejectsOtherFiles(t *testing.T) {
	for _, text := range []string{"a/b\nimport redis\n", "a/b\na/b word\n", "#\nword\n", "\na/b a/c", "\na/b covers", "\na/b only a/c"} {
		path := writeBaseline(t, text)
		if _, err := explore.UpdateBaseline(path, &explore.Summary{}); err == nil || !strings.Contains(err.Error(), "known.txt:2:") {
			t.Errorf("%q: got %v, want an error for line 2", text, err)
		}
	}
}

func TestBaselineStaleEntriesNeedAFullRun(t *testing.T) {
	accepted := []string{"a/gone", "a/known"}
	for _, c := range []struct {
		only        []string
		interrupted bool
		incomplete  string
		want        []string
	}{
		{want: []string{"in the baseline, but not found in this run: a/gone"}},
		{only: []string{"release"}},
		{interrupted: true},
		{incomplete: "the run was stopped at its first violation"},
	} {
		s := &explore.Summary{Findings: []finding.Finding{{ID: "a/known"}}, Interrupted: c.interrupted, Incomplete: c.incomplete}
		s.NoteStale(explore.Config{Accepted: accepted, Only: c.only})
		if !slices.Equal(s.Notes, c.want) {
			t.Errorf("%+v: notes %q", c, s.Notes)
		}
	}
}
