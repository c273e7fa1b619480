package limits

// This file divides the work of an application's replicas into intervals. The checker treats each
// interval as a time in which the replica held the lock.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
)

// A WorkInterval is a time in which one process of a replica worked without interruption. All its
// times count from the start of the run.
type WorkInterval struct {
	// Client is the index of the replica.
	Client int
	// From and To are the times of the first and the last unit of work.
	From, To time.Duration
	// Units has the time of each unit of work.
	Units []time.Duration
	// After is the time of the process's last unit of work before From. If there is none, it is the
	// time at which the process started.
	After time.Duration
	// MayContinue reports that only a stall of the host separates this interval from the previous
	// interval of its process. The gap between the two, minus the stalls, is at most longestWorkGap.
	// So the two may really be one interval.
	MayContinue bool
}

// WorkIntervals returns the intervals of work in the history h, ordered by their start. A new
// interval begins when a process first works, and after each gap that is longer than
// longestWorkGap. The result is nil if h is not the history of a probe.
func WorkIntervals(p *history.Params, h history.Events) (all []WorkInterval) {
	if p.Profile == nil {
		return nil
	}
	longestGap := longestWorkGap(p.Profile.Work, p.TTL)
	last := map[int]time.Duration{} // by client: when its process last worked, or else started
	current := map[int]int{}        // by client: the index in all of its process's latest interval
	for _, e := range h {
		at := time.Duration(e.At)
		switch e.Op {
		case history.OpStart:
			last[e.Client] = at
			delete(current, e.Client)
		case history.OpWork:
			if _, works := current[e.Client]; !works || at-last[e.Client] > longestGap {
				current[e.Client] = len(all)
				running := at - last[e.Client] - p.Stalled(last[e.Client], at)
				all = append(all, WorkInterval{
					Client:      e.Client,
					From:        at,
					After:       last[e.Client],
					MayContinue: works && running <= longestGap,
				})
			}
			w := &all[current[e.Client]]
			w.To = at
			w.Units = append(w.Units, at)
			last[e.Client] = at
		}
	}
	return all
}

// StallHidesOverlap reports whether one replica began to work during a gap in another's work, and
// that gap may be due only to a stall of the host. The history then looks as if the lock had
// changed hands twice, although both replicas may have acted as the holder at the same time.
func StallHidesOverlap(p *history.Params, h history.Events) bool {
	all := WorkIntervals(p, h)
	return slices.ContainsFunc(all, func(w WorkInterval) bool {
		beginsInGap := func(o WorkInterval) bool { return w.After < o.From && o.From < w.From }
		return w.MayContinue && slices.ContainsFunc(all, beginsInGap)
	})
}
