// Package stall measures when the host failed to run this process or a client's, because it was
// overloaded or suspended. Such delays do not count against a lock. Begin with [Monitor].
package stall

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
)

const (
	// stallTick is the interval at which a run checks whether its process is running.
	stallTick = 5 * time.Millisecond
	// stallThreshold is how late a tick must be to count as a stall. Less is ordinary lateness of
	// timers.
	stallThreshold = 20 * time.Millisecond
)

// A Monitor collects the stalls of the processes that it watches, and how late their timers fired. It is safe for
// concurrent use.
type Monitor struct {
	origin time.Time
	closed chan struct{}
	tasks  sync.WaitGroup

	measuring sync.Mutex
	sources   []*func() // each brings a measurement up to date

	mu       sync.Mutex
	stalls   []history.Stall // in no particular order
	lateness time.Duration   // the longest delay that was not a stall
}

// New returns a Monitor whose times count from origin. The caller must call Close.
func New(origin time.Time) *Monitor { return &Monitor{origin: origin, closed: make(chan struct{})} }

// Now returns the time since the origin.
func (w *Monitor) Now() time.Duration { return time.Since(w.origin) }

// Close ends all measurements. Their results remain.
func (w *Monitor) Close() {
	w.mu.Lock()
	if w.isOpen() {
		close(w.closed)
	}
	w.mu.Unlock()
	w.tasks.Wait()
}

func (w *Monitor) isOpen() bool {
	select {
	case <-w.closed:
		return false
	default:
		return true
	}
}

// addSource makes Result call catchUp first. remove calls it for the last time.
func (w *Monitor) addSource(catchUp func()) (remove func()) {
	w.measuring.Lock()
	defer w.measuring.Unlock()
	w.sources = append(w.sources, &catchUp)
	return func() {
		w.measuring.Lock()
		defer w.measuring.Unlock()
		catchUp()
		w.sources = slices.DeleteFunc(w.sources, func(f *func()) bool { return f == &catchUp })
	}
}

// Include adds the stalls that another monitor measures from now on, until remove is called.
func (w *Monitor) Include(other *Monitor) (remove func()) {
	since, shift := other.Now(), other.origin.Sub(w.origin)
	return w.addSource(func() {
		stalls, lateness := other.Result()
		first, _ := slices.BinarySearchFunc(stalls, since, func(s history.Stall, at time.Duration) int { return cmp.Compare(s.To, at+1) })
		w.mu.Lock()
		defer w.mu.Unlock()
		w.lateness = max(w.lateness, lateness)
		for _, s := range stalls[first:] {
			w.stalls = append(w.stalls, history.Stall{From: max(0, s.From+shift), To: s.To + shift})
		}
	})
}

// recordThreadWait records the longest wait of any thread that ended between two samples. It may have
// begun before the first:
//
//	 first               second
//	   |                    |
//	[ wait ................]|     which ended anywhere in between
func (w *Monitor) recordThreadWait(first, second, longest time.Duration) {
	w.record(longest, history.Stall{From: max(0, first-longest), To: second})
}

// recordTick records that waiting for one tick took from one time to another. If that was too long, the
// whole time counts as a stall, because it is unknown when exactly the process was stalled.
func (w *Monitor) recordTick(from, to time.Duration) {
	w.record(to-from-stallTick, history.Stall{From: from, To: to})
}

// record records a delay, as the stall s if it is long enough.
func (w *Monitor) record(delay time.Duration, s history.Stall) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if delay >= stallThreshold {
		w.stalls = append(w.stalls, s)
	} else {
		w.lateness = max(w.lateness, delay)
	}
}

// Result returns the stalls, sorted and merged, and the longest delay outside of them.
func (w *Monitor) Result() (stalls []history.Stall, lateness time.Duration) {
	w.measuring.Lock()
	for _, catchUp := range w.sources {
		(*catchUp)()
	}
	w.measuring.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.SortFunc(w.stalls, func(a, b history.Stall) int { return cmp.Compare(a.From, b.From) })
	for _, s := range w.stalls {
		if last := len(stalls) - 1; last >= 0 && s.From <= stalls[last].To+stallTick {
			stalls[last].To = max(stalls[last].To, s.To)
			continue
		}
		stalls = append(stalls, s)
	}
	w.stalls = append(w.stalls[:0], stalls...)
	return stalls, w.lateness
}

// Since returns for how long the process was stalled since from.
func (w *Monitor) Since(from time.Duration) time.Duration {
	stalls, _ := w.Result()
	sum := time.Duration(0)
	for _, s := range stalls {
		sum += max(0, s.To-max(s.From, from))
	}
	return sum
}
