package probe

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// mechanism is what the probes of a finding have in common: a symptom, and what led to it.
type mechanism struct {
	call    string // a script.CallKind, a step after the fault, a script, or lockCall if the symptom says it all
	trigger disturbance
	symptom verdict.SymptomKind
	// lacks and declare are as in the symptom.
	lacks   string
	declare history.Contract
}

// A disturbance says how a fault disturbs a call. It is the second part of the kind of a finding.
type disturbance string

const (
	noFault         disturbance = "no-fault"
	lateCall        disturbance = "late"
	interruptedCall disturbance = "interrupted"
	canceledCall    disturbance = "canceled"
	clockSkew       disturbance = "clock"
	serverDown      disturbance = "server"
	serverBroken    disturbance = "server-contract"
	// anyFault is the trigger of a symptom that does not depend on the kind of fault.
	anyFault disturbance = "any"
	// afterFault is that of a symptom which needs a continuation. The call is then its name.
	afterFault disturbance = "after-fault"
)

func disturbanceOf(f fault.Fault, r script.Reaction) disturbance {
	switch r {
	case script.Cancels, script.CancelsEarly:
		return canceledCall
	case script.Overlaps:
		return lateCall
	}
	return cmp.Or(map[fault.Impact]disturbance{
		fault.Delays: lateCall, fault.Pauses: lateCall, fault.Cuts: interruptedCall, fault.Kills: interruptedCall,
		fault.Skews: clockSkew, fault.Outage: serverDown, fault.BreaksContract: serverBroken,
	}[f.Impact()], noFault)
}

// The calls of the mechanisms that are not named after one of the victim's.
const (
	lockCall   = "lock"
	serverCall = "server"
	secondCall = "second-fault"
)

// reuseSuffix follows the name of a script that harms a lease after its last release.
const reuseSuffix = "+" + script.StepReuse

// plainHang is a call that hangs in a client which no fault has hit, and which only acquires and releases. That
// tends to depend on what the client has leaked, and not on the script.
var plainHang = mechanism{call: lockCall, trigger: anyFault, symptom: verdict.CallHangs}

func (m mechanism) kind() string { return m.call + "/" + string(m.trigger) + "/" + string(m.symptom) }

// undeclared reports whether a declaration would allow the symptom.
func (m mechanism) undeclared() bool { return m.declare != history.Contract{} }

// sameCall reports whether m and o blame the same call. One that blames none agrees with any.
func (m mechanism) sameCall(o mechanism) bool {
	general := func(m mechanism) bool { return m.call == lockCall && m.trigger == anyFault }
	nextLease := func(m mechanism) bool { return m.call == script.StepRetry || m.call == script.StepReuse }
	if general(m) || general(o) {
		return true
	}
	return m.call == o.call || nextLease(m) && nextLease(o)
}

// featuresOf returns what led to a symptom, in the terms of script.Sequence.Features. A probe may cancel a wait that
// its script does not, and a crash is the simplest of faults.
func featuresOf(r *harness.Result, s verdict.Symptom) []string {
	p := r.Scenario.Probe
	features := p.Calls().Features()
	if p.HasFault() {
		features = append(features, script.VerbCrash)
	}
	if slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Op == history.OpGiveUp && time.Duration(e.At) < s.At }) {
		features = append(features, script.VerbCancel)
	}
	return features
}

// inReuse reports whether a symptom came after the last release of its script, when a client took the lock again.
func inReuse(r *harness.Result, s verdict.Symptom) bool {
	return stepAt(r, s.At).Step == script.StepReuse
}

// harms reports whether a symptom means that a valid lease has ended.
func harms(k verdict.SymptomKind) bool {
	return k == verdict.TwoHolders || k == verdict.LeaseLost || k == verdict.LateWork
}

// mechanismOf classifies a symptom of r. What follows from the lock's contract does not depend on the call.
func mechanismOf(r *harness.Result, s verdict.Symptom) mechanism {
	p := r.Scenario.Probe
	m := mechanism{call: lockCall, trigger: anyFault, symptom: s.Kind, lacks: s.Lacks, declare: s.Declare}
	excusable := s.Grade == verdict.GradeLimitation || s.Lacks != ""
	switch {
	case m.undeclared():
		m.trigger = undeclaredTrigger(s.Declare)
	case excusable && p.Fault.Impact() == fault.BreaksContract:
		m.call, m.trigger = serverCall, disturbance(p.Fault.Effect)
	case excusable:
	case r.Scenario.Application != nil:
		return applicationMechanism(*p, s)
	default:
		return lockMechanism(r, s)
	}
	return m
}

// undeclaredTrigger returns the trigger of the symptoms that c would allow, such as "undeclared-fixed".
func undeclaredTrigger(c history.Contract) disturbance {
	name := "undeclared"
	if c.Lease != "" {
		name += "-" + string(c.Lease)
	}
	if c.SharedByThreads {
		name += "-sharing"
	}
	return disturbance(name)
}

// lockMechanism classifies a symptom of a lock by the call and the fault that led to it.
func lockMechanism(r *harness.Result, s verdict.Symptom) mechanism {
	p := r.Scenario.Probe
	m := mechanism{call: string(p.FindStep().Call), trigger: disturbanceOf(p.Fault, p.Reaction), symptom: s.Kind}
	switch {
	case !p.HasFault():
		m.call = strings.TrimPrefix(p.Script, "try-")
	case p.Then != "":
		m.call, m.trigger = p.Then, afterFault
	case p.HasSecond():
		m.call, m.trigger = secondCall, disturbanceOf(p.Second.Fault, p.Second.Reaction)
	}
	step := stepAt(r, s.At)
	during := step.Step
	if !p.HasFault() && during == script.StepReuse && harms(s.Kind) {
		m.call += reuseSuffix
	}
	if during == script.StepLateRelease && !slices.ContainsFunc(r.History, func(e history.Event) bool {
		return e.Op == history.OpRelease && step.From <= time.Duration(e.At) && time.Duration(e.At) <= s.At
	}) {
		during = "" // the query before that release has shown it
	}
	if during == script.StepLateRelease && s.Kind == verdict.TwoHolders && s.Client == script.Victim {
		during = script.StepRetry // whose grant came late
	}
	lateRelease := mechanism{call: string(script.Releasing), trigger: lateCall, symptom: s.Kind}
	general := []verdict.SymptomKind{
		verdict.StaleHolder, verdict.SharedByThreads, verdict.ExpiredGrant, verdict.StaleToken,
		verdict.NoWait, verdict.LeaseDropped, verdict.Unreplicated, verdict.ShortLease, verdict.StaleRenewal,
		verdict.LostAfterRelease,
	}
	switch {
	case s.Kind == verdict.LeaseDropped && p.Fault.Effect == fault.ConflictReply: // a library may retry these errors alone
		m.call, m.trigger = lockCall, disturbance(fault.ConflictReply)
	case slices.Contains(general, s.Kind):
		m.call, m.trigger = lockCall, anyFault
	case s.Kind == verdict.CallHangs && s.Client != script.Victim && m.trigger != serverDown:
		return plainHang
	case s.Kind == verdict.Blocked:
		m.call, m.trigger = string(p.FindStep().Call), anyFault
	case s.Kind == verdict.NeverTold || s.Kind == verdict.ToldLate:
		m.call, m.trigger = string(script.Renewing), anyFault
	case harms(s.Kind) && followsLateRelease(r.History, s.At):
		return lateRelease
	case m.trigger == clockSkew:
		m.call = lockCall
	case harms(s.Kind) && during == script.StepLateRelease:
		return lateRelease
	case harms(s.Kind) && p.HasFault() && m.call != secondCall && (during == script.StepRetry || during == script.StepReuse):
		m.call, m.trigger = during, anyFault
	}
	return m
}

// stepAt returns the last step that had begun by a true time.
func stepAt(r *harness.Result, at time.Duration) (last harness.StepSpan) {
	for _, step := range r.Outcome.Steps {
		if step.From <= at {
			last = step
		}
	}
	return last
}

// followsLateRelease reports whether, since the holder at a true time was granted the lock, the release
// of an earlier lease has succeeded, though that lease had expired.
func followsLateRelease(h history.Events, at time.Duration) bool {
	var last history.Event // the latest exclusive grant, unless it was released
	expired, late := map[int64]bool{}, false
	for _, e := range h {
		switch {
		case time.Duration(e.At) >= at:
		case isGrant(e) && e.Mode == history.Exclusive:
			last, late = e, false
		case e.Op == history.OpExpire:
			expired[e.Grant] = true
		case e.Op == history.OpRelease && e.Grant == last.Grant:
			last, late = history.Event{}, false
		case e.Op == history.OpRelease && e.Phase == history.OK && e.Lock == last.Lock && expired[e.Grant]:
			late = true
		}
	}
	return late
}

// describe returns the title of a finding whose clearest probe is r, and what to do about it.
func (m mechanism) describe(r *harness.Result, s verdict.Symptom) (title, advice string) {
	p := *r.Scenario.Probe
	switch {
	case m.undeclared():
		return effectOf(m.symptom).noun + ", which only a declaration would allow", declarationAdvice(m.declare)
	case p.Script == "": // a bare history does not name its script or its fault
		return effectOf(m.symptom).noun, ""
	case r.Scenario.Application != nil:
		return describeApplication(p, s)
	}
	return m.title(p), m.advice(p, gradeOf(s))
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

// title describes the mechanism. It names only what the probe establishes: the disturbed call, and the
// symptom that did not occur without the fault.
func (m mechanism) title(p script.Probe) string {
	if title, ok := titles[m.kind()]; ok {
		return title
	}
	if m.symptom == verdict.Blocked {
		return "A brief fault in the " + m.call + " blocks the lock for a lease"
	}
	effect := effectOf(m.symptom)
	switch {
	case m.call == lockCall && m.trigger == anyFault:
		return effect.noun
	case m.call == serverCall:
		return map[disturbance]string{
			disturbance(fault.StoreClock): "A server's clock jump ", disturbance(fault.LostWrite): "A lost write ",
		}[m.trigger] + effect.verb
	case m.trigger == noFault && p.FindScript().Title == "" && strings.Contains(p.Script, script.VerbCrash):
		return effect.noun + ", after a crash"
	case m.trigger == noFault && p.FindScript().Title == "":
		return effect.noun + ", without any fault"
	case m.trigger == afterFault:
		return effect.noun + ", in the calls after a fault"
	case m.call == secondCall:
		return effect.noun + ", after a second fault"
	}
	cause := map[disturbance]string{
		lateCall: "A late %s", interruptedCall: "An interrupted %s", canceledCall: "A canceled %s",
		serverDown: "A server outage during the %s", clockSkew: "A client's clock skew%.0s",
		noFault: p.FindScript().Title + "%.0s", anyFault: "The %s after a fault",
		serverBroken: "A server fault during the %s",
	}[m.trigger]
	return fmt.Sprintf(cause, m.call) + " " + effect.verb
}

var titles = map[string]string{
	"release/late/two-holders":          "A late release removes the next holder's lock",
	"release/late/lease-lost":           "A late release ends the next holder's lease",
	"retry/any/two-holders":             "A client that lost the lock takes it from the next holder",
	"reuse/any/two-holders":             "After a fault, the client's next lease does not hold",
	"reuse/any/lease-lost":              "After a fault, the client loses its next lease",
	"renewal/any/told-late":             "A holder is told of its loss more than a lease too late",
	"lock/any/stale-token":              "A holder whose lease has ended has the higher token",
	"lock/any/unreplicated":             "The lock is granted before a replica has it",
	"lock/any/no-wait":                  "A blocking acquire gives up at once",
	"lock/any/lease-dropped":            "A brief fault costs the holder its lease",
	"lock/conflict-reply/lease-dropped": "A retriable error costs the holder its lease",
	"burst/no-fault/two-holders":        "Plain contention, with no fault, gives two holders",
	"renewal/any/never-told":            "A holder that lost the lock never gets the loss signal",
	"lock/any/expired-grant":            "A waiter is granted a lease that has already expired",
	"lock/any/stale-holder":             "A holder whose lease has ended goes on believing in it",
	"lock/any/call-hangs":               "A call of an undisturbed client never returns",
	"lock/any/call-fails":               "A call of an undisturbed client fails",
	"lock/any/short-lease":              "The lease is shorter than the ttl",
	"lock/any/stale-renewal":            "A renewal succeeds after another client has held the lock",
	"lock/any/lost-after-release":       "The loss signal comes after a successful release",
	"lock/any/stuck":                    "A fault leaves the lock held, since it never expires",
	"lock/any/shared-by-threads":        "Threads of one client do not exclude each other",
	"server/store-clock/two-holders":    "If the server's clock jumps, leases end early",
	"server/lost-write/two-holders":     "If a failover loses a write, the lock is granted twice",
}

// An effect describes a symptom after its cause, and by itself.
type effect struct{ verb, noun string }

// effectOf also describes the symptoms that are named after a promise.
func effectOf(k verdict.SymptomKind) effect {
	return cmp.Or(effects[k], effect{"violates " + string(k), "The lock violates " + string(k)})
}

var effects = map[verdict.SymptomKind]effect{
	verdict.TwoHolders:          {"gives two holders", "Two holders"},
	verdict.LeaseLost:           {"ends a valid lease", "A valid lease ends"},
	verdict.Stuck:               {"leaves the lock stuck", "The lock is stuck"},
	verdict.NotFreed:            {"keeps a released lock held", "A released lock stays held"},
	verdict.MissedRelease:       {"misses the release", "A waiter misses the release"},
	verdict.CallHangs:           {"leaves a call hanging", "A call hangs"},
	verdict.CallFails:           {"has a call that fails", "A call fails"},
	verdict.RequestsContinue:    {"leaves requests running", "Requests go on for a released lock"},
	verdict.StaleHolder:         {"leaves a stale holder", "A stale holder"},
	verdict.SharedByThreads:     {"lets two threads in", "Threads share the lock"},
	verdict.NeverTold:           {"gives no loss signal", "A holder gets no loss signal"},
	verdict.ToldLate:            {"delays the loss signal", "The loss signal comes late"},
	verdict.ExpiredGrant:        {"grants an expired lease", "An expired lease is granted"},
	verdict.ShortLease:          {"shortens the lease", "The lease is too short"},
	verdict.StaleRenewal:        {"renews a lost lease", "A lost lease is renewed"},
	verdict.LostAfterRelease:    {"signals a loss after the release", "A loss signal after the release"},
	verdict.TokenOrder:          {"gives a token that is not greater", "A later holder's token is not greater"},
	verdict.LockLinearizability: {"gives responses that contradict each other", "The lock's responses contradict each other"},
	verdict.ReplicaFails:        {"makes a replica fail", "A replica fails"},
	verdict.LateWork:            {"lets a replica work without the lock", "Work without the lock"},
	verdict.Overwrite:           {"overwrites a valid lease", "A valid lease is overwritten"},
}

// optional names the ability that lets a script make a call which a correct library may not allow.
var optional = map[string]protocol.Capability{
	"reenter": protocol.CanReenter, script.VerbReadInWrite: protocol.CanReadInWrite, "downgrade": protocol.CanDowngrade,
}

// advice says what to do about a finding, unless the title makes that plain.
func (m mechanism) advice(p script.Probe, grade Grade) string {
	calls := p.Calls()
	refused := m.trigger == noFault && (m.symptom == verdict.CallFails || m.symptom == verdict.CallHangs)
	switch {
	case refused && len(calls) > 0 && optional[calls[len(calls)-1].Verb()] != "":
		return fmt.Sprintf("If the library refuses this call on purpose, the adapter must not have the ability %s.", optional[calls[len(calls)-1].Verb()])
	case m.symptom == verdict.ShortLease:
		return "Check the unit and the rounding of the expiry that is sent to the server. If the library ignores the ttl, give its own lease with --ttl."
	case m.symptom == verdict.StaleRenewal:
		return "Renew only if the lock still names this lease, in one atomic request. Otherwise report the loss."
	case m.symptom == verdict.LostAfterRelease:
		return "Stop the renewals before the release, and ignore the result of one that is under way."
	case grade == Violation:
		return ""
	case m.symptom == verdict.LeaseDropped:
		return "Retry a renewal that fails, until the lease ends."
	case m.symptom == verdict.Blocked:
		return "After an error, find out whether the request was applied, and finish or undo it."
	case m.symptom == verdict.SharedByThreads:
		return "Give each thread its own client, or put a local mutex in front of the lock."
	case m.symptom == verdict.Stuck && m.call == lockCall:
		return "Provide a way for an operator to free the lock."
	case m.call == serverCall && m.trigger == disturbance(fault.StoreClock):
		return "Let the server's clock be slewed and never stepped, or check fencing tokens."
	case m.call == serverCall:
		return "Replicate synchronously, or use a store with consensus."
	case p.Profile.Tokens:
		return "Check the fencing token at the protected resource."
	case !p.Profile.Renewed:
		return "Finish well within the lease, counted from before the acquire, or use fencing tokens."
	}
	return "A paused or cut-off holder overlaps the next one. If that is unsafe, use fencing tokens."
}
