package linearizability

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// linearizer holds the memory of the lock-linearizability checker.
type linearizer struct {
	part lockPart
	// searched counts the searches by porcupine since the checker was created, and
	// ordered is the largest number of steps that an ordering took.
	searched, ordered int

	// The holds of each client, as ofClient[starts[c]:starts[c+1]].
	starts, next, ofClient []int32
}

// lockLinearizability checks for each lock that a single lock could have given its
// answers, in some order.
func (c *Checker) lockLinearizability(ctx context.Context, p *history.Params) Property {
	if p.Promises.Holders > 1 {
		return c.fewLeases(p)
	}
	x := &c.index
	if why := nothingToAnswerFor(p); why != "" {
		if p.Promises.Release == history.ReleaseProvesGone && p.TTL > 0 {
			why = "cannot be checked without a shortest_lease or tokens"
		}
		return Property{Verdict: NotApplicable, Detail: why}
	}
	limit := newBudget(ctx)
	answers, unknown := 0, Property{}
	for lock := range x.locks {
		x.partOf(&c.lin.part, int32(lock), p)
		answers += len(c.lin.part.holds) + len(x.locks[lock].tries)
		c.countAnswers(&x.locks[lock], &p.Promises)
		if c.lin.greedyOrder(&c.lin.part).why == noConflict {
			continue
		}
		property := c.lin.decide(x, int32(lock), p, limit)
		switch property.Verdict {
		case Violation:
			return property
		case Unknown:
			unknown = property
		}
	}
	if unknown.Detail != "" {
		return unknown
	}
	return Property{Verdict: OK, Detail: "the answers to " + humanize.Counted(answers, "acquire") + " are linearizable"}
}

// countAnswers counts the acquires of a lock that were in progress while a conflicting grant
// certainly held it. Tokens are counted by tokenOrder.
func (c *Checker) countAnswers(l *lockIndex, p *history.Promises) {
	x := &c.index
	c.stretches = c.stretches[:0]
	for _, at := range l.grants {
		g := &x.grants[at]
		switch {
		case g.doubt != notExempt:
			x.tally.count(g.doubt)
		case g.releasePhase == history.Fail && !g.answeredByLock(p):
			x.tally.count(exemptMayHaveExpired)
		case g.releasePhase != history.OK && g.releasePhase != history.PhaseInvalid:
			// Even a release that failed may have ended the grant with an earlier attempt.
			x.tally.count(exemptUnknownOutcome)
		}
		switch to := g.hold(at, p).endLo; {
		case to > g.ok:
			c.stretches = append(c.stretches, stretch{g.ok, to, at, g.client, g.mode})
		case g.doubt == notExempt && g.expiry <= g.ok:
			x.tally.count(exemptMayHaveExpired)
		}
	}
	x.countContenders(l, c.stretches, p.NoRetake)
}

// decide judges a lock for which greedyOrder found a conflict.
func (l *linearizer) decide(x *index, lock int32, p *history.Params, limit *budget) Property {
	x.searchPartOf(&l.part, lock, p)
	unknown := Property{Verdict: OK}
	for _, piece := range l.part.split() {
		if l.orderWithIndeterminate(piece) {
			continue
		}
		found, steps := piece.order()
		l.ordered = max(l.ordered, steps)
		if found.why == noConflict {
			continue
		}
		l.searched++
		result, c := x.search(piece, lock, found, p, limit)
		switch result {
		case Violation:
			return x.violation(piece, lock, found, c, p)
		case Unknown:
			unknown = Property{Verdict: Unknown, Lock: x.locks[lock].name,
				Detail: fmt.Sprintf("%s: undecided: %s", x.locks[lock].name, limit.why)}
		}
	}
	return unknown
}

// split cuts a part where nothing is under way and the lock is certainly free, so that
// each piece can be judged by itself. A piece starts from the greatest token before it.
// If tokens are missing, that is unknown too, and there is only one piece.
func (part *lockPart) split() []*lockPart {
	if part.tokens && slices.ContainsFunc(part.holds, func(s hold) bool { return s.token == 0 }) {
		return []*lockPart{part}
	}
	type item struct {
		from, to int64
		index    int
		of       uint8 // 0 hold, 1 indeterminate acquire, 2 naming
	}
	bound := part.freeBy()
	items := make([]item, 0, len(part.holds)+len(part.indeterminate)+len(part.named))
	for i := range part.holds {
		s := &part.holds[i]
		items = append(items, item{s.takeLo, max(min(s.over, bound(s)), s.takeHi), i, 0})
	}
	for i := range part.indeterminate {
		m := &part.indeterminate[i]
		items = append(items, item{m.takeLo, max(bound(m), m.takeHi), i, 1})
	}
	for i := range part.named {
		items = append(items, item{part.named[i].lo, part.named[i].hi, i, 2})
	}
	slices.SortStableFunc(items, func(a, b item) int { return cmp.Compare(a.from, b.from) })
	piece := make([]int, len(part.holds))
	var pieces []*lockPart
	end := int64(-1)
	for _, it := range items {
		if it.from > end {
			pieces = append(pieces, &lockPart{tokens: part.tokens, ordered: part.ordered, ties: part.ties})
		}
		end = max(end, it.to)
		last := pieces[len(pieces)-1]
		switch it.of {
		case 0:
			piece[it.index] = len(pieces) - 1
		case 1:
			last.indeterminate = append(last.indeterminate, part.indeterminate[it.index])
		case 2:
			last.named = append(last.named, part.named[it.index])
		}
	}
	for i, s := range part.holds {
		pieces[piece[i]].holds = append(pieces[piece[i]].holds, s)
	}
	before := part.before
	for _, p := range pieces {
		p.before = before
		before = before.after(p.holds)
	}
	return pieces
}

// after returns the greatest tokens after all holds.
func (t tokens) after(holds []hold) tokens {
	for i := range holds {
		s := &holds[i]
		t.any = max(t.any, s.token)
		if s.mode == history.Exclusive {
			t.exclusive = max(t.exclusive, s.token)
		}
	}
	return t
}

// freeBy returns, for a hold, a time by which it has ended in every order: when a
// conflicting one, requested after its answer, was granted.
func (part *lockPart) freeBy() func(*hold) int64 {
	byCall := make([]int32, len(part.holds))
	for i := range byCall {
		byCall[i] = int32(i)
	}
	slices.SortFunc(byCall, func(a, b int32) int { return cmp.Compare(part.holds[a].takeLo, part.holds[b].takeLo) })
	all, writers := make([]int64, len(byCall)+1), make([]int64, len(byCall)+1)
	all[len(byCall)], writers[len(byCall)] = never, never
	for k := len(byCall) - 1; k >= 0; k-- {
		s := &part.holds[byCall[k]]
		all[k], writers[k] = min(all[k+1], s.takeHi), writers[k+1]
		if s.mode == history.Exclusive {
			writers[k] = min(writers[k], s.takeHi)
		}
	}
	return func(s *hold) int64 {
		k := sort.Search(len(byCall), func(k int) bool { return part.holds[byCall[k]].takeLo > s.takeHi })
		if s.mode == history.Shared {
			return writers[k]
		}
		return all[k]
	}
}

// nothingToAnswerFor says why no answer of the lock could be wrong, or returns "".
func nothingToAnswerFor(p *history.Params) string {
	if p.Promises.ShortestLease == 0 && p.Promises.Release != history.ReleaseProvesHeld && !p.Promises.Tokens {
		return "not promised: no shortest lease, no tokens, and a release proves nothing"
	}
	return ""
}
