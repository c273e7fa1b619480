package probe

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/drive"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/wire"
)

// plan records the requests of the scripts without faults, and lists the probes.
func (e *engine) plan(ctx context.Context) error {
	scripts := filter(script.Scripts(), func(s script.Script) bool {
		return !slices.ContainsFunc(s.Needs, func(c script.Condition) bool { return drive.Has(e.subject, e.Profile, c.State) == c.Negated })
	})
	var stepped []string
	for _, s := range scripts {
		e.entries = append(e.entries, &entry{probe: script.Probe{Script: s.Name}})
		if len(s.Steps()) > 0 {
			stepped = append(stepped, s.Name)
		}
	}
	runs, err := e.sampleCalmly(ctx, stepped)
	if err != nil {
		return err
	}
	e.noteProfile()
	e.noteUnnamedRequests(runs)
	var acquire []script.Point
	for _, s := range scripts {
		for _, step := range s.Steps() {
			points, complete := e.planStep(s.Name, step, ofScript(runs, s.Name))
			if step.Name == script.StepAcquire && complete {
				acquire = points
			}
		}
	}
	planned := e.entries
	if err := e.selectEntries(); err != nil {
		return err
	}
	e.adoptSamples(ctx, planned, runs)
	return e.checkProxied(ctx, acquire)
}

// sampleCalmly is like sample, but repeats the scripts whose runs have all stalled, and so may lack requests.
func (e *engine) sampleCalmly(ctx context.Context, scripts []string) (runs []*harness.Result, err error) {
	for i := 0; i < retries && len(scripts) > 0; i++ {
		again, err := e.sample(ctx, scripts...)
		if err != nil {
			return nil, err
		}
		runs = append(filter(runs, func(r *harness.Result) bool { return !slices.Contains(scripts, r.Scenario.Probe.Script) }), again...)
		scripts = filter(scripts, func(name string) bool { return allStalled(ofScript(again, name)) })
	}
	if len(scripts) > 0 {
		e.Incomplete = cmp.Or(e.Incomplete, tooBusy)
	}
	return runs, nil
}

// adoptSamples makes the final runs without faults the results of their probes. Those made before the profile
// was known are checked again. Their probes are still run, but a violation in them is not forgotten.
func (e *engine) adoptSamples(ctx context.Context, planned []*entry, final []*harness.Result) {
	for _, r := range e.samples {
		i := slices.IndexFunc(planned, func(x *entry) bool { return x.probe.Name() == r.Scenario.Probe.Script })
		if i < 0 || planned[i].is(harness.ProbeViolation) {
			continue
		}
		r.Params.Profile = new(e.Profile)
		judge(ctx, r)
		switch x, violates := planned[i], r.Outcome.Status == harness.ProbeViolation; {
		case violates && !slices.Contains(e.entries, x) && e.Seen == nil: // later ones tend to contain the first
			e.Seen = append(e.Seen, fmt.Sprintf("%s in %s, which ran only to measure the lock", kindText(r.Verdict.Symptoms[0]), x.probe.Name()))
		case slices.Contains(final, r) && (violates || !x.decided()):
			x.result = r
		case violates:
			x.standing = r
		}
	}
}

// selectEntries keeps the entries that Only selects.
func (e *engine) selectEntries() error {
	if len(e.Only) == 0 {
		return nil
	}
	selected := map[*entry]bool{}
	for _, name := range e.Only {
		step, rest, _ := strings.Cut(name, "/")
		_, variant, _ := strings.Cut(rest, "/")
		// The request that a name refers to may be gone from a version that has been fixed.
		selectors := []func(p script.Probe) bool{
			func(p script.Probe) bool { return p.Name() == name },
			func(p script.Probe) bool { return strings.HasPrefix(p.Name(), name) || p.Fault == name },
			func(p script.Probe) bool { return p.Point.Step == step && strings.HasSuffix(p.Name(), "/"+variant) },
			func(p script.Probe) bool { return isProbeName(step, variant) && p.Script == scriptOf(step) },
		}
		for i, selects := range selectors {
			found := filter(e.entries, func(x *entry) bool { return selects(x.probe) })
			for _, x := range found {
				selected[x] = true
			}
			if len(found) > 0 && i > 1 {
				e.note(fmt.Sprintf("this lock has no request for the probe %s, so the nearest ones were run", name))
			}
			if len(found) > 0 {
				break
			}
			if i == len(selectors)-1 && e.Incomplete == "" { // or the name may be of a step that was not reached
				return fmt.Errorf("no probe has a name that begins with %s", name)
			}
		}
	}
	e.entries = filter(e.entries, func(x *entry) bool { return selected[x] })
	return nil
}

// scriptOf returns the name of the script that has a step, or "".
func scriptOf(step string) string {
	for _, s := range script.Scripts() {
		if slices.ContainsFunc(s.Steps(), func(s script.Step) bool { return s.Name == step }) {
			return s.Name
		}
	}
	return ""
}

// isProbeName reports whether some lock may have a probe with that step, and that fault and reaction.
func isProbeName(step, variant string) bool {
	name, reaction, _ := strings.Cut(variant, "/")
	p := script.Probe{Script: scriptOf(step), Fault: name, Reaction: script.Reaction(reaction), Point: script.Point{Index: 1, Nth: 1}}
	return p.Validate() == nil
}

// noteUnreached lists a step as not tested because its script ended before it, unless Only excludes it.
func (e *engine) noteUnreached(name string, step script.Step) {
	prefix := step.Name + "/"
	selects := func(only string) bool { return strings.HasPrefix(prefix, only) || strings.HasPrefix(only, prefix) }
	if step.Optional || len(e.Only) > 0 && !slices.ContainsFunc(e.Only, selects) {
		return
	}
	why := fmt.Sprintf("not reached, because the script %s ended early without a fault", name)
	e.noteNotTested(step.Name, why)
	e.Incomplete = cmp.Or(e.Incomplete, fmt.Sprintf("the step %s was %s", step.Name, why))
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
		e.noteNotTested(string(linearizability.RequestsContinue), "no request shows the name of its lock")
	}
}

// planStep adds the probes of a step, given runs of its script without faults. It returns the requests that
// it aims at, and whether the runs had no others.
func (e *engine) planStep(name string, step script.Step, runs []*harness.Result) (points []script.Point, complete bool) {
	runs = filter(runs, func(r *harness.Result) bool {
		_, reached := findStep(r, step.Name)
		return reached
	})
	if len(runs) == 0 {
		e.noteUnreached(name, step)
		return nil, false
	}
	e.planPoint(name, step, script.Point{Step: step.Name}, wire.Request{})
	points, requests, complete := e.points(step, runs)
	call := Call{Step: step.Name}
	for _, q := range requests {
		call.Ops = append(call.Ops, q.Op)
	}
	if len(points) == 0 || e.covered(call, step) {
		return points, complete
	}
	e.Calls = append(e.Calls, call)
	for i, at := range points {
		e.planPoint(name, step, at, requests[i])
	}
	return points, complete
}

// planPoint adds a probe for each fault that can begin at a point, and each of its reactions.
func (e *engine) planPoint(name string, step script.Step, at script.Point, q wire.Request) {
	for _, f := range script.Faults() {
		for _, site := range f.Sites {
			unanswered := site.Inject.Selector.Moment == fault.Applied && q.Answered == 0
			if site.AtRequest() != (at.Index > 0) || !site.Selects(step) || unanswered {
				continue
			}
			if site.Inject.Kind == fault.TargetedReject && q.Opaque {
				e.unsupported[f.Name] = "the protocol is unknown"
			}
			for i := range max(1, len(site.Reactions)) {
				p := script.Probe{Script: name, Point: at, Fault: f.Name}
				if site.Reactions != nil {
					p.Reaction = site.Reactions[i]
				}
				e.entries = append(e.entries, &entry{probe: p})
			}
		}
	}
}

// covered reports whether an earlier step like this one has the same operations as call.
func (e *engine) covered(call Call, step script.Step) bool {
	distinct := func(ops []string) []string {
		if step.Repeats {
			return slices.Compact(slices.Clone(ops))
		}
		return ops
	}
	return slices.ContainsFunc(e.Calls, func(c Call) bool {
		return slices.Contains(step.Like, c.Step) && slices.Equal(distinct(c.Ops), distinct(call.Ops))
	})
}

// points returns the requests of a step that occur in all runs, and whether there are no others. If none does,
// it returns those that any run suggests, so that their probes are either run or listed as not reached.
func (e *engine) points(step script.Step, runs []*harness.Result) (points []script.Point, requests []wire.Request, complete bool) {
	first, last := stepRequests(runs[0], step.Name), stepRequests(runs[len(runs)-1], step.Name)
	points, requests = commonPoints(step, first, last)
	complete = len(points) == len(first) && len(points) == len(last)
	if !complete && !step.Repeats {
		e.note(fmt.Sprintf("the step %s had %d and %d requests; only those that always occur were probed", step.Name, len(first), len(last)))
	}
	samples := [][]wire.Request{first, last}
	if step.Call == script.Renewing && step.Repeats {
		samples = append(samples, e.renewals)
	}
	for _, sample := range samples {
		if len(points) == 0 {
			points, requests = commonPoints(step, sample, sample)
		}
	}
	return points, requests, complete
}

// maxRepeats is how many requests with the same operation are probed in a step that polls or renews. The
// second may differ from the first, such as the check after a subscription; later ones do not. In an unknown
// protocol all requests have one operation, and so are known only by their position.
const maxRepeats, maxOpaqueRepeats = 2, 4

// commonPoints returns the requests that two samples of a step have in common.
func commonPoints(step script.Step, first, last []wire.Request) (points []script.Point, requests []wire.Request) {
	seen, texts := map[string]int{}, map[string]bool{}
	for _, q := range first {
		seen[q.Op]++
		poll := seen[q.Op] > maxRepeats || texts[q.Text] && q.Op == requests[len(requests)-1].Op
		if q.Opaque {
			poll = seen[q.Op] > maxOpaqueRepeats
		}
		inLast := len(filter(last, func(other wire.Request) bool { return other.Op == q.Op }))
		if seen[q.Op] <= inLast && (!poll || !step.Repeats) {
			texts[q.Text] = true
			requests = append(requests, q)
			points = append(points, script.Point{Step: step.Name, Index: len(requests), Op: q.Op, Nth: seen[q.Op]})
		}
	}
	return points, requests
}
