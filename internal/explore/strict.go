package explore

// This file applies Config.Strict. The runs are checked, and their failures grouped, as without
// that setting. Only the runs of the summary are checked again, strictly. So a finding has the same ID with and
// without Config.Strict, and a baseline that accepts a regraded limitation or warning does not
// thereby accept a bug.

import (
	"context"
	"slices"

	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// grave reports whether a finding with the symptom s is reported as a violation.
func (c Config) grave(s verdict.Symptom) bool { return c.Strict || s.Violates() }

// fails reports whether the finding g fails the run.
func (c Config) fails(g *group) bool { return c.grave(g.symptom) && g.confirmed && !g.accepted }

// checkStrictly checks the runs of s again with history.Params.Strict, and makes their replays strict too.
func (s *Summary) checkStrictly() {
	// A run that shows a limitation may have left something else undecided, which its new status would hide.
	if status, why := s.Verdict(); status == verdict.Unknown {
		s.Doubt = why
	}
	for _, r := range append(slices.Clip(s.Probes), s.Doubtful) {
		if r != nil && r.Params.Profile != nil { // a run that ended in an error has no history
			r.Params.Strict, r.Scenario.Probe.Strict = true, true
			workload.Judge(context.Background(), r)
		}
	}
}
