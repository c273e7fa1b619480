package tasks

// This file has the rules for a job, such as a migration: a finite series of tasks that replicas do under a
// lock. Nothing here knows which request takes the lock, releases it or records a task as done. A correct job
// records a task before it lets go of the lock, so only a fault that can have ended the lock explains a repetition.

import (
	"math"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// doneOnce checks that no replica begins a task that another has finished, or is still doing.
func doneOnce(p *timeline.Pass) {
	log := worklog.Tasks(p.Index.Events)
	for _, t := range log.Tasks {
		p.Tally.Count(index.NotExempt)
		for n, again := range t.Runs {
			for _, first := range t.Runs[:n] {
				judgeRepeat(p, log, t, first, again)
			}
		}
	}
}

// judgeRepeat reports the attempt "again" at the task t, unless it only resumes what "first" has left undone.
func judgeRepeat(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, first, again *worklog.TaskRun) {
	s := verdict.Symptom{Kind: verdict.RanTwice, Note: "does it again", Task: t.ID, Client: again.Process.Client, At: again.From}
	state, seen := "had begun", first.Stopped
	switch {
	case first.To != history.Forever && first.To > s.At:
		state, seen = "was just finishing", first.To
	case first.To != history.Forever:
		state, seen = "had finished", first.To
	case !p.Profile.Work.Tasks.Ends && !first.Process.Failed:
		state = "had done"
	}
	if p.Running(s.At, seen) > limits.WorkSlack {
		state, s.Size = "was still doing", seen-s.At
	}
	mayRepeat, unfinished := p.Contract.Delivery == history.AtLeastOnce, state == "had begun"
	remark := ""
	switch slow := overrunsOf(p, log, t, []*worklog.TaskRun{first, again}); {
	case unfinished && (log.Failed(first) || mayRepeat && first.End() <= s.At+limits.WorkSlack):
		return
	case s.Size == 0 && p.Profile.Work.Parts > 1: // it may be the next part; see Upgrade
		return
	case serverFailed(p, 0, s.At):
		excuse(&s, reliableServer)
	case len(slow) > 0:
		remark = slow[0].explain(p, &s)
	case !mayRepeat:
	case deposed(p, first, s.At), deposed(p, again, first.From), s.Size == 0 && lostRecord(p, log, first, again):
		if unfinished {
			return
		}
		excuse(&s, exactlyOnce)
	case p.Exempts(lapsed(p, first, s.At) || lapsed(p, again, first.From), index.ExemptStalled):
		return
	}
	p.Report(s, cite(p, t, max(s.At, seen)), "began task %s, which c%d %s%s", t.ID, first.Process.Client, state, remark)
}

// asked returns the earliest time at which the process of r can have got the lock. That is its start if it has
// sent no request before r.
func asked(p *timeline.Pass, r *worklog.TaskRun) time.Duration {
	if first := p.NextRequest(r.Process.Client, r.Process.From); first <= r.From {
		return first
	}
	return r.Process.From
}

// expires reports whether time alone may end the job's lock.
func expires(p *timeline.Pass) bool {
	return p.Contract.Lease != history.Permanent && !p.Profile.Permanent
}

// lapsed is like deposed, for a stall.
func lapsed(p *timeline.Pass, r *worklog.TaskRun, other time.Duration) bool {
	return expires(p) && asked(p, r) < other && p.ReplicaMayLapse(r.Process.Client, min(other, r.Process.To))
}

// deposed reports whether the process of r can have lost its lock unawares by the time at which another began the task.
func deposed(p *timeline.Pass, r *worklog.TaskRun, other time.Duration) bool {
	process := r.Process
	if p.Contract.Lease == history.Fixed && min(other, process.To)-asked(p, r) >= limits.ShortestFixedLease(p.TTL) {
		return true
	}
	return hit(p, process, other, func(f timeline.Fault) bool {
		if isolates(f) && !f.OfServer() && f.From <= process.From {
			return false // the process had no lock to lose
		}
		// A renewal may have been due when the fault began, but a lease that is due for one still lasts a while.
		length := min(other, f.To) - f.From
		if f.Effect == fault.DelayRequest && len(p.Stalls) == 0 { // a delay that only stalls made long leaves the run undecided
			length -= p.Params.Stalled(f.From, f.From+length)
		}
		long := length >= limits.LeastLeaseLeft(p.TTL)
		return breaksConnections(f) || expires(p) && long && (f.Impact() == fault.Delays || f.Impact() == fault.Pauses)
	})
}

// lostRecord reports whether the record that the attempt "first" was done can have been missing when "again" began,
// although the job writes it under the lock.
func lostRecord(p *timeline.Pass, log *worklog.TaskLog, first, again *worklog.TaskRun) bool {
	stops := func(f timeline.Fault) bool {
		// A process that goes on beside a delayed request may have given up on it, and have released the lock.
		goesOn := f.Impact() == fault.Delays && p.NextRequest(first.Process.Client, f.From) < again.From
		return goesOn || f.Effect == fault.TaskError || f.Impact() == fault.Kills && first.Process.From <= f.From
	}
	// The late write of a replica that has lost the lock can set a cursor back.
	overwrites := func(r *worklog.TaskRun) bool {
		third := r.Process != first.Process && r.Process != again.Process
		return third && deposed(p, r, first.From) && p.NextRequest(r.Process.Client, first.From) < again.From
	}
	return first.Process.Failed || hit(p, first.Process, again.From, stops) ||
		slices.ContainsFunc(log.Tasks, func(t *worklog.Task) bool { return slices.ContainsFunc(t.Runs, overwrites) })
}

// hit reports whether a fault that satisfies the condition had hit the process by the given time.
func hit(p *timeline.Pass, process *worklog.Process, by time.Duration, such func(timeline.Fault) bool) bool {
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.Hits(process.Client) && f.From <= min(by, process.To) && process.From <= f.To && such(f)
	})
}

// jobEnds checks that, once the faults are over, every task gets done, and a later process succeeds.
func jobEnds(p *timeline.Pass) {
	h, m := p.Index.Events, p.Profile.Work.Tasks
	log := worklog.Tasks(h)
	calm, faulted := log.LastReport(), false
	for _, e := range h {
		if e.Op == history.OpFault {
			calm, faulted = max(calm, e.Time()), true
		}
	}
	if len(log.Tasks) == 0 && !faulted || !p.Exceeds(calm, p.End, limits.RedeliveryTimeout(&p.Params)) {
		return
	}
	// A job may print the end of a task only after it has recorded it, and a fault may come between the two.
	unfinished := slices.DeleteFunc(log.Unfinished(m, history.Forever), func(t *worklog.Task) bool {
		last := t.Runs[len(t.Runs)-1]
		return !m.Timed && p.NextRequest(last.Process.Client, last.From) < last.Process.To
	})
	s := verdict.Symptom{Kind: verdict.TaskLost, Note: "finds nothing to do", Client: (victim(h) + 1) % max(2, p.Clients), At: p.End}
	events := []int{p.LastEvent(victim(h), p.End, history.OpTask), p.LastEvent(s.Client, p.End, history.OpStart, history.OpExit)}
	what := "found nothing to do, although some of the job's tasks had never begun"
	switch {
	case !log.SucceedsAfter(calm):
		s.Kind, s.Note = verdict.Stuck, "the job is stuck"
		what = "did not get through the job in " + index.Text(p.End-calm) + ", nor did any other replica"
	case len(unfinished) > 0:
		s.Task, events = unfinished[0].ID, append(events, unfinished[0].Events...)
		what = "found nothing to do, although no replica had finished task " + s.Task
	case !m.Ends || len(log.Tasks) >= m.Total:
		return
	}
	switch {
	case serverFailed(p, 0, p.End):
		excuse(&s, reliableServer)
	case faulted && p.Contract.Lease == history.Permanent:
		excuse(&s, "an expiry")
	case faulted && p.Contract.Delivery == history.AtMostOnce && s.Kind == verdict.TaskLost:
		excuse(&s, exactlyOnce)
	}
	p.Report(s, events, "%s", what)
}

// Upgrade returns the history of a job that an earlier version recorded as that of a leader, as one of tasks. The work of
// each process is one task. Every event keeps its index. Any other history is returned as it is.
func Upgrade(p history.Params, h history.Events) (history.Params, history.Events) {
	if p.Profile == nil || !p.Profile.Work.Job || p.Contract.Delivery != "" {
		return p, h
	}
	m := *p.Profile
	m.Work.Tasks.Total = 1
	p.Kind, p.Profile, p.Contract.Delivery = history.KindTasks, &m, history.AtLeastOnce
	if m.Work.Once == 0 { // each start has more to do
		m.Work.Parts = math.MaxInt
	}
	h = slices.Clone(h)
	last := map[int]*history.Event{} // by client, the latest unit of work of its process
	for i, e := range h {
		previous := last[e.Client]
		if e.Op == history.OpStart {
			delete(last, e.Client)
		}
		if e.Op != history.OpWork {
			continue
		}
		h[i] = history.Event{At: e.At, Client: e.Client, Op: history.OpTask, Phase: history.Invoke, Task: "job"}
		last[e.Client] = &h[i]
		if previous != nil {
			h[i].Phase = history.OK
		}
		if previous != nil && previous.Phase == history.OK {
			previous.Op, previous.Phase, previous.Task = history.OpOutput, history.Info, ""
		}
	}
	return p, h
}
