package tasks

// This file decides what a slow task explains. Every fixed lease loses to work that is slow enough, so such
// harm is a limitation, unless the user has declared that tasks take that long.

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// An overrun is a possession that a slow attempt has prolonged, so that its lease may have run out. The
// possession is that of the slow attempt, or of a task that the same process had fetched in advance.
type overrun struct {
	has possession
	// slow is the time for which the slow attempt had run by the end of the possession.
	slow index.Span
}

// overrunIn returns the overrun of a possession, if it had one when another attempt began at the given time.
// Once the slow attempt has ended, an interruption is the better explanation.
func overrunIn(p *timeline.Pass, has possession, other time.Duration) (o overrun, ok bool) {
	for _, slow := range has.process.Slow {
		end := min(has.To, slow.End())
		o = overrun{has, index.Span{From: slow.From, To: end}}
		// What happens within the usual length of a task needs no slow one.
		prolonged := end-max(has.evident, slow.From) > p.Profile.Work.Tasks.Length.D()+limits.StepSlack
		if prolonged && (runsPast(p, slow, other) || !interrupted(p, has)) {
			return o, true
		}
	}
	return o, false
}

// overrunsOf returns the overruns among the attempts at the task t so far. Each explains one repetition.
func overrunsOf(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, runs []*worklog.TaskRun) (all []overrun) {
	for i, r := range runs {
		if len(r.Process.Slow) == 0 || r.Slow && revives(p, runs[len(runs)-1], r) {
			continue
		}
		other := otherBegan(runs, i)
		if o, ok := overrunIn(p, possessionOf(p, log, t, r, other), other); ok {
			all = append(all, o)
		}
	}
	return all
}

// revives reports whether the task was handed out for the attempt "again" after the attempt r had been
// acknowledged. However slow r was, the server knew by then that the task was done.
//
// If the history does not show the claim, it is enough that a request was delayed until after the
// acknowledgment, and that "again" began only when that request had arrived.
func revives(p *timeline.Pass, again, r *worklog.TaskRun) bool {
	heldBack := slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.Effect == fault.DelayRequest && f.From < r.Acknowledged && r.Acknowledged < f.To && f.To <= again.From
	})
	return isAcknowledged(p, r, again.From) && (again.Claimed > r.Acknowledged || again.Claimed == 0 && heldBack)
}

// explain grades the symptom s, which o has caused, and returns a clause for its message.
func (o overrun) explain(p *timeline.Pass, s *verdict.Symptom) string {
	// A limitation is not checked again with the stalls. But a stall may have prolonged a task that was no
	// slower than declared, or have ended a lease that is long enough.
	tolerant := p.Tolerantly(p.Context)
	s.Overrun = o.slow.To - o.slow.From
	if tolerant.Running(o.slow.From, o.slow.To) > p.Contract.LongestTask.D() || stalled(p, o.has) {
		excuse(s, longerLease)
		s.Undecided = stalled(tolerant, o.has)
	}
	return fmt.Sprintf("; a slow task of c%d had taken %s", o.has.process.Client, index.Text(s.Overrun))
}
