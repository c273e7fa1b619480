package probe

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/wire"
)

// callKind is the kind of call that a step makes. It decides which faults apply, and is part of the ID
// of a finding.
type callKind string

const (
	acquiring   callKind = "acquire"
	renewing    callKind = "renewal"
	releasing   callKind = "release"
	downgrading callKind = "downgrade"
	reentering  callKind = "reentry"
)

// stepPlan says how a step is probed.
type stepPlan struct {
	step   scenario.Step
	script scenario.Script
	call   callKind
	// repeats is set if the step lasts for a time, and so has as many requests as fit into it.
	repeats bool
	// like lists earlier steps. If this one makes no other requests than they do, it is left out.
	like []scenario.Step
	// between are the faults that begin with the step.
	between []scenario.ProbeFault
}

var (
	clockFaults   = []scenario.ProbeFault{scenario.ClockAhead, scenario.ClockBehind}
	processFaults = []scenario.ProbeFault{scenario.Partition, scenario.Pause, scenario.Crash}
	serverFaults  = []scenario.ProbeFault{scenario.ServerRestart, scenario.ServerFailover, scenario.ServerClockAhead, scenario.ServerLosesWrites}
)

var stepPlans = []stepPlan{
	{step: scenario.StepAcquire, script: scenario.ScriptTurn, call: acquiring, between: clockFaults},
	{step: scenario.StepHold, script: scenario.ScriptTurn, call: renewing, repeats: true, between: slices.Concat(processFaults, clockFaults, serverFaults)},
	{step: scenario.StepRenew, script: scenario.ScriptTurn, call: renewing},
	{step: scenario.StepRelease, script: scenario.ScriptTurn, call: releasing},
	{step: scenario.StepReacquire, script: scenario.ScriptTurn, call: acquiring, like: []scenario.Step{scenario.StepAcquire}},
	{step: scenario.StepTry, script: scenario.ScriptWait, call: acquiring},
	{step: scenario.StepWait, script: scenario.ScriptWait, call: acquiring, repeats: true},
	{step: scenario.StepWaiting, script: scenario.ScriptWait, call: acquiring,
		between: slices.Concat(processFaults, clockFaults, []scenario.ProbeFault{scenario.Cancel, scenario.ServerRestart})},
	{step: scenario.StepHandOff, script: scenario.ScriptWait, call: acquiring, repeats: true},
	{step: scenario.StepTakeover, script: scenario.ScriptTakeover, call: acquiring, repeats: true,
		like: []scenario.Step{scenario.StepAcquire, scenario.StepReacquire, scenario.StepWait}},
	{step: scenario.StepAcquireShared, script: scenario.ScriptShared, call: acquiring},
	{step: scenario.StepHoldShared, script: scenario.ScriptShared, call: renewing, repeats: true, between: processFaults},
	{step: scenario.StepReleaseShared, script: scenario.ScriptShared, call: releasing},
	{step: scenario.StepReleaseOne, script: scenario.ScriptCoReader, call: releasing},
	{step: scenario.StepDowngrade, script: scenario.ScriptDowngrade, call: downgrading, between: []scenario.ProbeFault{scenario.Pause}},
	{step: scenario.StepReenter, script: scenario.ScriptReenter, call: reentering},
	{step: scenario.StepReleaseInner, script: scenario.ScriptReenter, call: reentering},
}

// variant is a fault with a reaction.
type variant struct {
	fault    scenario.ProbeFault
	reaction scenario.Reaction
}

// variants returns what is tried at each request of a call.
func variants(call callKind) []variant {
	all := []variant{
		{scenario.Turn, scenario.Stays}, {scenario.Turn, scenario.Leaves},
		{scenario.DelayRequest, scenario.Stays}, {scenario.DelayRequest, scenario.Leaves}, {scenario.DelayRequest, scenario.Overlaps},
		{scenario.DelayReply, scenario.Stays}, {scenario.DelayReply, scenario.Leaves},
	}
	faults := append([]scenario.ProbeFault{
		scenario.LoseRequest, scenario.LoseReply, scenario.ResetRequest, scenario.ResetReply, scenario.ErrorReply,
	}, processFaults...)
	switch call {
	case acquiring:
		faults = append(faults, scenario.CancelRequest, scenario.CancelReply)
	case renewing:
		all = append(all, variant{scenario.DelayReply, scenario.Overlaps})
	}
	for _, f := range faults {
		all = append(all, variant{fault: f})
	}
	return all
}

// scripts returns the scripts that the subject's abilities allow.
func (e *engine) scripts() []scenario.Script {
	all := []scenario.Script{
		scenario.ScriptTurn, scenario.ScriptWait, scenario.ScriptTakeover, scenario.ScriptHold, scenario.ScriptLongWait, scenario.ScriptExpiry,
		scenario.ScriptGiveUp, scenario.ScriptIdle, scenario.ScriptThreads, scenario.ScriptTwoLocks, scenario.ScriptClose,
	}
	if e.Profile.Permanent {
		all = filter(all, func(s scenario.Script) bool { return s != scenario.ScriptTakeover && s != scenario.ScriptExpiry })
	}
	if !e.Profile.Renewed {
		all = append(all, scenario.ScriptExtend)
	}
	if e.subject.SharedMode {
		all = append(all, scenario.ScriptShared, scenario.ScriptReaders, scenario.ScriptCoReader)
	}
	if e.subject.Downgrades {
		all = append(all, scenario.ScriptDowngrade)
	}
	if e.subject.Reentrant {
		all = append(all, scenario.ScriptReenter)
	}
	return append(all, scenario.QueueScripts(e.subject.SharedMode)...)
}

// plan records the requests of the scripts without faults, and lists the probes.
func (e *engine) plan(ctx context.Context) error {
	scripts := e.scripts()
	runs, err := e.runEach(ctx, e.samples(filter(scripts, func(s scenario.Script) bool {
		return slices.ContainsFunc(stepPlans, func(p stepPlan) bool { return p.script == s })
	})...))
	if err != nil {
		return err
	}
	e.noteUnnamedRequests(runs)
	for _, script := range scripts {
		e.entries = append(e.entries, &entry{probe: scenario.Probe{Script: script}})
	}
	for _, p := range stepPlans {
		reached := filter(runs, func(r *harness.Result) bool {
			_, ok := findStep(r, p.step)
			return ok && r.Scenario.Probe.Script == p.script
		})
		switch {
		case len(reached) > 0:
			e.planStep(p, reached)
		case slices.Contains(scripts, p.script) && p.step != scenario.StepRenew: // not every lease can be renewed manually
			e.noteUnreached(p)
		}
	}
	e.entries = append(e.entries, &entry{probe: scenario.Probe{Script: scenario.ScriptBurst}}, &entry{probe: scenario.Probe{Script: scenario.ScriptTryBurst}})
	if len(e.Only) > 0 {
		e.entries = filter(e.entries, func(x *entry) bool {
			return slices.ContainsFunc(e.Only, func(prefix string) bool { return strings.HasPrefix(x.probe.Name(), prefix) })
		})
	}
	for _, prefix := range e.Only {
		unreached := e.Incomplete != "" && len(e.entries) > 0 // the prefix may name such a step, and the verdict is not ok anyway
		if !unreached && !slices.ContainsFunc(e.entries, func(x *entry) bool { return strings.HasPrefix(x.probe.Name(), prefix) }) {
			return fmt.Errorf("no probe has a name that begins with %s", prefix)
		}
	}
	return nil
}

// noteUnreached lists a step as not tested because its script ended before it, unless Only excludes it.
func (e *engine) noteUnreached(p stepPlan) {
	name := string(p.step) + "/"
	selects := func(prefix string) bool { return strings.HasPrefix(name, prefix) || strings.HasPrefix(prefix, name) }
	if len(e.Only) > 0 && !slices.ContainsFunc(e.Only, selects) {
		return
	}
	why := fmt.Sprintf("not reached, because the script %s ended early without a fault", p.script)
	e.noteNotTested(string(p.step), why)
	e.Incomplete = cmp.Or(e.Incomplete, fmt.Sprintf("the step %s was %s", p.step, why))
}

// noteNotTested adds to NotTested, which has one element for each reason.
func (e *engine) noteNotTested(what, why string) {
	if i := slices.IndexFunc(e.NotTested, func(n NotTested) bool { return n.Why == why }); i >= 0 {
		e.NotTested[i].What += ", " + what
	} else {
		e.NotTested = append(e.NotTested, NotTested{What: what, Why: why})
	}
}

// noteUnnamedRequests lists a check as not tested if it could not fail, because no request shows its lock.
func (e *engine) noteUnnamedRequests(runs []*harness.Result) {
	sent := false
	for _, r := range runs {
		i := slices.IndexFunc(r.History, isGrant)
		for _, q := range r.Requests {
			sent = true
			if i >= 0 && strings.Contains(q.Text, r.History[i].Lock) {
				return
			}
		}
	}
	if sent {
		e.NotTested = append(e.NotTested, NotTested{What: string(harness.RequestsContinue), Why: "no request shows the name of its lock"})
	}
}

// planStep adds the probes of a step, given runs of its script without faults.
func (e *engine) planStep(p stepPlan, runs []*harness.Result) {
	add := func(at scenario.Point, v variant) {
		e.entries = append(e.entries, &entry{probe: scenario.Probe{Script: p.script, Point: at, Fault: v.fault, Reaction: v.reaction}})
	}
	for _, f := range p.between {
		add(scenario.Point{Step: p.step}, variant{fault: f})
		if p.call == renewing && (f == scenario.Pause || f == scenario.Partition) {
			add(scenario.Point{Step: p.step}, variant{f, scenario.Leaves})
			add(scenario.Point{Step: p.step}, variant{f, scenario.Lookalike})
		}
	}
	points, requests := e.points(p, runs)
	call := Call{Step: p.step}
	for _, q := range requests {
		call.Ops = append(call.Ops, q.Op)
	}
	if len(points) == 0 || e.covered(call, p.like) {
		return
	}
	e.Calls = append(e.Calls, call)
	for i, at := range points {
		for _, v := range variants(p.call) {
			if v.fault == scenario.ErrorReply && requests[i].Opaque {
				e.unsupported[v.fault] = "the protocol is unknown or encrypted"
			}
			f, _ := scenario.Probe{Point: at, Fault: v.fault}.Injected(0)
			if f.Selector.Moment != fault.Applied || requests[i].Answered > 0 { // not every request has a reply
				add(at, v)
			}
		}
	}
}

// covered reports whether one of the given steps has the same operations as call.
func (e *engine) covered(call Call, like []scenario.Step) bool {
	ops := slices.Compact(slices.Clone(call.Ops))
	return slices.ContainsFunc(e.Calls, func(c Call) bool {
		return slices.Contains(like, c.Step) && (slices.Equal(c.Ops, call.Ops) || call.Step == scenario.StepTakeover && slices.Equal(slices.Compact(slices.Clone(c.Ops)), ops))
	})
}

// maxRepeats is how many requests with the same operation are probed in a step that polls or renews.
// The second may differ from the first, such as the check after a subscription; later ones do not.
const maxRepeats = 2

// points returns the requests of a step that occur in all runs, and notes if others occur in some. If none
// does, it returns those that any run suggests, so that their probes are either run or listed as not reached.
func (e *engine) points(p stepPlan, runs []*harness.Result) (points []scenario.Point, requests []wire.Request) {
	notPing := func(q wire.Request) bool { return !e.idleOps[q.Op] }
	var samples [][]wire.Request
	for _, r := range runs {
		samples = append(samples, filter(stepRequests(r, p.step), notPing))
	}
	first, last := samples[0], samples[len(samples)-1]
	points, requests = e.commonPoints(p, first, last)
	if len(points) > 0 {
		if !p.repeats && (len(points) < len(first) || len(points) < len(last)) {
			e.varying = append(e.varying, fmt.Sprintf("%s (%d and %d)", p.step, len(first), len(last)))
		}
		return points, requests
	}
	if p.call == renewing && p.repeats {
		samples = append(samples, filter(e.renewals, notPing))
	}
	for _, sample := range samples {
		if len(sample) > 0 {
			return e.commonPoints(p, sample, sample)
		}
	}
	return nil, nil
}

// commonPoints returns the requests that two samples of a step have in common.
func (e *engine) commonPoints(p stepPlan, first, last []wire.Request) (points []scenario.Point, requests []wire.Request) {
	seen, texts := map[string]int{}, map[string]bool{}
	for _, q := range first {
		op := q.Op
		if q.Opaque {
			op = ""
		}
		seen[op]++
		poll := p.repeats && (op != "" && seen[op] > maxRepeats || seen[op] > maxRepeats*maxRepeats || texts[q.Text] && !q.Opaque && q.Op == requests[len(requests)-1].Op)
		if seen[op] <= countOp(last, op) && !poll {
			texts[q.Text] = true
			requests = append(requests, q)
			points = append(points, scenario.Point{Step: p.step, Index: len(requests), Op: op, Nth: seen[op]})
		}
	}
	return points, requests
}

// countOp counts the requests that a fault aimed at op counts. An empty op selects all.
func countOp(requests []wire.Request, op string) int {
	return len(filter(requests, func(q wire.Request) bool { return op == "" || q.Op == op }))
}

// discountMisaimed marks a probe as not reached if it was aimed by position and a ping came first.
// The plan does not count pings, but the fault does, so it hit an earlier write than planned.
func (e *engine) discountMisaimed(r *harness.Result) {
	p := r.Scenario.Probe.Point
	if p.Nth == 0 || p.Op != "" || r.Outcome.Status != harness.ProbeOK {
		return
	}
	requests := stepRequests(r, p.Step)
	if slices.ContainsFunc(requests[:min(p.Nth, len(requests))], func(q wire.Request) bool { return e.idleOps[q.Op] }) {
		r.Outcome.Status, r.Outcome.Reason = harness.ProbeNotReached, "a ping came before that request"
	}
}
