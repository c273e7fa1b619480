package tasks

// This file measures and plays the step Requeue. When a replica dies, its task is an orphan, which
// another replica must return to the queue. If that takes several requests, a second crash between two
// of them may lose the task.

import (
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/worklog"
)

// measureRequeue returns the value of history.TaskProfile.Requeue, given a run in which a replica
// crashed during a task. The step consists of the requests that mention the orphan before it begins
// again, except for those of its new claim.
func measureRequeue(crash *executor.Result) string {
	_, wait := Redelivery(crash)
	if wait == 0 {
		return ""
	}
	f := crash.Firings[0]
	orphan, _ := worklog.Tasks(crash.History).Interrupted(f.Fault.Target, f.At)
	name := wire.Shorten(orphan.ID)
	claim := Requests(crash.Params.Profile.Work.Tasks, Claim)
	kinds := &requestKinds{secrets: redact.FromProcess()}
	var step []string
	for _, q := range crash.Requests {
		kind := kinds.of(q)
		between := f.At < q.Sent && q.Answered > 0 && q.Answered < f.At+wait
		if between && kind != "" && concerns(q, name) && !slices.Contains(claim, kind) && !slices.Contains(step, kind) {
			step = append(step, kind)
		}
	}
	return strings.Join(step, "\n")
}

// concerns reports whether q or its reply has the given ID as a whole word.
func concerns(q wire.Request, id string) bool {
	return hasWord(argumentsOf(q), id) || hasWord(q.Reply, id)
}

// mentionsOrphan reports whether q concerns the task that disturbRequeue has made an orphan.
func (g *group) mentionsOrphan(q wire.Request) bool {
	id := g.orphan.Load()
	return id != nil && concerns(q, *id)
}

// requeueClaims returns a claim of the orphan for each request at which the probe's fault fired.
// The replica was moving the orphan at that moment, so the fault may rightly make the task run once
// more. The claim tells the checker to excuse that. For example, c1 puts the orphan in the queue,
// and crashes before it has removed the expired claim. Another replica then requeues the orphan
// again.
func (g *group) requeueClaims(x *traffic) (events history.Events) {
	id := g.orphan.Load()
	i := slices.IndexFunc(x.log.Tasks, func(t *worklog.Task) bool { return id != nil && x.names[t] == *id })
	if i < 0 {
		return nil
	}
	for _, requests := range x.byKind {
		for _, q := range requests {
			if q.Fault != "" {
				events = append(events, taskEvent(q.Sent, q.process, x.log.Tasks[i], history.Options{Claims: true}))
			}
		}
	}
	return events
}

// disturbRequeue crashes a replica during a task, and then injects the probe's fault into the
// replica that returns the task to the queue. It restarts both replicas, and returns the one that
// it crashed first.
func (g *group) disturbRequeue() *replica.Replica {
	first := g.nextTaker(g.Replicas()...)
	g.Kill(first)
	killed := g.Now()
	g.Lock()
	orphan, _ := g.tasks.log.Interrupted(first.Index(), killed)
	g.Unlock()
	if orphan != nil {
		g.orphan.Store(new(wire.Shorten(orphan.ID)))
		// Any replica may be the one that requeues the task, including the next process of the first.
		var ends []func()
		f := g.probe.Fault
		for _, r := range g.Replicas() {
			f.Target = r.Index()
			ends = append(ends, g.Arm(f))
		}
		g.Restart(first)
		g.Until(limits.TaskTimeout(g.Params()), func() bool {
			return g.Fired() || g.tasksShow(func(*worklog.TaskLog) bool { return orphan.Done || runAfter(orphan, killed) != nil })
		})
		for _, end := range ends {
			end()
		}
	}
	for _, r := range g.Replicas() {
		g.Restart(r)
	}
	return first
}
