package sim

import (
	"time"

	"github.com/lockproof/lockproof/fault/drift"
)

// never is a time that no run reaches.
const never = drift.Never

// clock is one host's oscillator and the three readings derived from it.
type clock struct {
	drift.Clock
	ppm   int64 // sum of the active rate faults, ppm
	stops int   // active stops

	boot        time.Duration // Now at the start of the run
	wall        time.Duration // Wall at the start, plus offsets and jumps
	asleep      time.Duration // elapsed time spent in finished suspends
	suspended   bool
	suspendedAt time.Duration // elapsed when the current suspend began
}

func newClock(boot time.Duration) clock {
	return clock{Clock: drift.New(), boot: boot, wall: Epoch}
}

// addRate changes the clock's error by ppm from true time t on. Errors add up;
// a sum that would stop the clock leaves it running at a millionth.
func (c *clock) addRate(t time.Duration, ppm int64) {
	c.ppm += ppm
	c.SetRate(t, uint64(max(1, drift.Million+c.ppm)))
	if c.stops > 0 {
		c.Rate = 0
	}
}

// addStop stops the clock at true time t (by is +1) or restarts it (-1).
func (c *clock) addStop(t time.Duration, by int) {
	c.stops += by
	c.addRate(t, 0)
}

// stepBack sets the clock back by d, but not below zero.
func (c *clock) stepBack(t, d time.Duration) {
	e := c.Elapsed(t)
	c.SetRate(t, c.Rate)
	c.Base = max(e-d, -c.boot)
	c.suspendedAt += c.Base - e
}

func (c *clock) suspend(t time.Duration) {
	c.suspended, c.suspendedAt = true, c.Elapsed(t)
}

func (c *clock) resume(t time.Duration) {
	c.asleep += c.Elapsed(t) - c.suspendedAt
	c.suspended = false
}

// now is CLOCK_BOOTTIME: it keeps counting during suspend, and cannot be set.
func (c *clock) now(t time.Duration) time.Duration { return c.boot + c.Elapsed(t) }

// monotonic is CLOCK_MONOTONIC: like now, but stopped during suspend.
func (c *clock) monotonic(t time.Duration) time.Duration {
	e := c.suspendedAt
	if !c.suspended {
		e = c.Elapsed(t)
	}
	return c.boot + e - c.asleep
}

// wallTime is CLOCK_REALTIME since the epoch that all nodes share.
func (c *clock) wallTime(t time.Duration) time.Duration { return c.wall + c.Elapsed(t) }
