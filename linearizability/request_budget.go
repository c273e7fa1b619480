package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// requestBudget checks that undisturbed calls send no more requests to the store than promised,
// starting one TTL after HealAt. A blocking acquire may send Wait more for each overlapping grant
// or acquire of another client, and for each poll interval. A renewal or release may send
// Contention more for each. It may send that once more for a client that can have changed the
// record both before and during the call: for each that ended during it, or else for one that
// waits or reads, and so has heartbeats.
func (c *Checker) requestBudget(_ context.Context, p *history.Params) Property {
	x := &c.index
	if p.Promises.Requests == (history.RequestBudget{}) {
		return Property{Verdict: NotApplicable, Detail: "not promised: a call may send any number of requests"}
	}
	checked, count, worst := 0, 0, 0
	property, loaded := Property{}, int32(-1)
	readers := map[string]int{} // per lock, the releases of readers that have not paid for a periodic cost
	for i := range x.calls {
		k := &x.calls[i]
		if k.ret < 0 || x.h[k.at].Op == history.OpClose || x.h[k.at].Op == history.OpInspect {
			continue
		}
		e, ret := &x.h[k.at], &x.h[k.ret]
		if e.Op == history.OpRelease && e.Mode == history.Shared {
			readers[e.Lock]++
		}
		if why := x.budgetExemption(e, ret, p); why != notExempt {
			x.tally.count(why)
			continue
		}
		if lock := x.byName[e.Lock]; lock != loaded {
			loaded = lock
			x.collectBusy(&c.busy, &x.locks[lock], &p.Promises, true)
		}
		from, twice := e.At, 0
		if e.Op != history.OpAcquire {
			from -= int64(p.TTL) // since the lease's last write, which its next one replaces
			twice = max(c.busy.endedIn(e.At, ret.At), min(1, c.busy.overlapping(e.At, e.At)-1))
		}
		budget := callBudget(p, e.Op, ret.At-e.At, c.busy.overlapping(from, ret.At)-1+twice)
		if budget == 0 {
			continue
		}
		if e.Op == history.OpRelease && int(ret.Requests) > budget {
			budget += x.periodicRequests(e, p.Promises.Requests, readers)
		}
		checked++
		x.tally.count(notExempt)
		over := int(ret.Requests) - budget
		if over <= 0 {
			continue
		}
		count++
		if over > worst {
			worst = over
			property = Property{Verdict: Violation, Lock: e.Lock, At: ret.At, Events: sortedUnique([]int{int(k.at), int(k.ret)}),
				Detail: fmt.Sprintf("c%d's undisturbed %v of %s (%s-%s) sent %s, budget %d",
					e.Client, e.Op, e.Lock, humanize.Time(e.At), humanize.Time(ret.At), humanize.Counted(int(ret.Requests), "request"), budget)}
		}
	}
	switch {
	case checked == 0:
		return Property{Verdict: NotApplicable, Detail: "no requests were counted for an undisturbed call"}
	case count == 0:
		return Property{Verdict: OK, Detail: humanize.Counted(checked, "undisturbed call") + " stayed within their request budgets"}
	}
	property.Count = count
	property.Detail += countNote("worst", count)
	return property
}

// periodicRequests returns how many more requests a release may send, and charges that to readers.
func (x *index) periodicRequests(e *history.Event, b history.RequestBudget, readers map[string]int) int {
	at, _ := x.byGrant.get(e.Grant)
	switch token := x.grants[at].token; {
	case b.Period > 0 && token > 0 && token%uint64(b.Period) == 0:
	case e.Mode == history.Shared && readers[e.Lock] >= b.Period:
		readers[e.Lock] -= b.Period
	default:
		return 0
	}
	return b.Periodic
}

// budgetExemption returns why a call may have sent any number of requests.
func (x *index) budgetExemption(e, ret *history.Event, p *history.Params) exemption {
	switch {
	case e.At < int64(p.HealAt+p.TTL):
		// Requests in progress when the faults were healed may still disturb later calls.
		return exemptDisturbed
	case ret.Requests == 0:
		return exemptNotMeasured
	case e.Client < len(p.RoundTrips) && p.RoundTrips[e.Client] > p.TTL/nearRoundTrips:
		return exemptTooFar // others can write during each of its tries, and it may send copies
	case !undisturbed(x.pauses, int32(e.Client), e.At, ret.At):
		return exemptStalled
	case x.damagedDuring(e.Lock, e.At, ret.At):
		return exemptTampered
	case e.Op == history.OpAcquire && ret.Phase == history.Info:
		return exemptUnknownOutcome // as after a close: there was a write to check
	}
	return notExempt
}

// callBudget returns the budget of a call that took the given time and overlapped with others,
// or 0 if it has none.
func callBudget(p *history.Params, op history.Op, took int64, others int) int {
	b := p.Promises.Requests
	switch {
	case op == history.OpRenew && b.Renew > 0:
		return b.Renew + b.Contention*others
	case op == history.OpRelease && b.Release > 0:
		return b.Release + b.Contention*others
	case op == history.OpAcquire && b.Acquire > 0:
		return acquireBudget(p, took, others)
	}
	return 0
}

// acquireBudget returns the budget of an acquire that took the given time and overlapped
// with others.
func acquireBudget(p *history.Params, took int64, others int) int {
	b := p.Promises.Requests
	if b.Wait == 0 && others > 0 {
		return 0 // it may have waited, so there is no limit
	}
	polls := 0
	if p.PollEvery > 0 {
		polls = int(took / int64(p.PollEvery))
	}
	return b.Acquire + b.Wait*(others+polls)
}
