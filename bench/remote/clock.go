package remote

import (
	"fmt"
	"sort"
	"time"
)

// driftPPM bounds how far two clocks drift apart, in millionths: quartz is within 100 of true time, and a
// daemon that corrects a clock slowly changes its rate by up to 500.
const driftPPM = 1000

// drift is how far two clocks drift apart in a time.
func drift(in time.Duration) time.Duration { return in/1_000_000*driftPPM + driftPPM }

// Span is where an instant or a length of time lies.
type Span struct{ From, To time.Duration }

// Middle is the best guess.
func (s Span) Middle() time.Duration { return s.From + (s.To-s.From)/2 }

// Error is how far the truth may be from Middle.
func (s Span) Error() time.Duration { return (s.To - s.From + 1) / 2 }

// wider returns the span with so much more on both sides.
func (s Span) wider(by time.Duration) Span { return Span{s.From - by, s.To + by} }

// both returns what two spans have in common. met is false if that is nothing.
func (s Span) both(o Span) (common Span, met bool) {
	common = Span{max(s.From, o.From), min(s.To, o.To)}
	return common, common.From <= common.To
}

// between is how long it was from one instant to another.
func between(a, b Span) Span { return Span{b.From - a.To, b.To - a.From} }

// Reading compares the clock of an agent with that of the coordinator: when the agent's showed At, the
// coordinator's was somewhere in Here.
//
//	coordinator ── Here.From ───────────── Here.To ──►
//	                       \             /
//	agent ──────────────────── At ───────────────────►
type Reading struct {
	At   time.Duration
	Here Span
}

// offset is the time of the coordinator less that of the agent.
func (r Reading) offset() Span { return Span{r.Here.From - r.At, r.Here.To - r.At} }

// JumpError reports that a clock did not count evenly.
type JumpError struct {
	// Before is the last reading before the jump, on the agent's clock.
	Before time.Duration
	// Least is how far it jumped at least, forward or, if negative, back.
	Least time.Duration
}

func (e *JumpError) Error() string {
	if e.Least < 0 {
		return fmt.Sprintf("its clock jumped back by at least %s", -e.Least)
	}
	return fmt.Sprintf("its clock jumped ahead by at least %s", e.Least)
}

// Clock translates the times of an agent into those of the coordinator.
type Clock struct {
	at      []time.Duration // rising
	offsets []Span          // by at
}

// NewClock takes at least one reading, in the order in which they were taken. At any time the offset lies within
// each of them, widened by the drift since then or until then. If two do not meet, the clock has jumped.
func NewClock(readings []Reading) (*Clock, error) {
	c := &Clock{}
	for i, r := range readings {
		offset := r.offset()
		if i > 0 {
			passed := r.At - c.at[i-1]
			if passed < 0 {
				return nil, &JumpError{c.at[i-1], passed}
			}
			expected := c.offsets[i-1].wider(drift(passed))
			common, met := expected.both(offset)
			if !met && offset.To < expected.From {
				return nil, &JumpError{c.at[i-1], expected.From - offset.To}
			}
			if !met {
				return nil, &JumpError{c.at[i-1], expected.To - offset.From}
			}
			offset = common
		}
		c.at, c.offsets = append(c.at, r.At), append(c.offsets, offset)
	}
	for i := len(c.at) - 2; i >= 0; i-- { // what came later bounds what was before
		c.offsets[i], _ = c.offsets[i].both(c.offsets[i+1].wider(drift(c.at[i+1] - c.at[i])))
	}
	return c, nil
}

// Offset is where the coordinator's time less the agent's lies when the agent's clock shows at.
func (c *Clock) Offset(at time.Duration) Span {
	next := sort.Search(len(c.at), func(i int) bool { return c.at[i] >= at })
	if next == len(c.at) {
		return c.offsets[next-1].wider(drift(at - c.at[next-1]))
	}
	offset := c.offsets[next].wider(drift(c.at[next] - at))
	if next > 0 {
		offset, _ = offset.both(c.offsets[next-1].wider(drift(at - c.at[next-1])))
	}
	return offset
}

// Here returns when it was on the coordinator's clock.
func (c *Clock) Here(at time.Duration) Span {
	offset := c.Offset(at)
	return Span{at + offset.From, at + offset.To}
}
