package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// fairness checks that after a release, an undisturbed waiter is not overtaken by an acquire that
// began FairAfter later. Readers do not overtake each other, because they hold the lock together.
// Non-blocking acquires may overtake. After an expiry, the client that has watched the lease
// longest may take over first. A wait is exempt if more than one other client was disturbed
// during it: if every waiter ahead is silent, those behind may lose their order.
//
//	c0  |==== holds ====|
//	c1     |------waits------------------ - -
//	c2     FairAfter      |-acquire-|====        wrong
func (c *Checker) fairness(_ context.Context, p *history.Params) Property {
	x := &c.index
	after := int64(p.Promises.FairAfter)
	if after == 0 {
		return Property{Verdict: NotApplicable, Detail: "not promised: anybody may be granted a lock first"}
	}
	lost := x.disturbances(p)
	checked, count := 0, 0
	property := Property{}
	for k, e := range x.waits {
		until := x.waitEnd(k)
		if until <= e.At+after {
			continue
		}
		why := x.unmeasured(k)
		switch {
		case x.damagedDuring(e.Lock, e.At, until):
			why = exemptTampered
		case !undisturbed(lost, int32(e.Client), e.At, until) || countDisturbed(lost, e.At, until) > 1:
			why = exemptDisturbed
		}
		if !x.tally.count(why) {
			continue
		}
		checked++
		g := x.overtakenBy(e, e.At+after, x.waitsBefore(k))
		if g == nil {
			continue
		}
		if count++; until-e.At <= property.Size {
			continue
		}
		property = Property{Verdict: Violation, Lock: e.Lock, At: g.ok, Size: until - e.At,
			Events: sortedUnique([]int{int(k.at), int(g.invokeEvent), int(g.okEvent), int(max(k.at, k.ret))}),
			Detail: fmt.Sprintf("c%d waited for %s from %s to %s, but c%d, which asked for it at %s, was granted it at %s (grant %d)",
				e.Client, e.Lock, humanize.Time(e.At), humanize.Time(until), g.client, humanize.Time(g.invoke), humanize.Time(g.ok), g.id)}
	}
	switch {
	case checked == 0:
		return Property{Verdict: NotApplicable, Detail: "no undisturbed client waited for longer than " + humanize.Time(after)}
	case count == 0:
		return Property{Verdict: OK, Detail: humanize.Counted(checked, "long wait") + ", nobody passed by one who came later"}
	}
	if property.Count = count; count > 1 {
		property.Detail += fmt.Sprintf(" (the longest of %d)", count)
	}
	return property
}

// countDisturbed returns the number of clients disturbed in [from, to].
func countDisturbed(lost []history.Interval, from, to int64) int {
	clients := map[int]bool{}
	for _, l := range lost {
		if int64(l.From) <= to && int64(l.To) >= from {
			clients[l.Client] = true
		}
	}
	return len(clients)
}

// overtakenBy returns a grant of e's lock whose blocking acquire was invoked at or after from and
// returned before until, or nil.
func (x *index) overtakenBy(e *history.Event, from, until int64) *grant {
	lo, hi := x.grantsIn(e.Lock, from, until)
	all := x.locks[x.byName[e.Lock]].grants
	for i := max(lo, 1); i < hi; i++ {
		g, before := &x.grants[all[i]], &x.grants[all[i-1]]
		if g.invoke >= from && !x.h[g.invokeEvent].Try && (g.mode == history.Exclusive || e.Mode == history.Exclusive) &&
			(before.mode == history.Shared && g.mode == history.Shared || before.mode == history.Exclusive && before.releasePhase == history.OK && before.released <= g.ok) {
			return g
		}
	}
	return nil
}
