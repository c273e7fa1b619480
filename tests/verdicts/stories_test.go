package verdicts_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/report/story"
	"github.com/lockproof/lockproof/linearizability"
)

// However short a story is, it has every event that the checker cites.
func TestStoriesHaveCitedEvents(t *testing.T) {
	for _, e := range readEntries(t) {
		if e.grade == "ok" || e.grade == "unknown" {
			continue
		}
		t.Run(strings.TrimPrefix(e.file, "testdata/"), func(t *testing.T) {
			t.Parallel()
			r := &executor.Result{}
			r.Params, r.History = readHistory(t, e.file)
			for _, f := range findingsOf(t, r) {
				var shown []int
				for _, l := range story.Of(f, 0).Lines {
					shown = append(shown, l.Cited...)
				}
				slices.Sort(shown)
				if len(shown) == 0 || !slices.Equal(shown, f.Cited()) {
					t.Errorf("%s: the story has the events %v, and the checker cites %v", f.Title, shown, f.Symptom.Events)
				}
			}
		})
	}
}

func findingsOf(t *testing.T, r *executor.Result) []finding.Finding {
	t.Helper()
	if r.Params.Kind.IsProbe() {
		explore.Check(t.Context(), r)
		return explore.Findings(r)
	}
	r.Verdict = linearizability.Check(t.Context(), r.Params, r.History)
	f, ok := finding.OfRun(r)
	if !ok {
		t.Fatal("no finding")
	}
	return []finding.Finding{f}
}
