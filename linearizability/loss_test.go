package linearizability

import (
	"testing"

	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestLossNoticeIgnoresLateGrantWithoutToken(t *testing.T) {
	const holder = "TTL=100 ShortestLease=100 NoticeSlack=1 LossNotice End=1000; acquire c0 900-901 Token=0; acquire c1 1-910 Token=0"
	for script, want := range map[string]bool{holder: true, holder + "; expire c1 910; lost c1 910": false} {
		p, h := historytest.Parse(script)
		v := Check(t.Context(), p, h)
		if got, _ := v.Property(verdict.LossNotification); (got.Verdict == verdict.Violation) != want {
			t.Errorf("%s: %s: %s", script, got.Verdict, got.Detail)
		}
	}
}
