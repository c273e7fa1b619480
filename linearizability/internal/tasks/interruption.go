package tasks

// This file decides whether a fault or a stall can explain why a task ran twice or was lost.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/faultinfo"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/worklog"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// The function "held" returns the longest span in which the process that made the attempt r can
// have owned the task t. A process owns a task from when it claims the task until it acknowledges
// it. The history shows neither of these requests. So the span is the attempt plus a margin at both
// ends, limited to the life of the process.
func held(p *timeline.Pass, t *worklog.Task, r *worklog.TaskRun) index.Span {
	margin := limits.TaskMargin(&p.Params)
	claimed := r.From - margin
	if t.Submissions > 0 { // the process may have fetched the task as soon as it was submitted
		claimed = min(claimed, t.Known)
	}
	return index.Span{From: max(claimed, r.Process.From), To: min(r.To+margin, r.Process.To)}
}

// interrupted reports whether the process that made the attempt r may have been kept from telling
// the server that it was still running the task t, or that it had finished t. The server may then
// give t to another process. The cause may be a failure of the process, a long stall or a fault. A
// cause counts only while the process owns the task, and only up to the time given by the last
// parameter.
func interrupted(p *timeline.Pass, t *worklog.Task, r *worklog.TaskRun, before time.Duration) bool {
	has := held(p, t, r)
	has.To = min(has.To, before)
	if r.Process.Failed && r.Process.To <= has.To {
		return true
	}
	return stalled(p, has.From, has.To) || slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		switch {
		case !f.Hits(r.Process.Client), harmless(p, f):
			return false
		case f.Impact() == faulttable.Kills:
			// Only the instant of a kill counts. The span of f may reach into the life of the replica's
			// next process, but the kill does that process no harm.
			return has.Overlaps(f.From, f.From)
		case isolates(f) && f.From < has.From && r.From < f.To:
			// The process began the task without a claim, which the fault does not excuse. For example,
			// c0 is cut off from the server, and much later, while still cut off, it begins the task. c0
			// cannot have claimed the task during the fault. Nor can it have done so earlier, because the
			// fault began before has.From, the earliest possible time of the claim.
			return false
		}
		return f.Overlaps(has.From, has.To)
	})
}

// harmless reports whether f gives a correct queue no reason to repeat or lose a task. That is true
// if f only makes a replica's clock wrong, or is a delay so brief that the replica can still tell
// the server in time that it is running its task.
func harmless(p *timeline.Pass, f timeline.Fault) bool {
	return f.Impact() == faulttable.Skews || f.Impact() == faulttable.Delays && p.IsBrief(f)
}

// stalled reports whether a long stall of the host overlaps the interval [from, to]. A long stall
// acts like a pause of every replica; see [limits.LongStall].
func stalled(p *timeline.Pass, from, to time.Duration) bool {
	return slices.ContainsFunc(p.LongStalls(), func(s index.Span) bool { return s.Overlaps(from, to) })
}

// isolates reports whether a replica that f hits cannot reach the server at all while f lasts.
func isolates(f timeline.Fault) bool {
	return slices.Contains([]fault.Effect{fault.Partition, fault.Disconnect, fault.StoreDown, fault.StoreRestart}, f.Effect)
}

// mayBeDropped reports whether a fault or a stall can explain why a queue with at-most-once
// delivery has not finished the task t by the given time.
func mayBeDropped(p *timeline.Pass, t *worklog.Task, before time.Duration) bool {
	if len(t.Runs) > 0 {
		return interrupted(p, t, t.Runs[0], before)
	}
	// The task never began, but a replica may have claimed it. For example, the server hands the task
	// to c0 and removes it from the queue, but the reply is lost. The history does not show which
	// replica claimed the task. So a fault of any replica explains the loss, unless the fault is
	// harmless.
	margin := limits.TaskMargin(&p.Params)
	for i, e := range p.Index.Events {
		// Look only at the events at which a fault began or ended. Skip those from well before the
		// task's submission, and those from the given time on.
		if e.Op != history.OpFault || e.Time() < t.Known-margin || e.Time() >= before {
			continue
		}
		if !slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool { return (f.Began == i || f.Ended == i) && harmless(p, f) }) {
			return true
		}
	}
	return stalled(p, t.Known, t.Known+margin)
}

// serverFailed reports whether the server broke its own guarantees during [from, to], for example
// by losing a write.
func serverFailed(p *timeline.Pass, from, to time.Duration) bool {
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.Impact() == faulttable.BreaksContract && f.Overlaps(from, to)
	})
}

// serverWasDown reports whether the server was restarting, or was being replaced by its backup, at
// the given time or just before. Only such a fault can keep the load from reaching the server. A
// network fault cannot, because it is injected by the proxies, which the load does not use.
func serverWasDown(p *timeline.Pass, at time.Duration) bool {
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.OfServer() && faultinfo.Span(f.Fault) == faulttable.Recovering && f.Overlaps(at-limits.WorkSlack, at)
	})
}
