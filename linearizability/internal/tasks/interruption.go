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

// The function held returns the longest span in which the process that made the attempt r can have
// owned the task t. A process owns a task from its claim until its acknowledgment. The history shows
// neither, so the span is the attempt plus a margin at both ends, limited to the life of the
// process.
func held(p *timeline.Pass, t *worklog.Task, r *worklog.TaskRun) index.Span {
	margin := limits.TaskMargin(&p.Params)
	claimed := r.From - margin
	if t.Submissions > 0 { // the process may have fetched the task as soon as it was submitted
		claimed = min(claimed, t.Known)
	}
	return index.Span{From: max(claimed, r.Process.From), To: min(r.To+margin, r.Process.To)}
}

// interrupted reports whether the process that made the attempt r may have been kept from renewing
// its claim on the task t, or from acknowledging t. The cause may be a failure of the process, a
// long stall or a fault. A cause counts only while the process owns the task, and only up to the
// time given as "before".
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
			// Only the instant of a kill counts, because a kill does not affect the replica's next process.
			return has.Overlaps(f.From, f.From)
		case isolates(f) && f.From < has.From && r.From < f.To:
			// The process was already cut off at the earliest time at which it can have claimed the
			// task, and still was when it began the task. So it began the task without a claim, which
			// the fault does not excuse.
			return false
		}
		return f.Overlaps(has.From, has.To)
	})
}

// harmless reports whether f gives a correct queue no reason to repeat or lose a task. That is true
// if f only makes a replica's clock wrong, or is a delay that leaves time to renew a claim.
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
	// A task that never began may have been on its way to any replica. So a fault of any replica
	// explains its loss, unless the fault is harmless.
	margin := limits.TaskMargin(&p.Params)
	for i, e := range p.Index.Events {
		// Look only at faults that began or ended between shortly before the task's submission and the
		// time "before".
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
// the given time or just before. Only such a fault can make the load fail to submit a task. The
// other faults are injected by the proxies, which the load does not use.
func serverWasDown(p *timeline.Pass, at time.Duration) bool {
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.OfServer() && faultinfo.Span(f.Fault) == faulttable.Recovering && f.Overlaps(at-limits.WorkSlack, at)
	})
}
