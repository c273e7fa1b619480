package history

import "time"

// A WorkInterval is a time in which one process of a replica worked without interruption.
type WorkInterval struct {
	Client int
	// From and To are the true times of its first and last unit of work, and Units has those of all.
	From, To time.Duration
	Units    []time.Duration
	// After is the time of the previous unit of its process, or else of the start of that.
	After time.Duration
}

// WorkIntervals returns the work in the history of an application's probe, in the order of its beginning. A service
// interrupts its work if it pauses for long enough to have lost the lock and got it back. A job never does.
func WorkIntervals(p *Params, h Events) (all []WorkInterval) {
	if p.Profile == nil {
		return nil
	}
	longestGap := max(p.TTL/2, 2*p.Profile.Work.Every.D())
	if p.Profile.Work.Job {
		longestGap = Forever
	}
	last, current := map[int]time.Duration{}, map[int]int{} // by client; current is an index of all
	for _, e := range h {
		at := time.Duration(e.At)
		switch e.Op {
		case OpStart:
			last[e.Client] = at
			delete(current, e.Client)
		case OpWork:
			if _, works := current[e.Client]; !works || at-last[e.Client] > longestGap {
				current[e.Client] = len(all)
				all = append(all, WorkInterval{Client: e.Client, From: at, After: last[e.Client]})
			}
			w := &all[current[e.Client]]
			w.To, w.Units, last[e.Client] = at, append(w.Units, at), at
		}
	}
	return all
}
