package leader

// This file has helpers for the scripts in steps.go and measure.go. They start a leader and its
// standbys, and wait for those replicas.

import (
	"time"

	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// startLeader starts r as the first replica, and waits until it works and so is the leader. If r
// does not get that far, the method stops the script with the likely reason. It also stops the
// script if r works and does not connect to its proxy. Network faults are injected by the proxy, so
// none of them could reach r.
func (g *group) startLeader(r *replica.Replica) {
	// After this many exits without work, the application is taken to be unable to start. A single
	// exit may be bad luck.
	const exits = 3
	limit := g.StartLimit()
	works := func() bool {
		// It must do several units, because a single line may match --work by accident. A job may exit
		// after fewer.
		s := r.Status()
		return s.Units >= replica.FirstUnits || s.Units > 0 && s.Exits > 0
	}
	r.Start()
	g.Until(limit, func() bool { return works() || r.Status().Exits >= exits })
	switch {
	case works() && !g.Until(g.lease, func() bool { return !r.Unconnected() }):
		// It gets some time, because to work before connecting is a bug, and no mistake in the set-up.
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

// standBy starts the given replicas as standbys, and waits until they could take over. A standby can
// do so once it has asked for the lock, and has run for the measured time that a standby needs to
// get ready (history.Work.Ready).
func (g *group) standBy(replicas ...*replica.Replica) {
	for _, r := range replicas {
		r.Start()
	}
	g.AwaitAsking(g.StartLimit()+g.probe.Profile.Work.Ready.D(), replicas)
	g.awaitReady(replicas...)
	// An attempt to get the lock may take several requests, so let the first attempts finish.
	g.Wait(timing.RestOfAttempt(g.lease))
}

// awaitReady waits until each replica is ready to take over. A replica is ready once its latest
// process has run for the time in the profile's Work.Ready.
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

// takeoverLimit returns how long to wait for a takeover: the time in which a lease expires, plus
// the time that a replica needs to start and to do a unit of work.
func (g *group) takeoverLimit() time.Duration {
	m := g.probe.Profile
	// The lock may become free only when the leader notices the fault and gives the lock up. The
	// leader may not notice until its next renewal fails. So wait for one interval between renewals,
	// if that is longer than a lease needs to expire.
	return max(limits.NewTiming(m, g.lease).Expiry, m.RenewEvery.D()) + m.Work.Startup.D() + m.Work.Every.D()
}
