package linearizability

import (
	"cmp"
	"testing"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestTokenOrderMatchesBruteForce(t *testing.T) {
	unchecked := map[verdict.Status]verdict.Status{verdict.NotApplicable: verdict.OK} // there were no two tokens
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
				first, second := a.Holds[0], b.Holds[0]
				relied := !first.ExpiredWhenGranted() && !second.ExpiredWhenGranted() && p.Promises.Holders <= 1
				heldBefore := relied && !readers && first.To <= second.From && first.From < second.To
				bad = bad || repeated || falls || heldBefore && b.Token < a.Token
			}
		}
		want := verdict.OK
		switch {
		case bad:
			want = verdict.Violation
		case !known && len(x.Grants) > 0:
			want = verdict.Unknown
		}
		v := Check(t.Context(), p, h)
		if got, _ := v.Property(verdict.TokenOrder); cmp.Or(unchecked[got.Verdict], got.Verdict) != want {
			t.Fatalf("%v (%s), all pairs: %v\n%s", got.Verdict, got.Detail, want, historytest.Encode(p, h))
		}
	})
}
