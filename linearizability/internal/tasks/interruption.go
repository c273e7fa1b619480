package tasks

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// held returns the longest time for which the process of a run can have had its task. Claims and acknowledgments
// are not in the history.
func held(p *timeline.Pass, t *history.Task, r *history.TaskRun) index.Span {
	claimed := r.From - limits.TaskMargin(&p.Params)
	if t.Submissions > 0 {
		claimed = min(claimed, t.Known)
	}
	return index.Span{From: max(claimed, r.Process.From), To: min(r.To+limits.TaskMargin(&p.Params), r.Process.To)}
}

// interrupted reports whether something that began before a time has kept the process of a run from renewing or
// acknowledging its task.
func interrupted(p *timeline.Pass, t *history.Task, r *history.TaskRun, before time.Duration) bool {
	has := held(p, t, r)
	has.To = min(has.To, before)
	if r.Process.Failed && r.Process.To <= has.To {
		return true
	}
	return stalled(p, has.From, has.To) || slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		switch {
		case !f.Hits(r.Process.Client), harmless(p, f):
			return false
		case f.Impact() == fault.Kills: // it does nothing to the next process
			return has.Overlaps(f.From, f.From)
		case isolates(f) && f.From < has.From && r.From < f.To: // the process cannot have claimed the task
			return false
		}
		return f.Overlaps(has.From, has.To)
	})
}

// harmless reports whether a correct queue neither repeats nor loses a task because of f.
func harmless(p *timeline.Pass, f timeline.Fault) bool {
	return f.Impact() == fault.Skews || f.Impact() == fault.Delays && p.IsBrief(f)
}

// stalled reports whether the host stalled between two times, for long enough to act as a pause.
func stalled(p *timeline.Pass, from, to time.Duration) bool {
	return slices.ContainsFunc(p.LongStalls(), func(s index.Span) bool { return s.Overlaps(from, to) })
}

// isolates reports whether no request is served during f.
func isolates(f timeline.Fault) bool {
	return slices.Contains([]fault.Effect{fault.Partition, fault.Disconnect, fault.StoreDown, fault.StoreRestart}, f.Effect)
}

// mayBeDropped reports whether a fault before a time can explain why a task with at-most-once delivery is unfinished.
// One that never began may have been on its way to any replica.
func mayBeDropped(p *timeline.Pass, t *history.Task, before time.Duration) bool {
	if len(t.Runs) > 0 {
		return interrupted(p, t, t.Runs[0], before)
	}
	for i, e := range p.Index.Events {
		if e.Op != history.OpFault || e.Time() < t.Known-limits.TaskMargin(&p.Params) || e.Time() >= before {
			continue
		}
		if !slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool { return (f.Began == i || f.Ended == i) && harmless(p, f) }) {
			return true
		}
	}
	return stalled(p, t.Known, t.Known+limits.TaskMargin(&p.Params))
}

// serverFailed reports whether the server broke its guarantees between two times.
func serverFailed(p *timeline.Pass, from, to time.Duration) bool {
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool { return f.Impact() == fault.BreaksContract && f.Overlaps(from, to) })
}

// serverWasDown reports whether the load, which has no proxy, may have got an error for what it printed at a time.
func serverWasDown(p *timeline.Pass, at time.Duration) bool {
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.OfServer() && f.Fault.Span() == fault.Recovering && f.Overlaps(at-limits.WorkSlack, at)
	})
}
