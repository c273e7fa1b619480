package explore

// This file keeps the violations of runs that the plan would otherwise lose: the runs that measure the
// subject, and those that were in progress when the exploration ended.

import (
	"context"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func (e *engine) PlayNow(ctx context.Context, a workload.Assignment) (*executor.Result, error) {
	s := e.scenario
	s.Probe = new(a.Probe)
	began := e.ended
	r := e.playFunc(s, a)(ctx)
	e.addSample(r, began)
	return r.result, r.err
}

func (e *engine) Measure(ctx context.Context, probes []script.Probe, retry int) ([]*executor.Result, error) {
	results := make([]*executor.Result, len(probes))
	left := len(probes)
	began := e.ended
	// The caller may go on after an error. The jobs that are still queued then complete during its
	// later calls, which their errors must not end.
	abandoned := false
	for i, p := range probes {
		a := workload.Assignment{Probe: p, Placement: e.Placement, Retries: 2 * retry, Samples: len(probes)}
		j := e.newJob(a, func(r *executor.Result, err error) error {
			e.addSample(report{result: r, err: err}, began)
			results[i] = r
			left--
			if abandoned {
				return nil
			}
			return err
		})
		j.late = func(r report) { e.addSample(r, began) }
		j.order = []int{-1, i} // ahead of every part of the queue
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

// addSample remembers a run that was played outside the plan, unless it ended in an error. began is the
// value of e.ended when the run began.
func (e *engine) addSample(r report, began int) {
	if r.err == nil && r.result != nil {
		e.samples = append(e.samples, e.newRun(r.result, began))
	}
}

func (e *engine) Adopt(r *executor.Result) {
	x := e.add(*r.Scenario.Probe)
	i := slices.IndexFunc(e.samples, func(sample run) bool { return sample.Result == r })
	if i < 0 {
		e.addRun(x, e.newRun(r, e.ended))
		return
	}
	e.addRun(x, e.samples[i])
	e.samples = slices.Delete(e.samples, i, i+1)
}

// adoptRemainingSamples adopts the samples that accuse the subject, if the workload has not, for example
// because the measurement ended in an error.
//
// A symptom of liveness does not count here, because its time limit follows from a profile that may be
// incomplete. For example, a lock seems stuck after a crash until its slow takeover has been measured.
func (e *engine) adoptRemainingSamples() {
	for _, r := range slices.Clone(e.samples) {
		r.Verdict.Symptoms = filter(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return !isLiveness(r.Result, s) })
		if workload.Accuses(r.Result) {
			e.Adopt(r.Result)
		}
	}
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
	whole := r.result != nil && (r.err == nil || r.result.Interrupted)
	if whole && slices.ContainsFunc(r.result.Verdict.Symptoms, verdict.Symptom.Violates) {
		e.addRun(x, e.newRun(r.result, x.began))
	}
}

// cutShort marks the checked run r as interrupted, and leaves it only the harm that was done before the
// interrupt. ago is how long ago the interrupt came.
//
// An interrupt cancels calls and kills processes, and the history does not say so. For example, c0 is killed,
// the server ends its session, and c1 is granted the lock while c0 still seems to hold it. Liveness is not
// judged at all, because what was missing might still have come.
func cutShort(r *executor.Result, ago time.Duration) {
	r.Interrupted = true
	// The run has ended by now, so this is no later than the interrupt. The margin allows for noticing the
	// interrupt late.
	before := r.Params.End - ago - limits.LongStall(r.Params.TTL)
	r.Verdict.Symptoms = filter(r.Verdict.Symptoms, func(s verdict.Symptom) bool {
		return s.At < before && workload.Harms(s) && !isLiveness(r, s)
	})
}
