package library

// This file plans the follow-ups. A follow-up repeats a probe with one fault, its parent, and adds
// either a continuation or a second fault. A continuation is a few generated calls after the fault.
// Follow-ups can be planned only once the parent has run. They depend on the state in which the
// parent's fault left the clients, and on the requests that this fault caused.

import (
	"context"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
)

// mayBeFollowed reports whether p is the sort of probe that gets follow-ups from planContinuations
// and planSecondFaults. (planSurvivors uses maySurvive instead.) Such a probe has one fault and no
// continuation. It must also be able to share its processes and its server with other probes (see
// needsOwn), because its many follow-ups would otherwise cost too much.
func mayBeFollowed(p script.Probe) bool {
	single := p.Point.Step != "" && !p.IsFollowUp()
	// A probe with the reaction script.Overlaps gets no follow-ups, because its victim already makes
	// a further call, during the fault. Nor does one that is BeyondBound. All harm in its follow-ups
	// would be excused, and they would stand for those of other parents.
	return single && p.Reaction != script.Overlaps && !p.BeyondBound && !needsOwn(p)
}

// withstood reports whether the probe x was selected by the user, and has run without a violation.
// Only such a probe may be a parent, because follow-ups would only repeat a violation.
func withstood(x workload.Planned) bool {
	return !x.Optional() && (x.Is(executor.ProbeOK) || x.Is(executor.ProbeWarning) || x.Is(executor.ProbeLimitation))
}

// retries reports whether the victim of x retries its call after the fault.
func retries(x workload.Planned) bool { return x.Probe().Reaction == script.Retries }

// parents returns the probes from which planContinuations and planSecondFaults derive follow-ups.
// The order matters: if several parents leave the clients in the same state, or make the victim
// send the same kind of request, only the first of them gets the follow-ups for that state or
// request.
func (e *planner) parents() []workload.Planned {
	all := e.Where(func(x workload.Planned) bool {
		return withstood(x) && mayBeFollowed(x.Probe()) && !e.passedByChance(x.Probe())
	})
	// Put the probes in which the victim retries its call last, because the retry may have cleared
	// what the fault left behind.
	last := filter(all, retries)
	return append(slices.DeleteFunc(all, retries), last...)
}

// passedByChance reports whether the probe p, which had no violation, was only lucky.
//
// That can happen if p delays a request and cancels the call. The server may then apply the request
// or never get it, as chance has it. Suppose that the lock has a bug which shows only if the request
// is applied. p may pass, while a random few of its follow-ups fail. Each exploration would then
// report that one bug under the names of different probes.
func (e *planner) passedByChance(p script.Probe) bool {
	if p.Fault.Effect != fault.DelayRequest || p.Reaction != script.Cancels {
		return false
	}
	// Look at the probe that delays the reply instead of the request. There the server always applies
	// the request, so a violation in that probe shows that the lock has such a bug.
	p.Fault.Effect = fault.DelayReply
	applied := e.Find(p.Name())
	return applied != nil && applied.Is(executor.ProbeViolation)
}

// An outcome is a kind of fault, together with the state in which it has left the clients. Parents
// with the same outcome are expected to behave alike in their continuations. The type is unrelated
// to the field Outcome of a run's result.
type outcome struct {
	trigger workload.Trigger
	script.Situation
	// pending tells two kinds of failed release apart, which look alike to the victim. It is set if a
	// request never reached the server, which therefore still has the lease. It is not set if only a
	// reply was lost.
	pending bool
}

// planContinuations plans the continuations of the parents. A parent gets every continuation that is
// possible in the state that its fault has left. Of several parents with the same outcome, only the
// first gets continuations, unless the parameter all is true.
func (e *planner) planContinuations(all bool) {
	for _, x := range e.parents() {
		p := x.Probe()
		s := x.Result().Outcome.Situation
		// Skip a parent with a retry. Its situation s was recorded after the contender's acquire, but a
		// continuation would come directly after the retry; see script.Retries.
		if s == nil || retries(x) {
			continue
		}
		lost := slices.ContainsFunc(x.Result().Requests, func(q wire.Request) bool { return q.Fault != "" && q.Delivered == 0 })
		o := outcome{workload.TriggerOf(p.Fault, p.Reaction), *s, lost && s.Victim.State == script.LeaseUnreleased}
		if e.continued[o] && !all {
			continue
		}
		e.continued[o] = true
		for _, then := range script.Continuations(e.abilities(), *s) {
			p.Then = then.String()
			if e.selectsFollowUp(p) {
				e.Add(p)
				e.Coverage.Continued = script.Continued
			}
		}
	}
}

// planSecondFaults plans the probes whose second fault is aimed at a request that the victim sends
// only because of the first fault. For example, the reply to an acquire is lost, and the victim then
// sends a DEL to clean up.
//
// A request counts as caused by the first fault if it is a retry, or if its operation (here DEL)
// occurs in no sample.
func (e *planner) planSecondFaults() {
	for _, r := range e.samples {
		for _, q := range r.Requests {
			e.covered[q.Op] = true
		}
	}
	for _, x := range e.parents() {
		// A crash gets no second fault, because the requests that follow a crash are only the
		// warm-up of the new process.
		if x.Probe().Fault.Impact() != fault.Kills {
			e.planSecondFaultsOf(x.Probe(), x.Result())
		}
	}
}

// planSecondFaultsOf plans the second faults for the parent p, given its run r. They are aimed at
// requests that the victim sent after the first fault began, but only at those of a new kind.
//
// The kind of a request is its key, which is normally its operation, such as GET. The map e.covered
// has the keys of the samples' requests, and of the requests that were already considered for a
// second fault. A request is new if its key is not in that map.
func (e *planner) planSecondFaultsOf(p script.Probe, r *executor.Result) {
	step := p.FindStep()
	span, _ := findStep(r, step.Name)
	ofVictim := func(q wire.Request) bool { return q.Client == script.Victim && !q.Background }
	count := map[string]int{} // the requests so far, by operation, to aim at "the 2nd GET"
	index := 0                // the new requests so far
	var previous wire.Request
	for _, q := range filter(r.Requests[span.First:], ofVictim) {
		count[q.Op]++
		// If q retries a request that a fault has hit, give q a key of its own. Otherwise q would not
		// count as new, because its operation is covered already. In a step that polls or renews
		// (step.Repeats), q is no retry, because it would have been sent without the fault too.
		key := q.Op
		if previous.Fault != "" && previous.Text == q.Text && !step.Repeats {
			key = "retry of " + q.Op + " in " + step.Name
		}
		previous = q
		followsFault := q.Sent >= r.Firings[0].At && q.Fault == ""
		canBeHit := q.Delivered > 0 && !q.Opaque
		if e.covered[key] || !followsFault || !canBeHit {
			continue
		}
		e.covered[key] = true
		index++
		planned := len(e.Plan())
		for f, reaction := range e.faultsAt(step, request{q, count[q.Op]}) {
			p.Second = script.Second{Index: index, Fault: f, Reaction: reaction}
			plain := !reaction.ContenderLeaves() && reaction != script.Overlaps && reaction != script.Retries
			if plain && !needsOwn(script.Probe{Fault: f}) && e.selectsFollowUp(p) {
				e.Add(p)
			}
		}
		if len(e.Plan()) > planned {
			e.Coverage.Second++
		}
	}
}

// A survival describes a fault after which the victim had the lock: the fault itself, and the step
// in which it began. Parents with the same survival are expected to leave the victim's lease in the
// same state.
type survival struct {
	step string
	fault.Fault
	// brief is set if the fault ended before a request timed out. The victim then got the delayed
	// reply, and did not repeat the request.
	brief bool
}

// planSurvivors plans the follow-ups of the probes in which the victim had the lock after the fault,
// either still or after a retry. Such a lease may be flawed in ways that do not show while it is
// held. So the follow-ups end the lease in each of the two possible ways:
//
//   - If the lease is renewed, the victim is cut off, and must stop relying on the lease before it
//     expires; see script.CutOff. A fixed lease needs no such follow-up, because it expires in the
//     parent.
//   - If the victim has retried its acquire, it releases at once, and the lock must be free. For
//     example, an acquire of c0 fails but leaves its record. A reentrant lock takes the retry for a
//     reentry, and is still held after the release.
//
// Of several parents with the same survival, only the first that qualifies gets each follow-up.
func (e *planner) planSurvivors() {
	parents := e.Where(func(x workload.Planned) bool { return withstood(x) && maySurvive(x.Probe()) })
	// Put the probes with a retry first, because they get both follow-ups.
	first := filter(parents, retries)
	for _, x := range append(first, slices.DeleteFunc(parents, retries)...) {
		p := x.Probe()
		left := x.Result().Outcome.Situation
		s := survival{p.FindStep().Name, p.Fault, p.Reaction == script.Brief}
		if left == nil {
			continue
		}
		kept := left.Victim.State == script.LeaseHolding
		expired := left.Victim.State == script.LeaseStale && !e.Profile.Renewed
		if !kept && !expired {
			continue
		}
		cut, released := p, p
		cut.Second = script.CutOff
		released.Then = script.A.String() + "." + script.VerbRelease
		if e.Profile.Renewed {
			e.addFirst(e.cutAfter, s, cut)
		}
		if retries(x) && p.FindStep().Call == script.Acquiring {
			e.addFirst(e.releasedAfter, s, released)
		}
	}
}

// addFirst plans the follow-up p, unless the set "done" has its parent's survival s. It adds s to
// that set.
func (e *planner) addFirst(done map[survival]bool, s survival, p script.Probe) {
	if !done[s] && e.selectsFollowUp(p) {
		e.Add(p)
	}
	done[s] = true
}

// maySurvive reports whether p is the sort of probe that planSurvivors follows up. Such a probe has
// one fault, and its victim either retries, or makes no further call during the fault.
func maySurvive(p script.Probe) bool {
	if !p.HasFault() || p.IsFollowUp() {
		return false
	}
	// Probes that disturb the server run one at a time, which is slow. So such a probe is followed up
	// only if its reaction is script.Retries.
	leftAlone := (p.Reaction == script.Stays || p.Reaction == script.Brief) && !disturbsServer(p)
	return leftAlone || p.Reaction == script.Retries
}

// scriptsPerBatch is how many scripts runLongerScripts plans at a time. There are too many long scripts
// to plan them all at once.
const scriptsPerBatch = 5000

// runLongerScripts runs the probes that the user has asked for with e.Depth, in stages:
//
//   - all generated scripts that have one call more than script.Depth;
//   - the continuations of every parent;
//   - ever longer scripts, with one more call in each stage.
//
// e.Coverage records a stage only once the whole stage has run.
func (e *planner) runLongerScripts(ctx context.Context) error {
	for n := script.Depth + 1; n <= e.Depth; n++ {
		if err := e.runScripts(ctx, n); err != nil {
			return err
		}
		e.Coverage.Depth = n
		if !e.Coverage.EveryFaultContinued {
			e.planContinuations(true)
			e.MoreProbes = n < e.Depth
			if err := e.RunAll(ctx); err != nil {
				return err
			}
			e.Coverage.EveryFaultContinued = true
		}
	}
	return nil
}

// runScripts runs all generated scripts of n calls.
func (e *planner) runScripts(ctx context.Context, n int) error {
	planned := len(e.Plan())
	for s := range script.Sequences(e.abilities(), n) {
		e.Add(script.Probe{Script: s.String()})
		if len(e.Plan())-planned < scriptsPerBatch {
			continue
		}
		if err := e.RunAll(ctx); err != nil {
			return err
		}
		planned = len(e.Plan())
	}
	e.MoreProbes = n < e.Depth || !e.Coverage.EveryFaultContinued
	return e.RunAll(ctx)
}
