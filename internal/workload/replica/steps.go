package replica

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// steps takes the steps of the probe.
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
		g.disturb(g.lineUp(victim, contender))
		g.watch(victim, contender)
		if victim.status().progress > contender.status().progress {
			g.replace(victim, contender)
		} else {
			g.replace(contender, victim)
		}
	}
}

// lineUp starts a leader and its standbys, and returns those. A victim that ends while another replica leads may free
// that one's lock, which takes a third replica to show.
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

// watch waits for the harm that a fault may have left. A replica that it has hit may back off for any time, and do
// harm only when it is back. So watch waits until each has worked or asked for the lock again, for as long as the
// checker lets a replica recover. It then leaves the time for a takeover, and for the former leader to notice that.
func (g *group) watch(hit ...*replica) {
	since, m := g.d.Now(), g.probe.Profile
	away := func(r *replica) bool {
		s := r.status()
		return max(s.asked, s.progress) < since
	}
	g.until(g.workLimit(), func() bool { return !slices.ContainsFunc(hit, away) })
	g.wait(timing.Beyond(max(g.lease, m.Takeover.D(), m.RenewEvery.D()) + m.Work.Every.D()))
	g.awaitWork(g.replicas...)
}

// replace kills the leader, to see whether a standby that a fault has hit can still take over, and then keeps the
// former leader out. Jobs take turns anyway.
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

// restart lets r run again, unless the script has stopped.
func (g *group) restart(r *replica) {
	if g.stopped == nil {
		r.start()
	}
}

// arm injects the probe's fault, or a variant of it.
func (g *group) arm(f fault.Fault) (end func()) {
	return g.inject(f, func() {
		g.fired.Store(true)
		g.d.Notify()
	})
}

// awaitMoment waits until shortly after the leader's next request of its lock, when it will take the longest to notice
// a fault. The seed delays that.
func (g *group) awaitMoment() {
	if g.probe.Point.Step != Standby {
		since, every := g.d.Now(), g.probe.Profile.RenewEvery.D()
		g.until(timing.Beyond(every), func() bool { return g.replicas[script.Victim].status().asked > since })
		g.wait(timing.AfterRenewal(every))
	}
	g.waitBySeed(g.lease)
}

// waitBySeed waits for a part of a period, which the seed decides.
func (g *group) waitBySeed(period time.Duration) {
	const goldenRatio = 0.618 // spreads consecutive seeds evenly
	g.wait(time.Duration(float64(g.scenario.Seed)*goldenRatio*float64(period)) % period)
}

// lostLead reports whether a fault that is meant for the leader of a service would hit a replica that has been replaced.
func (g *group) lostLead(victim *replica, standbys []*replica) bool {
	succeeded := func(r *replica) bool { return r.status().progress > victim.status().progress }
	return g.probe.Point.Step == Leader && !g.probe.Profile.Work.Job && slices.ContainsFunc(standbys, succeeded)
}

// disturb injects the fault into running replicas, until one of the standbys has worked for a while, or has had the time to.
func (g *group) disturb(standbys []*replica) {
	victim, f := g.replicas[script.Victim], g.probe.Fault
	if !g.probe.Profile.Work.Job {
		g.awaitMoment()
		g.until(2*restartDelay, victim.runs)
	}
	if !victim.runs() || g.lostLead(victim, standbys) {
		return
	}
	if f.Impact() == fault.Kills && !f.AtRequest() {
		victim.wanted.Store(false)
	}
	end := g.arm(f)
	defer g.restart(victim)
	defer end()
	if f.Effect == fault.KillMain { // what the children do from now on is the program's matter
		end()
	}
	switch {
	case !g.until(g.workLimit()+g.probe.Profile.RenewEvery.D(), g.fired.Load):
	case breaksConnections(f) && g.probe.Reaction != script.Long:
		g.wait(timing.BriefFault(g.lease))
	case f.Effect == fault.Crash && g.probe.Point.Step == Leader:
		g.awaitWork(standbys...)
	case g.until(g.takeoverLimit(), g.progressed(standbys...)):
		g.wait(timing.SuccessorWork(g.lease))
	}
	if g.probe.Reaction == Terminated {
		victim.wanted.Store(false)
		defer g.inject(fault.Fault{Effect: fault.Terminate, Target: victim.index}, nil)()
		end()
	}
	if g.probe.Reaction == Terminated || f.Effect == fault.Terminate {
		g.until(g.lease, func() bool { return !victim.runs() }) // a supervisor's grace period
		g.kill(victim)
	}
}

// disturbStart starts the victim with its fault, and the contender once that has had its effect.
func (g *group) disturbStart(victim, contender *replica) {
	measured, f, end := g.probe.Profile.Work, g.probe.Fault, g.arm(g.probe.Fault)
	defer g.restart(victim)
	defer end()
	victim.start()
	worked := func() bool { return victim.status().units > 0 }
	hit := func() bool {
		leads := worked() && !measured.Job
		return g.fired.Load() || victim.status().exits > 0 || leads
	}
	switch {
	case g.probe.Reaction == script.CutsIn, g.probe.Reaction == script.CutsInAndLeaves: // too briefly to cost the victim a lease that it has
		g.startHeld(hit, contender)
		g.awaitAttempt(contender)
		if g.probe.Reaction.ContenderLeaves() && contender.status().units > 0 { // so the victim has no lease
			g.until(g.workLimit(), func() bool { return contender.status().exits > 0 })
			g.until(g.workLimit(), g.progressed(contender))
		}
		return
	case f.AtRequest():
		g.until(g.startLimit(), hit)
	default:
		g.until(timing.Start(measured.Startup.D(), g.lease), worked)
	}
	g.started()
	contender.start()
	switch {
	case f.Instant() || !g.fired.Load():
	case f.AtRequest():
		g.awaitWork(contender)
	case g.until(timing.Beyond(g.workLimit()), g.progressed(contender)):
		g.wait(timing.SuccessorWork(g.lease))
	case worked(): // it has kept the contender out, though it never reached the server
		g.stop(g.failure(victim, bypassed))
	}
}

// awaitAttempt waits until r works, or has had the time for one attempt to get the lock. A script may start a process for
// each of its file calls, so each new kind of call gives it that time again.
func (g *group) awaitAttempt(r *replica) {
	works, seen := g.progressed(r), map[string]bool{}
	if !g.d.TracesFiles() {
		g.d.Until(timing.Attempt(g.lease), func() bool { return g.until(0, works) })
		return
	}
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
