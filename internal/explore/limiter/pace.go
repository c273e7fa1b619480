package limiter

import (
	"math"
	"time"
)

// A pace decides whether the CPUs and the memory have room for another probe. It reads neither the
// host nor the clock.
//
// A probe uses most of its CPU time in bursts, when its processes start, and some of those come long
// after its own start. So the present load alone would admit too many. Instead, the pace spaces the starts
// by the CPU time that a probe has used on average. For example, if 1.6 CPUs may be used, a probe of
// 4 s starts every 2.5 s, and one of 20 ms every 12 ms.
//
// That average may be too low, and other programs may take CPU time. So no probe starts while our own
// processes use all the CPU time that they may, or have more threads ready to run than there are CPUs.
// The threads of other programs do not count. On a busy host, the probes therefore get the share of
// any program with a thread for each CPU.
type pace struct {
	// cpus is how many CPUs this process and its descendants can use.
	cpus float64
	// blind is set if the host cannot be read. There is then always room, and only the window limits
	// the probes.
	blind bool

	// last is the latest reading, and read is its time.
	last reading
	read time.Time
	// usage is how many CPUs our processes used between the last two readings.
	usage float64
	// used is the CPU time, in seconds, that the latest probes have used, and probes is their number. A
	// probe in progress counts half, because it has yet to use some of its time.
	used, probes float64
	// credit is how many probes may start now. It was last raised at the time "advanced".
	credit   float64
	advanced time.Time

	// settled follows the number of probes in progress, with a delay of about settling.
	settled float64
	// mostSettled is the greatest value of settled, and mostMemory that of last.memory.
	mostSettled, mostMemory float64
}

const (
	// maxLoad is the share of the CPUs, and of the memory, that probes may use. The rest is left for bursts.
	maxLoad = 0.8
	// minRunning is how many probes may run however busy the CPUs are. Otherwise a process of ours that
	// is always busy, such as a server, would keep all probes from starting.
	minRunning = 2
	// firstGap is the time between the first starts, when the probes have not yet used any CPU time. It
	// leaves time for a reading or two.
	firstGap = 250 * time.Millisecond
	// remembered is the number of probes over which their CPU time is averaged. It covers all probes in
	// progress, because any of them may have used the time that a reading shows.
	remembered = MaxRunning
	// forgetting is the time in which the average halves while probes wait and the CPUs are idle. The
	// average is then too high, for example because it includes the start of a server that all probes share.
	forgetting = time.Second
	// settling is roughly how long new processes take to allocate their memory.
	settling = 2 * time.Second
	// minInterval is the least time between readings. A shorter one would be imprecise, because the kernel
	// counts CPU time in ticks of 10 ms.
	minInterval = 100 * time.Millisecond
	// idleInterval is the time between readings while no probe depends on them.
	idleInterval = time.Second
	// intervalPerWork lengthens those times for each process or thread that was read. It is about twenty
	// times what it takes to read one, so that the readings use little CPU time themselves.
	intervalPerWork = time.Millisecond
)

// needsReading reports whether the caller should read the host, and call update. The interval is
// minInterval or idleInterval.
func (p *pace) needsReading(now time.Time, interval time.Duration) bool {
	return !p.blind && now.Sub(p.read) >= interval+time.Duration(p.last.work)*intervalPerWork
}

// update takes the reading r, at a time when the given number of probes are in progress.
func (p *pace) update(now time.Time, r reading, running int) {
	previous := p.last
	first := p.read.IsZero()
	elapsed := now.Sub(p.read).Seconds()
	p.last = r
	p.read = now
	if first {
		return
	}
	// The sum falls if a process has left the tree, and then says nothing about the others.
	if r.cpu >= previous.cpu {
		used := (r.cpu - previous.cpu).Seconds()
		p.usage = used / elapsed
		p.used += used
	}
	if p.probes > remembered {
		p.used *= remembered / p.probes
		p.probes = remembered
	}
	idle := r.runnable == 0 && p.usage < p.capacity()/2
	if idle && p.credit < 1 {
		// A reading that is long overdue shows that no probe has been waiting.
		p.used *= math.Exp2(-min(elapsed/forgetting.Seconds(), 1))
	}
	p.settled += (float64(running) - p.settled) * (1 - math.Exp(-elapsed/settling.Seconds()))
	p.mostSettled = max(p.mostSettled, p.settled)
	p.mostMemory = max(p.mostMemory, r.memory)
}

// capacity returns how many CPUs the probes may use.
func (p *pace) capacity() float64 { return maxLoad * p.cpus }

// advance raises the credit for the time that has passed.
func (p *pace) advance(now time.Time) {
	perSecond := max(1, p.probes) / (p.used/p.capacity() + firstGap.Seconds())
	p.credit += perSecond * now.Sub(p.advanced).Seconds()
	// Credit that is saved up would let many probes start before a reading shows their load.
	p.credit = min(p.credit, max(1, perSecond*minInterval.Seconds()))
	p.advanced = now
}

// hasRoom reports whether another probe may start beside the given number of probes.
func (p *pace) hasRoom(running int) bool {
	switch {
	case running == 0 || p.blind:
		return true
	case !p.fitsInMemory(running + 1):
		return false
	case running < minRunning:
		return true
	}
	return p.credit >= 1 && p.usage <= p.capacity() && float64(p.last.runnable) <= math.Ceil(p.cpus)
}

// fitsInMemory reports whether the memory is enough for the given number of probes. Whatever all probes
// share counts as theirs, so the estimate for one probe falls as more of them run.
func (p *pace) fitsInMemory(probes int) bool {
	each := p.mostMemory / max(1, p.mostSettled)
	return float64(probes)*each <= maxLoad*(p.last.memory+p.last.available)
}

// start counts the start of a probe.
func (p *pace) start() {
	p.probes += 0.5
	p.credit = max(0, p.credit-1)
}

// end counts the end of a probe.
func (p *pace) end() { p.probes += 0.5 }

// cancel undoes start.
func (p *pace) cancel() {
	p.probes -= 0.5
	p.credit++
}
