package timeline

// This file says what follows from the requests that a real server left unanswered; see history.Params.Unanswered.

import (
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// TimedOutUnanswered reports whether the call k failed because one of its requests got no reply in time.
// That shows nothing about the lock.
func (t *Timeline) TimedOutUnanswered(k *index.Call) bool {
	return k.Failed() && slices.ContainsFunc(t.Unanswered, func(wait history.Interval) bool { return t.failsFor(k, wait) })
}

// RefusedUnanswered reports whether k is a try that reported a refusal after one of its replies had been overdue.
// It may have run out of time with a write that the server applied.
func (t *Timeline) RefusedUnanswered(k *index.Call) bool {
	return k.Try && k.Refused() && slices.ContainsFunc(t.Unanswered, func(wait history.Interval) bool {
		return wait.Client == k.Client && k.From <= wait.From && wait.From <= k.To
	})
}

// failsFor reports whether the given wait for a reply has made the call k fail.
func (t *Timeline) failsFor(k *index.Call, wait history.Interval) bool {
	own := wait.Client == k.Client && k.From <= wait.From && wait.From <= k.To && wait.To >= k.To-t.Period
	if !own || !k.Failed() || k.Result.Refused || k.Canceled != index.Never || k.To-k.From <= limits.RequestHeadroom(t.RequestTimeout) {
		return false
	}
	// A blocking acquire has a request open most of the time, so its error must speak of a timeout.
	kind := ReadError(k.Result.Detail)
	return kind == TimeoutError || kind == UnknownError && !k.Waits()
}

// readUnanswered notes the waits for a reply that may have cost a client its lease, or its turn. A random run
// takes them for outages, and exempts what they have hit. In a probe they leave a symptom undecided, as a stall does.
func (t *Timeline) readUnanswered() {
	t.Outages = slices.Clip(t.Outages)
	for _, wait := range t.Unanswered {
		calls := t.CallsByTime()
		failed := calls.Any(wait.From, wait.From, func(k *index.Call) bool { return t.failsFor(k, wait) })
		// The server may hold back the reply to a blocking acquire on purpose, until the lock is free.
		blocked := calls.Any(wait.From, wait.From, func(k *index.Call) bool { return k.Client == wait.Client && k.Waits() })
		switch {
		case blocked && !failed:
		case !t.IsProbe():
			t.Outages = append(t.Outages, history.Interval{Client: history.AllClients, From: wait.From, To: wait.To})
		case t.FaultsByTime.Any(wait.From, wait.To, func(Fault) bool { return true }):
			// The fault explains the wait, and has its own excuses.
		case failed || wait.To-wait.From > t.RequestTimeout:
			t.serverStalls = append(t.serverStalls, index.Span{From: wait.From, To: wait.To})
		}
	}
}
