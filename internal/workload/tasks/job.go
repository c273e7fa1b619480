package tasks

// This file plays the probes of a job, such as a migration: a finite series of tasks, after which a replica
// finds nothing left to do and exits with 0. job_plan.go measures the job, and lists its probes.

import (
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// playJob is the script of every probe of a job.
func (g *group) playJob() {
	victim, contender := g.Replicas()[script.Victim], g.Replicas()[script.Contender]
	switch {
	case g.probe.Script == replica.Together:
		g.StartHeld(func() bool { return true }, g.Replicas()...)
	case !g.probe.HasFault():
		g.lineUp(victim, contender)()
	default:
		end := g.strikeJob(victim, contender)
		g.endureInJob(victim, contender)
		end()
		if g.Fired() && g.probe.Fault.Impact() == fault.Kills {
			g.awaitExit(victim)
		}
		g.Restart(victim)
	}
	g.awaitEnd()
}

// lineUp starts two replicas, and waits until the first is at work or the fault has fired. The second is then
// running, and asks for the lock as soon as release is called.
func (g *group) lineUp(first, second *replica.Replica) (release func()) {
	release = g.Hold(second)
	g.StartHeld(func() bool { return !second.Unconnected() || second.Status().Exits > 0 }, first)
	g.awaitWork(first)
	g.linedUp = g.Now()
	return release
}

// completeJob adds the requests of r to its history, because the checker needs to know when there were any. It also
// excuses the processes that may have failed only because lineUp held them back.
func (g *group) completeJob(r *executor.Result) {
	for i, e := range r.History {
		if e.Op == history.OpExit && e.Phase == history.Fail && g.linedUp > 0 && e.Time() < g.linedUp+timing.BriefFault(g.lease) {
			r.History[i].Held = true
		}
	}
	var events history.Events
	for _, q := range r.Requests {
		if q.Delivered > 0 && !q.Background && !q.Pushed {
			events = append(events, history.Event{At: int64(q.Delivered), Client: q.Client, Op: history.OpRequest, Phase: history.Info})
		}
	}
	r.AddEvents(events)
}

// lackedRival reports whether the victim finished its task after SIGTERM before any other replica had sent a request.
// Nobody could then have got a lock that the victim released too soon.
func lackedRival(r *executor.Result) bool {
	run, _ := Redelivery(r)
	if run == nil || run.To == history.Forever || r.Scenario.Probe.Fault.Effect != fault.Terminate || len(r.Requests) == 0 {
		return false
	}
	return !slices.ContainsFunc(r.Requests, func(q wire.Request) bool {
		return q.Client != run.Process.Client && 0 < q.Delivered && q.Delivered < run.To
	})
}

// awaitWork waits until r is at work, or has exited, or the fault has fired. A task that begins in a transaction is
// recorded only at the commit, which may be the end of the job, so an attempt at work counts too.
func (g *group) awaitWork(r *replica.Replica) {
	g.Until(g.startLimit(), func() bool { s := r.Status(); return s.Units+s.Exits > 0 || g.AttemptsWork() || g.Fired() })
}

// strikeJob starts the replicas, and waits until the fault has fired or can no longer do so. It returns a function
// that ends the fault.
func (g *group) strikeJob(victim, contender *replica.Replica) (end func()) {
	f, at, observer := g.probe.Fault, g.probe.Point, g.Replicas()[script.Observer]
	if at.Step == Takeover { // leave an expired lock behind
		observer.Start()
		g.awaitWork(observer)
		g.Kill(observer)
		g.Wait(timing.Beyond(g.probe.Profile.Takeover.D()))
	}
	switch {
	case f.Impact() == fault.HitsTask:
		c := newCall(f.Effect == fault.SlowTask)
		g.wanted.Store(c)
		g.lineUp(victim, contender)()
		if g.Until(limits.StartupTime, c.begun.Load) {
			g.disturbCall(c)
		}
		return func() {}
	case at.Step == Waiting && at.Index > 0 && g.probe.Reaction == script.Stays:
		contender.Start()
		g.awaitEnd()
		contender.KeepDown()
		end = g.Arm(f)
		victim.Start()
	case at.Step == Waiting:
		release := g.lineUp(contender, victim)
		if f.Impact() == fault.Kills { // it must have asked for the lock, so that it may release it
			release()
			observer.Start()
			g.Wait(limits.StepSlack / 2)
			victim.KeepDown()
			return g.Arm(f)
		}
		end = g.Arm(f)
		release()
	case at.Step == Work, at.Step == replica.Server:
		g.lineUp(victim, contender)()
		g.Wait(victim.Status().Progress + g.probe.Profile.Work.Tasks.Length.D()/3 - g.Now())
		if victim.Status().Exits > 0 {
			return func() {}
		}
		if f.Impact() == fault.Kills {
			victim.KeepDown()
		}
		end = g.Arm(f)
	default:
		end = g.Arm(f)
		g.lineUp(victim, contender)()
	}
	g.Until(g.WorkLimit(), func() bool {
		s := victim.Status() // a waiting victim that fails on the held lock gets further with its next process
		return g.Fired() || s.Exits > s.Failures || s.Exits > 0 && at.Step != Waiting
	})
	return end
}

// endureInJob lets the fault last. That is mostly until another replica begins a task, so that the victim comes back
// while its successor works.
func (g *group) endureInJob(victim, contender *replica.Replica) {
	p, observer := g.probe, g.Replicas()[script.Observer]
	if !g.Fired() || p.Fault.EndsAtOnce() || p.Fault.Impact() == fault.HitsTask {
		return
	}
	succeeded := g.Progressed(contender, observer)
	leaves := func() bool { return contender.Status().Exits > 0 && contender.Status().Units > 0 }
	if p.Point.Step != Starting && p.Point.Step != Takeover {
		observer.Start() // a new process asks at once, whereas the contender may have backed off
	}
	switch expiry := limits.NewTiming(p.Profile, g.lease).Expiry; {
	case p.Point.Step == Waiting:
		g.Until(expiry, leaves)
	case p.Fault.Effect == fault.DelayRequest:
		// The delay is too short to end a lease, so whoever gets to work meanwhile has found the lock free.
		g.WaitFor(timing.Attempt(g.lease)+p.Profile.Work.Startup.D(), succeeded)
		if p.Reaction.ContenderLeaves() && succeeded() {
			g.Until(g.WorkLimit(), leaves)
		}
	case p.Point.Step == Starting && p.Fault.Effect == fault.Partition:
		g.Until(timing.Start(p.Profile.Work.Startup.D(), g.lease), g.Progressed(victim))
	default:
		g.Until(expiry, succeeded)
	}
}

// awaitEnd waits until all tasks are done, a later process has found nothing to do, and the earlier ones have had
// the time to repeat a task. It gives up once no task has begun for longer than the checker allows, or after far
// more tasks than the job has.
func (g *group) awaitEnd() {
	m, calm := g.probe.Profile.Work.Tasks, g.Now()
	for range 10 * script.Roles * m.Total {
		since := calm
		lingers := func(p *worklog.Process) bool {
			return p.From <= calm && p.To == history.Forever && g.Now() < calm+timing.Beyond(g.period())
		}
		g.poll(timing.Beyond(limits.RedeliveryTimeout(g.Params())), func(l *worklog.TaskLog) bool {
			calm = max(calm, l.LastReport())
			done := len(l.Unfinished(m, history.Forever)) == 0 && (len(l.Tasks) >= m.Total || !m.Ends)
			return calm > since || done && l.SucceedsAfter(calm) && !slices.ContainsFunc(l.Processes, lingers)
		})
		if calm == since {
			return
		}
	}
}
