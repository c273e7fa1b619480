package linearizability

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/promises"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestTokenOrderMatchesBruteForce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, h := genHistory(t, rapid.IntRange(2, 60).Draw(t, "events"))
		p.Promises.Tokens = true
		x, err := index.New(&p, h)
		if err != nil {
			t.Fatal(err)
		}
		known, bad := false, false
		for i := range x.Grants {
			a := x.Grants[i]
			known = known || a.Token != 0
			for j := range x.Grants {
				b := x.Grants[j]
				if i == j || a.Token == 0 || b.Token == 0 {
					continue
				}
				readers := a.Mode == history.Shared && b.Mode == history.Shared
				repeated, falls := a.Token == b.Token && !readers, a.Acquire.To < b.Sent && b.Token < a.Token
				bad = bad || repeated || falls
			}
		}
		want := verdict.OK
		switch {
		case bad:
			want = verdict.Violation
		case !known && len(x.Grants) > 0:
			want = verdict.Unknown
		}
		if got := promises.Check(timeline.New(x, p).Strictly(t.Context()), verdict.TokenOrder); got.Verdict != want {
			t.Fatalf("%v (%s), all pairs: %v\n%s", got.Verdict, got.Detail, want, historytest.Encode(p, h))
		}
	})
}
