package library

// This file plans the scripts without faults, and the probes with one fault. A site is a script
// whose last call is a step at which faults are injected. Each site is first run without a fault,
// to see which requests the victim sends in that step. Every fault is then planned at the start of
// the step and at each of those requests, which are called the points of the step.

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
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// abilities returns what the lock can do, which decides the calls that its scripts may make.
func (e *planner) abilities() script.Abilities {
	s := e.Subject
	m := e.Profile
	return script.Abilities{
		Shared:      s.SharedMode,
		Downgrades:  s.Downgrades,
		Reentrant:   s.Reentrant,
		ReadInWrite: s.ReadInWrite,
		Manual:      m.Manual,
		Closes:      m.Closes,
		Threads:     !m.SharedByThreads,
		Fixed:       !m.Renewed,
		Permanent:   m.Permanent,
	}
}

// planScripts plans the probes without faults: the generated scripts, shortest first, and then the
// hand-written ones. It returns the names of the sites.
func (e *planner) planScripts() (sites []string) {
	generated := script.Generate(e.abilities())
	for _, s := range script.Sites(e.abilities()) {
		sites = append(sites, s.String())
		generated = append(generated, s)
	}
	// The user may name a script that is longer than the generated ones, for example to repeat a
	// finding of an earlier exploration with a budget.
	for _, name := range e.Only {
		if s, err := script.Parse(name); err == nil && s.Legal(e.abilities()) {
			generated = append(generated, s)
		}
	}
	slices.SortStableFunc(generated, func(a, b script.Sequence) int { return len(a) - len(b) })
	for _, s := range generated {
		e.Add(script.Probe{Script: s.String()})
	}
	for _, s := range script.Scripts() {
		if s.Suits(e.contract(), e.Profile) {
			e.Add(script.Probe{Script: s.Name})
		}
	}
	return sites
}

// planFirstProbes measures the lock, runs the sites without faults, and plans all probes other than
// follow-ups. It returns the requests of an acquire of a free lock, which checkProxied needs. The
// result is nil if those requests vary between runs or are file calls.
func (e *planner) planFirstProbes(ctx context.Context) (acquire []request, err error) {
	if err := e.measure(ctx); err != nil {
		return nil, err
	}
	if e.Placement == executor.Shared { // such probes cost little, because they start no process
		e.RampUp()
	}
	sites := e.planScripts()
	// If only scripts without faults are selected, no fault needs the requests of the sites. Keep
	// just the first site, an acquire of a free lock, because checkProxied needs its requests.
	if len(e.Only) > 0 && !slices.ContainsFunc(e.Only, func(name string) bool { return e.Find(name) == nil }) {
		sites = sites[:1]
	}
	runs, err := e.sampleWithoutStalls(ctx, sites)
	if err != nil {
		return nil, err
	}
	e.noteProfile()
	e.NoteNoRequests(runs[0], "env.directory", e.Subject.Program != nil)
	e.noteUnnamedRequests(runs)
	e.noteRefusedCalls(runs)
	for i, name := range sites {
		if points, complete := e.planStep(name, ofScript(runs, name)); i == 0 && complete && !e.Profile.Files {
			acquire = points
		}
	}
	if err := e.Select(e.lookUp); err != nil {
		return nil, err
	}
	// If the lock of a crashed holder was never freed, the other probes do not wait for an expiry,
	// and may all pass. So the probe that reports the missing expiry must run, even if the user has
	// not selected it.
	if x := e.Find(script.Crashed); x != nil && e.Profile.Permanent {
		x.SetOptional(false)
	}
	// If two subjects are tested together, only the contender runs the second, and many probes do
	// not use the contender. So one probe in which the two subjects compete must run, even if the
	// user has not selected it.
	if x := e.Find("B.acquire+A.try"); x != nil && e.Scenario.OtherSubject != "" {
		x.SetOptional(false)
	}
	e.adoptSamples(ctx, runs)
	return acquire, nil
}

// sampleWithoutStalls is like sample, but repeats a script if the host stalled in all of its runs,
// because such runs may lack requests. It returns the runs of the last attempt at each script.
func (e *planner) sampleWithoutStalls(ctx context.Context, scripts []string) (runs []*executor.Result, err error) {
	for retry := 0; retry < workload.Attempts && len(scripts) > 0; retry++ {
		again, err := e.sample(ctx, retry, scripts...)
		if err != nil {
			return nil, err
		}
		settled := func(r *executor.Result) bool { return !slices.Contains(scripts, r.Scenario.Probe.Script) }
		runs = append(where(runs, settled), again...)
		scripts = where(scripts, func(name string) bool { return allStalled(ofScript(again, name)) })
	}
	if len(scripts) > 0 {
		e.Incomplete = cmp.Or(e.Incomplete, tooBusy)
	}
	return runs, nil
}

// adoptSamples counts samples as runs of their probes. The argument final has the samples of the
// sites. Those were made with the finished profile, so their probes need not run again.
//
// The other samples may have been timed by an incomplete profile, so their probes still run. But
// every sample is checked again with the finished profile. A sample that shows a violation is
// always adopted, because a later run might not show the violation again.
func (e *planner) adoptSamples(ctx context.Context, final []*executor.Result) {
	for _, r := range e.samples {
		x := e.Find(r.Scenario.Probe.Script)
		if x == nil || x.Is(executor.ProbeViolation) {
			continue
		}
		r.Params.Profile = new(e.Profile)
		workload.Judge(ctx, r)
		isFinal := slices.Contains(final, r)
		if r.Outcome.Status == executor.ProbeViolation || isFinal && !x.Decided() {
			e.Adopt(r)
		}
		if !isFinal && x.Ran() && !x.Optional() {
			e.Repeat(x)
		}
	}
}

// noteUnreached records that the named script ended before it reached the given step, although
// there was no fault. The step is then not tested, and the exploration is incomplete. It does
// nothing if Only leaves the step out anyway.
func (e *planner) noteUnreached(name, step string) {
	prefix := step + "/"
	selects := func(only string) bool { return strings.HasPrefix(prefix, only) || strings.HasPrefix(only, prefix) }
	if len(e.Only) > 0 && !slices.ContainsFunc(e.Only, selects) {
		return
	}
	why := fmt.Sprintf("not reached, because the script %s ended early without a fault", name)
	e.NoteNotTested(step, why)
	e.Incomplete = cmp.Or(e.Incomplete, fmt.Sprintf("the step %s was %s", step, why))
}

// noteRefusedCalls looks for a run in which the lock refused to give a read lock to the holder of
// the write lock. A correct lock may refuse that call, which is then listed as not tested.
func (e *planner) noteRefusedCalls(runs []*executor.Result) {
	refused := func(ev history.Event) bool { return ev.Op == history.OpReenter && ev.Phase == history.Info }
	if slices.ContainsFunc(runs, func(r *executor.Result) bool { return slices.ContainsFunc(r.History, refused) }) {
		e.NoteNotTested(script.VerbReadInWrite,
			"the lock refuses a read inside a write; clear the adapter's ability read_in_write to save time")
	}
}

// noteUnnamedRequests lists the check verdict.RequestsContinue as not tested if the runs have
// requests, but no request contains the name of its lock. That check looks for requests that go on
// after a release, and recognizes them by the lock's name. Without the name it could never fail.
func (e *planner) noteUnnamedRequests(runs []*executor.Result) {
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
		e.NoteNotTested(string(verdict.RequestsContinue), "no request shows the name of its lock")
	}
}

// planStep plans the probes of the named site, given the site's runs without faults. It returns the
// points of the site's step. The second result is false if the runs sent further requests in that
// step, which are not probed.
func (e *planner) planStep(name string, runs []*executor.Result) (points []request, complete bool) {
	step := script.Probe{Script: name}.FindStep()
	call := workload.Call{Step: step.Name, Site: step}
	// Several sites may have steps of the same name. The probes of the first such site are named
	// after the step, and those of the later sites after their script.
	first := e.scriptOf[step.Name] == ""
	if !first {
		call.Step = name
	}
	e.scriptOf[call.Step] = name
	runs = where(runs, func(r *executor.Result) bool {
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
	// A request is known, and not probed again, if an earlier site has the same step with the same
	// requests. If onlyNew is true, a request is also known if an earlier site sends the same
	// operation in the same kind of call.
	onlyNew := step.Secondary || !first && step.Repeats
	if e.Profile.Files && step.Name == script.StepAcquire {
		// An operation says little about a file call. A takeover may remove a stale file with the same
		// operation with which every acquire removes a temporary one.
		onlyNew = false
	}
	before := e.Coverage.Requests
	for i, at := range points {
		known := slices.ContainsFunc(e.Calls, func(c workload.Call) bool {
			sameOps := slices.Equal(c.Ops, call.Ops) || at.File && sameFileCalls(c.Ops, call.Ops)
			sameStep := c.Site.Name == step.Name && sameOps
			hasRequest := c.Site.Call == step.Call && slices.Contains(c.Ops, at.Op)
			return sameStep || onlyNew && hasRequest
		})
		if !known || i == 0 {
			e.planPoint(script.Probe{Script: name, Point: script.Point{Step: call.Step, Index: i + 1}}, at, known)
		}
		if !known {
			e.Coverage.Requests++
		}
	}
	if e.Coverage.Requests > before {
		e.Calls = append(e.Calls, call)
	}
	if !complete && !step.Repeats && e.Coverage.Requests > before {
		e.NoteNotTested(call.Step, "no fault was injected at the requests that occur only now and then")
	}
	return points, complete
}

// A request is a point of a step. It has a request of the victim, and the position of that request
// among those with the same operation in the step, counted from 1. The zero request stands for the
// start of the step.
type request struct {
	wire.Request
	nth int
}

// trigger returns the trigger of a fault that fires at q.
func (q request) trigger() fault.Trigger { return fault.Trigger{Op: q.Op, Nth: q.nth} }

// planPoint plans a probe for each fault and reaction at p.Point, where the victim sends the
// request q. The argument known is true if an earlier site has the same point. Probes are then
// planned only if the step is a hold, and only for the faults that inEveryHold accepts.
func (e *planner) planPoint(p script.Probe, q request, known bool) {
	step := p.FindStep()
	for p.Fault, p.Reaction = range e.faultsAt(step, q) {
		if !known || step.Holds() && inEveryHold(p) {
			e.Add(p)
		}
	}
}

// inEveryHold reports whether the fault of p is injected even in a hold whose requests are known
// from an earlier site. A few faults are repeated in every hold, because there are several ways to
// get a lease, such as a try and a wait. A library may start its renewals and its loss signal
// separately for each way, and may forget to start them for one way.
func inEveryHold(p script.Probe) bool {
	if p.Fault.AtRequest() {
		return p.Fault.Effect == fault.ResetRequest
	}
	return p.Fault.Effect == fault.Partition && p.Reaction != script.Long
}

// faultsAt is like step.Faults, without the faults that cannot fire at q or would add nothing
// there. If q is in an unknown protocol, no reply to it can be forged, so the faults that need a
// forged reply are recorded as unsupported.
func (e *planner) faultsAt(step script.Step, q request) iter.Seq2[fault.Fault, script.Reaction] {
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
				e.Unsupported[string(f.Effect)] = "the protocol is unknown"
			}
			if !yield(f, reaction) {
				return
			}
		}
	}
}

// points returns the requests that a step has in both the first and the last of the runs. The
// second result reports whether those two runs have no other requests in the step. If they have
// none in common, points returns the requests of one run, unless the step is Secondary. The probes
// at those requests are then either played or listed as not reached, and are not silently dropped.
func (e *planner) points(step script.Step, runs []*executor.Result) (points []request, complete bool) {
	first, last := stepRequests(runs[0], step.Name), stepRequests(runs[len(runs)-1], step.Name)
	points = commonPoints(step, first, last)
	complete = len(points) == len(first) && len(points) == len(last)
	for _, sample := range [][]wire.Request{first, last} {
		if len(points) == 0 && !step.Secondary {
			points = commonPoints(step, sample, sample)
		}
	}
	// A site holds the lock only briefly, and a later renewal may use another operation. So add the
	// operations that were seen only in the samples of script.Hold, which holds the lock for longer.
	longHold := script.Probe{Script: script.Hold}.Calls()
	likeLongHold := step.Name == script.StepHold && runs[0].Scenario.Probe.Calls().Contains(longHold)
	if n := len(e.laterRenewals); likeLongHold && n > 0 {
		for _, later := range commonPoints(step, e.laterRenewals[0], e.laterRenewals[n-1]) {
			if !slices.ContainsFunc(points, func(known request) bool { return known.Op == later.Op }) {
				points = append(points, later)
			}
		}
	}
	return points, complete
}

const (
	// maxRepeats is how many requests with the same operation are probed in a step that polls or
	// renews. The second request may have another purpose than the first: a waiter may check the
	// lock again after it has subscribed to releases. Later requests only repeat the second.
	maxRepeats = 2
	// maxOpaqueRepeats replaces maxRepeats in an unknown protocol. It is greater because all requests
	// then have the same operation, and are known only by their position.
	maxOpaqueRepeats = 4
)

// commonPoints returns the requests that two samples of a step have in common. In a step that polls
// or renews, it leaves out the requests that only repeat an earlier one.
func commonPoints(step script.Step, first, last []wire.Request) (points []request) {
	seen := map[string]int{}   // the number of requests with each operation so far
	texts := map[string]bool{} // the texts of the points so far
	for _, q := range first {
		seen[q.Op]++
		poll := seen[q.Op] > maxRepeats || texts[q.Text] && q.Op == points[len(points)-1].Op
		if q.Opaque {
			poll = seen[q.Op] > maxOpaqueRepeats
		}
		inLast := len(where(last, func(other wire.Request) bool { return other.Op == q.Op }))
		if seen[q.Op] <= inLast && (!poll || !step.Repeats) {
			texts[q.Text] = true
			points = append(points, request{q, seen[q.Op]})
		}
	}
	return points
}
