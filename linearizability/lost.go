package linearizability

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// lateTimers is how many timers in sequence a bound may depend on: each may be late.
const lateTimers = 4

// hostLost collects the intervals by which every bound is extended.
func (x *index) hostLost(p *history.Params) {
	x.lost = append(x.lost[:0], p.Faulty...)
	for _, s := range p.Stalls {
		x.lost = append(x.lost, history.Interval{Client: history.AllClients, From: s.From, To: s.To})
	}
	slices.SortFunc(x.lost, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	x.late = min(lateTimers*int64(p.Lateness), int64(history.Forever))
}

// due returns the deadline of a client that has the time d from a given time on. Time in
// which the client was stopped or the host was stalled does not count.
//
//	from
//	  |-----d-----|                         running
//	  |--[ paused ]--[ host stalled ]---|   both in between
func (x *index) due(client int32, from, d int64) int64 {
	return running(x.lost, int(client), from, min(d, int64(history.Forever))+x.late)
}

// overdue counts one case of something that a client had the time d for, and that lasted from
// one time to another. It returns the deadline and whether that was missed. If it took no more
// than d, the case is counted as early says.
func (x *index) overdue(client int32, from, to, d int64, early exemption) (due int64, missed bool) {
	if to-from <= d {
		x.tally.count(early)
		return from + d, false
	}
	if due = x.due(client, from, d); to <= due {
		x.tally.count(exemptStalled)
		return due, false
	}
	x.tally.count(notExempt)
	return due, true
}

// stalled returns for how long the host was stalled between two times.
func (x *index) stalled(from, to int64) int64 {
	sum := int64(0)
	for _, s := range x.lost {
		if s.Client != history.AllClients {
			continue
		}
		if lo, hi := max(int64(s.From), from), min(int64(s.To), to); hi > lo {
			sum, from = sum+hi-lo, hi
		}
	}
	return sum
}

// stalledNote says for how long the host was stalled, if it was.
func (x *index) stalledNote(from, to int64) string {
	if lost := x.stalled(from, to); lost > 0 {
		return fmt.Sprintf("; the host was stalled for %s of it", humanize.Time(lost))
	}
	return ""
}

// undisturbed reports whether neither the client was stopped nor the host stalled between
// two times.
func (x *index) undisturbed(client int32, from, to int64) bool {
	return !slices.ContainsFunc(x.lost, func(l history.Interval) bool {
		return (l.Client == history.AllClients || l.Client == int(client)) && int64(l.From) <= to && int64(l.To) >= from
	})
}
