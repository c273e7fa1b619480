package promises

import (
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// callReturns checks that calls return within CallLimit: a release, renewal or close after its
// invoke, and an acquire after its caller gave up. Client pauses and host stalls do not count.
// With WaitRoundTrips, an undisturbed acquire that does not wait has a limit too.
//
//	acquire |--------give-up - - - limit|          due by here
//	release |- - - limit|                          due by here
func (x *checker) callReturns(p *history.Params) verdict.Property {
	if p.Promises.CallLimit == 0 {
		return notApplicable("not promised: a call may take any time")
	}
	disturbances := x.disturbances(p)
	for k := range x.AllCalls {
		from, limit := x.limitOf(k, p, disturbances)
		if limit == 0 {
			continue
		}
		until := x.TimeOrEnd(k.Ret)
		if due, missed := x.checkDeadline(int32(x.Events[k.At].Client), from, until, limit, x.cutShort(k.Ret)); missed {
			x.lateCall(k, from, limit, due)
		}
	}
	if x.tally[index.NotExempt] == 0 {
		return notApplicable("no call was due before the run ended")
	}
	return x.result(worst, "%s returned within %s", humanize.Counted(x.tally[index.NotExempt], "call"), humanize.Time(int64(p.Promises.CallLimit)))
}

// limitOf returns how long a call may take, or 0 if it has no limit, and the time from which that runs.
func (x *checker) limitOf(k *index.Call, p *history.Params, disturbances []history.Interval) (from, limit int64) {
	switch e := &x.Events[k.At]; {
	case e.Op == history.OpRelease, e.Op == history.OpRenew, e.Op == history.OpClose:
		return e.At, int64(p.Promises.CallLimit)
	case e.Op != history.OpAcquire:
	case k.GaveUp >= 0:
		return max(e.At, x.Events[k.GaveUp].At), int64(p.Promises.CallLimit)
	case e.Try && timeToJoin(p) > 0 && undisturbed(disturbances, int32(e.Client), e.At, x.TimeOrEnd(k.Ret)):
		return e.At, timeToJoin(p) + int64(p.PollEvery)
	}
	return 0, 0
}

// lateCall records a call whose limit ran from a given time, and that had not returned when it was due.
func (x *checker) lateCall(k *index.Call, from, limit, due int64) {
	e, until, events := &x.Events[k.At], x.TimeOrEnd(k.Ret), []int{int(k.At), int(k.Ret)}
	what, end := e.Op.String(), "returned at"
	if e.Lock != "" {
		what += " of " + e.Lock
	}
	what += " at " + humanize.Time(e.At)
	if e.Op == history.OpAcquire && k.GaveUp < 0 {
		what += ", which does not wait,"
	} else if e.Op == history.OpAcquire {
		what += ", given up at " + humanize.Time(from) + ","
	}
	if k.Ret < 0 {
		end = "had not returned when the run ended at"
	} else if x.Events[k.Ret].Op == history.OpCrash {
		end = "had not returned when its client crashed at"
	}
	if k.GaveUp >= 0 && x.Events[k.GaveUp].Lock == e.Lock {
		events = append(events, int(k.GaveUp))
	}
	x.violate(e.Lock, due, until-due, events, "c%d's %s %s %s, %s late, limit %s",
		e.Client, what, end, humanize.Time(until), humanize.Time(until-due), humanize.Time(limit))
}

// acquirePersists checks that a blocking acquire keeps retrying until it is granted or abandoned,
// even if requests fail or responses are lost. It may fail on a non-retryable store error.
func (x *checker) acquirePersists(p *history.Params) verdict.Property {
	if !p.Promises.KeepsTrying {
		return notApplicable("not promised: a waiting acquire may fail")
	}
	checked := 0
	for k, e := range x.Waits {
		if x.cutShort(k.Ret) != index.NotExempt {
			continue
		}
		checked++
		switch ret := &x.Events[k.Ret]; {
		case ret.Phase == history.OK || k.GaveUp >= 0:
			x.tally.Count(index.NotExempt)
		case ret.Refused:
			x.tally.Count(index.ExemptDisturbed)
		case x.DamagedDuring(e.Lock, e.At, ret.At): // the lock may return an error for a foreign record
			x.tally.Count(index.ExemptTampered)
		default:
			x.tally.Count(index.NotExempt)
			x.violate(e.Lock, ret.At, ret.At-e.At, []int{int(k.At), int(k.Ret)}, "c%d waited for %s from %s and did not give up, but its acquire ended at %s%s",
				e.Client, e.Lock, humanize.Time(e.At), humanize.Time(ret.At), index.DetailSuffix(ret.Detail))
		}
	}
	if checked == 0 {
		return notApplicable("no acquire waited")
	}
	return x.result(first, "%s ended only when granted or given up", humanize.Counted(checked, "waiting acquire"))
}
