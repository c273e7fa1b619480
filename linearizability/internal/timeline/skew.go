package timeline

import (
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// excuseSkew makes a limitation of each symptom that shows after the wall clocks have differed by more
// than the contract declares. The excuse does not end when the clocks agree again, because a time that
// was read from a wrong clock may remain in the store.
func (p *Pass) excuseSkew() {
	for i := range p.Symptoms {
		s := &p.Symptoms[i]
		if bound := p.Contract.MaxClockSkew.D(); bound > 0 && s.Lacks == "" && p.largestSkew(s.At) > bound {
			s.Grade, s.Lacks = verdict.GradeLimitation, verdict.LacksSkewTolerance
		}
	}
}

// largestSkew returns the largest difference between two wall clocks until the given time. A skew
// changes at a steady rate except when a fault begins or ends, so it is largest at such a time.
func (t *Timeline) largestSkew(until time.Duration) (largest time.Duration) {
	for _, f := range t.Faults {
		if f.Impact() != fault.Skews {
			continue
		}
		for _, at := range []time.Duration{f.From - 1, f.From, f.To - 1, f.To, until} {
			largest = max(largest, t.skewAt(min(at, until)))
		}
	}
	return largest
}

// skewAt returns the difference between the wall clocks that are furthest apart at the given time.
// One clock, such as the server's, is taken to be right.
func (t *Timeline) skewAt(at time.Duration) time.Duration {
	wrongBy := map[int]time.Duration{}
	for _, f := range t.Faults {
		if undone := f.Effect == fault.ClockOffset && f.To <= at; f.From <= at && !undone {
			wrongBy[f.Target] += f.ClockError(min(at, f.To) - f.From)
		}
	}
	var ahead, behind time.Duration
	for _, d := range wrongBy {
		ahead, behind = max(ahead, d), min(behind, d)
	}
	return ahead - behind
}
