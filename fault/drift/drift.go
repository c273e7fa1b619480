// Package drift converts between true time and the readings of a clock whose rate changes. It uses only integers,
// so its results are the same on every host.
package drift

import (
	"math"
	"math/bits"
	"time"
)

// Million is a rate of exactly 1, in parts per million.
const Million = 1_000_000

// Never is a time that no run reaches. Results that would overflow are Never.
const Never = time.Duration(math.MaxInt64)

// Line is a clock between two changes. Its reading at true time t is
//
//	Base + floor((t - Since) x Rate / Million)
type Line struct {
	Since time.Duration // true time
	Base  time.Duration // the reading at Since
	Rate  uint64        // ppm of true speed; 0 if the clock is stopped
}

// First returns the first true time, Since or later, at which the reading is x or more.
func (l Line) First(x time.Duration) time.Duration {
	if x <= l.Base {
		return l.Since
	}
	return addScaled(l.Since, x-l.Base, Million, l.Rate-1, l.Rate)
}

// addScaled returns base + (d*mul + round)/div, or Never.
func addScaled(base, d time.Duration, mul, round, div uint64) time.Duration {
	q := uint64(d)
	if mul != div { // most clocks are correct, and division is slow
		hi, lo := bits.Mul64(q, mul)
		lo, carry := bits.Add64(lo, round, 0)
		if hi+carry >= div {
			return Never
		}
		q, _ = bits.Div64(hi+carry, lo, div)
	}
	if q > uint64(Never-base) {
		return Never
	}
	return base + time.Duration(q)
}

// Clock is a clock's current Line, and all earlier ones.
type Clock struct {
	Line
	past []Line // oldest first
}

// New returns a clock that shows the true time.
func New() Clock { return Clock{Rate: Million} }

// SetRate begins a new line at true time t, where the old one ends, so the reading does not jump. The
// remainder of the old line, less than a nanosecond, is dropped.
func (c *Clock) SetRate(t time.Duration, rate uint64) {
	c.past = append(c.past, c.Line)
	c.Line = Line{Since: t, Base: c.Elapsed(t), Rate: rate}
}

// Elapsed returns the reading at true time t, which may lie before the last change.
func (c *Clock) Elapsed(t time.Duration) time.Duration {
	l := c.Line
	for i := len(c.past) - 1; i >= 0 && t < l.Since; i-- {
		l = c.past[i]
	}
	return addScaled(l.Base, max(0, t-l.Since), l.Rate, 0, Million)
}

// Reached is like First, but x may lie before the last change. A reading on the boundary of two lines
// belongs to the earlier one, because a slow clock may have reached it before the boundary.
func (c *Clock) Reached(x time.Duration) time.Duration {
	l := c.Line
	for i := len(c.past) - 1; i >= 0 && x <= l.Base; i-- {
		l = c.past[i]
	}
	return l.First(x)
}
