package replica

// This file keeps stalls of the host out of an application's profile. The checker's time limits and the
// waits of the probes follow from the profile. So a time that a stall has inflated makes every later
// probe more lenient, even if the host never stalls again.

import (
	"context"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// stalledMeasurement is the reason why an exploration is incomplete if its profile cannot be trusted.
const stalledMeasurement = "the host stalled too much to measure the program; try a longer lease or an idle host"

// spoilsTakeover reports whether stalls have inflated m.Takeover, which was measured in the given run.
// Only the stalls within the takeover count, and not those with which the replicas started.
func spoilsTakeover(crash *executor.Result, m history.Profile) bool {
	at := takeoverBegan(crash)
	usual := crash.Params.TTL
	if m.Work.Job { // its successor has yet to start
		usual += m.Work.Startup.D()
	}
	return crash.Params.Stalled(at, at+m.Takeover.D()) > limits.StallInMeasurement(m.Takeover.D(), usual)
}

// takeoverBegan returns the time from which the takeover in the given run counts. That is the crash, or
// for a leader its last request before the crash.
func takeoverBegan(crash *executor.Result) time.Duration {
	if len(crash.Firings) == 0 {
		return 0
	}
	crashed := crash.Firings[0].At
	for _, e := range slices.Backward(crash.History) {
		renews := e.Client == script.Victim && e.Op == history.OpRequest && e.Time() <= crashed
		if renews && crash.Params.Kind == history.KindLeader {
			return e.Time()
		}
	}
	return crashed
}

// untilUnspoiled calls the measure function until its result is not spoiled, and returns the last
// result. It gives up after workload.Attempts calls. It also gives up if a spoiled run without a
// fault shows a possible violation, because a repetition would replace that run in e.Calm, and so
// hide the violation.
//
// When it gives up, it marks the exploration as incomplete. The probes still run, and may find a
// violation, but the verdict can no longer be OK.
func (e *Planner) untilUnspoiled(
	ctx context.Context, measure func() (*executor.Result, error), spoiled func(*executor.Result) bool,
) (*executor.Result, error) {
	for attempt := 1; ; attempt++ {
		r, err := measure()
		if err != nil || !spoiled(r) {
			return r, err
		}
		calm := !r.Scenario.Probe.HasFault()
		if calm {
			workload.Judge(ctx, r)
		}
		if attempt == workload.Attempts || calm && workload.Accuses(r) {
			e.Incomplete = stalledMeasurement
			return r, nil
		}
		e.Replan(workload.Guess{}) // the early probes may have caused the stalls
	}
}

// spoilsProfile reports whether stalls have spoiled the profile that the run without a fault has
// measured.
func spoilsProfile(calm *executor.Result) bool {
	m := calm.Scenario.Probe.Profile
	// A stall can make the time between renewals seem longer than the lease. The checker would then
	// assume that some renewals go unseen, and would not look for work after the end of the lease.
	known := calm.Params.Contract.Lease.Expires()
	hidesRenewals := known && m.RenewEvery.D() >= calm.Params.TTL && workload.Stalled(calm)
	// The time of a start has nothing to do with the lease. A JVM's compiler threads keep two cores busy
	// while it starts, so its whole start counts as a stall, however idle the host is.
	slowStart := inflates(calm, max(m.Work.Startup, m.Work.Ready).D(), max(calm.Params.TTL, limits.StartupTime))
	return hidesRenewals || slowStart || inflates(calm, m.Work.Every.D(), calm.Params.TTL)
}

// inflates reports whether the stalls of r may have added too much to a time that was measured in r. The
// usual argument is that of limits.StallInMeasurement.
func inflates(r *executor.Result, measured, usual time.Duration) bool {
	p := &r.Params
	return slices.ContainsFunc(p.Stalls, func(s history.Stall) bool {
		return p.Stalled(s.From, s.From+measured) > limits.StallInMeasurement(measured, usual)
	})
}
