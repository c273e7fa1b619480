package leader

// This file names the failures of an application with a leader, and has the titles and advice of its
// findings.

import (
	"cmp"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/faultinfo"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A workload.Trigger is the kind of fault that a mechanism blames, and is unrelated to
// fault.Trigger. The following values occur only in an application with a leader.
const (
	// The trigger "paused" means that a replica was paused. workload.LateCall would lump a pause
	// together with delayed requests, but the two can show different bugs. A replica may stop work
	// in time when its requests are delayed, and yet work for too long after a pause.
	paused workload.Trigger = "paused"
	// The trigger "orphaned" means that only the main process of a replica was killed, and its
	// children live on. workload.InterruptedCall would lump that together with a crash. But a user
	// whose container also kills the children may want to accept just this finding in a baseline.
	orphaned workload.Trigger = "orphaned"
)

// Name returns the mechanism of a symptom. By default, it blames the step in which the fault began,
// and the kind of that fault.
func (Workload) Name(r *executor.Result, s verdict.Symptom) workload.Mechanism {
	if m, ok := workload.ByContract(r, s); ok {
		return m
	}
	p := *r.Scenario.Probe
	// The application is always stuck if no standby took over even after the plain crash with which
	// the profile was measured.
	alwaysStuck := s.Kind == verdict.Stuck && (p.Profile.Permanent || p.Profile.Takeover == 0)
	// These failures do not depend on the fault of this probe, so blame the lock as a whole.
	if s.Kind == verdict.StaleHolder || s.Kind == verdict.Overwrite || alwaysStuck {
		return workload.Mechanism{Call: workload.LockCall, Trigger: workload.AnyFault, Symptom: s.Kind}
	}
	m := workload.ByFault(p, s)
	switch f := p.Fault; {
	case f.Effect == fault.KillMain:
		m.Trigger = orphaned
	case f.Effect == fault.Terminate:
		m.Trigger = workload.CanceledCall
	case faultinfo.Impact(f) == faulttable.Pauses:
		m.Trigger = paused
	case f.Target == fault.Store:
		// A fault of the server hits the leader too, and mostly has the same symptoms as a partition
		// of the leader. So blame the step Leader.
		m.Call = Leader
	}
	return m
}

// Grouping shortens the report. If two probes show the same symptom and blame the same step, the
// failure of one is listed under the finding of the other, simpler probe.
func (Workload) Grouping() workload.Grouping {
	return workload.Grouping{IDPerProbe: true, SameCause: func(m, simpler workload.Mechanism) bool {
		if simpler.Trigger == orphaned && !m.General() {
			// The user may accept an "orphaned" finding in a baseline. So do not list a failure under
			// that finding if the failure is blamed on another kind of fault.
			return m.Trigger == orphaned
		}
		return m.SameCall(simpler)
	}}
}

// Describe returns the title of a finding, and advice on what to do about it. The finding is
// represented by the symptom s of the run r.
func (Workload) Describe(r *executor.Result, s verdict.Symptom) (title, advice string) {
	p := *r.Scenario.Probe
	cause := causeOf(p)
	unlocked := cause + " lets a replica work without the lock"
	idle := cause + " leaves nobody working"
	switch {
	case s.Kind == verdict.ReplicaFails:
		return "A replica fails without any fault",
			"Its output says why. A replica that finds the lock held must wait, or exit as it always does then."
	case s.Kind == verdict.ShortLease:
		return "The lease is shorter than --ttl",
			"Give the application's lease with --ttl, or check the expiry that it sends to the server."
	case s.Kind == verdict.Overwrite:
		return cause + " overwrites a valid lease", "Write or release the lock only if it still names this replica."
	case p.Fault.Effect == fault.KillMain:
		return cause + " leaves its children running",
			"A child that works or keeps the lock must end with its parent. " +
				"If a container or systemd sees to that, accept this finding in a baseline."
	case s.Kind == verdict.Stuck && p.Point.Step == Leader && r.Outcome.StandbyTookLock:
		return idle, "A standby got the lock, but did not keep working. " +
			"It must work or give the lock up. If it has to warm up, let it do that first."
	case s.Kind == verdict.Stuck && (faultinfo.Impact(p.Fault) == faulttable.Kills || p.Profile.Permanent):
		return idle, "The lock must expire, and a standby must keep trying. " +
			"If a takeover only needs longer, configure a shorter lease and retry interval for the test."
	case s.Kind == verdict.Stuck:
		return idle, "After an error, a leader must go on with its work, and a standby must keep trying. " +
			"A replica that cannot must exit, and not keep the lock."
	case faultinfo.Impact(p.Fault) == faulttable.BreaksContract:
		return unlocked, "The server has ended a valid lease. If that is unsafe, use fencing tokens."
	case s.Kind == verdict.StaleHolder:
		return cause + " holds up the work: " + s.Note,
			"Work that is under way cannot be stopped. If that is unsafe, use fencing tokens."
	case !p.HasFault():
		return "A replica works without the lock, with no fault",
			"Work only while holding the lock, and renew it. " +
				"If a standby prints such lines too, narrow --work. If the replicas share tasks, use --task."
	case faultinfo.Impact(p.Fault) == faulttable.Skews:
		return unlocked, "Measure a lease with a monotonic clock or the server's, and never compare the wall clocks of two hosts."
	case p.Fault.Effect == fault.ReplicaLag:
		return unlocked, "Read the lock only from the primary, and count a lease from when its request was sent."
	case p.Point.Step == Takeover:
		return cause + " lets two replicas work",
			"Replace a stale lock in one atomic request, which fails if another replica has done so first."
	case p.Point.Step == Starting:
		return cause + " lets two replicas work",
			"Take the lock in one atomic request, and work only if the server has granted it."
	case p.Point.Step == Standby && (faultinfo.Impact(p.Fault) == faulttable.Kills || p.Reaction == replica.Terminated):
		return unlocked, "A replica that ends must neither start its work, nor release a lock that another holds."
	case p.Point.Step == Standby || !ledAtFault(r.History, s):
		return unlocked, "Work only if the server has granted the lock, and only while its lease or session is renewed. " +
			"An error or a timeout is no grant."
	}
	return unlocked, "Stop all work before the lease ends, " +
		"counted from the last renewal that succeeded, and as soon as the lock is lost."
}

// causeOf returns the fault of p as the beginning of a title, such as "A partition in a standby".
func causeOf(p script.Probe) string {
	cause := cmp.Or(faultinfo.Noun(p.Fault), "a start without any fault")
	switch {
	case p.Point.Step == Starting:
		cause += " at the start"
	case p.Point.Step == Takeover:
		cause += " in a takeover"
	case p.Point.Step == Standby:
		cause += " in a standby"
	case p.Fault.Class == fault.WorkRequests:
		cause += " during the work"
	case p.Fault.Class == fault.LockRequests:
		cause += " during a renewal"
	}
	if p.Reaction == replica.Terminated {
		cause = faultinfo.Noun(fault.Fault{Effect: fault.Terminate}) + " during " + cause
	}
	return strings.ToUpper(cause[:1]) + cause[1:]
}

// ledAtFault reports whether the process that shows the symptom s had worked before the first fault.
// A process that had not worked was not the leader, so advice on when a leader must stop working
// would not help.
func ledAtFault(h history.Events, s verdict.Symptom) (led bool) {
	disturbed := false
	for _, e := range h {
		switch {
		case e.Op == history.OpFault:
			disturbed = true
		case e.Client != s.Client || e.Time() > s.At:
		case e.Op == history.OpStart:
			led = false
		case e.Op == history.OpWork && !disturbed:
			led = true
		}
	}
	return led
}
