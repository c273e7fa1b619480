package linearizability

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// starvation checks that no client waits while more than WaitGrants grants go to other clients,
// once faults have healed and it has had the time to join the queue. With
// FairPerClient, a wait counts from when it is first in its client's local queue.
func (c *Checker) starvation(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	limit := p.Promises.WaitGrants
	if limit == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: any number of grants may go to others first"}
	}
	if p.Promises.WaitRoundTrips > 0 && len(p.RoundTrips) == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "round_trips not given"}
	}
	var local map[int32]localWait
	if p.Promises.FairPerClient {
		local = x.localWaits(int64(p.TTL))
	}
	joining := timeToJoin(p)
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
		from = max(from, local[k.at].first) + joining
		if to <= from {
			continue
		}
		if tooFar(p, e.Client) {
			x.tally.count(exemptTooFar)
			continue
		}
		checked++
		n := x.grantsToOthers(e, from, x.waitsBefore(k), limit)
		if n > 0 {
			x.tally.count(notExempt)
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
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "nobody waited after " + humanize.Time(int64(p.HealAt))}
	case count == 0:
		return verdict.Property{Verdict: verdict.OK, Detail: fmt.Sprintf("nobody waited while more than %s went to others", humanize.Counted(limit, "grant"))}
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
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: e.Lock, At: from, Count: count, Size: to - from, Events: sortedUnique(events)}
}

// timeToJoin returns how long an undisturbed acquire may need to take its place among the waiters.
func timeToJoin(p *history.Params) int64 {
	var all time.Duration
	for _, roundTrip := range p.RoundTrips {
		all = min(all+roundTrip, history.Forever)
	}
	return int64(min(float64(p.Promises.WaitRoundTrips)*float64(all), float64(history.Forever)))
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
// began FairAfter after it had the time to join the queue. Readers do not overtake each other, because
// they hold the lock together. Non-blocking acquires may overtake, and so may the last try of one that has
// reached its wait limit. After an expiry, the client that has watched the lease longest may be first.
// A wait is exempt if more than one other client was disturbed during it: if every waiter ahead
// is silent, those behind may lose their order.
//
//	c0  |==== holds ====|
//	c1     |------waits------------------ - -
//	c2     FairAfter      |-acquire-|====        wrong
//
// With FairPerClient, other clients may overtake a wait until it is first in its client's local
// queue, but later acquires of the same client never may.
func (c *Checker) fairness(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	after := int64(p.Promises.FairAfter)
	if after == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: waiters may be granted a lock in any order"}
	}
	disturbances := x.disturbances(p)
	var local map[int32]localWait
	if p.Promises.FairPerClient {
		local = x.localWaits(after)
	}
	var blind []history.Interval // in which a client may have been unable to read a queue that is only advice
	if p.Promises.Reserves {
		blind = disturbances
	}
	after += timeToJoin(p)
	checked, count := 0, 0
	property := verdict.Property{}
	for k, e := range x.waits {
		w, queued := local[k.at]
		if !queued {
			w.first = e.At
		}
		until := x.waitEnd(k)
		long := until > w.first+after
		if long && tooFar(p, e.Client) {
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
			g = x.overtakenBy(e, w.first+after, x.waitsBefore(k), blind)
		}
		if g == nil && followed && x.orderExemption(disturbances, k, e.At) == notExempt {
			g = x.overtakenLocally(e, w.behind, x.waitsBefore(k))
		}
		if g == nil {
			continue
		}
		count++
		if until-e.At > property.Size {
			property = x.overtakingViolation(k, g)
		}
	}
	switch {
	case checked == 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "no undisturbed client waited for longer than " + humanize.Time(after)}
	case count == 0:
		return verdict.Property{Verdict: verdict.OK, Detail: humanize.Counted(checked, "long wait") + ", no waiter was overtaken"}
	}
	property.Count = count
	property.Detail += countNote("longest", count)
	return property
}

// overtakingViolation describes how the grant g overtook the wait k.
func (x *index) overtakingViolation(k *call, g *grant) verdict.Property {
	e, until := &x.h[k.at], x.waitEnd(k)
	return verdict.Property{Verdict: verdict.Violation, Lock: e.Lock, At: g.ok, Size: until - e.At,
		Events: sortedUnique([]int{int(k.at), int(g.invokeEvent), int(g.okEvent), int(max(k.at, k.ret))}),
		Detail: fmt.Sprintf("c%d waited for %s from %s to %s, but c%d, which asked for it at %s, was granted it at %s (grant %d)",
			e.Client, e.Lock, humanize.Time(e.At), humanize.Time(until), g.client, humanize.Time(g.invoke), humanize.Time(g.ok), g.id)}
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
// returned before until, or nil. An acquire during one of its client's blind intervals does not count.
func (x *index) overtakenBy(e *history.Event, from, until int64, blind []history.Interval) *grant {
	lo, hi := x.grantsIn(e.Lock, from, until)
	all := x.locks[x.byName[e.Lock]].grants
	for i := max(lo, 1); i < hi; i++ {
		g, before := &x.grants[all[i]], &x.grants[all[i-1]]
		conflicts := g.mode == history.Exclusive || e.Mode == history.Exclusive
		if g.invoke < from || !conflicts || !undisturbed(blind, g.client, g.invoke, g.ok) {
			continue
		}
		readers := before.mode == history.Shared && g.mode == history.Shared
		joined := readers && (before.token == g.token || before.beliefEnd > g.ok)
		if (joined || x.releasedBy(all[:i], g.ok)) && !x.wasTry(g) {
			return g
		}
	}
	return nil
}

// releasedBy reports whether the last of the grants, and the readers that shared it, were released by
// the given time. Otherwise the next grant may be a takeover.
func (x *index) releasedBy(grants []int32, at int64) bool {
	last := &x.grants[grants[len(grants)-1]]
	for _, i := range slices.Backward(grants) {
		g := &x.grants[i]
		if g != last && (g.mode == history.Exclusive || g.token != last.token) {
			break
		}
		if g.releasePhase != history.OK || g.released > at {
			return false
		}
	}
	return true
}

// wasTry reports whether g went to an acquire that did not wait, or that had reached its wait limit.
func (x *index) wasTry(g *grant) bool {
	if x.h[g.invokeEvent].Try {
		return true
	}
	for k := range x.allCalls {
		if k.at == g.invokeEvent {
			return k.gaveUp >= 0 && x.h[k.gaveUp].Limit
		}
	}
	return false
}
