package linearizability

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// starvation checks that no client waits while more than WaitGrants grants go to other clients,
// once faults have healed and grants have passed it in WaitRoundTrips of its round trips. With
// FairPerClient, a wait counts from when it is first in its client's local queue.
func (c *Checker) starvation(_ context.Context, p *history.Params) Property {
	x := &c.index
	limit := p.Promises.WaitGrants
	if limit == 0 {
		return Property{Verdict: NotApplicable, Detail: "not promised: any number of grants may go to others first"}
	}
	if p.Promises.WaitRoundTrips > 0 && len(p.RoundTrips) == 0 {
		return Property{Verdict: NotApplicable, Detail: "round_trips not given"}
	}
	var local map[int32]localWait
	if p.Promises.FairPerClient {
		local = x.localWaits(int64(p.TTL))
	}
	checked, count, worst := 0, 0, 0
	var worstCall *call
	var worstFrom int64
	for k := range x.allCalls {
		e := &x.h[k.at]
		if e.Op != history.OpAcquire || e.Try {
			continue
		}
		from, to := max(e.At, int64(p.HealAt)), x.waitEnd(k)
		if from > e.At {
			x.tally.count(exemptDisturbed)
		}
		from = max(from, local[k.at].first)
		if to <= from {
			continue
		}
		if p.Promises.WaitRoundTrips > 0 && e.Client >= len(p.RoundTrips) {
			x.tally.count(exemptNotMeasured)
			continue
		}
		checked++
		n := x.grantsToOthers(e, from, x.waitsBefore(k), limit)
		if n > 0 {
			x.tally.count(notExempt)
		}
		if n > limit && p.Promises.WaitRoundTrips > 0 {
			from = x.afterLostRaces(e.Lock, period{from, to}, p.Promises.WaitRoundTrips, int64(p.RoundTrips[e.Client]))
			n = x.grantsToOthers(e, from, x.waitsBefore(k), limit)
		}
		if n > limit {
			count++
			if n > worst {
				worst, worstCall, worstFrom = n, k, from
			}
		}
	}
	switch {
	case checked == 0:
		return Property{Verdict: NotApplicable, Detail: "nobody waited after " + humanize.Time(int64(p.HealAt))}
	case count == 0:
		return Property{Verdict: OK, Detail: fmt.Sprintf("nobody waited while more than %s went to others", humanize.Counted(limit, "grant"))}
	}
	e := &x.h[worstCall.at]
	from, to, end := worstFrom, x.end, "to the end of the run"
	events := []int{int(worstCall.at)}
	if worstCall.ret >= 0 {
		to = x.h[worstCall.ret].At
		end = "to " + humanize.Time(to)
		events = append(events, int(worstCall.ret))
	}
	detail := fmt.Sprintf("c%d waited for %s from %s %s while %s went to others, limit %d",
		e.Client, e.Lock, humanize.Time(from), end, humanize.Counted(worst, "grant"), limit)
	detail += countNote("worst", count)
	return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: from, Count: count, Size: to - from, Events: sortedUnique(events)}
}

// afterLostRaces returns the end of the first n round trips of a wait that each begin with a grant,
// or the end of the wait if it has fewer.
func (x *index) afterLostRaces(lock string, wait period, n int, roundTrip int64) int64 {
	for range n {
		lo, hi := x.grantsIn(lock, wait.from, wait.to)
		if lo >= hi {
			return wait.to
		}
		wait.from = x.grants[x.locks[x.byName[lock]].grants[lo]].ok + roundTrip
	}
	return wait.from
}

// grantsToOthers counts the grants of e's lock to other clients between two times. The count is
// exact only if there are more than limit grants in total.
func (x *index) grantsToOthers(e *history.Event, from, to int64, limit int) int {
	lo, hi := x.grantsIn(e.Lock, from, to)
	if hi-lo <= limit {
		return hi - lo
	}
	n := 0
	for _, at := range x.locks[x.byName[e.Lock]].grants[lo:hi] {
		if int(x.grants[at].client) != e.Client {
			n++
		}
	}
	return n
}

// fairness checks that after a release, an undisturbed waiter is not overtaken by an acquire that
// began FairAfter later. Readers do not overtake each other, because they hold the lock together.
// Non-blocking acquires may overtake, and with HandsOver so may those with a wait limit if nobody
// holds the lock. After an expiry, the client that has watched the lease longest may be first.
// A wait is exempt if more than one other client was disturbed during it: if every waiter ahead
// is silent, those behind may lose their order.
//
//	c0  |==== holds ====|
//	c1     |------waits------------------ - -
//	c2     FairAfter      |-acquire-|====        wrong
//
// With FairPerClient, other clients may overtake a wait until it is first in its client's local
// queue, but later acquires of the same client never may.
func (c *Checker) fairness(_ context.Context, p *history.Params) Property {
	x := &c.index
	after := int64(p.Promises.FairAfter)
	if after == 0 {
		return Property{Verdict: NotApplicable, Detail: "not promised: waiters may be granted a lock in any order"}
	}
	disturbances := x.disturbances(p)
	var local map[int32]localWait
	if p.Promises.FairPerClient {
		local = x.localWaits(after)
	}
	checked, count := 0, 0
	property := Property{}
	for k, e := range x.waits {
		w, queued := local[k.at]
		if !queued {
			w.first = e.At
		}
		until := x.waitEnd(k)
		long := until > w.first+after
		if long && (joinsLate(p, e.Client) || x.heldFromAfar(p, e, w.first, until)) {
			x.tally.count(exemptTooFar)
			long = false
		}
		followed := len(w.behind) > 0 && x.h[w.behind[0].at].At < until
		if !long && !followed {
			continue
		}
		// Other clients are checked from w.first on, and the client's own acquires from the invoke on.
		from := e.At
		if long {
			from = w.first
		}
		if !x.tally.count(x.orderExemption(disturbances, k, from)) {
			continue
		}
		checked++
		var g *grant
		if long {
			g = x.overtakenBy(p, e, w.first+after, x.waitsBefore(k))
		}
		if g == nil && followed && x.orderExemption(disturbances, k, e.At) == notExempt {
			g = x.overtakenLocally(e, w.behind, x.waitsBefore(k))
		}
		if g == nil {
			continue
		}
		count++
		if until-e.At <= property.Size {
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
		return Property{Verdict: OK, Detail: humanize.Counted(checked, "long wait") + ", no waiter was overtaken"}
	}
	property.Count = count
	property.Detail += countNote("longest", count)
	return property
}

// joinsLate reports whether a client may need longer than FairAfter to join a queue: it can lose
// every race to a nearer one, or it is not near the store.
func joinsLate(p *history.Params, client int) bool {
	if client >= len(p.RoundTrips) {
		return false
	}
	own := p.RoundTrips[client]
	return own > slices.Min(p.RoundTrips) || own > p.Promises.FairAfter/nearRoundTrips
}

// heldFromAfar reports whether a client that joins late held the lock during the wait e, before that was
// overtaken. Its renewals get through only if waiters hold back the writes that keep them in order.
func (x *index) heldFromAfar(p *history.Params, e *history.Event, from, to int64) bool {
	if g := x.overtakenBy(p, e, from+int64(p.Promises.FairAfter), to); g != nil {
		to = g.ok
	}
	_, hi := x.grantsIn(e.Lock, from, to)
	return slices.ContainsFunc(x.locks[x.byName[e.Lock]].grants[:hi], func(at int32) bool {
		g := &x.grants[at]
		return joinsLate(p, int(g.client)) && g.beliefEnd > from-int64(p.TTL)
	})
}

// orderExemption returns why a wait may have lost its place in the order at or after from.
func (x *index) orderExemption(disturbances []history.Interval, k *call, from int64) exemption {
	e, until := &x.h[k.at], x.waitEnd(k)
	switch {
	case x.damagedDuring(e.Lock, from, until):
		return exemptTampered
	case !undisturbed(disturbances, int32(e.Client), from, until) || countDisturbed(disturbances, from, until) > 1:
		return exemptDisturbed
	}
	return x.unmeasured(k)
}

// overtakenBy returns a grant of e's lock whose blocking acquire was invoked at or after from and
// returned before until, or nil.
func (x *index) overtakenBy(p *history.Params, e *history.Event, from, until int64) *grant {
	lo, hi := x.grantsIn(e.Lock, from, until)
	all := x.locks[x.byName[e.Lock]].grants
	for i := max(lo, 1); i < hi; i++ {
		g, before := &x.grants[all[i]], &x.grants[all[i-1]]
		call := &x.h[g.invokeEvent]
		// It may take over from a dead waiter, whose grant the history does not show.
		mayTakeOver := p.Promises.HandsOver && call.Limit && before.beliefEnd <= g.ok
		if g.invoke >= from && !call.Try && !mayTakeOver && (g.mode == history.Exclusive || e.Mode == history.Exclusive) &&
			(before.mode == history.Shared && g.mode == history.Shared ||
				before.mode == history.Exclusive && before.releasePhase == history.OK && before.released <= g.ok) {
			return g
		}
	}
	return nil
}
