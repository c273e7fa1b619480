package linearizability

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

const second = int64(1e9)

// reader returns a shared hold that is taken in [from, by] and may end at any time.
func reader(client int32, from, by int64) hold {
	return hold{client: client, mode: history.Shared, takeLo: from, takeHi: by, endLo: from, endHi: never, gapLo: never, gapHi: never, endedBy: never}
}

// A store that rejects requests leaves many acquires indeterminate. Trying each of them at every
// position takes too many steps.
func TestInsertionWithManyIndeterminateReaders(t *testing.T) {
	sub := &subhistory{ordered: true}
	for c := range int32(16) {
		from := int64(c) * second
		sub.holds = append(sub.holds, reader(c, from, from+second/2))
		for k := range int64(12) {
			asked := from + (2+5*k)*second
			sub.indeterminate = append(sub.indeterminate, reader(c, asked, never))
			sub.observed = append(sub.observed, observation{client: c, lo: asked + second/4, hi: asked + second, attempt: int32(len(sub.observed))})
		}
	}
	writer := reader(16, 200*second, 201*second)
	writer.mode = history.Exclusive
	sub.holds = append(sub.holds, writer)
	if found, steps := sub.order(); found.kind == noConflict {
		t.Errorf("the search needs only %d steps, so this test is vacuous", steps)
	}
	var l linearizer
	if !l.orderWithIndeterminate(sub) {
		t.Error("no order was found")
	}
}

func TestInsertionPosition(t *testing.T) {
	writer := func(from, to int64) hold {
		w := reader(1, from, from)
		w.mode, w.endLo, w.endHi = history.Exclusive, to, to
		return w
	}
	late := writer(5*second, 6*second)
	late.takeHi = 8 * second
	late.endHi = 9 * second
	for _, c := range []struct {
		name  string
		holds []hold
		lo    int64
		hi    int64
		want  bool
	}{
		{"while nobody holds the lock", nil, 2 * second, 3 * second, true},
		{"before a writer", []hold{writer(5*second, 9*second)}, 2 * second, 6 * second, true},
		{"after a writer", []hold{writer(2*second, 4*second)}, 3 * second, 5 * second, true},
		{"during a writer", []hold{writer(2*second, 9*second)}, 3 * second, 5 * second, false},
		{"before a writer that may come later", []hold{late}, 7 * second, 7 * second, true},
		{"after a writer that came after an earlier hold", []hold{reader(0, second, second), writer(5*second, 6*second)}, 8 * second, 9 * second, true},
		{"before its invoke", nil, 0, second / 2, false},
	} {
		sub := &subhistory{ordered: true, holds: c.holds, indeterminate: []hold{reader(0, second, never)},
			observed: []observation{{client: 0, lo: c.lo, hi: c.hi}}}
		var l linearizer
		if got := l.orderWithIndeterminate(sub); got != c.want {
			t.Errorf("%s: order found: %v, want %v", c.name, got, c.want)
		}
		if found, _ := sub.order(); (found.kind == noConflict) != c.want {
			t.Errorf("%s: the full search disagrees: %+v", c.name, found)
		}
	}
}

// The same scenario as a history: readers are reported as holders long after their leases, each
// time after an indeterminate acquire.
func TestInsertionDecidesManyIndeterminateReaders(t *testing.T) {
	const clients, observer = 16, 16
	var h history.Events
	add := func(at int64, client, process int, phase history.Phase, holder int) {
		h = append(h, history.Event{At: at, Client: client, Process: process, Lock: "a", Op: history.OpAcquire, Phase: phase, Mode: history.Shared, Holder: holder, Held: holder > 0})
	}
	for c := range clients {
		from := int64(c) * second
		add(from, c, 100*c, history.Invoke, 0)
		add(from+second/2, c, 100*c, history.OK, 0)
		h[len(h)-1].Grant = int64(c + 1)
		for i, phase := range []history.Phase{history.Invoke, history.OK} {
			add(from+second*int64(6+i)/10, c, 100*c, phase, 0)
			h[len(h)-1].Op, h[len(h)-1].Grant = history.OpRelease, int64(c+1)
		}
		for k := range 12 {
			asked, process := from+int64(2+5*k)*second, 100*c+k+1
			add(asked, c, process, history.Invoke, 0)
			add(asked+second/8, c, process, history.Info, 0)
			add(asked+second/4, observer+c, 100*(observer+c), history.Invoke, 0)
			add(asked+second, observer+c, 100*(observer+c), history.Fail, c+1)
		}
	}
	add(290*second, 2*clients, 10_000, history.Invoke, 0)
	add(291*second, 2*clients, 10_000, history.OK, 0)
	h[len(h)-2].Mode, h[len(h)-1].Mode, h[len(h)-1].Grant = history.Exclusive, history.Exclusive, clients+1
	slices.SortStableFunc(h, func(a, b history.Event) int { return cmp.Compare(a.At, b.At) })
	p := history.Params{TTL: time.Second, End: 300 * time.Second, Promises: history.LeasePromises(time.Second, 0)}
	v := new(Checker).Check(t.Context(), p, h)
	if got, _ := v.Property(verdict.LockLinearizability); got.Verdict == verdict.Unknown || got.Verdict == verdict.Violation {
		t.Errorf("%s: %s", got.Verdict, got.Detail)
	}
}

// There are far more observations than the acquires can explain.
func TestInsertionStepLimit(t *testing.T) {
	const answers = 1 << 16
	sub := &subhistory{}
	for client := range int32(answers) {
		sub.observed = append(sub.observed, observation{client: client, lo: 1, hi: 2})
		if client < 2*insertSteps/answers {
			sub.indeterminate = append(sub.indeterminate, reader(client, 0, never))
		}
	}
	if new(linearizer).orderWithIndeterminate(sub) {
		t.Error("an order was found")
	}
}

// denseSubhistory returns a subhistory with up to four holds, and the given number of observations.
func denseSubhistory(r *rand.Rand, observed int) *subhistory {
	sub := &subhistory{tokens: r.IntN(2) == 0}
	sub.ordered = sub.tokens && r.IntN(3) > 0
	newHold := func(at int64) hold {
		h := reader(r.Int32N(2), at, at+r.Int64N(5))
		h.mode, h.grant = history.Mode(r.IntN(2)), -1
		return h
	}
	token, holds := uint64(0), r.Int64N(5)
	for i := range holds {
		h := newHold(2*i + r.Int64N(2))
		h.grant, h.endLo = int32(i), h.takeLo+r.Int64N(4)
		if token += 1 + r.Uint64N(3); sub.ordered || r.IntN(2) == 0 {
			h.token = token
		}
		switch r.IntN(3) {
		case 0:
			h.endHi = h.endLo + r.Int64N(3)
			h.endedBy = h.endHi
		case 1:
			h.gapLo = h.endLo + r.Int64N(2)
			h.gapHi = h.gapLo + 3
		}
		sub.holds = append(sub.holds, h)
	}
	if !sub.ordered {
		slices.SortStableFunc(sub.holds, func(a, b hold) int { return cmp.Compare(a.takeHi, b.takeHi) })
	}
	for range observed {
		lo := r.Int64N(2*holds + 4)
		sub.observed = append(sub.observed, observation{lo: lo, hi: lo + r.Int64N(3), client: r.Int32N(2)})
		if r.IntN(3) > 0 {
			sub.indeterminate = append(sub.indeterminate, newHold(r.Int64N(lo+1)))
		}
	}
	return sub
}

// exhaustive is a state of the search for an order that tries every hold next, with every end
// that explains another observation.
type exhaustive struct {
	placed, explained int      // sets of bits
	free              [2]int64 // by mode
	tokens            tokenState
}

func hasOrder(sub *subhistory) bool {
	return exhaustive{tokens: sub.before}.complete(sub, slices.Concat(sub.holds, sub.indeterminate))
}

func (s exhaustive) complete(sub *subhistory, all []hold) bool {
	if needed := 1<<len(sub.holds) - 1; s.placed&needed == needed && s.explained == 1<<len(sub.observed)-1 {
		return true
	}
	for i, h := range sub.holds {
		if s.placed&(1<<i) == 0 && s.free[h.mode] > h.takeHi {
			return false
		}
	}
	for i, h := range all {
		take := max(h.takeLo, s.free[h.mode])
		after, rises := s.tokens.next(h.client, h.token, h.mode, false)
		if s.placed&(1<<i) != 0 || take > h.takeHi || sub.tokens && !rises {
			continue
		}
		tried := -1
		for end := max(take, h.endLo); end <= min(h.endHi, 16); end++ {
			next := exhaustive{s.placed | 1<<i, s.explained, [2]int64{max(s.free[history.Exclusive], end), end}, after}
			if h.mode == history.Shared {
				next.free[history.Shared] = take
			}
			for k, n := range sub.observed {
				if n.client == h.client && take <= n.hi && end >= n.lo {
					next.explained |= 1 << k
				}
			}
			if next.explained == tried || end > h.gapLo && end < h.gapHi {
				continue
			}
			if tried = next.explained; next.complete(sub, all) {
				return true
			}
		}
	}
	return false
}

func TestSearchMatchesExhaustiveSearch(t *testing.T) {
	r := newRand(t)
	var l linearizer
	for i := range slow.Size(8_000, 100_000) {
		sub := denseSubhistory(r, i%5)
		want := hasOrder(sub)
		found, _ := sub.order()
		if (found.kind == noConflict) != want {
			t.Fatalf("order: %+v, but has an order: %v\n%+v", found, want, sub)
		}
		if got := !slices.ContainsFunc(sub.split(), func(p *subhistory) bool { return !hasOrder(p) }); got != want {
			t.Fatalf("the pieces have orders: %v, the whole: %v\n%+v", got, want, sub)
		}
		if l.orderWithIndeterminate(sub) && !want {
			t.Fatalf("the greedy search found an order that does not exist\n%+v", sub)
		}
		if sub.ordered && len(sub.observed) == 0 && sub.schedule() != found {
			t.Fatalf("with nothing to choose, schedule finds %+v and order %+v\n%+v", sub.schedule(), found, sub)
		}
		sub.pruneExplained()
		if sub.pruneIndeterminate(); hasOrder(sub) != want {
			t.Fatalf("pruning changed the result from %v\n%+v", want, sub)
		}
	}
}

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
	// When each hold can end, and by when a response shows that it has.
	"ends": func(_ *Checker, sub *subhistory, _ *history.Params) (all []string) {
		for _, h := range sub.holds {
			all = append(all, fmt.Sprintf("%d-%d gap %d-%d over %d ties %v", h.endLo, h.endHi, h.gapLo, h.gapHi, h.endedBy, sub.ties[h.grant]))
		}
		return all
	},
	// The number of holds, indeterminate acquires and observations of each segment.
	"pieces": func(_ *Checker, sub *subhistory, _ *history.Params) (all []string) {
		for _, p := range sub.split() {
			all = append(all, fmt.Sprintf("%d/%d/%d", len(p.holds), len(p.indeterminate), len(p.observed)))
		}
		return all
	},
	// The operations for porcupine, other than acquires that were granted.
	"steps": func(c *Checker, sub *subhistory, p *history.Params) (all []string) {
		for _, op := range operations(c.index.steps(sub, sub.selectAll(), p)) {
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
	// The position of the indeterminate acquire that explains the first observation.
	"insert": func(_ *Checker, sub *subhistory, _ *history.Params) (all []string) {
		sub.schedule()
		sub.insertFor(&sub.observed[0], insertion{})
		for _, h := range sub.holds {
			all = append(all, fmt.Sprint("c", h.client))
		}
		return all
	},
	"order": func(_ *Checker, sub *subhistory, _ *history.Params) []string {
		found, _ := sub.order()
		return []string{conflictText(found)}
	},
	// The holds, indeterminate acquires and observations that are searched with the second hold.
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

// A prefix that is worse in any one respect is dropped, whichever of the two comes first.
// Prefixes with different holds are both kept.
func TestSearchPrefixDominance(t *testing.T) {
	best := prefix{explained: []int32{1, 1}, used: []int32{0}}
	for i, c := range []struct {
		change func(*prefix)
		kept   int
	}{
		{func(*prefix) {}, 1},
		{func(s *prefix) { s.last++ }, 1},
		{func(s *prefix) { s.last, s.used = 1, nil }, 1}, // too late to use the acquire that it left unused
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
			o := orderSearch{sub: &subhistory{indeterminate: make([]hold, 2)}, next: []prefix{{first: 9}}}
			o.keep(&o.next, pair[0])
			o.keep(&o.next, pair[1])
			if kept := o.next[1:]; len(kept) != c.kept || c.kept == 1 && fmt.Sprint(kept[0]) != fmt.Sprint(best) {
				t.Errorf("case %d: kept %+v", i, kept)
			}
		}
	}
	o := orderSearch{next: make([]prefix, maxFrontier)}
	if o.keep(&o.next, prefix{first: 1}); len(o.next) != maxFrontier || o.steps != maxFrontier {
		t.Errorf("%d prefixes after %d steps", len(o.next), o.steps)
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
		{6, history.Exclusive, false, tokenState{6, 6, 0}}, {5, history.Exclusive, false, tokenState{}}, {0, history.Exclusive, false, tokenState{6, 6, 0}},
		{6, history.Shared, false, tokenState{6, 3, 0}}, {5, history.Shared, false, before}, {4, history.Shared, false, tokenState{}}, {0, history.Shared, false, before},
		{5, history.Exclusive, true, tokenState{5, 5, 0}}, {4, history.Exclusive, true, tokenState{}},
	} {
		if got, ok := before.next(0, c.token, c.mode, c.again); ok != (c.want != tokenState{}) || ok && got != c.want {
			t.Errorf("%+v: got %v, %v", c, got, ok)
		}
	}
	if got := before.after([]hold{{token: 6}, {token: 7, mode: history.Shared}}); got != (tokenState{7, 6, 0}) {
		t.Errorf("after a writer and a reader: %v", got)
	}
}

// The earliest position of an indeterminate acquire may leave a later observation unexplained.
func TestIndeterminateAcquireAtOtherPositions(t *testing.T) {
	writer := func(client int32, from, by int64) hold {
		h := reader(client, from, by)
		h.mode, h.grant = history.Exclusive, -1
		return h
	}
	lasting := func(h hold, until int64) hold {
		h.grant, h.endLo = 0, until
		return h
	}
	withToken := func(h hold, token uint64) hold {
		h.token = token
		return h
	}
	for name, sub := range map[string]*subhistory{
		"before a long wait": {
			holds:         []hold{lasting(writer(1, 17, 920), 314)},
			indeterminate: []hold{writer(0, 8, never)},
			observed:      []observation{{client: 0, lo: 822, hi: 826}, {client: 1, lo: 927, hi: 929}},
		},
		"as readers that share the one unused token": {
			tokens: true, ordered: true,
			holds:         []hold{withToken(lasting(writer(2, 0, 1), 2), 1), withToken(lasting(writer(2, 90, 91), 92), 3)},
			indeterminate: []hold{writer(0, 5, never), reader(0, 6, never), writer(1, 5, never), reader(1, 6, never)},
			observed:      []observation{{client: 0, lo: 20, hi: 21}, {client: 1, lo: 30, hi: 31}},
		},
		"after one that was observed earlier": {
			holds:         []hold{lasting(writer(2, 60, 99), 200)},
			indeterminate: []hold{writer(0, 40, never), writer(1, 30, never)},
			observed:      []observation{{client: 0, lo: 70, hi: 80}, {client: 1, lo: 75, hi: 85}, {client: 1, lo: 90, hi: 95}},
		},
	} {
		l := new(linearizer)
		if l.insertAll(sub, insertion{}) {
			t.Errorf("%s: the first try succeeds, so the history does not test the others", name)
		}
		if !l.orderWithIndeterminate(sub) {
			t.Errorf("%s: no order was found", name)
		}
	}
}
