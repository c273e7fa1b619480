package tasks

// This file finds the claim of each task. A replica has to learn a task's ID from the server, so
// the claim is the request whose reply tells the replica that ID. If no reply shows the ID, the
// history gets no claim, and the checker must allow for a claim long before the task began.

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
)

// revealsID reports whether q tells its process the ID of the task t: the reply has the ID, and the
// request does not. For a message that the server has pushed, only the reply matters, because the
// process sent no request.
func (x *traffic) revealsID(q *request, t *worklog.Task) bool {
	return x.mentions(q.Reply, t) && (q.Pushed || !x.mentions(q.arguments, t))
}

// lastTold returns the last of the given requests that told the process of r about the task before r
// began, or nil.
func (x *traffic) lastTold(requests []*request, r taskRun) *request {
	for _, q := range slices.Backward(requests) {
		if q.process == r.Process && q.Sent <= r.From && x.revealsID(q, r.task) {
			return q
		}
	}
	return nil
}

// handsOutTasks reports whether the given requests, which are of one kind, told most task runs about
// their tasks.
func (x *traffic) handsOutTasks(requests []*request) bool {
	return mostly(x.runs, func(r taskRun) bool { return x.lastTold(requests, r) != nil })
}

// isFetch reports whether the given requests, which are of one kind, are fetches: requests that ask
// the server for a task. That is assumed if some of them find nothing, and those that find
// something are more than half as many as the task runs.
func (x *traffic) isFetch(requests []*request) bool {
	found := len(withResults(requests))
	return found > len(x.runs)/2 && slices.ContainsFunc(requests, func(q *request) bool { return findsNothing(q.Request) })
}

// withResults returns those of the requests that found something: their reply arrived, and was
// neither empty nor a refusal.
func withResults(requests []*request) []*request {
	return slices.DeleteFunc(slices.Clone(requests), func(q *request) bool { return q.Answered == 0 || findsNothing(q.Request) })
}

// claims returns an event for each time that a process was handed a task.
func (x *traffic) claims() (events history.Events) {
	fetches := map[string]bool{}
	atOnce := map[string]bool{}
	for kind, requests := range x.byKind {
		fetches[kind] = x.isFetch(requests)
		atOnce[kind] = answeredAtOnce(requests)
	}
	for _, kind := range slices.Sorted(maps.Keys(x.byKind)) {
		if !x.handsOutTasks(x.byKind[kind]) {
			continue
		}
		for _, q := range x.byKind[kind] {
			for _, t := range x.log.Tasks {
				if x.revealsID(q, t) {
					first := fetchOf(q, fetches)
					// A reply that never arrived has no time, so take the earliest that it can have had.
					at := cmp.Or(first.Answered, first.Delivered, first.Sent)
					switch {
					case first.Pushed:
						// The server has given the task away, even if a fault holds the message back.
						at = first.Sent
					case atOnce[first.kind]:
						// The lease may have begun as soon as the request arrived, however late the reply was.
						at = cmp.Or(first.Delivered, first.Sent)
					}
					events = append(events, taskEvent(at, q.process, t, history.Options{Claims: true}))
				}
			}
		}
	}
	return events
}

// fetchOf returns the first request of the claim to which q belongs. That is the process's last
// fetch, up to and including q, that found something. If there is none, it is q. For example, c0
// fetches the number of a row. It reads that row, which has the task's ID, only when it is about to
// run the task. The claim began with the fetch, and not with the read.
func fetchOf(q *request, fetches map[string]bool) *request {
	for earlier := q; earlier != nil; earlier = earlier.previous {
		if fetches[earlier.kind] && !findsNothing(earlier.Request) {
			return earlier
		}
	}
	return q
}
