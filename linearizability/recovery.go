package linearizability

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// recovery checks that a lock is back to one holder within Promises.Recovery of an incident: a
// loss of acknowledged writes, or an external modification of its record. It is mutual exclusion
// from that deadline until the next incident. Unlike in mutualExclusion, a modification of the
// record ends no belief.
//
//	            incident
//	c0  |==========|=======Recovery|======|
//	c1                |===================== - -
//	                   allowed      wrong
func (c *Checker) recovery(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	limit := int64(p.Promises.Recovery)
	switch {
	case limit == 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: after a lost write, two holders may remain"}
	case p.Promises.FencedOnly:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "cannot be checked: holders of this lock may overlap at any time"}
	}
	incidents, found := make([][]int64, len(x.locks)), false
	for i := range x.locks {
		incidents[i] = x.incidents(&x.locks[i], p)
		found = found || len(incidents[i]) > 0
	}
	if !found {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "no write was lost and no record was changed from outside"}
	}
	recovered := func(spans []span, lock int32) []span { return x.recoveredSpans(spans, lock, incidents[lock], limit) }
	var property verdict.Property
	if p.Promises.Holders > 1 {
		property = c.checkPermits(p, "held", recovered)
	} else {
		property = c.checkOverlaps(p, recovered)
	}
	if property.Verdict != verdict.Violation {
		return verdict.Property{Verdict: verdict.OK, Detail: "no overlap later than " + humanize.Time(limit) + " after a lost write or a change from outside"}
	}
	lock := x.byName[property.Lock]
	next, _ := slices.BinarySearch(incidents[lock], property.At+1)
	at, what := incidents[lock][next-1], "the store lost writes"
	if slices.Contains(x.locks[lock].tampered, at) {
		what = "the record was changed from outside"
	}
	property.Detail = fmt.Sprintf("%s at %s, and after the limit of %s, %s", what, humanize.Time(at), humanize.Time(limit), property.Detail)
	return property
}

// incidents returns, in order, the times at which a lock's record may have changed without a
// write by its clients.
func (x *index) incidents(l *lockIndex, p *history.Params) []int64 {
	times := slices.Clone(l.tampered)
	for _, at := range p.LostWrites {
		if int64(at) <= x.end {
			times = append(times, int64(at))
		}
	}
	slices.Sort(times)
	return slices.Compact(times)
}

// recoveredSpans appends the parts of a lock's beliefs that lie between their client's deadline
// after an incident and the next incident, sorted by start.
func (x *index) recoveredSpans(spans []span, lock int32, incidents []int64, limit int64) []span {
	add := func(s span) {
		next, _ := slices.BinarySearch(incidents, s.from+1)
		why := notExempt
		for i := max(0, next-1); i < len(incidents) && (i < next || incidents[i] < s.to); i++ {
			part, due := s, x.deadline(s.client, incidents[i], limit)
			if i+1 < len(incidents) {
				part.to = min(s.to, incidents[i+1])
			}
			switch {
			case s.from < incidents[i]+limit:
				why = exemptRecovering
			case s.from < due:
				why = exemptStalled
			}
			part.from = max(s.from, due)
			if due < min(part.to, x.end) {
				spans = append(spans, part)
			}
		}
		if why != notExempt {
			x.tally.count(why)
		}
	}
	for _, at := range x.locks[lock].grants {
		if g := &x.grants[at]; !g.neverValid() {
			add(span{g.beliefStart, g.beliefEnd, at, g.client, g.mode})
		}
	}
	for _, b := range x.resumed {
		if g := &x.grants[b.grant]; g.lock == lock && b.to > b.from {
			add(span{b.from, b.to, b.grant, g.client, g.mode})
		}
	}
	slices.SortStableFunc(spans, byStart)
	return spans
}
