// Package advice says what to do about a finding. Begin with [For].
//
// Wrong advice sends a maintainer to the wrong line, so no advice is better. Each piece has a premise, which must be
// observed in the run whose story the report shows, and the advice begins by saying what was observed. The name of the
// probe is never a premise: it says what was tried, and not what happened.
//
// To add a piece, add a row to the table of its workload. tests/verdicts/advice.txt shows which
// recorded bugs then get it.
package advice

import (
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A piece is one piece of advice.
type piece struct {
	// symptoms are those that the piece can explain, or nil for all.
	symptoms kinds
	// premise returns a sentence that says what the run shows, or "" if the run does not show it. It is nil
	// if the symptom itself is the premise.
	premise func(*scene) string
	remedy  string
}

type kinds []verdict.SymptomKind

// For returns the advice on the symptom s of the run r: the first piece whose premise holds, or "".
func For(r *executor.Result, s verdict.Symptom) string {
	own := ofLibraries
	switch {
	case r.Params.Kind == history.KindTasks:
		own = ofTasks
	case r.Params.HasReplicas():
		own = ofLeaders
	}
	x := newScene(r, s)
	for _, p := range slices.Concat(ofAll, own) {
		if p.symptoms != nil && !slices.Contains(p.symptoms, s.Kind) {
			continue
		}
		if p.premise == nil {
			return p.remedy
		}
		if observed := p.premise(x); observed != "" {
			return observed + " " + p.remedy
		}
	}
	return ""
}
