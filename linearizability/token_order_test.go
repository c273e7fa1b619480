package linearizability

import (
	"context"
	"testing"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestTokenOrderMatchesBruteForce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, h := genHistory(t, rapid.IntRange(2, 60).Draw(t, "events"))
		p.Promises.Tokens = true
		var c Checker
		if err := c.load(&p, h); err != nil {
			t.Fatal(err)
		}
		known, bad := false, false
		for i := range c.index.grants {
			a := &c.index.grants[i]
			known = known || a.token != 0
			for j := range c.index.grants {
				b := &c.index.grants[j]
				if i == j || a.token == 0 || b.token == 0 {
					continue
				}
				readers := a.mode == history.Shared && b.mode == history.Shared
				bad = bad || a.token == b.token && !readers || a.ok < b.sent && b.token < a.token
			}
		}
		want := verdict.OK
		switch {
		case bad:
			want = verdict.Violation
		case !known && len(c.index.grants) > 0:
			want = verdict.Unknown
		}
		if got := c.tokenOrder(context.Background(), &p); got.Verdict != want {
			t.Fatalf("%v (%s), all pairs: %v\n%s", got.Verdict, got.Detail, want, historytest.Encode(p, h))
		}
	})
}
