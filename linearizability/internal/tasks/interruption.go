package tasks

// This file decides whether a fault or a stall can explain why a task ran twice or was lost.

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A cause is something that happened to one replica, and that can make a correct queue repeat a
// task once. A fault of the server is a separate cause at each replica. A cause is a fault, the end
// of a process, or a stall, so only one of the first three fields is set. Equal values are the same
// cause.
type cause struct {
	// fault is a fault that the process survives, such as a pause.
	fault *timeline.Fault
	// ended is a process that was killed, was told to stop, or failed.
	ended *worklog.Process
	// stalledFrom is the start of a possession in which the host or the server stalled.
	stalledFrom time.Duration
	// client is the replica.
	client int
	// redelivered is when the server gave the task to the replica again during the fault, or 0. It
	// makes each such delivery a cause of its own; see redeliveries. For fault.HalfOpen, it is when the
	// process took the task.
	redelivered time.Duration
}

// interruptions returns the causes that may have kept a process from telling the server that it still
// had a task, or that it had finished the task. The server may then give the task to another process.
func interruptions(p *timeline.Pass, log *worklog.TaskLog, has possession) (causes []cause) {
	process := has.process
	ended := process.Failed && process.To <= has.To
	for i, f := range p.Faults {
		switch {
		case !f.Hits(process.Client):
		case f.Impact() == fault.Kills:
			// A process that has been told to stop may drop any task from then on. The span of f may
			// reach into the life of the replica's next process, but f does that process no harm.
			ended = ended || process.From <= f.From && f.From <= has.To
		case f.Effect == fault.HalfOpen:
			// Each dead connection fails once. For example, c0 has a pool of two, and loses the
			// acknowledgment of one task on each. So the fault is a separate cause for each task that the
			// process takes, until the process must have replaced all of its connections.
			if reaches(p, f, has) && failedConnections(log, has, f.From) < limits.DeadConnections {
				causes = append(causes, cause{fault: &p.Faults[i], client: process.Client, redelivered: has.needed})
			}
		case hinders(p, f) && reaches(p, f, has):
			causes = append(causes, cause{fault: &p.Faults[i], client: process.Client})
		}
	}
	if ended {
		causes = append(causes, cause{ended: process, client: process.Client})
	}
	return causes
}

// failedConnections estimates how many of a process's connections had failed between the given time and
// the possession, from the tasks that they have cost.
func failedConnections(log *worklog.TaskLog, has possession, from time.Duration) int {
	repeated := repeatedTasks(log, has.process, from, has.needed)
	if !has.began {
		// The server may send any number of tasks into one dead connection, and none of them begins.
		return repeated
	}
	return repeated + droppedTasks(log, has.process, from, has.needed)
}

// droppedTasks counts the times between "from" and "to" that the process began a task which nobody ever
// finished, and then finished its next task. Tasks that are dropped in a row count once, because they
// may all have used one connection.
func droppedTasks(log *worklog.TaskLog, process *worklog.Process, from, to time.Duration) (n int) {
	var runs []*worklog.TaskRun
	dropped := map[*worklog.TaskRun]bool{}
	for _, t := range log.Tasks {
		for _, r := range t.Runs {
			if r.Process == process && from < r.From {
				runs = append(runs, r)
				dropped[r] = !t.Done && len(t.Runs) == 1
			}
		}
	}
	slices.SortFunc(runs, func(a, b *worklog.TaskRun) int { return cmp.Compare(a.From, b.From) })
	for i := 1; i < len(runs); i++ {
		if dropped[runs[i-1]] && runs[i].To <= to {
			n++
		}
	}
	return n
}

// repeatedTasks counts the tasks that the process began after the time "from", and that had begun
// again by the time "to". A task that is repeated only later does not count, because one failed
// request may have carried the acknowledgments of a whole batch.
func repeatedTasks(log *worklog.TaskLog, process *worklog.Process, from, to time.Duration) (n int) {
	for _, t := range log.Tasks {
		i := slices.IndexFunc(t.Runs, func(r *worklog.TaskRun) bool { return r.Process == process && from < r.From })
		next := max(i+1, t.Submissions) // the first attempt after attempt i that is a repetition
		if i >= 0 && next < len(t.Runs) && t.Runs[next].From < to {
			n++
		}
	}
	return n
}

// hinders reports whether f can keep a process from reaching the server in time, without ending the
// process. A wrong clock cannot. Nor can a delay so brief that the replica can still renew its
// claims.
func hinders(p *timeline.Pass, f timeline.Fault) bool {
	brief := f.Impact() == fault.Delays && p.IsBrief(f)
	return !brief && f.Impact() != fault.Skews && f.Impact() != fault.Kills
}

// reaches reports whether the fault f, which hits the process of the possession, can have affected
// that possession.
func reaches(p *timeline.Pass, f timeline.Fault, has possession) bool {
	if isolates(f) && f.From < has.From && has.needed < f.To-limits.StepSlack && has.began {
		// The process began the task without a claim, which the fault does not excuse. For example, c0
		// is cut off from the server, and much later, while still cut off, it begins the task. c0
		// cannot have claimed the task during the fault. Nor can it have done so before the fault,
		// because the fault began before has.From, the earliest possible time of the claim.
		// StepSlack is needed because the end of a fault is recorded only after the fault has been undone.
		return false
	}
	breaksConnections := f.Impact() == fault.Cuts || f.Impact() == fault.Outage
	closing := f.Span
	if f.Effect == fault.Partition {
		// A partition closes no connection while it lasts. When it heals, the proxy resets the
		// connections that have lost data.
		closing.From = max(f.From, f.To-limits.StepSlack)
	}
	if breaksConnections && closing.Overlaps(has.From, has.To) {
		// The server may take the task back as soon as the connection closes.
		return true
	}
	// Otherwise the task is taken away only if its lease runs out, or if the process gives the task up
	// after an error. For example, c0 claims the task and is paused, and c1 begins the task 20ms later.
	// The pause does not explain that.
	renewed := has.From
	if (f.Effect == fault.Partition || f.Impact() == fault.Pauses) && has.From < f.To {
		// The lease may be that of a session, which the process has not renewed since the fault began.
		// For example, c0 is paused, and the server pushes it a task just before its session expires.
		renewed = min(renewed, f.From)
	}
	mayExpire := has.To-renewed > limits.EarliestTaskExpiry(p.TTL)
	mayGiveUp := !has.kept && f.Impact() != fault.Pauses
	if !mayExpire && !mayGiveUp {
		return false
	}
	from := has.From
	switch {
	case f.Effect == fault.HalfOpen && (mayExpire || !has.acknowledged):
		// The process finds out about a dead connection only when it next uses that connection, however
		// much later that is. The request that is lost may be a renewal or the acknowledgment.
		from = has.process.From
	case breaksConnections && !has.acknowledged:
		// A client may notice a broken connection only when it next uses that connection. For example, a
		// fault breaks both connections of c0. c0 reopens one to claim a task, and then sends the
		// acknowledgment or a renewal on the other, where it is lost.
		from = max(min(from, has.needed-limits.TaskMargin(&p.Params)), has.process.From)
	}
	return f.Overlaps(from, has.To)
}

// stalled reports whether the host or the server stalled during the possession for so long that the
// process may have missed a renewal or a reply. Only the stalled time between has.leased and has.To
// counts, and short stalls add up only within one lease.
func stalled(p *timeline.Pass, has possession) bool {
	p = p.Since(has.evident)
	return slices.ContainsFunc(slices.Concat(p.Stalls, p.ServerStalls), func(s index.Span) bool {
		from := max(s.From, has.leased)
		to := min(from+limits.ShortestTaskLease(p.TTL), has.To)
		return from < s.To && to-from-p.Running(from, to, p.ServerStalls...) > limits.EarliestTaskExpiry(p.TTL)
	})
}

// withLongStops returns a pass like p, but only with the recorded stalls that certainly outlasted the given lease.
//
// A recorded stall of the host is an upper bound. On a busy host, many short delays merge into one long
// stall, during which the replicas go on working and renewing. So only a part of a stall in which the
// history has no event at all counts as a stop.
func withLongStops(p *timeline.Pass, lease time.Duration) *timeline.Pass {
	h := p.Index.Events
	stops := slices.Clone(p.ServerStalls)
	for _, s := range recordedStalls(p) {
		next := sort.Search(len(h), func(i int) bool { return h[i].Time() > s.From })
		for ; next < len(h) && h[next].Time() < s.To; next++ {
			stops = append(stops, index.Span{From: s.From, To: h[next].Time()})
			s.From = h[next].Time()
		}
		stops = append(stops, s)
	}
	t := *p.Timeline
	t.Stalls = nil
	for _, s := range stops {
		if s.To-s.From >= lease {
			t.Stalls = append(t.Stalls, history.Stall(s))
		}
	}
	stopped := t.Tolerantly(p.Context)
	stopped.ServerStalls = nil // the long ones are among the stops
	return stopped
}

// explainedRepeats returns how many repetitions of the task t the faults and stalls can explain,
// given the attempts at t so far. There must be at least two attempts. Only the stalls of the pass
// "stalls" count as causes. That pass is p, or has fewer stalls than p.
//
// Each repetition needs an interrupted attempt of its own, and a cause of its own. For example, c0's
// acknowledgment is lost, and both c1 and c2 run the task again. Only one of them is explained.
func explainedRepeats(p, stalls *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, runs []*worklog.TaskRun) int {
	last := len(runs) - 1
	causes := make([][]cause, len(runs))
	for i, r := range runs {
		// An interruption of r explains a repetition only if it came before the other attempt began.
		// Normally the other attempt is the last one. But the last attempt may itself be the
		// interrupted one: c0 claims the task and is paused, c1 runs the task, and then c0 resumes and
		// runs it too.
		other := runs[last].From
		if i == last {
			other = runs[last-1].From
		}
		has := possessionOf(p, log, t, r)
		has.To = min(has.To, other)
		has.acknowledged = has.acknowledged && r.Acknowledged <= other
		has.kept = other <= r.From || other < r.To && r.To != history.Forever
		if has.To < has.From {
			continue
		}
		causes[i] = interruptions(p, log, has)
		// Stalls also lengthen a possession, so work it out again with only those that count.
		exposed := possessionOf(stalls, log, t, r)
		exposed.To = min(exposed.To, other)
		if stalled(stalls, exposed) {
			causes[i] = append(causes[i], cause{stalledFrom: has.From, client: r.Process.Client})
		}
	}
	// A process may also claim an interrupted task only to return it to the queue. If that process is
	// interrupted in turn, the task may be returned twice. So such a claim counts like an attempt,
	// and so does each redelivery below.
	for _, c := range log.Claims(t.ID) {
		if runs[0].From < c.At && isPending(runs, c.At) {
			causes = append(causes, interruptions(p, log, possessionFrom(p, c, runs[last].From)))
		}
	}
	for _, c := range redeliveries(p, log, t) {
		if isPending(runs, c.redelivered) {
			causes = append(causes, []cause{c})
		}
	}
	return countPairs(causes)
}

// isPending reports whether the server could still hand the task out at the given time: none of the
// attempts had been acknowledged, and the last of them had not yet begun.
func isPending(runs []*worklog.TaskRun, at time.Duration) bool {
	acknowledged := func(r *worklog.TaskRun) bool { return 0 < r.Acknowledged && r.Acknowledged < at }
	return at < runs[len(runs)-1].From && !slices.ContainsFunc(runs, acknowledged)
}

// redeliveries returns a cause for each time that the server gave the task t to the same process again,
// while a fault kept that process from beginning the task. For example, c0 is paused during the task.
// The lease expires, and the server pushes the task to c0 again. That lease expires too, and c1 gets
// the task. When c0 resumes, it runs its second copy, so one pause has caused two repetitions.
func redeliveries(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task) (causes []cause) {
	previous := map[*worklog.Process]time.Duration{} // the time of the last claim of each process
	for _, c := range log.AllClaims(t.ID) {
		before, again := previous[c.Process]
		previous[c.Process] = c.At
		// Claims that are too close together for a lease to expire are parts of one delivery.
		if !again || c.At-before < limits.EarliestTaskExpiry(p.TTL) {
			continue
		}
		for i, f := range p.Faults {
			// A process may resume a moment before the end of the fault is recorded.
			begins := func(r *worklog.TaskRun) bool {
				return r.Process == c.Process && c.At <= r.From && r.From < f.To-limits.StepSlack
			}
			during := f.From < c.At && c.At < f.To
			if during && f.Hits(c.Process.Client) && hinders(p, f) && !slices.ContainsFunc(t.Runs, begins) {
				causes = append(causes, cause{fault: &p.Faults[i], client: c.Process.Client, redelivered: c.At})
			}
		}
	}
	return causes
}

// countPairs pairs attempts with their causes, and returns the greatest possible number of pairs.
// No attempt and no cause may be in two pairs. causes[i] lists the causes of attempt i. This is a
// maximum matching in a bipartite graph.
func countPairs(causes [][]cause) (pairs int) {
	owner := map[cause]int{} // the attempt to which each cause has been given
	// assignCause finds a cause for an attempt. If all are taken, it asks their owners to find another.
	var assignCause func(attempt int, tried map[cause]bool) bool
	assignCause = func(attempt int, tried map[cause]bool) bool {
		for _, c := range causes[attempt] {
			if tried[c] {
				continue
			}
			tried[c] = true
			if previous, taken := owner[c]; !taken || assignCause(previous, tried) {
				owner[c] = attempt
				return true
			}
		}
		return false
	}
	for attempt := range causes {
		if assignCause(attempt, map[cause]bool{}) {
			pairs++
		}
	}
	return pairs
}

// isolates reports whether a replica that f hits cannot reach the server at all while f lasts.
func isolates(f timeline.Fault) bool {
	return slices.Contains([]fault.Effect{fault.Partition, fault.Disconnect, fault.StoreDown, fault.StoreRestart}, f.Effect)
}

// mayBeDropped reports whether a fault or a stall can explain why a queue with at-most-once
// delivery has not finished the task t by the given time.
func mayBeDropped(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, before time.Duration) bool {
	return slices.ContainsFunc(possibleHolders(p, log, t, before), func(has possession) bool {
		return len(interruptions(p, log, has)) > 0 || stalled(p, has)
	})
}

// mayAwaitDeadConnection reports whether the task t, which is unfinished throughout s, may be held up by
// a process that is still waiting for a reply on a half-open connection. That process must be one
// that may have the task. It must also have begun no task since, or it has evidently recovered.
func mayAwaitDeadConnection(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, s index.Span) bool {
	for _, has := range possibleHolders(p, log, t, s.To) {
		process := has.process
		for _, f := range p.Faults {
			hit := f.Effect == fault.HalfOpen && f.Hits(process.Client) && process.From <= f.From && f.From <= s.To
			if hit && max(f.From, s.From) < process.To && !beganAfter(log, process, max(f.From, has.needed)) {
				return true
			}
		}
	}
	return false
}

// beganAfter reports whether the process began any task after the given time.
func beganAfter(log *worklog.TaskLog, process *worklog.Process, at time.Duration) bool {
	return slices.ContainsFunc(log.Tasks, func(t *worklog.Task) bool {
		return slices.ContainsFunc(t.Runs, func(r *worklog.TaskRun) bool { return r.Process == process && at < r.From })
	})
}

// serverFailed reports whether the server broke its own guarantees during [from, to], for example
// by losing a write.
func serverFailed(p *timeline.Pass, from, to time.Duration) bool {
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.Impact() == fault.BreaksContract && f.Overlaps(from, to)
	})
}

// serverWasDown reports whether the server was restarting, or was being replaced by its backup, at
// the given time or just before. Only such a fault can keep the load from reaching the server. A
// network fault cannot, because it is injected by the proxies, which the load does not use.
func serverWasDown(p *timeline.Pass, at time.Duration) bool {
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		return f.OfServer() && f.Fault.Span() == fault.Recovering && f.Overlaps(at-limits.WorkSlack, at)
	})
}
