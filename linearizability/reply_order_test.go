package linearizability

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Threads of one client acquire at once, and may all have the lock: either they share it, or they are readers. The
// order in which their replies arrive says nothing about the order in which the store granted them.
func TestOrderOfRepliesDoesNotMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sharing := rapid.Bool().Draw(t, "threads share")
		script := "renewed" + oneOf(t, "", " deadline") + ";" + oneOf(t, "", " Tokens", " Tokens Release=held ShortestLease=900000000")
		if sharing {
			script += " SharedByThreads"
		}
		script += "; acquire c1 0-1 Token=1; release c1 2-3"
		replies := rapid.Permutation([]int{20, 30, 40, 50}[:rapid.IntRange(2, 4).Draw(t, "threads")]).Draw(t, "replies")
		token := 2
		for i, reply := range replies {
			mode := " shared"
			if sharing && rapid.Bool().Draw(t, "writer") {
				mode = ""
			}
			// A thread may be done with the lock before the next reply arrives.
			released := rapid.SampledFrom([]int{reply + 1, 60 + 2*i}).Draw(t, "release")
			script += fmt.Sprintf("; acquire c0 10-%d Token=%d%s; release c0 %d-%d", reply, token, mode, released, released+1)
			token += rapid.IntRange(0, 1).Draw(t, "new token")
		}
		script += fmt.Sprintf("; acquire c1 11-100 Token=%d", token+1)
		p, h := probeHistory(script)
		for _, p.Kind = range []history.Kind{history.KindRandom, history.KindLibrary} {
			for _, got := range Check(t.Context(), p, h).Properties {
				if got.Verdict == verdict.Unknown || got.Verdict == verdict.Violation && !got.Informational {
					t.Fatalf("%s\n%s run: %s: %s", script, p.Kind, got.Name, got.Detail)
				}
			}
		}
	})
}

// Sharing a lock frees only concurrent acquires of one client from the order of the tokens.
func TestSharedLockStillOrdersTokens(t *testing.T) {
	for _, text := range []string{
		"acquire c0 0-1 Token=2; acquire c0 2-3 Token=1",
		"acquire c0 0-9 Token=1; acquire c0 0-1 Token=2; release c0 2-3; acquire c1 0-4 Token=3; release c1 5-6",
	} {
		p, h := randomHistory("renewed; SharedByThreads; " + text)
		v := Check(t.Context(), p, h)
		if got, _ := v.Property(verdict.TokenOrder); got.Verdict != verdict.Violation {
			t.Errorf("%s: %s: %s", text, got.Verdict, got.Detail)
		}
	}
}
