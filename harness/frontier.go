package harness

import (
	"sync"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
)

// branch is a schedule that has yet to be run: the choices of another run up to one, and then
// another value. A million of them may wait, so they share the choices.
type branch struct {
	parent scenario.Schedule // after its end, the choices were 0
	at     int
	value  uint8
	faults int
}

func (b branch) schedule() scenario.Schedule {
	if b.value == 0 {
		return nil // the first one
	}
	s := make(scenario.Schedule, b.at+1)
	copy(s, b.parent)
	s[b.at] = b.value
	return s
}

// frontier is what the workers of an exploration share: the known states, and the schedules that
// are left, by their number of faults. Those with the fewest are run first, so that the first
// violation is a simple one.
type frontier struct {
	most       int
	progress   func(done, left int)
	everything bool

	mu      sync.Mutex
	wake    sync.Cond
	levels  [][]branch
	left    int
	running int
	begun   int
	seen    map[uint64]struct{}
	stopped bool

	merged, undecided int
	contended         int
	found             scenario.Schedule
	err               error
}

func (f *frontier) isNew(state uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, known := f.seen[state]
	if !known {
		f.seen[state] = struct{}{}
	}
	return !known || f.everything
}

// add is called with f.mu held, or before the workers begin.
func (f *frontier) add(branches []branch) {
	for _, b := range branches {
		for len(f.levels) <= b.faults {
			f.levels = append(f.levels, nil)
		}
		f.levels[b.faults] = append(f.levels[b.faults], b)
	}
	f.left += len(branches)
}

// take returns the next schedule. It waits while there is none but a run may find one.
func (f *frontier) take() (branch, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.left == 0 && f.running > 0 && !f.stopped {
		f.wake.Wait()
	}
	if f.left == 0 || f.stopped || f.most > 0 && f.begun >= f.most {
		return branch{}, false
	}
	f.left--
	f.running++
	f.begun++
	for i, level := range f.levels {
		if last := len(level) - 1; last >= 0 {
			b := level[last]
			level[last] = branch{}
			f.levels[i] = level[:last]
			return b, true
		}
	}
	panic("unreachable: f.left counts the branches")
}

// done notes how a run ended.
func (f *frontier) done(end ending, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running--
	f.add(end.branches)
	if end.merged {
		f.merged++
	}
	switch {
	case f.err != nil:
	case err != nil:
		f.err, f.stopped = err, true
	case end.verdict == linearizability.Violation && f.found == nil:
		f.found, f.stopped = append(scenario.Schedule{}, end.path...), true
	case !end.merged && (end.unfinished || end.verdict == linearizability.Unknown):
		f.undecided++
	case end.contended && end.verdict == linearizability.OK:
		f.contended++
	}
	if f.progress != nil && f.begun%256 == 0 {
		f.progress(f.begun, f.left)
	}
	f.wake.Broadcast()
}

// stop lets the workers end after their current runs.
func (f *frontier) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
	f.wake.Broadcast()
}

// result is called after the workers have ended.
func (f *frontier) result() *ExplorationResult {
	r := &ExplorationResult{Schedules: f.begun, Pruned: f.merged, States: len(f.seen), Pending: f.left, Faults: len(f.levels) - 1, Undecided: f.undecided, Contended: f.contended}
	for i, level := range f.levels {
		if len(level) > 0 {
			r.Faults = i - 1
			break
		}
	}
	return r
}
