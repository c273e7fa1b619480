package linearizability

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// insertSteps limits how many holds and answers are looked at while indeterminate acquires
// are inserted into one piece.
const insertSteps = 1 << 22

// orderWithIndeterminate is greedyOrder where indeterminate acquires may have taken effect:
// each answer that no grant explains is explained by such an acquire, where it is least in
// the way. It reports whether it found an order, which is a proof. It fails where one choice
// depends on another; then ordering tries them all.
func (l *linearizer) orderWithIndeterminate(part *lockPart) bool {
	trial := *part
	trial.holds, trial.indeterminate = slices.Clone(part.holds), slices.Clone(part.indeterminate)
	for steps := 0; steps <= insertSteps; steps += len(trial.holds) + len(trial.named) {
		switch found := l.greedyOrder(&trial); {
		case found.why == noConflict:
			return true
		case found.why != namedWrongly || !trial.insertFor(&trial.named[found.naming]):
			return false
		}
	}
	return false
}

// insertFor makes an indeterminate acquire of the client that n names a hold, and reports
// whether there is one that explains n.
func (part *lockPart) insertFor(n *naming) bool {
	for _, delay := range []bool{false, true} {
		for k := range part.indeterminate {
			m := part.indeterminate[k]
			if m.client != n.client {
				continue
			}
			m.takeHi, m.endLo = min(m.takeHi, n.hi), max(m.endLo, n.lo)
			if at := part.roomFor(&m, delay); at >= 0 {
				part.holds = slices.Insert(part.holds, at, m)
				part.indeterminate = slices.Delete(part.indeterminate, k, k+1)
				return true
			}
		}
	}
	return false
}

// roomFor returns the first position in the scheduled holds at which m can be inserted, or
// -1. The holds that m excludes are not taken later for it, unless delay is set; then they
// may be, as far as their answers allow.
func (part *lockPart) roomFor(m *hold, delay bool) int {
	excludes := func(s *hold) bool { return m.mode == history.Exclusive || s.mode == history.Exclusive }
	earliest, next := m.takeLo, -1 // next is the first hold from a position on that m excludes
	for at := 0; at <= len(part.holds) && earliest <= m.takeHi; at++ {
		if next < at {
			for next = at; next < len(part.holds) && !excludes(&part.holds[next]); next++ {
			}
		}
		by := never
		if next < len(part.holds) {
			if by = part.holds[next].take; delay {
				by = part.holds[next].takeHi
			}
		}
		if m.leave(earliest) <= by && (at == len(part.holds) || earliest <= part.holds[at].take) {
			return at
		}
		if at < len(part.holds) {
			s := &part.holds[at]
			if earliest = max(earliest, s.take); excludes(s) {
				earliest = max(earliest, s.end)
			}
		}
	}
	return -1
}
