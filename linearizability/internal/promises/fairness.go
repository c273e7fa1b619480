package promises

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// starvation checks that no client waits while more than WaitGrants grants go to other clients,
// once faults have healed and it has had the time to join the queue. With
// FairPerClient, a wait counts from when it is first in its client's local queue.
func (x *checker) starvation(p *history.Params) verdict.Property {
	limit := p.Promises.WaitGrants
	if limit == 0 {
		return notApplicable("not promised: any number of grants may go to others first")
	}
	if p.Promises.WaitRoundTrips > 0 && len(p.RoundTrips) == 0 {
		return notApplicable("round_trips not given")
	}
	var local map[int32]localWait
	if p.Promises.FairPerClient {
		local = x.localWaits(int64(p.TTL))
	}
	joining := timeToJoin(p)
	checked := 0
	for k, e := range x.Waits {
		from, to := max(e.At, int64(p.HealAt)), x.WaitEnd(k)
		if from > e.At {
			x.tally.Count(index.ExemptDisturbed)
		}
		from = max(from, local[k.At].first) + joining
		if to <= from {
			continue
		}
		if tooFar(p, e.Client) {
			x.tally.Count(index.ExemptDisturbed)
			continue
		}
		checked++
		n := x.grantsToOthers(e, from, x.WaitsBefore(k), limit)
		if n > 0 {
			x.tally.Count(index.NotExempt)
		}
		if n > limit {
			x.violate(e.Lock, from, x.TimeOrEnd(k.Ret)-from, []int{int(k.At), int(k.Ret)},
				"c%d waited for %s from %s to %s while %s went to others, limit %d",
				e.Client, e.Lock, humanize.Time(from), x.describeEnd(k.Ret), humanize.Counted(n, "grant"), limit)
		}
	}
	if checked == 0 {
		return notApplicable("nobody waited after " + humanize.Time(int64(p.HealAt)))
	}
	return x.result(worst, "nobody waited while more than %s went to others", humanize.Counted(limit, "grant"))
}

func (x *checker) describeEnd(event int32) string {
	if event < 0 {
		return "the end of the run"
	}
	return humanize.Time(x.Events[event].At)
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
func (x *checker) grantsToOthers(e *history.Event, from, to int64, limit int) int {
	lo, hi := x.GrantsIn(e.Lock, from, to)
	if hi-lo <= limit {
		return hi - lo
	}
	n := 0
	for _, at := range x.Locks[x.ByName[e.Lock]].Grants[lo:hi] {
		if int(x.Grants[at].Client) != e.Client {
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
func (x *checker) fairness(p *history.Params) verdict.Property {
	after := int64(p.Promises.FairAfter)
	if after == 0 {
		return notApplicable("not promised: waiters may be granted a lock in any order")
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
	checked := 0
	for k, e := range x.Waits {
		w, queued := local[k.At]
		if !queued {
			w.first = e.At
		}
		until := x.WaitEnd(k)
		long := until > w.first+after
		if long && tooFar(p, e.Client) {
			x.tally.Count(index.ExemptDisturbed)
			long = false
		}
		followed := len(w.behind) > 0 && x.Events[w.behind[0].At].At < until
		if !long && !followed {
			continue
		}
		// Other clients are checked from w.first on, and the client's own acquires from the invoke on.
		from := e.At
		if long {
			from = w.first
		}
		if !x.tally.Count(x.orderExemption(disturbances, k, from)) {
			continue
		}
		checked++
		var g *index.Grant
		if long {
			g = x.overtakenBy(e, w.first+after, x.WaitsBefore(k), blind)
		}
		if g == nil && followed && x.orderExemption(disturbances, k, e.At) == index.NotExempt {
			g = x.overtakenLocally(e, w.behind, x.WaitsBefore(k))
		}
		if g != nil {
			x.violate(e.Lock, g.OK, until-e.At, []int{int(k.At), int(g.InvokeEvent), int(g.OKEvent), int(k.Ret)},
				"c%d waited for %s from %s to %s, but c%d, which asked for it at %s, was granted it at %s (grant %d)",
				e.Client, e.Lock, humanize.Time(e.At), humanize.Time(until), g.Client, humanize.Time(g.Invoke), humanize.Time(g.OK), g.ID)
		}
	}
	if checked == 0 {
		return notApplicable("no undisturbed client waited for longer than " + humanize.Time(after))
	}
	return x.result(worst, "%s, no waiter was overtaken", humanize.Counted(checked, "long wait"))
}

// orderExemption returns why a wait may have lost its place in the order at or after from.
func (x *checker) orderExemption(disturbances []history.Interval, k *index.Call, from int64) index.Exemption {
	e, until := &x.Events[k.At], x.WaitEnd(k)
	switch {
	case x.DamagedDuring(e.Lock, from, until):
		return index.ExemptTampered
	case !undisturbed(disturbances, int32(e.Client), from, until) || countDisturbed(disturbances, from, until) > 1:
		return index.ExemptDisturbed
	}
	return x.unmeasured(k)
}

// overtakenBy returns a grant of e's lock whose blocking acquire was invoked at or after from and
// returned before until, or nil. An acquire during one of its client's blind intervals does not count.
func (x *checker) overtakenBy(e *history.Event, from, until int64, blind []history.Interval) *index.Grant {
	lo, hi := x.GrantsIn(e.Lock, from, until)
	all := x.Locks[x.ByName[e.Lock]].Grants
	for i := max(lo, 1); i < hi; i++ {
		g, before := &x.Grants[all[i]], &x.Grants[all[i-1]]
		conflicts := g.Mode.Excludes(e.Mode)
		if g.Invoke < from || !conflicts || !undisturbed(blind, g.Client, g.Invoke, g.OK) {
			continue
		}
		readers := before.Mode == history.Shared && g.Mode == history.Shared
		joined := readers && (before.Token == g.Token || before.HoldEnd > g.OK)
		if (joined || x.releasedBy(all[:i], g.OK)) && !x.wasTry(g) {
			return g
		}
	}
	return nil
}

// releasedBy reports whether the last of the grants, and the readers that shared it, were released by
// the given time. Otherwise the next grant may be a takeover.
func (x *checker) releasedBy(grants []int32, at int64) bool {
	last := &x.Grants[grants[len(grants)-1]]
	for _, i := range slices.Backward(grants) {
		g := &x.Grants[i]
		if g != last && (g.Mode == history.Exclusive || g.Token != last.Token) {
			break
		}
		if g.ReleasePhase != history.OK || g.Released > at {
			return false
		}
	}
	return true
}

// wasTry reports whether g went to an acquire that did not wait, or that had reached its wait limit.
func (x *checker) wasTry(g *index.Grant) bool {
	if x.Events[g.InvokeEvent].Try {
		return true
	}
	for k := range x.AllCalls {
		if k.At == g.InvokeEvent {
			return k.GaveUp >= 0 && x.Events[k.GaveUp].TimedOut
		}
	}
	return false
}
