package liveness

// This file works out since when a lock has been free, so that the checks can time a wait for it. A
// lock can be free in two senses. freeSince asks whether any client still considers itself the
// holder. releasedSince also asks whether a lease may have been left behind in the store.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// freeSince reports whether a lock has room for another holder at the given time. If so, the result
// "since" is the end of the last hold that was over by then, or 0 if there was none.
func freeSince(p *timeline.Pass, lock string, at time.Duration) (since time.Duration, ok bool) {
	holders := 0
	for _, h := range p.HoldsOf(lock) {
		if h.From >= at {
			break
		}
		if end := mayBlockUntil(p, h, at); end > at {
			holders++
		} else {
			since = max(since, end)
		}
	}
	return since, holders < p.Permits()
}

// mayBlockUntil returns the time until which h may rightly keep other clients waiting. Normally
// that is when the holder knew that h had ended. Only the reentries that had returned by the time
// "at" are taken into account.
func mayBlockUntil(p *timeline.Pass, h *index.Hold, at time.Duration) time.Duration {
	from, end := h.From, h.Known
	// In many libraries a reentry is just another acquire. If the holder has lost the lock and nobody
	// else has it, a reentry then takes a new lease. That lease lasts until the holder gives it up.
	if k := h.Grant.LastSuccess(history.OpReenter, at); k != nil {
		from, end = k.From, h.Grant.GivenUp()
		if !p.Profile.Renewed {
			// The library does not renew the new lease, so the lease may expire before the holder
			// gives it up.
			end = min(end, k.To+p.Expiry)
		}
	}
	// A holder that has been replaced blocks nobody, even if it does not know of its loss.
	if next := p.Takeover(h, from, end); next != nil {
		return next.From
	}
	return end
}

// A releaseQuality says how certain it is that a lock which no client holds is also free in the store.
type releaseQuality int

const (
	// notAtAll means that the lock is held, or that a lease may have been left in the store to expire.
	notAtAll releaseQuality = iota
	// despiteBriefFaults means that brief faults may have left a lease in the store, but have healed.
	// A good lock would by now have noticed that lease and removed it.
	despiteBriefFaults
	// cleanly means that the lock must be free in the store, because no recent request failed or
	// timed out.
	cleanly
)

// releasedSince returns how certain it is that a lock is free in the store at the given time. The
// result "since" is the end of the last hold, release or fault that could have kept the lock taken.
// "since" has no meaning if the first result is notAtAll.
func releasedSince(p *timeline.Pass, lock string, at time.Duration) (how releaseQuality, since time.Duration) {
	since, isFree := freeSince(p, lock, at)
	if !isFree {
		return notAtAll, 0
	}
	// Only recent holds, calls and faults matter. Any lease that was left behind more than p.Expiry
	// before the last hold ended has expired by now.
	expired := since - p.Expiry
	// repeatedAt has, by client, the time at which the client repeated a release that had been
	// canceled. The repeated release removes whatever that client has left in the store. So the
	// client's calls and faults before that time no longer matter.
	repeatedAt := map[int]time.Duration{}

	// Every recent hold must have been released, unless another client has taken its place.
	for _, h := range p.HoldsOf(lock) {
		if end := mayBlockUntil(p, h, at); end < expired || end > at || p.Takeover(h, h.From, at) != nil {
			continue
		}
		first, last := releaseCalls(h, at)
		if last == nil {
			return notAtAll, 0
		}
		if first != last && first.Canceled != index.Never {
			repeatedAt[h.Client] = last.From
		}
		since = max(since, last.To)
	}

	// A recent call that failed or was canceled may have left a lease behind. A repeated release
	// does not count as such a call.
	inDoubt := slices.ContainsFunc(p.Calls, func(k *index.Call) bool {
		unknown := k.Failed() && k.To <= at || k.Canceled < at
		recent := k.Lock == lock && k.To > max(expired, repeatedAt[k.Client])
		return unknown && recent && k.Op != history.OpRepeat
	})
	how = cleanly
	if inDoubt {
		// The loop below raises this to despiteBriefFaults if there were recent faults, and all of
		// them were brief and have healed.
		how = notAtAll
	}

	// A recent fault may have left a lease behind even if no call failed.
	for _, f := range p.Faults {
		switch {
		case f.From > at || p.WithRecovery(f).To <= max(expired, repeatedAt[max(0, f.Target)]):
			continue // f has not begun yet, or is too old to matter
		case f.To > at || !p.IsBrief(f):
			return notAtAll, 0
		case inDoubt || f.Impact() != faulttable.Delays || f.To-f.From >= p.RequestTimeout:
			// f was brief, but may have made a request fail. A delay that is shorter than the request
			// timeout is taken to be harmless, unless a call did fail or was canceled.
			how = despiteBriefFaults
		}
		since = max(since, f.To)
	}
	return how, since
}

// releaseCalls returns two of the calls that tried to release h. "first" is the earliest of them.
// "last" is the latest that had definitely freed the lock by the given time. The two differ if a
// script repeated a failed release. Either is nil if there is no such call.
func releaseCalls(h *index.Hold, by time.Duration) (first, last *index.Call) {
	for _, k := range slices.Concat(h.Grant.CallsOf(history.OpRelease), h.Grant.CallsOf(history.OpRepeat)) {
		if first == nil {
			first = k
		}
		// If a repeated release fails with "not held", the lease is definitely gone too.
		definite := k.Succeeded() || k != first && k.Result.Phase == history.Fail
		if definite && k.To <= by {
			last = k
		}
	}
	return first, last
}
