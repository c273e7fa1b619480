package harness

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
)

// recorder collects the history of a run. In the live world many goroutines use it. It reads
// the time of an event while it holds its mutex, so that events are in the order of time.
type recorder struct {
	mu        sync.Mutex
	now       func() time.Duration
	history   history.Events
	grants    int64
	processes int
	closed    bool
	// cutAt is the end of the history, once known. Later events are not recorded; earlier ones
	// may still be added.
	cutAt time.Duration
}

// add records e with the current time, and returns that time.
func (r *recorder) add(e history.Event) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	if !r.closed && r.cutAt == 0 {
		e.At = int64(now)
		r.history = append(r.history, e)
	}
	return now
}

// addAt records e at a time that may already have passed. The history is sorted when the
// recorder is closed.
func (r *recorder) addAt(at time.Duration, e history.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.cutAt != 0 && at > r.cutAt {
		return
	}
	e.At = int64(at)
	r.history = append(r.history, e)
}

// newGrant returns the number of the next grant.
func (r *recorder) newGrant() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.grants++
	return r.grants
}

// grantedAfter reports whether the lock of a grant has a later one.
func (r *recorder) grantedAfter(grant history.Event) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.history, func(e history.Event) bool { return e.Lock == grant.Lock && e.Grant > grant.Grant })
}

// newProcess returns a new process number.
func (r *recorder) newProcess() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.processes++
	return r.processes - 1
}

// resource is what the locks protect: for each lock, a counter that compares fencing tokens
// and one that does not. Its methods are called at the instant an access arrives.
type resource struct {
	mu       sync.Mutex
	rec      *recorder
	fenced   []fencedCounter
	unfenced []int64
}

// fencedCounter is a counter that rejects tokens smaller than the greatest seen, for reads and
// writes. If it checked only writes, an old holder could still write between the read and the
// write of a new one.
type fencedCounter struct {
	value int64
	token uint64
}

func newResource(locks int, rec *recorder) *resource {
	return &resource{rec: rec, fenced: make([]fencedCounter, locks), unfenced: make([]int64, locks)}
}

// readValues are the values that a holder has read, on which it bases its next write.
type readValues struct {
	unfenced int64
	fenced   int64
	accepted bool // the fenced read was accepted
}

// read performs a read of both counters by the grant in e.
func (r *resource) read(lockIndex int, e history.Event) readValues {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.Op, e.Phase, e.Fenced, e.Value = history.OpRead, history.OK, false, r.unfenced[lockIndex]
	r.rec.add(e)
	b := readValues{unfenced: r.unfenced[lockIndex]}
	if e.Token == 0 {
		return b
	}
	g := &r.fenced[lockIndex]
	e.Fenced, e.Value = true, g.value
	b.accepted = e.Token >= g.token
	if b.accepted {
		g.token, b.fenced = e.Token, g.value
	} else {
		e.Phase = history.Fail
	}
	r.rec.add(e)
	return b
}

// write performs a write of both counters, each with the value read plus one.
func (r *resource) write(lockIndex int, e history.Event, b readValues) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.Op, e.Phase, e.Fenced, e.Value = history.OpWrite, history.OK, false, b.unfenced+1
	r.unfenced[lockIndex] = e.Value
	r.rec.add(e)
	if e.Token == 0 || !b.accepted {
		return
	}
	g := &r.fenced[lockIndex]
	e.Fenced, e.Value = true, b.fenced+1
	if e.Token >= g.token {
		g.token, g.value = e.Token, e.Value
	} else {
		e.Phase = history.Fail
	}
	r.rec.add(e)
}

// cut ends the history now and returns the time. Earlier events are still accepted until
// close.
func (r *recorder) cut() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cutAt = r.now()
	return r.cutAt
}

// close ends the recording and sorts the history.
func (r *recorder) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	inTime := func(a, b history.Event) int { return cmp.Compare(a.At, b.At) }
	if !slices.IsSortedFunc(r.history, inTime) {
		slices.SortStableFunc(r.history, inTime)
	}
}

// extract removes the events of the given locks from the history, and returns them sorted, together with
// those that concern a whole client.
func (r *recorder) extract(locks []string) (h history.Events) {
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
	slices.SortStableFunc(h, func(a, b history.Event) int { return cmp.Compare(a.At, b.At) })
	return h
}

// take returns the events since a true time that concern the given locks or a whole client, with times that
// count from there. It then starts a new history.
func (r *recorder) take(since time.Duration, locks []string) history.Events {
	r.mu.Lock()
	defer r.mu.Unlock()
	from := int64(since)
	h := slices.DeleteFunc(r.history, func(e history.Event) bool {
		return e.At < from || e.Lock != "" && !slices.Contains(locks, e.Lock)
	})
	r.history = nil
	for i := range h {
		h[i].At -= from
		if h[i].NotBefore > 0 {
			h[i].NotBefore = max(1, h[i].NotBefore-from)
		}
	}
	return h
}
