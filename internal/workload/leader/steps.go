package leader

// This file has the scripts of an application with a leader: when the replicas start, and when the
// fault begins and ends. A script only provokes the application and waits long enough for any harm to
// show. The checker judges the history afterwards. probes.go defines the steps, such as Leader.

import (
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// playScript plays the script of the probe. The first run, which measures the application, has a
// script of its own in measure.go.
func (g *group) playScript() {
	victim, contender := g.Replicas()[script.Victim], g.Replicas()[script.Contender]
	switch {
	case g.probe.Script == replica.Together:
		// Provoke a race: let the first requests of all replicas reach the server at the same moment.
		g.StartHeld(func() bool { return true }, g.Replicas()...)
		g.awaitWork(g.Replicas()...)
		g.Wait(g.takeoverLimit())
		g.watch()
	case !g.probe.HasFault():
		g.lineUp(victim, contender)
		g.Wait(g.takeoverLimit())
		g.watch()
	case g.probe.Point.Step == Takeover:
		// Let the observer lead, kill it, and wait until its lease has expired. The victim then starts
		// as in the step Starting, but finds the record that the observer has left behind.
		g.startLeader(g.Replicas()[script.Observer])
		g.Kill(g.Replicas()[script.Observer])
		g.Wait(timing.Beyond(g.probe.Profile.Takeover.D()))
		fallthrough
	case g.probe.Point.Step == Starting:
		g.disturbStart(victim, contender)
		g.watchSurvivor(victim, contender)
	case g.probe.Reaction == comesBack:
		// There are two standbys, so the victim need not be the next leader, as watchSurvivor expects.
		g.disturb(g.lineUp(victim, contender))
		g.watch(victim)
	case signalsInFlight(*g.probe):
		g.playShutdown()
	case g.probe.Point.Step == Leader:
		g.disturb(g.lineUp(victim, contender))
		g.watchSurvivor(victim, contender)
	case g.probe.Point.Step == Standby:
		standbys := g.lineUp(contender, victim)
		g.disturb(standbys)
		g.watch(victim)
		g.replace(contender, standbys...)
	default:
		// The step is replica.Server. Either replica may lead after the fault. The one that has worked
		// last is taken to be the leader, and is killed so that the other must take over.
		g.disturb(g.lineUp(victim, contender))
		g.watch(victim, contender)
		if victim.Status().Progress > contender.Status().Progress {
			g.replace(victim, contender)
		} else {
			g.replace(contender, victim)
		}
	}
}

// lineUp starts the given leader, and waits until it works. It then starts the standbys, waits
// until they could take over, and returns them. Usually the given standby is the only one.
func (g *group) lineUp(leader, standby *replica.Replica) []*replica.Replica {
	standbys := []*replica.Replica{standby}
	// Add the observer as a second standby if the victim is going to exit or step down while another
	// replica leads. The victim might wrongly release that leader's lock. The two leaders that result
	// show only if a third replica is there to take the lock.
	endsStandby := g.probe.Point.Step == Standby && g.probe.Fault.Impact() == fault.Kills
	resumesToExit := g.probe.Reaction == replica.Terminated && !signalsInFlight(*g.probe)
	needsThird := endsStandby || resumesToExit || g.probe.Reaction == comesBack
	if needsThird && g.rival == nil { // a rival is the observer too, and starts later
		standbys = append(standbys, g.Replicas()[script.Roles-1])
	}
	g.startLeader(leader)
	g.standBy(standbys...)
	return standbys
}

// watch keeps the replicas running for long enough that any harm shows in the history. If the probe
// has a fault, watch is called after the fault has ended. The arguments are the replicas that were
// hit, if any.
func (g *group) watch(hit ...*replica.Replica) {
	since := g.Now()
	m := g.probe.Profile
	// A replica that was hit may wait for a long time before it tries the server again, and do harm
	// only then. So wait until each such replica has worked or asked for the lock again. Give up after
	// WorkLimit, the longest time for which the checker lets all replicas go without work.
	away := func(r *replica.Replica) bool {
		s := r.Status()
		return max(s.Asked, s.Progress) < since
	}
	g.Until(g.WorkLimit(), func() bool { return !slices.ContainsFunc(hit, away) })
	// Leave time for a takeover, and for the former leader to notice that it has lost the lock. Wait
	// with Until, which does not count stalls, because a replica can make no mistake while it is
	// stalled.
	g.Until(timing.Beyond(max(g.lease, m.Takeover.D(), m.RenewEvery.D())+m.Work.Every.D()), func() bool { return false })
	// In the end, some replica must still be working.
	g.awaitWork(g.Replicas()...)
}

// watchSurvivor is like watch for the victim. If the victim's process has survived the fault and the
// contender leads, watchSurvivor then kills the contender, to test that the victim can still lead.
// Otherwise a victim that never asks for the lock again would look like a standby, although the
// application stops working once each of its replicas has had such a fault.
func (g *group) watchSurvivor(victim, contender *replica.Replica) {
	m := g.probe.Profile
	healed := g.Now()
	g.watch(victim)
	// Only a process that has lived through the fault needs the test. One that has exited is replaced
	// by a new one, which is a standby like any other.
	survives := func() bool {
		return victim.Status().Exits == 0 && g.probe.Fault.Impact() != fault.Kills
	}
	// Skip the test if no standby took over when the measurement crashed the leader. It would only
	// show that failure again.
	takesOver := m.Takeover > 0 && !m.Permanent
	if !g.Fired() || !survives() || !takesOver || victim.Status().Progress > contender.Status().Progress {
		return
	}
	// The victim is now a standby, and may need as long as a new one to get ready for a takeover.
	g.Wait(healed + m.Work.Ready.D() - g.Now())
	// Wait until the victim has done no work for longer than limits.LongestWorkGap. If it worked
	// again sooner, the checker would assume that it had led all along, beside the contender.
	g.Wait(victim.Status().Progress + timing.Beyond(limits.LongestWorkGap(m.Work, g.lease)) - g.Now())
	if survives() {
		g.Kill(contender)
		g.awaitWork(victim)
	}
}

// replace tests whether standbys that have been through a fault can still take over. It kills the
// leader, and waits until one of the standbys works. It then restarts the former leader, to test that
// the new leader keeps it out.
func (g *group) replace(leader *replica.Replica, standbys ...*replica.Replica) {
	g.awaitReady(standbys...)
	g.Kill(leader)
	g.awaitWork(standbys...)
	g.Restart(leader)
	g.watch(leader)
}

// awaitMoment waits for the moment at which to inject the fault.
func (g *group) awaitMoment() {
	// Unless the victim is a standby, wait until just after its next renewal. That is the worst moment
	// for a leader: it may notice a fault only when a renewal fails, and the next renewal is then
	// furthest away.
	if g.probe.Point.Step != Standby {
		g.awaitRenewal(g.Replicas()[script.Victim])
	}
	// Let runs with different seeds try different moments. The seed 0 adds no delay.
	g.WaitBySeed(g.lease)
}

// awaitRenewal waits until just after the next renewal of the given leader.
func (g *group) awaitRenewal(leader *replica.Replica) {
	since := g.Now()
	every := g.probe.Profile.RenewEvery.D()
	g.Until(timing.Beyond(every), func() bool { return leader.Status().Asked > since })
	g.Wait(timing.AfterRenewal(every))
}

// lostLead reports whether the probe's fault is meant for the leader, but the victim no
// longer leads: one of the standbys has worked more recently.
func (g *group) lostLead(victim *replica.Replica, standbys []*replica.Replica) bool {
	succeeded := func(r *replica.Replica) bool { return r.Status().Progress > victim.Status().Progress }
	return g.probe.Point.Step == Leader && slices.ContainsFunc(standbys, succeeded)
}

// disturb injects the probe's fault while the replicas are running. Most faults last until a
// standby has taken over and worked for a while, or until the time for a takeover has passed. Then
// disturb ends the fault, and restarts the victim if it is down.
//
// If the victim has exited or lost the lead before the fault, disturb injects nothing, and the probe
// gets the status executor.ProbeNotReached.
func (g *group) disturb(standbys []*replica.Replica) {
	victim := g.Replicas()[script.Victim]
	f := g.probe.Fault
	g.awaitMoment()
	g.readyRival(f)
	g.Until(2*replica.RestartDelay, victim.Runs) // the victim may have exited, and be about to restart
	if !victim.Runs() || g.lostLead(victim, standbys) {
		return
	}
	// A replica is normally restarted when it exits, but a victim that the fault kills must stay down
	// while the fault lasts. If the fault kills it at once, see to that here. If the fault waits for a
	// request, Replica.Crash does so when the fault fires.
	if f.Impact() == fault.Kills && !f.AtRequest() {
		victim.KeepDown()
	}
	deliver := func() {}
	if f.Effect == fault.Terminate && g.probe.Reaction == comesBack {
		deliver = g.Inject(delayRelease(), nil)
	}
	if g.probe.Reaction == slowLeader {
		defer g.slowDownLeader()()
	}
	end := g.Arm(f)
	defer g.Restart(victim)
	defer end()
	// KillMain kills only the main process, to test whether its children go on working. End this fault
	// at once, so that the history shows no fault that could excuse the children's later work.
	if f.Effect == fault.KillMain {
		end()
	}
	// Let the fault last.
	switch {
	case !g.Until(g.WorkLimit()+g.probe.Profile.RenewEvery.D(), g.Fired):
		// The fault has not fired.
	case g.probe.Reaction == cutOff:
		g.deliverAndCutOff(end)
	case replica.BreaksConnections(f) && g.probe.Reaction != script.Long:
		// A fault that breaks connections has two probes. In the one with script.Long, the fault lasts.
		// This is the other one, in which the fault ends well before the lease does.
		g.Wait(timing.BriefFault(g.lease))
	case f.Effect == fault.Crash && g.probe.Point.Step == Leader:
		// The leader is dead, so a standby must take over.
		g.awaitWork(standbys...)
	case g.Until(g.takeoverLimit(), g.Progressed(standbys...)):
		// A standby has taken over. Give the victim time to show whether it is still working.
		g.Wait(timing.SuccessorWork(g.lease))
	}
	switch {
	case g.probe.Reaction == replica.Terminated:
		// Send SIGTERM to the paused victim, and then let it resume and handle the signal.
		victim.KeepDown()
		defer g.Inject(fault.Fault{Effect: fault.Terminate, Target: victim.Index()}, nil)()
		g.letBack(end)
		g.awaitExit(victim)
	case f.Effect == fault.Terminate && g.probe.Reaction == comesBack:
		g.letBack(deliver)
		g.awaitExit(victim)
	case f.Effect == fault.Terminate:
		g.awaitExit(victim)
	case g.probe.Reaction == comesBack:
		g.letBack(end)
	}
}

// slowDownLeader plays the reaction slowLeader, until the function that it returns is called. A lock in
// files has no network to slow down, so its probe only repeats that of the wrong clock.
func (g *group) slowDownLeader() (end func()) {
	if !g.Driver().HasServer() {
		return func() {}
	}
	f := fault.Fault{Effect: fault.Latency, Target: script.Victim, Amount: int64(timing.Latency(g.lease))}
	if g.probe.Point.Step == Standby {
		f.Target = script.Contender
	}
	return g.Inject(f, nil)
}

// awaitExit gives r a grace period in which to exit after SIGTERM, and then kills it, as a supervisor does.
func (g *group) awaitExit(r *replica.Replica) {
	g.Until(g.lease, func() bool { return !r.Runs() })
	g.Kill(r)
}

// disturbStart plays the steps Starting and Takeover. It injects the probe's fault before the victim
// starts, and lets the contender ask for the lock once the fault has had its effect. It then ends the
// fault, and restarts the victim if it is down.
func (g *group) disturbStart(victim, contender *replica.Replica) {
	measured := g.probe.Profile.Work
	f := g.probe.Fault
	end := g.Arm(g.probe.Fault)
	defer g.Restart(victim)
	defer end()
	victim.Start()
	worked := func() bool { return victim.Status().Units > 0 }
	// doneWaiting reports whether to stop waiting for the fault to fire. That is so if the fault has
	// fired, or if it is too late for that because the victim has exited or leads.
	doneWaiting := func() bool { return g.Fired() || victim.Status().Exits > 0 || worked() }
	switch {
	case g.probe.Reaction == script.CutsIn:
		// In this reaction, the contender tries the lock while the fault delays a request of the
		// victim. Start the contender now, but hold back its requests until that delay has begun.
		g.StartHeld(doneWaiting, contender)
		// Give the contender time for only one attempt to take the lock. The victim may already have a
		// lease from an earlier request. In a longer delay that lease would expire, and the contender
		// could rightly take over.
		g.awaitAttempt(contender)
		return
	case f.AtRequest():
		g.Until(g.StartLimit(), doneWaiting)
	default:
		// The victim is cut off from the server. Give it time to show whether it works regardless.
		g.Until(timing.Start(measured.Startup.D(), g.lease), worked)
	}
	contender.Start()
	switch {
	case f.EndsAtOnce() || !g.Fired():
		// The fault is over already, or has not fired.
	case g.probe.Reaction == cutOff:
		g.deliverAndCutOff(end)
	case f.AtRequest():
		// Of the faults that are aimed at a request, only a crash gets here. So the victim has crashed
		// while taking the lock, and the contender must still get the lock.
		g.awaitWork(contender)
	case g.Until(timing.Beyond(g.WorkLimit()), g.Progressed(contender)):
		// The contender works. Give the victim time to show whether it works too.
		g.Wait(timing.SuccessorWork(g.lease))
	case worked():
		// The fault cuts the victim's proxy off from the server, so no request through that proxy can
		// have taken the lock. Yet the victim works, and the contender does not get the lock. So the
		// victim must have reached the server without the proxy, which is a mistake in the set-up.
		g.Stop(g.Failure(victim, replica.BypassedMessage))
	}
}

// awaitAttempt waits until r works, or has had the time for one attempt to get the lock.
func (g *group) awaitAttempt(r *replica.Replica) {
	works := g.Progressed(r)
	seen := map[string]bool{} // the operations of r's system calls on files
	if !g.Driver().TracesFiles() {
		// Wait with Driver.Until, whose limit includes stalls of the host. g.Until would prolong the wait
		// by each stall, and the victim's lease might expire meanwhile. The inner g.Until has the limit 0
		// and does not wait. It only reads the new requests, and then tests whether r works.
		g.Driver().Until(timing.Attempt(g.lease), func() bool { return g.Until(0, works) })
		return
	}
	// With a lock in files, the application may be a shell script that runs a command such as mkdir or
	// mv for each file call. One attempt can then take long. So the wait begins anew whenever r uses an
	// operation for the first time, such as its first rename, which shows that the attempt is
	// advancing.
	advances := func() bool {
		known := len(seen)
		for _, q := range g.Driver().Requests(r.Index(), 0) {
			seen[q.Op] = true
		}
		return works() || len(seen) > known
	}
	for g.Until(timing.Attempt(g.lease)+g.probe.Profile.Work.Startup.D(), advances) {
		if works() {
			return
		}
	}
}
