package linearizability

import (
	"testing"

	"github.com/lockproof/lockproof/history"
)

func TestModelSteps(t *testing.T) {
	const big = 0x01020304 // uses every byte of a reader's key
	state := lockState{writer: -1}
	for _, c := range []struct {
		step        step
		text, after string // after is "" if the step is impossible
	}{
		{step{kind: stepObserved}, "c0 is in the way", ""},
		{step{kind: stepTake, client: 1, token: 1}, "c1 acquire -> token 1", "held by c1, token 1"},
		{step{kind: stepTake, holder: 1, mode: history.Shared}, "c0 (shared) acquire", ""},
		{step{kind: stepRelease, client: 1, token: 1}, "c1 release", "free, token 1"},
		{step{kind: stepRelease, client: 1}, "c1 release", ""},
		{step{kind: stepTake, holder: 1, token: 1}, "c0 acquire -> token 1", ""},
		{step{kind: stepTake, holder: big, client: big, mode: history.Shared}, "c16909060 (shared) acquire", "read by c16909060, token 2"},
		{step{kind: stepMaybeTake, holder: 2, client: 2, mode: history.Shared}, "c2 (shared) acquire?", "read by c2 c16909060, token 2"},
		{step{kind: stepTake, holder: 3, client: 3, mode: history.Shared}, "c3 (shared) acquire", "read by c2 c3 c16909060, token 2"},
		{step{kind: stepTake, holder: 4}, "c0 acquire", ""},
		{step{kind: stepGone, holder: big}, "c0 is gone", ""},
		{step{kind: stepEnd, holder: 3}, "c0 may end", "read by c2 c16909060, token 2"},
		{step{kind: stepObserved, client: big}, "c16909060 is in the way", "read by c2 c16909060, token 2"},
		{step{kind: stepHeld, holder: 3}, "c0 renew", ""},
	} {
		after := ""
		if next, ok := state.apply(&c.step, true); ok {
			state, after = next, next.String()
		}
		if c.step.String() != c.text || after != c.after {
			t.Fatalf("%v leads to %q, want %s and %q", &c.step, after, c.text, c.after)
		}
	}
}

func TestNextToken(t *testing.T) {
	before := tokenState{any: 5, exclusive: 3}
	for _, c := range []struct {
		token uint64
		mode  history.Mode
		again bool
		want  tokenState // zero if the token cannot come next
	}{
		{6, history.Exclusive, false, tokenState{6, 6}}, {5, history.Exclusive, false, tokenState{}}, {0, history.Exclusive, false, tokenState{6, 6}},
		{6, history.Shared, false, tokenState{6, 3}}, {5, history.Shared, false, before}, {4, history.Shared, false, tokenState{}}, {0, history.Shared, false, before},
		{5, history.Exclusive, true, before}, {4, history.Exclusive, true, tokenState{}},
	} {
		if got, ok := before.next(c.token, c.mode, c.again); ok != (c.want != tokenState{}) || ok && got != c.want {
			t.Errorf("%+v: got %v, %v", c, got, ok)
		}
	}
	if got := before.after([]hold{{token: 6}, {token: 7, mode: history.Shared}}); got != (tokenState{7, 6}) {
		t.Errorf("after a writer and a reader: %v", got)
	}
}
