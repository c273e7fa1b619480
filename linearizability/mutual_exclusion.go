package linearizability

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// mutualExclusion checks that the belief intervals of conflicting grants do not overlap.
//
// A belief starts when the acquire returns or the lease is resumed. It ends at the first of:
// release invoked, local expiry, loss reported, crash, record modified externally. Otherwise it
// outlasts the history. With the intervals sorted by start, the longest overlap with an earlier
// interval is with the one that ends last:
//
//	c1 |=======================|          <- furthest end so far
//	c2      |====|
//	c3                |================|  overlap with c1
//
// It reports the first overlap, because later ones may be its consequences.
func (c *Checker) mutualExclusion(_ context.Context, p *history.Params) verdict.Property {
	if p.Promises.Holders > 1 {
		return c.semaphoreExclusion(p)
	}
	return c.checkOverlaps(p, c.index.beliefSpans)
}

// checkOverlaps checks that no conflicting beliefs of a lock overlap. beliefs appends them, sorted
// by start.
func (c *Checker) checkOverlaps(p *history.Params, beliefs func([]span, int32) []span) verdict.Property {
	x := &c.index
	first := noOverlap
	count, grants := 0, 0
	for i := range x.locks {
		grants += len(x.locks[i].grants)
		c.spans = beliefs(c.spans[:0], int32(i))
		x.countContenders(&x.locks[i], c.spans, p.Promises.NoRetake)
		o := x.firstOverlap(c.spans, p.Promises.NoRetake)
		if o == noOverlap {
			continue
		}
		count += c.countOverlaps(c.spans, p.Promises.NoRetake)
		if first == noOverlap || o.second.from < first.second.from {
			first = o
		}
	}
	if first == noOverlap {
		return verdict.Property{Verdict: verdict.OK, Detail: "no overlap in " + humanize.Counted(grants, "grant")}
	}
	return x.overlapViolation(first, count)
}

// span is the half-open interval [from, to) of one belief. If from equals to, it is an instant,
// and overlaps the beliefs that start before it and end after it.
type span struct {
	from, to int64
	grant    int32
	client   int32
	mode     history.Mode
}

// overlap is the intersection of two beliefs.
type overlap struct {
	first, second span
	size          int64
}

// noOverlap differs from every overlap, even one of an instant.
var noOverlap = overlap{size: -1}

// beliefSpans appends the beliefs of a lock, sorted by start, instants first.
func (x *index) beliefSpans(spans []span, lock int32) []span {
	for _, at := range x.locks[lock].grants {
		g := &x.grants[at]
		from, to := g.beliefStart, min(g.beliefEnd, orNever(g.tampered))
		switch {
		case to < g.beliefEnd:
			x.tally.count(exemptTampered)
			if to <= from {
				continue
			}
		case g.neverValid():
			x.tally.count(exemptNeverValid)
			continue
		}
		spans = append(spans, span{from, to, at, g.client, g.mode})
	}
	for _, b := range x.resumed {
		if g := &x.grants[b.grant]; g.lock == lock && b.to > b.from {
			spans = append(spans, span{b.from, b.to, b.grant, g.client, g.mode})
		}
	}
	if !slices.IsSortedFunc(spans, byStart) {
		slices.SortStableFunc(spans, byStart)
	}
	return spans
}

// neverValid reports whether g had expired or was lost when its last belief was to start.
func (g *grant) neverValid() bool {
	return g.beliefEnd == g.beliefStart && (g.endOp == history.OpExpire || g.endOp == history.OpLost)
}

func byStart(a, b span) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to)) }

// lastEnding tracks the two beliefs of different clients that end last among those seen.
type lastEnding struct {
	first, second span
}

func (f *lastEnding) add(s span) {
	switch {
	case s.to <= f.first.to && (s.client == f.first.client || s.to <= f.second.to):
	case s.to <= f.first.to:
		f.second = s
	case s.client == f.first.client:
		f.first = s
	default:
		f.first, f.second = s, f.first
	}
}

// rival returns the belief that ends last. If a client may reacquire its own lease, it must
// belong to a different client than s.
func (f *lastEnding) rival(s span, noRetake bool) span {
	if !noRetake && f.first.client == s.client {
		return f.second
	}
	return f.first
}

// rivals finds, among the beliefs seen, the conflicting one that ends last.
type rivals struct{ all, exclusive lastEnding }

func (r *rivals) add(s span) {
	r.all.add(s)
	if s.mode == history.Exclusive {
		r.exclusive.add(s)
	}
}

func (r *rivals) of(s span, noRetake bool) span {
	if s.mode == history.Shared {
		return r.exclusive.rival(s, noRetake)
	}
	return r.all.rival(s, noRetake)
}

// countContenders tallies the acquires that the lock could have granted wrongly: those in
// progress during a conflicting span of held, which is sorted by start.
func (x *index) countContenders(l *lockIndex, held []span, noRetake bool) {
	seen, rest := rivals{}, held
	count := func(call span) {
		for ; len(rest) > 0 && rest[0].from < call.to; rest = rest[1:] {
			seen.add(rest[0])
		}
		if seen.of(call, noRetake).to > call.from {
			x.tally.count(notExempt)
		}
	}
	for _, at := range l.grants {
		g := &x.grants[at]
		count(span{from: g.invoke, to: g.ok, client: g.client, mode: g.mode})
	}
	seen, rest = rivals{}, held
	for i := range l.attempts {
		if t := &l.attempts[i]; !t.inspect {
			count(span{from: t.call, to: t.finished, client: t.client, mode: t.mode})
		}
	}
}

func (x *index) firstOverlap(spans []span, noRetake bool) overlap {
	first := noOverlap
	var seen rivals
	for _, s := range spans {
		switch rival := seen.of(s, noRetake); {
		case rival.to > s.from:
			if first == noOverlap {
				first = overlap{first: rival, second: s, size: min(s.to, rival.to, x.end) - s.from}
			}
		case seen.of(s, true).to > s.from:
			x.tally.count(exemptOwnLease)
		case rival.to == s.from && rival != span{}:
			x.tally.count(exemptSameTime)
		}
		seen.add(s)
	}
	return first
}

// countOverlaps counts the overlapping pairs, except pairs of readers, and pairs of one client if
// it may reacquire its own lease.
func (c *Checker) countOverlaps(spans []span, noRetake bool) int {
	pairs := c.countConflicts(spans)
	if noRetake {
		return pairs
	}
	spans = slices.Clone(spans)
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Compare(a.client, b.client) })
	for len(spans) > 0 {
		n := slices.IndexFunc(spans, func(s span) bool { return s.client != spans[0].client })
		if n < 0 {
			n = len(spans)
		}
		pairs -= c.countConflicts(spans[:n])
		spans = spans[n:]
	}
	return pairs
}

func (c *Checker) countConflicts(spans []span) int {
	return c.countPairs(spans, func(history.Mode) bool { return true }) -
		c.countPairs(spans, func(m history.Mode) bool { return m == history.Shared })
}

// countPairs counts the pairs of overlapping beliefs among those for which counts is true.
// For each belief these are the ones that started earlier, minus those that had ended.
func (c *Checker) countPairs(spans []span, counts func(history.Mode) bool) int {
	c.ends = c.ends[:0]
	for _, s := range spans {
		if counts(s.mode) && s.to > s.from {
			c.ends = append(c.ends, s.to)
		}
	}
	slices.Sort(c.ends)
	pairs, started := 0, 0
	for _, s := range spans {
		if counts(s.mode) {
			ended := sort.Search(len(c.ends), func(i int) bool { return c.ends[i] > s.from })
			pairs += started - ended
			if s.to > s.from {
				started++
			}
		}
	}
	return pairs
}

func (x *index) overlapViolation(o overlap, count int) verdict.Property {
	a, b := &x.grants[o.first.grant], &x.grants[o.second.grant]
	until := "-" + humanize.Time(o.first.to)
	if o.first.to == never {
		until = " to the end of the run"
	}
	event, acquired := b.okEvent, "acquired it"
	if o.second.from != b.ok {
		acquired = "still held it"
		event = x.resumedAt(o.second)
		if event != b.okEvent {
			acquired = "considered it valid again"
		}
	}
	size := humanize.Time(o.size)
	if o.size == 0 {
		size = "at that instant"
	}
	detail := fmt.Sprintf("c%d held %s%s %s%s (grant %d); c%d %s%s at %s (grant %d): overlap %s",
		a.client, x.locks[a.lock].name, modeNote(a.mode), humanize.Time(o.first.from), until, a.id,
		b.client, acquired, modeNote(b.mode), humanize.Time(o.second.from), b.id, size)
	detail += countNote("first", count)
	events := []int{int(a.okEvent), int(b.okEvent), int(event)}
	for _, end := range []int32{a.endEvent, b.endEvent} {
		if end >= 0 {
			events = append(events, int(end))
		}
	}
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: x.locks[a.lock].name, At: o.second.from, Count: count,
		Size: o.size, Events: sortedUnique(events)}
}

// resumedAt returns the event that resumed a belief at the start of s, or else that of its grant.
func (x *index) resumedAt(s span) int32 {
	for _, b := range x.resumed {
		if b.grant == s.grant && x.h[b.resumeEvent].At == s.from {
			return b.resumeEvent
		}
	}
	return x.grants[s.grant].okEvent
}

// semaphoreExclusion is mutualExclusion for a semaphore: at most Holders clients believe that
// they hold the lock at any time. The first excess starts with a belief, and ends with the
// earliest end among that belief and the others that end last:
//
//	c1 |======================|
//	c2      |=================== - -
//	c3           |======|
//	c4              |===============|    two holders: too many until c1 ends
func (c *Checker) semaphoreExclusion(p *history.Params) verdict.Property {
	return c.checkPermits(p, "held", c.index.beliefSpans)
}

// semaphoreLeases is lockLinearizability for a semaphore: at most Holders grants are within their
// promised leases at any time, even if a holder has crashed or was notified of a loss.
func (c *Checker) semaphoreLeases(p *history.Params) verdict.Property {
	if p.Promises.ShortestLease == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: a permit may expire at any time"}
	}
	x := &c.index
	return c.checkPermits(p, "had unexpired leases of", func(leases []span, lock int32) []span {
		for _, at := range x.locks[lock].grants {
			g := &x.grants[at]
			to := max(g.keptMode, min(g.expiry, g.hold(at, &p.Promises).endLo))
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
func (c *Checker) checkPermits(p *history.Params, verb string, intervals func([]span, int32) []span) verdict.Property {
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
		return verdict.Property{Verdict: verdict.OK, Detail: fmt.Sprintf("never more than %d holders in %s",
			p.Promises.Holders, humanize.Counted(len(x.grants), "grant"))}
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

func (x *index) tooManyHoldersViolation(holders []span, verb string, size int64, count, limit int) verdict.Property {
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
	detail += countNote("first", count)
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: lock, At: last.from, Count: count, Size: size, Events: sortedUnique(events)}
}
