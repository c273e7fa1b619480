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

// mutualExclusion checks that the belief intervals of conflicting grants do not overlap.
//
// A belief begins when the acquire or resume returns ok, and ends with the first of:
// release invoked, end of validity, loss reported, crash, record changed from outside. Without
// these it outlasts the recording. The intervals are sorted by start, so the longest overlap of
// one with an earlier one is with the one that ends last:
//
//	c1 |=======================|          <- furthest end so far
//	c2      |====|
//	c3                |================|  overlap with c1
//
// It reports the first overlap, because later ones may be its consequences.
func (c *Checker) mutualExclusion(_ context.Context, p *history.Params) Property {
	if p.Promises.Holders > 1 {
		return c.fewHolders(p)
	}
	x := &c.index
	first := noOverlap
	count, grants := 0, 0
	for i := range x.locks {
		grants += len(x.locks[i].grants)
		c.stretches = x.stretchesOf(c.stretches[:0], int32(i))
		x.countContenders(&x.locks[i], c.stretches, p.Promises.NoRetake)
		o := x.firstOverlap(c.stretches, p.Promises.NoRetake)
		if o == noOverlap {
			continue
		}
		count += c.countOverlaps(c.stretches, p.Promises.NoRetake)
		if first == noOverlap || o.second.from < first.second.from {
			first = o
		}
	}
	if first == noOverlap {
		return Property{Verdict: OK, Detail: "no overlap in " + humanize.Counted(grants, "grant")}
	}
	return x.overlapProperty(first, count)
}

// stretch is the interval of one belief; to is excluded. If from equals to, it is an instant,
// and overlaps with the beliefs that begin before it and end after it.
type stretch struct {
	from, to int64
	grant    int32
	client   int32
	mode     history.Mode
}

// overlap is the time for which two beliefs overlapped.
type overlap struct {
	first, second stretch
	size          int64
}

// noOverlap differs from every overlap, even one of an instant.
var noOverlap = overlap{size: -1}

// stretchesOf appends the beliefs of a lock, sorted by start, instants first.
func (x *index) stretchesOf(stretches []stretch, lock int32) []stretch {
	for _, at := range x.locks[lock].grants {
		g := &x.grants[at]
		from, to := g.believes, min(g.beliefEnd, orNever(g.tampered))
		switch {
		case to < g.beliefEnd:
			if x.tally.count(exemptTampered); to <= from {
				continue
			}
		case to == from && (g.endOp == history.OpExpire || g.endOp == history.OpLost):
			x.tally.count(exemptNeverValid)
			continue
		}
		stretches = append(stretches, stretch{from, to, at, g.client, g.mode})
	}
	for _, b := range x.beliefs {
		if g := &x.grants[b.grant]; g.lock == lock && b.to > b.from {
			stretches = append(stretches, stretch{b.from, b.to, b.grant, g.client, g.mode})
		}
	}
	if !slices.IsSortedFunc(stretches, byStart) {
		slices.SortStableFunc(stretches, byStart)
	}
	return stretches
}

func byStart(a, b stretch) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to)) }

// furthest holds the two beliefs of different clients that end last among those seen.
type furthest struct {
	first, second stretch
}

func (f *furthest) add(s stretch) {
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

// rival returns the belief that ends last. If a client may be granted its own lease again,
// it must belong to a different client than s.
func (f *furthest) rival(s stretch, noRetake bool) stretch {
	if !noRetake && f.first.client == s.client {
		return f.second
	}
	return f.first
}

// rivals finds, among the beliefs seen, the one that conflicts with another for longest.
type rivals struct{ all, exclusive furthest }

func (r *rivals) add(s stretch) {
	r.all.add(s)
	if s.mode == history.Exclusive {
		r.exclusive.add(s)
	}
}

func (r *rivals) of(s stretch, noRetake bool) stretch {
	if s.mode == history.Shared {
		return r.exclusive.rival(s, noRetake)
	}
	return r.all.rival(s, noRetake)
}

// countContenders counts as checked the acquires that the lock could have granted wrongly:
// those in progress during one of held, which are sorted by start, that conflicts with them.
func (x *index) countContenders(l *lockIndex, held []stretch, noRetake bool) {
	seen, rest := rivals{}, held
	count := func(call stretch) {
		for ; len(rest) > 0 && rest[0].from < call.to; rest = rest[1:] {
			seen.add(rest[0])
		}
		if seen.of(call, noRetake).to > call.from {
			x.tally.count(notExempt)
		}
	}
	for _, at := range l.grants {
		g := &x.grants[at]
		count(stretch{from: g.invoke, to: g.ok, client: g.client, mode: g.mode})
	}
	seen, rest = rivals{}, held
	for i := range l.tries {
		if t := &l.tries[i]; !t.inspect {
			count(stretch{from: t.call, to: t.answered, client: t.client, mode: t.mode})
		}
	}
}

func (x *index) firstOverlap(stretches []stretch, noRetake bool) overlap {
	first := noOverlap
	var seen rivals
	for _, s := range stretches {
		switch rival := seen.of(s, noRetake); {
		case rival.to > s.from:
			if first == noOverlap {
				first = overlap{first: rival, second: s, size: min(s.to, rival.to, x.end) - s.from}
			}
		case seen.of(s, true).to > s.from:
			x.tally.count(exemptOwnLease)
		case rival.to == s.from && rival != stretch{}:
			x.tally.count(exemptSameTime)
		}
		seen.add(s)
	}
	return first
}

// countOverlaps counts the conflicting pairs: those that overlap, except two readers, and
// except two of one client if it may be granted its own lease again.
func (c *Checker) countOverlaps(stretches []stretch, noRetake bool) int {
	pairs := c.countConflicts(stretches)
	if noRetake {
		return pairs
	}
	stretches = slices.Clone(stretches)
	slices.SortStableFunc(stretches, func(a, b stretch) int { return cmp.Compare(a.client, b.client) })
	for len(stretches) > 0 {
		n := slices.IndexFunc(stretches, func(s stretch) bool { return s.client != stretches[0].client })
		if n < 0 {
			n = len(stretches)
		}
		pairs -= c.countConflicts(stretches[:n])
		stretches = stretches[n:]
	}
	return pairs
}

func (c *Checker) countConflicts(stretches []stretch) int {
	return c.countPairs(stretches, func(history.Mode) bool { return true }) -
		c.countPairs(stretches, func(m history.Mode) bool { return m == history.Shared })
}

// countPairs counts the pairs of overlapping beliefs among those for which counts is true.
// For each belief these are the ones that started earlier, minus those that had ended.
func (c *Checker) countPairs(stretches []stretch, counts func(history.Mode) bool) int {
	c.ends = c.ends[:0]
	for _, s := range stretches {
		if counts(s.mode) && s.to > s.from {
			c.ends = append(c.ends, s.to)
		}
	}
	slices.Sort(c.ends)
	pairs, started := 0, 0
	for _, s := range stretches {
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

func (x *index) overlapProperty(o overlap, count int) Property {
	a, b := &x.grants[o.first.grant], &x.grants[o.second.grant]
	until := "-" + humanize.Time(o.first.to)
	if o.first.to == never {
		until = " to the end of the run"
	}
	event, acquired := b.okAt, "acquired it"
	if o.second.from != b.ok {
		event, acquired = x.resumedAt(o.second), "considered it valid again"
	}
	size := humanize.Time(o.size)
	if o.size == 0 {
		size = "at that instant"
	}
	detail := fmt.Sprintf("c%d held %s%s %s%s (grant %d); c%d %s%s at %s (grant %d): overlap %s",
		a.client, x.locks[a.lock].name, modeNote(a.mode), humanize.Time(o.first.from), until, a.id,
		b.client, acquired, modeNote(b.mode), humanize.Time(o.second.from), b.id, size)
	if count > 1 {
		detail += fmt.Sprintf(" (the first of %d)", count)
	}
	events := []int{int(a.okAt), int(b.okAt), int(event)}
	for _, end := range []int32{a.endAt, b.endAt} {
		if end >= 0 {
			events = append(events, int(end))
		}
	}
	return Property{Verdict: Violation, Detail: detail, Lock: x.locks[a.lock].name, At: o.second.from, Count: count,
		Size: o.size, Events: rising(events)}
}

// resumedAt returns the event that resumed a belief.
func (x *index) resumedAt(s stretch) int32 {
	for _, b := range x.beliefs {
		if b.grant == s.grant && x.h[b.resumeAt].At == s.from {
			return b.resumeAt
		}
	}
	return x.grants[s.grant].okAt
}

func modeNote(m history.Mode) string {
	if m == history.Shared {
		return " (shared)"
	}
	return ""
}

// rising sorts event positions and removes duplicates.
func rising(events []int) []int {
	slices.Sort(events)
	return slices.Compact(events)
}
