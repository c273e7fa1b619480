// Package safety has rules 1 to 3 of docs/reference/checker.md, one in each file: mutual exclusion, loss
// notification and lease retention. They apply to every lock, whatever it promises.
package safety

import (
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Rules returns the rules in the order of the specification.
func Rules() []timeline.Rule {
	return []timeline.Rule{
		{Property: verdict.MutualExclusion, Check: MutualExclusion},
		{Property: verdict.TokenOrder, Check: tokensRise},
		{Property: verdict.ValidAnswers, Check: noStaleRenewal},
		{Property: verdict.MutualExclusion, Check: noOverwrite, NeedsFaults: true},

		{Property: verdict.LossNotice, Check: lossSignaled, NeedsFaults: true},
		{Property: verdict.MutualExclusion, Check: workEndsWithLease, NeedsFaults: true},
		{Property: verdict.LeaseKept, Check: noLossAfterRelease},

		{Property: verdict.LeaseKept, Check: leaseRetained, NeedsFaults: true},
		{Property: verdict.LeaseKept, Check: leaseAsDeclared, NeedsFaults: true},
		{Property: verdict.Recovery, Check: grantReplicated, NeedsFaults: true},
	}
}
