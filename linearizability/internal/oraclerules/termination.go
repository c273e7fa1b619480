package oraclerules

// This file checks when calls end. A call must not return too late (the property call-returns), and
// a blocking acquire must not give up too early (acquire-persists).

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// callReturns checks that calls return within the guaranteed time CallLimit. For a release, a renewal
// or a close, that time counts from the invoke. For an acquire, it counts from when the caller
// gives up, for example by canceling the call. Time in which the client is paused or the host
// stalls does not count.
//
//	release  |<-- CallLimit -->|                    must have returned by here
//	acquire  |-----waits-----|<-- CallLimit -->|    must have returned by here
//	                      gives up
//
// If the lock guarantees TryRoundTrips, an undisturbed try has a limit too; see tryLimit.
func (x *checker) callReturns(p *timeline.Timeline) {
	disturbances := x.disturbances(p)
	for _, k := range x.Calls {
		from, limit := x.limitOf(k, p, disturbances)
		if limit == 0 {
			continue
		}
		until := k.Finished
		if due, missed := x.pass.Misses(k.Client, from, until, limit, cutShort(k)); missed {
			x.lateCall(k, from, limit, due)
		}
	}
	if x.pass.Tally[index.NotExempt] == 0 {
		x.pass.Skip("no call was due before the run ended")
		return
	}
	x.pass.Held("%s returned within %s",
		humanize.Counted(x.pass.Tally[index.NotExempt], "call"), index.Text(p.Oracle.CallLimit))
}

// limitOf returns the time limit of the call k, and the time from which the limit counts. The limit
// is 0 if k may take any time.
func (x *checker) limitOf(k *index.Call, p *timeline.Timeline, disturbances []history.Interval) (from, limit time.Duration) {
	switch {
	case k.Op == history.OpRenew && !k.Returned() && x.ByGrant[k.Grant].Release.Began >= 0:
		// A renewal that never returned has no limit if its holder called release on the lease, because
		// nobody needs the result of the renewal any more.
	case k.Op == history.OpRelease, k.Op == history.OpRenew, k.Op == history.OpClose:
		return k.From, p.Oracle.CallLimit
	case k.Op != history.OpAcquire:
	case k.GiveUpEvent >= 0:
		return max(k.From, x.Events[k.GiveUpEvent].Time()), p.Oracle.CallLimit
	case k.Try && undisturbed(disturbances, k.Client, k.From, k.Finished):
		limit = tryLimit(p)
		if limit > 0 && p.Oracle.TryWatch > 0 && x.mayHaveDied(disturbances, k.Finished) {
			return k.From, limit + p.Oracle.TryWatch + limit // it is refused, watches, and tries again
		}
		return k.From, limit
	}
	return 0, 0
}

// mayHaveDied reports whether any client may have stopped renewing a key before the given time.
func (x *checker) mayHaveDied(disturbances []history.Interval, until time.Duration) bool {
	if slices.ContainsFunc(disturbances, func(i history.Interval) bool { return i.From <= until && i.To > 0 }) {
		return true
	}
	return slices.ContainsFunc(x.Grants, func(g *index.Grant) bool { return min(g.Expire, g.Lost, g.Crash) <= until })
}

// tryLimit returns how long an undisturbed try may take, or 0 if there is no limit. The limit is
// TryRoundTrips times the sum of all clients' round trips, plus PollEvery, the time between two
// reads of a waiter. The other clients' round trips count because each of those clients may write
// the lock's record first, and so force the try to start again.
func tryLimit(p *timeline.Timeline) time.Duration {
	if p.Oracle.TryRoundTrips == 0 || len(p.RoundTrips) == 0 {
		return 0
	}
	var all time.Duration
	for _, roundTrip := range p.RoundTrips {
		all = min(all+roundTrip, history.Forever)
	}
	return oracle.RoundTrips(&p.Params, p.Oracle.TryRoundTrips, all) + p.PollEvery
}

// lateCall records the violation that the call k had not returned when it was due. The arguments
// "from" and "limit" are the results of limitOf.
func (x *checker) lateCall(k *index.Call, from, limit, due time.Duration) {
	until := k.Finished
	events := []int{k.Began, k.Ended}
	what := k.Op.String()
	end := "returned at"
	if k.Lock != "" {
		what += " of " + k.Lock
	}
	what += " at " + index.Text(k.From)
	if k.Op == history.OpAcquire && k.GiveUpEvent < 0 {
		what += ", which does not wait,"
	} else if k.Op == history.OpAcquire {
		what += ", given up at " + index.Text(from) + ","
	}
	if k.Ended < 0 {
		end = "had not returned when the run ended at"
	} else if x.Events[k.Ended].Op == history.OpCrash {
		end = "had not returned when its client crashed at"
	}
	// Cite the event with which the caller gave up, if that event is about the lock of k. A caller
	// can also give up by closing its whole client. That event names no lock, and is not cited.
	if k.GiveUpEvent >= 0 && x.Events[k.GiveUpEvent].Lock == k.Lock {
		events = append(events, k.GiveUpEvent)
	}
	x.pass.Violate(k.Lock, due, until-due, events, "c%d's %s %s %s, %s late, limit %s",
		k.Client, what, end, index.Text(until), index.Text(until-due), index.Text(limit))
}

// acquirePersists checks that a blocking acquire keeps trying until it is granted or its caller
// gives up, even if requests fail or replies are lost. The acquire may fail only if the store
// returned an error that is not worth retrying, such as "permission denied", or if the record was
// damaged.
func (x *checker) acquirePersists(p *timeline.Timeline) {
	checked := 0
	for _, k := range x.Waits() {
		if !k.Returned() {
			continue
		}
		checked++
		switch ret := k.Result; {
		case ret.Phase == history.OK || k.GiveUpEvent >= 0:
			x.pass.Tally.Count(index.NotExempt)
		case ret.Refused:
			// The store returned an error that is not worth retrying.
			x.pass.Tally.Count(index.ExemptDisturbed)
		case x.DamagedDuring(k.Lock, k.From, ret.Time()):
			// A lock may return an error for a record that none of its clients wrote.
			x.pass.Tally.Count(index.ExemptTampered)
		default:
			x.pass.Tally.Count(index.NotExempt)
			x.pass.Violate(k.Lock, ret.Time(), ret.Time()-k.From, []int{k.Began, k.Ended},
				"c%d waited for %s from %s and did not give up, but its acquire ended at %s%s",
				k.Client, k.Lock, index.Text(k.From), index.Text(ret.Time()), index.DetailSuffix(ret.Detail))
		}
	}
	if checked == 0 {
		x.pass.Skip("no acquire waited")
		return
	}
	x.pass.Held("%s ended only when granted or given up", humanize.Counted(checked, "waiting acquire"))
}
