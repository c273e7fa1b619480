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
				// The lease of b may have been taken over before its reply arrived. lock-linearizability reports that.
				uses := b.CallsOf(history.OpRenew, history.OpExtend, history.OpRelease)
				unconfirmed := len(uses) == 0 || !uses[0].Succeeded() || b.Mode == history.Shared && uses[0].Op == history.OpRelease
				after := a.Acquire.To - b.Acquire.From
				taken := 0 <= after && after < p.Promises.ShortestLease && unconfirmed
				bad = bad || repeated || falls || heldBefore && !taken && b.Token < a.Token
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

// The reply to c0 arrives after c1 has held the lock with a greater token. Either c0 got an old token,
// or its lease was taken away too early. What the store says about that lease next tells which.
func TestLateReplyWithLowerToken(t *testing.T) {
	const (
		promised = "renewed deadline; Tokens ShortestLease=900000000; "
		late     = "acquire c0 0-9 Token=1; acquire c1 2-3 Token=2; release c1 4-5; "
		reader   = "acquire c0 0-9 Token=1 shared; acquire c1 2-3 Token=2; release c1 4-5; "
	)
	for text, want := range map[string]verdict.Status{
		promised + late + "release c0 10-11 fail":                 verdict.OK,
		promised + late + "renew c0 10-11 fail":                   verdict.OK,
		promised + late + "release c0 10-11":                      verdict.Violation,
		promised + late + "renew c0 10-11; release c0 12-13 fail": verdict.Violation,
		// The store says nothing to a holder that lets its lease expire, or crashes first.
		promised + late + "expire c0 900":               verdict.OK,
		promised + late + "crash c0 10":                 verdict.OK,
		promised + late + "renew c0 10-; crash c0 11":   verdict.OK,
		promised + late + "renew c0 10-11; crash c0 12": verdict.Violation,
		// A reader's release proves nothing, but its renewal does.
		promised + reader + "release c0 10-11": verdict.OK,
		promised + reader + "renew c0 10-11":   verdict.Violation,
		// c0 asked only after c1 had been granted the lock.
		promised + "acquire c1 2-3 Token=2; release c1 4-5; acquire c0 6-9 Token=1; release c0 10-11 fail": verdict.Violation,
	} {
		p, h := probeHistory(text)
		for _, p.Kind = range []history.Kind{history.KindRandom, history.KindLibrary} {
			if got := checked(t, verdict.TokenOrder, p, h); got.Verdict != want {
				t.Errorf("%s\n%s run: token-order is %s, want %s: %s", text, p.Kind, got.Verdict, want, got.Detail)
			}
			if got := checked(t, verdict.LockLinearizability, p, h); got.Verdict != verdict.Violation {
				t.Errorf("%s\n%s run: lock-linearizability is %s: %s", text, p.Kind, got.Verdict, got.Detail)
			}
		}
	}
}

// The token is excused only if lock-linearizability reports the takeover. Otherwise a lock that promises a very
// short lease would pass a history that fails without that promise.
func TestLateReplyFailsWhateverIsPromised(t *testing.T) {
	for _, promises := range []string{"", "Tokens; ", "Tokens ShortestLease=1; ", "Tokens ShortestLease=900000000; "} {
		p, h := probeHistory("renewed deadline; " + promises + "acquire c0 0-9 Token=1; acquire c1 2-3 Token=2; release c1 4-5")
		if v := Check(t.Context(), p, h); v.Verdict != verdict.Violation {
			t.Errorf("with the promises %q, the verdict is %s", promises, v.Verdict)
		}
	}
}
