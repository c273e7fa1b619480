package probe

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// describe returns the title of a finding that has shrunk to r, and what to do about it.
func (m mechanism) describe(r *harness.Result, s verdict.Symptom) (title, advice string) {
	p := *r.Scenario.Probe
	switch {
	case m.undeclared():
		return m.symptom.Describe().Title + ", which only a declaration would allow", declarationAdvice(m.declare)
	case p.Script == "": // a bare history does not name its script or its fault
		return m.symptom.Describe().Title, ""
	case r.Scenario.Application != nil:
		return describeApplication(r, s)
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
	words := m.symptom.Describe()
	cause := p.Fault.Noun()
	switch {
	case titles[m.kind()] != "":
		return titles[m.kind()]
	case m.symptom == verdict.Blocked:
		cause = "a brief fault " + placeOf(p)
	case m.trigger == anyFault:
		return words.Title
	case m.trigger == noFault:
		cause = cmp.Or(p.FindScript().Title, causeIn(p.Calls()))
	case m.trigger == afterFault:
		cause = cmp.Or(causeIn(p.Continuation()), "a call") + " after " + cause
	case m.call == secondCall:
		cause = p.Second.Fault.Noun() + " after " + cause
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
	return m.symptom.Describe().Advice
}
