package executor

// This file finds the requests for history.Params.Unanswered in the log of a live run.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// slowReplies returns the waits of the requests that were so long at the server that they may have timed
// out. The argument external says whether the subject is external, and so may send requests that need no reply.
func (r *Result) slowReplies(external bool) (all []history.Interval) {
	p := &r.Params
	for _, q := range r.Requests {
		to := min(q.Answered, p.End)
		if to == 0 && !external {
			to = min(q.Delivered+p.RequestTimeout+1, p.End)
		}
		// The server holds back the reply to a watch on purpose.
		due := q.Delivered > 0 && q.Op != "Wait" && q.Class != fault.Waits && !q.Background
		if due && to-q.Delivered > limits.RequestHeadroom(p.RequestTimeout) {
			all = append(all, history.Interval{Client: q.Client, From: q.Delivered, To: to})
		}
	}
	return all
}

// UnansweredAtFailures returns, for each call that failed while a request that it had sent was unanswered, the
// wait of the last such request. It leaves out the requests that a fault has hit.
func (r *Result) UnansweredAtFailures() (all []history.Interval) {
	type call struct {
		client, process int
		op              history.Op
	}
	began := map[call]time.Duration{}
	for _, e := range r.History {
		k := call{e.Client, e.Process, e.Op}
		if e.Phase == history.Invoke {
			began[k] = e.Time()
		}
		from, isCall := began[k]
		if !isCall || e.Phase == history.Invoke || e.Phase == history.OK || e.Held || e.TimedOut {
			continue
		}
		for _, q := range slices.Backward(r.Requests) {
			own := q.Client == e.Client && from <= q.Sent && q.Sent <= e.Time() && !q.Pushed
			if own && q.Fault == "" && (q.Answered == 0 || q.Answered > e.Time()) {
				all = append(all, history.Interval{Client: e.Client, From: q.Sent, To: e.Time()})
				break
			}
		}
	}
	return all
}
