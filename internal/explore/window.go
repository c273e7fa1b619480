package explore

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// A window limits the probes in progress to what the host and the server can take, like the
// congestion window of TCP Vegas. It grows with each probe that ran without stalls, and grows more
// slowly once it has had to shrink.
//
// It shrinks as soon as requests queue up at the server, or the CPUs have no time to spare. Waiting
// for timeouts would be too late, because clients then reconnect, which keeps a server overloaded.
type window struct {
	// open is the number of probes in progress.
	open int
	// size is how many probes may be in progress. It has a fraction, so that it can change slowly.
	size float64
	// least is the size below which the window never shrinks.
	least float64
	// first is the size at the start. The load of the CPUs alone does not push the size below it.
	first float64
	// growth is what each smooth probe adds to the size: 1 at first, and regrowth after a shrink.
	growth float64
	// load returns the share of the host's CPU time that was in use lately. If it is nil, the size is fixed.
	load func() float64
	// fastest is the least latency of any probe so far, or 0. It stands for the latency of an idle server.
	fastest time.Duration
	// suspect is how many more probes must end before an overload is over. When the load leaves a probe
	// undecided, suspect is set to the number of probes in progress, because they have run under the same load.
	suspect int
}

const (
	// shrinkage is the factor by which the window shrinks. It takes more than one place from a large
	// window, so that no new probe replaces the probe that has just ended.
	shrinkage = 0.97
	// regrowth lets a window that has shrunk grow by a quarter in the time that a probe takes.
	regrowth = 0.25
	// maxLoad is the share of CPU time above which the host counts as busy. The rest is left for bursts.
	maxLoad = 0.8
)

// newWindow returns the window for a host with the given number of CPUs.
func newWindow(cpus int, load func() float64) window {
	first := float64(workload.WorkersPerCPU * cpus)
	return window{size: first, first: first, least: float64(2 * cpus), growth: 1, load: load}
}

// widen skips the window's first growth, unless the host is busy or the window has had to shrink.
func (w *window) widen() {
	if w.growth > regrowth && w.load() < maxLoad/2 {
		w.size = max(w.size, min(3*w.first, workload.MaxWorkers))
	}
}

// startAt raises the first size of the window. It is for the probes of an isolated workload.Player,
// which itself holds probes back while the host is busy.
func (w *window) startAt(size int) {
	if n := float64(size); n > w.first {
		w.size = n
		w.first = n
	}
}

// hasRoom reports whether a further probe may start.
func (w *window) hasRoom() bool { return w.open < int(w.size) }

func (w *window) enter() { w.open++ }

// leave counts a probe as ended, and adjusts the size to its result r, which is nil if it has none.
func (w *window) leave(r *executor.Result) {
	if r != nil && w.load != nil {
		w.adjust(r)
	}
	w.open--
	w.suspect = max(0, w.suspect-1)
}

// adjust shrinks the window if the run r or the CPUs show signs of an overload, and grows it if r ran
// smoothly.
func (w *window) adjust(r *executor.Result) {
	unknown := r.Outcome.Status == executor.ProbeUnknown
	// A probe has starved if it is unknown because of a stall, and not because of what the lock did.
	starved := unknown && (workload.Stalled(r) || slices.ContainsFunc(r.Verdict.Symptoms, isUndecided))
	if starved {
		w.suspect = w.open
	}
	delay := latency(r)
	if delay > 0 && (w.fastest == 0 || delay < w.fastest) {
		w.fastest = delay
	}
	switch {
	case starved || delay-w.fastest > timing.Congestion(r.Params.RequestTimeout):
		w.size = max(w.least, w.size*shrinkage)
		w.growth = regrowth
	case w.size >= w.first && w.load() > maxLoad:
		// The load may come from other programs, so it is no reason to go below the first size.
		w.size = max(w.first, w.size*shrinkage)
		w.growth = regrowth
	case !unknown && !workload.Stalled(r):
		w.size = min(w.size+w.growth, workload.MaxWorkers)
	}
}

// latency returns the time within which the server answered the fastest quarter of the requests of
// r, or 0 if it answered none. The slower requests say nothing about the load, because some wait at
// the server by design, as a blocking acquire does.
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

// overloaded reports whether the result of a probe that ends now may be due to the load of the other
// probes.
func (w *window) overloaded() bool {
	return w.suspect > 0
}
