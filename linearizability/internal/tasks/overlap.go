package tasks

// This file finds the runs of an exclusive job that overlap.

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// An attempt is a worklog.TaskRun with its task.
type attempt struct {
	*worklog.TaskRun
	task *worklog.Task
}

// noneOverlaps checks that no task begins while another is running.
func noneOverlaps(p *timeline.Pass) {
	log := worklog.Tasks(p.Index.Events)
	var all []attempt
	for _, t := range log.Tasks {
		for _, r := range t.Runs {
			all = append(all, attempt{r, t})
		}
	}
	slices.SortStableFunc(all, func(a, b attempt) int { return cmp.Compare(a.From, b.From) })
	var running []attempt
	for _, second := range all {
		p.Tally.Count(index.NotExempt)
		running = slices.DeleteFunc(running, func(first attempt) bool { return !runsPast(p, first.TaskRun, second.From) })
		for _, first := range running {
			reportOverlap(p, log, first, second)
		}
		// An attempt that prints no end may have failed at once, so it is not known to be running.
		if second.To != history.Forever || p.Profile.Work.Tasks.Timed {
			running = append(running, second)
		}
	}
}

// reportOverlap grades and reports that the second attempt began during the first.
func reportOverlap(p *timeline.Pass, log *worklog.TaskLog, first, second attempt) {
	s := verdict.Symptom{
		Kind: verdict.Overlap, Note: "two runs overlap",
		Task: second.task.ID, Client: second.Process.Client, At: second.From,
	}
	// Either process may have lost its lease. For example, c1 gets the lock and is paused. c0 begins a run
	// when the lease has expired, and c1 begins its own when it resumes.
	had := possessionOf(p, log, first.task, first.TaskRun, s.At)
	has := possessionOf(p, log, second.task, second.TaskRun, s.At)
	remark := ""
	switch slow, overran := overrunIn(p, had, s.At); {
	case serverFailed(p, had.From-limits.TaskMargin(&p.Params), s.At):
		excuse(&s, reliableServer)
	case overran:
		remark = slow.explain(p, &s)
	case mayHaveLostLease(p, had), mayHaveLostLease(p, has):
		excuse(&s, fencing)
	}
	p.Report(s, slices.Concat(cite(p, first.task, s.At), cite(p, second.task, s.At)),
		"began task %s while c%d was running task %s%s", second.task.ID, first.Process.Client, first.task.ID, remark)
}

// mayHaveLostLease reports whether a fault or a stall can have cost a process its lease while it went on
// working. A signal cannot. A process that is told to stop must keep the lease until its work has ended.
func mayHaveLostLease(p *timeline.Pass, has possession) bool {
	return stalled(p, has) || slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.Impact() != fault.Kills && f.Impact() != fault.HitsTask && interrupts(p, f, has)
	})
}
