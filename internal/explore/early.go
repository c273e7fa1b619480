package explore

// This file decides what an early run proves. A run is early if it starts before the plan is complete,
// so its waits may rest on a guess. It is weighed again whenever the workload has learned more:
//
//   - If it has waited as long as the measured profile demands, it counts like any other run.
//   - Otherwise it is short. Its probe must run again, and only its accusations count.
//   - An accusation that depends on no guess counts at once. Any other is at most shown as unconfirmed.

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// weigh brings the runs and the failures of x up to date with its early runs.
func (e *engine) weigh(x *entry) {
	if len(x.early) == 0 {
		return
	}
	runs := filter(x.runs, func(r run) bool { return !r.early })
	var open []run // the runs that must be weighed again
	for _, played := range x.early {
		r := e.revise(x, played)
		r.early = r.short || !e.started
		if r.early {
			open = append(open, played)
		}
		runs = append(runs, r)
	}
	x.early = open
	slices.SortFunc(runs, func(a, b run) int { return a.ended - b.ended })
	settled := e.started && !x.planned || slices.ContainsFunc(runs, func(r run) bool {
		return !r.short && r.Outcome.Status != executor.ProbeUnknown
	})
	e.dropRuns(x)
	for _, r := range runs {
		if r.short {
			e.keepAccusations(&r, settled)
		}
		if !r.short || len(r.accusations) > 0 {
			e.addRun(x, r)
		}
	}
}

// revise returns the early run r of x with the verdict that it has by what is known now.
func (e *engine) revise(x *entry, r run) run {
	played := r.Result
	r.Result = played.Clone()
	r.short, r.accusations = true, played.Verdict.Symptoms
	if !e.Measured {
		if r.sample && played.Interrupted && len(e.guess.Extremes) == 0 {
			return r // no guess has been used, and nothing more will be measured
		}
		r.guessed = filter(played.Verdict.Symptoms, func(s verdict.Symptom) bool { return !e.holdsInAnyCase(played, s) })
		return r
	}
	waited := e.workload.Revise(r.Result, e.Profile)
	r.accusations = r.Verdict.Symptoms
	switch whole := waited && !played.Interrupted && !played.Outcome.Superseded; {
	case whole && x.plays(played) && r.Outcome.Status == played.Outcome.Status:
		r.short = false
	case r.sample:
		// Its accusations stand (see keepAccusations), so its replay must have the waits that it had.
		r.Scenario.Probe.Profile = played.Scenario.Probe.Profile
	case !workload.Accuses(r.Result):
		// What was overdue by the guess is not refuted by a longer limit, but only by a longer wait.
		r.Result = played.Clone()
		r.accusations = filter(played.Verdict.Symptoms, r.hasWaitedLong)
	default:
		// A script keeps its events far enough apart for the limits of its own profile, but not for longer ones.
		// So a violation that only the new limits show needs a whole run to confirm it.
		r.guessed = filter(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return !accusesOf(played, s) })
	}
	return r
}

// holdsInAnyCase reports whether the run r has the violation s whatever the measurement will find.
func (e *engine) holdsInAnyCase(r *executor.Result, s verdict.Symptom) bool {
	excuses := func(m history.Profile) bool {
		revised := r.Clone()
		e.workload.Revise(revised, m)
		return !accusesOf(revised, s)
	}
	return s.Violates() && len(e.guess.Extremes) > 0 && !slices.ContainsFunc(e.guess.Extremes, excuses)
}

// accusesOf reports whether r accuses the same client of the same violation as s does, and is no less sure of it.
func accusesOf(r *executor.Result, s verdict.Symptom) bool {
	return slices.ContainsFunc(r.Verdict.Symptoms, func(o verdict.Symptom) bool {
		return o.Kind == s.Kind && o.Client == s.Client && o.Grade == verdict.GradeViolation && (s.Undecided || !o.Undecided)
	})
}

// keepAccusations lets only those symptoms of the short run r count that are worth reporting, and marks those as
// guessed that depend on its waits. settled says that a whole run has judged the probe, or that none will.
// A whole run refutes what a longer wait undoes, but not harm, which may come from a rare race.
func (e *engine) keepAccusations(r *run, settled bool) {
	r.accusations = filter(r.accusations, func(s verdict.Symptom) bool {
		// A sample has waited for as long as anything may take, although only the profile can say how long that is.
		if r.dependsOnWaits(s) && !(r.sample && e.Measured) {
			r.guessed = append(r.guessed, s)
			return !settled && s.Violates() && (e.Measured || r.hasWaitedLong(s))
		}
		if s.Undecided {
			// If the fault has not fired, it may be aimed at no real request. No run could then clear the doubt.
			return workload.Harms(s) && (len(r.Firings) > 0 || !r.Scenario.Probe.HasFault() || !settled)
		}
		return s.Violates()
	})
}

// isGuessed reports whether the symptom s of r rests on a guess.
func (r run) isGuessed(s verdict.Symptom) bool {
	return slices.ContainsFunc(r.guessed, func(o verdict.Symptom) bool { return sameSymptom(o, s) })
}

// dependsOnWaits reports whether the short run r may have the symptom s only because it has waited too
// little. For example, a lock seems stuck after a crash until its slow takeover has been measured.
func (r run) dependsOnWaits(s verdict.Symptom) bool {
	late := workload.IsLiveness(r.Result, s) || s.Kind == verdict.TaskLost || s.Timing && !workload.Harms(s)
	return late && s.Kind != verdict.ReplicaFails
}

// hasWaitedLong reports whether a longer wait is unlikely to undo the symptom s of r. That is so if no
// lease had to expire, or if r has waited for several of the leases that the user or the requests state.
func (r run) hasWaitedLong(s verdict.Symptom) bool {
	p := r.Scenario.Probe
	if r.Params.HasReplicas() {
		lacksSuccessor := s.Kind == verdict.Stuck && p.Fault.Effect == fault.Crash
		return (lacksSuccessor || s.Kind == verdict.TaskLost) && (r.sample || r.Params.Contract.Lease.Expires())
	}
	calls := p.Calls()
	passes := slices.ContainsFunc(calls, func(c script.Call) bool { return c.Verb() == script.VerbPass })
	plain := len(calls) > 0 && !p.HasFault() && !calls.Disturbs() && !passes
	return plain && (s.Kind == verdict.Stuck || s.Kind == verdict.NotFreed)
}

// recordEarly adds the results of an early run to x. An error in such a run ends nothing, because the
// whole run of the probe will meet it too, or else the workload that awaits the run.
func (e *engine) recordEarly(x *entry, j *job, played report) {
	if errors.Is(played.err, workload.ErrWrongKind) {
		e.guess.Extremes = nil // the measurement may find that nothing counts
		e.replanned = true
		e.weighAll()
	}
	if played.hasVerdict() {
		x.early = append(x.early, e.newRun(played.result, j))
		e.weigh(x)
	} else if played.err != nil {
		e.unknown(x, played.result, played.err)
	}
}

func (e *engine) Replan(guess workload.Guess) {
	if guess.Profile != (history.Profile{}) || guess.Extremes != nil {
		e.guess = guess
	}
	e.dropWaiting()
	e.catalog.empty()
}

// dropWaiting takes the jobs of the probes out of the queue, because they have the profile of the last plan.
func (e *engine) dropWaiting() {
	for _, x := range e.entries {
		if e.queue.remove(x.job) {
			x.job = nil
		}
	}
	e.replanned = true
}

// weighAll weighs all early runs if there is a new plan, and lets the findings be examined anew.
func (e *engine) weighAll() {
	if !e.replanned {
		return
	}
	e.replanned = false
	for _, x := range e.entries {
		e.weigh(x)
	}
	clear(e.parts)
	clear(e.hurried)
	e.outdated = true
}

func (e *engine) Measure(assignments ...workload.Assignment) func(context.Context) ([]*executor.Result, error) {
	results := make([]*executor.Result, len(assignments))
	left := len(assignments)
	var failed error
	for i, a := range assignments {
		x := e.entryOf(a.Probe, e.player.Lane(a.Probe))
		a.Sample = true
		j := e.newJob(a)
		j.wanted = func() bool {
			e.begin(j)
			return failed == nil
		}
		j.done = func(r report) error {
			e.recordEarly(x, j, r)
			results[i] = r.result
			left--
			failed = cmp.Or(failed, r.err)
			return nil
		}
		j.doneLate = func(r report) { e.recordEarly(x, j, r) }
		// The caller waits for the slowest of the runs, so the longest scripts start first.
		j.order = []int{measurements, -len(a.Probe.Calls()), i}
		e.queue.push(j)
	}
	return func(ctx context.Context) ([]*executor.Result, error) {
		if err := e.runUntil(ctx, func() bool { return left == 0 || failed != nil }); err != nil {
			return nil, err
		}
		return results, failed
	}
}
