package tasks

// This file finds the time by which each task has been acknowledged.
//
// Nothing says which request is the acknowledgment. For example, a replica may store a task's
// result at once under the task's ID, and acknowledge the task seconds later with a request that
// has only a position in a log. Suppose that the first request counted as the acknowledgment, and
// the replica crashed between the two. The queue would rightly deliver the task again, and the
// checker would report that as a violation. So a task counts as acknowledged only when its process
// has since sent every kind of request that could be the acknowledgment.
//
// Those kinds (see requests.go) are learned in the first run, which has no fault. In a later run, a
// request that only the fault has caused might be mistaken for an acknowledgment.

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A candidate is a kind of request that could be the acknowledgment of a task.
type candidate struct {
	// requests has the requests of that kind that succeeded.
	requests []*request
	// failed has those that never reached the server, or were refused.
	failed []*request
	// named reports that the requests usually mention a task that has just ended, or that such a task is
	// usually mentioned by one. A request then acknowledges only the tasks that it mentions.
	named bool
	// prompt reports that the requests usually come right at the end of a task run.
	prompt bool
	// poll reports that some process has sent such a request before it had finished any task. The
	// requests may then be mere polls.
	poll bool
	// atOnce reports that the server does not make the requests wait; see answeredAtOnce.
	atOnce bool
}

// acknowledgments returns an event for each acknowledgment that is known to have succeeded or failed. The
// argument is a result of acknowledgingKinds.
func (x *traffic) acknowledgments(kinds []string) (events history.Events) {
	if len(kinds) == 0 {
		return nil
	}
	ended := x.endedRuns()
	var candidates []candidate
	for _, kind := range kinds {
		candidates = append(candidates, x.candidateOf(kind, ended))
	}
	for _, r := range ended {
		at := r.To
		for _, c := range candidates {
			at = max(at, x.completed(c, r))
			if !c.named {
				// A request that names no task may commit a position in a log, which acknowledges all tasks
				// up to that position. For example, c0 begins the task a and then b, and finishes b first.
				// It cannot commit the position of b until a is done too.
				at = max(at, x.completed(c, x.lastToEnd(r)))
			}
		}
		// If the process has run the task again meanwhile, the acknowledgment belongs to that run.
		again := func(o taskRun) bool {
			return o.task == r.task && o.Process == r.Process && r.To < o.From && o.earliestEnd() <= at
		}
		if at < r.Process.To && !slices.ContainsFunc(ended, again) && (!r.Slow || x.acceptedAsUsual(candidates, r, ended)) {
			events = append(events, taskEvent(at, r.Process, r.task, history.Options{Acknowledges: true}))
		}
		if q := x.failedAcknowledgment(candidates, r); q != nil && q.Sent < at {
			e := taskEvent(max(q.Sent, r.To), r.Process, r.task, history.Options{Acknowledges: true})
			e.NotApplied = true
			events = append(events, e)
		}
	}
	for _, t := range x.log.Tasks {
		for _, process := range x.log.Processes {
			if at := x.acknowledgedUnfinished(candidates, t, process); at < process.To {
				events = append(events, taskEvent(at, process, t, history.Options{Acknowledges: true}))
			}
		}
	}
	return events
}

// failedAcknowledgment returns a request that was meant to acknowledge r, and that was lost or refused. It
// returns nil if there is none.
func (x *traffic) failedAcknowledgment(candidates []candidate, r taskRun) *request {
	for _, c := range candidates {
		for _, q := range c.failed {
			own := c.named && x.mentions(q.arguments, r.task) || !c.named && c.prompt && !c.poll && q.comesAtEnd(r)
			if own && q.follows(r) {
				return q
			}
		}
	}
	return nil
}

// acknowledgedUnfinished returns by when a process had acknowledged the task t, if no replica has reported
// the end of t. Otherwise, or if the process has not acknowledged t, it returns history.Forever.
func (x *traffic) acknowledgedUnfinished(candidates []candidate, t *worklog.Task, process *worklog.Process) (at time.Duration) {
	// After a run that is known to have stopped, the same request may report its failure.
	if t.Done || slices.ContainsFunc(t.Runs, func(r *worklog.TaskRun) bool { return r.Stopped > 0 }) {
		return history.Forever
	}
	took := x.log.Took(t, process, history.Forever)
	if took == 0 {
		return history.Forever
	}
	byID := slices.ContainsFunc(candidates, func(c candidate) bool { return c.named })
	for _, c := range candidates {
		if byID && !c.named {
			continue
		}
		last := history.Forever
		for _, q := range c.requests {
			// A request without an ID is likelier to belong to a task that the process has reported.
			own := byID && x.mentions(q.arguments, t) || !byID && process.LastReport+limits.StepSlack < q.Sent
			if own && q.process == process && took <= q.Sent && !q.givesUp(took) {
				last = q.Delivered
			}
		}
		at = max(at, last)
	}
	return at
}

// givesUp reports whether q acknowledges a task that has failed, as a finally block does. It is meant for a
// task that the process took at the given time, and whose end was never printed. The task has failed if a fault
// made an earlier request fail, and the process went on printing after q had succeeded. If q itself is hit, a
// process that prints after its acknowledgment never gets that far.
func (q *request) givesUp(took time.Duration) bool {
	if q.Fault != "" || q.Answered == 0 || q.process.LastReport < q.Answered {
		return false
	}
	for o := q.previous; o != nil && o.Sent >= took; o = o.previous {
		if o.Fault.Info().Impact == fault.Cuts {
			return true
		}
	}
	return false
}

// endedRuns returns the task runs that have ended, in the order of their ends.
func (x *traffic) endedRuns() []taskRun {
	ended := slices.DeleteFunc(slices.Clone(x.runs), func(r taskRun) bool { return r.To == history.Forever })
	slices.SortStableFunc(ended, func(a, b taskRun) int { return cmp.Compare(a.To, b.To) })
	return ended
}

// lastToEnd returns the task run that ends last, among r and those that its process began before r.
func (x *traffic) lastToEnd(r taskRun) taskRun {
	last := r
	for _, other := range x.runs {
		if other.Process == r.Process && other.From < r.From && other.To > last.To {
			last = other
		}
	}
	return last
}

// nextEnd returns when the process of r finished its next task after r, at the earliest; see
// earliestEnd. It returns history.Forever if the process finished no more tasks.
func (x *traffic) nextEnd(r taskRun) time.Duration {
	end := history.Forever
	for _, other := range x.runs {
		if other.Process == r.Process && r.To < other.To && other.To != history.Forever {
			end = min(end, other.earliestEnd())
		}
	}
	return end
}

// acceptedAsUsual reports whether the server answered the acknowledgment of the slow run r as it has answered
// that of another run. If the lease has run out, the request may do nothing, and only its reply shows that.
// For example, a script returns -2 in place of 1. A reply such as nil or OK, without a count, shows nothing.
func (x *traffic) acceptedAsUsual(candidates []candidate, r taskRun, ended []taskRun) bool {
	own := slices.DeleteFunc(slices.Clone(candidates), func(c candidate) bool { return !c.named && (!c.prompt || c.poll) })
	unusual := func(c candidate) bool {
		q := x.acknowledging(c, r)
		return q == nil || !slices.ContainsFunc(ended, func(other taskRun) bool {
			usual := x.acknowledging(c, other)
			return other.To < r.From && usual != nil && withoutIDs(usual.Reply) == withoutIDs(q.Reply)
		})
	}
	counts := func(c candidate) bool {
		q := x.acknowledging(c, r)
		return hasDigit(q.Reply) && !findsNothing(q.Request)
	}
	return !slices.ContainsFunc(own, unusual) && slices.ContainsFunc(own, counts)
}

// withoutIDs returns a reply with # in the place of IDs and times. Short numbers stay, because they may be
// counts or error codes.
func withoutIDs(reply string) string {
	return number.ReplaceAllStringFunc(reply, func(word string) string {
		if len(word) > len("-1") {
			return "#"
		}
		return word
	})
}

// completed returns by when the server had handled the first request of the candidate c that can have
// acknowledged r. It returns history.Forever if there is no such request.
func (x *traffic) completed(c candidate, r taskRun) time.Duration {
	switch q := x.acknowledging(c, r); {
	case q == nil:
		return history.Forever
	case c.atOnce:
		return q.Answered
	default:
		return q.Delivered
	}
}

// acknowledging returns the first request of the candidate c that can have acknowledged r, or nil.
func (x *traffic) acknowledging(c candidate, r taskRun) *request {
	from := r.To
	if c.named || c.prompt {
		// The end of a task may be recorded late, so accept a request that seems to come just before
		// it. That is not safe for the other candidates, which a timer may send. Such a request may
		// really have come before the end, and then does not cover the task.
		from = r.earliestEnd()
	}
	until := history.Forever
	if c.prompt && !c.named && !c.poll {
		// Each task gets a request of its own, which may identify the task by something other than its
		// ID. So the request must come before the next task ends. For example, c0's request for the
		// task a is lost. Its request after the task b does not acknowledge a.
		until = x.nextEnd(r)
	}
	for _, q := range c.requests {
		inTime := from <= q.Sent && (q.Sent < until || q.Sent-limits.StepSlack <= r.To)
		if q.process == r.Process && inTime && (!c.named || x.mentions(q.arguments, r.task)) {
			return q
		}
	}
	return nil
}

// candidateOf describes the requests of one kind, given the task runs that have ended.
func (x *traffic) candidateOf(kind string, ended []taskRun) candidate {
	c := candidate{requests: succeeded(x.byKind[kind])}
	c.failed = slices.DeleteFunc(slices.Clone(x.byKind[kind]), func(q *request) bool { return !q.failed() })
	c.atOnce = answeredAtOnce(c.requests)
	c.prompt = mostly(ended, func(r taskRun) bool {
		return slices.ContainsFunc(c.requests, func(q *request) bool { return q.comesAtEnd(r) })
	})
	// An acknowledgment may be of the same kind as the far more frequent polls. For example, both begin
	// with "UPDATE jobs SET state".
	c.named = x.namesEndedTasks(c.requests, ended) || mostly(ended, func(r taskRun) bool {
		return slices.ContainsFunc(c.requests, func(q *request) bool { return q.comesAtEnd(r) && x.mentions(q.arguments, r.task) })
	})
	c.poll = slices.ContainsFunc(x.byKind[kind], func(q *request) bool { return !slices.ContainsFunc(ended, q.follows) })
	return c
}

// follows reports whether the process of r can have sent q after the end of r.
func (q *request) follows(r taskRun) bool { return q.process == r.Process && r.earliestEnd() <= q.Sent }

// comesAtEnd reports whether the process of r has sent q right at the end of r.
func (q *request) comesAtEnd(r taskRun) bool { return q.follows(r) && q.Sent <= r.To+limits.StepSlack }

// acknowledgingKinds returns the kinds of requests that could acknowledge a task. It returns nil if
// all of them may be mere polls, because the real acknowledgment has then probably not been seen.
// The traffic must be that of a run without faults.
func (x *traffic) acknowledgingKinds() []string {
	ended := x.endedRuns()
	// Judge by the first half of the task runs, because the later ones may not have been acknowledged
	// yet.
	early := ended[:(len(ended)+1)/2]
	var kinds, heartbeats []string
	likely := false // whether some kind is evidently more than a poll
	named := false  // whether some kind mentions the tasks that have ended
	for _, kind := range slices.Sorted(maps.Keys(x.byKind)) {
		c := x.candidateOf(kind, ended)
		followed := func(r taskRun) bool {
			return slices.ContainsFunc(c.requests, func(q *request) bool { return q.follows(r) })
		}
		switch {
		case x.byKind[kind][0].Pushed, !mostly(early, followed):
			// The replica did not send this kind itself, or most tasks are not followed by it. For
			// example, c0 loads a script only once, after its first task.
		case !c.named && !c.prompt && isSpecialty(c.requests, ended):
		case !c.named && mostly(c.requests, x.namesUnfinishedTask):
			heartbeats = append(heartbeats, kind)
		default:
			kinds = append(kinds, kind)
			likely = likely || !c.poll || c.named && c.prompt
			named = named || c.named
		}
	}
	if !likely {
		return nil
	}
	// The heartbeats are the kinds that mention an unfinished task, and so seem to renew its claim.
	// But such a request may instead give a position in a log, and acknowledge all tasks before that
	// one. So leave the heartbeats out only if another kind acknowledges tasks by their IDs.
	if !named {
		return slices.Concat(kinds, heartbeats)
	}
	return kinds
}

// isSpecialty reports whether the given requests, which are of one kind, are something that only some
// replicas do, such as the maintenance of an elected leader. That shows if another process has finished a
// task, and has never sent such a request, in more time than any task had to wait for one.
func isSpecialty(requests []*request, ended []taskRun) bool {
	var longest time.Duration
	for _, r := range ended {
		if i := slices.IndexFunc(requests, func(q *request) bool { return q.follows(r) }); i >= 0 {
			longest = max(longest, requests[i].Sent-r.To)
		}
	}
	observed := ended[len(ended)-1].To
	return slices.ContainsFunc(ended, func(r taskRun) bool {
		sends := slices.ContainsFunc(requests, func(q *request) bool { return q.process == r.Process })
		return !sends && r.To+longest+limits.StepSlack < min(observed, r.Process.To)
	})
}

// succeeded returns those of the given requests, which are of one kind, that reached the server and were
// not refused. If that kind of request gets replies at all, the reply must have arrived too.
func succeeded(requests []*request) []*request {
	needsReply := getsReplies(requests)
	return slices.DeleteFunc(slices.Clone(requests), func(q *request) bool { return q.failed() || needsReply && q.Answered == 0 })
}

// failed reports whether q never reached the server, or was refused.
func (q *request) failed() bool { return q.Delivered == 0 || q.Outcome() == wire.Refused }

// getsReplies reports whether any of the requests has a reply.
func getsReplies(requests []*request) bool {
	return slices.ContainsFunc(requests, func(q *request) bool { return q.Reply != "" || q.Answered > 0 })
}

// namesEndedTasks reports whether most of the given requests, which are of one kind, mention a task
// that their process has finished since its previous request of that kind. Older tasks do not
// count, because a number that equals an old ID is probably a coincidence.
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
