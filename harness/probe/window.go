package probe

import (
	"slices"
	"sync"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/linearizability"
)

// A window limits the probes in flight to what the host and the server can take.
// It grows with each probe that ran without stalls, until they leave one undecided, and from then on only shrinks
// with each of those. To try more again would be costly: timeouts make clients reconnect, which keeps a server
// overloaded.
type window struct {
	mu                  sync.Mutex
	room                sync.Cond
	open                int
	size, least, growth float64
	// suspect counts down the probes that were in flight beside the last undecided one.
	suspect int
}

// shrinkage takes more than one place from a large window, so that no probe replaces an undecided one.
const shrinkage = 0.97

// init must be called before enter.
func (w *window) init(cpus int) {
	w.size, w.least, w.growth, w.room.L = float64(2*workersPerCPU*cpus), float64(2*cpus), 1, &w.mu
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
			w.size, w.growth, w.suspect = max(w.least, w.size*shrinkage), 0, w.open
		}
	case !stalled(r):
		w.size = min(w.size+w.growth, maxWorkers)
	}
	w.open, w.suspect = w.open-1, max(0, w.suspect-1)
	w.room.Broadcast()
}

// overloaded reports whether what a probe shows now may be due to the load of the others.
func (w *window) overloaded() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.suspect > 0
}
