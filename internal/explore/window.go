package explore

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// A window limits the probes in flight to what the host and the server can take, like the congestion window of TCP
// Vegas. It grows with each probe that ran without stalls, and more slowly once it has had to shrink. It shrinks as
// soon as requests queue up, or the CPUs have no time to spare: by the time requests time out, clients reconnect,
// which keeps a server overloaded.
type window struct {
	open                       int
	size, least, first, growth float64
	// load returns the share of the host's CPU time that was in use lately. If it is nil, the size is fixed.
	load func() float64
	// fastest is the least latency of any probe so far.
	fastest time.Duration
	// suspect counts down the probes that were in flight beside the last undecided one.
	suspect int
}

const (
	// workersPerCPU is how many live probes with a lease of one second run per CPU, if their clients have
	// processes of their own. They mostly wait.
	workersPerCPU = 8
	// maxWorkers bounds the connections to the server.
	maxWorkers = 96
	// shrinkage takes more than one place from a large window, so that no probe replaces an undecided one.
	shrinkage = 0.97
	// regrowth lets a window that has shrunk grow by a quarter in the time that a probe takes.
	regrowth = 0.25
	// maxLoad leaves the CPUs time for bursts.
	maxLoad = 0.8
)

func newWindow(cpus int, load func() float64) window {
	first := float64(workersPerCPU * cpus)
	return window{size: first, first: first, least: float64(2 * cpus), growth: 1, load: load}
}

// widen skips the window's first growth, unless the host is busy or the window has had to shrink.
func (w *window) widen() {
	if w.growth > regrowth && w.load() < maxLoad/2 {
		w.size = max(w.size, min(3*w.first, maxWorkers))
	}
}

// startAt raises the first size of the window, for the probes of an application. Their Limiter admits them by the host's load.
func (w *window) startAt(size int) {
	if n := float64(size); n > w.first {
		w.size, w.first = n, n
	}
}

// hasRoom reports whether a further probe may start.
func (w *window) hasRoom() bool { return w.open < int(w.size) }

func (w *window) enter() { w.open++ }

// leave ends a probe. r is nil if it has no result.
func (w *window) leave(r *executor.Result) {
	if r != nil && w.load != nil {
		w.adjust(r)
	}
	w.open, w.suspect = w.open-1, max(0, w.suspect-1)
}

func (w *window) adjust(r *executor.Result) {
	unknown := r.Outcome.Status == executor.ProbeUnknown
	starved := unknown && (stalled(r) || slices.ContainsFunc(r.Verdict.Symptoms, isUndecided))
	if starved {
		w.suspect = w.open
	}
	delay := latency(r)
	if delay > 0 && (w.fastest == 0 || delay < w.fastest) {
		w.fastest = delay
	}
	switch {
	case starved || delay-w.fastest > timing.Congestion(r.Params.RequestTimeout):
		w.size, w.growth = max(w.least, w.size*shrinkage), regrowth
	case w.size >= w.first && w.load() > maxLoad: // it may be the load of others, so that is no reason to go lower
		w.size, w.growth = max(w.first, w.size*shrinkage), regrowth
	case !unknown && !stalled(r):
		w.size = min(w.size+w.growth, maxWorkers)
	}
}

// latency returns the time within which the server answered a quarter of a probe's requests, or 0. The others may
// wait there by design.
func latency(r *executor.Result) time.Duration {
	var all []time.Duration
	for _, q := range r.Requests {
		if q.Fault == "" && q.Delivered > 0 && q.Answered > 0 {
			all = append(all, q.Answered-q.Delivered)
		}
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)/4]
}

// overloaded reports whether what a probe shows now may be due to the load of the others.
func (w *window) overloaded() bool {
	return w.suspect > 0
}
