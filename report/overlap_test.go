package report

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	lin "github.com/lockproof/lockproof/linearizability"
)

func TestOverlap(t *testing.T) {
	want := strings.TrimPrefix(`
            0.212s          17.050s                 18.512s         20.100s
c0  ────────┤ token 1                               ├─────────────────────────
c1  ────────────────────────┤ token 2                               ├─────────
                            └─ overlap 1.46s ───────┘
`, "\n")
	got := Overlap(violating())
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	for line := range strings.Lines(got) {
		if n := humanize.Columns(strings.TrimSuffix(line, "\n")); n > 78 {
			t.Errorf("%d columns: %s", n, line)
		}
	}
	if got := Overlap(passing()); got != "" {
		t.Errorf("nothing overlapped:\n%s", got)
	}
	other := violating() // only another property is broken
	other.Verdict.Properties[0].Verdict, other.Verdict.Properties[1].Verdict = lin.OK, lin.Violation
	if got := Overlap(other); got != "" {
		t.Errorf("two holds did not overlap:\n%s", got)
	}
}

// The second hold may end first.
func TestOverlapNestedHold(t *testing.T) {
	r := violating()
	for i := range r.History {
		if e := &r.History[i]; e.Op == history.OpRelease && e.Grant == 2 {
			e.At = 18000e6
		}
	}
	r.Verdict.Properties[0].Size = 950e6
	want := strings.TrimPrefix(`
            0.212s          17.050s                 18.000s         18.512s
c0  ────────┤ token 1                                               ├─────────
c1  ────────────────────────┤ token 2               ├─────────────────────────
                            └─ overlap 950ms ───────┘
`, "\n")
	if diff := cmp.Diff(want, Overlap(r)); diff != "" {
		t.Error(diff)
	}
}
