package limiter

import (
	"math"
	"time"
)

// MaxRunning is the most probes of one share that run side by side. It bounds the connections to
// their server.
const MaxRunning = 96

// An Outcome is what the result of a probe says about the load. The zero value says nothing.
type Outcome struct {
	// Starved is set if the probe is undecided because of a stall, and not because of what the subject did.
	Starved bool
	// Smooth is set if the probe has a verdict, and met no long stall.
	Smooth bool
	// Latency is how long the server took to answer the probe's requests, or 0 if that is not known.
	Latency time.Duration
	// Tolerance is how far Latency may exceed that of an idle server before the server counts as congested.
	Tolerance time.Duration
}

// A window limits the probes in progress by signs of an overload that CPU time does not show. For
// example, the server may be waiting for its disk, or run on another host.
//
// Like the congestion window of TCP Vegas, it shrinks as soon as requests queue up at the server. Waiting
// for timeouts would be too late, because clients then reconnect, which keeps a server overloaded.
type window struct {
	// size is how many probes may be in progress. It has a fraction, so that it can change slowly.
	size float64
	// least is the size below which the window never shrinks.
	least float64
	// growth is what each smooth probe adds to the size: 1 at first, and regrowth after a shrink.
	growth float64
	// fastest is the least latency of any probe so far, or 0. It stands for the latency of an idle server.
	fastest time.Duration
}

const (
	// leastPerCPU is how many probes for each CPU the window always allows.
	leastPerCPU = 2
	// shrinkage is the factor by which the window shrinks. It takes more than one place from a large
	// window, so that no new probe replaces the probe that has just ended.
	shrinkage = 0.97
	// regrowth lets a window that has shrunk grow by a quarter in the time that a probe takes.
	regrowth = 0.25
)

// newWindow returns the window for a host with the given number of CPUs. It is wide open, unless the pace
// is blind, and so cannot protect the host. Then it starts small.
func newWindow(cpus float64, blind bool) window {
	// However many CPUs there are, the window must be able to relieve a server.
	least := min(leastPerCPU*math.Ceil(cpus), MaxRunning/4)
	if blind {
		return window{size: least, least: least, growth: 1}
	}
	return window{size: MaxRunning, least: least, growth: 1}
}

// hasRoom reports whether another probe may start beside the given number of probes.
func (w *window) hasRoom(running int) bool { return running < int(w.size) }

// adjust shrinks the window if o shows signs of an overload, and grows it if the probe ran smoothly.
func (w *window) adjust(o Outcome) {
	if o.Latency > 0 && (w.fastest == 0 || o.Latency < w.fastest) {
		w.fastest = o.Latency
	}
	switch {
	case o.Starved || o.Latency-w.fastest > o.Tolerance:
		w.size = max(w.least, w.size*shrinkage)
		w.growth = regrowth
	case o.Smooth:
		w.size = min(w.size+w.growth, MaxRunning)
	}
}
