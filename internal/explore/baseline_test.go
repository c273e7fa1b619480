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

func readBaseline(t *testing.T, path string) (c explore.Config) {
	t.Helper()
	if err := c.ReadBaseline(path); err != nil {
		t.Fatal(err)
	}
	return c
}

// notes returns the notes that NoteStale adds to s, without the folder of the baseline.
func notes(t *testing.T, s explore.Summary, baseline string, only ...string) string {
	t.Helper()
	path := writeBaseline(t, baseline)
	c := readBaseline(t, path)
	c.Only = only
	s.NoteStale(c)
	return strings.ReplaceAll(strings.Join(s.Notes, "\n"), path, filepath.Base(path))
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
	c := readBaseline(t, path)
	if !slices.Equal(c.Accepted, []string{"a/known", "a/new", "b/new"}) || !slices.Equal(c.AcceptedFindings, []string{"a/gone"}) {
		t.Errorf("read %q and %q", c.Accepted, c.AcceptedFindings)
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

func TestBaselineErrorsNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"a/b only\nc/d onl":          `known.txt:2: want "ID", "ID only" or "ID covers ID2 ID3", with the IDs of findings, not "c/d onl"`,
		"a/b covers c/d second-fa":   `known.txt:1: "second-fa" is not the ID of a finding, in "a/b covers c/d second-fa"`,
		"#\x00\n\x00a\x00/\x00b\x00": "UTF-16 without a byte order mark",
		"\xff\xfea\x00/\x00b":        "ends in the middle of a character",
		"a/b \uFFFD\n":               `not "a/b`,
	} {
		if err := new(explore.Config).ReadBaseline(writeBaseline(t, text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestBaselineStaleEntriesNeedAFullRun(t *testing.T) {
	const baseline = "a/gone\n\na/known covers a/lost\n"
	known := []finding.Finding{{ID: "a/known", Accepted: true}}
	const want = "known.txt:1 matches no finding: a/gone\npart of known.txt:3 matches no finding: a/lost"
	if got := notes(t, explore.Summary{Findings: known}, baseline); got != want {
		t.Errorf("notes %q", got)
	}
	for _, got := range []string{
		notes(t, explore.Summary{Findings: known}, baseline, "release"),
		notes(t, explore.Summary{Findings: known, Interrupted: true}, baseline),
		notes(t, explore.Summary{Findings: known, Incomplete: "the run was stopped"}, baseline),
	} {
		if got != "" {
			t.Errorf("notes %q", got)
		}
	}
}

func TestBaselineThatIsCutShortIsNamedBesideAViolation(t *testing.T) {
	s := explore.Summary{Findings: []finding.Finding{{ID: "release/late/two-holders:release/1"}}}
	const want = "known.txt:2 matches no finding of the probes that ran: release/late/two-h"
	if got := notes(t, s, "# ours\nrelease/late/two-h", "release"); got != want {
		t.Errorf("notes %q", got)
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
		c := readBaseline(t, path)
		c.Only = []string{"hold/0"}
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

// Commit 912f6263 wrote the file, with locksim probe --subject wall-clock --only hold/0 --update-baseline.
func TestBaselineAcceptsASymptomThatWasSplitOff(t *testing.T) {
	t.Parallel()
	subject, err := registry.Find("wall-clock")
	if err != nil {
		t.Fatal(err)
	}
	c := readBaseline(t, "testdata/baseline-912f6263-wall-clock.txt")
	c.Only = []string{"hold/0/clock-behind"}
	s, err := explore.Run(t.Context(), subject, scenario.Scenario{}, c)
	if err != nil {
		t.Fatal(err)
	}
	s.NoteStale(c)
	if len(s.Findings) == 0 || !s.Findings[0].Accepted || slices.ContainsFunc(s.Findings, finding.Finding.Fails) {
		t.Errorf("%d findings, and the notes %q", len(s.Findings), s.Notes)
	}
}

func TestBaselineUpgradesIDsAboveItsVersion(t *testing.T) {
	for id, want := range map[string]string{
		"renewal/late/loss-notice:hold/0/pause:Put":           "renewal/late/late-notice:hold/0/pause:Put",
		"lock/any/lease-kept:swapped":                         "lock/any/early-loss:swapped",
		"renewal/late/valid-answers:hold/0/pause:Put:swapped": "lock/any/wrong-validity:hold/0/pause:swapped renewal/late/remaining-time:hold/0/pause:Put:swapped",
		"once+reuse/no-fault/valid-answers":                   "lock/any/wrong-validity:once once+reuse/no-fault/remaining-time",
		"server/lost-write/valid-answers":                     "server/lost-write/wrong-validity server/lost-write/remaining-time",
		"acquire/late/stuck:acquire/1/pause:Put":              "acquire/late/stuck:acquire/1/pause:Put acquire/late/stuck-waiter:acquire/1/pause:Put lock/any/slow-waiter",
		"release/any/blocked":                                 "release/any/blocked lock/any/slow-waiter",
		"lock/any/overwrite:leader/crash:swapped":             "lock/any/overwrite:leader/crash:swapped lock/any/early-takeover:swapped",
		"acquire/late/two-holders:a/b/lease-kept":             "acquire/late/two-holders:a/b/lease-kept",
	} {
		c := readBaseline(t, writeBaseline(t, id+" only\n"+id+"\n# lockproof.baseline/v1\n"+id+" only\n"))
		if strings.Join(c.Accepted, " ") != want+" "+id || strings.Join(c.AcceptedFindings, " ") != want {
			t.Errorf("%s: read %q and %q; want %s", id, c.Accepted, c.AcceptedFindings, want)
		}
	}
}

func TestBaselineOfAJobThatWasProbedAsALeader(t *testing.T) {
	for former, present := range map[string]string{
		"together/no-fault/replica-fails":                          "task/no-fault/replica-fails:together",
		"in-turn/no-fault/late-work":                               "task/no-fault/ran-twice:in-turn",
		"lock/any/stuck:leader/0/crash":                            "task/any/stuck:work/0/crash",
		"leader/orphaned/late-work:leader/0/kill-main":             "task/crashed/ran-twice:work/0/kill-main",
		"starting/late/late-work:starting/7/delay-request/cuts-in": "task/late/ran-twice:starting/5/delay-request/cuts-in",
		"starting/interrupted/stuck:starting/4/crash":              "task/crashed/stuck:finishing/1/crash",
		"waiting/interrupted/ran-twice:waiting/4/error-reply":      "task/interrupted/ran-twice:waiting/2/error-reply",
	} {
		accepted := readBaseline(t, writeBaseline(t, former+" only\n")).Accepted
		if accepted[0] != former || !slices.Contains(accepted, present) {
			t.Errorf("%s accepts %q, and not %s", former, accepted, present)
		}
		ofService := func(id string) bool { return !strings.HasPrefix(id, "task/") && strings.Contains(id, "/late-work") }
		if slices.ContainsFunc(accepted[1:], ofService) {
			t.Errorf("%s accepts further failures of a service: %q", former, accepted)
		}
	}
}

func TestBaselineStuckIsStaleOnlyIfNoWaiterIsStuck(t *testing.T) {
	s := explore.Summary{Findings: []finding.Finding{{ID: "a/b/stuck"}, {ID: "c/d/stuck-waiter"}}}
	if got := notes(t, s, "a/b/stuck covers c/d/stuck e/f/stuck"); got != "part of known.txt:1 matches no finding: e/f/stuck" {
		t.Errorf("notes %q", got)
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
		c := readBaseline(t, writeBaseline(t, text))
		if !slices.Equal(c.Accepted, []string{"a/b"}) || !slices.Equal(c.AcceptedFindings, []string{"c/d"}) {
			t.Errorf("%q: read %q and %q", text, c.Accepted, c.AcceptedFindings)
		}
	}
}
