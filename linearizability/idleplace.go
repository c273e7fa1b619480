package linearizability

import "github.com/lockproof/lockproof/history"

// idlePermit tracks how long a semaphore has had a free permit while it was requested, after
// faults have healed. A waiter may be granted a different permit, so the demand of all clients
// counts together. A correct lock soon has either no free permit or no waiter:
//
//	permit 1  |== c1 ==|== c2 ==|== c3 ==|== c1 ==|
//	permit 2  - - - - - - - - - - - - - - - - - - -   leaked: its holder does not know
//	requests  c2, c3   c3, c1   c1, c2   c2, c3
type idlePermit struct {
	open int // acquires in progress
	// since is when the permit became free and requested, at event at. Both are valid if idle is
	// set.
	since int64
	at    int
	idle  bool
}

// updatePermits records that event i changed a lock, and returns the stall of a permit that was
// idle until then, if it exceeds the bound. i is -1 at the end of the history.
func (w *progressChecker) updatePermits(lock int32, i int, now int64) *longStall {
	s := &w.locks[lock]
	p := &s.idle
	if w.holders <= 1 {
		return nil
	}
	if from := max(p.since, w.heal); p.idle && now-from > w.bound && now > w.x.deadline(history.AllClients, from, w.bound) {
		return &longStall{lock: lock, from: from, to: now, permit: true, events: sortedUnique([]int{p.at, max(i, p.at)})}
	}
	idle := s.believers < w.holders && p.open > 0
	if idle && !p.idle {
		p.since, p.at = now, i
	}
	p.idle = idle
	return nil
}
