package remote

import (
	"fmt"
	"sort"
	"time"
)

// driftPPM bounds the relative drift of two clocks. Quartz is accurate to 100 ppm, and NTP
// slewing adds up to 500 ppm.
const driftPPM = 1000

// drift returns the maximum drift of two clocks over a duration, rounded up.
func drift(in time.Duration) time.Duration { return in/1_000_000*driftPPM + driftPPM }

// interval bounds a time or a duration.
type interval struct{ From, To time.Duration }

func (s interval) mid() time.Duration { return s.From + (s.To-s.From)/2 }

// halfWidth returns the maximum error of mid.
func (s interval) halfWidth() time.Duration { return (s.To - s.From + 1) / 2 }

func (s interval) widen(by time.Duration) interval { return interval{s.From - by, s.To + by} }

// intersect returns the intersection of two intervals and whether it is non-empty.
func (s interval) intersect(o interval) (common interval, met bool) {
	common = interval{max(s.From, o.From), min(s.To, o.To)}
	return common, common.From <= common.To
}

// elapsed returns the bounds of the duration from a to b.
func elapsed(a, b interval) interval { return interval{b.From - a.To, b.To - a.From} }

// clockSample records that the agent's clock read At while the coordinator's was within
// Coordinator.
//
//	coordinator ─── From ───────────── To ──►
//	                   \             /
//	agent ───────────────── At ─────────────►
type clockSample struct {
	At          time.Duration
	Coordinator interval
}

// offset returns the coordinator's time minus the agent's.
func (r clockSample) offset() interval {
	return interval{r.Coordinator.From - r.At, r.Coordinator.To - r.At}
}

// jumpError reports that an agent's clock jumped.
type jumpError struct {
	// Before is the agent's time at the last sample before the jump.
	Before time.Duration
	// Min is a lower bound on the size of the jump. It is negative for a backward jump.
	Min time.Duration
}

func (e *jumpError) Error() string {
	if e.Min < 0 {
		return fmt.Sprintf("its clock jumped back by at least %s", -e.Min)
	}
	return fmt.Sprintf("its clock jumped ahead by at least %s", e.Min)
}

// agentClock converts an agent's times to the coordinator's.
type agentClock struct {
	at      []time.Duration // ascending
	offsets []interval      // indexed like at
}

// newAgentClock builds a clock from one or more samples, in the order taken. At any time,
// the offset lies within every sample's bounds widened by the drift to that time. If these
// bounds are disjoint, it returns a *jumpError.
func newAgentClock(samples []clockSample) (*agentClock, error) {
	c := &agentClock{}
	for i, r := range samples {
		offset := r.offset()
		if i > 0 {
			passed := r.At - c.at[i-1]
			if passed < 0 {
				return nil, &jumpError{c.at[i-1], passed}
			}
			expected := c.offsets[i-1].widen(drift(passed))
			common, met := expected.intersect(offset)
			if !met && offset.To < expected.From {
				return nil, &jumpError{c.at[i-1], expected.From - offset.To}
			}
			if !met {
				return nil, &jumpError{c.at[i-1], expected.To - offset.From}
			}
			offset = common
		}
		c.at, c.offsets = append(c.at, r.At), append(c.offsets, offset)
	}
	for i := len(c.at) - 2; i >= 0; i-- { // later samples also narrow earlier ones
		c.offsets[i], _ = c.offsets[i].intersect(c.offsets[i+1].widen(drift(c.at[i+1] - c.at[i])))
	}
	return c, nil
}

// offset returns the coordinator's time minus the agent's at the agent's time at.
func (c *agentClock) offset(at time.Duration) interval {
	next := sort.Search(len(c.at), func(i int) bool { return c.at[i] >= at })
	if next == len(c.at) {
		return c.offsets[next-1].widen(drift(at - c.at[next-1]))
	}
	offset := c.offsets[next].widen(drift(c.at[next] - at))
	if next > 0 {
		offset, _ = offset.intersect(c.offsets[next-1].widen(drift(at - c.at[next-1])))
	}
	return offset
}

// toCoordinator converts an agent's time to the coordinator's.
func (c *agentClock) toCoordinator(at time.Duration) interval {
	offset := c.offset(at)
	return interval{at + offset.From, at + offset.To}
}
