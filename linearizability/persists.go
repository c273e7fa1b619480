package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// acquirePersists checks that a waiting acquire continues until it is granted or given up,
// even if requests fail or replies are lost. It may end if the store refuses a request
// permanently.
func (c *Checker) acquirePersists(_ context.Context, p *history.Params) Property {
	x := &c.index
	if !p.Promises.KeepsTrying {
		return Property{Verdict: NotApplicable, Detail: "not promised: a waiting acquire may fail"}
	}
	judged, count := 0, 0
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
			judged++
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
			e.Client, e.Lock, humanize.Time(e.At), humanize.Time(ret.At), quoted(ret.Detail))
		if count > 1 {
			detail += fmt.Sprintf(" (the first of %d)", count)
		}
		return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: ret.At, Count: count,
			Size: ret.At - e.At, Events: rising([]int{int(first.at), int(first.ret)})}
	case judged == 0:
		return Property{Verdict: NotApplicable, Detail: "no acquire waited"}
	}
	return Property{Verdict: OK, Detail: humanize.Counted(judged, "waiting acquire") + " ended only when granted or given up"}
}

// quoted returns an event's detail as the end of a sentence.
func quoted(detail string) string {
	if detail == "" {
		return ""
	}
	return ": " + detail
}
