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

// linearizer holds the buffers of the lock-linearizability checker.
type linearizer struct {
	sub subhistory
	// porcupineCalls counts the searches handed to porcupine since the checker was created.
	// maxSteps is the most steps that an orderSearch took.
	porcupineCalls, maxSteps int

	// The holds of each client, as ofClient[starts[c]:starts[c+1]].
	starts, next, ofClient []int32
}

// lockLinearizability checks that the operations on each lock are linearizable with respect to a
// sequential model of a lease lock.
func (c *Checker) lockLinearizability(ctx context.Context, p *history.Params) Property {
	if p.Promises.Holders > 1 {
		return c.semaphoreLeases(p)
	}
	x := &c.index
	if why := whyUncheckable(p); why != "" {
		if p.Promises.Release == history.ReleaseProvesGone && p.TTL > 0 {
			why = "cannot be checked without a shortest_lease or tokens"
		}
		return Property{Verdict: NotApplicable, Detail: why}
	}
	limit := newBudget(ctx)
	answers, unknown := 0, Property{}
	for lock := range x.locks {
		x.project(&c.search.sub, int32(lock), p)
		answers += len(c.search.sub.holds) + len(x.locks[lock].attempts)
		c.countResponses(&x.locks[lock], &p.Promises)
		if c.search.greedyOrder(&c.search.sub).kind == noConflict {
			continue
		}
		property := c.search.decide(x, int32(lock), p, limit)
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

// countResponses tallies the acquires of a lock that were in progress while a conflicting grant
// definitely held it. tokenOrder tallies the tokens.
func (c *Checker) countResponses(l *lockIndex, p *history.Promises) {
	x := &c.index
	c.spans = c.spans[:0]
	for _, at := range l.grants {
		g := &x.grants[at]
		switch {
		case g.doubt != notExempt:
			x.tally.count(g.doubt)
		case g.releasePhase == history.Fail && !g.releaseFailedInStore(p):
			x.tally.count(exemptMayHaveExpired)
		case g.releasePhase != history.OK && g.releasePhase != history.PhaseInvalid:
			// Even a release that failed may have ended the grant with an earlier attempt.
			x.tally.count(exemptUnknownOutcome)
		}
		switch to := g.hold(at, p).endLo; {
		case to > g.ok:
			c.spans = append(c.spans, span{g.ok, to, at, g.client, g.mode})
		case g.doubt == notExempt && g.expiry <= g.ok:
			x.tally.count(exemptMayHaveExpired)
		}
	}
	x.countContenders(l, c.spans, p.NoRetake)
}

// decide checks a lock for which greedyOrder found a conflict.
func (l *linearizer) decide(x *index, lock int32, p *history.Params, limit *budget) Property {
	x.projectPruned(&l.sub, lock, p)
	unknown := Property{Verdict: OK}
	for _, segment := range l.sub.split() {
		if l.orderWithIndeterminate(segment) {
			continue
		}
		found, steps := segment.order()
		l.maxSteps = max(l.maxSteps, steps)
		if found.kind == noConflict {
			continue
		}
		l.porcupineCalls++
		result, c := x.runPorcupine(segment, lock, found, p, limit)
		switch result {
		case Violation:
			return x.violation(segment, lock, found, c, p)
		case Unknown:
			unknown = Property{Verdict: Unknown, Lock: x.locks[lock].name,
				Detail: fmt.Sprintf("%s: undecided: %s", x.locks[lock].name, limit.exceeded)}
		}
	}
	return unknown
}

// split cuts sub wherever no operation is in flight and the lock is definitely free, so that each
// segment can be checked on its own. A segment starts from the greatest token before it. If any
// token is missing, that is unknown, and there is only one segment.
func (sub *subhistory) split() []*subhistory {
	if sub.tokens && slices.ContainsFunc(sub.holds, func(s hold) bool { return s.token == 0 }) {
		return []*subhistory{sub}
	}
	type item struct {
		from, to int64
		index    int
		of       uint8 // 0 hold, 1 indeterminate acquire, 2 observation
	}
	bound := sub.freeBy()
	items := make([]item, 0, len(sub.holds)+len(sub.indeterminate)+len(sub.observed))
	for i := range sub.holds {
		s := &sub.holds[i]
		items = append(items, item{s.takeLo, max(min(s.endedBy, bound(s)), s.takeHi), i, 0})
	}
	for i := range sub.indeterminate {
		m := &sub.indeterminate[i]
		items = append(items, item{m.takeLo, max(bound(m), m.takeHi), i, 1})
	}
	for i := range sub.observed {
		items = append(items, item{sub.observed[i].lo, sub.observed[i].hi, i, 2})
	}
	slices.SortStableFunc(items, func(a, b item) int { return cmp.Compare(a.from, b.from) })
	segment := make([]int, len(sub.holds))
	var segments []*subhistory
	end := int64(-1)
	for _, it := range items {
		if it.from > end {
			segments = append(segments, &subhistory{tokens: sub.tokens, ordered: sub.ordered, ties: sub.ties})
		}
		end = max(end, it.to)
		last := segments[len(segments)-1]
		switch it.of {
		case 0:
			segment[it.index] = len(segments) - 1
		case 1:
			last.indeterminate = append(last.indeterminate, sub.indeterminate[it.index])
		case 2:
			last.observed = append(last.observed, sub.observed[it.index])
		}
	}
	for i, s := range sub.holds {
		segments[segment[i]].holds = append(segments[segment[i]].holds, s)
	}
	before := sub.before
	for _, p := range segments {
		p.before = before
		before = before.after(p.holds)
	}
	return segments
}

// after returns the greatest tokens after all holds.
func (t tokenState) after(holds []hold) tokenState {
	for i := range holds {
		s := &holds[i]
		t.any = max(t.any, s.token)
		if s.mode == history.Exclusive {
			t.exclusive = max(t.exclusive, s.token)
		}
	}
	return t
}

// freeBy returns a function from a hold to a time by which it has ended in every linearization:
// the return of a conflicting grant that was requested after the hold's own return.
func (sub *subhistory) freeBy() func(*hold) int64 {
	byCall := make([]int32, len(sub.holds))
	for i := range byCall {
		byCall[i] = int32(i)
	}
	slices.SortFunc(byCall, func(a, b int32) int { return cmp.Compare(sub.holds[a].takeLo, sub.holds[b].takeLo) })
	all, writers := make([]int64, len(byCall)+1), make([]int64, len(byCall)+1)
	all[len(byCall)], writers[len(byCall)] = never, never
	for k := len(byCall) - 1; k >= 0; k-- {
		s := &sub.holds[byCall[k]]
		all[k], writers[k] = min(all[k+1], s.takeHi), writers[k+1]
		if s.mode == history.Exclusive {
			writers[k] = min(writers[k], s.takeHi)
		}
	}
	return func(s *hold) int64 {
		k := sort.Search(len(byCall), func(k int) bool { return sub.holds[byCall[k]].takeLo > s.takeHi })
		if s.mode == history.Shared {
			return writers[k]
		}
		return all[k]
	}
}

// whyUncheckable returns the reason why no response of the lock could be wrong, or "".
func whyUncheckable(p *history.Params) string {
	if p.Promises.ShortestLease == 0 && p.Promises.Release != history.ReleaseProvesHeld && !p.Promises.Tokens {
		return "not promised: no shortest lease, no tokens, and a release proves nothing"
	}
	return ""
}
