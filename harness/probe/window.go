package probe

import (
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A window limits the probes in flight to what the host and the server can take, like the congestion window of TCP
// Vegas. It grows with each probe that ran without stalls, and more slowly once it has had to shrink. It shrinks as
// soon as requests queue up, or the CPUs have no time to spare: by the time requests time out, clients reconnect,
// which keeps a server overloaded.
type window struct {
	mu                         sync.Mutex
	room                       sync.Cond
	open                       int
	size, least, first, growth float64
	// load returns the share of the host's CPU time that was in use lately.
	load func() float64
	// fastest is the least latency of any probe so far.
	fastest time.Duration
	// suspect counts down the probes that were in flight beside the last undecided one.
	suspect int
}

const (
	// shrinkage takes more than one place from a large window, so that no probe replaces an undecided one.
	shrinkage = 0.97
	// regrowth lets a window that has shrunk grow by a quarter in the time that a probe takes.
	regrowth = 0.25
	// maxLoad leaves the CPUs time for bursts.
	maxLoad = 0.8
)

// init must be called before enter.
func (w *window) init(cpus int, load func() float64) {
	w.first, w.least, w.load = float64(workersPerCPU*cpus), float64(2*cpus), load
	w.size, w.growth, w.room.L = w.first, 1, &w.mu
}

// enter waits until a further probe may start.
func (w *window) enter() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.open >= int(w.size) {
		w.room.Wait()
	}
	w.open++
}

// leave ends a probe. r is nil if it has no result.
func (w *window) leave(r *harness.Result) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r != nil {
		w.adjust(r)
	}
	w.open, w.suspect = w.open-1, max(0, w.suspect-1)
	w.room.Broadcast()
}

func (w *window) adjust(r *harness.Result) {
	unknown := r.Outcome.Status == harness.ProbeUnknown
	starved := unknown && (stalled(r) || slices.ContainsFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Undecided }))
	if starved {
		w.suspect = w.open
	}
	delay := latency(r)
	if delay > 0 && (w.fastest == 0 || delay < w.fastest) {
		w.fastest = delay
	}
	switch {
	case starved || delay-w.fastest > r.Params.RequestTimeout/16:
		w.size, w.growth = max(w.least, w.size*shrinkage), regrowth
	case w.size >= w.first && w.load() > maxLoad: // it may be the load of others, so that is no reason to go lower
		w.size, w.growth = max(w.first, w.size*shrinkage), regrowth
	case !unknown && !stalled(r):
		w.size = min(w.size+w.growth, maxWorkers)
	}
}

// latency returns the time within which the server answered a quarter of a probe's requests, or 0. The others may
// wait there by design.
func latency(r *harness.Result) time.Duration {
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
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.suspect > 0
}
