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
	// After is the start of the gap that precedes this interval. It is the time of the
	// process's previous unit of work or, if there is none, the time at which the process started.
	After time.Duration
	// MayContinue reports that this interval may really be a continuation of the process's previous
	// interval. The gap between the two is longer than LongestWorkGap, but only because the host
	// stalled during the gap.
	MayContinue bool
}

// WorkIntervals returns the intervals of work in the history h, ordered by their start. A new
// interval begins when a process first works, and after each gap that is longer than
// LongestWorkGap. The result is nil if h is not the history of a probe.
//
// A gap in which the lock has gone to another replica and come back ends an interval too; see cameBack. A release
// alone ends none, because a process that works on without asking still acts as the holder.
func WorkIntervals(p *history.Params, h history.Events) (all []WorkInterval) {
	if p.Profile == nil {
		return nil
	}
	longestGap := LongestWorkGap(p.Profile.Work, p.TTL)
	last := map[int]time.Duration{} // by client: the time of its latest start or unit of work
	current := map[int]int{}        // by client: the index of its latest interval since its latest start
	for i, e := range h {
		at := time.Duration(e.At)
		switch e.Op {
		case history.OpStart:
			last[e.Client] = at
			delete(current, e.Client)
		case history.OpWork:
			handedOver := cameBack(p, h, i, last[e.Client])
			if _, works := current[e.Client]; !works || handedOver || at-last[e.Client] > longestGap {
				current[e.Client] = len(all)
				running := at - last[e.Client] - p.Stalled(last[e.Client], at)
				all = append(all, WorkInterval{
					Client:      e.Client,
					From:        at,
					After:       last[e.Client],
					MayContinue: works && !handedOver && running <= longestGap,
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

// cameBack reports whether the lock may have gone to another replica, and come back, in the gap that began
// at the given time and ends with the unit of work h[unit]. The service then did all of this in order: it
// stopped working, another replica worked and stopped, and the first one asked for the lock.
func cameBack(p *history.Params, h history.Events, unit int, since time.Duration) bool {
	client, at, usual := h[unit].Client, h[unit].Time(), longestUsualGap(p.Profile.Work)
	if at-since <= usual || at-since-p.Stalled(since, at) <= usual {
		return false
	}
	var asked, otherStopped time.Duration
	isOthers := func(e history.Event) bool { return e.Op == history.OpWork && e.Client != client }
	for i := unit - 1; i >= 0 && h[i].Time() > since; i-- {
		if e := h[i]; isOthers(e) {
			otherStopped = max(otherStopped, e.Time())
		} else if e.Op == history.OpRequest && e.Client == client && !e.NoRenewal {
			asked = max(asked, e.Time())
		}
	}
	if otherStopped == 0 || asked == 0 || asked < otherStopped-WorkSlack {
		return false
	}
	next := slices.IndexFunc(h[unit:], isOthers)
	return next < 0 || h[unit+next].Time()-otherStopped > usual
}

// StallHidesOverlap reports whether a stall of the host may have hidden an overlap of two replicas.
//
// For example, c0 works, the host stalls, c1 begins to work, and then c0 works again. The stall
// splits c0's work into two intervals, so the lock seems to have passed from c0 to c1 and back. But
// c0 may have acted as the holder all along, at the same time as c1.
func StallHidesOverlap(p *history.Params, h history.Events) bool {
	all := WorkIntervals(p, h)
	return slices.ContainsFunc(all, func(w WorkInterval) bool {
		beginsInGap := func(o WorkInterval) bool { return w.After < o.From && o.From < w.From }
		return w.MayContinue && slices.ContainsFunc(all, beginsInGap)
	})
}
