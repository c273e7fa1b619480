package probe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
)

// mechanism is what the probes of a finding have in common: a symptom, and what led to it.
type mechanism struct {
	call    string // a callKind, a step after the fault, a script, or "lock" if the symptom says it all
	trigger string // how the call was disturbed
	symptom harness.SymptomKind
}

// The triggers.
const (
	noFault     = "no-fault"
	anyFault    = "any"
	late        = "late"
	interrupted = "interrupted"
	canceled    = "canceled"
	clockSkew   = "clock"
	serverDown  = "server"
	serverLies  = "server-contract"
)

func (m mechanism) id() string { return m.call + "/" + m.trigger + "/" + string(m.symptom) }

func triggerOf(f scenario.ProbeFault) string {
	switch {
	case f == "":
		return noFault
	case f.BreaksContract():
		return serverLies
	case f.OnServer():
		return serverDown
	case f.OnClock():
		return clockSkew
	case f.Cancels():
		return canceled
	case f == scenario.Turn || f == scenario.DelayRequest || f == scenario.DelayReply || f == scenario.Pause:
		return late
	}
	return interrupted
}

// mechanismOf classifies a symptom of r.
func mechanismOf(r *harness.Result, s harness.Symptom) mechanism {
	p := r.Scenario.Probe
	m := mechanism{call: string(p.Script), trigger: triggerOf(p.Fault), symptom: s.Kind}
	if i := slices.IndexFunc(stepPlans, func(plan stepPlan) bool { return plan.step == p.Point.Step }); i >= 0 {
		m.call = string(stepPlans[i].call)
	} else if strings.HasPrefix(m.call, "queue-") {
		m.call = "queue"
	} else if p.Script == scenario.ScriptTryBurst {
		m.call = string(scenario.ScriptBurst)
	}
	var during scenario.Step
	for _, step := range r.Outcome.Steps {
		if step.From <= s.At {
			during = step.Step
		}
	}
	if during == scenario.StepEarlyReuse {
		during = scenario.StepReuse
	}
	harms := s.Kind == harness.TwoHolders || s.Kind == harness.LeaseLost
	switch {
	case m.trigger == serverLies:
		return mechanism{"server", string(p.Fault), "broken-contract"}
	case s.Kind == harness.StaleHolder || s.Kind == harness.SharedByThreads || s.Kind == harness.ExpiredGrant || string(s.Kind) == s.Property:
		m.call, m.trigger = "lock", anyFault
	case (s.Kind == harness.CallHangs || s.Kind == harness.CallFails) && s.Client != scenario.Victim && p.Fault != "" && !p.Fault.OnServer():
		m.call, m.trigger = "lock", anyFault // no fault hit that call
	case s.Kind == harness.NeverTold:
		m.call, m.trigger = string(renewing), anyFault
	case p.Profile.Permanent && p.Fault != "" && (s.Kind == harness.Stuck || s.Kind == harness.NoRecovery):
		return mechanism{"lock", anyFault, "no-expiry"}
	case harms && followsLateRelease(r.History, s.At):
		m.call, m.trigger, m.symptom = string(releasing), late, harness.TwoHolders
	case m.trigger == clockSkew:
		m.call = "lock"
	case harms && during == scenario.StepLateRelease:
		m.call, m.trigger, m.symptom = string(releasing), late, harness.TwoHolders
	case harms && (during == scenario.StepRetry || during == scenario.StepReuse):
		m.call, m.trigger = string(during), anyFault
	}
	return m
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

// title describes the mechanism. It names only what the probe establishes: the disturbed call, and the
// symptom that did not occur without the fault.
func (m mechanism) title() string {
	if title, ok := titles[m.id()]; ok {
		return title
	}
	effect, ok := effects[m.symptom]
	if !ok {
		return "The lock violates " + string(m.symptom)
	}
	cause := map[string]string{
		late: "A late %s", interrupted: "An interrupted %s", canceled: "A canceled %s", serverDown: "A server outage during the %s",
		noFault: cmp.Or(situations[scenario.Script(m.call)], "A turn") + "%.0s", anyFault: "The %s after a fault", clockSkew: "A client's clock skew%.0s",
	}[m.trigger]
	return fmt.Sprintf(cause, m.call) + " " + effect
}

// situations describe the scripts, for findings without a fault.
var situations = map[scenario.Script]string{
	scenario.ScriptTurn:      "A plain acquire and release",
	scenario.ScriptHold:      "A long hold",
	scenario.ScriptWait:      "A hand-off",
	scenario.ScriptLongWait:  "A long wait",
	scenario.ScriptExpiry:    "A holder's crash",
	scenario.ScriptTakeover:  "A holder's restart",
	scenario.ScriptIdle:      "A turn after an idle time",
	scenario.ScriptShared:    "A reader's turn",
	scenario.ScriptReaders:   "A long hold by one of two readers",
	scenario.ScriptDowngrade: "A downgrade",
	scenario.ScriptReenter:   "A reentrant acquire",
	scenario.ScriptThreads:   "A second thread of the holder",
	scenario.ScriptTwoLocks:  "A second lock of the holder",
	scenario.ScriptExtend:    "A manual renewal",
	scenario.ScriptGiveUp:    "A waiter that gives up",
	scenario.ScriptCoReader:  "A release by one of two readers",
	scenario.ScriptClose:     "Closing a client",
	scenario.ScriptBurst:     "Plain contention",
	"queue":                  "A queue of two waiters",
}

var titles = map[string]string{
	"release/late/two-holders":                   "A late release removes the next holder's lock",
	"retry/any/two-holders":                      "A client that lost the lock takes it from the next holder",
	"reuse/any/two-holders":                      "After a fault, the client's next lease does not hold",
	"reuse/any/lease-lost":                       "After a fault, the client loses its next lease",
	"queue/no-fault/stuck":                       "Queued waiters block each other while the lock is free",
	"burst/no-fault/two-holders":                 "Plain contention, with no fault, gives two holders",
	"renewal/any/never-told":                     "A holder that lost the lock never gets the loss signal",
	"lock/any/expired-grant":                     "A waiter is granted a lease that has already expired",
	"lock/any/stale-holder":                      "A holder whose lease has ended goes on believing in it",
	"lock/any/call-hangs":                        "A call of an undisturbed client never returns",
	"lock/any/call-fails":                        "A call of an undisturbed client fails",
	"lock/any/no-expiry":                         "A fault leaves the lock held, since it never expires",
	"lock/any/shared-by-threads":                 "Threads of one client do not exclude each other",
	"server/server-clock-ahead/broken-contract":  "If the server's clock jumps, leases end early",
	"server/server-loses-writes/broken-contract": "If a failover loses a write, the lock is granted twice",
}

var effects = map[harness.SymptomKind]string{
	harness.TwoHolders:        "gives two holders",
	harness.WriterInDowngrade: "lets another writer in",
	harness.LeaseLost:         "ends a valid lease",
	harness.Stuck:             "leaves the lock stuck",
	harness.NoRecovery:        "leaves the client unable to acquire",
	harness.NotFreed:          "keeps a released lock held",
	harness.MissedRelease:     "misses the release",
	harness.CallHangs:         "leaves a call hanging",
	harness.CallFails:         "has a call that fails",
	harness.RequestsContinue:  "leaves requests running",
}

// advice says what to do about a limitation.
func (e *engine) advice(m mechanism) string {
	switch {
	case m.symptom == harness.SharedByThreads:
		return "Give each thread its own client, or put a local mutex in front of the lock."
	case e.Profile.Permanent && m.call == "lock":
		return "Provide a way for an operator to free the lock."
	case m.call == "server" && m.trigger == string(scenario.ServerClockAhead):
		return "Let the server's clock be slewed and never stepped, or check fencing tokens."
	case m.call == "server":
		return "Replicate synchronously, or use a store with consensus."
	case e.Profile.Tokens:
		return "Check the fencing token at the protected resource."
	case !e.Profile.Renewed:
		return "Finish well within the lease, counted from before the acquire, or use fencing tokens."
	}
	return "A paused or cut-off holder overlaps the next one. If that is unsafe, use fencing tokens."
}

// group is a finding with its entries.
type group struct {
	mechanism
	limitation bool
	entries    []*entry // the clearest is first
	symptoms   map[*entry]harness.Symptom
}

// leading returns the symptoms of r that count for findings. Of the violations that is only the gravest,
// since the others tend to follow from it. An expired grant does not depend on the fault, and hides none.
func leading(r *harness.Result) []harness.Symptom {
	var all []harness.Symptom
	violated := false
	for _, s := range r.Outcome.Symptoms {
		independent := s.Limitation || s.Kind == harness.ExpiredGrant || s.Kind == harness.StaleHolder
		if independent || !violated {
			all = append(all, s)
		}
		violated = violated || !independent
	}
	return all
}

// groups returns the findings so far, in the order of their first probe.
func (e *engine) groups() []*group {
	var all []*group
	type occurrence struct {
		script  scenario.Script
		symptom harness.SymptomKind
	}
	faultless := map[occurrence]mechanism{}
	for _, x := range e.entries {
		if x.result == nil || x.is(harness.ProbeUnknown) || x.is(harness.ProbeNotReached) {
			continue
		}
		for _, s := range leading(x.result) {
			m := mechanismOf(x.result, s)
			// What a script shows without a fault is not due to one. Every probe includes a turn and a hold.
			// Clock skew is kept apart, because it breaks a lock in ways of its own.
			for _, script := range []scenario.Script{x.probe.Script, scenario.ScriptHold, scenario.ScriptTurn} {
				if known, ok := faultless[occurrence{script, m.symptom}]; ok && !s.Limitation && m.trigger != clockSkew {
					m = known
				}
			}
			if m.trigger == noFault && !s.Limitation {
				faultless[occurrence{x.probe.Script, m.symptom}] = m
			}
			i := slices.IndexFunc(all, func(g *group) bool { return g.mechanism == m && g.limitation == s.Limitation })
			if i < 0 {
				i, all = len(all), append(all, &group{mechanism: m, limitation: s.Limitation, symptoms: map[*entry]harness.Symptom{}})
			}
			if _, known := all[i].symptoms[x]; !known {
				all[i].entries, all[i].symptoms[x] = append(all[i].entries, x), s
			}
		}
	}
	all = filter(all, func(g *group) bool { return !g.mergeInto(all) })
	for _, g := range all {
		slices.SortStableFunc(g.entries, func(a, b *entry) int { return g.obscurity(a) - g.obscurity(b) })
	}
	return all
}

// mergeInto moves the entries of a group whose holders lost the lock to the group in which the same cause
// gave two holders, and reports whether there is one.
func (g *group) mergeInto(all []*group) bool {
	i := slices.IndexFunc(all, func(other *group) bool {
		return g.symptom == harness.LeaseLost && other.mechanism == mechanism{g.call, g.trigger, harness.TwoHolders}
	})
	if i >= 0 {
		all[i].entries = append(all[i].entries, g.entries...)
		maps.Copy(all[i].symptoms, g.symptoms)
	}
	return i >= 0
}

// obscurity ranks the probes of a group. The clearest was confirmed, shows the group's symptom, and has
// no fault or one in the call that the group is named after.
func (g *group) obscurity(x *entry) int {
	rank := 0
	for _, obscure := range []bool{
		x.runs == 0,
		g.symptoms[x].Kind != g.symptom,
		x.probe.Fault != "" && !slices.ContainsFunc(stepPlans, func(p stepPlan) bool { return p.step == x.probe.Point.Step && string(p.call) == g.call }),
		x.probe.Fault != "",
		x.probe.Reaction != scenario.Stays,
		// These show the fewest steps: one late request, or a client that is gone.
		x.probe.Fault != scenario.DelayRequest && x.probe.Fault != scenario.Crash && x.probe.Fault != scenario.CancelReply,
	} {
		rank *= 2
		if obscure {
			rank++
		}
	}
	return rank
}

// repeats is how often a violation is run again.
const repeats = 2

// confirm repeats the clearest probe of each new violation. A symptom that a slow host could have caused
// must show again; if it does not, the next probe of its group is tried.
func (e *engine) confirm(ctx context.Context) error {
	for {
		groups := filter(e.groups(), func(g *group) bool { return !g.limitation && g.entries[0].runs == 0 })
		var probes []scenario.Probe
		for _, g := range groups {
			probes = append(probes, slices.Repeat([]scenario.Probe{g.entries[0].probe}, repeats)...)
		}
		if len(probes) == 0 {
			return nil
		}
		results, err := e.runEach(ctx, probes)
		if err != nil {
			return err
		}
		for i, g := range groups {
			g.settle(results[i*repeats:][:repeats])
		}
	}
}

// settle updates the group's first entry with the results of repeating it.
func (g *group) settle(again []*harness.Result) {
	x := g.entries[0]
	first, s := x.result, g.symptoms[x]
	x.runs, x.shown = 1+len(again), 1
	for _, r := range again {
		if slices.ContainsFunc(r.Outcome.Symptoms, func(other harness.Symptom) bool { return other.Kind == s.Kind && !other.Limitation }) {
			x.shown++
		}
	}
	if x.shown > 1 || !s.Timing {
		return
	}
	// If the host stalled, that explains the symptom, and a clean repetition stands for the probe.
	clean := slices.IndexFunc(again, func(r *harness.Result) bool {
		return r.Outcome.Status == harness.ProbeOK || r.Outcome.Status == harness.ProbeLimitation
	})
	if first.Counters.Stalled > 0 && clean >= 0 {
		x.result = again[clean]
		return
	}
	first.Outcome.Status, first.Outcome.Reason = harness.ProbeUnknown, fmt.Sprintf("in 1 of %d runs, %s", x.runs, s.Detail)
}

// dropUnconfirmed makes the probes unknown whose violation a slow host could have caused, and which an
// interrupt or an error kept from being repeated.
func (e *engine) dropUnconfirmed() {
	for _, g := range e.groups() {
		if g.limitation || g.entries[0].runs > 0 {
			continue
		}
		for _, x := range g.entries {
			if o := x.result.Outcome; !slices.ContainsFunc(o.Symptoms, func(s harness.Symptom) bool { return !s.Timing && !s.Limitation }) {
				o.Status, o.Reason = harness.ProbeUnknown, "not repeated: "+g.symptoms[x].Detail
			}
		}
	}
}

// summarize completes the summary.
func (e *engine) summarize() {
	if !e.simulated() {
		e.dropUnconfirmed()
	}
	planned := e.planned()
	e.Planned = len(planned)
	for _, x := range planned {
		if x.result != nil {
			e.Probes = append(e.Probes, x.result)
		}
	}
	for _, g := range e.groups() {
		x := g.entries[0]
		f := Finding{
			ID: g.id(), Title: g.title(), Limitation: g.limitation, Accepted: slices.Contains(e.Accepted, g.id()),
			Symptom: g.symptoms[x], Shown: max(1, x.shown), Runs: max(1, x.runs),
		}
		if g.limitation {
			f.Advice = e.advice(g.mechanism)
		}
		for _, x := range g.entries {
			f.Probes = append(f.Probes, x.result)
		}
		e.Findings = append(e.Findings, f)
	}
	rank := func(f Finding) int {
		return slices.Index([]bool{!f.Limitation && f.Symptom.Kind == harness.TwoHolders, !f.Limitation, true}, true)
	}
	slices.SortStableFunc(e.Findings, func(a, b Finding) int { return cmp.Compare(rank(a), rank(b)) })
	for _, f := range slices.Sorted(maps.Keys(e.unsupported)) {
		e.noteNotTested(string(f), e.unsupported[f])
	}
	if len(e.varying) > 0 {
		e.Notes = append(e.Notes, "the requests vary between runs, and only those that always occur were probed: "+strings.Join(e.varying, ", "))
	}
	if slices.Contains(slices.Collect(maps.Values(e.idleOps)), true) {
		e.Notes = append(e.Notes, "writes that an idle client sends too were taken for pings, and not probed")
	}
}
