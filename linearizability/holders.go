package linearizability

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// semaphoreExclusion is mutualExclusion for a semaphore: at most Holders clients believe that
// they hold the lock at any time. The first excess starts with a belief, and ends with the
// earliest end among that belief and the others that end last:
//
//	c1 |======================|
//	c2      |=================== - -
//	c3           |======|
//	c4              |===============|    two holders: too many until c1 ends
func (c *Checker) semaphoreExclusion(p *history.Params) Property {
	return c.checkPermits(p, "held", c.index.beliefSpans)
}

// semaphoreLeases is lockLinearizability for a semaphore: at most Holders grants are within their
// promised leases at any time, even if a holder has crashed or was notified of a loss.
func (c *Checker) semaphoreLeases(p *history.Params) Property {
	if p.Promises.ShortestLease == 0 {
		return Property{Verdict: NotApplicable, Detail: "not promised: a permit may expire at any time"}
	}
	x := &c.index
	return c.checkPermits(p, "had unexpired leases of", func(leases []span, lock int32) []span {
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
				leases = append(leases, span{g.ok, to, at, g.client, g.mode})
			}
		}
		slices.SortStableFunc(leases, byStart)
		return leases
	})
}

// checkPermits checks that at most Holders intervals of a lock overlap. intervals appends them,
// sorted by start, and verb describes them in the message.
func (c *Checker) checkPermits(p *history.Params, verb string, intervals func([]span, int32) []span) Property {
	x := &c.index
	first, length, count := []span(nil), noOverlap.size, 0
	allButOne, distinct := p.Promises, p.Promises
	allButOne.Holders--
	distinct.NoRetake = true
	for lock := range x.locks {
		c.spans = intervals(c.spans[:0], int32(lock))
		var held []span // the last to end is first
		var full []span // when no permit was free
		for _, s := range c.spans {
			held = slices.DeleteFunc(held, func(h span) bool { return h.to <= s.from })
			if others := blockers(held, s, &p.Promises); others != nil {
				count++
				if size := min(s.to, others[len(others)-1].to, x.end) - s.from; len(first) == 0 || s.from < first[len(first)-1].from {
					first, length = slices.Concat(others, []span{s}), size
				}
			} else if !p.Promises.NoRetake && blockers(held, s, &distinct) != nil {
				x.tally.count(exemptOwnLease)
			}
			if others := blockers(held, s, &allButOne); others != nil {
				full = append(full, span{from: s.from, to: min(s.to, others[len(others)-1].to)})
			}
			at, _ := slices.BinarySearchFunc(held, s, func(a, b span) int { return cmp.Compare(b.to, a.to) })
			held = slices.Insert(held, at, s)
		}
		x.countContenders(&x.locks[lock], full, true)
	}
	if count == 0 {
		return Property{Verdict: OK, Detail: fmt.Sprintf("never more than %d holders in %s", p.Promises.Holders, humanize.Counted(len(x.grants), "grant"))}
	}
	return x.tooManyHoldersViolation(first, verb, length, count, p.Promises.Holders)
}

// blockers returns the beliefs that leave no permit for s, or nil if a permit is free. held must
// be sorted by descending end, so that it picks those that end last. All readers share one
// permit, as do the beliefs of one client if it may reacquire its own lease.
func blockers(held []span, s span, p *history.Promises) []span {
	var writers, readers []span
	for _, h := range held {
		same := func(o span) bool { return !p.NoRetake && o.client == h.client }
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
			return byEndDescending(append(writers, readers[:min(1, len(readers))]...))
		}
	}
	return nil
}

// byEndDescending sorts beliefs by descending end.
func byEndDescending(all []span) []span {
	slices.SortStableFunc(all, func(a, b span) int { return cmp.Compare(b.to, a.to) })
	return all
}

func (x *index) tooManyHoldersViolation(holders []span, verb string, size int64, count, limit int) Property {
	last := holders[len(holders)-1]
	slices.SortStableFunc(holders, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	var holder []string
	var events []int
	for _, s := range holders {
		g := &x.grants[s.grant]
		holder = append(holder, fmt.Sprintf("c%d from %s%s (grant %d)", s.client, humanize.Time(s.from), modeNote(s.mode), g.id))
		events = append(events, int(g.okEvent))
		if g.endEvent >= 0 {
			events = append(events, int(g.endEvent))
		}
	}
	lock := x.locks[x.grants[last.grant].lock].name
	detail := fmt.Sprintf("%d clients %s %s for %s, limit %d: %s", len(holders), verb, lock, humanize.Time(size), limit, strings.Join(holder, ", "))
	if count > 1 {
		detail += fmt.Sprintf(" (the first of %d)", count)
	}
	return Property{Verdict: Violation, Detail: detail, Lock: lock, At: last.from, Count: count, Size: size, Events: sortedUnique(events)}
}
