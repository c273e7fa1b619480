package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// fairness checks that an undisturbed client that waits for a lock is not passed by an
// acquire that began FairAfter later, once the lock is released. Readers do not pass each
// other, because they hold the lock together. Acquires that do not wait may pass those
// that do. If a lease expires, whoever has known it for longest is the first that may take
// the lock over. A wait does not count if more than one other client was disturbed during
// it: if all who are ahead are silent, those behind them may lose their order.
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
	judged, count := 0, 0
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
		case !calm(lost, int32(e.Client), e.At, until) || disturbed(lost, e.At, until) > 1:
			why = exemptDisturbed
		}
		if !x.tally.count(why) {
			continue
		}
		judged++
		g := x.passedBy(e, e.At+after, x.waitsBefore(k))
		if g == nil {
			continue
		}
		if count++; until-e.At <= property.Size {
			continue
		}
		property = Property{Verdict: Violation, Lock: e.Lock, At: g.ok, Size: until - e.At,
			Events: rising([]int{int(k.at), int(g.invokeAt), int(g.okAt), int(max(k.at, k.ret))}),
			Detail: fmt.Sprintf("c%d waited for %s from %s to %s, but c%d, which asked for it at %s, was granted it at %s (grant %d)",
				e.Client, e.Lock, humanize.Time(e.At), humanize.Time(until), g.client, humanize.Time(g.invoke), humanize.Time(g.ok), g.id)}
	}
	switch {
	case judged == 0:
		return Property{Verdict: NotApplicable, Detail: "no undisturbed client waited for longer than " + humanize.Time(after)}
	case count == 0:
		return Property{Verdict: OK, Detail: humanize.Counted(judged, "long wait") + ", nobody passed by one who came later"}
	}
	if property.Count = count; count > 1 {
		property.Detail += fmt.Sprintf(" (the longest of %d)", count)
	}
	return property
}

// disturbed counts the clients that were disturbed between two times.
func disturbed(lost []history.Interval, from, to int64) int {
	clients := map[int]bool{}
	for _, l := range lost {
		if int64(l.From) <= to && int64(l.To) >= from {
			clients[l.Client] = true
		}
	}
	return len(clients)
}

// passedBy returns a grant of e's lock that was requested at from or later, by an acquire
// that waits, and was answered before until; or nil.
func (x *index) passedBy(e *history.Event, from, until int64) *grant {
	lo, hi := x.grantsIn(e.Lock, from, until)
	all := x.locks[x.byName[e.Lock]].grants
	for i := max(lo, 1); i < hi; i++ {
		g, before := &x.grants[all[i]], &x.grants[all[i-1]]
		if g.invoke >= from && !x.h[g.invokeAt].Try && (g.mode == history.Exclusive || e.Mode == history.Exclusive) &&
			(before.mode == history.Shared && g.mode == history.Shared || before.mode == history.Exclusive && before.releasePhase == history.OK && before.released <= g.ok) {
			return g
		}
	}
	return nil
}
