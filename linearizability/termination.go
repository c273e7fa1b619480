package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// callReturns checks that calls return within CallLimit: a release, renewal or close after its
// invoke, and an acquire after its caller gave up. Client pauses and host stalls do not count.
// With WaitRoundTrips, an undisturbed acquire that does not wait has a limit too.
//
//	acquire |--------give-up - - - limit|          due by here
//	release |- - - limit|                          due by here
func (c *Checker) callReturns(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	if p.Promises.CallLimit == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: a call may take any time"}
	}
	w, disturbances := worstCall{}, x.disturbances(p)
	for k := range x.allCalls {
		from, limit := x.limitOf(k, p, disturbances)
		if limit == 0 {
			continue
		}
		until := x.timeOrEnd(k.ret)
		if due, missed := x.checkDeadline(int32(x.h[k.at].Client), from, until, limit, x.cutShort(k.ret)); missed {
			w.add(lateCall{k, from, limit, until - due, due})
		}
	}
	if w.count > 0 {
		return x.lateCallViolation(&w)
	}
	if x.tally[notExempt] == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "no call was due before the run ended"}
	}
	return verdict.Property{Verdict: verdict.OK, Detail: fmt.Sprintf("%s returned within %s", humanize.Counted(x.tally[notExempt], "call"), humanize.Time(int64(p.Promises.CallLimit)))}
}

// lateCall is a call whose limit ran from a given time, and that returned after it was due.
type lateCall struct {
	call                   *call
	from, limit, late, due int64
}

// worstCall counts the late calls and keeps the most overdue.
type worstCall struct {
	count int
	lateCall
}

func (w *worstCall) add(c lateCall) {
	w.count++
	if w.call == nil || c.late > w.late {
		w.lateCall = c
	}
}

// limitOf returns how long a call may take, or 0 if it has no limit, and the time from which that runs.
func (x *index) limitOf(k *call, p *history.Params, disturbances []history.Interval) (from, limit int64) {
	switch e := &x.h[k.at]; {
	case e.Op == history.OpRelease, e.Op == history.OpRenew, e.Op == history.OpClose:
		return e.At, int64(p.Promises.CallLimit)
	case e.Op != history.OpAcquire:
	case k.gaveUp >= 0:
		return max(e.At, x.h[k.gaveUp].At), int64(p.Promises.CallLimit)
	case e.Try && timeToJoin(p) > 0 && undisturbed(disturbances, int32(e.Client), e.At, x.timeOrEnd(k.ret)):
		return e.At, timeToJoin(p) + int64(p.PollEvery)
	}
	return 0, 0
}

func (x *index) lateCallViolation(w *worstCall) verdict.Property {
	e, from := &x.h[w.call.at], w.from
	what := fmt.Sprintf("c%d's %v at %s", e.Client, e.Op, humanize.Time(e.At))
	if e.Lock != "" {
		what = fmt.Sprintf("c%d's %v of %s at %s", e.Client, e.Op, e.Lock, humanize.Time(e.At))
	}
	if e.Op == history.OpAcquire && w.call.gaveUp < 0 {
		what += ", which does not wait,"
	} else if e.Op == history.OpAcquire {
		what += ", given up at " + humanize.Time(from) + ","
	}
	events, until := []int{int(w.call.at)}, x.end
	end := "had not returned when the run ended at " + humanize.Time(x.end)
	if w.call.ret >= 0 {
		until = x.h[w.call.ret].At
		end = "returned at " + humanize.Time(until)
		if x.h[w.call.ret].Op == history.OpCrash {
			end = "had not returned when its client crashed at " + humanize.Time(until)
		}
		events = append(events, int(w.call.ret))
	}
	if w.call.gaveUp >= 0 && x.h[w.call.gaveUp].Lock == e.Lock {
		events = append(events, int(w.call.gaveUp))
	}
	detail := fmt.Sprintf("%s %s, %s late, limit %s%s", what, end, humanize.Time(w.late),
		humanize.Time(w.limit), x.stallNote(from, until))
	detail += countNote("worst", w.count)
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: e.Lock, At: w.due, Count: w.count, Size: w.late, Events: sortedUnique(events)}
}

// acquirePersists checks that a blocking acquire keeps retrying until it is granted or abandoned,
// even if requests fail or responses are lost. It may fail on a non-retryable store error.
func (c *Checker) acquirePersists(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	if !p.Promises.KeepsTrying {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: a waiting acquire may fail"}
	}
	checked, count := 0, 0
	var first *call
	for i := range x.calls {
		k := &x.calls[i]
		e := &x.h[k.at]
		if e.Op != history.OpAcquire || e.Try || k.ret < 0 {
			continue
		}
		why, ret := notExempt, &x.h[k.ret]
		persisted := ret.Phase == history.OK || k.gaveUp >= 0
		switch {
		case persisted:
		case ret.Refused:
			why = exemptStoreRefused
		case x.damagedDuring(e.Lock, e.At, ret.At):
			why = exemptTampered // the lock may return an error for a foreign record
		}
		if !x.tally.count(why) || persisted {
			checked++
			continue
		}
		if count == 0 {
			first = k
		}
		count++
	}
	switch {
	case count > 0:
		e, ret := &x.h[first.at], &x.h[first.ret]
		detail := fmt.Sprintf("c%d waited for %s from %s and did not give up, but its acquire ended at %s%s",
			e.Client, e.Lock, humanize.Time(e.At), humanize.Time(ret.At), detailSuffix(ret.Detail))
		detail += countNote("first", count)
		return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: e.Lock, At: ret.At, Count: count,
			Size: ret.At - e.At, Events: sortedUnique([]int{int(first.at), int(first.ret)})}
	case checked == 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "no acquire waited"}
	}
	return verdict.Property{Verdict: verdict.OK, Detail: humanize.Counted(checked, "waiting acquire") + " ended only when granted or given up"}
}
