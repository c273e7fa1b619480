package explore

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// judge checks the record of a probe, and sets its verdict and status.
func judge(ctx context.Context, r *executor.Result) {
	v, o := &r.Verdict, r.Outcome
	*v = linearizability.Check(context.WithoutCancel(ctx), r.Params, r.History)
	if !mayShareByDesign(r.Scenario.Probe) {
		for i := range v.Symptoms {
			v.Symptoms[i].Declare.SharedByThreads = false
		}
	}
	switch {
	case v.Verdict == verdict.Violation:
		o.Status = executor.ProbeViolation
	case o.Status == executor.ProbeNotReached:
		o.Reason = "the victim did not send that request, or its protocol does not allow the fault there"
	case v.Verdict == verdict.Unknown && len(v.Symptoms) > 0 && v.Symptoms[0].Undecided:
		o.Status, o.Reason = executor.ProbeUnknown, v.Symptoms[0].Detail
	case v.Verdict == verdict.Unknown:
		o.Status, o.Reason = executor.ProbeUnknown, cmp.Or(v.Vacuous, "malformed history: "+v.Malformed)
	case len(v.Symptoms) > 0 && v.Symptoms[0].Grade == verdict.GradeWarning:
		o.Status = executor.ProbeWarning
	case len(v.Symptoms) > 0:
		o.Status = executor.ProbeLimitation
	case o.Status != executor.ProbeNoTakeover:
		o.Status = executor.ProbeOK
	}
}

// mayShareByDesign reports whether two threads that hold the lock in p may be meant to. If the script Threads did not
// show that, they have met a bug, which a declaration would hide. A bare history names no script.
func mayShareByDesign(p *script.Probe) bool {
	return p.Profile.SharedByThreads || p.Script == script.Threads || p.Script == ""
}

// stalled reports whether the host stalled for a third of some lease in a run.
func stalled(r *executor.Result) bool {
	p := &r.Params
	return slices.ContainsFunc(p.Stalls, func(s history.Stall) bool {
		return p.Stalled(s.From, s.From+p.TTL) > limits.LongStall(p.TTL)
	})
}

func allStalled(results []*executor.Result) bool {
	return len(filter(results, stalled)) == len(results)
}

func shows(r *executor.Result, kind verdict.SymptomKind) bool {
	return slices.ContainsFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Kind == kind && !s.Undecided })
}

func isGrant(e history.Event) bool { return e.Op == history.OpAcquire && e.Phase == history.OK }

func findStep(r *executor.Result, name string) (executor.StepSpan, bool) {
	i := slices.IndexFunc(r.Outcome.Steps, func(s executor.StepSpan) bool { return s.Step == name })
	if i < 0 {
		return executor.StepSpan{}, false
	}
	return r.Outcome.Steps[i], true
}

// stepLog returns the victim's requests in a step.
func stepLog(r *executor.Result, name string) []wire.Request {
	s, _ := findStep(r, name)
	return filter(r.Requests[s.First:s.End], func(q wire.Request) bool { return q.Client == script.Victim })
}

// stepRequests is like stepLog, without the requests in the background.
func stepRequests(r *executor.Result, name string) []wire.Request {
	return filter(stepLog(r, name), func(q wire.Request) bool { return !q.Background })
}

// signalsLoss reports whether a holder was told of a loss. One at the instant of its crash is only presumed.
func signalsLoss(h history.Events) bool {
	return slices.ContainsFunc(h, func(lost history.Event) bool {
		crash := func(e history.Event) bool {
			return e.Op == history.OpCrash && e.Client == lost.Client && e.At == lost.At
		}
		return lost.Op == history.OpLost && !slices.ContainsFunc(h, crash)
	})
}

func isProgramError(err error) bool {
	_, ok := errors.AsType[*program.Error](err)
	return ok
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

// distinct returns all without repeated elements.
func distinct[T comparable](all []T) []T {
	seen := map[T]bool{}
	return filter(all, func(x T) bool {
		repeated := seen[x]
		seen[x] = true
		return !repeated
	})
}

func isUndecided(s verdict.Symptom) bool { return s.Undecided }
