package linearizability

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// validAnswers checks that a lease reports itself valid exactly as long as its holder believes
// that it is. A loss may be recorded up to NoticeSlack after the lease reports it.
//
//	belief  |==================|
//	ask          no (wrong)        yes (wrong)
func (c *Checker) validAnswers(_ context.Context, p *history.Params) Property {
	x := &c.index
	asked, count := 0, 0
	property := Property{}
	tracker := x.newValidityTracker(p)
	for i := range x.h {
		e := &x.h[i]
		tracker.observe(e)
		if e.Op != history.OpAsk {
			continue
		}
		asked++
		at, _ := x.byGrant.get(e.Grant)
		g := &x.grants[at]
		since := e.At
		if e.Since != 0 {
			since = e.Since
		}
		wrong := property
		if e.Value > 0 {
			wrong = x.validAfterEnd(i, at, g, since)
		} else {
			wrong = x.invalidWhileHeld(i, at, g, since, int64(p.NoticeSlack))
		}
		if wrong.Verdict != Violation {
			wrong = tracker.check(i, at, since)
		}
		if wrong.Verdict != Violation {
			continue
		}
		if count == 0 {
			property = wrong
		}
		count++
	}
	x.tally[notExempt] = asked - x.tally[exemptRunEnded] - x.tally[exemptStalled]
	switch {
	case asked == 0:
		return Property{Verdict: NotApplicable, Detail: "no lease was asked whether it is valid"}
	case count == 0:
		return Property{Verdict: OK, Detail: humanize.Counted(asked, "answer") + " about the validity of a lease, none wrong"}
	}
	if property.Count = count; count > 1 {
		property.Detail += fmt.Sprintf(" (the first of %d)", count)
	}
	return property
}

// validAfterEnd checks event i, a query begun at since that reported the lease valid. A released
// lease ends when the release returns.
func (x *index) validAfterEnd(i int, at int32, g *grant, since int64) Property {
	end, endAt := g.beliefEnd, g.endEvent
	if g.endOp == history.OpRelease {
		if end = never; g.releasePhase != history.Invoke {
			end = g.released
		}
	}
	if since < g.beliefStart { // asked before the belief was resumed
		for _, b := range x.resumed {
			if b.grant == at && b.to < since && x.h[b.resumeEvent].At > x.h[i].At {
				end, endAt = b.to, b.endEvent
			}
		}
	}
	if end >= since {
		return Property{}
	}
	e := &x.h[i]
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) said at %s that it is valid for %s, but it ended at %s (%s)",
		g.client, e.Lock, g.id, humanize.Time(e.At), humanize.Time(e.Value), humanize.Time(end), endReason(x.h[endAt].Op))
	return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: e.At, Size: since - end,
		Events: sortedUnique([]int{int(g.okEvent), int(endAt), i})}
}

func endReason(o history.Op) string {
	switch o {
	case history.OpExpire:
		return "by its holder's clock"
	case history.OpLost:
		return "reported lost"
	case history.OpRelease:
		return "released"
	}
	return o.String()
}

// invalidWhileHeld checks event i, a query that reported the lease invalid. That is wrong if the
// holder's belief lasted more than slack longer.
func (x *index) invalidWhileHeld(i int, at int32, g *grant, since, slack int64) Property {
	e := &x.h[i]
	within := func(from, to int64) bool {
		switch {
		case from > since || to <= e.At+slack:
		case x.end <= e.At+slack:
			x.tally.count(exemptRunEnded)
		case min(to, x.end) <= x.deadline(g.client, e.At, slack):
			x.tally.count(exemptStalled)
		default:
			return true
		}
		return false
	}
	believed := within(g.beliefStart, g.beliefEnd) ||
		slices.ContainsFunc(x.resumed, func(b belief) bool { return b.grant == at && within(b.from, b.to) })
	if !believed {
		return Property{}
	}
	until := "the end of the run"
	events := []int{int(g.okEvent), i}
	if g.endEvent >= 0 {
		until = humanize.Time(g.beliefEnd)
		events = append(events, int(g.endEvent))
	}
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) said at %s that it is not valid, but its holder considered it valid until %s",
		g.client, e.Lock, g.id, humanize.Time(e.At), until)
	return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: e.At,
		Size: min(g.beliefEnd, x.end) - e.At, Events: sortedUnique(events)}
}
