// Package liveness has rules 4 and 5 of docs/reference/checker.md, one in each file: progress and
// termination. They apply to every lock, whatever it promises.
package liveness

import (
	"slices"

	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// Rules returns the rules in the order of the specification.
func Rules() []timeline.Rule {
	return slices.Concat(progressRules, terminationRules)
}
