package leader

// This file names the failures of an application with a leader, and has the titles of its findings.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A workload.Trigger is the part of a mechanism that says which kind of fault is to blame. (It is
// unrelated to fault.Trigger, which says when a fault fires.) These are the triggers that occur only
// in an application with a leader.
const (
	// pausedTrigger means that a replica was paused. Other workloads have a single trigger,
	// workload.LateCall, for pauses and delayed requests. Here the two are kept apart, because they can
	// show different bugs. For example, a leader may stop work in time when its renewal is delayed, and
	// yet work for too long after a pause.
	pausedTrigger workload.Trigger = "paused"
	// orphanedTrigger means that only the main process of a replica was killed, and its children lived
	// on. It is kept apart from the trigger of a crash, workload.InterruptedCall, because it does not
	// matter to every user. In a container, for example, the children die with the main process. A user
	// who runs containers can accept this finding in a baseline, and will still be told of bugs that a
	// crash shows.
	orphanedTrigger workload.Trigger = "orphaned"
)

// Name returns the mechanism of a symptom. By default, it blames the step in which the fault began,
// and the kind of that fault.
func (Workload) Name(r *executor.Result, s verdict.Symptom) workload.Mechanism {
	if m, ok := workload.ByContract(r, s); ok {
		return m
	}
	p := *r.Scenario.Probe
	// The measurement includes a run in which the leader simply crashes. alwaysStuck is true if nobody
	// works in this probe, and no standby took over in that run either (Permanent). If Takeover is 0,
	// no takeover has been measured yet, as in that run itself.
	alwaysStuck := s.Kind == verdict.Stuck && (p.Profile.Permanent || p.Profile.Takeover == 0 && p.HasFault())
	// Many different faults lead to each of these failures, and all of them show the same problem of
	// the lock. So blame the lock as a whole, and not the fault of this probe.
	ofLock := []verdict.SymptomKind{verdict.StaleHolder, verdict.Overwrite, verdict.EarlyTakeover, verdict.ShortLease}
	if slices.Contains(ofLock, s.Kind) || alwaysStuck {
		return workload.Mechanism{Call: workload.LockCall, Trigger: workload.AnyFault, Symptom: s.Kind}
	}
	m := workload.ByFault(p, s)
	switch f := p.Fault; {
	case f.Effect == fault.KillMain:
		m.Trigger = orphanedTrigger
	case f.Effect == fault.Terminate, signalsInFlight(p):
		m.Trigger = workload.CanceledCall
	case f.Impact() == fault.Pauses:
		m.Trigger = pausedTrigger
	case p.Reaction == cutOff, p.Reaction == slowLeader, f.Target == fault.Store:
		// In whichever step the fault began, these probes disturb the leader too.
		m.Call = Leader
	}
	return m
}

// The requests at which a failure can arise; see workload.Origin.
const (
	// atAttempt is a replica's attempt to get the lock, if that attempt fails or its replica is held up.
	atAttempt = "attempt"
	// atRace is the request that takes the lock, if another replica cuts in.
	atRace = "race"
	// atTakeover is the request with which an undisturbed standby takes the lock of a leader that has stopped renewing.
	atTakeover = "takeover"
	// atRenewal is a renewal that fails or is late.
	atRenewal = "renewal"
	// atLateGrant is a request that succeeds, but whose reply is late.
	atLateGrant = "late grant"
	// atRelease is what a replica sends when it steps down or ends.
	atRelease = "release"
)

// Trace returns the origin of a symptom.
func (w Workload) Trace(r *executor.Result, s verdict.Symptom) workload.Origin {
	p := *r.Scenario.Probe
	o := workload.Origin{Request: requestOf(p, w.Name(r, s), s.Client), Parts: workload.WithoutAdditions(p)}
	if takesOverEarly(r, s) {
		o.Request = atTakeover
	}
	if o.Request == atRace && p.HasFault() {
		o.Parts = append(o.Parts, replica.Together) // the same race, left to chance
	}
	for _, f := range workload.OtherFaults(r, s) {
		at := script.Point{Step: Leader}
		switch {
		case f == delayLockRequests(script.Victim), f == delayRelease() && s.Client == script.Victim:
			// A late release harms only the successor. If the victim itself works on, the delay may have hit a renewal.
			at.Index = classIndex[fault.LockRequests]
		case f.Effect == fault.Terminate:
			at.Step = p.Point.Step
		}
		o.Parts = append(o.Parts, workload.ProbeName(at, f.Effect, script.Stays))
	}
	return o
}

// requestOf returns the request at which a failure of p with the mechanism m has most likely arisen. The
// given client shows the failure.
func requestOf(p script.Probe, m workload.Mechanism, client int) string {
	// A race and a late grant explain two leaders. If nobody works, the delay has only made a request fail.
	stuck := m.Symptom == verdict.Stuck
	switch {
	case m.General() && m.Symptom != verdict.Overwrite:
		return workload.LockCall
	case p.Fault.Impact() == fault.Skews:
		return workload.ClockReading
	case p.Fault.Effect == fault.KillMain:
		return string(orphanedTrigger)
	case !p.HasFault(), !stuck && p.Reaction == script.CutsIn:
		return atRace
	case !stuck && p.Reaction == cutOff:
		return atLateGrant
	case p.Fault.Effect == fault.Terminate, p.Reaction == replica.Terminated, p.Reaction == comesBack && client != script.Victim:
		// A former leader that comes back can harm only its successor by a release.
		return atRelease
	case p.Fault.Target == fault.Store && client != script.Victim:
		return atAttempt
	case p.Fault.Target == fault.Store, p.Point.Step == Leader:
		return atRenewal
	}
	return atAttempt
}

// takesOverEarly reports whether s shows a standby, which no fault has hit, taking a lease that is still valid. The
// leader's fault has then only made way for it, unless that is a wrong clock.
func takesOverEarly(r *executor.Result, s verdict.Symptom) bool {
	p, works := r.Scenario.Probe, first(r.History, history.OpWork, s.Client)
	standby := p.Point.Step == Leader && s.Client != script.Victim && (works.At == 0 || works.Time() > s.At)
	takes := slices.ContainsFunc(r.History, func(e history.Event) bool {
		return e.Op == history.OpClaim && e.Client == s.Client && e.Time() == s.At && e.TTL > 0
	})
	return s.Kind == verdict.Overwrite && standby && takes && p.Fault.Impact() != fault.Skews
}

// Title returns the title of a finding, which is represented by the symptom s of the run r.
func (Workload) Title(r *executor.Result, s verdict.Symptom) string {
	p := *r.Scenario.Probe
	cause := causeOf(p, r.Params.Contract)
	unlocked := cause + " lets a replica work without the lock"
	switch {
	case s.Kind == verdict.ReplicaFails:
		return "A replica fails without any fault"
	case s.Kind == verdict.NotFreed:
		return "After " + cause + ", the release is refused, and the successor waits out the lease"
	case s.Kind == verdict.ShortLease:
		return "The lease is shorter than --ttl"
	case s.Kind == verdict.EarlyTakeover, takesOverEarly(r, s):
		return verdict.EarlyTakeover.Describe().Title
	case s.Kind == verdict.Overwrite:
		return cause + " overwrites a valid lease"
	case p.Fault.Effect == fault.KillMain && (s.Kind != verdict.Stuck || !p.Profile.Permanent):
		// If the lock outlasts even the crash of a whole replica, the children are not why it is stuck.
		return cause + " leaves its children running"
	case s.Kind == verdict.Stuck && p.Fault.Effect == fault.HalfOpen && !p.Profile.Permanent:
		return "A standby is slow to recover from a half-open connection, or never does"
	case s.Kind == verdict.Stuck && s.Client == script.Victim && p.Point.Step == Leader:
		return cause + " keeps the former leader from leading again"
	case s.Kind == verdict.Stuck:
		return cause + " leaves nobody working"
	case p.Fault.Impact() == fault.BreaksContract:
		return unlocked
	case s.Kind == verdict.StaleHolder && !p.HasFault():
		return "The work takes longer than the lease"
	case s.Kind == verdict.StaleHolder && s.Client != script.Victim && p.Fault.Target != fault.Store:
		return s.Kind.Describe().Title // the fault has hit another replica
	case s.Kind == verdict.StaleHolder && r.Params.Contract.Lease == history.Connection:
		return cause + " ends the lock during the work"
	case s.Kind == verdict.StaleHolder:
		return cause + " holds up the work beyond the lease"
	case !p.HasFault():
		return "A replica works without the lock, with no fault"
	case p.Fault.Impact() == fault.Skews, p.Fault.Effect == fault.ReplicaLag, p.Reaction == cutOff:
		return unlocked
	case p.Point.Step == Takeover, p.Point.Step == Starting:
		return cause + " lets two replicas work"
	}
	return unlocked
}

// causeOf returns the fault of p as the beginning of a title, such as "A partition in a standby". The
// contract c says whether the application's lock has a lease.
func causeOf(p script.Probe, c history.Contract) string {
	// The lock's requests are all those that are not known to be work. Call them renewals only if the
	// lock has a lease.
	renews := c.Lease == history.Renewed
	if signalsInFlight(p) {
		return fault.Terminate.Noun() + " during a renewal"
	}
	cause := cmp.Or(p.Fault.Effect.Noun(), "a start without any fault")
	switch {
	case p.Point.Step == Starting:
		cause += " at the start"
	case p.Point.Step == Takeover:
		cause += " in a takeover"
	case p.Point.Step == Standby:
		cause += " in a standby"
	case p.Fault.Class == fault.WorkRequests:
		cause += " during the work"
	case p.Fault.Class == fault.LockRequests && renews:
		cause += " during a renewal"
	case p.Fault.Class == fault.LockRequests:
		cause += " while the lock is held"
	}
	if p.Reaction == replica.Terminated {
		cause = fault.Terminate.Noun() + " during " + cause
	}
	if p.Reaction == slowLeader {
		cause += ", with a slow leader,"
	}
	return strings.ToUpper(cause[:1]) + cause[1:]
}
