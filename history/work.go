package history

import (
	"slices"
	"time"
)

// A WorkInterval is a time in which one process of a replica worked without interruption.
type WorkInterval struct {
	Client int
	// From and To are the true times of its first and last unit of work, and Units has those of all.
	From, To time.Duration
	Units    []time.Duration
	// After is the time of the previous unit of its process, or else of the start of that.
	After time.Duration
	// MayContinue reports that only a stall of the host parts it from the previous interval of its process.
	MayContinue bool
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
				running := at - last[e.Client] - p.Stalled(last[e.Client], at)
				all = append(all, WorkInterval{Client: e.Client, From: at, After: last[e.Client], MayContinue: works && running <= longestGap})
			}
			w := &all[current[e.Client]]
			w.To, w.Units, last[e.Client] = at, append(w.Units, at), at
		}
	}
	return all
}

// StallHidesOverlap reports whether one replica worked in a gap of another's work that a stall of the host explains.
// That looks like two hand-offs, although both may have worked all the time.
func StallHidesOverlap(p *Params, h Events) bool {
	all := WorkIntervals(p, h)
	return slices.ContainsFunc(all, func(w WorkInterval) bool {
		return w.MayContinue && slices.ContainsFunc(all, func(o WorkInterval) bool { return w.After < o.From && o.From < w.From })
	})
}
