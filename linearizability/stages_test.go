package linearizability

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

// loaded returns a checker with the only lock of a script prepared for a search.
func loaded(t *testing.T, text string) (*Checker, *history.Params) {
	t.Helper()
	p, h := historytest.Parse(text)
	c := &Checker{}
	if err := c.load(&p, h); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	c.index.searchPartOf(&c.lin.part, 0, &p)
	return c, &p
}

// stages describe the intermediate results of the search for an order. A later stage hides most
// bugs of an earlier one on a short history, but reaches its limits on a long one.
var stages = map[string]func(c *Checker, part *lockPart, p *history.Params) []string{
	// When each hold can end, and by when an answer shows that it has.
	"ends": func(_ *Checker, part *lockPart, _ *history.Params) (all []string) {
		for _, h := range part.holds {
			all = append(all, fmt.Sprintf("%d-%d gap %d-%d over %d ties %v", h.endLo, h.endHi, h.gapLo, h.gapHi, h.over, part.ties[h.grant]))
		}
		return all
	},
	// The number of holds, indeterminate acquires and answers of each piece.
	"pieces": func(_ *Checker, part *lockPart, _ *history.Params) (all []string) {
		for _, p := range part.split() {
			all = append(all, fmt.Sprintf("%d/%d/%d", len(p.holds), len(p.indeterminate), len(p.named)))
		}
		return all
	},
	// The operations for porcupine, other than acquires that were granted.
	"steps": func(c *Checker, part *lockPart, p *history.Params) (all []string) {
		for _, op := range operations(c.index.steps(part, 0, part.everything(), p)) {
			if s := op.Input.(*step); s.kind != stepTake && op.ClientId == int(s.client) {
				all = append(all, fmt.Sprintf("%v %d-%d", s, op.Call, op.Return))
			}
		}
		return all
	},
	// When the greedy search lets each hold begin and end.
	"greedy": func(c *Checker, part *lockPart, p *history.Params) (all []string) {
		c.index.partOf(part, 0, p)
		if found := c.lin.greedyOrder(part); found.why != noConflict {
			return []string{conflictText(found)}
		}
		for _, h := range part.holds {
			all = append(all, fmt.Sprintf("%d-%d", h.take, h.end))
		}
		return all
	},
	// The position of the indeterminate acquire that explains the first answer.
	"insert": func(_ *Checker, part *lockPart, _ *history.Params) (all []string) {
		part.schedule()
		part.insertFor(&part.named[0])
		for _, h := range part.holds {
			all = append(all, fmt.Sprint("c", h.client))
		}
		return all
	},
	"order": func(_ *Checker, part *lockPart, _ *history.Params) []string {
		found, _ := part.order()
		return []string{conflictText(found)}
	},
	// The holds, indeterminate acquires and answers that are searched with the second hold.
	"around": func(_ *Checker, part *lockPart, _ *history.Params) []string {
		found, _ := part.order()
		if found.why == noConflict {
			found.blocker = -1
		}
		return []string{fmt.Sprint(part.around(1, 2, found))}
	},
}

func conflictText(c conflict) string {
	return fmt.Sprintf("%s hold %d blocker %d answer %d", []string{"none", "taken", "token", "ended", "named"}[c.why], c.at, c.blocker, c.naming)
}

func TestSearchStages(t *testing.T) {
	for _, c := range readCases(t, "stages") {
		checker, p := loaded(t, c.script)
		stage, want, _ := strings.Cut(c.want, ": ")
		got := strings.Join(stages[stage](checker, &checker.lin.part, p), ", ")
		if got = strings.ReplaceAll(got, fmt.Sprint(never), "never"); got != want {
			t.Errorf("%s: %s\n got %s\nwant %s", c.where, c.script, got, want)
		}
	}
}

func TestSearchWidensUntilItHasAProof(t *testing.T) {
	text := "ShortestLease=forever NoRetake Release=held"
	for i := range 30 {
		text += fmt.Sprintf("; acquire c0 %d-%d; release c0 %d-%d", 4*i, 4*i+1, 4*i+2, 4*i+3)
	}
	const overlap = "; acquire c1 41-41; release c1 42-42" // with the hold at position 10
	for _, c := range []struct {
		more      string
		at, holds int
		want      Status
	}{{overlap, 11, 7, Violation}, {overlap, 17, 25, Violation}, {overlap, 30, 31, Violation}, {overlap, 0, 31, Violation}, {"", 11, 30, OK}} {
		checker, p := loaded(t, text+c.more)
		got, searched := checker.index.search(&checker.lin.part, 0, conflict{at: c.at, blocker: -1}, p, newBudget(t.Context()))
		if got != c.want || len(searched.holds) != c.holds {
			t.Errorf("from hold %d: %v with %d holds, want %v with %d", c.at, got, len(searched.holds), c.want, c.holds)
		}
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	checker, p := loaded(t, text+overlap)
	if got := checker.lockLinearizability(cancelled, p); got.Verdict != Unknown || got.Lock != "a" || got.Detail != "a: undecided: the checker was stopped" {
		t.Errorf("cancelled: %+v", got)
	}
}

func TestSearchBudgetIsExact(t *testing.T) {
	const bytes = 2 * (80/8 + stateBytes) // of two steps among 80 operations
	for _, c := range []struct {
		budget budget
		steps  int
	}{{budget{steps: 3, bytes: 1 << 20}, 3}, {budget{steps: 9, bytes: bytes}, 3}, {budget{steps: 9, bytes: bytes - 1}, 2}} {
		c.budget.ctx = t.Context()
		model := c.budget.limited(lockModel(&lockPart{}, nil), 80)
		for i := range 5 {
			if ok, _ := model.Step(model.Init(), &step{kind: stepEnd}, nil); ok != (i < c.steps) {
				t.Errorf("%+v: step %d allowed: %v", c.budget, i, ok)
			}
		}
	}
}

// TestSketchDominance checks that a sketch that is worse in any one respect is dropped, whichever
// of the two comes first, and that sketches of different holds are both kept.
func TestSketchDominance(t *testing.T) {
	best := sketch{told: []int32{1, 1}, used: []int32{0}}
	for i, c := range []struct {
		change func(*sketch)
		kept   int
	}{
		{func(*sketch) {}, 1},
		{func(s *sketch) { s.last++ }, 1},
		{func(s *sketch) { s.last, s.used = 1, nil }, 1}, // too late for the acquire that it saved
		{func(s *sketch) { s.freeOfAll++ }, 1},
		{func(s *sketch) { s.freeOfWriters++ }, 1},
		{func(s *sketch) { s.tokens.any++ }, 1},
		{func(s *sketch) { s.tokens.exclusive++ }, 1},
		{func(s *sketch) { s.told = []int32{1, 0} }, 1},
		{func(s *sketch) { s.used = []int32{0, 1} }, 1},
		{func(s *sketch) { s.first++ }, 2},
		{func(s *sketch) { s.ahead = []int32{2} }, 2},
	} {
		other := best
		c.change(&other)
		for _, pair := range [][2]sketch{{best, other}, {other, best}} {
			o := ordering{part: &lockPart{indeterminate: make([]hold, 2)}, next: []sketch{{first: 9}}}
			o.keep(&o.next, pair[0])
			o.keep(&o.next, pair[1])
			if kept := o.next[1:]; len(kept) != c.kept || c.kept == 1 && fmt.Sprint(kept[0]) != fmt.Sprint(best) {
				t.Errorf("case %d: kept %+v", i, kept)
			}
		}
	}
	o := ordering{next: make([]sketch, maxSketches)}
	if o.keep(&o.next, sketch{first: 1}); len(o.next) != maxSketches || o.steps != maxSketches {
		t.Errorf("%d sketches after %d steps", len(o.next), o.steps)
	}
}
