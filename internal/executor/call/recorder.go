package call

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
)

// recorder collects the history of a run. In the live world many goroutines use it.
type recorder struct {
	mu        sync.Mutex
	now       func() time.Duration
	history   history.Events
	grants    atomic.Int64
	processes atomic.Int64
}

// add records e with the current time, and returns that time.
func (r *recorder) add(e history.Event) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.At = int64(r.now())
	r.history = append(r.history, e)
	return time.Duration(e.At)
}

// addAt records e at a time that may already have passed.
func (r *recorder) addAt(at time.Duration, e history.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.At = int64(at)
	r.history = append(r.history, e)
}

// newGrant returns the number of the next grant.
func (r *recorder) newGrant() int64 { return r.grants.Add(1) }

// grantedAfter reports whether the lock of a grant has a later one.
func (r *recorder) grantedAfter(grant history.Event) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.history, func(e history.Event) bool { return e.Lock == grant.Lock && e.Grant > grant.Grant })
}

// newProcess returns a new process number.
func (r *recorder) newProcess() int { return int(r.processes.Add(1) - 1) }

// Take returns the events between two true times that concern the given locks or a whole client. They are sorted,
// and their times count from since. It then starts a new history.
func (r *recorder) Take(since, end time.Duration, locks []string) history.Events {
	r.mu.Lock()
	defer r.mu.Unlock()
	from, h := int64(since), r.history[:0]
	for i := range r.history {
		e := &r.history[i]
		otherLock := e.Lock != "" && !slices.Contains(locks, e.Lock)
		if otherLock || e.At < from || e.At > int64(end) {
			continue
		}
		e.At -= from
		if e.NotBefore > 0 {
			e.NotBefore = max(1, e.NotBefore-from)
		}
		h = append(h, *e)
	}
	r.history = nil
	Sort(h)
	return h
}

// Extract removes the events of the given locks from the history, and returns them sorted, together with
// those that concern a whole client.
func (r *recorder) Extract(locks []string) (h history.Events) {
	wanted := make(map[string]bool, len(locks))
	for _, name := range locks {
		wanted[name] = true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history = slices.DeleteFunc(r.history, func(e history.Event) bool {
		if wanted[e.Lock] || e.Lock == "" {
			h = append(h, e)
		}
		return wanted[e.Lock]
	})
	Sort(h)
	return h
}

// Sort orders events by time. Those of one instant keep their order.
func Sort(h history.Events) {
	byTime := func(a, b history.Event) int { return cmp.Compare(a.At, b.At) }
	if !slices.IsSortedFunc(h, byTime) {
		slices.SortStableFunc(h, byTime)
	}
}
