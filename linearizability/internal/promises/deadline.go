package promises

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// checkDeadline tallies one case that a client had to finish within d, and that lasted from one
// time to another. It returns the deadline and whether it was missed. A case that took at most d
// is tallied under early.
func (x *checker) checkDeadline(client int, from, to, d time.Duration, early index.Exemption) (due time.Duration, missed bool) {
	if to-from <= d {
		x.tally.Count(early)
		return from + d, false
	}
	due = x.Deadline(client, from, d)
	if to <= due {
		x.tally.Count(index.ExemptStalled)
		return due, false
	}
	x.tally.Count(index.NotExempt)
	return due, true
}

// disturbances returns the pauses, stalls and disturbed intervals, sorted by start.
func (x *checker) disturbances(p *history.Params) []history.Interval {
	intervals := slices.Clone(x.Pauses)
	if len(p.Disturbed) == 0 {
		intervals = append(intervals, history.Interval{Client: history.AllClients, To: p.HealAt + p.TTL})
	}
	intervals = append(intervals, p.Disturbed...)
	slices.SortStableFunc(intervals, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	return intervals
}

// undisturbed reports whether none of the intervals affects the client in [from, to].
func undisturbed(intervals []history.Interval, client int, from, to time.Duration) bool {
	return !slices.ContainsFunc(intervals, func(i history.Interval) bool { return affects(i, client, from, to) })
}

// affects reports whether an interval applies to the client at some time in [from, to].
func affects(i history.Interval, client int, from, to time.Duration) bool {
	return (i.Client == history.AllClients || i.Client == client) && i.From <= to && i.To >= from
}

// countDisturbed returns the number of clients disturbed in [from, to].
func countDisturbed(intervals []history.Interval, from, to time.Duration) int {
	clients := map[int]bool{}
	for _, l := range intervals {
		if l.From <= to && l.To >= from {
			clients[l.Client] = true
		}
	}
	return len(clients)
}

// roundTrips returns how long n requests in a row may take if each takes roundTrip, and the first has to connect.
func roundTrips(p *history.Params, n int, roundTrip time.Duration) time.Duration {
	if n == 0 {
		return 0
	}
	return time.Duration(min(float64(n)*float64(roundTrip)+float64(p.Reconnect), float64(history.Forever)))
}

// unmeasured returns ExemptNotMeasured if the duration of a wait proves nothing. A call has no
// request count if the server was slow although no fault was injected.
func (x *checker) unmeasured(k *index.Call) index.Exemption {
	if k.Returned() && !x.measured(k.Ended) {
		return index.ExemptNotMeasured
	}
	return index.NotExempt
}

// measured reports whether the store can be assumed to have responded promptly to the call that
// returned with event ret. If the history has no request counts at all, as for an external
// program, only Params.Disturbed can say otherwise.
func (x *checker) measured(ret int) bool { return !x.HasRequestCounts || x.Events[ret].Requests > 0 }

// cutShort returns ExemptCutShort if a crash or the end of the history came before the result of k.
func cutShort(k *index.Call) index.Exemption {
	if !k.Returned() {
		return index.ExemptCutShort
	}
	return index.NotExempt
}
