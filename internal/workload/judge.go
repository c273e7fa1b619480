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
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Judge checks the history of the probe run r, and sets r's verdict and status. It finishes even if
// ctx has ended, so that an interrupted exploration keeps the results that it has.
func Judge(ctx context.Context, r *executor.Result) {
	o := r.Outcome
	if o.Status == executor.ProbeNotReached {
		r.Skip("the fault did not hit what the probe aimed at")
	}
	// The measurement looks for threads that share the lock with script.Threads. Any other script knows the
	// answer. The script is empty if the history came without its scenario; see explore.Check.
	if p := r.Scenario.Probe; r.Params.Kind == history.KindLibrary && p.Script != "" {
		r.Params.ThreadsExclude = p.Script != script.Threads && !r.Params.Profile.SharedByThreads
	}
	r.Verdict = linearizability.Check(context.WithoutCancel(ctx), r.Params, r.History)
	v := r.Verdict
	// Where the status depends on a symptom, only v.Symptoms[0] is used, because the checker lists
	// the gravest symptom first.
	switch {
	case v.Verdict == verdict.Violation:
		// This case comes before ProbeNotReached, which means that the fault never fired, because a
		// violation counts even then.
		o.Status = executor.ProbeViolation
	case o.Status == executor.ProbeNotReached && o.Declined != "":
		o.Reason = NotInProtocol
	case o.Status == executor.ProbeNotReached:
		o.Reason = "the victim did not send that request"
	case len(v.Symptoms) > 0 && v.Symptoms[0].Undecided:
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

// Shows reports whether the checked run r has a symptom of the given kind. Symptoms that the
// checker has marked as Undecided do not count.
func Shows(r *executor.Result, kind verdict.SymptomKind) bool {
	return slices.ContainsFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Kind == kind && !s.Undecided })
}

// Harms reports whether s is what a lock or a queue exists to prevent: two holders at once, work
// without the lock, runs of a job that overlap, or a task that ran twice or was lost.
func Harms(s verdict.Symptom) bool {
	harms := []verdict.SymptomKind{verdict.TwoHolders, verdict.LateWork, verdict.Overlap, verdict.RanTwice, verdict.TaskLost}
	return slices.Contains(harms, s.Kind)
}

// IsLiveness reports whether the symptom s of the checked run r says that something did not happen in time.
func IsLiveness(r *executor.Result, s verdict.Symptom) bool {
	p, _ := r.Verdict.Property(s.Property)
	return p.Class == verdict.Liveness
}

// Accuses reports whether the checked run r shows a possible violation: either a violation, or harm
// (see [Harms]) that the checker could not decide. Such a run is reported, even if it was
// played only to measure the subject.
func Accuses(r *executor.Result) bool {
	return slices.ContainsFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Violates() || s.Undecided && Harms(s) })
}

// Stalled reports whether the host stalled so much during r that a correct lock may have been unable
// to renew a lease in time. That is the case if the stalls within some interval of one ttl add up to
// more than limits.LongStall, a third of the ttl.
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
