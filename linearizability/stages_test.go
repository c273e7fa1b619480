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
	c.index.projectPruned(&c.search.sub, 0, &p)
	return c, &p
}

// stages describe the intermediate results of the search for an order. A later stage hides most
// bugs of an earlier one on a short history, but reaches its limits on a long one.
var stages = map[string]func(c *Checker, sub *subhistory, p *history.Params) []string{
	// When each hold can end, and by when an answer shows that it has.
	"ends": func(_ *Checker, sub *subhistory, _ *history.Params) (all []string) {
		for _, h := range sub.holds {
			all = append(all, fmt.Sprintf("%d-%d gap %d-%d over %d ties %v", h.endLo, h.endHi, h.gapLo, h.gapHi, h.endedBy, sub.ties[h.grant]))
		}
		return all
	},
	// The number of holds, indeterminate acquires and answers of each piece.
	"pieces": func(_ *Checker, sub *subhistory, _ *history.Params) (all []string) {
		for _, p := range sub.split() {
			all = append(all, fmt.Sprintf("%d/%d/%d", len(p.holds), len(p.indeterminate), len(p.observed)))
		}
		return all
	},
	// The operations for porcupine, other than acquires that were granted.
	"steps": func(c *Checker, sub *subhistory, p *history.Params) (all []string) {
		for _, op := range operations(c.index.steps(sub, 0, sub.selectAll(), p)) {
			if s := op.Input.(*step); s.kind != stepTake && op.ClientId == int(s.client) {
				all = append(all, fmt.Sprintf("%v %d-%d", s, op.Call, op.Return))
			}
		}
		return all
	},
	// When the greedy search lets each hold begin and end.
	"greedy": func(c *Checker, sub *subhistory, p *history.Params) (all []string) {
		c.index.project(sub, 0, p)
		if found := c.search.greedyOrder(sub); found.kind != noConflict {
			return []string{conflictText(found)}
		}
		for _, h := range sub.holds {
			all = append(all, fmt.Sprintf("%d-%d", h.take, h.end))
		}
		return all
	},
	// The position of the indeterminate acquire that explains the first answer.
	"insert": func(_ *Checker, sub *subhistory, _ *history.Params) (all []string) {
		sub.schedule()
		sub.insertFor(&sub.observed[0])
		for _, h := range sub.holds {
			all = append(all, fmt.Sprint("c", h.client))
		}
		return all
	},
	"order": func(_ *Checker, sub *subhistory, _ *history.Params) []string {
		found, _ := sub.order()
		return []string{conflictText(found)}
	},
	// The holds, indeterminate acquires and answers that are searched with the second hold.
	"around": func(_ *Checker, sub *subhistory, _ *history.Params) []string {
		found, _ := sub.order()
		if found.kind == noConflict {
			found.blocker = -1
		}
		return []string{fmt.Sprint(sub.selectAround(1, 2, found))}
	},
}

func conflictText(c conflict) string {
	return fmt.Sprintf("%s hold %d blocker %d answer %d", []string{"none", "taken", "token", "ended", "named"}[c.kind], c.at, c.blocker, c.observation)
}

func TestSearchStages(t *testing.T) {
	for _, c := range readCases(t, "stages") {
		checker, p := loaded(t, c.script)
		stage, want, _ := strings.Cut(c.want, ": ")
		got := strings.Join(stages[stage](checker, &checker.search.sub, p), ", ")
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
		got, searched := checker.index.runPorcupine(&checker.search.sub, 0, conflict{at: c.at, blocker: -1}, p, newBudget(t.Context()))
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
		model := c.budget.limited(lockModel(&subhistory{}, nil), 80)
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
	best := prefix{explained: []int32{1, 1}, used: []int32{0}}
	for i, c := range []struct {
		change func(*prefix)
		kept   int
	}{
		{func(*prefix) {}, 1},
		{func(s *prefix) { s.last++ }, 1},
		{func(s *prefix) { s.last, s.used = 1, nil }, 1}, // too late for the acquire that it saved
		{func(s *prefix) { s.freeOfAll++ }, 1},
		{func(s *prefix) { s.freeOfWriters++ }, 1},
		{func(s *prefix) { s.tokens.any++ }, 1},
		{func(s *prefix) { s.tokens.exclusive++ }, 1},
		{func(s *prefix) { s.explained = []int32{1, 0} }, 1},
		{func(s *prefix) { s.used = []int32{0, 1} }, 1},
		{func(s *prefix) { s.first++ }, 2},
		{func(s *prefix) { s.ahead = []int32{2} }, 2},
	} {
		other := best
		c.change(&other)
		for _, pair := range [][2]prefix{{best, other}, {other, best}} {
			o := orderSearch{part: &subhistory{indeterminate: make([]hold, 2)}, next: []prefix{{first: 9}}}
			o.keep(&o.next, pair[0])
			o.keep(&o.next, pair[1])
			if kept := o.next[1:]; len(kept) != c.kept || c.kept == 1 && fmt.Sprint(kept[0]) != fmt.Sprint(best) {
				t.Errorf("case %d: kept %+v", i, kept)
			}
		}
	}
	o := orderSearch{next: make([]prefix, maxFrontier)}
	if o.keep(&o.next, prefix{first: 1}); len(o.next) != maxFrontier || o.steps != maxFrontier {
		t.Errorf("%d sketches after %d steps", len(o.next), o.steps)
	}
}
