package liveness

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// freeSince returns since when a lock has had room for another holder, as of a time. ok is false if it
// has none then.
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

// mayBlockUntil returns until when h may keep others waiting, as far as that is known at a time. A holder that
// was replaced may not, even if it does not know. Many libraries reenter by acquiring, so a reentry may take a lock that
// was lost and is free again.
func mayBlockUntil(p *timeline.Pass, h *index.Hold, at time.Duration) time.Duration {
	from, end := h.From, h.Known
	if k := h.Grant.LastSuccess(history.OpReenter, at); k != nil {
		from, end = k.From, h.Grant.GivenUp()
		if !p.Profile.Renewed {
			end = min(end, k.To+p.Expiry)
		}
	}
	if next := p.Takeover(h, from, end); next != nil {
		return next.From
	}
	return end
}

// A releaseQuality says how sure it is that a lock which nobody holds is free in the store too.
type releaseQuality int

const (
	// notAtAll means that a lease may have been left to expire.
	notAtAll releaseQuality = iota
	// despiteBriefFaults means that the lock could have found out what the faults did to its requests.
	despiteBriefFaults
	// cleanly means that no request failed or timed out.
	cleanly
)

// releasedSince returns how a lock was released, as of a time, and since when.
func releasedSince(p *timeline.Pass, lock string, at time.Duration) (how releaseQuality, since time.Duration) {
	since, isFree := freeSince(p, lock, at)
	if !isFree {
		return notAtAll, 0
	}
	expired := since - p.Expiry           // what happened before that has left nothing behind
	repeatedAt := map[int]time.Duration{} // by client: when it repeated a canceled release, which resolves its earlier calls and faults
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
	inDoubt := slices.ContainsFunc(p.Calls, func(k *index.Call) bool {
		unknown := k.Failed() && k.To <= at || k.Canceled < at
		recent := k.Lock == lock && k.To > max(expired, repeatedAt[k.Client])
		return unknown && recent && k.Op != history.OpRepeat
	})
	how = cleanly
	if inDoubt {
		how = notAtAll
	}
	for _, f := range p.Faults {
		switch {
		case f.From > at || p.WithRecovery(f).To <= max(expired, repeatedAt[max(0, f.Target)]):
			continue
		case f.To > at || !p.IsBrief(f):
			return notAtAll, 0
		case inDoubt || f.Impact() != fault.Delays || f.To-f.From >= p.RequestTimeout:
			how = despiteBriefFaults
		}
		since = max(since, f.To)
	}
	return how, since
}

// releaseCalls returns the release of h, and the call that completed it by a time: the same if it succeeded, or
// else its repetition. last is nil if there is none.
func releaseCalls(h *index.Hold, by time.Duration) (first, last *index.Call) {
	for _, k := range slices.Concat(h.Grant.CallsOf(history.OpRelease), h.Grant.CallsOf(history.OpRepeat)) {
		if first == nil {
			first = k
		}
		definite := k.Succeeded() || k != first && k.Result.Phase == history.Fail
		if definite && k.To <= by {
			last = k
		}
	}
	return first, last
}
