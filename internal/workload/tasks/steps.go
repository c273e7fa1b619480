package tasks

// This file has the scripts of an application with tasks: when the replicas start, and when the fault
// begins and ends. A script only provokes the application and waits long enough for any harm to show.
// The checker judges the history afterwards. probes.go defines the steps, such as Claim.

import (
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// play plays the script of any probe of an application with tasks, including the first run.
func (g *group) play() {
	switch {
	case g.isJob():
		g.playJob()
	case g.Measures() && isAssumed(g.probe.Profile):
		g.glance()
	case g.Measures():
		g.firstRun()
	case isAssumed(g.probe.Profile):
		g.playScript()
		g.stopIfMisprinted()
		g.stopIfMistaken()
	default:
		g.playScript()
		g.stopIfMisprinted()
	}
	// ErrStuck means that no new task began or finished in time. Either the replicas are stuck, or
	// the load stopped submitting tasks. In the first case the checker reports a violation. In the
	// second it finds nothing wrong, although the probe was cut short. So record a skip, an event
	// that keeps the probe from counting as a pass. The checker still reports any violation.
	if errors.Is(g.Stopped(), replica.ErrStuck) {
		g.Skip("no task began any more; --load must keep submitting them, or exit after an error")
	}
}

// playScript plays the script of a probe other than the first run. It starts the replicas, lets them
// take some tasks, and injects the fault, if the probe has one. It then gives all tasks time to
// finish. After a fault, it also gives each replica that is meant to run a chance to take a task. The
// checker judges the outcome.
func (g *group) playScript() {
	switch {
	case g.probe.Reaction == backlog:
		victim, end := g.strikeBacklog()
		g.endure(victim, end)
		g.Restart(victim)
		g.awaitRecovery(victim)
		return
	case g.probe.Script == replica.Together:
		g.StartHeld(func() bool { return true }, g.Replicas()...)
	default:
		g.startFirst(1)
		g.startOthers(g.probe.Profile.Work.Every.D())
	}
	if !g.probe.HasFault() {
		g.awaitTasks(2 * sampleTasks)
		g.drain()
		return
	}
	g.Wait(timeBeforeFault(g.Params()))
	g.WaitBySeed(g.period())
	g.awaitRecovery(g.disturbTask())
}

// awaitRecovery plays the part of a script that follows the fault.
func (g *group) awaitRecovery(victim *replica.Replica) {
	// Leave time for the victim's claims to expire, and for another replica to begin those tasks
	// again.
	g.Wait(g.period() + timing.NextTasks(g.probe.Profile.Work.Every.D()))
	g.drain()
	// The last test takes long and shows no harm to a task, so an early run leaves it to the whole one.
	if !isAssumed(g.probe.Profile) {
		wanted := slices.DeleteFunc(slices.Clone(g.Replicas()), func(r *replica.Replica) bool { return !r.Wanted() })
		g.tryEachAlone(victim, slices.Clone(wanted))
		g.drainAgain(wanted)
	}
}

// drainAgain gives the tasks that have come since the first drain time to finish, so that the checker can
// judge them too. If they do not finish soon, it restarts the given replicas, because a task may be
// waiting for one that the script has killed.
func (g *group) drainAgain(replicas []*replica.Replica) {
	defer g.pauseLoad()()
	p := g.Params()
	if !g.poll(limits.TaskMargin(p), func(l *worklog.TaskLog) bool { return len(g.awaited(l, p, history.Forever)) == 0 }) {
		for _, r := range replicas {
			g.Restart(r)
		}
	}
	g.drain()
}

// timeBeforeFault returns how long the replicas take tasks before the fault. Some tasks should be
// finished and acknowledged by then, so that the probe tests that the fault does not make such
// tasks run again. An early run leaves that test to the whole run of its probe, and so does the run
// that measures the takeover.
func timeBeforeFault(p *history.Params) time.Duration {
	m := p.Profile.Work
	wait := limits.TaskMargin(p)
	switch {
	case isAssumed(*p.Profile):
		return 0
	case p.Profile.Takeover == 0:
		return wait
	}
	if m.Tasks.Ends && m.Tasks.AfterTask == "" && p.Contract.Delivery == history.AtLeastOnce {
		// The checker will see no acknowledgments, and will assume that they come as late as they can.
		wait += timing.NextTasks(m.Every.D()) + m.Tasks.Length.D() + limits.LatestAcknowledgment
	}
	return wait
}

// period returns how long a task may stay claimed by a replica that has died. That is one ttl, or
// the time for which a task was seen to wait after a crash, whichever is longer.
func (g *group) period() time.Duration { return limits.NewTiming(g.probe.Profile, g.lease).Period }

// startLimit returns how long a replica may need from its start until it begins a task, or asks for
// one. It is the timeout for a task, even in an early run that gives up on a task sooner.
func (g *group) startLimit() time.Duration {
	p := g.Params()
	p.LivenessTTLs = 0
	return limits.TaskTimeout(p)
}

// startFirst starts the first replica, and waits until it has begun n tasks. If the replica does not
// get that far, startFirst stops the script with the likely reason.
func (g *group) startFirst(n int) {
	// After this many exits with an error, the application is taken to be unable to start. A single
	// failure may be bad luck.
	const exits = 3
	r := g.Replicas()[0]
	r.Start()
	for i := range n {
		works := func() bool { return r.Status().Units > i }
		g.Until(g.startLimit(), func() bool { return works() || r.Status().Failures >= exits || g.turnsOutJob() })
		switch {
		case works() && r.Unconnected():
			g.Stop(g.Failure(r, replica.BypassedMessage))
		case works():
		case r.Status().Failures >= exits:
			g.Stop(g.Failure(r, "the program keeps failing before it has begun %d tasks"+replica.EnvironmentNote, n))
		case g.Measures() && g.app.Timed:
			g.Stop(g.Failure(r, "%d tasks have called the URL in "+subjects.WorkVariable+", and then none for a minute; "+
				"submit tasks with --load, or give --work or --task for an unmodified program"+replica.EnvironmentNote, i))
		case g.Measures():
			g.Stop(g.Failure(r, "the program has begun %d tasks, and then none for a minute; "+
				"check --task, or submit tasks with --load"+replica.EnvironmentNote, i))
		default:
			g.Stop(replica.ErrSlowStart)
		}
	}
}

// startOthers starts the other replicas, and waits until they are ready to take tasks. The every
// parameter is the time between two tasks.
//
// The starts are spread over that time, as in a rolling deployment, because schedulers that start
// together also wake up together, which can hide a bug. For example, c0 takes the lock for a periodic
// task, runs the task, and releases the lock too soon. If c1 wakes up at the same moment as c0, it is
// refused, and all seems well. If c1 wakes up later, it gets the lock and runs the task again.
func (g *group) startOthers(every time.Duration) {
	for _, r := range g.Replicas()[1:] {
		g.Wait(every / script.Roles)
		r.Start()
	}
	g.AwaitAsking(g.startLimit(), g.Replicas()[1:])
	// If the backend has no server, AwaitAsking has waited only until each process was started, and
	// the process may not be ready yet. So also wait until each replica has begun a task, exited, or
	// made a request since its start. Without a server, a request is a system call on the replicas'
	// shared directory.
	starting := func(r *replica.Replica) bool {
		s := r.Status()
		return s.Asked <= s.Started && s.Units+s.Exits == 0
	}
	g.Until(limits.StartupTime+g.probe.Profile.Work.Startup.D(), func() bool {
		return !slices.ContainsFunc(g.Replicas()[1:], starting)
	})
}

// nextTaker waits until any of the given replicas begins a task, and returns that replica. It waits a
// little longer than the checker allows for that. If no task begins, nextTaker stops the script and
// returns the first of the replicas.
func (g *group) nextTaker(replicas ...*replica.Replica) *replica.Replica {
	since := g.Now()
	takes := g.Progressed(replicas...)
	if !g.Until(timing.Beyond(limits.TaskTimeout(g.Params())), func() bool { return takes() || g.turnsOutJob() }) {
		g.Stop(replica.ErrStuck)
	}
	return replicas[max(0, slices.IndexFunc(replicas, func(r *replica.Replica) bool { return r.Status().Progress > since }))]
}

// awaitTasks waits until n more tasks have begun.
func (g *group) awaitTasks(n int) {
	for range n {
		g.nextTaker(g.Replicas()...)
	}
}

// awaitIdle waits until a short time has passed in which r has run no task, so that r has probably
// acknowledged its last task. Without --done the ends of tasks are not seen, so it waits only until r
// has begun no task for that time. It gives up after a while, because a replica may always be busy.
func (g *group) awaitIdle(r *replica.Replica) {
	m := g.probe.Profile.Work
	g.poll(limits.TaskMargin(g.Params())+m.Tasks.Length.D(), func(l *worklog.TaskLog) bool {
		recently := g.Now() - 2*limits.WorkSlack
		running, _ := l.Interrupted(r.Index(), recently)
		return r.StatusLocked().Progress < recently && (!m.Tasks.Ends || running == nil)
	})
}

// poll waits until the log of tasks satisfies the given condition. It returns false if the time
// limit passes or the probe is stopped first. Time in which the host stalls does not count towards
// the limit. The condition is tested every pollInterval, with the group locked. In a long wait it is
// tested less often, unless the log has a new event.
func (g *group) poll(limit time.Duration, done func(*worklog.TaskLog) bool) bool {
	var seen int
	test := func(l *worklog.TaskLog) bool {
		seen = l.Events()
		return done(l)
	}
	hasNews := func(l *worklog.TaskLog) bool { return l.Events() > seen }
	began := g.Now()
	for left := g.Driver().Timer(limit); !g.tasksShow(test); {
		if left() <= 0 || g.Stopped() != nil || g.Driver().Err() != nil {
			return false
		}
		g.Wait(pollInterval)
		g.WaitFor(timing.PollBackoff(g.Now()-began)-pollInterval, func() bool { return g.tasksShow(hasNews) })
	}
	return true
}

// delayRepeats is how many times a probe repeats a brief delay. The delay exposes a bug only if
// another replica happens to act during it, so a single delay would often miss the bug.
const delayRepeats = 5

// disturbTask injects the probe's fault, lets it last for as long as its effect and reaction
// require, and ends it. It then restarts the victim, unless the probe says that the victim stays
// down. A brief delay (script.Brief) needs no restart, and is injected several times; see delayRepeats.
// A fault that hits a task is left to disturbCall, and any other in the step Requeue to disturbRequeue.
// disturbTask returns the victim, or the last one if there were several.
func (g *group) disturbTask() (victim *replica.Replica) {
	var end func()
	switch {
	case g.probe.Fault.Impact() == fault.HitsTask:
		return g.disturbCall(g.catchCall(g.probe.Fault.Effect == fault.SlowTask))
	case g.probe.Point.Step == Requeue:
		return g.disturbRequeue()
	case g.probe.Reaction == script.Brief:
		for range delayRepeats {
			victim, end = g.strike()
			g.Driver().Sleep(timing.RaceDelay(g.lease))
			end()
		}
		return victim
	}
	victim, end = g.strike()
	struck := g.Now()
	g.endure(victim, end)
	if !StaysDown(*g.probe) {
		g.Restart(victim)
	}
	// If Takeover is still 0, this run must measure how soon an interrupted task begins again.
	// Without --ttl, the script's other waits are based on a guess at the lease, and may end before
	// that happens. So wait until the victim's task ends or begins again.
	if g.probe.Profile.Takeover == 0 && g.app.TTL == 0 {
		g.poll(limits.TaskTimeout(g.Params()), func(l *worklog.TaskLog) bool {
			t, _ := l.Interrupted(victim.Index(), struck)
			return t == nil || t.Done || runAfter(t, struck) != nil
		})
	}
	return victim
}

// endure lets the probe's fault last for as long as its effect and reaction require, and then calls
// the end function, which ends the fault.
func (g *group) endure(victim *replica.Replica, end func()) {
	f := g.probe.Fault
	m := g.probe.Profile
	// Decide how long the fault lasts. The default length is long enough for the victim's claims to
	// expire and for other replicas to take its tasks.
	switch length := limits.NewTiming(m, g.lease).Expiry + timing.NextTasks(m.Work.Every.D()); {
	case !g.Fired(), f.EndsAtOnce():
		// The fault has not fired, or is over already.
	case g.probe.Reaction == replica.Terminated:
		// In this reaction the fault delays a reply, for which the victim is now waiting. Send
		// SIGTERM, and give the victim's signal handler time to run before the reply is delivered.
		victim.KeepDown()
		g.Inject(fault.Fault{Effect: fault.Terminate, Target: victim.Index()}, nil)()
		g.Wait(2 * limits.WorkSlack)
		fallthrough
	case f.Impact() == fault.Kills:
		end()
		g.Wait(limits.TaskMargin(g.Params()))
		g.awaitExit(victim)
	case g.probe.Reaction == resets:
		g.Inject(fault.Fault{Effect: fault.Disconnect, Target: victim.Index()}, nil)()
		g.Wait(length)
	case f.Impact() == fault.Skews && g.probe.Point.Step == Ack:
		delayed := false
		for range delayRepeats {
			delayed = g.delayNextAck() || delayed
		}
		g.SetFired(delayed) // the fault counts as fired only if an acknowledgment was delayed
	case g.probe.Reaction == script.Long:
		// Let the fault last for longer than most clients go on retrying.
		g.Wait(limits.StartupTime + timing.NextTasks(m.Work.Every.D()))
	case replica.BreaksConnections(f):
		// A fault that breaks connections has two probes. The case above plays the long one, and this
		// case plays the short one.
		g.Wait(timing.BriefFault(limits.TaskMargin(g.Params())))
	default:
		g.Wait(length)
	}
	end()
}

// awaitExit gives r a grace period in which to exit, and then kills it, as a supervisor would.
func (g *group) awaitExit(r *replica.Replica) {
	g.Until(limits.StartupTime+g.probe.Profile.Work.Tasks.Length.D(), func() bool { return !r.Runs() })
	g.Kill(r)
}

// delayNextAck briefly delays the next acknowledgment of any replica, and reports whether an
// acknowledgment came in time to be delayed.
//
// The delay helps to expose the harm of a wrong clock. For example, c0's clock is ahead, so when c0
// looks for expired claims, it takes away a task that c1 has validly claimed. That can happen only if
// c0 looks before c1 has acknowledged the task. With short tasks, c0 might never look at such a
// moment unless the acknowledgment is delayed.
func (g *group) delayNextAck() bool {
	m := g.probe.Profile.Work
	g.SetFired(false)
	defer g.armAll(probeAtRequest(fault.DelayRequest, g.probe.Point).Fault)()
	if g.Until(timing.Beyond(m.Every.D()+m.Tasks.Length.D()), g.Fired) {
		g.Driver().Sleep(timing.RaceDelay(g.lease))
	}
	return g.Fired()
}

// armAll arms the fault f at each replica, and returns a function that ends all those faults.
func (g *group) armAll(f fault.Fault) (end func()) {
	var ends []func()
	for _, r := range g.Replicas() {
		f.Target = r.Index()
		ends = append(ends, g.Arm(f))
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// strike chooses a victim, injects the probe's fault at the moment that the step calls for, and
// waits until the fault has fired. It returns the victim, and a function that ends the fault.
//
// A fault that is aimed at a request fires only if the victim sends that request, which it may never
// do. So strike makes up to sampleTasks attempts, and chooses the victim anew for each. If all of
// them fail, g.Fired stays false.
func (g *group) strike() (victim *replica.Replica, end func()) {
	// In each attempt, strike waits for the fault to fire for about as long as the replicas need to
	// begin this many tasks.
	const turns = 3
	f := g.probe.Fault
	m := g.probe.Profile.Work
	for range sampleTasks {
		// Choose the replica that begins the next task. Replicas may share the tasks so unevenly
		// that a fixed victim would get none.
		victim = g.nextTaker(g.Replicas()...)
		switch {
		case f.Impact() == fault.Skews:
			// Only the first replica has a clock that can be set, so it must be the victim. The clock
			// can be set only while the replica has a process, and an application that exits after
			// its tasks may have none between tasks. So wait until the replica begins a task.
			victim = g.Replicas()[script.Victim]
			g.Until(sampleTasks*m.Every.D(), g.Progressed(victim))
		case g.probe.Point.Step == Idle:
			resume := g.pauseLoad()
			g.awaitIdle(victim)
			resume()
		}
		if f.Target != fault.Store {
			f.Target = victim.Index()
		}
		// If the fault kills the victim, keep the victim from being restarted while the fault lasts. A
		// fault that waits for a request is an exception. The victim's process may exit normally before
		// it sends that request, and must then be restarted, or the fault would never fire. When such a
		// fault fires, replica.Replica.Crash turns off the restarts.
		if f.Impact() == fault.Kills && !f.AtRequest() {
			victim.KeepDown()
		}
		g.SetFired(false)
		end = g.Arm(f)
		if !g.Until(turns*m.Every.D()+m.Tasks.Length.D(), g.Fired) {
			end()
		}
		if g.Fired() {
			break
		}
	}
	return victim, end
}

// drain pauses the load, and waits until all tasks so far have finished or the replicas have had
// enough time for them. This wait is called the drain, and its start and end are recorded in the
// history. The checker counts a task as lost if the task was known before the drain and is still
// unfinished after it.
func (g *group) drain() {
	// The drain normally ends after at most one timeout, which is slightly longer than the checker's
	// limit for a task. But the timeout starts anew while the replicas work off a backlog, which
	// might never end. So after this many timeouts in all, the drain gives up, and records that the
	// probe does not count as a pass.
	const rounds = 10
	g.stopIfMisprinted()
	if g.Stopped() != nil {
		return
	}
	defer g.pauseLoad()()
	p := g.Params()
	began := g.Now()
	m := p.Profile.Work.Tasks
	timeout := timing.Beyond(limits.TaskTimeout(p))
	g.Driver().Note(history.Event{At: int64(began), Op: history.OpDrain, Phase: history.Invoke})
	defer g.Driver().Note(history.Event{Op: history.OpDrain, Phase: history.OK})
	idleSince := began
	// One task that is overdue is enough to end the drain. Some may be so before others; see limits.RedeliveryTimeout.
	redelivery := timing.Beyond(limits.RedeliveryTimeout(p))
	left, leftToRedeliver := g.Driver().Timer(timeout), g.Driver().Timer(redelivery)
	drained := g.poll(rounds*timeout, func(l *worklog.TaskLog) bool {
		// Restart the timeout whenever a task of the load begins for the first time. That shows
		// that the replicas are still working off a backlog, so an unfinished task may only be
		// waiting in the queue.
		if end := l.BacklogEnd(m); end > idleSince {
			idleSince = end
			left, leftToRedeliver = g.Driver().Timer(timeout), g.Driver().Timer(redelivery)
		}
		awaited := g.awaited(l, p, began)
		needsRedelivery := !g.probe.HasFault() || slices.ContainsFunc(awaited, (*worklog.Task).Abandoned)
		return len(awaited) == 0 || left() <= 0 || needsRedelivery && leftToRedeliver() <= 0
	})
	g.drained = began
	if !drained {
		g.Skip("the replicas did not catch up with the load; let it submit fewer tasks, and print their IDs")
	}
}

// awaited returns the unfinished tasks that were known before the given time, and that are worth waiting
// for. Those of an earlier drain have had their time. And with at-most-once delivery, a task whose process
// has died will never finish.
func (g *group) awaited(l *worklog.TaskLog, p *history.Params, before time.Duration) []*worklog.Task {
	return slices.DeleteFunc(l.Unfinished(p.Profile.Work.Tasks, before), func(t *worklog.Task) bool {
		return t.Known < g.drained || t.MayBeSkipped(p.Contract) || p.Contract.Delivery == history.AtMostOnce && t.Abandoned()
	})
}

// tryEachAlone tests that each of the survivors, which are the replicas that are running, still takes
// tasks after the fault. It kills them one by one, until the last must take tasks alone. The
// victim is kept for last, unless it is down, or no other replica has taken a task.
//
// That last test is needed because a replica that takes tasks beside others may depend on them. For
// example, the fault has ended the thread with which c0 schedules tasks, but c0 goes on running the
// tasks that c1 schedules.
func (g *group) tryEachAlone(victim *replica.Replica, survivors []*replica.Replica) {
	since := g.Now()
	untested := func(r *replica.Replica) bool { return r.Status().Progress <= since }
	for len(survivors) > 1 && g.Stopped() == nil && g.Driver().Err() == nil {
		// Allow two tasks for each replica. A healthy replica may get none, merely because the others
		// are faster.
		for range 2 * len(survivors) {
			if slices.ContainsFunc(survivors, untested) {
				g.nextTaker(survivors...)
			}
		}
		// Kill a replica other than the victim that has taken a task, which leaves the next tasks to
		// the rest. If there is none, kill the victim, or else the first replica. Kill it between
		// tasks, so that no task is interrupted.
		i := slices.IndexFunc(survivors, func(r *replica.Replica) bool { return r != victim && !untested(r) })
		if i < 0 {
			i = max(0, slices.Index(survivors, victim))
		}
		resume := g.pauseLoad()
		g.awaitIdle(survivors[i])
		g.Kill(survivors[i])
		resume()
		survivors = slices.Delete(survivors, i, i+1)
	}
	// The last replica may still get one task with the help of those that have just died, so wait for two.
	alone := g.Now()
	for range 2 {
		g.nextTaker(survivors...)
	}
	// With --done, the replica must also finish a task that it has begun alone.
	finished := func(l *worklog.TaskLog) bool { return l.LastBegun(g.probe.Profile.Work.Tasks.Ends) > alone }
	if !g.poll(timing.Beyond(limits.TaskTimeout(g.Params())), finished) && g.Stopped() == nil {
		g.Stop(replica.ErrStuck)
	}
	for _, r := range survivors {
		g.awaitAcknowledgment(r)
	}
}

// awaitAcknowledgment lets r go on taking tasks if one of them has run again, and r has acknowledged none
// since. A broken connection may have lost that acknowledgment. But only a later one shows that r has
// replaced the connection. The wait ends when the checker can tell that r never does.
func (g *group) awaitAcknowledgment(r *replica.Replica) {
	if g.probe.Profile.Work.Tasks.AfterTask == "" {
		return
	}
	var repeated time.Duration // the end of r's last task run that another has followed
	g.Lock()
	for _, t := range g.tasks.log.Tasks {
		for i, run := range t.Runs {
			if run.Process == g.tasks.log.ProcessAt(r.Index(), g.Now()) && run.To != history.Forever && i+1 < len(t.Runs) {
				repeated = max(repeated, run.To)
			}
		}
	}
	g.Unlock()
	left := g.Driver().Timer(timing.Beyond(limits.TaskTimeout(g.Params())))
	for n := 0; repeated > 0 && g.Stopped() == nil && g.Driver().Err() == nil && g.lastAcknowledgment(r, "") < repeated; n++ {
		if n > limits.LargestPool && left() <= 0 {
			return
		}
		g.nextTaker(r)
	}
}
