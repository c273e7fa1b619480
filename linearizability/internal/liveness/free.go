package liveness

// This file works out since when a lock has been free, so that the checks can time a wait for it. A
// lock can be free in two senses. freeSince asks whether any client still considers itself the
// holder. releasedSince also asks whether a lease may have been left behind in the store.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// freeSince reports whether a lock has room for another holder at the given time. If so, the result
// "since" is the end of the last hold that was over by then, or 0 if there was none.
func freeSince(p *timeline.Pass, lock string, at time.Duration) (since time.Duration, ok bool) {
	holders, since := holdersAt(p, lock, at)
	return since, holders < p.Permits()
}

// holdersAt returns how many holds of a lock may block other clients at the given time. The result
// "since" is as for freeSince.
func holdersAt(p *timeline.Pass, lock string, at time.Duration) (holders int, since time.Duration) {
	b := blockersOf(p, lock)
	if n, _ := slices.BinarySearch(b.ends, at); n > 0 {
		since = b.ends[n-1]
	}
	for h := range b.During(at, at) {
		switch end := mayBlockUntil(p, h, at); {
		case h.From >= at:
		case end > at:
			holders++
		default:
			since = max(since, end)
		}
	}
	return holders, since
}

// blockers has the holds of a lock, for a search by the time in which they may block other clients. For a hold
// with a reentry, that time depends on when one asks, so every search finds it.
type blockers struct {
	intervals.Index[*index.Hold]
	// ends has the times at which the other holds stop blocking, in ascending order.
	ends []time.Duration
}

func blockersOf(p *timeline.Pass, lock string) *blockers {
	type key struct{ lock string }
	return timeline.Remember(p.Memo, key{lock}, func() *blockers {
		b := new(blockers)
		b.Index = intervals.New(p.HoldsOf(lock), func(h *index.Hold) (from, to time.Duration) {
			if h.Grant.LastSuccess(history.OpReenter, index.Never) != nil {
				return 0, index.Never
			}
			to = mayBlockUntil(p, h, index.Never)
			b.ends = append(b.ends, to)
			return h.From, to
		})
		slices.Sort(b.ends)
		return b
	})
}

// mayBlockUntil returns the time until which h may rightly keep other clients waiting. Normally
// that is when the holder knew that h had ended. Only the reentries that had returned by the time
// "at" are taken into account.
func mayBlockUntil(p *timeline.Pass, h *index.Hold, at time.Duration) time.Duration {
	from, end := h.From, h.Known
	// A reentry can make the holder block others for longer than h lasted. In many libraries a
	// reentry is just another acquire. For example, c0 loses its lease, and reenters while the lock
	// is free. That takes a new lease, which lasts until c0 releases the grant or crashes.
	if k := h.Grant.LastSuccess(history.OpReenter, at); k != nil {
		from, end = k.From, h.Grant.GivenUp()
		if !p.Profile.Renewed {
			// The library does not renew the new lease, so the lease may expire before the holder
			// gives it up.
			end = min(end, k.To+p.Expiry)
		}
	}
	// Once another client has taken the lock over, h blocks nobody, even if the holder of h does not
	// know of its loss.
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
	// despiteBriefFaults means that brief faults may have left a lease in the store. Those faults
	// have healed, so a good lock would by now have noticed that lease and removed it.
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
	// The lock has had room for a holder since the last hold ended, at the time "since". But a lease
	// that was left behind in the store may have blocked others beyond that time. Such a lease lasts
	// for at most p.Expiry, so it matters only if it was left at the time "expired" or later. The
	// comments below call a hold, call or fault "recent" if it lasted until "expired" or later, even
	// if that was long before "at".
	expired := since - p.Expiry
	// clearedAt has, by client, the start of a release that must have removed whatever the client had
	// left in the store. The client's earlier calls and faults then no longer matter. Such a release
	// either repeats a release that was canceled, or meets the conditions of leavesNothing. In the second
	// case the grant shows that no client had a lease left, so earlier faults of the server no longer
	// matter either. Their key is fault.Store.
	clearedAt := map[int]time.Duration{}

	// A recent hold that was not definitely released may have left its lease in the store, unless
	// another client has taken the lock over since.
	for h := range blockersOf(p, lock).During(expired, at) {
		if end := mayBlockUntil(p, h, at); end < expired || end > at || p.Takeover(h, h.From, at) != nil {
			continue
		}
		first, last := releaseCalls(p, h, at)
		if last == nil {
			return notAtAll, 0
		}
		if leavesNothing(p, h, last) {
			clearedAt[h.Client] = last.From
			clearedAt[fault.Store] = last.From
		} else if first != last && first.Canceled != index.Never {
			clearedAt[h.Client] = last.From
		}
		since = max(since, last.To)
	}

	// A recent call that failed or was canceled may have left a lease behind. Ignore a repeated
	// release, which the loop above has judged already. It may fail just because the lease is gone.
	inDoubt := troubledCalls(p).Any(expired, at, func(k *index.Call) bool {
		unknown := (k.Failed() || p.RefusedUnanswered(k)) && k.To <= at || k.Canceled < at
		recent := k.Lock == lock && k.To > max(expired, clearedAt[k.Client])
		return unknown && recent && k.Op != history.OpRepeat && closeOf(p, k) == nil
	})
	how = cleanly
	if inDoubt {
		// The loop below changes this to despiteBriefFaults if there were recent faults, and all of
		// them were brief and have healed.
		how = notAtAll
	}

	// A recent fault may have left a lease behind even if no call failed.
	for f := range p.FaultsByTime.During(expired-p.LongestRecovery(), at) {
		switch {
		case recoveredAt(p, f) <= max(expired, clearedAt[f.Target]):
			continue // f is too old to matter
		case f.To > at || !p.IsBrief(f):
			return notAtAll, 0
		case inDoubt || f.Impact() != fault.Delays || f.To-f.From >= p.RequestTimeout:
			// f was brief, but may have made a request fail. A delay that is shorter than the request
			// timeout is taken to be harmless, unless a call did fail or was canceled.
			how = despiteBriefFaults
		}
		since = max(since, f.To)
	}
	return how, since
}

// troubledCalls returns the calls that failed, were canceled, or gave up on a reply.
func troubledCalls(p *timeline.Pass) intervals.Index[*index.Call] {
	type key struct{}
	return timeline.Remember(p.Facts, key{}, func() intervals.Index[*index.Call] {
		smooth := func(k *index.Call) bool { return !k.Failed() && k.Canceled == index.Never && !p.RefusedUnanswered(k) }
		return intervals.New(slices.DeleteFunc(slices.Clone(p.Calls), smooth), (*index.Call).Ends)
	})
}

// recoveredAt returns the time from which f can no longer make a request fail.
func recoveredAt(p *timeline.Pass, f timeline.Fault) time.Duration {
	if f.Effect == fault.ReplicaLag {
		// The lag of a backup server needs no recovery: it breaks no connection, and f.To is when the
		// backup has caught up.
		return f.To
	}
	return p.WithRecovery(f).To
}

// leavesNothing reports whether the given release of h must have left no lease of its client in the
// store, whatever faults the client had before.
//
// For example, a write of c0 takes the lock, but its reply is lost. The library or its caller tries
// again, and c0 is granted the lock. The grant proves that the store has no other lease, provided that
// h is the exclusive hold of a lock with one permit. So the lock must be free after the release, unless
// something else of c0 may have taken the lock since the grant.
func leavesNothing(p *timeline.Pass, h *index.Hold, release *index.Call) bool {
	if h.Mode == history.Shared || p.Permits() > 1 || release.Op != history.OpRelease {
		return false
	}
	for f := range p.FaultsByTime.During(h.Acquire.From, release.From) {
		// f must have healed by the time healedBy. Normally that is the start of the acquire, because a
		// delayed or duplicated request may arrive after f has healed, and take the lock again. A fault
		// that only loses messages or delays replies cannot do that, so it may last until the release.
		healedBy := h.Acquire.From
		if f.Effect == fault.DelayReply || f.Impact() == fault.Cuts && f.Effect != fault.DuplicateRequest {
			healedBy = release.From
		}
		if f.Hits(h.Client) && f.To > healedBy {
			return false
		}
	}
	// The library may still be working on a call that was canceled. And a call that failed after the
	// acquire began may have left something that the grant does not rule out, such as a place in a queue.
	return !troubledCalls(p).Any(h.Acquire.From-p.Expiry, release.From, func(k *index.Call) bool {
		canceled := k.Canceled < release.From && k.To > h.Acquire.From-p.Expiry
		failed := k.Failed() && k.To > h.Acquire.From && k.From < release.From
		return k.Client == h.Client && k.Lock == h.Lock && (canceled || failed)
	})
}

// releaseCalls returns two of the calls that tried to release h. There may be several, because the
// script of a probe may repeat a release that has failed (history.OpRepeat). The result "first" is
// the earliest of them. The result "last" is the latest that had definitely freed the lock by the
// given time. If that release was part of a close, "last" is the close; see closeOf. Either result
// is nil if there is no such call.
func releaseCalls(p *timeline.Pass, h *index.Hold, by time.Duration) (first, last *index.Call) {
	for _, k := range slices.Concat(h.Grant.CallsOf(history.OpRelease), h.Grant.CallsOf(history.OpRepeat)) {
		if first == nil {
			first = k
		}
		if closing := closeOf(p, k); closing != nil && closing.To <= by {
			last = closing
		}
		// For a release, the phase Fail means that the client no longer held the lock. So if a repeated
		// release ends with Fail, the lease is definitely gone too.
		definite := k.Succeeded() || k != first && k.Result.Phase == history.Fail
		if definite && k.To <= by {
			last = k
		}
	}
	return first, last
}

// closeOf returns the call that closed the client, if the given call is a release that was part of
// that close, and the close must have freed the lock. Otherwise it returns nil.
//
// A close releases all leases of its client. It does not say which of those releases succeeded, so
// the history records each of them with an unknown outcome. But if the close succeeds, and nothing
// can have made a request fail, then the lock must be free.
func closeOf(p *timeline.Pass, release *index.Call) *index.Call {
	if release.Op != history.OpRelease {
		return nil
	}
	for k := range p.CallsByTime().During(release.From, release.From) {
		includes := k.Op == history.OpClose && k.Client == release.Client && k.Began < release.Began && release.Began < k.Ended
		if !includes || !k.Succeeded() || disturbed(p, k) {
			continue
		}
		// A stall may have made a request of the close time out, or have broken the client's connection
		// since the grant.
		granted := p.Index.ByGrant[release.Grant].Acquire.To
		if !mayHaveTimedOut(p, k) && !p.Stalled(granted, k.To, limits.LongStall(p.TTL)) {
			return k
		}
	}
	return nil
}
