package tasks

// This file works out when a process had a task: from its claim to its acknowledgment. Where the
// history does not show one of these requests, an assumption takes its place.

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A possession is the time in which one process may have had one task, from the earliest possible
// claim to the latest possible acknowledgment. A fault or stall normally excuses the repetition or
// the loss of the task only if it hit the process in that time.
type possession struct {
	index.Span
	process *worklog.Process
	// leased is the earliest time at which the lease of the task is assumed to have begun. It may be
	// later than From; see possessionOf.
	leased time.Duration
	// evident is the time from which the history suggests that the process had the task. A stall that is
	// merely supposed counts only from then on, or it would explain two attempts that begin together.
	evident time.Duration
	// began reports that the process began the task.
	began bool
	// failed reports that the attempt ended with an error.
	failed bool
	// needed is when the process began the task or, if it never did, when it may have claimed the task.
	needed time.Duration
	// regained is when the process got the task, if it had begun the task once before. Otherwise it is 0.
	regained time.Duration
	// unseen reports that the history shows claims, but none of this task. The process can have had the
	// task only if its claim was lost.
	unseen bool
	// visible reports that the history shows the acknowledgments of tasks.
	visible bool
	// acknowledged reports that the history shows the acknowledgment.
	acknowledged bool
	// unreported reports that the process had finished or given up the task before To, and that the
	// history does not show a prompt acknowledgment.
	unreported bool
	// kept reports that the process cannot have given the task up before To, because it began or
	// finished the task afterwards.
	kept bool
}

// possessionOf returns the possession to which the attempt r at the task t belongs, as far as it
// lies before the given time.
func possessionOf(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, r *worklog.TaskRun, until time.Duration) possession {
	has := possession{process: r.Process, began: true, failed: r.Error, needed: r.From, visible: log.ShowsAcknowledgments}
	has.acknowledged = isAcknowledged(p, r, until)
	has.kept = until <= r.From || until < r.To && r.To != history.Forever
	has.unreported = !has.kept && (!has.acknowledged || r.Acknowledged-r.To > limits.EarliestTaskExpiry(p.TTL))
	if slices.ContainsFunc(t.Runs, func(o *worklog.TaskRun) bool { return o.Process == r.Process && o.From < r.From }) {
		has.regained = cmp.Or(r.Claimed, r.From)
	}
	if r.Claimed > 0 {
		has.From = earlier(p, r.Process, r.Claimed, limits.StepSlack)
		// The lease counts from the recorded claim, without StepSlack, because the checker already
		// assumes a very short lease (limits.EarliestTaskExpiry). It counts from an earlier time only
		// if a stall or a fault may have held up the claim, and so has moved has.From further back.
		has.leased = min(r.Claimed, has.From+limits.StepSlack)
		has.evident = has.leased
	} else {
		has.From = earlier(p, r.Process, r.From, limits.TaskMargin(&p.Params))
		has.leased = earlier(p, r.Process, r.From, limits.TaskLead(p.TTL))
		has.evident = r.From
		if t.Submissions > 0 { // the process may have fetched the task as soon as it was submitted
			submitted := earlier(p, r.Process, t.Known, limits.StepSlack)
			has.From = min(has.From, submitted)
			has.leased = min(has.leased, submitted)
			has.evident = submitted
		}
	}
	switch {
	case has.acknowledged:
		has.To = later(p, r.Process, r.Acknowledged, limits.StepSlack)
	case log.ShowsAcknowledgments:
		// The acknowledgment would be in the history if it had succeeded.
		has.To = r.Process.To
	default:
		has.To = r.To + limits.LatestAcknowledgment
	}
	has.To = min(has.To, r.Process.To, until)
	return has
}

// isAcknowledged reports whether the attempt r had been acknowledged by the given time. A request that
// follows an unfinished attempt does not count, because it may instead have returned the task to the queue.
func isAcknowledged(p *timeline.Pass, r *worklog.TaskRun, by time.Duration) bool {
	finished := r.To != history.Forever || !p.Profile.Work.Tasks.Ends
	return finished && 0 < r.Acknowledged && r.Acknowledged <= by
}

// possessionFrom returns the possession that began with the claim c, which no attempt followed. It ends
// with the process, or at the given time.
func possessionFrom(p *timeline.Pass, c worklog.Request, until time.Duration) possession {
	from := earlier(p, c.Process, c.At, limits.StepSlack)
	span := index.Span{From: from, To: min(c.Process.To, until)}
	return possession{Span: span, process: c.Process, leased: from, evident: from, needed: c.At}
}

// idlePossessions returns the possessions of the task t that belong to none of the given attempts, and
// that can have made the server hand the task out once more before the last attempt. There are two kinds:
//
//   - A process claims an interrupted task, perhaps only to return it to the queue. If that process is
//     interrupted in turn, the task may be returned twice.
//   - The server gives the task to the same process again. For example, c0 is paused, its lease expires,
//     and the server pushes it a second copy. That lease expires too.
func idlePossessions(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, runs []*worklog.TaskRun) (all []possession) {
	last := runs[len(runs)-1]
	previous := map[*worklog.Process]time.Duration{} // the time of the last claim of each process
	for _, c := range log.Claims(t.ID) {
		before, again := previous[c.Process]
		previous[c.Process] = c.At
		// Claims that are too close together for a lease to expire are parts of one delivery.
		isNew := again && c.At-before >= limits.EarliestTaskExpiry(p.TTL) || !again && runs[0].From < c.At
		settles := func(r *worklog.TaskRun) bool {
			return isAcknowledged(p, r, c.At) || r.Process == c.Process && r.Claimed == c.At
		}
		if !isNew || c.At >= last.From || slices.ContainsFunc(runs, settles) {
			continue
		}
		until := last.From
		if i := slices.IndexFunc(runs, func(r *worklog.TaskRun) bool { return r.Process == c.Process && c.At <= r.From }); i >= 0 {
			until = runs[i].From
		}
		all = append(all, possessionFrom(p, c, until))
	}
	return all
}

// possibleHolders returns the possessions in which the task t may have been lost. The parameter
// "until" is the time at which t counts as lost.
func possibleHolders(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, until time.Duration) (all []possession) {
	switch claims := log.Claims(t.ID); {
	case len(t.Runs) > 0:
		// With at-most-once delivery, only the last attempt was still expected to finish.
		all = append(all, possessionOf(p, log, t, t.Runs[len(t.Runs)-1], until))
	case len(claims) > 0:
		for _, c := range claims {
			all = append(all, possessionFrom(p, c, until))
		}
	default:
		// Any replica may have taken the task unseen. For example, the server hands the task to c0 and
		// removes it from the queue, but the connection breaks before the reply is sent. Idle replicas
		// do not leave a task in the queue, so that can have happened only until soon after the task's
		// turn. Its turn comes, at the latest, when the other waiting tasks have all run.
		turn := log.QueueEmpty(t.Known) + p.Profile.Work.Tasks.Length.D()
		for _, process := range log.Processes {
			has := possessionFrom(p, worklog.Request{Process: process, At: t.Known}, min(until, turn+limits.TaskMargin(&p.Params)))
			has.unseen = log.ShowsClaims
			all = append(all, has)
		}
	}
	return slices.DeleteFunc(all, func(has possession) bool { return has.To < has.From })
}

// earlier returns the time that lies the duration d before the time "at", but no earlier than the
// start of the process. It does not count time in which the process could not make progress. For
// example, c0 claims a task, is paused for a minute, and then begins the task. As far as c0 can tell,
// it claimed the task a moment before it began.
func earlier(p *timeline.Pass, process *worklog.Process, at, d time.Duration) time.Duration {
	ended := func(f timeline.Fault) bool { return f.To <= at+limits.StepSlack }
	return max(timeline.Before(gaps(p, process, ended), at, d), process.From)
}

// later is like earlier, but returns the time that lies the duration d after the time "at". For
// example, the host stalls just after c0 has sent an acknowledgment. The server may handle that request
// only after the stall.
func later(p *timeline.Pass, process *worklog.Process, at, d time.Duration) time.Duration {
	to := at + d
	for _, gap := range gaps(p, process, func(timeline.Fault) bool { return true }) {
		if gap.From < to && at < gap.To {
			to += min(gap.To, p.End) - max(gap.From, at)
		}
	}
	return to
}

// gaps returns the times in which the process could not make progress, disjoint and in order. They are
// the stalls, and those faults that hinder the process and satisfy the given condition.
func gaps(p *timeline.Pass, process *worklog.Process, counts func(timeline.Fault) bool) []index.Span {
	all := slices.Clone(p.ServerStalls)
	for _, f := range p.Faults {
		if hinders(p, f) && f.Hits(process.Client) && counts(f) {
			all = append(all, f.Span)
		}
	}
	// Leave out the stalls that are merely supposed. Supposing both a stall and an unseen claim before
	// it would explain any repetition.
	return timeline.Union(append(all, recordedStalls(p)...))
}

// recordedStalls returns the recorded stalls of the host, disjoint and in order, or nil if the pass does
// not allow for stalls. Unlike p.Stalls, the result has no stall that is merely supposed.
func recordedStalls(p *timeline.Pass) []index.Span {
	if len(p.Stalls) == 0 {
		return nil
	}
	return p.RecordedStalls()
}

// assumptions returns a clause for the message about the task t. The clause says what the checker
// has assumed because the history lacks a claim or the acknowledgments. The result is "" if nothing
// was assumed. It is also "" if no fault had begun and no process had failed by the given time.
func assumptions(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, at time.Duration) string {
	faulted := slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool { return f.From <= at })
	failed := slices.ContainsFunc(log.Processes, func(o *worklog.Process) bool { return o.Failed && o.To <= at })
	if !faulted && !failed {
		return ""
	}
	margin := index.Text(limits.TaskMargin(&p.Params))
	unclaimed := slices.ContainsFunc(t.Runs, func(r *worklog.TaskRun) bool { return r.From <= at && r.Claimed == 0 })
	finished := slices.ContainsFunc(t.Runs, func(r *worklog.TaskRun) bool { return r.To <= at })
	var text string
	switch {
	case len(t.Runs) == 0 && !log.ShowsClaims:
		text = fmt.Sprintf("; no claim was seen, so any replica is assumed to have had the task until %s after its turn", margin)
	case unclaimed && t.Submissions > 0:
		text = "; no claim was seen, so a replica is assumed to have had the task since its submission"
	case unclaimed:
		text = fmt.Sprintf("; no claim was seen, so a replica is assumed to have had the task for %s before it began", margin)
	}
	if finished && !log.ShowsAcknowledgments {
		text += fmt.Sprintf("; no acknowledgment was seen, so it is assumed to take up to %s", index.Text(limits.LatestAcknowledgment))
	}
	return text
}
