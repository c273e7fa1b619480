// Package liveness has rules 4 and 5 of docs/reference/checker.md, one in each file: progress and
// termination. They apply to every lock, whatever it promises.
package liveness

import (
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Rules returns the rules in the order of the specification.
func Rules() []timeline.Rule {
	return []timeline.Rule{
		{Property: verdict.Progress, Check: waiterGranted, NeedsFaults: true},
		{Property: verdict.Progress, Check: workResumes, NeedsFaults: true},
		{Property: verdict.NoSpuriousRefusal, Check: releaseFrees, NeedsFaults: true},
		{Property: verdict.HandOff, Check: waiterWakes, NeedsFaults: true},

		{Property: verdict.CallReturns, Check: callReturns, NeedsFaults: true},
		{Property: verdict.CallReturns, Check: callSucceeds, NeedsFaults: true},
		{Property: verdict.CallReturns, Check: replicaSucceeds, NeedsFaults: true},
		{Property: verdict.CallReturns, Check: requestsEnd, NeedsFaults: true},
	}
}
