package probe

import (
	"slices"
	"sync"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/linearizability"
)

// A window limits the probes in flight to what the host and the server can take, as TCP's congestion window does.
// It grows with each probe that ran without stalls, and shrinks with each that they left undecided.
type window struct {
	mu                  sync.Mutex
	room                sync.Cond
	open                int
	size, least, growth float64
}

// cautiousGrowth replaces the growth of 1 once a probe was undecided. It is about the share of them that will be.
const cautiousGrowth = 1.0 / 16

func newWindow(cpus int) *window {
	w := &window{size: float64(2 * workersPerCPU * cpus), least: float64(2 * cpus), growth: 1}
	w.room.L = &w.mu
	return w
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
	switch {
	case r == nil:
	case r.Outcome.Status == harness.ProbeUnknown:
		if stalled(r) || slices.ContainsFunc(r.Verdict.Symptoms, func(s linearizability.Symptom) bool { return s.Undecided }) {
			w.size, w.growth = max(w.least, w.size-1), cautiousGrowth
		}
	case !stalled(r):
		w.size = min(w.size+w.growth, maxWorkers)
	}
	w.open--
	w.room.Broadcast()
}
