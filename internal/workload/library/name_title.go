package library

// This file words what a library's probe has tried, for the title of a finding.

import (
	"cmp"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Title says which calls and faults of the run r have led to the symptom s.
func (w Workload) Title(r *executor.Result, s verdict.Symptom) string {
	if r.Params.Contract.Lease == history.Permanent && s.Kind == verdict.ShortLease {
		return "The lease is declared permanent, but it expires"
	}
	return titleOf(w.Name(r, s), *r.Scenario.Probe, callsBefore(r, s.At))
}

// callsBefore returns the calls of the probe's continuation, or else of its script, that had begun at the given
// time. Only those can have caused a symptom. A bug that shows by chance may have shown in no script that ends
// with them. If the times of the calls were not recorded, it returns all.
func callsBefore(r *executor.Result, at time.Duration) script.Sequence {
	p := r.Scenario.Probe
	calls, from := p.Calls(), time.Duration(0)
	if p.Then != "" {
		continued, ok := findStep(r, script.StepContinue)
		if !ok {
			return nil // the probe halted before its continuation
		}
		calls, from = p.Continuation(), continued.From
	}
	if len(r.Outcome.CallsBegan) == 0 {
		return calls
	}
	begun := filter(r.Outcome.CallsBegan, func(began time.Duration) bool { return from <= began && began <= at })
	return calls[:min(len(begun), len(calls))]
}

// titleOf returns the title of a finding, given its mechanism m, the simplest probe p that shows it, and
// the result of callsBefore. Most titles are a cause and its effect, as in "A canceled wait leaves the lock
// stuck".
func titleOf(m workload.Mechanism, p script.Probe, calls script.Sequence) string {
	words := m.Symptom.Describe()
	cause := p.Fault.Effect.Noun()
	switch {
	case p.HasFault() && (m.Symptom == verdict.Blocked || m.Symptom == verdict.LeaseDropped && p.Fault.Impact() != fault.Skews):
		cause += " " + placeOf(p)
	case m.Symptom == verdict.LeaseDropped && p.HasFault():
	case m.Call == script.StepRetry, m.Call == script.StepReuse:
		return "After " + cause + ", the client's next acquire " + words.Effect
	case m.Trigger == workload.AnyFault:
		return words.Title
	case m.Trigger == workload.NoFault:
		cause = cmp.Or(p.FindScript().Title, causeIn(calls))
		if cause == "" && causeIn(p.Calls()) != "" {
			return words.Title // the story may show a later crash, so do not say that there was no fault
		}
	case m.Trigger == workload.AfterFault && p.Reaction == script.Retries:
		cause = "a retry after " + cause
	case m.Trigger == workload.AfterFault && len(calls) == 0:
		// The fault alone has done it.
	case m.Trigger == workload.AfterFault && causeIn(calls) == "" && calls[len(calls)-1].Verb() == script.VerbRelease:
		cause = "a release after " + cause
	case m.Trigger == workload.AfterFault:
		cause = cmp.Or(causeIn(calls), "a call") + " after " + cause
	case m.Call == secondCall:
		cause = p.Second.Fault.Effect.Noun() + " after " + cause
	case m.Trigger == workload.CanceledCall,
		m.Trigger == workload.LateCall && (p.Fault.Effect == fault.DelayRequest || m.Call != string(p.FindStep().Call)):
		cause = "a " + string(m.Trigger) + " " + m.Call
	case m.Call != workload.LockCall && m.Call != workload.ServerCall:
		cause += " " + placeOf(p)
	}
	if cause == "" {
		return words.Title + ", without any fault"
	}
	return strings.ToUpper(cause[:1]) + cause[1:] + " " + words.Effect
}

// placeOf returns the words with which a title says where the fault of p begins, such as "in the
// release".
func placeOf(p script.Probe) string {
	if p.FindStep().Holds() && p.Point.Index == 0 {
		// In this step the victim only holds the lock, and the step's Call is "renewal". But this fault
		// begins with the step and not at a request (its Index is 0), and the lock may have no renewals
		// at all. So do not say "in the renewal".
		return "during a hold"
	}
	return "in the " + string(p.FindStep().Call)
}

// causeIn returns a noun phrase for the last feature of the given sequence, such as "a canceled
// wait", or "" if the sequence has no feature. A feature is anything that a sequence does beyond
// acquiring, holding and releasing.
func causeIn(calls script.Sequence) string {
	features := calls.Features()
	if len(features) == 0 {
		return ""
	}
	last := features[len(features)-1]
	return cmp.Or(causePhrases[last], "a "+last)
}

// causePhrases has a noun phrase for each feature (see causeIn) whose name cannot be used as a noun
// in a title.
var causePhrases = map[string]string{
	script.FeatureThread:    "a second thread",
	script.FeatureShared:    "a shared acquire",
	script.VerbCancel:       "a canceled wait",
	script.VerbRenew:        "a manual renewal",
	script.VerbReenter:      "a reentrant acquire",
	script.VerbReadInWrite:  "a read lock inside a write lock",
	script.VerbLeave:        "an inner release",
	script.VerbAcquireOther: "holding a second lock",
	script.VerbReleaseOther: "releasing a second lock",
	script.VerbBusy:         "a call in flight on another lock",
	script.VerbClose:        "closing a client",
}
