package explore_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/subjects/registry"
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

// The commits in the files' names wrote them, with
// locksim probe --subject unanswered-is-success --only hold/0 --update-baseline.
func TestBaselinesOfEarlierVersionsAcceptTheirFindings(t *testing.T) {
	t.Parallel()
	subject, err := registry.Find("unanswered-is-success")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"testdata/baseline-912f6263.txt", "testdata/baseline-eb18968a.txt"} {
		c := explore.Config{Only: []string{"hold/0"}}
		if c.Accepted, c.AcceptedFindings, err = explore.ReadBaseline(path); err != nil {
			t.Fatal(err)
		}
		s, err := explore.Run(t.Context(), subject, scenario.Scenario{}, c)
		if err != nil {
			t.Fatal(err)
		}
		var accepted []string
		for _, f := range s.Findings {
			if f.Fails() {
				t.Errorf("%s does not accept %q", path, f.IDs())
			} else if f.Accepted {
				accepted = append(accepted, f.IDs()...)
			}
		}
		if slices.Sort(accepted); !slices.Equal(accepted, slices.Sorted(slices.Values(c.Accepted))) {
			t.Errorf("%s lists %q, but the run has accepted %q", path, c.Accepted, accepted)
		}
	}
}

func TestBaselineUpgradesIDsAboveItsVersion(t *testing.T) {
	for id, want := range map[string]string{
		"renewal/late/loss-notice:hold/0/pause:Put":           "renewal/late/late-notice:hold/0/pause:Put",
		"lock/any/lease-kept:swapped":                         "lock/any/early-loss:swapped",
		"renewal/late/valid-answers:hold/0/pause:Put:swapped": "lock/any/wrong-validity:hold/0/pause:swapped",
		"once+reuse/no-fault/valid-answers":                   "lock/any/wrong-validity:once",
		"server/lost-write/valid-answers":                     "server/lost-write/wrong-validity",
		"acquire/late/stuck:acquire/1/pause:Put":              "acquire/late/stuck:acquire/1/pause:Put acquire/late/stuck-waiter:acquire/1/pause:Put",
		"acquire/late/two-holders:a/b/lease-kept":             "acquire/late/two-holders:a/b/lease-kept",
	} {
		exact, bare, err := explore.ReadBaseline(writeBaseline(t, id+" only\n"+id+"\n# lockproof.baseline/v1\n"+id+" only\n"))
		if err != nil || strings.Join(exact, " ") != want+" "+id || strings.Join(bare, " ") != want {
			t.Errorf("%s: read %q and %q, %v; want %s", id, exact, bare, err, want)
		}
	}
}

func TestBaselineStuckIsStaleOnlyIfNoWaiterIsStuck(t *testing.T) {
	exact, _, err := explore.ReadBaseline(writeBaseline(t, "a/b/stuck covers c/d/stuck e/f/stuck"))
	s := &explore.Summary{Findings: []finding.Finding{{ID: "a/b/stuck"}, {ID: "c/d/stuck-waiter"}}}
	s.NoteStale(explore.Config{Accepted: exact})
	if want := []string{"in the baseline, but not found in this run: e/f/stuck"}; err != nil || !slices.Equal(s.Notes, want) {
		t.Errorf("notes %q, %v", s.Notes, err)
	}
}

func TestBaselineRefusesLaterVersion(t *testing.T) {
	_, err := explore.UpdateBaseline(writeBaseline(t, "# lockproof.baseline/v2\nsome new form\n"), &explore.Summary{})
	if err == nil || !strings.Contains(err.Error(), `known.txt:1: schema "lockproof.baseline/v2" is not supported`) {
		t.Errorf("got %v", err)
	}
}

func TestBaselineGetsItsVersionOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "known.txt")
	for _, id := range []string{"a/b/stuck", "c/d/stuck"} {
		if _, err := explore.UpdateBaseline(path, &explore.Summary{Findings: []finding.Finding{{ID: id, Title: "Stuck"}}}); err != nil {
			t.Fatal(err)
		}
	}
	const want = "no others\n# lockproof.baseline/v1\na/b/stuck only  # Stuck\nc/d/stuck only  # Stuck\n"
	if b, err := os.ReadFile(path); err != nil || !strings.HasSuffix(string(b), want) {
		t.Errorf("the file has %q, %v", b, err)
	}
}

func TestBaselineOtherForms(t *testing.T) {
	const plain = "# ours\na/b only\nc/d\n"
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(plain)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{utf16, strings.ReplaceAll(plain, "\n", "\r"), strings.ReplaceAll(plain, " ", "\u00a0\t")} {
		exact, bare, err := explore.ReadBaseline(writeBaseline(t, text))
		if err != nil || !slices.Equal(exact, []string{"a/b"}) || !slices.Equal(bare, []string{"c/d"}) {
			t.Errorf("%q: read %q and %q, %v", text, exact, bare, err)
		}
	}
}
