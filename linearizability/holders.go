package linearizability

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// fewHolders is mutualExclusion for a semaphore: at no time do more than Holders clients believe
// that they hold the lock. As with one holder, the first such time begins with a belief, and ends
// with the first end among it and those others that end last:
//
//	c1 |======================|
//	c2      |=================== - -
//	c3           |======|
//	c4              |===============|    two holders: too many until c1 ends
func (c *Checker) fewHolders(p *history.Params) Property {
	return c.countHolders(p, "held", c.index.stretchesOf)
}

// fewLeases is lockLinearizability for a semaphore: at no time are more than Holders grants within
// their promised leases, even if a holder has crashed or was told that it lost the lock.
func (c *Checker) fewLeases(p *history.Params) Property {
	if p.Promises.ShortestLease == 0 {
		return Property{Verdict: NotApplicable, Detail: "not promised: a permit may expire at any time"}
	}
	x := &c.index
	return c.countHolders(p, "had unexpired leases of", func(leases []stretch, lock int32) []stretch {
		for _, at := range x.locks[lock].grants {
			g := &x.grants[at]
			to := min(g.expiry, g.hold(at, &p.Promises).endLo)
			switch {
			case g.doubt != notExempt:
				x.tally.count(g.doubt)
			case g.expiry < g.ok:
				x.tally.count(exemptMayHaveExpired)
			}
			if to >= g.ok {
				leases = append(leases, stretch{g.ok, to, at, g.client, g.mode})
			}
		}
		slices.SortStableFunc(leases, byStart)
		return leases
	})
}

// countHolders checks that no more than Holders intervals of a lock overlap. intervals appends
// them, sorted by start, and verb says what they are.
func (c *Checker) countHolders(p *history.Params, verb string, intervals func([]stretch, int32) []stretch) Property {
	x := &c.index
	first, length, count := []stretch(nil), noOverlap.size, 0
	allButOne, distinct := p.Promises, p.Promises
	allButOne.Holders--
	distinct.NoRetake = true
	for lock := range x.locks {
		c.stretches = intervals(c.stretches[:0], int32(lock))
		var held []stretch // the last to end is first
		var full []stretch // when no place was left
		for _, s := range c.stretches {
			held = slices.DeleteFunc(held, func(h stretch) bool { return h.to <= s.from })
			if others := beside(held, s, &p.Promises); others != nil {
				count++
				if size := min(s.to, others[len(others)-1].to, x.end) - s.from; len(first) == 0 || s.from < first[len(first)-1].from {
					first, length = slices.Concat(others, []stretch{s}), size
				}
			} else if !p.Promises.NoRetake && beside(held, s, &distinct) != nil {
				x.tally.count(exemptOwnLease)
			}
			if others := beside(held, s, &allButOne); others != nil {
				full = append(full, stretch{from: s.from, to: min(s.to, others[len(others)-1].to)})
			}
			at, _ := slices.BinarySearchFunc(held, s, func(a, b stretch) int { return cmp.Compare(b.to, a.to) })
			held = slices.Insert(held, at, s)
		}
		x.countContenders(&x.locks[lock], full, true)
	}
	if count == 0 {
		return Property{Verdict: OK, Detail: fmt.Sprintf("never more than %d holders in %s", p.Promises.Holders, humanize.Counted(len(x.grants), "grant"))}
	}
	return x.crowdProperty(first, verb, length, count, p.Promises.Holders)
}

// beside returns the beliefs that leave no place for s, or nil if there is one. Of those held, it
// chooses the last to end, which must be sorted in this way. All readers share one place, and so do
// the beliefs of one client if it may be granted its own lease again.
func beside(held []stretch, s stretch, p *history.Promises) []stretch {
	var writers, readers []stretch
	for _, h := range held {
		same := func(o stretch) bool { return !p.NoRetake && o.client == h.client }
		switch {
		case same(s) || slices.ContainsFunc(writers, same):
			continue
		case h.mode == history.Exclusive:
			writers = append(writers, h)
			readers = slices.DeleteFunc(readers, same)
		case s.mode == history.Exclusive:
			readers = append(readers, h)
		}
		if len(writers)+min(1, len(readers)) == p.Holders {
			return inOrder(append(writers, readers[:min(1, len(readers))]...))
		}
	}
	return nil
}

// inOrder sorts beliefs by their end, the last first.
func inOrder(all []stretch) []stretch {
	slices.SortStableFunc(all, func(a, b stretch) int { return cmp.Compare(b.to, a.to) })
	return all
}

func (x *index) crowdProperty(crowd []stretch, verb string, size int64, count, limit int) Property {
	last := crowd[len(crowd)-1]
	slices.SortStableFunc(crowd, func(a, b stretch) int { return cmp.Compare(a.from, b.from) })
	var who []string
	var events []int
	for _, s := range crowd {
		g := &x.grants[s.grant]
		who = append(who, fmt.Sprintf("c%d from %s%s (grant %d)", s.client, humanize.Time(s.from), modeNote(s.mode), g.id))
		events = append(events, int(g.okAt))
		if g.endAt >= 0 {
			events = append(events, int(g.endAt))
		}
	}
	lock := x.locks[x.grants[last.grant].lock].name
	detail := fmt.Sprintf("%d clients %s %s for %s, limit %d: %s", len(crowd), verb, lock, humanize.Time(size), limit, strings.Join(who, ", "))
	if count > 1 {
		detail += fmt.Sprintf(" (the first of %d)", count)
	}
	return Property{Verdict: Violation, Detail: detail, Lock: lock, At: last.from, Count: count, Size: size, Events: rising(events)}
}
