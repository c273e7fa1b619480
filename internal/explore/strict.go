package explore

// This file applies Config.Strict. The runs are checked, and their failures grouped, as without
// that setting. Only the results are regraded as violations. So a finding has the same ID with and
// without Config.Strict, and a baseline that accepts a regraded limitation or warning does not
// thereby accept a bug.

import (
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// grave reports whether a finding with the symptom s is reported as a violation.
func (c Config) grave(s verdict.Symptom) bool { return c.Strict || s.Violates() }

// makeStrict regrades the symptoms of r as violations, and changes its scenario so that a replay
// does too. The status of r changes only if it was a warning or a limitation. An unknown status
// stays, for example, so that the run still counts as undecided.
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
