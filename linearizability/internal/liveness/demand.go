package liveness

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A demand is a time in which one client keeps asking for one lock. It consists of a single
// blocking acquire, or of a series of acquires, each of which begins soon after the previous
// acquire has failed.
//
// The acquires of different clients are never joined, because each new waiter may need the full time.
// In some locks, a waiter learns that the holder has died only by watching the lock's record stay
// unchanged for a whole ttl.
type demand struct {
	index.Span
	// first and last are the first and the last acquire of the demand. They may be the same call.
	first, last *index.Call
	// lastError is the text of the last error of these acquires, or "". The errors of canceled
	// acquires are ignored.
	lastError string
}

// demands groups the acquires of the history into demands, in the order of their first acquires. The
// argument "bound" is the result of statedBound.
func demands(p *timeline.Pass, bound time.Duration) (all []*demand) {
	type key struct {
		client int
		lock   string
	}
	latest := map[key]*demand{}
	deaths := deathsInQueue(p, bound)
	for _, k := range p.Calls {
		if k.Op != history.OpAcquire {
			continue
		}
		d := latest[key{k.Client, k.Lock}]
		switch n, _ := slices.BinarySearch(deaths[k.Lock], k.From); {
		case d == nil || !retries(p, d, k, bound):
			d = &demand{From: k.From, To: k.From, first: k}
			all = append(all, d)
		case n > 0 && deaths[k.Lock][n-1] > d.From:
			// Count again from the last crash of a waiter. For example, c0 crashes while it waits, and
			// its ticket stays in the queue until it times out. c1 then retries its acquire, and has to
			// queue behind that ticket. The limit is long enough for one such timeout. But if c2 crashes
			// too, the next retry of c1 has to wait for another.
			d = &demand{From: deaths[k.Lock][n-1], To: k.From, first: k}
			all = append(all, d)
		}
		latest[key{k.Client, k.Lock}] = d
		d.last = k
		d.To = max(d.To, asksUntil(p, k, bound))
		if k.Failed() && k.Canceled == index.Never {
			d.lastError = k.Result.Detail
		}
	}
	// A single try is not a demand, because the client did not keep asking. But a stated bound applies
	// even to a try that hangs.
	return slices.DeleteFunc(all, func(d *demand) bool { return bound == 0 && d.last.Try && d.From == d.last.From })
}

// retries reports whether the acquire k continues the demand d of the same client.
func retries(p *timeline.Pass, d *demand, k *index.Call, bound time.Duration) bool {
	if bound > 0 {
		// The clients of a random run think between their acquires, give up at random, and may have
		// several threads. They want the lock for as long as their process lives.
		restarted := p.Index.RestartedBetween(k.Client, d.last.Began, k.Began)
		return !d.last.Succeeded() && k.From-d.To <= limits.LongestRetryGap(bound) && !restarted
	}
	return mayRetry(d.last) && k.From >= d.last.To && k.From-d.last.To-p.Params.Stalled(d.last.To, k.From) < promptly(p)
}

// promptly returns the time within which a script repeats an acquire if it still wants the lock. That
// is the lock's polling interval plus about a quarter of a ttl (p.Release).
func promptly(p *timeline.Pass) time.Duration { return p.PollEvery + p.Release }

// asksUntil returns until when the acquire k shows that its client wants the lock.
func asksUntil(p *timeline.Pass, k *index.Call, bound time.Duration) time.Duration {
	switch {
	case bound > 0:
		return k.Finished
	case k.Try && !k.Returned():
		// A try should not wait for the lock, so one that hangs does not extend the demand. The check
		// callReturns, in termination.go, reports such a try.
		return k.From
	case k.Waits() && mayRetry(k) && p.End-k.To < promptly(p):
		// The history ended before the next retry was due, so the client was still asking.
		return p.End
	}
	return min(k.Finished, k.Canceled)
}

// mayRetry reports whether the caller of the acquire k may still want the lock: k has returned
// without the lock, and the caller did not cancel it.
func mayRetry(k *index.Call) bool {
	return k.Returned() && !k.Succeeded() && k.Canceled == index.Never
}

// backsOffUntil returns until when the acquire k may have been pausing between two attempts, if the lock
// became free at the given time. That pause ends with its next request, and its length must be in proportion
// to the pauses that k has made before. So a waiter that has never polled gets no time.
func backsOffUntil(p *timeline.Pass, k *index.Call, free time.Duration) time.Duration {
	sent := p.RequestsOf(k)
	n, _ := slices.BinarySearch(sent, free)
	if n == 0 {
		return free
	}
	until := sent[n-1] + limits.BackOff(sent[:n])
	if n < len(sent) {
		until = min(until, sent[n])
	}
	return max(free, until)
}

// deathsInQueue returns, by lock and in order, the times at which clients crashed during an acquire.
// It returns nil unless the oracle has DeadWaiters, which means that the ticket of a crashed waiter
// stays in the queue for a while. Only a stated bound needs these times, because the liveness timeout
// starts again after every crash.
func deathsInQueue(p *timeline.Pass, bound time.Duration) map[string][]time.Duration {
	if p.Oracle.DeadWaiters == 0 || bound == 0 {
		return nil
	}
	deaths := map[string][]time.Duration{}
	for _, l := range p.Index.Locks {
		for _, k := range l.Acquires {
			if crash := p.Index.CrashAfter(k.Began); crash >= 0 && p.Index.TimeOrEnd(crash) <= k.Finished {
				deaths[l.Name] = append(deaths[l.Name], k.Finished)
			}
		}
		slices.Sort(deaths[l.Name])
	}
	return deaths
}
