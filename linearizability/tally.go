package linearizability

import (
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// exemption is a reason not to count a case against the lock. Each has a row in docs/reference/evidence.md.
type exemption uint8

const (
	notExempt exemption = iota
	exemptSameTime
	exemptNeverValid
	exemptOwnLease
	exemptUnknownOutcome
	exemptMayHaveExpired
	exemptMayBeHeld
	exemptOtherGrant
	exemptNoToken
	exemptTampered
	exemptRecovering
	exemptStalled
	exemptDisturbed
	exemptTooFar
	exemptNotMeasured
	exemptStoreRefused
	exemptClientLeft
	exemptRunEnded
	numExemptions
)

var exemptionNames = [numExemptions]string{
	exemptSameTime:       "same-time",
	exemptNeverValid:     "never-valid",
	exemptOwnLease:       "own-lease",
	exemptUnknownOutcome: "unknown-outcome",
	exemptMayHaveExpired: "may-have-expired",
	exemptMayBeHeld:      "may-be-held",
	exemptOtherGrant:     "other-grant",
	exemptNoToken:        "no-token",
	exemptTampered:       "tampered",
	exemptRecovering:     "recovering",
	exemptStalled:        "stalled",
	exemptDisturbed:      "disturbed",
	exemptTooFar:         "too-far",
	exemptNotMeasured:    "not-measured",
	exemptStoreRefused:   "store-refused",
	exemptClientLeft:     "client-left",
	exemptRunEnded:       "run-ended",
}

// tally counts the cases of one property by exemption. Index notExempt counts the checked cases.
type tally [numExemptions]int

// count records one case and reports whether it must be checked.
func (t *tally) count(why exemption) bool {
	t[why]++
	return why == notExempt
}

func (t *tally) evidence() verdict.Evidence {
	e := verdict.Evidence{Checked: t[notExempt]}
	for why := notExempt + 1; why < numExemptions; why++ {
		e.Exempt(exemptionNames[why], t[why])
	}
	return e
}
