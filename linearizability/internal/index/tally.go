package index

import (
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// An Exemption is a reason not to count a case against the lock. A case is one chance for a
// property to fail, such as a grant or a call. docs/reference/evidence.md says which properties
// each exemption applies to, and what its limits are.
type Exemption uint8

// The exemptions.
const (
	// NotExempt means that the case is checked.
	NotExempt Exemption = iota
	// ExemptOwnLease means that two grants to one client may be a single lease in the store. For
	// example, releasing one of the grants may then also end the other.
	ExemptOwnLease
	// ExemptUnknownOutcome means that a request got no definite answer, and may have taken effect.
	ExemptUnknownOutcome
	// ExemptMayHaveExpired means that the lease may have run out.
	ExemptMayHaveExpired
	// ExemptMayBeHeld means that another client may have had the lock, or that the lock may have been
	// reserved for a waiter.
	ExemptMayBeHeld
	// ExemptTampered means that the lock's record was changed from outside, or that the server
	// broke its guarantees.
	ExemptTampered
	// ExemptStalled means that the client was paused or its host stalled.
	ExemptStalled
	// ExemptDisturbed means that a fault kept the client from using the store.
	ExemptDisturbed
	// ExemptNotMeasured means that the history lacks a measurement that the case needs, such as a
	// token or a round trip.
	ExemptNotMeasured
	// ExemptCutShort means that the case ended before the time limit that was to be checked: the
	// client crashed, released the lock or was closed, or the run ended.
	ExemptCutShort
	// ExemptFencedOnly means that the lock admits that its holds may overlap; see history.Promises.FencedOnly.
	ExemptFencedOnly
	numExemptions
)

// exemptionNames has the names that reports show, which are the keys of verdict.Evidence.Exempted.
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
	ExemptFencedOnly:     "fenced-only",
}

// A Tally counts the cases of one property, indexed by their exemption. The element NotExempt
// counts the cases that were checked.
type Tally [numExemptions]int

// Count adds one case with the given exemption. It reports whether the case must be checked, that
// is, whether the exemption is NotExempt.
func (t *Tally) Count(why Exemption) bool {
	t[why]++
	return why == NotExempt
}

// Evidence returns the counts in the form in which a verdict shows them.
func (t *Tally) Evidence() verdict.Evidence {
	e := verdict.Evidence{Checked: t[NotExempt]}
	for why := NotExempt + 1; why < numExemptions; why++ {
		if t[why] > 0 {
			e = e.Plus(verdict.Evidence{Exempted: map[string]int{exemptionNames[why]: t[why]}})
		}
	}
	return e
}
