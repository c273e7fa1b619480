package explore

// This file applies Config.Strict. The probes are planned, played, repeated and grouped without it, and it
// only regrades the results. So a strict run has every finding of a plain run, with the same ID, and the ID of
// a limitation or a warning is never that of a bug.

import (
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// grave reports whether a finding with the symptom s is reported as a violation.
func (c Config) grave(s verdict.Symptom) bool { return c.Strict || s.Violates() }

// makeStrict regrades the symptoms of r as violations, and changes its scenario so that a replay does too. A
// run that decided nothing keeps its status, so that it still counts against the verdict OK.
func makeStrict(r *executor.Result) {
	r.Params.Strict = true
	r.Scenario.Probe.Strict = true
	v := &r.Verdict
	mild := r.Outcome.Status == executor.ProbeWarning || r.Outcome.Status == executor.ProbeLimitation
	if mild {
		r.Outcome.Status = executor.ProbeViolation
		v.Verdict = verdict.Violation
	}
	for i, s := range v.Symptoms {
		v.Symptoms[i].Grade = verdict.GradeViolation
		if j := slices.IndexFunc(v.Properties, func(p verdict.Property) bool { return p.Name == s.Property }); mild && j >= 0 {
			v.Properties[j].Informational = false
		}
	}
}
