package live

import (
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault/drift"
)

// ClockConfig contains a clock's readings at the start of the run. The zero value works.
type ClockConfig struct {
	// Now is the initial reading of Now, at least 0. It should differ between clients, so that a
	// lock which compares readings from two hosts is caught.
	Now time.Duration
	// Wall is the initial reading of Wall, since an epoch that all clients share.
	Wall time.Duration
}

// Clock is one client's view of the host's monotonic clock, with faults. It is safe for
// concurrent use.
//
// True time is what base returns: the monotonic time since the start of the run. Rate faults add
// up, and so do offsets and jumps.
type Clock struct {
	base func() time.Duration
	boot time.Duration

	mu         sync.RWMutex
	oscillator drift.Clock
	ppm        int64 // sum of the rate faults
	wall       time.Duration
	changed    chan struct{} // closed by the next change of rate
}

// NewClock returns a clock without faults. It must not be read before base has started
// to count from 0.
func NewClock(base func() time.Duration, config ClockConfig) *Clock {
	return &Clock{
		base:       base,
		boot:       max(0, config.Now),
		oscillator: drift.New(),
		wall:       config.Wall,
		changed:    make(chan struct{}),
	}
}

// True returns the true time since the start of the run.
func (c *Clock) True() time.Duration { return c.base() }

// Now returns the reading for lock.Runtime.Now. It is subject to rate faults only, and
// never jumps or goes back.
func (c *Clock) Now() time.Duration { return c.At(c.base()) }

// Monotonic returns the reading of CLOCK_MONOTONIC. It equals Now, because a single
// client of the process cannot be suspended.
func (c *Clock) Monotonic() time.Duration { return c.Now() }

// Wall returns the wall clock's reading, with rate faults, offsets and jumps.
func (c *Clock) Wall() time.Duration {
	t := c.base()
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.wall + c.oscillator.Elapsed(t)
}

// At returns the reading of Now at a past true time, or at a future one if the rate does
// not change until then.
func (c *Clock) At(t time.Duration) time.Duration {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return saturatingAdd(c.boot, c.oscillator.Elapsed(t))
}

// TrueAt returns the true time at which Now reached local, or will reach it at the current rate. It
// rounds down, so a lease that is believed valid until local is certainly believed valid until the
// result. ok is false if local precedes the run or is never reached.
func (c *Clock) TrueAt(local time.Duration) (at time.Duration, ok bool) {
	if local < c.boot {
		return 0, false
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	at = c.oscillator.Reached(local - c.boot)
	if c.oscillator.Elapsed(at) > local-c.boot { // a fast clock skips readings
		at--
	}
	return at, at != drift.Never
}

// until returns the true time left until Now reads local or more, and a channel that is
// closed when a change of rate invalidates that answer.
func (c *Clock) until(local time.Duration) (left time.Duration, changed <-chan struct{}) {
	t := c.base()
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.oscillator.Reached(local-c.boot) - t, c.changed
}

// trueDuration converts a local duration that starts now to true time, at the current rate.
func (c *Clock) trueDuration(d time.Duration) time.Duration {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return drift.Line{Rate: c.oscillator.Rate}.First(d)
}

// AddRate makes the clock run faster by ppm parts per million from now on, or slower if
// ppm is negative. Its rate never falls below a millionth of true speed.
func (c *Clock) AddRate(ppm int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setRate(c.ppm + ppm)
}

// SetRate sets the sum of all rate faults; with 0 the clock runs at the correct rate.
func (c *Clock) SetRate(ppm int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setRate(ppm)
}

// setRate must read the true time while it holds c.mu, so that an earlier reading falls
// into an earlier line.
func (c *Clock) setRate(ppm int64) {
	if ppm == c.ppm {
		return
	}
	c.ppm = ppm
	c.oscillator.SetRate(max(0, c.base()), uint64(max(1, drift.Million+ppm)))
	close(c.changed)
	c.changed = make(chan struct{})
}

// AddOffset adds d to the wall clock's reading.
func (c *Clock) AddOffset(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wall += d
}

// saturatingAdd returns a + b for a, b >= 0, or drift.Never.
func saturatingAdd(a, b time.Duration) time.Duration {
	if b > drift.Never-a {
		return drift.Never
	}
	return a + b
}
