package index

import (
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Exemption is a reason not to count a case against the lock. Each has a row in docs/reference/evidence.md.
type Exemption uint8

// The exemptions.
const (
	NotExempt Exemption = iota
	ExemptOwnLease
	ExemptUnknownOutcome
	ExemptMayHaveExpired
	ExemptMayBeHeld
	ExemptTampered
	ExemptStalled
	ExemptDisturbed
	ExemptNotMeasured
	ExemptCutShort
	numExemptions
)

var exemptionNames = [numExemptions]string{
	ExemptOwnLease:       "own-lease",
	ExemptUnknownOutcome: "unknown-outcome",
	ExemptMayHaveExpired: "may-have-expired",
	ExemptMayBeHeld:      "may-be-held",
	ExemptTampered:       "tampered",
	ExemptStalled:        "stalled",
	ExemptDisturbed:      "disturbed",
	ExemptNotMeasured:    "not-measured",
	ExemptCutShort:       "cut-short",
}

// Tally counts the cases of one property by exemption. Index NotExempt counts the checked cases.
type Tally [numExemptions]int

// Count records one case and reports whether it must be checked.
func (t *Tally) Count(why Exemption) bool {
	t[why]++
	return why == NotExempt
}

// Evidence returns the counts.
func (t *Tally) Evidence() verdict.Evidence {
	e := verdict.Evidence{Checked: t[NotExempt]}
	for why := NotExempt + 1; why < numExemptions; why++ {
		e.Exempt(exemptionNames[why], t[why])
	}
	return e
}
