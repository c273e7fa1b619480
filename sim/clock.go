package sim

import (
	"math"
	"math/bits"
	"time"
)

// million is a rate of exactly 1, in parts per million.
const million = 1_000_000

// never is a time that no run reaches.
const never = time.Duration(math.MaxInt64)

// clock is one host's oscillator and the three readings derived from it. Since the last change of
// rate it follows the line
//
//	elapsed(t) = base + floor((t - since) x rate / 1,000,000)
//
// in integers, which makes it monotone (rate > 0), and invertible: the first t
// with elapsed(t) >= x is since + ceil((x - base) x 1,000,000 / rate). A change
// of rate begins a new line where the old one ends, so the reading never jumps. The
// remainder of the old line, less than a nanosecond, is dropped.
type clock struct {
	line
	past  []line // the earlier lines, oldest first
	ppm   int64  // sum of the active rate faults, ppm
	stops int    // active stops

	boot        time.Duration // Now at the start of the run
	wall        time.Duration // Wall at the start, plus offsets and jumps
	asleep      time.Duration // elapsed time spent in finished suspends
	suspended   bool
	suspendedAt time.Duration // elapsed when the current suspend began
}

// line is the oscillator between two changes.
type line struct {
	since time.Duration // true time
	base  time.Duration // elapsed at since
	rate  uint64        // ppm of true speed, 1,000,000 is correct; 0: stopped
}

func newClock(boot time.Duration) clock {
	return clock{line: line{rate: million}, boot: boot, wall: Epoch}
}

// elapsed returns the oscillator's reading at true time t >= since.
func (c *line) elapsed(t time.Duration) time.Duration {
	d := uint64(t - c.since)
	if c.rate == million {
		return c.base + time.Duration(d)
	}
	hi, lo := bits.Mul64(d, c.rate)
	if hi >= million {
		return never
	}
	q, _ := bits.Div64(hi, lo, million)
	if q > uint64(never-c.base) {
		return never
	}
	return c.base + time.Duration(q)
}

// first returns the first true time, since or later, at which elapsed is x or more.
func (c *line) first(x time.Duration) time.Duration {
	if x <= c.base {
		return c.since
	}
	d := uint64(x - c.base)
	if c.rate == 0 {
		return never
	}
	if c.rate != million {
		hi, lo := bits.Mul64(d, million)
		lo, carry := bits.Add64(lo, c.rate-1, 0)
		hi += carry
		if hi >= c.rate {
			return never
		}
		d, _ = bits.Div64(hi, lo, c.rate)
	}
	if d > uint64(never-c.since) {
		return never
	}
	return c.since + time.Duration(d)
}

// reached is like first, but x may lie before the last change.
func (c *clock) reached(x time.Duration) time.Duration {
	l := c.line
	for i := len(c.past) - 1; i >= 0 && x <= l.base; i-- {
		l = c.past[i]
	}
	return l.first(x)
}

// addRate changes the clock's error by ppm from true time t on. Errors add up;
// a sum that would stop the clock leaves it running at a millionth.
func (c *clock) addRate(t time.Duration, ppm int64) {
	c.past = append(c.past, c.line)
	c.base, c.since = c.elapsed(t), t
	c.ppm += ppm
	c.rate = uint64(max(1, million+c.ppm))
	if c.stops > 0 {
		c.rate = 0
	}
}

// addStop stops the clock at true time t (by is +1) or restarts it (-1).
func (c *clock) addStop(t time.Duration, by int) {
	c.stops += by
	c.addRate(t, 0)
}

// stepBack sets the clock back by d, but not below zero.
func (c *clock) stepBack(t, d time.Duration) {
	e := c.elapsed(t)
	c.past = append(c.past, c.line)
	c.base, c.since = max(e-d, -c.boot), t
	c.suspendedAt += c.base - e
}

func (c *clock) suspend(t time.Duration) {
	c.suspended, c.suspendedAt = true, c.elapsed(t)
}

func (c *clock) resume(t time.Duration) {
	c.asleep += c.elapsed(t) - c.suspendedAt
	c.suspended = false
}

// now is CLOCK_BOOTTIME: it keeps counting during suspend, and cannot be set.
func (c *clock) now(t time.Duration) time.Duration { return c.boot + c.elapsed(t) }

// monotonic is CLOCK_MONOTONIC: like now, but stopped during suspend.
func (c *clock) monotonic(t time.Duration) time.Duration {
	e := c.suspendedAt
	if !c.suspended {
		e = c.elapsed(t)
	}
	return c.boot + e - c.asleep
}

// wallTime is CLOCK_REALTIME since the epoch that all nodes share.
func (c *clock) wallTime(t time.Duration) time.Duration { return c.wall + c.elapsed(t) }
