package linearizability

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// insertSteps limits the holds and observations visited while inserting indeterminate acquires
// into one segment.
const insertSteps = 1 << 22

// orderWithIndeterminate is greedyOrder for indeterminate acquires that may have taken effect. It
// explains each observation that no grant explains by inserting such an acquire where it delays
// the least, and reports whether it found a linearization. It fails if one choice depends on
// another; orderSearch then tries all combinations.
func (l *linearizer) orderWithIndeterminate(sub *subhistory) bool {
	trial := *sub
	trial.holds, trial.indeterminate = slices.Clone(sub.holds), slices.Clone(sub.indeterminate)
	for steps := 0; steps <= insertSteps; steps += len(trial.holds) + len(trial.observed) {
		switch found := l.greedyOrder(&trial); {
		case found.kind == noConflict:
			return true
		case found.kind != wrongHolder || !trial.insertFor(&trial.observed[found.observation]):
			return false
		}
	}
	return false
}

// insertFor turns an indeterminate acquire of the observed client into a hold that explains n. It
// reports whether there is one.
func (sub *subhistory) insertFor(n *observation) bool {
	for _, delay := range []bool{false, true} {
		for k := range sub.indeterminate {
			m := sub.indeterminate[k]
			if m.client != n.client {
				continue
			}
			m.takeHi, m.endLo = min(m.takeHi, n.hi), max(m.endLo, n.lo)
			if at := sub.insertionPoint(&m, delay); at >= 0 {
				sub.holds = slices.Insert(sub.holds, at, m)
				sub.indeterminate = slices.Delete(sub.indeterminate, k, k+1)
				return true
			}
		}
	}
	return false
}

// insertionPoint returns the first position in the scheduled holds at which m fits, or -1.
// Conflicting holds may be delayed, as far as their intervals allow, only if delay is set.
func (sub *subhistory) insertionPoint(m *hold, delay bool) int {
	excludes := func(s *hold) bool { return m.mode == history.Exclusive || s.mode == history.Exclusive }
	earliest, next := m.takeLo, -1 // next is the first hold from a position on that m excludes
	for at := 0; at <= len(sub.holds) && earliest <= m.takeHi; at++ {
		if next < at {
			for next = at; next < len(sub.holds) && !excludes(&sub.holds[next]); next++ {
			}
		}
		by := never
		if next < len(sub.holds) {
			if by = sub.holds[next].take; delay {
				by = sub.holds[next].takeHi
			}
		}
		if m.earliestEnd(earliest) <= by && (at == len(sub.holds) || earliest <= sub.holds[at].take) {
			return at
		}
		if at < len(sub.holds) {
			s := &sub.holds[at]
			if earliest = max(earliest, s.take); excludes(s) {
				earliest = max(earliest, s.end)
			}
		}
	}
	return -1
}
