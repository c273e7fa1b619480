package linearizability

import (
	"context"
	"fmt"
	"sort"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// starvation checks that no client waits while more than WaitGrants grants go to other clients,
// once faults have healed.
func (c *Checker) starvation(_ context.Context, p *history.Params) Property {
	x := &c.index
	limit := p.Promises.WaitGrants
	if limit == 0 {
		return Property{Verdict: NotApplicable, Detail: "not promised: any number of grants may go to others first"}
	}
	checked, count, worst := 0, 0, 0
	var worstCall *call
	for k := range x.allCalls {
		e := &x.h[k.at]
		if e.Op != history.OpAcquire || e.Try {
			continue
		}
		from, to := max(e.At, int64(p.HealAt)), x.waitEnd(k)
		if from > e.At {
			x.tally.count(exemptDisturbed)
		}
		if to <= from {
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
				worst, worstCall = n, k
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
	from, to, end := max(e.At, int64(p.HealAt)), x.end, "to the end of the run"
	events := []int{int(worstCall.at)}
	if worstCall.ret >= 0 {
		to = x.h[worstCall.ret].At
		end = "to " + humanize.Time(to)
		events = append(events, int(worstCall.ret))
	}
	detail := fmt.Sprintf("c%d waited for %s from %s %s while %s went to others, limit %d",
		e.Client, e.Lock, humanize.Time(from), end, humanize.Counted(worst, "grant"), limit)
	if count > 1 {
		detail += fmt.Sprintf(" (the worst of %d)", count)
	}
	return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: from, Count: count, Size: to - from, Events: sortedUnique(events)}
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

// grantsIn returns the range of a lock's grants that returned in (from, to).
func (x *index) grantsIn(lock string, from, to int64) (lo, hi int) {
	grants := x.locks[x.byName[lock]].grants
	lo = sort.Search(len(grants), func(i int) bool { return x.grants[grants[i]].ok > from })
	hi = sort.Search(len(grants), func(i int) bool { return x.grants[grants[i]].ok >= to })
	return lo, max(lo, hi)
}
