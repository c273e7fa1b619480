package promises

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// localWait is the place of a blocking acquire in its client's local queue. See
// history.Promises.FairPerClient.
type localWait struct {
	// first is the time from which it was definitely first in the queue, or Never.
	first int64
	// behind are the acquires that were invoked at least FairAfter later, in that order.
	behind []*index.Call
}

// localWaits returns the place of each blocking acquire in the queue of its client and lock, by
// invoke event. A crash empties the client's queues.
func (x *checker) localWaits(fairAfter int64) map[int32]localWait {
	type queueID struct {
		client int
		lock   string
		crash  int32
	}
	queues := map[queueID][]*index.Call{}
	for k := range x.AllCalls {
		if e := &x.Events[k.At]; e.Op == history.OpAcquire && !e.Try {
			id := queueID{e.Client, e.Lock, x.CrashAfter(k.At)}
			queues[id] = append(queues[id], k)
		}
	}
	waits := map[int32]localWait{}
	for _, queue := range queues {
		slices.SortFunc(queue, func(a, b *index.Call) int { return cmp.Compare(a.At, b.At) })
		vacated := int64(0) // by all earlier acquires
		for i, k := range queue {
			invoke := x.Events[k.At].At
			w := localWait{first: max(invoke, vacated), behind: queue[i+1:]}
			for ; len(w.behind) > 0 && x.Events[w.behind[0].At].At < invoke+fairAfter; w.behind = w.behind[1:] {
				if x.enteredBefore(w.behind[0], k) {
					w.first = max(w.first, x.leftQueue(w.behind[0]))
				}
			}
			waits[k.At] = w
			vacated = max(vacated, x.leftQueue(k))
		}
	}
	return waits
}

// enteredBefore reports whether an acquire that was invoked shortly after k may have won the race
// into the local queue: it returned first, and either was granted or began at the same time.
func (x *checker) enteredBefore(later, k *index.Call) bool {
	if later.Ret < 0 || x.Events[later.Ret].At >= x.WaitsBefore(k) {
		return false
	}
	return x.grantOf(later) != nil || x.Events[later.At].At <= x.Events[k.At].At+x.TimerSlack
}

// leftQueue returns when a blocking acquire made way for the next one of its client: when it
// returned or, if it was granted in exclusive mode, when that lease ended.
func (x *checker) leftQueue(k *index.Call) int64 {
	if k.Ret < 0 {
		return index.Never
	}
	g := x.grantOf(k)
	switch {
	case g == nil || g.Mode == history.Shared:
		return x.Events[k.Ret].At
	case g.EndOp == history.OpRelease:
		return index.OrNever(index.Earliest(g.Released, g.Expire, g.Lost))
	case g.EndEvent >= 0:
		return x.Events[g.EndEvent].At
	}
	return index.Never
}

// grantOf returns the grant that an acquire returned, or nil.
func (x *checker) grantOf(k *index.Call) *index.Grant {
	if k.Ret < 0 || x.Events[k.Ret].Op != history.OpAcquire || x.Events[k.Ret].Phase != history.OK {
		return nil
	}
	at := x.ByGrant[x.Events[k.Ret].Grant]
	return &x.Grants[at]
}

// overtakenLocally returns a grant to one of the acquires behind e that conflicts with e and
// returned before until, or nil. The last try of one that has reached its wait limit may overtake.
func (x *checker) overtakenLocally(e *history.Event, behind []*index.Call, until int64) *index.Grant {
	for _, k := range behind {
		if x.Events[k.At].At >= until {
			break
		}
		if k.GaveUp >= 0 && x.Events[k.GaveUp].TimedOut {
			continue
		}
		if g := x.grantOf(k); g != nil && g.OK < until && g.Mode.Excludes(e.Mode) {
			return g
		}
	}
	return nil
}
