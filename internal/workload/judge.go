package workload

// This file checks the history of a probe. It also answers questions about a checked run, for both
// the workloads and package explore.

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Judge checks the history of the probe run r, and sets r's verdict and status. It finishes even if
// ctx has ended, so that an interrupted exploration keeps the results that it has.
func Judge(ctx context.Context, r *executor.Result) {
	r.Verdict = linearizability.Check(context.WithoutCancel(ctx), r.Params, r.History)
	v := &r.Verdict
	o := r.Outcome
	if !mayShareByDesign(r.Scenario.Probe) {
		for i := range v.Symptoms {
			v.Symptoms[i].Declare.SharedByThreads = false
		}
	}
	// The checker lists the gravest symptom first, so only v.Symptoms[0] is looked at.
	switch {
	case v.Verdict == verdict.Violation:
		// A violation counts even if the fault never fired.
		o.Status = executor.ProbeViolation
	case o.Status == executor.ProbeNotReached:
		o.Reason = "the victim did not send that request, or its protocol does not allow the fault there"
	case v.Verdict == verdict.Unknown && len(v.Symptoms) > 0 && v.Symptoms[0].Undecided:
		o.Status = executor.ProbeUnknown
		o.Reason = v.Symptoms[0].Detail
	case v.Verdict == verdict.Unknown:
		o.Status = executor.ProbeUnknown
		o.Reason = cmp.Or(v.Vacuous, "malformed history: "+v.Malformed)
	case len(v.Symptoms) > 0 && v.Symptoms[0].Grade == verdict.GradeWarning:
		o.Status = executor.ProbeWarning
	case len(v.Symptoms) > 0:
		o.Status = executor.ProbeLimitation
	case o.Status != executor.ProbeNoTakeover:
		o.Status = executor.ProbeOK
	}
}

// mayShareByDesign reports whether the lock of the probe p might let two threads of a client hold it
// at once on purpose. Only then should the user be advised to declare SharedByThreads. In any other
// lock such sharing is a bug, which the advice would hide.
func mayShareByDesign(p *script.Probe) bool {
	// The profile says whether such sharing is declared or was measured. The script Threads is
	// that measurement, so it cannot rely on the profile.
	//
	// An empty script means that the history came without its scenario (see explore.Check). Nothing
	// is known about the lock then.
	return p.Profile.SharedByThreads || p.Script == script.Threads || p.Script == ""
}

// Shows reports whether the checked run r has a symptom of the given kind. Symptoms that the
// checker has marked as Undecided do not count.
func Shows(r *executor.Result, kind verdict.SymptomKind) bool {
	return slices.ContainsFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Kind == kind && !s.Undecided })
}

// Stalled reports whether the host stalled so much during r that a correct lock may have lost a
// lease. That is the case if the stalls within some interval of one ttl add up to more than
// limits.LongStall.
func Stalled(r *executor.Result) bool {
	p := &r.Params
	return slices.ContainsFunc(p.Stalls, func(s history.Stall) bool {
		return p.Stalled(s.From, s.From+p.TTL) > limits.LongStall(p.TTL)
	})
}

// StepAt returns the last step of r that had begun at the given time since the start of the run. It
// returns the zero StepSpan if none had.
func StepAt(r *executor.Result, at time.Duration) (last executor.StepSpan) {
	for _, step := range r.Outcome.Steps {
		if step.From <= at {
			last = step
		}
	}
	return last
}
