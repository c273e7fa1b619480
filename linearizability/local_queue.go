package linearizability

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
)

// localWait is the place of a blocking acquire in its client's local queue. See
// history.Promises.FairPerClient.
type localWait struct {
	// first is the time from which it was definitely first in the queue, or never.
	first int64
	// behind are the acquires that were invoked at least FairAfter later, in that order.
	behind []*call
}

// localWaits returns the place of each blocking acquire in the queue of its client and lock, by
// invoke event. A crash empties the client's queues.
func (x *index) localWaits(fairAfter int64) map[int32]localWait {
	type queueID struct {
		client int
		lock   string
		crash  int32
	}
	queues := map[queueID][]*call{}
	for k := range x.allCalls {
		if e := &x.h[k.at]; e.Op == history.OpAcquire && !e.Try {
			id := queueID{e.Client, e.Lock, x.crashAfter(k.at)}
			queues[id] = append(queues[id], k)
		}
	}
	waits := map[int32]localWait{}
	for _, queue := range queues {
		slices.SortFunc(queue, func(a, b *call) int { return cmp.Compare(a.at, b.at) })
		vacated := int64(0) // by all earlier acquires
		for i, k := range queue {
			invoke := x.h[k.at].At
			w := localWait{first: max(invoke, vacated), behind: queue[i+1:]}
			for ; len(w.behind) > 0 && x.h[w.behind[0].at].At < invoke+fairAfter; w.behind = w.behind[1:] {
				if x.enteredBefore(w.behind[0], k) {
					w.first = max(w.first, x.leftQueue(w.behind[0]))
				}
			}
			waits[k.at] = w
			vacated = max(vacated, x.leftQueue(k))
		}
	}
	return waits
}

// enteredBefore reports whether an acquire that was invoked shortly after k may have won the race
// into the local queue: it returned first, and either was granted or began at the same time.
func (x *index) enteredBefore(later, k *call) bool {
	if later.ret < 0 || x.h[later.ret].At >= x.waitsBefore(k) {
		return false
	}
	return x.grantOf(later) != nil || x.h[later.at].At <= x.h[k.at].At+x.timerSlack
}

// leftQueue returns when a blocking acquire made way for the next one of its client: when it
// returned or, if it was granted in exclusive mode, when that lease ended.
func (x *index) leftQueue(k *call) int64 {
	if k.ret < 0 {
		return never
	}
	g := x.grantOf(k)
	switch {
	case g == nil || g.mode == history.Shared:
		return x.h[k.ret].At
	case g.endOp == history.OpRelease:
		return orNever(earliest(g.released, g.expire, g.lost))
	case g.endEvent >= 0:
		return x.h[g.endEvent].At
	}
	return never
}

// grantOf returns the grant that an acquire returned, or nil.
func (x *index) grantOf(k *call) *grant {
	if k.ret < 0 || x.h[k.ret].Op != history.OpAcquire || x.h[k.ret].Phase != history.OK {
		return nil
	}
	at, _ := x.byGrant.get(x.h[k.ret].Grant)
	return &x.grants[at]
}

// overtakenLocally returns a grant to one of the acquires behind e that conflicts with e and
// returned before until, or nil. The last try of one that has reached its wait limit may overtake.
func (x *index) overtakenLocally(e *history.Event, behind []*call, until int64) *grant {
	for _, k := range behind {
		if x.h[k.at].At >= until {
			break
		}
		if k.gaveUp >= 0 && x.h[k.gaveUp].Limit {
			continue
		}
		if g := x.grantOf(k); g != nil && g.ok < until && (g.mode == history.Exclusive || e.Mode == history.Exclusive) {
			return g
		}
	}
	return nil
}
