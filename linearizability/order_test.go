package linearizability

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/slow"
)

// denseScript returns a few calls within a few nanoseconds, so that most times coincide with a
// boundary of something else.
func denseScript(r *rand.Rand) string {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	s := "TTL=4 NoRetake ShortestLease=4 ShortestBelief=" + pick("2", "9") + " Release=" + pick("held", "gone", "nothing") + pick("", " Tokens")
	now := 0
	span := func() string {
		from := now + r.IntN(2)
		now = from + r.IntN(3)
		return fmt.Sprintf(" %d-%d", from, now)
	}
	until := func() string { return pick("", " Until=-1", fmt.Sprint(" Until=", now+1)) }
	for i := range 1 + r.IntN(3) {
		c := pick(" c0", " c1")
		s += "; acquire" + c + span() + pick("", "", " shared") + fmt.Sprint(" Token=", max(0, 2*i+r.IntN(4)))
		if r.IntN(3) == 0 {
			s += "; renew" + c + span() + pick("", " fail")
		}
		if r.IntN(4) > 0 {
			failed := r.IntN(3) == 0
			if !failed {
				now++ // else the plain checker lets the release precede its own grant
			}
			if s += "; release" + c + span(); failed {
				s += " fail"
			} else {
				s += pick("", " info"+until())
			}
		}
		now = max(0, now+1-r.IntN(4))
	}
	end := now + 2
	for range r.IntN(3) {
		now = r.IntN(1 + end/2)
		s += "; acquire" + pick(" c0", " c1") + span()
		s += " info" + pick("", " shared") + until()
	}
	for range r.IntN(3) {
		now = r.IntN(end)
		s += "; acquire c2" + span() + " fail Holder=" + pick("1", "2")
	}
	return s
}

func TestDenseHistoriesAgainstPlainChecker(t *testing.T) {
	r, found := rand.New(rand.NewPCG(1, 1)), map[Status]int{}
	n := slow.Size(2_000, 20_000)
	for range n {
		p, h := historytest.Parse(denseScript(r))
		found[compareWithPlain(t, p, h)]++
	}
	if found[OK] < n/5 || found[Violation] < n/5 {
		t.Errorf("the histories are one-sided: %v", found)
	}
}

// densePart returns a part with up to four holds, and the given number of answers that name a holder.
func densePart(r *rand.Rand, observed int) *subhistory {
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
// that explains another answer.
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
		after, rises := s.tokens.next(h.token, h.mode, false)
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

func TestOrderAgainstExhaustiveSearch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var l linearizer
	for i := range slow.Size(8_000, 100_000) {
		sub := densePart(r, i%5)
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
