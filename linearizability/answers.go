package linearizability

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// validAnswers compares what a lease says about its validity with its holder's belief: a
// lease is valid exactly as long as the belief lasts. A loss may be recorded up to
// NoticeSlack after the lease itself knows of it.
//
//	belief  |==================|
//	ask          no (wrong)        yes (wrong)
func (c *Checker) validAnswers(_ context.Context, p *history.Params) Property {
	x := &c.index
	asked, count := 0, 0
	property := Property{}
	stands := x.standings(p)
	for i := range x.h {
		e := &x.h[i]
		stands.follow(e)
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
			wrong = x.invalidWithin(i, at, g, since, int64(p.NoticeSlack))
		}
		if wrong.Verdict != Violation {
			wrong = stands.judge(i, at, since)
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

// validAfterEnd judges the answer of event i, which was asked for at since, that a lease is
// valid. A released lease ends when the release returns.
func (x *index) validAfterEnd(i int, at int32, g *grant, since int64) Property {
	end, endAt := g.beliefEnd, g.endAt
	if g.endOp == history.OpRelease {
		if end = never; g.releasePhase != history.Invoke {
			end = g.released
		}
	}
	if since < g.believes { // asked before the belief was resumed
		for _, b := range x.beliefs {
			if b.grant == at && b.to < since && x.h[b.resumeAt].At > x.h[i].At {
				end, endAt = b.to, b.endAt
			}
		}
	}
	if end >= since {
		return Property{}
	}
	e := &x.h[i]
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) said at %s that it is valid for %s, but it ended at %s (%s)",
		g.client, e.Lock, g.id, humanize.Time(e.At), humanize.Time(e.Value), humanize.Time(end), endWords(x.h[endAt].Op))
	return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: e.At, Size: since - end,
		Events: rising([]int{int(g.okAt), int(endAt), i})}
}

func endWords(o history.Op) string {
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

// invalidWithin judges the answer that a lease is not valid. It is wrong if the holder's
// belief lasted for more than slack after it.
func (x *index) invalidWithin(i int, at int32, g *grant, since, slack int64) Property {
	e := &x.h[i]
	within := func(from, to int64) bool {
		switch {
		case from > since || to <= e.At+slack:
		case x.end <= e.At+slack:
			x.tally.count(exemptRunEnded)
		case min(to, x.end) <= x.due(g.client, e.At, slack):
			x.tally.count(exemptStalled)
		default:
			return true
		}
		return false
	}
	believed := within(g.believes, g.beliefEnd) ||
		slices.ContainsFunc(x.beliefs, func(b belief) bool { return b.grant == at && within(b.from, b.to) })
	if !believed {
		return Property{}
	}
	until := "the end of the run"
	events := []int{int(g.okAt), i}
	if g.endAt >= 0 {
		until = humanize.Time(g.beliefEnd)
		events = append(events, int(g.endAt))
	}
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) said at %s that it is not valid, but its holder considered it valid until %s",
		g.client, e.Lock, g.id, humanize.Time(e.At), until)
	return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: e.At,
		Size: min(g.beliefEnd, x.end) - e.At, Events: rising(events)}
}
