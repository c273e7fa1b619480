package tasks

// This file decides whether a fault or a stall can explain why a task ran twice or was lost.

import (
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

// interrupted reports whether one of our faults may have kept a process from telling the server that it
// still had a task, or that it had finished the task. The server may then give the task to another process.
func interrupted(p *timeline.Pass, has possession) bool {
	process := has.process
	if process.Killed && process.To <= has.To {
		return true
	}
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool { return interrupts(p, f, has) })
}

// interrupts is like interrupted, for the fault f alone.
func interrupts(p *timeline.Pass, f timeline.Fault, has possession) bool {
	process := has.process
	switch {
	case !f.Hits(process.Client), f.From > has.To:
		return false
	case f.Impact() == fault.Kills:
		// A process that has been told to stop may drop any task from then on. The span of f may
		// reach into the life of the replica's next process, but f does that process no harm.
		return process.From <= f.From
	case f.To < process.From:
		return false
	case f.Effect == fault.TaskError && has.From <= f.From && !has.failed && !has.acknowledged:
		// The task may belong to one batch or transaction with the task that has failed.
		return true
	case process.Failed && process.To <= has.To:
		// Exiting is a proper reaction to a fault, however late the process notices the fault. A
		// process that no fault has hit fails by itself.
		return true
	case has.unseen && !breaksConnections(f):
		// The proxy sees the reply to a claim even if a fault holds it back, or pauses its receiver.
		return false
	case beganCutOff(f, has):
		return false
	case f.Impact() == fault.Cuts && f.Nth > 0 && f.From < has.regained:
		// The fault hit a single request, before the process got the task for the second time.
		return false
	}
	return hinders(p, f) && reaches(p, f, has) || breaksConnections(f) && mayHaveLostAcknowledgment(p, has)
}

// mayHaveLostAcknowledgment reports whether a connection that broke before the end of the possession can have
// lost its acknowledgment. A process notices a broken connection only when it next uses that
// connection, however much later that is. The request then never reaches the proxy, so all that the
// history shows is that the acknowledgment is missing or late.
func mayHaveLostAcknowledgment(p *timeline.Pass, has possession) bool {
	return has.unreported && !stoppedAcknowledging(p, has)
}

// stoppedAcknowledging reports whether the process went on finishing tasks for a long time, including
// that of the possession, and never acknowledged one again. A broken connection does not explain that,
// because the process should have replaced the connection.
func stoppedAcknowledging(p *timeline.Pass, has possession) bool {
	runs := has.process.Unacknowledged
	return has.visible && len(runs) > limits.LargestPool && runs[0].From <= has.needed &&
		p.Running(runs[0].To, runs[len(runs)-1].To) > limits.TaskTimeout(&p.Params)
}

// breaksConnections reports whether f can make the connections of a replica fail.
func breaksConnections(f timeline.Fault) bool {
	return f.Impact() == fault.Cuts || f.Impact() == fault.Outage || f.Effect == fault.LostWrite
}

// hinders reports whether f can keep a process from reaching the server in time, without ending the
// process. A wrong clock cannot. Nor can a delay so brief that the replica can still renew its
// claims. What a slow task can do is decided in slow.go.
func hinders(p *timeline.Pass, f timeline.Fault) bool {
	brief := f.Impact() == fault.Delays && p.IsBrief(f)
	return !brief && !slices.Contains([]fault.Impact{fault.Skews, fault.Kills, fault.HitsTask}, f.Impact())
}

// beganCutOff reports whether the process began the task without a claim while f kept it from the server,
// which the fault does not excuse. For example, c0 is cut off, and much later, while still cut off, it
// begins the task. c0 cannot have claimed the task during the fault. Nor can it have done so before the
// fault, because the fault began before has.From, the earliest possible time of the claim.
func beganCutOff(f timeline.Fault, has possession) bool {
	// StepSlack is needed because the end of a fault is recorded only after the fault has been undone.
	return has.began && isolates(f) && f.From < has.From && has.needed < f.To-limits.StepSlack
}

// reaches reports whether the fault f, which hits the process of the possession, can have affected
// that possession.
func reaches(p *timeline.Pass, f timeline.Fault, has possession) bool {
	closing := f.Span
	if f.Effect == fault.Partition {
		// A partition closes no connection while it lasts. When it heals, the proxy resets the
		// connections that have lost data.
		closing.From = max(f.From, f.To-limits.StepSlack)
	}
	if breaksConnections(f) && closing.Overlaps(has.From, has.To) {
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
	case has.unreported:
		// For a fault before the possession, mayHaveLostAcknowledgment decides.
	case f.Effect == fault.HalfOpen && (mayExpire || !has.acknowledged):
		// The process finds out about the fault only when it next uses a connection, perhaps to renew.
		from = has.process.From
	case breaksConnections(f) && !has.acknowledged:
		// The history shows no renewals, so allow for one that is lost while the process reconnects. For
		// example, a fault breaks both connections of c0. c0 reopens one to claim a task, and then sends
		// a renewal on the other.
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
// "stalls" count. That pass is p, or has fewer stalls than p.
//
// Each interrupted possession explains one repetition. For example, c0's acknowledgment is lost, and
// both c1 and c2 run the task again. Only one of them is explained, unless c1 was interrupted too.
func explainedRepeats(p, stalls *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, runs []*worklog.TaskRun) (n int) {
	for i, r := range runs {
		other := otherBegan(runs, i)
		has := possessionOf(p, log, t, r, other)
		// Stalls also lengthen a possession, so work it out again with only those that count.
		if has.From <= has.To && (interrupted(p, has) || stalled(stalls, possessionOf(stalls, log, t, r, other))) {
			n++
		}
	}
	for _, has := range idlePossessions(p, log, t, runs) {
		if interrupted(p, has) {
			n++
		}
	}
	return n
}

// otherBegan returns the time before which something must have happened to the attempt runs[i] to explain
// the last attempt. Normally that is when the last attempt began. But the last attempt may itself be the
// interrupted one: c0 claims the task and is paused, c1 runs the task, and then c0 resumes and runs it too.
func otherBegan(runs []*worklog.TaskRun, i int) time.Duration {
	last := len(runs) - 1
	if i == last {
		return runs[last-1].From
	}
	return runs[last].From
}

// isolates reports whether a replica that f hits cannot reach the server at all while f lasts.
func isolates(f timeline.Fault) bool {
	return slices.Contains([]fault.Effect{fault.Partition, fault.Disconnect, fault.StoreDown, fault.StoreRestart}, f.Effect)
}

// mayBeDropped reports whether a fault or a stall can explain why a queue with at-most-once
// delivery has not finished the task t by the given time.
func mayBeDropped(p *timeline.Pass, log *worklog.TaskLog, t *worklog.Task, before time.Duration) bool {
	return slices.ContainsFunc(possibleHolders(p, log, t, before), func(has possession) bool {
		return interrupted(p, has) || stalled(p, has)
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
