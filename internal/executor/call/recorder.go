package call

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
)

// A recorder collects the history of a run. It also hands out the numbers that identify grants
// (history.Event.Grant), and the process numbers (history.Event.Process). It is safe for concurrent
// use, because live clients run in parallel.
type recorder struct {
	mu        sync.Mutex           // guards history and archive
	now       func() time.Duration // returns the true time
	history   history.Events       // in the order of recording, which is not always the order of time
	archive   archive              // the events that Extract has moved out of history
	grants    atomic.Int64         // how many grant numbers have been handed out
	processes atomic.Int64         // how many process numbers have been handed out
}

// add records e with the current time, and returns that time.
func (r *recorder) add(e history.Event) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.At = int64(r.now())
	if n := len(r.history); n == cap(r.history) { // append alone would copy each event about five times
		r.history = slices.Grow(r.history, n)
	}
	r.history = append(r.history, e)
	return time.Duration(e.At)
}

// addAt records e with the given true time, which may lie in the past. For example, an expiry is
// often noticed only some time after it happened.
func (r *recorder) addAt(at time.Duration, e history.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.At = int64(at)
	r.history = append(r.history, e)
}

// newGrant returns the number for a new grant. Grants are numbered from 1, across all locks.
func (r *recorder) newGrant() int64 { return r.grants.Add(1) }

// grantedAfter reports whether a lock has been granted again since a certain grant. The parameter
// grant is any event of that grant. Grants are numbered in order, so grantedAfter looks for an
// event with the same lock and a greater grant number.
func (r *recorder) grantedAfter(grant history.Event) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	later := func(e history.Event) bool { return e.Lock == grant.Lock && e.Grant > grant.Grant }
	return slices.ContainsFunc(r.history, later) ||
		slices.ContainsFunc(r.archive.byLock[grant.Lock], func(e entry) bool { return later(e.Event) })
}

// newProcess returns a process number that has not been used. Processes are numbered from 0.
func (r *recorder) newProcess() int { return int(r.processes.Add(1) - 1) }

// Take returns the events of the given locks whose true time lies in the interval [since, end]. The
// events are sorted, and their times count from the start of that interval. Take empties the
// history, so all other events are discarded.
func (r *recorder) Take(since, end time.Duration, locks []string) history.Events {
	r.mu.Lock()
	defer r.mu.Unlock()
	from := int64(since)
	h := r.history[:0] // filter in place
	for i := range r.history {
		e := &r.history[i]
		// An event that names no lock, such as a crash, concerns every lock and is kept.
		otherLock := e.Lock != "" && !slices.Contains(locks, e.Lock)
		if otherLock || e.At < from || e.At > int64(end) {
			continue
		}
		e.At -= from
		if e.NotBefore > 0 {
			e.NotBefore = max(1, e.NotBefore-from) // 0 would mean that the field is not set
		}
		h = append(h, *e)
	}
	r.history = nil
	Sort(h)
	return h
}

// Sort orders events by time. Events with the same time keep their order.
func Sort(h history.Events) {
	byTime := func(a, b history.Event) int { return cmp.Compare(a.At, b.At) }
	if !slices.IsSortedFunc(h, byTime) {
		slices.SortStableFunc(h, byTime)
	}
}
