package harness

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
)

// TestLongRunsAreJudgedInPartsAsTheWhole simulates good and broken locks for so long that a run has several parts.
func TestLongRunsAreJudgedInPartsAsTheWhole(t *testing.T) {
	slow.Simulation(t)
	first := fixture.FirstSeed(t)
	judged, undecided, broken := 0, 0, map[string]int{}
	for _, subject := range []string{"reference", "natslock", "queue-ignored", "data-remembered"} {
		for seed := first; seed < first+uint64(fixture.Count(2, 10)); seed++ {
			s := fixture.Default(t, subject, "all")
			s.Duration = scenario.Duration(20 * time.Minute)
			r := simulated(t, fixture.Draw(t, s, seed))
			stream := linearizability.NewStream(r.Params, 800)
			for _, e := range r.History {
				if !stream.Add(context.Background(), e) {
					break
				}
			}
			v, _ := stream.Finish(context.Background())
			for i, p := range v.Properties {
				judged++
				whole := r.Verdict.Properties[i]
				switch {
				case p.Verdict == linearizability.Unknown && strings.HasPrefix(p.Detail, "undecided"):
					undecided++
				case p.Verdict != whole.Verdict:
					t.Errorf("%s, seed %d, %d events: %s is %v (%s), in parts %v (%s)", subject, seed, len(r.History), p.Name, whole.Verdict, whole.Detail, p.Verdict, p.Detail)
				case p.Verdict == linearizability.Violation:
					broken[p.Name]++
				}
			}
		}
	}
	t.Logf("%d judged, %d undecided, broken %v", judged, undecided, broken)
	if undecided > judged/2 || len(broken) == 0 {
		t.Errorf("too little was compared: %d of %d undecided, broken %v", undecided, judged, broken)
	}
}
