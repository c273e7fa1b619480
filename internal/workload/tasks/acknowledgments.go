package tasks

// This file finds the time by which each task has been acknowledged.
//
// Nothing says which request is the acknowledgment. For example, a replica may store a task's result at
// once under the task's ID, and acknowledge the task seconds later with a request that has only a
// position in a log. To take the first request for the acknowledgment would get a correct queue
// accused. So a task counts as acknowledged only when its process has since sent every kind of request
// that could be the acknowledgment.

import (
	"maps"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/wire"
)

// A candidate is a kind of request that could be the acknowledgment of a task.
type candidate struct {
	// requests has the requests of that kind that succeeded.
	requests []*request
	// named reports that the requests usually mention a task that has just ended. Such a request
	// acknowledges only the tasks that it mentions.
	named bool
	// prompt reports that the requests usually come right at the end of a task run.
	prompt bool
}

// acknowledgments returns an event for each task run that is known to have been acknowledged. The
// argument reports whether a fault had hit the sender of a request by the time of that request.
func (x *traffic) acknowledgments(disturbed func(*request) bool) (events history.Events) {
	ended := slices.DeleteFunc(slices.Clone(x.runs), func(r taskRun) bool { return r.To == history.Forever })
	candidates := x.candidates(ended, disturbed)
	if len(candidates) == 0 {
		return nil
	}
	for _, r := range ended {
		at := r.To
		for _, c := range candidates {
			at = max(at, x.completed(c, r))
		}
		if at < r.Process.To {
			events = append(events, taskEvent(at, r.Process, r.task, history.Options{Acknowledges: true}))
		}
	}
	return events
}

// completed returns when the server got the first request of the candidate c that can have acknowledged
// r. It returns history.Forever if there is no such request.
func (x *traffic) completed(c candidate, r taskRun) time.Duration {
	from := r.To
	if c.named || c.prompt {
		// The request may have overtaken the line that reports the end of the task. A request that a
		// timer sends at that moment may instead have missed the task, and so does not count.
		from = r.earliestEnd()
	}
	for _, q := range c.requests {
		if q.process == r.Process && q.Sent >= from && (!c.named || x.mentions(q.arguments, r.task)) {
			return q.Delivered
		}
	}
	return history.Forever
}

// candidates returns the kinds of requests that could acknowledge the given task runs, which have
// ended. It returns nil if none of them is likely to, so that the acknowledgment has not been seen.
func (x *traffic) candidates(ended []taskRun, disturbed func(*request) bool) []candidate {
	afterTask := func(q *request) bool {
		return slices.ContainsFunc(ended, func(r taskRun) bool { return r.Process == q.process && r.earliestEnd() <= q.Sent })
	}
	// What a replica sends only because of a fault is not how it acknowledges its tasks.
	usual := func(q *request) bool { return afterTask(q) && !disturbed(q) }
	var all, heartbeats []candidate
	likely := false // whether some kind is sent only by processes that have finished a task
	for _, kind := range slices.Sorted(maps.Keys(x.byKind)) {
		requests := x.byKind[kind]
		c := candidate{requests: succeeded(requests)}
		if requests[0].Pushed || !slices.ContainsFunc(c.requests, usual) {
			continue
		}
		c.named = x.namesEndedTasks(c.requests, ended)
		c.prompt = mostly(ended, func(r taskRun) bool {
			return slices.ContainsFunc(c.requests, func(q *request) bool {
				return q.process == r.Process && r.earliestEnd() <= q.Sent && q.Sent <= r.To+limits.StepSlack
			})
		})
		if !c.named && mostly(c.requests, x.namesUnfinishedTask) {
			heartbeats = append(heartbeats, c)
			continue
		}
		all = append(all, c)
		likely = likely || !slices.ContainsFunc(requests, func(q *request) bool { return !afterTask(q) })
	}
	if !likely {
		return nil
	}
	// A request that mentions an unfinished task seems to renew its claim. But it may also acknowledge
	// all tasks before that one. So leave it out only if the queue acknowledges tasks by their IDs.
	if !slices.ContainsFunc(all, func(c candidate) bool { return c.named }) {
		return slices.Concat(all, heartbeats)
	}
	return all
}

// succeeded returns those of the given requests, which are of one kind, that reached the server and were
// not refused. If that kind of request gets replies at all, the reply must have arrived too.
func succeeded(requests []*request) []*request {
	needsReply := getsReplies(requests)
	return slices.DeleteFunc(slices.Clone(requests), func(q *request) bool {
		return q.Delivered == 0 || q.Outcome() == wire.Refused || needsReply && q.Answered == 0
	})
}

// getsReplies reports whether any of the requests has a reply.
func getsReplies(requests []*request) bool {
	return slices.ContainsFunc(requests, func(q *request) bool { return q.Reply != "" || q.Answered > 0 })
}

// namesEndedTasks reports whether most of the given requests, which are of one kind, mention a task that
// their process has finished since its previous request of that kind. A number that equals the ID of
// some older task is probably something else.
func (x *traffic) namesEndedTasks(requests []*request, ended []taskRun) bool {
	previous := map[int]time.Duration{} // by client
	return mostly(requests, func(q *request) bool {
		since := previous[q.Client] - limits.StepSlack // two threads may finish their tasks together
		previous[q.Client] = q.Sent
		return slices.ContainsFunc(ended, func(r taskRun) bool {
			return r.Process == q.process && since <= r.To && r.earliestEnd() <= q.Sent && x.mentions(q.arguments, r.task)
		})
	})
}

// namesUnfinishedTask reports whether q mentions a task that its process is running, or runs later.
func (x *traffic) namesUnfinishedTask(q *request) bool {
	return slices.ContainsFunc(x.runs, func(r taskRun) bool {
		return r.Process == q.process && q.Sent < r.earliestEnd() && x.mentions(q.arguments, r.task)
	})
}
