package explore

// This file plays the runs that are not part of the plan, such as those that measure the subject.
// It also makes sure that their violations are reported, and those of the runs that were still in
// progress when the exploration ended.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func (e *engine) PlayNow(ctx context.Context, a workload.Assignment) (*executor.Result, error) {
	return e.Begin(a)(ctx)
}

func (e *engine) Begin(a workload.Assignment) (await func(context.Context) (*executor.Result, error)) {
	s := e.scenario
	s.Probe = new(a.Probe)
	began := e.ended
	var played *report
	awaited := false
	finish := func(r report) {
		played = &r
		if awaited {
			e.addSample(r, began)
		} else {
			e.addPreview(r, began)
		}
	}
	j := e.newJobOf(s, a, func(r *executor.Result, err error) error {
		finish(report{result: r, err: err})
		return nil
	})
	j.doneLate = finish
	j.order = []int{-1} // ahead of every part of the queue
	e.queue.push(j)
	return func(ctx context.Context) (*executor.Result, error) {
		awaited = true
		if played != nil {
			e.trustPreview(played.result)
		}
		// Wait for this run even after the error of another job, because the caller needs its result.
		var other error
		for played == nil {
			other = cmp.Or(other, e.queue.step(ctx))
			if played == nil && ctx.Err() != nil && len(e.queue.completions) == 0 {
				return nil, context.Cause(ctx)
			}
		}
		return played.result, cmp.Or(played.err, other)
	}
}

func (e *engine) Measure(ctx context.Context, probes []script.Probe, retry int) ([]*executor.Result, error) {
	results := make([]*executor.Result, len(probes))
	left := len(probes)
	began := e.ended
	// The caller may go on after an error. The jobs that are still queued then complete during its
	// later calls, which their errors must not end.
	abandoned := false
	for i, p := range probes {
		a := workload.Assignment{Probe: p, Placement: e.Placement, Retries: 2 * retry, Sample: true}
		j := e.newJob(a, func(r *executor.Result, err error) error {
			e.addSample(report{result: r, err: err}, began)
			results[i] = r
			left--
			if abandoned {
				return nil
			}
			return err
		})
		j.doneLate = func(r report) { e.addSample(r, began) }
		// Samples go ahead of every part of the queue. The caller waits for the slowest of them, so the
		// longest scripts start first.
		j.order = []int{-1, -len(p.Calls()), i}
		e.queue.push(j)
	}
	for left > 0 {
		if err := e.queue.step(ctx); err != nil {
			abandoned = true
			return nil, err
		}
	}
	return results, nil
}

// A sample is a run that was played outside the plan.
type sample struct {
	run
	// err is the error in which the run ended, or nil. It is also nil for a run that was only
	// interrupted, because cutShort has left that run a verdict that counts.
	err error
	// preview is set if the run was queued by Preview, or by Begin and has not been awaited.
	preview bool
	// rechecked is set if the preview was checked with the measured profile as soon as it had ended.
	rechecked bool
}

// addSample remembers a run that was played outside the plan. began is the value of e.ended when
// the run began.
func (e *engine) addSample(r report, began int) {
	if s, ok := e.newSample(r, began); ok {
		e.samples = append(e.samples, s)
		e.showSample(s)
	}
}

// newSample returns the sample for r. ok is false if the run is not worth remembering. A run that ended
// in an error is remembered only if it shows harm; see engine.unknown for the reason.
func (e *engine) newSample(r report, began int) (s sample, ok bool) {
	if r.whole() {
		return sample{run: e.newRun(r.result, began)}, true
	}
	if _, harmful := harmIn(r.result); harmful {
		return sample{run: e.newRun(r.result, began), err: r.err}, true
	}
	return sample{}, false
}

// whole reports whether the verdict of r counts: the run has ended without an error, or was cut
// short by an interrupt.
func (r report) whole() bool { return r.result != nil && (r.err == nil || r.result.Interrupted) }

func (e *engine) Adopt(r *executor.Result) {
	x := e.add(*r.Scenario.Probe)
	i := slices.IndexFunc(e.samples, func(s sample) bool { return s.Result == r })
	if i < 0 {
		e.addRun(x, e.newRun(r, e.ended))
		return
	}
	e.addRun(x, e.samples[i].run)
	e.samples = slices.Delete(e.samples, i, i+1)
}

// adoptRemainingSamples adopts the samples that show a possible violation (see workload.Accuses),
// and that the workload has not adopted. The workload may not have got that far, for example
// because the measurement ended in an error.
func (e *engine) adoptRemainingSamples() {
	// The exploration may have ended between the measurement and the start of the plan.
	if e.Measured {
		e.adoptPreviews()
	}
	for _, s := range e.samples {
		e.adoptUnmeasured(s)
	}
}

// adoptUnmeasured adopts a sample that was played before the profile was complete, if it shows a
// possible violation that does not depend on its waits. A sample that ended in an error is not
// adopted, but becomes the suspect run of its probe; see entry.suspect.
func (e *engine) adoptUnmeasured(s sample) {
	v := &s.Verdict
	// If the plan never started, a lock that stays taken may be the reason. It is then reported as
	// unconfirmed, because the error alone would put the blame on the adapter.
	explains := func(symptom verdict.Symptom) bool { return !e.started && s.leavesLockTaken(symptom) }
	s.assumed = s.assumed || slices.ContainsFunc(v.Symptoms, explains)
	v.Symptoms = slices.DeleteFunc(v.Symptoms, func(symptom verdict.Symptom) bool {
		return s.dependsOnWaits(symptom) && !explains(symptom)
	})
	unplanned := s.preview && e.started && e.named[s.Scenario.Probe.Name()] == nil
	switch {
	case !workload.Accuses(s.Result):
	case unplanned && len(s.Firings) == 0 && !slices.ContainsFunc(v.Symptoms, verdict.Symptom.Violates):
		// The preview may have aimed at a request that is never sent. No later run could then clear the doubt.
	case s.err != nil:
		e.unknown(e.entryOfSample(s), s.Result, s.err)
	default:
		if !slices.ContainsFunc(v.Symptoms, verdict.Symptom.Violates) {
			s.Outcome.Status = executor.ProbeUnknown
			s.Outcome.Reason = v.Symptoms[0].Detail
		}
		e.addRun(e.entryOfSample(s), s.run)
	}
}

// withHarm returns err, which has ended the exploration. If a sample showed harm and then ended in
// an error, withHarm adds a line that says so, because the user gets no summary.
func (e *engine) withHarm(err error) error {
	for _, s := range e.samples {
		if harm, ok := harmIn(s.Result); ok {
			return fmt.Errorf("%w\nbefore an error ended it, the probe %s showed %s", err, s.Scenario.Probe.Name(), harm)
		}
	}
	return err
}

// isLiveness reports whether the symptom s of r says that something which should happen did not.
func isLiveness(r *executor.Result, s verdict.Symptom) bool {
	return slices.ContainsFunc(r.Verdict.Properties, func(p verdict.Property) bool {
		return p.Name == s.Property && p.Class == verdict.Liveness
	})
}

// recordLate adds a run of x that has ended after the exploration did, if that run has a violation. Any
// other such run is dropped, so that its probe counts as not run.
func (e *engine) recordLate(x *entry, r report) {
	if r.whole() && slices.ContainsFunc(r.result.Verdict.Symptoms, verdict.Symptom.Violates) {
		e.addRun(x, e.newRun(r.result, x.began))
	}
}

// cutShort marks the checked run r as interrupted, and leaves it only the harm that was done before the
// interrupt. ago is how long ago the interrupt came.
//
// An interrupt cancels calls and kills processes, and the history does not say so. For example, c0
// is killed, the server ends its session, and c1 is granted the lock while c0 still seems to hold
// it. Liveness is not judged at all, because what was missing might still have come.
//
// The time of a symptom does not tell whether its harm began before the interrupt. For example, c0
// and c1 both work until the interrupt kills them, and the symptom has the time at which their
// overlap ends. So cutShort checks the history again, as it stood before the interrupt.
func cutShort(r *executor.Result, ago time.Duration) {
	r.Interrupted = true
	// Estimate when the interrupt came, on the clock of the run. The run ended before now, so
	// Params.End - ago can only be too early, which is safe. Subtract a margin too, because the
	// interrupt may have been noticed late.
	before := r.Params.End - ago - limits.LongStall(r.Params.TTL)
	part := workload.Until(r, max(0, before))
	all := r.Verdict.Symptoms
	r.Verdict = part.Verdict
	r.Outcome.Status = part.Outcome.Status
	r.Outcome.Reason = part.Outcome.Reason
	r.Verdict.Symptoms = filter(r.Verdict.Symptoms, func(s verdict.Symptom) bool {
		// Keep a symptom only if the whole history has one of its kind too. Otherwise it was caused by
		// cutting the history off.
		stays := slices.ContainsFunc(all, func(o verdict.Symptom) bool { return o.Kind == s.Kind })
		return stays && workload.Harms(s) && !isLiveness(r, s)
	})
}
