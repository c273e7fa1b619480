package tasks

// This file has the probes in which a timed task is slow or fails. The script takes over one call (see
// calls.go), and answers it late or with an error.

import (
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/sim"
)

// callProbes returns the probes whose fault hits a task. There are none unless the tasks are timed.
func callProbes(p history.Params) (probes []script.Probe) {
	m := p.Profile.Work.Tasks
	if !m.Timed {
		return nil
	}
	add := func(at script.Point, effect fault.Effect, r script.Reaction) {
		probes = append(probes, replica.FaultProbe(at.Step, at.Index, fault.Fault{Effect: effect}, r))
	}
	add(script.Point{Step: Work}, fault.SlowTask, script.Stays)
	add(script.Point{Step: Work}, fault.TaskError, script.Stays)
	add(script.Point{Step: Work}, fault.SlowTask, replica.Terminated)
	if p.Contract.LongestTask > 0 {
		add(script.Point{Step: Work}, fault.SlowTask, script.Declared)
	}
	for i, kind := range Requests(m, Requeue) {
		// A request that finds the task is recognized only after it has taken effect. To end the task then is
		// the same as to end it before the next request.
		if !strings.HasSuffix(kind, findsOrphan) {
			add(script.Point{Step: Requeue, Index: i + 1}, fault.SlowTask, script.Stays)
		}
	}
	return probes
}

// isSlowRace reports whether a slow task of p ends while another replica returns it to the queue.
func isSlowRace(p *script.Probe) bool {
	return p.Fault.Effect == fault.SlowTask && p.Point.Step == Requeue
}

// disturbCall plays the fault of a probe from callProbes at the call c, which may be nil, and returns the victim.
func (g *group) disturbCall(c *call) *replica.Replica {
	switch {
	case c == nil:
		return g.Replicas()[script.Victim]
	case !c.slow:
		g.Wait(usualCall)
		g.Arm(fault.Fault{Effect: fault.TaskError, Target: c.replica.Index()})()
		g.answer(c, history.Fail)
	case isSlowRace(g.probe):
		g.endWhileRequeued(c)
	case g.probe.Reaction == replica.Terminated:
		g.terminateDuring(c)
	case g.probe.Reaction == script.Declared:
		g.prolong(c, g.app.LongestTask.D()-limits.StepSlack) // the answer, too, must come within that time
	default:
		g.prolong(c, g.slowLength())
	}
	return c.replica
}

// catchCall waits until any replica begins a task, and returns the task's call, which the caller must answer.
// If no task begins, it stops the script and returns nil.
func (g *group) catchCall(slow bool) *call {
	c := newCall(slow)
	g.wanted.Store(c)
	if !g.Until(timing.Beyond(limits.TaskTimeout(g.Params())), c.begun.Load) {
		g.wanted.Store(nil)
		g.Stop(replica.ErrStuck)
		return nil
	}
	return c
}

// answer ends the task of c with the given outcome, unless its replica has hung up already.
func (g *group) answer(c *call, outcome history.Phase) {
	c.answers <- outcome
	g.Until(limits.StartupTime, c.ended.Load)
}

// slowLength returns how long a slow task must take to outlast a lease that is not renewed.
func (g *group) slowLength() time.Duration {
	m := g.probe.Profile.Work
	// A job whose tasks never begin again shows the length of its lease only by the failover.
	lease := max(g.period(), m.Tasks.Failover.D())
	return timing.OverdueExpiry(lease) + timing.NextTasks(m.Every.D())
}

// slowDown begins the fault of the slow call c. The returned function lets the task finish, and ends the fault.
func (g *group) slowDown(c *call) (finish func()) {
	end := g.Arm(fault.Fault{Effect: fault.SlowTask, Target: c.replica.Index()})
	return func() {
		g.answer(c, history.OK)
		end()
	}
}

// prolong lets the slow call c take up to the given time; see awaitRival.
func (g *group) prolong(c *call, limit time.Duration) {
	finish := g.slowDown(c)
	g.awaitRival(limit)
	finish()
}

// awaitRival waits until the slow task has been cut off, until a task that should have waited for it has had
// time to run, or until the limit has passed.
func (g *group) awaitRival(limit time.Duration) {
	g.WaitFor(limit, func() bool { return g.tasksShow(isCutOff) || g.tasksShow(g.hasRival) })
	if g.tasksShow(g.hasRival) {
		g.WaitFor(2*usualCall, func() bool { return g.tasksShow(isCutOff) })
	}
}

// hasRival reports whether the slow task has begun again, or whether another run of an exclusive job has begun.
func (g *group) hasRival(l *worklog.TaskLog) bool {
	t, run := lastSlowRun(l)
	return runAfter(t, run.From) != nil || g.app.Exclusive && l.LastBegun(false) > run.From
}

// isCutOff reports whether the replica of the slow task has hung up.
func isCutOff(l *worklog.TaskLog) bool {
	_, run := lastSlowRun(l)
	return run.Stopped > 0
}

// lastSlowRun returns the slow task run that began last, and its task. Both are nil if there is none.
func lastSlowRun(l *worklog.TaskLog) (task *worklog.Task, run *worklog.TaskRun) {
	for _, t := range l.Tasks {
		for _, r := range t.Runs {
			if r.Slow && (run == nil || r.From > run.From) {
				task, run = t, r
			}
		}
	}
	return task, run
}

// terminateDuring sends SIGTERM to the replica of the slow call c, as a deploy does, and lets the task go on.
//
// If the replica then cuts the task off, it may have canceled the task or have a time limit for all tasks.
// It must not lose the task in the first case, and may drop it in the second. So a second slow task follows,
// without a signal; see worklog.TaskLog.Failed.
func (g *group) terminateDuring(c *call) {
	began := g.Now()
	finish := g.slowDown(c)
	c.replica.KeepDown()
	signal := fault.Fault{Effect: fault.Terminate, Target: c.replica.Index()}
	g.Lock() // the script's log gets no other faults, but needs this one to tell why the task has ended
	g.tasks.add(history.Event{At: int64(g.Now()), Client: signal.Target, Op: history.OpFault, Phase: history.Invoke, Fault: &signal})
	g.Unlock()
	g.Inject(signal, nil)()
	g.awaitRival(max(g.slowLength(), g.app.LongestTask.D()))
	lasted := g.Now() - began
	cutOff := g.tasksShow(isCutOff)
	finish()
	g.awaitExit(c.replica)
	g.Restart(c.replica)
	if !cutOff {
		return
	}
	if second := g.catchCall(true); second != nil {
		g.prolong(second, 2*lasted+time.Second) // the limit may be enforced only now and then
	}
}

// endWhileRequeued delays a request with which another replica returns the task of the slow call c to the
// queue. Meanwhile the task ends and is acknowledged, so the request must do nothing when it arrives.
func (g *group) endWhileRequeued(c *call) {
	finish := g.slowDown(c)
	g.SetFired(false) // so that it tells when the delay begins
	defer g.SetFired(true)
	g.orphan.Store(new(wire.Shorten(c.task)))
	defer g.armAll(probeAtRequest(fault.DelayRequest, g.probe.Point).Fault)()
	g.Until(g.slowLength(), func() bool { return g.Fired() || c.ended.Load() })
	// An earlier request may have requeued the task already. Let it begin, so that it does not seem to come
	// after the acknowledgment.
	g.Wait(limits.StepSlack)
	g.orphan.Store(nil) // the acknowledgment may be the same kind of request
	finish()
	left := g.Driver().Timer(limits.TaskMargin(g.Params()))
	for g.Fired() && left() > 0 && g.Driver().Sleep(pollInterval) && g.lastAcknowledgment(c.replica, c.task) == 0 {
	}
}

// hadSlowRace reports whether the slow task of r was acknowledged while a request was delayed.
func hadSlowRace(r *executor.Result) bool {
	_, run := lastSlowRun(worklog.Tasks(r.History))
	return run != nil && slices.ContainsFunc(r.Firings, func(f sim.Firing) bool {
		return f.Fault.Effect == fault.DelayRequest && f.At < run.Acknowledged && run.Acknowledged < f.Until
	})
}
