package workload

// This file decides which faults of a probe may be blamed for a symptom.

import (
	"context"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// FirstSighting returns the symptom s of the run r as it first showed, and a copy of r whose probe has
// only the faults that had fired by then. A later fault cannot be the cause, so a Namer must be given
// these results instead of r and s.
//
// The time s.At is not enough to tell what came first. For example, c0 and c1 both work from the
// start, c0 crashes at 5s, and s.At is the end of their overlap. The crash then seems to precede
// the symptom. So FirstSighting checks the history as it stood just before each fault, and returns
// the earliest symptom like s that it finds.
func FirstSighting(r *executor.Result, s verdict.Symptom) (*executor.Result, verdict.Symptom) {
	if !r.Scenario.Probe.HasFault() {
		return r, s
	}
	var before, after []fault.Fault
	for _, e := range r.History {
		if e.Op != history.OpFault || e.Phase != history.Invoke {
			continue
		}
		if e.Time() <= s.At {
			s = shownBefore(r, s, e.Time())
		}
		// The symptom s may now be an earlier one, so compare the times again.
		if e.Time() <= s.At && !lostBefore(r, s, e.Time()) {
			before = append(before, *e.Fault)
		} else {
			after = append(after, *e.Fault)
		}
	}
	if kill := finalKillOfHolder(r, s); kill != nil {
		before = []fault.Fault{*kill}
	}
	p := withOnly(*r.Scenario.Probe, before, r.Params.HasReplicas())
	if slices.ContainsFunc(after, hasEffect(fault.Terminate)) {
		// A SIGTERM that follows the probe's fault is sent by the probe's reaction. It came after the
		// symptom, so remove that reaction too.
		p.Reaction = script.Stays
	}
	sighted := *r
	sighted.Scenario.Probe = &p
	return &sighted, s
}

// shownBefore returns a symptom like s that the history of r shows before the given time, or else s. A
// symptom that a stall may explain does not count. The events that the result cites are those of r.
func shownBefore(r *executor.Result, s verdict.Symptom, at time.Duration) verdict.Symptom {
	end := at - 1
	if end < 0 {
		return s
	}
	for _, o := range Until(r, end).Verdict.Symptoms {
		sameExcuse := o.Grade == s.Grade && o.Lacks == s.Lacks && o.Declare == s.Declare
		if o.Kind == s.Kind && sameExcuse && !o.Undecided {
			return o
		}
	}
	return s
}

// lostBefore reports whether s is the loss of a task that was overdue before the given time. The checker
// reports a loss only at the end of the drain, so shownBefore cannot find it. For example, c0 drops a task
// at 1s, the replicas are idle from then on, and c0 crashes at 9s. The crash has not lost the task.
func lostBefore(r *executor.Result, s verdict.Symptom, at time.Duration) bool {
	if s.Kind != verdict.TaskLost || s.Lacks != "" { // a loss that has an excuse is due to the fault
		return false
	}
	log := worklog.Tasks(r.History)
	i := slices.IndexFunc(log.Tasks, func(t *worklog.Task) bool { return t.ID == s.Task })
	if i < 0 {
		return false
	}
	// The task is due soon after its turn has come, and after the last sign of it, such as a claim.
	seen := log.QueueEmpty(log.Tasks[i].Known)
	for _, e := range r.History {
		if e.Task == s.Task && e.Time() <= s.At {
			seen = max(seen, e.Time())
		}
	}
	due := seen + r.Params.Profile.Work.Tasks.Length.D() + limits.TaskMargin(&r.Params)
	for _, stall := range r.Params.Stalls {
		if seen < stall.To && stall.From < due {
			due += stall.To - stall.From
		}
	}
	return due < at
}

// finalKillOfHolder returns the crash that has interrupted the lost task of s, if it is one of those that
// follow the first drain. The script kills the replicas there whatever the probe's fault is, so that fault
// is not to blame. Otherwise the result is nil.
func finalKillOfHolder(r *executor.Result, s verdict.Symptom) *fault.Fault {
	drained, holds := false, false
	for _, e := range r.History {
		switch {
		case s.Kind != verdict.TaskLost || e.Time() > s.At:
			return nil
		case e.Op == history.OpDrain:
			drained = true
		case e.Task == s.Task && e.Op != history.OpSubmit:
			holds = drained && e.Client == s.Client && !e.Acknowledges
		case holds && e.Fault != nil && e.Fault.Effect == fault.Crash && e.Client == s.Client && !lostBefore(r, s, e.Time()):
			return e.Fault
		}
	}
	return nil
}

// Until returns a checked copy of the run r, as if r had ended at the given time.
func Until(r *executor.Result, end time.Duration) *executor.Result {
	part := *r
	if i := slices.IndexFunc(r.History, func(e history.Event) bool { return e.Time() > end }); i >= 0 {
		part.History = r.History[:i]
	}
	part.Params.End = end
	part.Params.HealAt = min(r.Params.HealAt, end)
	part.Outcome = new(executor.Outcome)
	Judge(context.Background(), &part)
	return &part
}

// withOnly returns the probe p with only those of its faults that are in the list "fired". If the
// first fault is removed, so are its reaction, the continuation and the second fault. ofApplication
// says whether the subject is an application.
func withOnly(p script.Probe, fired []fault.Fault, ofApplication bool) script.Probe {
	first := slices.IndexFunc(fired, hasEffect(p.Fault.Effect))
	if first < 0 {
		rest := script.Probe{Script: p.Script, Strict: p.Strict, Profile: p.Profile}
		if ofApplication && len(fired) > 0 {
			// The script has killed a replica to prepare for the probe's fault, and the symptom came
			// before that fault. So blame the kill. (A library needs no such case, because a crash in its
			// script is one of the script's calls, and is blamed as a call.)
			rest.Fault = fired[0]
			rest.Point.Step = p.Script
		}
		return rest
	}
	if !slices.ContainsFunc(fired[first+1:], hasEffect(p.Second.Fault.Effect)) {
		p.Second = script.Second{}
	}
	return p
}

// hasEffect returns a test for faults with the given effect. The faults of a probe are recognized by
// their effects alone, because a script may choose their targets as it runs.
func hasEffect(effect fault.Effect) func(fault.Fault) bool {
	return func(f fault.Fault) bool { return f.Effect == effect }
}
