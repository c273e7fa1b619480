package oraclerules

// This file has helpers for the properties that have time limits. They tell
// whether something other than the lock may be to blame for a delay.

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// disturbances returns the intervals in which each client was disturbed, sorted by start. They are
// the clients' pauses and waits for overdue replies, the stalls of the host, and Params.Disturbed.
//
// If Params.Disturbed is empty, the history does not say whom the faults hit. All clients then count
// as disturbed from the start until one ttl after HealAt. The extra ttl allows for the aftereffects
// of a fault, such as a delayed request.
func (x *checker) disturbances(p *timeline.Timeline) []history.Interval {
	intervals := slices.Concat(x.Pauses, p.Unanswered)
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

// affects reports whether the interval i applies to the client at some time in [from, to].
func affects(i history.Interval, client int, from, to time.Duration) bool {
	return (i.Client == history.AllClients || i.Client == client) && i.From <= to && i.To >= from
}

// countDisturbed returns the number of different clients that the intervals affect in [from, to].
// The intervals for history.AllClients together count as one client.
func countDisturbed(intervals []history.Interval, from, to time.Duration) int {
	clients := map[int]bool{}
	for _, l := range intervals {
		if l.From <= to && l.To >= from {
			clients[l.Client] = true
		}
	}
	return len(clients)
}

// unmeasured returns ExemptNotMeasured if the server may have been slow during the call k, so that
// the lock cannot be blamed for how long k took (see checker.measured). Otherwise it returns
// NotExempt, also for a call that did not return.
func (x *checker) unmeasured(k *index.Call) index.Exemption {
	if k.Returned() && !x.measured(k.Ended) {
		return index.ExemptNotMeasured
	}
	return index.NotExempt
}

// measured reports whether the store can be assumed to have responded promptly to a
// call. The ret parameter is the event with which the call returned.
//
// The executor records with each result how many requests the call sent. If the server was slow
// during a call although no fault was injected, the executor marks the call by leaving that number
// out.
//
// Some histories have no such numbers at all, because the executor cannot count the subject's
// requests. In those histories every call counts as measured.
func (x *checker) measured(ret int) bool { return !x.HasRequestCounts || x.Events[ret].Requests > 0 }

// cutShort returns ExemptCutShort if k has no result, because its client crashed or the history
// ended first. Otherwise it returns NotExempt.
func cutShort(k *index.Call) index.Exemption {
	if !k.Returned() {
		return index.ExemptCutShort
	}
	return index.NotExempt
}
