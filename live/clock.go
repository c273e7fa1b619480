package live

import (
	"math"
	"math/bits"
	"sync"
	"time"
)

// million is a rate of exactly 1, in parts per million.
const million = 1_000_000

// never is a time that no run reaches.
const never = time.Duration(math.MaxInt64)

// segment is a period in which a clock's rate does not change. At true time since + x
//
//	elapsed(since + x) = base + floor(x × rate / 1,000,000)
//
// in integers. A change of rate begins a new segment where the previous one ends, so
// that the reading never jumps or goes back.
type segment struct {
	since time.Duration // true time
	base  time.Duration // elapsed at since
	rate  uint64        // parts per million of true speed
}

// elapsed returns the clock's reading at true time t.
func (s segment) elapsed(t time.Duration) time.Duration {
	hi, lo := bits.Mul64(uint64(t-s.since), s.rate)
	if hi >= million {
		return never
	}
	q, _ := bits.Div64(hi, lo, million)
	if q > uint64(never-s.base) {
		return never
	}
	return s.base + time.Duration(q)
}

// at returns the true time at which elapsed reaches x >= base: with roundUp the first
// nanosecond at which it is x or more, with roundDown the one before that, unless x is
// reached exactly.
func (s segment) at(x time.Duration, up uint64) time.Duration {
	hi, lo := bits.Mul64(uint64(x-s.base), million)
	lo, carry := bits.Add64(lo, up*(s.rate-1), 0)
	hi += carry
	if hi >= s.rate {
		return never
	}
	q, _ := bits.Div64(hi, lo, s.rate)
	if q > uint64(never-s.since) {
		return never
	}
	return s.since + time.Duration(q)
}

const (
	roundDown = 0
	roundUp   = 1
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

	mu       sync.RWMutex
	segments []segment // in order, never empty or pruned
	ppm      int64     // sum of the rate faults
	wall     time.Duration
	changed  chan struct{} // closed by the next change of rate
}

// NewClock returns a clock without faults. It must not be read before base has started
// to count from 0.
func NewClock(base func() time.Duration, config ClockConfig) *Clock {
	return &Clock{
		base:     base,
		boot:     max(0, config.Now),
		segments: []segment{{rate: million}},
		wall:     config.Wall,
		changed:  make(chan struct{}),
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
	return c.wall + c.elapsed(t)
}

// At returns the reading of Now at a past true time, or at a future one if the rate does
// not change until then.
func (c *Clock) At(t time.Duration) time.Duration {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return saturatingAdd(c.boot, c.elapsed(t))
}

// elapsed requires at least a read lock on c.mu. t may have been read before the last
// change of rate.
func (c *Clock) elapsed(t time.Duration) time.Duration {
	t = max(0, t)
	i := len(c.segments) - 1
	for i > 0 && c.segments[i].since > t {
		i--
	}
	return c.segments[i].elapsed(t)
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
	at = c.trueAt(local-c.boot, roundDown)
	return at, at != never
}

// trueAt requires at least a read lock on c.mu. A reading on the boundary of two segments belongs
// to the earlier one, because a slow clock may have reached it before the boundary.
func (c *Clock) trueAt(x time.Duration, up uint64) time.Duration {
	i := len(c.segments) - 1
	for i > 0 && c.segments[i].base >= x {
		i--
	}
	at := c.segments[i].at(x, up)
	if i+1 < len(c.segments) {
		at = min(at, c.segments[i+1].since)
	}
	return at
}

// until returns the true time left until Now reads local or more, and a channel that is
// closed when a change of rate invalidates that answer.
func (c *Clock) until(local time.Duration) (left time.Duration, changed <-chan struct{}) {
	t := c.base()
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.trueAt(max(0, local-c.boot), roundUp) - t, c.changed
}

// trueDuration converts a local duration that starts now to true time, at the current rate.
func (c *Clock) trueDuration(d time.Duration) time.Duration {
	if d <= 0 {
		return d
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	return segment{rate: c.segments[len(c.segments)-1].rate}.at(d, roundUp)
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
// into an earlier segment.
func (c *Clock) setRate(ppm int64) {
	if ppm == c.ppm {
		return
	}
	t := max(0, c.base())
	c.ppm = ppm
	next := segment{since: t, base: c.elapsed(t), rate: uint64(max(1, million+ppm))}
	if last := len(c.segments) - 1; c.segments[last].since == t {
		c.segments[last] = next
	} else {
		c.segments = append(c.segments, next)
	}
	close(c.changed)
	c.changed = make(chan struct{})
}

// AddOffset adds d to the wall clock's reading.
func (c *Clock) AddOffset(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wall += d
}

// saturatingAdd returns a + b for a, b >= 0, or never.
func saturatingAdd(a, b time.Duration) time.Duration {
	if b > never-a {
		return never
	}
	return a + b
}
