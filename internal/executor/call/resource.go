package call

import (
	"sync"

	"github.com/lockproof/lockproof/history"
)

// resource is what the locks protect. Its methods are called at the instant an access arrives.
type resource struct {
	mu       sync.Mutex
	rec      *recorder
	counters map[string]counters // by lock
}

// counters are what one lock protects: a counter that compares fencing tokens, and one that does not.
type counters struct {
	unfenced, fenced int64
	// token is the greatest that the fenced counter has seen. It rejects smaller ones, for reads too: otherwise an
	// old holder could write between the read and the write of a new one.
	token uint64
}

// read reads both counters for the grant in e, and returns them.
func (r *resource) read(e history.Event) counters {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.counters[e.Lock]
	now.token = max(now.token, e.Token)
	r.counters[e.Lock] = now
	e.Op = history.OpRead
	r.record(e, false, now.unfenced, true)
	if e.Token != 0 {
		r.record(e, true, now.fenced, e.Token == now.token)
	}
	return now
}

// write writes each counter with the value that was read, plus one. After a rejected read there is no fenced write.
func (r *resource) write(e history.Event, read counters) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.counters[e.Lock]
	now.unfenced = read.unfenced + 1
	e.Op = history.OpWrite
	r.record(e, false, now.unfenced, true)
	if e.Token != 0 && e.Token == read.token {
		accepted := e.Token == now.token
		if accepted {
			now.fenced = read.fenced + 1
		}
		r.record(e, true, read.fenced+1, accepted)
	}
	r.counters[e.Lock] = now
}

func (r *resource) record(e history.Event, fenced bool, value int64, accepted bool) {
	e.Phase, e.Fenced, e.Value = history.OK, fenced, value
	if !accepted {
		e.Phase = history.Fail
	}
	r.rec.add(e)
}
