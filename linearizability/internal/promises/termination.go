package promises

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// callReturns checks that calls return within CallLimit: a release, renewal or close after its
// invoke, and an acquire after its caller gave up. Client pauses and host stalls do not count.
// With TryRoundTrips, an undisturbed acquire that does not wait has a limit too.
//
//	acquire |--------give-up - - - limit|          due by here
//	release |- - - limit|                          due by here
func (x *checker) callReturns(p *history.Params) verdict.Property {
	if p.Promises.CallLimit == 0 {
		return notApplicable("not promised: a call may take any time")
	}
	disturbances := x.disturbances(p)
	for _, k := range x.Calls {
		from, limit := x.limitOf(k, p, disturbances)
		if limit == 0 {
			continue
		}
		until := k.Finished
		if due, missed := x.checkDeadline(k.Client, from, until, limit, cutShort(k)); missed {
			x.lateCall(k, from, limit, due)
		}
	}
	if x.tally[index.NotExempt] == 0 {
		return notApplicable("no call was due before the run ended")
	}
	return x.result(worst, "%s returned within %s", humanize.Counted(x.tally[index.NotExempt], "call"), index.Text(p.Promises.CallLimit))
}

// limitOf returns how long a call may take, or 0 if it has no limit, and the time from which that runs.
func (x *checker) limitOf(k *index.Call, p *history.Params, disturbances []history.Interval) (from, limit time.Duration) {
	switch {
	case k.Op == history.OpRenew && !k.Returned() && x.ByGrant[k.Grant].Release.Began >= 0: // it need not return any more
	case k.Op == history.OpRelease, k.Op == history.OpRenew, k.Op == history.OpClose:
		return k.From, p.Promises.CallLimit
	case k.Op != history.OpAcquire:
	case k.GiveUpEvent >= 0:
		return max(k.From, x.Events[k.GiveUpEvent].Time()), p.Promises.CallLimit
	case k.Try && undisturbed(disturbances, k.Client, k.From, k.Finished):
		return k.From, tryLimit(p)
	}
	return 0, 0
}

// tryLimit returns how long an undisturbed acquire that does not wait may take, or 0 if there is no limit.
func tryLimit(p *history.Params) time.Duration {
	if p.Promises.TryRoundTrips == 0 || len(p.RoundTrips) == 0 {
		return 0
	}
	var all time.Duration
	for _, roundTrip := range p.RoundTrips {
		all = min(all+roundTrip, history.Forever)
	}
	return roundTrips(p, p.Promises.TryRoundTrips, all) + p.PollEvery
}

// lateCall records a call whose limit ran from a given time, and that had not returned when it was due.
func (x *checker) lateCall(k *index.Call, from, limit, due time.Duration) {
	until, events := k.Finished, []int{k.Began, k.Ended}
	what, end := k.Op.String(), "returned at"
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
	if k.GiveUpEvent >= 0 && x.Events[k.GiveUpEvent].Lock == k.Lock {
		events = append(events, k.GiveUpEvent)
	}
	x.violate(k.Lock, due, until-due, events, "c%d's %s %s %s, %s late, limit %s",
		k.Client, what, end, index.Text(until), index.Text(until-due), index.Text(limit))
}

// acquirePersists checks that a blocking acquire keeps retrying until it is granted or abandoned,
// even if requests fail or responses are lost. It may fail on a non-retryable store error.
func (x *checker) acquirePersists(p *history.Params) verdict.Property {
	if !p.Promises.KeepsTrying {
		return notApplicable("not promised: a waiting acquire may fail")
	}
	checked := 0
	for _, k := range x.Waits() {
		if !k.Returned() {
			continue
		}
		checked++
		switch ret := k.Result; {
		case ret.Phase == history.OK || k.GiveUpEvent >= 0:
			x.tally.Count(index.NotExempt)
		case ret.Refused:
			x.tally.Count(index.ExemptDisturbed)
		case x.DamagedDuring(k.Lock, k.From, ret.Time()): // the lock may return an error for a foreign record
			x.tally.Count(index.ExemptTampered)
		default:
			x.tally.Count(index.NotExempt)
			x.violate(k.Lock, ret.Time(), ret.Time()-k.From, []int{k.Began, k.Ended}, "c%d waited for %s from %s and did not give up, but its acquire ended at %s%s",
				k.Client, k.Lock, index.Text(k.From), index.Text(ret.Time()), index.DetailSuffix(ret.Detail))
		}
	}
	if checked == 0 {
		return notApplicable("no acquire waited")
	}
	return x.result(first, "%s ended only when granted or given up", humanize.Counted(checked, "waiting acquire"))
}
