// Package safety has rules 1 to 3 of docs/reference/checker.md, one in each file: mutual exclusion, loss
// notification and lease retention. They apply to every lock, whatever it promises.
package safety

import (
	"slices"

	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// Rules returns the rules in the order of the specification.
func Rules() []timeline.Rule {
	return slices.Concat(exclusionRules, notificationRules, retentionRules)
}
