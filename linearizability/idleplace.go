package linearizability

import "github.com/lockproof/lockproof/history"

// idlePlace tracks a place of a semaphore after the faults were healed: how long somebody has
// requested it. A client that waits may be granted another place, so the demand of all clients
// counts together. A correct lock grants the place soon, and then it is held or nobody requests it:
//
//	place 1   |== c1 ==|== c2 ==|== c3 ==|== c1 ==|
//	place 2   - - - - - - - - - - - - - - - - - - -   nobody knows that he holds it
//	requests  c2, c3   c3, c1   c1, c2   c2, c3
type idlePlace struct {
	open int // acquires in progress
	// since is when the place became idle and requested, with event at; it is valid if is.
	since int64
	at    int
	is    bool
}

// idles notes that a lock has changed with event i, and returns the stall of a place that was idle
// until then if it is longer than the bound. At the end of the recording i is -1.
func (w *watch) idles(lock int32, i int, now int64) *longStall {
	s := &w.stalls[lock]
	p := &s.idle
	if w.holders <= 1 {
		return nil
	}
	if from := max(p.since, w.heal); p.is && now-from > w.bound && now > w.x.due(history.AllClients, from, w.bound) {
		return &longStall{lock: lock, from: from, to: now, place: true, events: rising([]int{p.at, max(i, p.at)})}
	}
	idle := s.believers < w.holders && p.open > 0
	if idle && !p.is {
		p.since, p.at = now, i
	}
	p.is = idle
	return nil
}
