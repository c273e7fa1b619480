package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// acquirePersists checks that a blocking acquire keeps retrying until it is granted or abandoned,
// even if requests fail or responses are lost. It may fail on a non-retryable store error.
func (c *Checker) acquirePersists(_ context.Context, p *history.Params) Property {
	x := &c.index
	if !p.Promises.KeepsTrying {
		return Property{Verdict: NotApplicable, Detail: "not promised: a waiting acquire may fail"}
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
		if count > 1 {
			detail += fmt.Sprintf(" (the first of %d)", count)
		}
		return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: ret.At, Count: count,
			Size: ret.At - e.At, Events: sortedUnique([]int{int(first.at), int(first.ret)})}
	case checked == 0:
		return Property{Verdict: NotApplicable, Detail: "no acquire waited"}
	}
	return Property{Verdict: OK, Detail: humanize.Counted(checked, "waiting acquire") + " ended only when granted or given up"}
}

// detailSuffix formats an event's detail as a message suffix.
func detailSuffix(detail string) string {
	if detail == "" {
		return ""
	}
	return ": " + detail
}
