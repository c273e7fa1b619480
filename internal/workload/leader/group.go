package leader

// This file has the building blocks of the scripts in steps.go and measure.go that start a leader and
// its standbys, and wait for them.

import (
	"time"

	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// lead starts r as the first replica, and waits until it works and so is the leader. If r does not
// get that far, lead stops the script with the likely reason.
func (g *group) lead(r *replica.Replica) {
	// After this many exits without work, the program is taken to be unable to start. A single exit
	// may be bad luck.
	const exits = 3
	job := g.probe.Profile.Work.Job
	limit := g.StartLimit()
	works := func() bool {
		s := r.Status()
		if job {
			// The fault must hit the job while it works, and a short job may be over after a few
			// units, or even when its first request for work is answered. So a request that still
			// awaits its reply is enough.
			return s.Units > 0 || g.AttemptsWork()
		}
		// In the first run a job is not yet known to be a job, and may exit after fewer units.
		return s.Units >= replica.FirstUnits || s.Units > 0 && s.Exits > 0
	}
	r.Start()
	g.Until(limit, func() bool { return works() || r.Status().Exits >= exits })
	switch {
	case works() && r.Unconnected():
		g.Stop(g.Failure(r, replica.BypassedMessage))
	case works():
	case r.Status().Exits >= exits:
		g.Stop(g.Failure(r, "the program exits before it works; "+
			"it must stay in the foreground, and --work must match what it prints"+replica.EnvironmentNote))
	case !g.Measures():
		// The same command worked in the first run, so the set-up is not to blame.
		g.Stop(replica.ErrSlowStart)
	case r.Unconnected():
		g.Stop(g.Failure(r, "the program has not connected to its server within %s; "+
			"pass it {address}, {url} or {kubeconfig}"+replica.EnvironmentNote, limit))
	default:
		g.Stop(g.Failure(r, "the program has not worked %d times within %s; "+
			"check --work, or give it something to do with --load"+replica.EnvironmentNote, replica.FirstUnits, limit))
	}
}

// standBy starts the given replicas as standbys, and waits until they could take over: each has asked
// for the lock, and has run for as long as the profile says that a standby needs to get ready.
//
// For a job, standBy does not wait, because the leader would finish its work before the fault is
// injected. The standbys of a job therefore start at about the same time as the fault.
func (g *group) standBy(replicas ...*replica.Replica) {
	for _, r := range replicas {
		r.Start()
	}
	if g.probe.Profile.Work.Job {
		g.DoneStarting()
		return
	}
	g.AwaitAsking(g.StartLimit()+g.probe.Profile.Work.Ready.D(), replicas)
	g.awaitReady(replicas...)
	// An attempt to get the lock may take several requests, so let the first attempts finish.
	g.Wait(timing.RestOfAttempt(g.lease))
}

// awaitReady waits until the latest process of each replica has run for as long as a standby needs to
// be able to take over (history.Work.Ready).
func (g *group) awaitReady(replicas ...*replica.Replica) {
	for _, r := range replicas {
		g.Wait(r.Status().Started + g.probe.Profile.Work.Ready.D() - g.Now())
	}
}

// awaitWork waits until any of the given replicas works. If none does, awaitWork stops the script,
// but only after it has waited longer than the checker allows, so that the history shows the
// violation.
func (g *group) awaitWork(replicas ...*replica.Replica) {
	if !g.Until(timing.Beyond(g.WorkLimit()), g.Progressed(replicas...)) {
		g.Stop(replica.ErrStuck)
	}
}

// takeoverLimit returns how long a standby may need to take over and do its first unit of work, or
// the leader may need to notice a fault at its next renewal, whichever is longer.
func (g *group) takeoverLimit() time.Duration {
	m := g.probe.Profile
	return max(limits.NewTiming(m, g.lease).Expiry, m.RenewEvery.D()) + m.Work.Startup.D() + m.Work.Every.D()
}
