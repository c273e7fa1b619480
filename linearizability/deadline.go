package linearizability

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// timerChain is the number of consecutive timers that a deadline may depend on. Each may fire
// late.
const timerChain = 4

// collectPauses collects the intervals that extend every deadline.
func (x *index) collectPauses(p *history.Params) {
	x.pauses = append(x.pauses[:0], p.Faulty...)
	for _, s := range p.Stalls {
		x.pauses = append(x.pauses, history.Interval{Client: history.AllClients, From: s.From, To: s.To})
	}
	slices.SortFunc(x.pauses, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	x.timerSlack = min(timerChain*int64(p.Lateness), int64(history.Forever))
}

// deadline returns the time at which a client has run for d since from, plus the timer slack.
// Client pauses and host stalls do not count.
//
//	from
//	  |-----d-----|                         running
//	  |--[ paused ]--[ host stalled ]---|   both in between
func (x *index) deadline(client int32, from, d int64) int64 {
	return afterRunning(x.pauses, int(client), from, min(d, int64(history.Forever))+x.timerSlack)
}

// checkDeadline tallies one case that a client had to finish within d, and that lasted from one
// time to another. It returns the deadline and whether it was missed. A case that took at most d
// is tallied under early.
func (x *index) checkDeadline(client int32, from, to, d int64, early exemption) (due int64, missed bool) {
	if to-from <= d {
		x.tally.count(early)
		return from + d, false
	}
	due = x.deadline(client, from, d)
	if to <= due {
		x.tally.count(exemptStalled)
		return due, false
	}
	x.tally.count(notExempt)
	return due, true
}

// stallTime returns how long the host was stalled between two times.
func (x *index) stallTime(from, to int64) int64 {
	sum := int64(0)
	for _, s := range x.pauses {
		if s.Client != history.AllClients {
			continue
		}
		if lo, hi := max(int64(s.From), from), min(int64(s.To), to); hi > lo {
			sum, from = sum+hi-lo, hi
		}
	}
	return sum
}

// stallNote returns a message suffix with the stall time, or "" if there was none.
func (x *index) stallNote(from, to int64) string {
	if d := x.stallTime(from, to); d > 0 {
		return fmt.Sprintf("; the host was stalled for %s of it", humanize.Time(d))
	}
	return ""
}

// afterRunning returns the time at which the client has run for d since from. pauses must be
// sorted by start.
func afterRunning(pauses []history.Interval, client int, from, d int64) int64 {
	end := from + d
	for _, f := range pauses {
		if f.Client != client && f.Client != history.AllClients || int64(f.To) <= from {
			continue
		}
		if int64(f.From) > end {
			break
		}
		end += int64(f.To) - max(int64(f.From), from)
		from = int64(f.To)
	}
	return end
}

// disturbances returns the pauses, stalls and disturbed intervals, sorted by start.
func (x *index) disturbances(p *history.Params) []history.Interval {
	intervals := slices.Clone(x.pauses)
	if len(p.Disturbed) == 0 {
		intervals = append(intervals, history.Interval{Client: history.AllClients, To: p.HealAt + p.TTL})
	}
	intervals = append(intervals, p.Disturbed...)
	slices.SortStableFunc(intervals, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	return intervals
}

// undisturbed reports whether none of the intervals affects the client in [from, to].
func undisturbed(intervals []history.Interval, client int32, from, to int64) bool {
	return !slices.ContainsFunc(intervals, func(l history.Interval) bool {
		return (l.Client == history.AllClients || l.Client == int(client)) && int64(l.From) <= to && int64(l.To) >= from
	})
}

// countDisturbed returns the number of clients disturbed in [from, to].
func countDisturbed(intervals []history.Interval, from, to int64) int {
	clients := map[int]bool{}
	for _, l := range intervals {
		if int64(l.From) <= to && int64(l.To) >= from {
			clients[l.Client] = true
		}
	}
	return len(clients)
}
