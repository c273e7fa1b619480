// Package advice says what the requests of a failed run show, and what to do about that. Begin with [For].
//
// A wrong title or wrong advice sends a maintainer to the wrong line, so none is better. Each piece has a premise, which
// must be observed in the run whose story the report shows. The premise gives the finding its title, and the advice begins
// with it. The name of the probe is never a premise: it says what was tried, and not what happened.
//
// To add a piece, add a row to the table of its workload. tests/verdicts/advice.txt shows which
// recorded bugs then get it.
package advice

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A piece is one piece of advice.
type piece struct {
	// symptoms are those that the piece can explain, or nil for all.
	symptoms kinds
	// premise returns what the run shows, or the zero Cause if the run does not show it. It is nil
	// if the symptom itself is the premise.
	premise func(*scene) Cause
	// remedy is empty if the premise is too common to say what is wrong.
	remedy string
}

// A Cause is what a run shows about how a symptom came about. Each of its fields may be empty.
type Cause struct {
	// Advice says what was observed, and what to do about it.
	Advice string
	// Request is the purpose of the request that is at fault, as in workload.Origin.
	Request string
	// title says it all, and clause adds to a title that names the fault and the symptom.
	title, clause string
}

// Title returns the title of a finding, given one that names only what was tried, and the symptom.
func (c Cause) Title(tried string) string {
	if c.clause != "" {
		return tried + ": " + c.clause
	}
	return cmp.Or(c.title, tried)
}

// Fits reports whether c shows nothing that other does not.
func (c Cause) Fits(other Cause) bool {
	return (c.title == "" || c.title == other.title) && (c.clause == "" || c.clause == other.clause)
}

// sayIf returns a cause whose advice begins with the sentence if that is true, and otherwise the zero Cause.
func sayIf(observed bool, format string, args ...any) Cause {
	if !observed {
		return Cause{}
	}
	return Cause{Advice: fmt.Sprintf(format, args...)}
}

// titled gives c a title, and the request that it blames.
func (c Cause) titled(request script.CallKind, format string, args ...any) Cause {
	c.Request, c.title = string(request), fmt.Sprintf(format, args...)
	return c
}

// because gives c the clause that ends its title.
func (c Cause) because(clause string) Cause {
	c.clause = clause
	return c
}

type kinds []verdict.SymptomKind

// For returns the cause of the symptom s of the run r, according to the first piece whose premise holds.
func For(r *executor.Result, s verdict.Symptom) Cause {
	own := ofLibraries
	switch {
	case r.Params.Kind == history.KindTasks && r.Params.Profile != nil && r.Params.Profile.Work.Tasks.Finite():
		own = ofJobs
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
			return Cause{Advice: p.remedy}
		}
		if c := p.premise(x); c.Advice != "" {
			c.Advice += " " + x.fitted(p.remedy)
			if p.remedy == "" {
				c.Advice = ""
			}
			return c
		}
	}
	return Cause{}
}
