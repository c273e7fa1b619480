package explore

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// abilities returns what scripts are generated from.
func (e *engine) abilities() script.Abilities {
	s, m := e.subject, e.Profile
	return script.Abilities{
		Shared: s.SharedMode, Downgrades: s.Downgrades, Reentrant: s.Reentrant, ReadInWrite: s.ReadInWrite,
		Manual: m.Manual, Closes: m.Closes, Threads: !m.SharedByThreads, Fixed: !m.Renewed, Permanent: m.Permanent,
	}
}

// planScripts lists the probes without faults, shortest first, and returns the scripts in which faults begin.
func (e *engine) planScripts() (sites []string) {
	generated := script.Generate(e.abilities())
	for _, s := range script.Sites(e.abilities()) {
		sites, generated = append(sites, s.String()), append(generated, s)
	}
	for _, name := range e.Only { // a run with a budget may have shown it
		if s, err := script.Parse(name); err == nil && s.Legal(e.abilities()) {
			generated = append(generated, s)
		}
	}
	slices.SortStableFunc(generated, func(a, b script.Sequence) int { return len(a) - len(b) })
	for _, s := range generated {
		e.add(script.Probe{Script: s.String()})
	}
	for _, s := range script.Scripts() {
		if s.Suits(e.contract(), e.Profile) {
			e.add(script.Probe{Script: s.Name})
		}
	}
	return sites
}

// plan measures the lock, records the requests of the scripts without faults, and lists the probes. It returns the
// requests of a plain acquire, unless they vary or pass through no proxy.
func (e *engine) plan(ctx context.Context) (acquire []request, err error) {
	if err := e.measure(ctx); err != nil {
		return nil, err
	}
	if e.placement == executor.Shared { // such probes cost little
		e.queue.window.widen()
	}
	sites := e.planScripts()
	if len(e.Only) > 0 && !slices.ContainsFunc(e.Only, func(name string) bool { return e.named[name] == nil }) {
		sites = sites[:1] // no probe has a fault, but checkProxied needs one
	}
	runs, err := e.sampleWithoutStalls(ctx, sites)
	if err != nil {
		return nil, err
	}
	e.noteProfile()
	e.noteNoRequests(runs[0], "env.directory")
	e.noteUnnamedRequests(runs)
	e.noteRefusedCalls(runs)
	for i, name := range sites {
		if points, complete := e.planStep(name, ofScript(runs, name)); i == 0 && complete && !e.Profile.Files {
			acquire = points
		}
	}
	if err := e.selectEntries(); err != nil {
		return nil, err
	}
	// If the lock of a crashed holder was never freed, the other probes do not wait for an expiry, and may all pass.
	if x := e.named[script.Crashed]; x != nil && e.Profile.Permanent {
		x.optional = false
	}
	// Only the contender runs the other of two subjects, and many probes do not use it.
	if x := e.named["B.acquire+A.try"]; x != nil && e.Scenario.OtherSubject != "" {
		x.optional = false
	}
	e.adoptSamples(ctx, runs)
	return acquire, nil
}

// sampleWithoutStalls is like sample, but repeats the scripts whose runs have all stalled, and so may lack requests.
func (e *engine) sampleWithoutStalls(ctx context.Context, scripts []string) (runs []*executor.Result, err error) {
	for retry := 0; retry < attempts && len(scripts) > 0; retry++ {
		again, err := e.sample(ctx, retry, scripts...)
		if err != nil {
			return nil, err
		}
		runs = append(filter(runs, func(r *executor.Result) bool { return !slices.Contains(scripts, r.Scenario.Probe.Script) }), again...)
		scripts = filter(scripts, func(name string) bool { return allStalled(ofScript(again, name)) })
	}
	if len(scripts) > 0 {
		e.Incomplete = cmp.Or(e.Incomplete, tooBusy)
	}
	return runs, nil
}

// adoptSamples makes the final runs without faults count for their probes. Those made before the profile was known
// are checked again. Their probes are still run, but a violation in them is not forgotten.
func (e *engine) adoptSamples(ctx context.Context, final []*executor.Result) {
	for _, r := range e.samples {
		x := e.named[r.Scenario.Probe.Script]
		if x == nil || x.is(executor.ProbeViolation) {
			continue
		}
		r.Params.Profile = new(e.Profile)
		judge(ctx, r)
		isFinal := slices.Contains(final, r)
		if r.Outcome.Status == executor.ProbeViolation || isFinal && !slices.ContainsFunc(x.runs, run.decided) {
			e.adopt(r)
		}
		if !isFinal && len(x.runs) > 0 && !x.optional {
			e.enqueue(x)
		}
	}
}

// noteUnreached lists a step as not tested because its script ended before it, unless Only excludes it.
func (e *engine) noteUnreached(name, step string) {
	prefix := step + "/"
	selects := func(only string) bool { return strings.HasPrefix(prefix, only) || strings.HasPrefix(only, prefix) }
	if len(e.Only) > 0 && !slices.ContainsFunc(e.Only, selects) {
		return
	}
	why := fmt.Sprintf("not reached, because the script %s ended early without a fault", name)
	e.noteNotTested(step, why)
	e.Incomplete = cmp.Or(e.Incomplete, fmt.Sprintf("the step %s was %s", step, why))
}

// noteRefusedCalls lists a read inside a write as not tested if the lock refuses it, as it may.
func (e *engine) noteRefusedCalls(runs []*executor.Result) {
	refused := func(ev history.Event) bool { return ev.Op == history.OpReenter && ev.Phase == history.Info }
	if slices.ContainsFunc(runs, func(r *executor.Result) bool { return slices.ContainsFunc(r.History, refused) }) {
		e.noteNotTested(script.VerbReadInWrite, "the lock refuses a read inside a write; clear the adapter's ability read_in_write to save time")
	}
}

// noteUnnamedRequests lists a check as not tested if it could not fail, because no request shows its lock.
func (e *engine) noteUnnamedRequests(runs []*executor.Result) {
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
		e.noteNotTested(string(verdict.RequestsContinue), "no request shows the name of its lock")
	}
}

// planStep adds the probes of a script's step, given runs without faults. It returns the requests of the step,
// and whether the runs had no others.
func (e *engine) planStep(name string, runs []*executor.Result) (points []request, complete bool) {
	step := script.Probe{Script: name}.FindStep()
	call := Call{Step: step.Name, step: step}
	first := e.scriptOf[step.Name] == ""
	if !first {
		call.Step = name
	}
	e.scriptOf[call.Step] = name
	runs = filter(runs, func(r *executor.Result) bool {
		_, reached := findStep(r, step.Name)
		return reached
	})
	if len(runs) == 0 {
		e.noteUnreached(name, call.Step)
		return nil, false
	}
	e.planPoint(script.Probe{Script: name, Point: script.Point{Step: call.Step}}, request{}, !first)
	points, complete = e.points(step, runs)
	for _, q := range points {
		call.Ops = append(call.Ops, q.Op)
	}
	onlyNew := step.Secondary || !first && step.Repeats
	if e.Profile.Files && step.Name == script.StepAcquire {
		onlyNew = false // a takeover may remove a stale file by the operation with which any acquire removes a temporary one
	}
	aimed := e.Coverage.Requests
	for i, at := range points {
		known := slices.ContainsFunc(e.Calls, func(c Call) bool {
			sameOps := slices.Equal(c.Ops, call.Ops) || at.File && sameFileCalls(c.Ops, call.Ops)
			sameStep := c.step.Name == step.Name && sameOps
			hasRequest := c.step.Call == step.Call && slices.Contains(c.Ops, at.Op)
			return sameStep || onlyNew && hasRequest
		})
		if !known || i == 0 {
			e.planPoint(script.Probe{Script: name, Point: script.Point{Step: call.Step, Index: i + 1}}, at, known)
		}
		if !known {
			e.Coverage.Requests++
		}
	}
	if e.Coverage.Requests > aimed {
		e.Calls = append(e.Calls, call)
	}
	if !complete && !step.Repeats && e.Coverage.Requests > aimed {
		e.noteNotTested(call.Step, "no fault was injected at the requests that occur only now and then")
	}
	return points, complete
}

// A request is one of the victim's in a step, and the nth there with its operation. The zero request stands for
// the start of the step.
type request struct {
	wire.Request
	nth int
}

func (q request) trigger() fault.Trigger { return fault.Trigger{Op: q.Op, Nth: q.nth} }

// planPoint adds a probe for each fault and reaction at the point of p, where the request is q.
func (e *engine) planPoint(p script.Probe, q request, known bool) {
	step := p.FindStep()
	for p.Fault, p.Reaction = range e.faultsAt(step, q) {
		if !known || step.Holds() && inEveryHold(p) {
			e.add(p)
		}
	}
}

// inEveryHold reports whether the fault of p is also injected in a hold whose requests are known from an earlier
// script. A library may start its renewals and its loss signal separately for each way to get a lease.
func inEveryHold(p script.Probe) bool {
	if p.Fault.AtRequest() {
		return p.Fault.Effect == fault.ResetRequest
	}
	return p.Fault.Effect == fault.Partition && p.Reaction != script.Long
}

// faultsAt is like step.Faults, without those that cannot fire at q.
func (e *engine) faultsAt(step script.Step, q request) iter.Seq2[fault.Fault, script.Reaction] {
	return func(yield func(fault.Fault, script.Reaction) bool) {
		for f, reaction := range step.Faults(q.trigger(), limits.NewTiming(e.Profile, e.Scenario.TTL.D()).Period) {
			unanswered := f.FiresAt() == fault.Applied && q.Answered == 0
			if unanswered || faulttable.Describe(f.Effect).NeedsProtocol && !q.Conflicts {
				continue
			}
			if faulttable.Describe(f.Effect).Answers && q.Infallible {
				continue
			}
			if q.File && isPassive(q.Op) && !hitsPassiveCalls(f.Effect) {
				continue
			}
			if faulttable.Describe(f.Effect).Answers && q.Opaque {
				e.unsupported[string(f.Effect)] = "the protocol is unknown"
			}
			if !yield(f, reaction) {
				return
			}
		}
	}
}

// points returns the requests of a step that occur in all runs, and whether there are no others. If none does,
// it returns those that any run suggests, so that their probes are either run or listed as not reached.
func (e *engine) points(step script.Step, runs []*executor.Result) (points []request, complete bool) {
	first, last := stepRequests(runs[0], step.Name), stepRequests(runs[len(runs)-1], step.Name)
	points = commonPoints(step, first, last)
	complete = len(points) == len(first) && len(points) == len(last)
	for _, sample := range [][]wire.Request{first, last} {
		if len(points) == 0 && !step.Secondary {
			points = commonPoints(step, sample, sample)
		}
	}
	likeLongHold := step.Name == script.StepHold && runs[0].Scenario.Probe.Calls().Contains(script.Probe{Script: script.Hold}.Calls())
	if n := len(e.laterRenewals); likeLongHold && n > 0 { // a later renewal may differ
		for _, later := range commonPoints(step, e.laterRenewals[0], e.laterRenewals[n-1]) {
			if !slices.ContainsFunc(points, func(known request) bool { return known.Op == later.Op }) {
				points = append(points, later)
			}
		}
	}
	return points, complete
}

// maxRepeats is how many requests with the same operation are probed in a step that polls or renews. The
// second may differ from the first, such as the check after a subscription; later ones do not. In an unknown
// protocol all requests have one operation, and so are known only by their position.
const maxRepeats, maxOpaqueRepeats = 2, 4

// commonPoints returns the requests that two samples of a step have in common.
func commonPoints(step script.Step, first, last []wire.Request) (points []request) {
	seen, texts := map[string]int{}, map[string]bool{}
	for _, q := range first {
		seen[q.Op]++
		poll := seen[q.Op] > maxRepeats || texts[q.Text] && q.Op == points[len(points)-1].Op
		if q.Opaque {
			poll = seen[q.Op] > maxOpaqueRepeats
		}
		inLast := len(filter(last, func(other wire.Request) bool { return other.Op == q.Op }))
		if seen[q.Op] <= inLast && (!poll || !step.Repeats) {
			texts[q.Text] = true
			points = append(points, request{q, seen[q.Op]})
		}
	}
	return points
}
