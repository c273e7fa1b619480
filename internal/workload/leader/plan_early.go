package leader

// This file lets the probes start while the takeover is being measured. They cannot start before the first
// run has ended. Only that run shows which requests are the lock's, how often the leader renews, and whether
// there is a leader at all.

import (
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// planEarly plans the probes that the first run is enough for.
func (e *planner) planEarly() {
	probes, _ := probesOfFirstRun(e.Calm)
	e.PlanEarly(guess(Params(e.Calm.Scenario)), probes)
}

// guess returns the guess at the profile, given the parameters of the first run.
func guess(p history.Params) workload.Guess {
	m := *p.Profile
	m.Takeover = history.Duration(p.TTL)
	if p.Contract.Lease.Expires() {
		// Once the lease has ended, a standby must ask for the lock, and then work. It probably asks as
		// often as the leader renews. If the lease is unknown, its substitute has no such precision.
		m.Takeover += m.RenewEvery + m.Work.Every
	}
	g := workload.GuessTakeover(m)
	if m.Deadline && m.Work.GuessedExpiry { // see refutesLease
		m.Lease, m.Deadline = 0, false
		g.Extremes = append(g.Extremes, workload.GuessTakeover(m).Extremes...)
	}
	return g
}

// needsTakeover reports whether the waits of p or its verdict depend on the time of a takeover. Without a
// fault, they do only for a service whose lease is unknown, which must be watched for longer than that.
func (e *planner) needsTakeover(p script.Probe) bool {
	return p.HasFault() || !Params(e.Calm.Scenario).Contract.Lease.Expires()
}

// Revise gives r what the crash has shown of the profile m. The rest of r's profile stays, because it comes
// from the first run, or has been learned in r itself.
func (Workload) Revise(r *executor.Result, m history.Profile) (waited bool) {
	played := r.Params
	revised := *played.Profile
	if revised.Takeover == 0 {
		// A run of the measurement has the most generous limits, and keeps its verdict. It stands for its probe
		// if nobody took over, so that --strict reports the warning that the planner may have made of that.
		return workload.Shows(r, verdict.Stuck)
	}
	revised.Takeover, revised.Permanent = m.Takeover, m.Permanent
	revised.Work.Ready = m.Work.Ready
	revised.Lease, revised.Deadline = m.Lease, m.Deadline
	replica.Recheck(r, revised, Params)

	sameScript := played.TTL == r.Params.TTL && played.Contract == r.Params.Contract && played.Profile.Work == revised.Work
	// Without a known lease, the reaction cutOff delays a reply by part of the takeover, and longer is no better.
	timed := r.Scenario.Probe.Reaction == cutOff && !played.Contract.Lease.Expires()
	return sameScript && !timed && played.Profile.Takeover >= m.Takeover
}
