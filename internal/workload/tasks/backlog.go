package tasks

// This file has the probes in which the victim has prefetched tasks: it has claimed them, and has not
// begun them yet. A replica can prefetch only from a backlog. The other probes rarely have one, because
// three replicas are usually faster than the load.

import (
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// In a probe with the reaction "backlog", the victim starts alone on a queue that the load has filled,
// and the fault begins during the victim's first task.
const backlog script.Reaction = "backlog"

// backlogProbes returns the probes with the reaction "backlog". Their faults end the victim's process,
// so its prefetched tasks must get back to the queue. Without a load there can be no backlog.
func backlogProbes(m history.TaskProfile) (probes []script.Probe) {
	if !m.Loaded {
		return nil
	}
	for _, effect := range []fault.Effect{fault.Crash, fault.Terminate} {
		probes = append(probes, replica.FaultProbe(Work, 0, fault.Fault{Effect: effect}, backlog))
	}
	return probes
}

// strikeBacklog starts the replicas and injects the fault of a probe with the reaction "backlog". It
// returns the victim, and a function that ends the fault.
//
// The backlog builds up before any replica starts. Holding up running replicas would take another
// fault, which the checker would accept as an excuse for harm.
func (g *group) strikeBacklog() (victim *replica.Replica, end func()) {
	m := g.probe.Profile.Work
	// Go on even if the backlog is not seen. The load may print no IDs, or may wait for each task to
	// finish before it submits the next.
	g.poll(m.Startup.D()+maxWaiting*m.Every.D(), func(l *worklog.TaskLog) bool { return len(l.Tasks) >= maxWaiting })
	g.startFirst(1)
	g.Wait(timing.Prefetch)
	victim = g.Replicas()[script.Victim]
	victim.KeepDown()
	end = g.Arm(g.probe.Fault)
	// The other replicas start only now, so that they cannot take the backlog from the victim.
	g.startOthers(m.Every.D())
	return victim, end
}

// withoutUnqueued removes from h, the history of a probe with the reaction "backlog", the submissions
// of tasks that came before the queue existed.
//
// A correct queue may exist only once a replica has created it. For example, c0 creates a consumer
// group that reads a stream from its current end. The earlier tasks were never in that queue, so they
// must not count as lost. But if any task from before c0's start has begun, the queue did exist, and
// all submissions count.
func withoutUnqueued(h history.Events) history.Events {
	log := worklog.Tasks(h)
	first := slices.IndexFunc(log.Tasks, func(t *worklog.Task) bool { return len(t.Runs) > 0 })
	start := slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpStart })
	if first < 0 || log.Tasks[first].Events[0] < start {
		return h
	}
	created := log.Tasks[first].Known
	return slices.DeleteFunc(h, func(e history.Event) bool { return e.Op == history.OpSubmit && e.Time() < created })
}
