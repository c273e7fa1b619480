package library

// This file plans the scripts without faults, and the probes with one fault. It uses these terms:
//
//   - A site is a script into which faults are injected, always during its last call. That call is
//     the site's step, such as the step "release" of "A.acquire+A.release". Each site is first run
//     without a fault, to see which requests the victim sends in that step.
//   - A point is a place in that step at which faults are planned: the start of the step, or one of
//     the victim's requests.
//   - An operation is the type of a request, such as GET or DEL.
//   - A file call is a system call on a file. For a lock that lives in files, file calls take the
//     place of requests.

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
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// abilities returns what the lock can do, which decides the calls that its scripts may make.
func (e *planner) abilities() script.Abilities { return e.abilitiesWith(e.Profile) }

// abilitiesWith is like abilities, for the profile m.
func (e *planner) abilitiesWith(m history.Profile) script.Abilities {
	s := e.Subject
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
	// Also plan any script that the user has named (e.Only), even if it is longer than the generated
	// ones. The user may have the name from an earlier exploration, which had spare time to try
	// longer scripts.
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
		if s.Suits(e.Profile) {
			e.Add(script.Probe{Script: s.Name})
		}
	}
	return sites
}

// planFirstProbes measures the lock, runs the sites without faults, and plans the probes with at
// most one fault. Probes with a continuation or a second fault are planned later.
//
// It returns the requests that an acquire of a free lock sends. checkProxied uses them to test that
// the lock's requests go through the proxy. The result is nil if those requests vary between runs,
// or if they are file calls.
func (e *planner) planFirstProbes(ctx context.Context) (acquire []request, err error) {
	if err := e.measure(ctx); err != nil {
		return nil, err
	}
	e.Measured = true
	// The scripts are planned once to see which sites the user's selection needs. An early plan then keeps the
	// host busy while those are sampled. The whole plan must start empty, because its order decides the IDs.
	e.Replan(workload.Guess{})
	sites := e.neededSites(e.planScripts())
	e.planEarly(workload.Guess{Profile: e.Profile}, ofScript(e.samples, script.Once)[0])
	e.Measuring("the requests of each call")
	runs, err := e.sampleWithoutStalls(ctx, sites)
	if err != nil {
		return nil, err
	}
	e.Replan(workload.Guess{})
	e.planScripts()
	e.noteProfile()
	e.NoteNoRequests(runs[0], "env.directory", e.Subject.Program != nil)
	e.noteUnnamedRequests(runs)
	e.noteRefusedCalls(runs)
	e.noteMissingConflicts(runs)
	for i, name := range sites {
		if points, complete := e.planStep(name, ofScript(runs, name)); i == 0 && complete && !e.Profile.Files {
			acquire = points
		}
	}
	if err := e.Select(e.lookUp); err != nil {
		return nil, err
	}
	// Profile.Permanent means that the lock of a crashed holder was not freed. All other probes take
	// that as given, and may pass. Only the probe that plays script.Crashed reports it as a problem,
	// so run that probe even if the user has not selected it. A lease that is declared permanent is
	// left to e.testLeaseKind.
	if x := e.Find(script.Crashed); x != nil && e.Profile.Permanent && e.contract().Lease != history.Permanent {
		x.SetOptional(false)
	}
	// The user may test two subjects against each other (Scenario.OtherSubject). The contender then
	// runs the second subject. Many probes do not use the contender, so a selection of probes might
	// never test that subject. Therefore always run one probe in which the two subjects compete.
	if x := e.Find("B.acquire+A.try"); x != nil && e.Scenario.OtherSubject != "" {
		x.SetOptional(false)
	}
	return acquire, nil
}

// sampleWithoutStalls runs the scripts without a fault, as e.sample does. If the host stalled in
// every run of a script, it tries that script again, because such runs may lack requests. It
// returns the runs of the last attempt at each script.
func (e *planner) sampleWithoutStalls(ctx context.Context, scripts []string) (runs []*executor.Result, err error) {
	for retry := 0; retry < workload.Attempts && len(scripts) > 0; retry++ {
		again, err := e.sample(ctx, retry, scripts...)
		if err != nil {
			return nil, err
		}
		settled := func(r *executor.Result) bool { return !slices.Contains(scripts, r.Scenario.Probe.Script) }
		runs = append(filter(runs, settled), again...)
		scripts = filter(scripts, func(name string) bool { return allStalled(ofScript(again, name)) })
	}
	// These scripts stalled in every run of every attempt.
	if len(scripts) > 0 {
		e.Incomplete = cmp.Or(e.Incomplete, tooBusy)
	}
	return runs, nil
}

// noteUnreached records that the named script ended before it reached the given step, although
// there was no fault. The step is then not tested, and the exploration is incomplete. Nothing is
// recorded if the user's selection (e.Only) leaves the step out anyway.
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

// noteMissingConflicts lists the faults that forge an error for contention as not tested, if the runs have
// requests to a real server, and none of them can get such an error. faultsAt plans no probes for them then.
func (e *planner) noteMissingConflicts(runs []*executor.Result) {
	sent := false
	for _, r := range runs {
		for _, q := range r.Requests {
			if q.Conflicts {
				return
			}
			sent = sent || q.Connection > 0
		}
	}
	for _, effect := range fault.Effects() {
		if sent && effect.Info().NeedsProtocol {
			e.NoteNotTested(string(effect), workload.NotInProtocol)
		}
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
// requests at which the site's step can be probed, and whether those are all of the step's requests
// (see planner.points). If no run reached that step, it returns nil and false.
func (e *planner) planStep(name string, runs []*executor.Result) (points []request, complete bool) {
	step := script.Probe{Script: name}.FindStep()
	call := workload.Call{Step: step.Name, Site: step}
	// The name of a probe normally begins with its step, as in "release/1/crash". But several sites
	// may have steps of the same name. Only the first such site uses the step's name, and the later
	// ones use the name of their script.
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
	// Some steps mostly send requests that earlier sites already have probes for. That is true of a
	// step that package script marks as Secondary. It is also true of a step that polls or renews, if
	// an earlier step has the same name. In such a step, probe an operation only if no earlier site
	// sends it in the same kind of call (step.Call), such as an acquire or a release.
	onlyNew := step.Secondary || !first && step.Repeats
	if e.Profile.Files && step.Name == script.StepAcquire {
		// In an acquire on files, the operation is not enough to tell whether a call is new. For
		// example, every acquire may remove a temporary file, and a takeover also removes the dead
		// holder's lock file. Both removals have one operation, but each needs its own probes.
		onlyNew = false
	}
	before := e.Coverage.Requests
	for i, at := range points {
		// A point is known if an earlier site, c, has probes that stand for it. That is so in two
		// cases.
		known := slices.ContainsFunc(e.Calls, func(c workload.Call) bool {
			sameOps := slices.Equal(c.Ops, call.Ops) || at.File && sameFileCalls(c.Ops, call.Ops)
			// First, c has a step of the same name, with the same operations.
			sameStep := c.Site.Name == step.Name && sameOps
			// Second, onlyNew is set, and c sends the point's operation in the same kind of call.
			hasRequest := c.Site.Call == step.Call && slices.Contains(c.Ops, at.Op)
			return sameStep || onlyNew && hasRequest
		})
		// The step's first request may get a few probes even if it is known; see inEveryHold.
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

// A request describes a point of a step. The zero value stands for the start of the step. Any other
// value stands for a request of the victim. The field nth counts the step's requests that have the
// same operation, from 1: for the second GET, nth is 2.
type request struct {
	wire.Request
	nth int
}

// trigger returns the trigger of a fault that fires at q.
func (q request) trigger() fault.Trigger { return fault.Trigger{Op: q.Op, Nth: q.nth} }

// planPoint plans a probe for each fault and reaction at p.Point, where the victim sends the request
// q. The parameter known is true if an earlier site has probes at an equivalent point.
func (e *planner) planPoint(p script.Probe, q request, known bool) {
	step := p.FindStep()
	for p.Fault, p.Reaction = range e.faultsAt(step, q) {
		// A known point gets only a few faults, and only if the victim does nothing in the step but
		// hold its lease.
		if !known || step.Holds() && inEveryHold(p) {
			for _, sized := range e.ForContract(p) {
				e.Add(sized)
			}
		}
	}
}

// inEveryHold reports whether the fault of p is injected in every step in which the victim only
// holds its lease, even if an earlier site has been probed at the same requests.
//
// Those steps differ in how the lease was acquired, such as by a try or by waiting. A library may
// have separate code for each way, and forget to start its renewals or its loss signal in one of
// them.
func inEveryHold(p script.Probe) bool {
	if p.Fault.AtRequest() {
		return p.Fault.Effect == fault.ResetRequest
	}
	return p.Fault.Effect == fault.Partition && p.Reaction != script.Long
}

// faultsAt yields the faults, each with a reaction, that are probed at the point q of the step. They
// are those of step.Faults, except for:
//
//   - a fault that fires after the server has applied the request, if q got no reply;
//   - a fault that forges the error with which the server reports a conflict between clients, if q
//     cannot get that error;
//   - a fault that replies with an error, if q is a file call that always takes effect, such as close;
//   - most faults at a file call that changes nothing; see hitsPassiveCalls.
func (e *planner) faultsAt(step script.Step, q request) iter.Seq2[fault.Fault, script.Reaction] {
	return func(yield func(fault.Fault, script.Reaction) bool) {
		for f, reaction := range step.Faults(q.trigger(), limits.NewTiming(e.Profile, e.Scenario.TTL.D()).Period) {
			unanswered := f.FiresAt() == fault.Applied && q.Answered == 0
			if unanswered || f.Effect.Info().NeedsProtocol && !q.Conflicts {
				continue
			}
			if f.Effect.Info().Answers && q.Infallible {
				continue
			}
			if q.File && isPassive(q.Op) && !hitsPassiveCalls(f.Effect) {
				continue
			}
			// Some faults replace the store's reply by an error, which cannot be forged in an
			// unknown protocol. The probes of such a fault are still planned, but package explore
			// skips them and lists the fault as not tested.
			if f.Effect.Info().Answers && q.Opaque {
				e.Unsupported[string(f.Effect)] = "the protocol is unknown"
			}
			if !yield(f, reaction) {
				return
			}
		}
	}
}

// points returns the requests at which to probe a step. Normally these are the requests that the
// step has in both the first and the last of the runs. complete is false if some
// requests were left out, because they vary between those two runs or are repeated polls.
func (e *planner) points(step script.Step, runs []*executor.Result) (points []request, complete bool) {
	first, last := stepRequests(runs[0], step.Name), stepRequests(runs[len(runs)-1], step.Name)
	points = commonPoints(step, first, last)
	complete = len(points) == len(first) && len(points) == len(last)
	// If the two runs have no request in common, use the requests of one run. Otherwise the step
	// would get no probes at requests, and could seem to have passed. Now each probe either hits its
	// request, or is reported as not reached. A step that is marked Secondary needs no such fallback,
	// because most of its requests are probed in other steps.
	for _, sample := range [][]wire.Request{first, last} {
		if len(points) == 0 && !step.Secondary {
			points = commonPoints(step, sample, sample)
		}
	}
	// A site holds the lock only briefly, so its runs may lack an operation that only later renewals
	// use. The script Hold holds the lock for longer, and e.laterRenewals has its later requests. Add
	// their operations to a site that resembles Hold: the victim holds the lock while another client
	// waits.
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
	// maxOpaqueRepeats replaces maxRepeats if the proxy does not know the protocol. All requests then
	// count as one operation, so a limit of 2 would apply to the whole step, and leave out too much.
	maxOpaqueRepeats = 4
)

// commonPoints is given the requests of one step in two runs, and returns the requests that both
// runs have. In a step that polls or renews, it leaves out the requests that only repeat an earlier
// one.
func commonPoints(step script.Step, first, last []wire.Request) (points []request) {
	seen := map[string]int{}   // the number of requests with each operation so far
	texts := map[string]bool{} // the texts of the points so far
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
