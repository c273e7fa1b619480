package fault

import (
	"time"
)

// maxWholeRunPerMille is the highest probability for a fault that lasts for the whole run.
const maxWholeRunPerMille = 300

// million is the number of parts in a clock rate of 1.
const million = 1_000_000

// source is one stream of choices.
type source struct {
	chooser Chooser
	stream  string
}

// below returns a number in [0, n). It does not draw if n <= 1.
func (s source) below(n int64) int64 {
	if n <= 1 {
		return 0
	}
	return int64(s.chooser.Choose(s.stream, uint64(n)))
}

// oneIn returns true with probability 1/n.
func (s source) oneIn(n int64) bool { return s.below(n) == 0 }

// sizes draws durations and amounts that are interesting for a given TTL.
type sizes struct {
	GenerateConfig
	// grain is the granularity of times, for readability: a power of ten, at most TTL/10000.
	grain time.Duration
}

func newSizes(g GenerateConfig) sizes {
	grain := time.Duration(1)
	for grain*10 <= g.TTL/10_000 {
		grain *= 10
	}
	if g.RequestTimeout == 0 {
		g.RequestTimeout = max(grain, g.TTL/6)
	}
	return sizes{g, grain}
}

// between draws a time from lo to hi, both inclusive, in steps of a grain.
func (z sizes) between(draw source, lo, hi time.Duration) time.Duration {
	if hi <= lo {
		return lo
	}
	return lo + z.grain*time.Duration(draw.below(int64((hi-lo)/z.grain)+1))
}

// upTo draws a time from 0 to hi, both inclusive, in steps of a grain.
func (z sizes) upTo(draw source, hi time.Duration) time.Duration {
	return z.between(draw, 0, hi)
}

// around draws a time just under, just over or equal to d, after rounding d to a grain.
func (z sizes) around(draw source, d time.Duration) time.Duration {
	d = max(z.grain, d-d%z.grain)
	off := z.between(draw, z.grain, max(z.grain, d/50))
	switch draw.below(3) {
	case 0:
		return max(z.grain, d-off)
	case 1:
		return d + off
	}
	return d
}

// span draws a duration near a boundary in the life of a lease: a missed heartbeat (TTL/3), the
// holder's local expiry (TTL minus drift), takeover (TTL, or TTL plus drift), or long after.
func (z sizes) span(draw source) time.Duration {
	ttl := z.TTL
	drift := scalePPM(ttl, z.MaxClockDriftPPM)
	switch draw.below(9) {
	case 0:
		return z.around(draw, ttl/3)
	case 1:
		return z.around(draw, ttl/3*2)
	case 2:
		return z.around(draw, ttl-drift)
	case 3:
		return z.around(draw, ttl)
	case 4:
		return z.around(draw, ttl+drift)
	case 5:
		return z.around(draw, 2*ttl)
	case 6:
		return z.between(draw, max(z.grain, ttl/100), max(z.grain, ttl/3))
	}
	return z.between(draw, max(z.grain, ttl/20), 3*ttl)
}

// scalePPM returns d*ppm/1e6 without overflow.
func scalePPM(d time.Duration, ppm int64) time.Duration {
	return d/million*time.Duration(ppm) + d%million*time.Duration(ppm)/million
}

// duration draws a Duration that is valid for f and fits in the run.
func (z sizes) duration(draw source, f Fault) time.Duration {
	until := z.Until
	switch f.Span() {
	case Instant:
		return 0
	case Recovering:
		if draw.oneIn(5) {
			return 0
		}
		return min(until, z.between(draw, z.grain, 2*z.TTL))
	}
	// A fault that lets the lock make progress, or begins at a request, may last until the end. It displaces
	// all others of its effect and target, so this is not done if there are few plans.
	mayLast := f.Amount != 0 || f.Chance != 0 || f.Moment != ""
	if mayLast && !z.EveryEffect && draw.oneIn(5) {
		return until
	}
	return min(until, z.span(draw))
}

// resize draws the Amount, Chance or Idle of a fault whose Duration is set.
func (z sizes) resize(draw source, f *Fault) {
	switch info := f.Effect.Info(); {
	case f.Chance != 0:
		f.Chance = z.chance(draw, f.Duration)
	case info.Unit == PerMille:
		f.Amount = z.chance(draw, f.Duration)
	case info.Unit == PartsPerMillion:
		f.Amount = z.rate(draw)
	case info.isShift():
		f.Amount = z.shift(draw)
	case info.Unit == Nanoseconds && info.Impact == Delays:
		f.Amount = min(info.MaxAmount, int64(z.latency(draw, f.Duration)))
	case info.Unit == Nanoseconds:
		f.Amount = min(info.MaxAmount, int64(z.delay(draw)))
	case f.Moment != "":
		f.Idle = min(time.Duration(maxDelay), z.idle(draw))
	}
}

// latency draws a one-way delay for a fault of duration d. A round trip takes two. Below half the
// timeout, requests are slow; around half, they time out just before or after the reply; around the
// timeout, just before or after they are applied; beyond that, they may outlive a lease.
func (z sizes) latency(draw source, d time.Duration) time.Duration {
	ttl, half := z.TTL, z.RequestTimeout/2
	least := min(time.Millisecond, max(1, half))
	var n time.Duration
	switch draw.below(9) {
	case 0:
		n = z.between(draw, least, half/10)
	case 1, 2:
		n = z.between(draw, least, half/2)
	case 3:
		n = z.between(draw, half/2, half)
	case 4:
		n = z.around(draw, half)
	case 5:
		n = z.around(draw, z.RequestTimeout)
	case 6:
		n = z.between(draw, half, 2*z.RequestTimeout)
	case 7:
		n = z.between(draw, least, ttl)
	default:
		n = ttl
	}
	if d == z.Until {
		return max(1, min(n, half-half/10)) // a run in which everything times out tests nothing
	}
	return max(1, n)
}

// idle draws how long after a request a fault fires: usually at once, otherwise
// around the next renewal or the end of the lease that the request extended.
func (z sizes) idle(draw source) time.Duration {
	ttl := z.TTL
	switch draw.below(8) {
	case 0:
		return z.around(draw, ttl/3)
	case 1:
		return z.around(draw, ttl-scalePPM(ttl, z.MaxClockDriftPPM))
	case 2:
		return z.upTo(draw, ttl)
	}
	return 0
}

// chance draws a probability for a fault of duration d, with a bias toward certainty.
func (z sizes) chance(draw source, d time.Duration) int64 {
	n := int64(Certain)
	switch draw.below(4) {
	case 1:
		n = 1 + draw.below(20)
	case 2:
		n = 10 * (1 + draw.below(30))
	case 3:
		n = 50 * (1 + draw.below(20))
	}
	if d == z.Until {
		return min(n, maxWholeRunPerMille) // a run that loses everything tests nothing
	}
	return n
}

// delay draws a delay or an age from 1 ms to the TTL, covering short and long values alike.
func (z sizes) delay(draw source) time.Duration {
	ttl := z.TTL
	least := min(time.Millisecond, ttl)
	switch draw.below(6) {
	case 0:
		return z.between(draw, least, ttl/100)
	case 1:
		return z.between(draw, least, ttl/10)
	case 2:
		return min(ttl, z.around(draw, ttl/3))
	case 3:
		return min(ttl, z.around(draw, ttl/2))
	case 4:
		return ttl
	}
	return z.between(draw, least, ttl)
}

// shift draws a signed wall-clock error: milliseconds, as after a correction; hours or days, as
// with a wrong time zone or a dead battery; or enough to move an absolute expiry time across the
// present.
func (z sizes) shift(draw source) int64 {
	const day = 24 * time.Hour
	var d time.Duration
	switch draw.below(8) {
	case 0:
		d = time.Millisecond * time.Duration(1+draw.below(1000))
	case 1:
		d = time.Second * time.Duration(1+draw.below(60))
	case 2:
		d = time.Minute * time.Duration(1+draw.below(60))
	case 3:
		d = time.Hour * time.Duration(1+draw.below(24))
	case 4:
		d = day * time.Duration(1+draw.below(30))
	case 5:
		d = z.around(draw, z.TTL/time.Duration(2+draw.below(2)))
	default:
		d = z.around(draw, z.TTL*time.Duration(1+draw.below(4)))
	}
	n := min(int64(d), maxShift)
	if draw.oneIn(2) {
		return -n
	}
	return n
}

// maxRate returns the largest drift that the lock tolerates.
func (z sizes) maxRate() int64 { return min(z.MaxClockDriftPPM, -minRate) }

// rate returns the configured clock rate, or draws one within the lock's tolerance, biased toward
// the extremes.
func (z sizes) rate(draw source) int64 {
	if z.ClockRatePPM != 0 {
		return z.ClockRatePPM
	}
	n := z.maxRate()
	if draw.oneIn(3) {
		n = 1 + draw.below(n)
	}
	if draw.oneIn(2) {
		return -n
	}
	return n
}
