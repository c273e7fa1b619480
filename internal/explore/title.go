package explore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/faultinfo"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/internal/symptomtext"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// describe returns the title of a finding that has shrunk to r, and what to do about it.
func (m mechanism) describe(r *executor.Result, s verdict.Symptom) (title, advice string) {
	p := *r.Scenario.Probe
	switch {
	case m.undeclared():
		return symptomtext.Describe(m.symptom).Title + ", which only a declaration would allow", declarationAdvice(m.declare)
	case p.Script == "": // a bare history does not name its script or its fault
		return symptomtext.Describe(m.symptom).Title, ""
	case r.Params.Kind == history.KindTasks:
		return describeTask(r, s)
	case r.Scenario.Application != nil:
		return describeApplication(r, s)
	case r.Scenario.OtherSubject != "" && !p.HasFault() && s.Violates():
		return m.title(p), "If each subject passes alone, they disagree on the protocol: compare the keys, values and expiries in their requests."
	}
	return m.title(p), m.advice(p, s.Grade)
}

// declarationAdvice says how to declare c.
func declarationAdvice(c history.Contract) string {
	var inAdapter, inGo []string
	if c.Lease != "" {
		inAdapter, inGo = append(inAdapter, fmt.Sprintf("lease to %q", c.Lease)), append(inGo, "Lease")
	}
	if c.SharedByThreads {
		inAdapter, inGo = append(inAdapter, "shared_by_threads to true"), append(inGo, "SharedByThreads")
	}
	return fmt.Sprintf("If the lock is meant to work this way, declare that: set the adapter's %s (in locktest, the subject's %s). "+
		"This is then no violation.", strings.Join(inAdapter, " and "), strings.Join(inGo, " and "))
}

// title names what remains of a probe after shrinking, and its effect.
func (m mechanism) title(p script.Probe) string {
	words := symptomtext.Describe(m.symptom)
	cause := faultinfo.Noun(p.Fault)
	switch {
	case titles[m.kind()] != "":
		return titles[m.kind()]
	case m.symptom == verdict.Blocked && p.HasFault():
		cause = "a brief fault " + placeOf(p)
	case m.trigger == anyFault:
		return words.Title
	case m.trigger == noFault:
		cause = cmp.Or(p.FindScript().Title, causeIn(p.Calls()))
	case m.trigger == afterFault:
		cause = cmp.Or(causeIn(p.Continuation()), "a call") + " after " + cause
	case m.call == secondCall:
		cause = faultinfo.Noun(p.Second.Fault) + " after " + cause
	case m.trigger == canceledCall, m.trigger == lateCall && p.Fault.Effect == fault.DelayRequest:
		cause = "a " + string(m.trigger) + " " + m.call
	case m.call != lockCall && m.call != serverCall:
		cause += " " + placeOf(p)
	}
	if cause == "" {
		return words.Title + ", without any fault"
	}
	return strings.ToUpper(cause[:1]) + cause[1:] + " " + words.Effect
}

// placeOf says where the fault of p begins. A hold need not have renewals.
func placeOf(p script.Probe) string {
	if p.FindStep().Holds() && p.Point.Index == 0 {
		return "during a hold"
	}
	return "in the " + string(p.FindStep().Call)
}

// causeIn names the last unusual call of a sequence, or returns "".
func causeIn(calls script.Sequence) string {
	features := calls.Features()
	if len(features) == 0 {
		return ""
	}
	last := features[len(features)-1]
	return cmp.Or(causes[last], "a "+last)
}

// causes has the features of scripts whose names are no nouns.
var causes = map[string]string{
	script.FeatureThread:    "a second thread",
	script.FeatureShared:    "a shared acquire",
	script.VerbCancel:       "a canceled wait",
	script.VerbRenew:        "a manual renewal",
	script.VerbReenter:      "a reentrant acquire",
	script.VerbReadInWrite:  "a read lock inside a write lock",
	script.VerbLeave:        "an inner release",
	script.VerbAcquireOther: "holding a second lock",
	script.VerbReleaseOther: "releasing a second lock",
	script.VerbBusy:         "a call in flight on another lock",
	script.VerbClose:        "closing a client",
}

// titles has the kinds of findings whose cause is not in their probe's script or fault.
var titles = map[string]string{
	"release/late/two-holders": "A late release removes the next holder's lock",
	"release/late/lease-lost":  "A late release ends the next holder's lease",
	"retry/any/two-holders":    "A client that lost the lock takes it from the next holder",
	"retry/any/lease-lost":     "A valid lease ends when a client that lost the lock acquires again",
	"reuse/any/two-holders":    "After a fault, the client's next lease does not hold",
	"reuse/any/lease-lost":     "After a fault, the client loses its next lease",
	"lock/any/call-hangs":      "A call of an undisturbed client never returns",
	"lock/any/stuck":           "A fault leaves the lock held, since it never expires",
}

// optional names the ability that lets a script make a call which a correct library may not allow.
var optional = map[string]protocol.Capability{
	script.VerbReenter: protocol.CanReenter, script.VerbReadInWrite: protocol.CanReadInWrite, script.VerbDowngrade: protocol.CanDowngrade,
}

// advice says what to do about a finding, unless the title makes that plain.
func (m mechanism) advice(p script.Probe, grade verdict.Grade) string {
	calls := p.Calls()
	refused := m.trigger == noFault && (m.symptom == verdict.CallFails || m.symptom == verdict.CallHangs)
	switch {
	case refused && len(calls) > 0 && optional[calls[len(calls)-1].Verb()] != "":
		return fmt.Sprintf("If the library refuses this call on purpose, the adapter must not have the ability %s.", optional[calls[len(calls)-1].Verb()])
	case !p.HasFault() && slices.Contains(calls.Features(), script.VerbBusy):
		return "A busy pool hands out another connection. If the lock belongs to a connection, keep that out of the pool from the acquire to the release."
	case grade != verdict.GradeLimitation:
	case m.symptom == verdict.Stuck && m.call == lockCall:
		return "Provide a way for an operator to free the lock."
	case m.call == serverCall && p.Fault.Effect == fault.StoreClock:
		return "Let the server's clock be slewed and never stepped, or check fencing tokens."
	case m.call == serverCall:
		return "Replicate synchronously, or use a store with consensus."
	case m.symptom == verdict.StaleHolder && !p.Profile.Renewed:
		return "Finish well within the lease, counted from before the acquire, or use fencing tokens."
	}
	return symptomtext.Describe(m.symptom).Advice
}

// applicationCause returns the fault of p as the beginning of a title.
func applicationCause(p script.Probe) string {
	cause := cmp.Or(faultinfo.Noun(p.Fault), "a start without any fault")
	switch {
	case p.Point.Step == leader.Starting:
		cause += " at the start"
	case p.Point.Step == leader.Takeover:
		cause += " in a takeover"
	case p.Point.Step == leader.Standby:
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

// describeApplication returns the title of an application's finding, and what to do about it.
func describeApplication(r *executor.Result, s verdict.Symptom) (title, advice string) {
	p := *r.Scenario.Probe
	cause := applicationCause(p)
	unlocked, idle := cause+" lets a replica work without the lock", cause+" leaves nobody working"
	switch {
	case s.Kind == verdict.ReplicaFails:
		return "A replica fails without any fault", "Its output says why. A replica that finds the lock held must wait, or exit as it always does then."
	case s.Kind == verdict.ShortLease:
		return "The lease is shorter than --ttl", "Give the application's lease with --ttl, or check the expiry that it sends to the server."
	case s.Kind == verdict.Overwrite:
		return cause + " overwrites a valid lease", "Write or release the lock only if it still names this replica."
	case p.Fault.Effect == fault.KillMain:
		return cause + " leaves its children running",
			"A child that works or keeps the lock must end with its parent. If a container or systemd sees to that, accept this finding in a baseline."
	case s.Kind == verdict.Stuck && p.Point.Step == leader.Leader && r.Outcome.StandbyTookLock:
		return idle, "A standby got the lock, but did not keep working. It must work or give the lock up. If it has to warm up, let it do that first."
	case s.Kind == verdict.Stuck && (faultinfo.Impact(p.Fault) == faulttable.Kills || p.Profile.Permanent):
		return idle, "The lock must expire, and a standby must keep trying. If a takeover only needs longer, configure a shorter lease and retry interval for the test."
	case s.Kind == verdict.Stuck:
		return idle, "After an error, a leader must go on with its work, and a standby must keep trying. A replica that cannot must exit, and not keep the lock."
	case faultinfo.Impact(p.Fault) == faulttable.BreaksContract:
		return unlocked, "The server has ended a valid lease. If that is unsafe, use fencing tokens."
	case s.Kind == verdict.StaleHolder:
		return cause + " holds up the work: " + s.Note, "Work that is under way cannot be stopped. If that is unsafe, use fencing tokens."
	case !p.HasFault():
		return "A replica works without the lock, with no fault",
			"Work only while holding the lock, and renew it. If a standby prints such lines too, narrow --work. If the replicas share tasks, use --task."
	case faultinfo.Impact(p.Fault) == faulttable.Skews:
		return unlocked, "Measure a lease with a monotonic clock or the server's, and never compare the wall clocks of two hosts."
	case p.Fault.Effect == fault.ReplicaLag:
		return unlocked, "Read the lock only from the primary, and count a lease from when its request was sent."
	case p.Point.Step == leader.Takeover:
		return cause + " lets two replicas work", "Replace a stale lock in one atomic request, which fails if another replica has done so first."
	case p.Point.Step == leader.Starting:
		return cause + " lets two replicas work", "Take the lock in one atomic request, and work only if the server has granted it."
	case p.Point.Step == leader.Standby && (faultinfo.Impact(p.Fault) == faulttable.Kills || p.Reaction == replica.Terminated):
		return unlocked, "A replica that ends must neither start its work, nor release a lock that another holds."
	case p.Point.Step == leader.Standby || !ledAtFault(r.History, s):
		return unlocked, "Work only if the server has granted the lock, and only while its lease or session is renewed. An error or a timeout is no grant."
	}
	return unlocked, "Stop all work before the lease ends, counted from the last renewal that succeeded, and as soon as the lock is lost."
}

// ledAtFault reports whether the process that shows a symptom had worked before the first fault.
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
