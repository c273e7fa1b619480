package replica

// This file has the scripts of an application with a leader: when the replicas start, and when the
// fault begins and ends. A script only provokes the program and waits long enough for any harm to
// show. The checker judges the history afterwards. probes.go defines the steps, such as Leader.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// steps plays the script of any probe of an application with a leader, except for the first run.
func (g *group) steps() {
	victim, contender := g.replicas[script.Victim], g.replicas[script.Contender]
	switch {
	case g.probe.Script == Together:
		g.startHeld(func() bool { return true }, g.replicas...)
		g.awaitWork(g.replicas...)
		g.wait(g.takeoverLimit())
		g.watch()
	case !g.probe.HasFault():
		g.lineUp(victim, contender)
		g.wait(g.takeoverLimit())
		g.watch()
	case g.probe.Point.Step == Takeover:
		// Let a third replica lead, kill it, and wait until its lease has expired. The victim then
		// starts as in the step Starting, but finds the dead leader's lock.
		g.lead(g.replicas[script.Observer])
		g.kill(g.replicas[script.Observer])
		g.wait(timing.Beyond(g.probe.Profile.Takeover.D()))
		fallthrough
	case g.probe.Point.Step == Starting:
		g.disturbStart(victim, contender)
		g.watch(victim)
	case g.probe.Point.Step == Leader:
		g.disturb(g.lineUp(victim, contender))
		g.watch(victim)
	case g.probe.Point.Step == Standby:
		standbys := g.lineUp(contender, victim)
		g.disturb(standbys)
		g.watch(victim)
		g.replace(contender, standbys...)
	default:
		// The step is Server. Either replica may lead after the fault, so replace the replica that
		// has worked last.
		g.disturb(g.lineUp(victim, contender))
		g.watch(victim, contender)
		if victim.status().progress > contender.status().progress {
			g.replace(victim, contender)
		} else {
			g.replace(contender, victim)
		}
	}
}

// lineUp starts leader and waits until it works. It then starts standby, waits until that replica
// could take over, and returns the standbys.
//
// If the victim is going to shut down or crash while another replica leads, the observer is started
// as a second standby. The victim might wrongly release the other replica's lock as it ends, and that
// shows only if a third replica is there to take the lock.
func (g *group) lineUp(leader, standby *replica) []*replica {
	standbys := []*replica{standby}
	endsStandby := g.probe.Point.Step == Standby && g.probe.Fault.Impact() == fault.Kills
	if endsStandby || g.probe.Reaction == Terminated {
		standbys = append(standbys, g.replicas[script.Roles-1])
	}
	g.lead(leader)
	g.standBy(standbys...)
	return standbys
}

// watch keeps the replicas running after a fault has ended, for long enough that any harm shows in
// the history. hit has the replicas that the fault has hit.
func (g *group) watch(hit ...*replica) {
	since := g.d.Now()
	m := g.probe.Profile
	// A replica that was hit may back off for a long time, and do harm only when it returns. So wait
	// until each has worked or asked for the lock again, for as long as the checker lets a replica
	// take to recover.
	away := func(r *replica) bool {
		s := r.status()
		return max(s.asked, s.progress) < since
	}
	g.until(g.workLimit(), func() bool { return !slices.ContainsFunc(hit, away) })
	// Leave time for a takeover, and for the former leader to notice that it has lost the lock.
	g.wait(timing.Beyond(max(g.lease, m.Takeover.D(), m.RenewEvery.D()) + m.Work.Every.D()))
	// In the end, some replica must still be working.
	g.awaitWork(g.replicas...)
}

// replace tests whether standbys that have been through a fault can still take over. It kills the
// leader, and waits until one of the standbys works. It then restarts the former leader, to test that
// the new leader keeps it out. For a job, replace does nothing, because the lock of a job passes from
// one replica to the next anyway.
func (g *group) replace(leader *replica, standbys ...*replica) {
	if g.probe.Profile.Work.Job {
		return
	}
	g.awaitReady(standbys...)
	g.kill(leader)
	g.awaitWork(standbys...)
	g.restart(leader)
	g.watch(leader)
}

// restart starts r again after a fault or a kill, unless the script has stopped. It has no effect on
// a replica that is still running.
func (g *group) restart(r *replica) {
	if g.stopped == nil {
		r.start()
	}
}

// arm injects f, which is the probe's fault or a variant of it, and returns a function that ends the
// fault. g.fired is set when the fault begins. A fault at a request begins only when that request is
// sent, which may be after arm has returned.
func (g *group) arm(f fault.Fault) (end func()) {
	return g.inject(f, func() {
		g.fired.Store(true)
		g.d.Notify()
	})
}

// awaitMoment waits for the moment at which to inject the fault. Unless the victim is a standby, that
// is shortly after the victim's next renewal, because the leader then has the longest to go until
// another renewal can make it notice the fault. A seed other than 0 adds a part of a lease.
func (g *group) awaitMoment() {
	if g.probe.Point.Step != Standby {
		since := g.d.Now()
		every := g.probe.Profile.RenewEvery.D()
		g.until(timing.Beyond(every), func() bool { return g.replicas[script.Victim].status().asked > since })
		g.wait(timing.AfterRenewal(every))
	}
	g.waitBySeed(g.lease)
}

// waitBySeed waits for a fraction of period that depends on the scenario's seed, so that repetitions
// of a probe inject their fault at different moments. With the seed 0 it does not wait.
func (g *group) waitBySeed(period time.Duration) {
	// The multiples of the golden ratio, modulo 1, are spread evenly, however many seeds are used.
	const goldenRatio = 0.618
	g.wait(time.Duration(float64(g.scenario.Seed)*goldenRatio*float64(period)) % period)
}

// lostLead reports whether the probe's fault is meant for the leader of a service, but the victim no
// longer leads: one of the standbys has worked more recently.
func (g *group) lostLead(victim *replica, standbys []*replica) bool {
	succeeded := func(r *replica) bool { return r.status().progress > victim.status().progress }
	return g.probe.Point.Step == Leader && !g.probe.Profile.Work.Job && slices.ContainsFunc(standbys, succeeded)
}

// disturb injects the probe's fault while the replicas are running. It keeps the fault up until one
// of the standbys has worked for a while, or has had the time to take over. It then ends the fault,
// and restarts the victim if it is down.
//
// If the victim has exited or lost the lead before the fault, disturb injects nothing, and the probe
// counts as not reached.
func (g *group) disturb(standbys []*replica) {
	victim := g.replicas[script.Victim]
	f := g.probe.Fault
	// With a service, wait for the best moment. A job must be hit at once, because its work is soon
	// over.
	if !g.probe.Profile.Work.Job {
		g.awaitMoment()
		g.until(2*restartDelay, victim.runs) // the victim may be between two processes
	}
	if !victim.runs() || g.lostLead(victim, standbys) {
		return
	}
	// Keep the victim from being restarted while the fault lasts. If the fault waits for a request,
	// the victim must run until then, and replica.Crash prevents the restart.
	if f.Impact() == fault.Kills && !f.AtRequest() {
		victim.wanted.Store(false)
	}
	end := g.arm(f)
	defer g.restart(victim)
	defer end()
	// End this fault at once, so that it does not excuse what the surviving children go on to do.
	if f.Effect == fault.KillMain {
		end()
	}
	// Let the fault last.
	switch {
	case !g.until(g.workLimit()+g.probe.Profile.RenewEvery.D(), g.fired.Load):
		// The fault has not fired.
	case breaksConnections(f) && g.probe.Reaction != script.Long:
		// This is the brief variant of the fault, which ends well before the lease does.
		g.wait(timing.BriefFault(g.lease))
	case f.Effect == fault.Crash && g.probe.Point.Step == Leader:
		// The leader is dead, so a standby must take over.
		g.awaitWork(standbys...)
	case g.until(g.takeoverLimit(), g.progressed(standbys...)):
		// A standby has taken over. Give the victim time to show whether it is still working.
		g.wait(timing.SuccessorWork(g.lease))
	}
	if g.probe.Reaction == Terminated {
		// Send SIGTERM to the paused victim, and then let it resume and handle the signal.
		victim.wanted.Store(false)
		defer g.inject(fault.Fault{Effect: fault.Terminate, Target: victim.index}, nil)()
		end()
	}
	if g.probe.Reaction == Terminated || f.Effect == fault.Terminate {
		// Like a supervisor, give the victim a grace period in which to exit, and then kill it.
		g.until(g.lease, func() bool { return !victim.runs() })
		g.kill(victim)
	}
}

// disturbStart plays the steps Starting and Takeover. It injects the probe's fault before the victim
// starts, and lets the contender go for the lock once the fault has had its effect. It then ends the
// fault, and restarts the victim if it is down.
func (g *group) disturbStart(victim, contender *replica) {
	measured := g.probe.Profile.Work
	f := g.probe.Fault
	end := g.arm(g.probe.Fault)
	defer g.restart(victim)
	defer end()
	victim.start()
	worked := func() bool { return victim.status().units > 0 }
	// hit reports whether the fault has fired, or is no longer expected to because the victim's start
	// is over. The start of a job lasts until it exits, since all its requests are probed in this
	// step.
	hit := func() bool {
		leads := worked() && !measured.Job
		return g.fired.Load() || victim.status().exits > 0 || leads
	}
	switch {
	case g.probe.Reaction == script.CutsIn, g.probe.Reaction == script.CutsInAndLeaves:
		// Start the contender now, but hold back its requests until the victim's request is delayed.
		// The contender then gets only one attempt, because the victim may have a lease already, and
		// a longer delay would let that lease expire.
		g.startHeld(hit, contender)
		g.awaitAttempt(contender)
		// If the contender works, the victim has no lease, and the delay can safely go on. Let the
		// contender finish its run and make progress in the next.
		if g.probe.Reaction.ContenderLeaves() && contender.status().units > 0 {
			g.until(g.workLimit(), func() bool { return contender.status().exits > 0 })
			g.until(g.workLimit(), g.progressed(contender))
		}
		return
	case f.AtRequest():
		g.until(g.startLimit(), hit)
	default:
		// The victim is cut off from the server. Give it time to show whether it works regardless.
		g.until(timing.Start(measured.Startup.D(), g.lease), worked)
	}
	g.started()
	contender.start()
	switch {
	case f.Instant() || !g.fired.Load():
		// The fault is over already, or has not fired.
	case f.AtRequest():
		// The victim has crashed in the middle of taking the lock. The contender must still get the
		// lock.
		g.awaitWork(contender)
	case g.until(timing.Beyond(g.workLimit()), g.progressed(contender)):
		// The contender works. Give the victim time to show whether it works too.
		g.wait(timing.SuccessorWork(g.lease))
	case worked():
		// The victim has kept the contender out although its proxy passed no request. So the victim
		// must have taken the lock without the proxy.
		g.stop(g.failure(victim, bypassed))
	}
}

// awaitAttempt waits until r works, or has had the time for one attempt to get the lock.
func (g *group) awaitAttempt(r *replica) {
	works := g.progressed(r)
	seen := map[string]bool{} // the kinds of file calls that r has made
	if !g.d.TracesFiles() {
		// Unlike g.until, Driver.Until does not wait longer if the host stalls, because the victim's
		// lease runs on meanwhile. The inner call only scans the requests and tests the condition.
		g.d.Until(timing.Attempt(g.lease), func() bool { return g.until(0, works) })
		return
	}
	// With a lock in files, the program may be a shell script that starts a process for each file
	// call, which is slow. So the wait begins anew whenever r makes a new kind of call.
	advances := func() bool {
		known := len(seen)
		for _, q := range g.d.Requests(r.index, 0) {
			seen[q.Op] = true
		}
		return works() || len(seen) > known
	}
	for g.until(timing.Attempt(g.lease)+g.probe.Profile.Work.Startup.D(), advances) {
		if works() {
			return
		}
	}
}
