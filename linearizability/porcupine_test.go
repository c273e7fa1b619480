package linearizability

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestModelSteps(t *testing.T) {
	const big = 0x01020304 // uses every byte of a reader's key
	state := lockState{writer: -1}
	for _, c := range []struct {
		step        step
		text, after string // after is "" if the step is impossible
	}{
		{step{kind: stepObserved}, "c0 is reported as holder", ""},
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
		{step{kind: stepObserved, client: big}, "c16909060 is reported as holder", "read by c2 c16909060, token 2"},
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

// wholeLock returns all steps of the only lock of a history.
func wholeLock(t *testing.T, file string) (*subhistory, []step) {
	t.Helper()
	p, h := readTestdata(t, file)
	var c Checker
	if err := c.load(&p, h); err != nil {
		t.Fatal(err)
	}
	c.index.projectPruned(&c.search.sub, 0, &p)
	return &c.search.sub, c.index.steps(&c.search.sub, c.search.sub.selectAll(), &p)
}

func TestBudgetIsDeterministic(t *testing.T) {
	sub, steps := wholeLock(t, "testdata/good-indeterminate-each-seen.jsonl")
	left := map[int]bool{}
	for range 3 {
		b := newBudget(context.Background())
		b.steps = 50_000
		if got := b.check(sub, steps); got != porcupine.Unknown || b.exceeded != "the search took too many steps" {
			t.Errorf("%v, %q", got, b.exceeded)
		}
		left[b.steps] = true
		if got := b.check(sub, steps); got != porcupine.Unknown || b.exceeded == "" {
			t.Errorf("with an exhausted budget: %v, %q", got, b.exceeded)
		}
	}
	if len(left) != 1 {
		t.Errorf("the remaining steps differ between runs: %v", left)
	}
	b := newBudget(context.Background())
	b.bytes = 1 << 20
	if got := b.check(sub, steps); got != porcupine.Unknown || b.exceeded != "the search took too much memory" {
		t.Errorf("%v, %q", got, b.exceeded)
	}
	if used := searchSteps - b.steps; used > 100_000 {
		t.Errorf("%d steps in a megabyte", used)
	}
	if got := newBudget(context.Background()).check(sub, make([]step, callOperations+1)); got != porcupine.Unknown {
		t.Errorf("too many operations: %v", got)
	}
}

func TestBudgetStopsOnCancel(t *testing.T) {
	sub, steps := wholeLock(t, "testdata/good-indeterminate-each-seen.jsonl")
	ctx, cancel := context.WithCancel(context.Background())
	b := newBudget(ctx)
	m := lockModel(sub, steps)
	inner := m.Step
	asked := 0
	m.Step = func(state, input, output any) (bool, any) {
		if asked++; asked == 10_000 {
			cancel()
		}
		return inner(state, input, output)
	}
	porcupine.CheckOperationsTimeout(b.limited(m, len(steps)), operations(steps), 0)
	if b.exceeded != "the checker was stopped" || asked > 12_000 {
		t.Errorf("%q after %d steps", b.exceeded, asked)
	}
}

// The search is cut short at every length, and must never give a wrong result.
func TestBudgetExhaustionIsUnknown(t *testing.T) {
	for name, file := range testdataFiles(t, "*") {
		if !strings.HasPrefix(name, "good-") && !strings.HasPrefix(name, "bad-lock-linearizability") {
			continue
		}
		if p, _ := readTestdata(t, file); p.Promises.Holders > 1 {
			continue // the model does not apply to a semaphore
		}
		sub, steps := wholeLock(t, file)
		want := porcupine.Ok
		if strings.HasPrefix(name, "bad-") {
			want = porcupine.Illegal
		}
		unknown := 0
		for limit := range 60 {
			b := newBudget(context.Background())
			b.steps = limit
			switch got := b.check(sub, steps); got {
			case porcupine.Unknown:
				unknown++
			case want:
			default:
				t.Errorf("%s: %v after %d steps, want %v", name, got, limit, want)
			}
		}
		if unknown == 0 {
			t.Errorf("%s: it never gave up", name)
		}
	}
}

func TestPorcupineWindowGrows(t *testing.T) {
	text := "ShortestLease=forever NoRetake Release=held"
	for i := range 30 {
		text += fmt.Sprintf("; acquire c0 %d-%d; release c0 %d-%d", 4*i, 4*i+1, 4*i+2, 4*i+3)
	}
	const overlap = "; acquire c1 41-41; release c1 42-42" // with the hold at position 10
	for _, c := range []struct {
		more      string
		at, holds int
		want      verdict.Status
	}{{overlap, 11, 7, verdict.Violation}, {overlap, 17, 25, verdict.Violation}, {overlap, 30, 31, verdict.Violation}, {overlap, 0, 31, verdict.Violation}, {"", 11, 30, verdict.OK}} {
		checker, p := loaded(t, text+c.more)
		got, searched := checker.index.runPorcupine(&checker.search.sub, conflict{at: c.at, blocker: -1}, p, newBudget(t.Context()))
		if got != c.want || len(searched.holds) != c.holds {
			t.Errorf("from hold %d: %v with %d holds, want %v with %d", c.at, got, len(searched.holds), c.want, c.holds)
		}
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	checker, p := loaded(t, text+overlap)
	if got := checker.lockLinearizability(cancelled, p); got.Verdict != verdict.Unknown || got.Lock != "a" || got.Detail != "a: undecided: the checker was stopped" {
		t.Errorf("cancelled: %+v", got)
	}
}

func TestBudgetIsExact(t *testing.T) {
	const bytes = 2 * (80/8 + stateBytes) // of two steps among 80 operations
	for _, c := range []struct {
		budget budget
		steps  int
	}{{budget{steps: 3, bytes: 1 << 20}, 3}, {budget{steps: 9, bytes: bytes}, 3}, {budget{steps: 9, bytes: bytes - 1}, 2}} {
		c.budget.ctx = t.Context()
		model := c.budget.limited(lockModel(&subhistory{}, nil), 80)
		for i := range 5 {
			if ok, _ := model.Step(model.Init(), &step{kind: stepEnd}, nil); ok != (i < c.steps) {
				t.Errorf("%+v: step %d allowed: %v", c.budget, i, ok)
			}
		}
	}
}
