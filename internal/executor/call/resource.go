package call

import (
	"sync"

	"github.com/lockproof/lockproof/history"
)

// A resource stands for whatever the locks protect, such as a database. It has two counters for
// each lock: one that checks fencing tokens, and one that does not. A holder without a token uses
// only the second. A holder reads the counters, and later writes back each value plus one. If two
// clients hold a lock at once, an increment can get lost, which the checker sees in the history.
//
// The methods of a resource are called at the instant at which an access arrives, and record the
// access at that time.
type resource struct {
	mu       sync.Mutex
	rec      *recorder
	counters map[string]counters // by the name of the lock
}

// A counters value is the part of the resource that one lock protects.
type counters struct {
	// unfenced is the counter that accepts every access, so it relies on the lock alone.
	unfenced int64
	// fenced is the counter that checks fencing tokens. It rejects an access whose token is less
	// than counters.token.
	fenced int64
	// token is the greatest fencing token that any read has carried.
	//
	// It would not be enough to raise the token at writes. For example, the former holder c0 and the
	// new holder c1 have both read the value 7. c1 has not written yet, so c0's write of 8 would be
	// accepted. c1 would then write 8 too, and one increment would be lost.
	token uint64
}

// read reads the counters of a lock, records the reads, and returns the counters. e is the
// Grant.event of the holder, which has the lock's name and the fencing token.
func (r *resource) read(e history.Event) counters {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.counters[e.Lock]
	now.token = max(now.token, e.Token)
	r.counters[e.Lock] = now
	e.Op = history.OpRead
	r.record(e, false, now.unfenced, true)
	// Only a holder with a fencing token reads the fenced counter. The read is rejected if the
	// resource has seen a greater token.
	if e.Token != 0 {
		r.record(e, true, now.fenced, e.Token == now.token)
	}
	return now
}

// write sets each counter to one more than the value that the holder last read, and records the
// writes. e is the Grant.event of the holder. The second argument is what resource.read last
// returned to that holder.
func (r *resource) write(e history.Event, read counters) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.counters[e.Lock]
	now.unfenced = read.unfenced + 1
	e.Op = history.OpWrite
	r.record(e, false, now.unfenced, true)
	// The holder writes the fenced counter only if its read of that counter was accepted. The write
	// is rejected if a holder with a greater token has read the counter since.
	if e.Token != 0 && e.Token == read.token {
		accepted := e.Token == now.token
		if accepted {
			now.fenced = read.fenced + 1
		}
		r.record(e, true, read.fenced+1, accepted)
	}
	r.counters[e.Lock] = now
}

// record adds one access to the history. The argument fenced says which of the two counters was
// accessed.
func (r *resource) record(e history.Event, fenced bool, value int64, accepted bool) {
	e.Phase = history.OK
	e.Fenced = fenced
	e.Value = value
	if !accepted {
		e.Phase = history.Fail
	}
	r.rec.add(e)
}
