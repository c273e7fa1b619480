package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// playTasks takes the steps of any probe of tasks.
func (g *group) playTasks() {
	if g.measures() {
		g.firstTaskRun()
	} else {
		g.taskSteps()
	}
	if errors.Is(g.stopped, errStuck) { // the checker blames a replica only if there was a task for it
		g.skip("no task began any more; --load must keep submitting them, or exit after an error")
	}
}

// taskSteps takes the steps of a probe that has a profile.
func (g *group) taskSteps() {
	if g.probe.Script == Together {
		g.startHeld(func() bool { return true }, g.replicas...)
	} else {
		g.startFirst(1)
		g.startOthers(g.probe.Profile.Work.Every.D())
	}
	if !g.probe.HasFault() {
		g.awaitTasks(2 * sampleTasks)
		g.drain()
		return
	}
	g.wait(limits.TaskMargin(g.params())) // so that some tasks are over before the fault
	g.waitBySeed(g.period())
	g.disturbTask()
	g.wait(g.period() + timing.NextTasks(g.probe.Profile.Work.Every.D()))
	g.drain()
	g.tryEachAlone()
}

// params returns the parameters of the probe, by what is known so far.
func (g *group) params() *history.Params {
	s := g.scenario
	s.Probe = &g.probe
	return new(Params(s))
}

// period returns how long a task may stay with a replica that has gone.
func (g *group) period() time.Duration { return limits.NewTiming(g.probe.Profile, g.lease).Period }

// startFirst starts the first replica, and waits until it has begun n tasks.
func (g *group) startFirst(n int) {
	const exits = 3 // in a row, to tell a program that cannot start from one that was unlucky
	r := g.replicas[0]
	r.start()
	for i := range n {
		works := func() bool { return r.status().units > i }
		g.until(limits.TaskTimeout(g.params()), func() bool { return works() || r.status().failures >= exits })
		switch {
		case works() && r.unconnected():
			g.stop(g.failure(r, bypassed))
		case works():
		case r.status().failures >= exits:
			g.stop(g.failure(r, "the program keeps failing before it has begun %d tasks"+reduced, n))
		case g.measures():
			g.stop(g.failure(r, "the program has begun %d tasks, and then none for a minute; check --task, or submit tasks with --load"+reduced, i))
		default:
			g.stop(errSlowStart)
		}
	}
}

// startOthers starts the other replicas out of step, as a rolling deployment does, given the time between two tasks.
// Schedulers that start together also wake together, and then a lock that is released too soon seems to work.
func (g *group) startOthers(every time.Duration) {
	for _, r := range g.replicas[1:] {
		g.wait(every / script.Roles)
		r.start()
	}
	g.awaitAsking(limits.TaskTimeout(g.params()), g.replicas[1:])
	// Without a server, awaitAsking returns at once. A call on a shared file or a task then shows that a replica is ready.
	starting := func(r *replica) bool {
		s := r.status()
		return s.asked <= s.started && s.units+s.exits == 0
	}
	g.until(limits.StartupTime+g.probe.Profile.Work.Startup.D(), func() bool { return !slices.ContainsFunc(g.replicas[1:], starting) })
}

// nextTaker waits until one of some replicas begins a task, and returns it. If none does, the script stops.
func (g *group) nextTaker(replicas ...*replica) *replica {
	since := g.d.Now()
	if !g.until(timing.Beyond(limits.TaskTimeout(g.params())), g.progressed(replicas...)) {
		g.stop(errStuck)
	}
	return replicas[max(0, slices.IndexFunc(replicas, func(r *replica) bool { return r.status().progress > since }))]
}

// awaitTasks waits until n more tasks have begun.
func (g *group) awaitTasks(n int) {
	for range n {
		g.nextTaker(g.replicas...)
	}
}

// awaitIdle waits until r has been without a task for long enough to have acknowledged its last. It gives up on one that is always busy.
func (g *group) awaitIdle(r *replica) {
	m := g.probe.Profile.Work
	g.poll(limits.TaskMargin(g.params())+m.Tasks.Length.D(), func(l *history.TaskLog) bool {
		recently := g.d.Now() - 2*limits.WorkSlack
		return r.state.progress < recently && (!m.Tasks.Ends || l.Interrupted(r.index, recently) == nil)
	})
}

// poll is like until, for a condition on the tasks.
func (g *group) poll(limit time.Duration, done func(*history.TaskLog) bool) bool {
	for left := g.d.Timer(limit); !g.tasksShow(done); g.wait(pollInterval) {
		if left() <= 0 || g.stopped != nil || g.d.Err() != nil {
			return false
		}
	}
	return true
}

// races is how often a probe repeats a brief delay. Each time, a rival has some chance to come in time.
const races = 5

// disturbTask injects the fault of the probe, and ends it.
func (g *group) disturbTask() {
	if g.probe.Reaction == script.Brief {
		for range races {
			_, end := g.strike()
			g.d.Sleep(timing.RaceDelay(g.lease))
			end()
		}
		return
	}
	victim, end := g.strike()
	f, m, struck := g.probe.Fault, g.probe.Profile, g.d.Now()
	switch lasts := limits.NewTiming(m, g.lease).Expiry + timing.NextTasks(m.Work.Every.D()); {
	case !g.fired.Load(), f.Instant():
	case g.probe.Reaction == Terminated:
		victim.wanted.Store(false)
		g.inject(fault.Fault{Effect: fault.Terminate, Target: victim.index}, nil)()
		g.wait(2 * limits.WorkSlack) // for its signal handler
		fallthrough
	case f.Impact() == fault.Kills:
		end()
		g.wait(limits.TaskMargin(g.params()))
		g.until(limits.StartupTime+m.Work.Tasks.Length.D(), func() bool { return !victim.runs() }) // a supervisor's grace period
		g.kill(victim)
	case g.probe.Reaction == resets:
		g.inject(fault.Fault{Effect: fault.Disconnect, Target: victim.index}, nil)()
		g.wait(lasts)
	case f.Impact() == fault.Skews && g.probe.Point.Step == Ack:
		delayed := false
		for range races {
			delayed = g.delayNextAck() || delayed
		}
		g.fired.Store(delayed)
	case g.probe.Reaction == script.Long: // for longer than most clients retry
		g.wait(limits.StartupTime + timing.NextTasks(m.Work.Every.D()))
	case breaksConnections(f):
		g.wait(timing.BriefFault(limits.TaskMargin(g.params())))
	default:
		g.wait(lasts)
	}
	end()
	if !StaysDown(g.probe) {
		g.restart(victim)
	}
	if m.Takeover == 0 && g.app.TTL == 0 { // this run measures how long the others must watch for a second run
		g.poll(limits.TaskTimeout(g.params()), func(l *history.TaskLog) bool {
			t := l.Interrupted(victim.index, struck)
			return t == nil || t.Done || len(t.Runs) > 1
		})
	}
}

// delayNextAck briefly delays the next acknowledgment of any replica, and reports whether there was one. A wrong
// clock may do harm only if one replica looks for expired claims while another has a task, and short tasks can fall
// between those checks every time.
func (g *group) delayNextAck() bool {
	f, m := probeAtRequest(fault.DelayRequest, g.probe.Point).Fault, g.probe.Profile.Work
	g.fired.Store(false)
	for _, r := range g.replicas {
		f.Target = r.index
		end := g.arm(f)
		defer end()
	}
	if g.until(timing.Beyond(m.Every.D()+m.Tasks.Length.D()), g.fired.Load) {
		g.d.Sleep(timing.RaceDelay(g.lease))
	}
	return g.fired.Load()
}

// strike injects the fault at its moment, and waits until it has fired. Replicas may share the tasks unevenly, so the
// victim is the one that takes the next. Only the first replica has a clock that can be set.
func (g *group) strike() (victim *replica, end func()) {
	const turns = 3 // in which the victim may send the request
	f, m := g.probe.Fault, g.probe.Profile.Work
	for range sampleTasks {
		victim = g.nextTaker(g.replicas...)
		switch {
		case f.Impact() == fault.Skews:
			victim = g.replicas[script.Victim]
			g.until(sampleTasks*m.Every.D(), g.progressed(victim)) // so that a job has a process
		case g.probe.Point.Step == Idle:
			resume := g.pauseLoad()
			g.awaitIdle(victim)
			resume()
		}
		if f.Target != fault.Store {
			f.Target = victim.index
		}
		if f.Impact() == fault.Kills && !f.AtRequest() {
			victim.wanted.Store(false)
		}
		g.fired.Store(false)
		end = g.arm(f)
		if !g.until(turns*m.Every.D()+m.Tasks.Length.D(), g.fired.Load) {
			end()
		}
		if g.fired.Load() {
			break
		}
	}
	return victim, end
}

// drain pauses the load until all tasks so far have finished, or the replicas have had the time for them.
func (g *group) drain() {
	const rounds = 10 // of the timeout, after which a backlog counts as endless
	if g.stopped != nil {
		return
	}
	defer g.pauseLoad()()
	p, began := g.params(), g.d.Now()
	m, timeout := p.Profile.Work.Tasks, timing.Beyond(limits.TaskTimeout(p))
	g.d.Note(history.Event{At: int64(began), Op: history.OpDrain, Phase: history.Invoke})
	defer g.d.Note(history.Event{Op: history.OpDrain, Phase: history.OK})
	idleSince, left := began, g.d.Timer(timeout)
	drained := g.poll(rounds*timeout, func(l *history.TaskLog) bool {
		if end := l.BacklogEnd(m); end > idleSince {
			idleSince, left = end, g.d.Timer(timeout)
		}
		awaited := l.Unfinished(m, began)
		if p.Contract.Delivery == history.AtMostOnce {
			awaited = slices.DeleteFunc(awaited, (*history.Task).Abandoned)
		}
		return len(awaited) == 0 || left() <= 0
	})
	if !drained {
		g.skip("the replicas did not catch up with the load; let it submit fewer tasks, and print their IDs")
	}
}

// tryEachAlone checks that each replica still takes tasks. If some do not get their turn, it kills the others.
func (g *group) tryEachAlone() {
	since := g.d.Now()
	left := slices.DeleteFunc(slices.Clone(g.replicas), func(r *replica) bool { return !r.wanted.Load() })
	took := func(r *replica) bool { return r.status().progress > since }
	for g.stopped == nil && g.d.Err() == nil {
		for range 2 * len(left) {
			g.nextTaker(left...)
			if !slices.ContainsFunc(left, func(r *replica) bool { return !took(r) }) {
				return
			}
		}
		left = slices.DeleteFunc(left, func(r *replica) bool {
			if !took(r) {
				return false
			}
			g.awaitIdle(r)
			g.kill(r)
			return true
		})
		if len(left) == 0 {
			return
		}
	}
}

// skip notes why the probe could not test what it was meant to.
func (g *group) skip(why string) {
	g.d.Note(history.Event{Op: history.OpSkip, Phase: history.Info, Detail: why})
}
