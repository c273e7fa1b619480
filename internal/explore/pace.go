package explore

// This file estimates how long the planned probes will take, from the runs so far.

import "time"

// A span is the time from the start of a run to its end.
type span struct{ from, to time.Time }

// A pace describes the runs of the plan at one moment. Repetitions count like first runs.
type pace struct {
	// ended has the runs that have ended.
	ended []span
	// running has the start of each run in progress.
	running []time.Time
	// waiting is the number of runs that are queued.
	waiting int
}

// left estimates how long after now the last run will end. It returns 0 if there is no telling.
//
// The number of runs that have ended per second would be a poor guide. If 30 runs start together and
// each takes 20 s, then a moment after those 20 s only a few have ended, although all are nearly
// done. So left adds up the time that the runs still need, and divides it among as many runs as
// have lately been in progress side by side.
func (p pace) left(now time.Time) time.Duration {
	// The shortest runs end first, so a few of them say little about the many that are in progress.
	if len(p.ended) == 0 || len(p.ended) < len(p.running) {
		return 0
	}
	typical := p.typical(now)
	work := time.Duration(p.waiting) * typical
	longest := min(work, typical) // what the last run needs, however many run beside it
	for _, from := range p.running {
		rest := max(0, typical-now.Sub(from))
		work += rest
		longest = max(longest, rest)
	}
	if p.waiting == 0 || typical == 0 {
		return longest
	}
	width := max(1, p.width(now.Add(-typical), now))
	return max(longest, time.Duration(float64(work)/width))
}

// typical returns the mean length of a run. A run in progress counts too once it has outlasted the
// mean of those that have ended, so that the estimate grows while no run ends.
func (p pace) typical(now time.Time) time.Duration {
	var total time.Duration
	for _, s := range p.ended {
		total += s.to.Sub(s.from)
	}
	count := time.Duration(len(p.ended))
	mean := total / count
	for _, from := range p.running {
		if age := now.Sub(from); age > mean {
			total += age
			count++
		}
	}
	return total / count
}

// width returns the mean number of runs that were in progress between since and now.
func (p pace) width(since, now time.Time) float64 {
	window := now.Sub(since)
	var busy time.Duration
	for _, s := range p.ended {
		busy += max(0, min(s.to.Sub(s.from), s.to.Sub(since)))
	}
	for _, from := range p.running {
		busy += min(now.Sub(from), window)
	}
	return float64(busy) / float64(window)
}

// currentPace returns the pace of the plan. The result may be used on another goroutine, because the
// engine only appends to e.spans.
func (e *engine) currentPace() pace {
	p := pace{ended: e.spans}
	for _, x := range e.entries {
		switch {
		case x.job == nil:
		case x.job.started.IsZero():
			p.waiting++
		default:
			p.running = append(p.running, x.job.started)
		}
	}
	return p
}
