package oraclerules

// This file checks the property hand-off. It first finds the intervals in which each lock was
// certainly free (freeTimes), and then compares each wait with those intervals (checkWait).

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// handOff checks that an undisturbed waiter is granted a free lock within the guaranteed time HandOff.
// After a release, that time counts from when the release returns:
//
//	c0  |=======|-release-|
//	c1       |-----waits--|<-- HandOff -->|    c1 must have the lock by here
//
// The caller of an acquire may give up just as the store grants it the lock. Its client, if
// undisturbed, then has the time HandOff to free the lock again. Only after that does the waiter's
// time limit begin:
//
//	c0  |--acquire, given up--|<-- HandOff -->|
//	c1       |-----waits----------------------|<-- HandOff -->|
//
// The check considers only times at which the lock was certainly free; see freeTimes. It is not
// enough that no client considers itself the holder. For example, if c0 crashes, its hold ends, but
// its lease stays in the store.
func (x *checker) handOff(p *timeline.Timeline) {
	f := handOffChecker{x: x, p: p, limit: handOffLimit(p), excluded: x.disturbances(p)}
	f.faults = f.excluded
	if !x.HasRequestCounts && len(p.Disturbed) > 0 {
		// This history does not record how many requests each call sent. For such a history, f.faults
		// leaves out the stalls of the host that are too short to make a request time out. The longer
		// stalls remain, because p.Disturbed includes them.
		f.faults = slices.Concat(p.Paused, p.Disturbed)
	}
	f.free = map[string][]index.Span{}
	for _, l := range x.Locks {
		f.free[l.Name] = f.freeTimes(l)
	}
	for _, k := range x.Waits() {
		// Tally a wait only if it is exempt, took too long, or ended with a hand-off. A prompt
		// grant of a lock that was free all along says nothing about hand-offs.
		before := len(x.pass.Symptoms)
		if why := f.checkWait(k); why != index.NotExempt || len(x.pass.Symptoms) > before || x.handedOver(k) {
			x.pass.Tally.Count(why)
		}
	}
	x.pass.Held("%s; no undisturbed client waited more than %s for a free lock",
		humanize.Counted(x.pass.Tally[index.NotExempt], "hand-off"), index.Text(f.limit))
}

// handedOver reports whether the wait k ended with a hand-off.
func (x *checker) handedOver(k *index.Call) bool {
	grants := x.ByName[k.Lock].Grants
	i, granted := slices.BinarySearchFunc(grants, k.Ended, func(g *index.Grant, ret int) int {
		return cmp.Compare(g.Acquire.Ended, ret)
	})
	return granted && i > 0 && grants[i-1].HandsOffTo(grants[i])
}

// A handOffChecker finds the clients that wait too long for a free lock.
type handOffChecker struct {
	x *checker
	p *timeline.Timeline
	// limit is how long a free lock may take to reach a waiter; see handOffLimit.
	limit time.Duration
	// excluded has the intervals in which a client was disturbed or the host stalled,
	// sorted by start. That time is not counted when a client's wait is timed.
	excluded []history.Interval
	// faults has the intervals in which a client's requests may have failed. It equals
	// "excluded", except that short stalls of the host may be left out.
	faults []history.Interval
	// free has the result of freeTimes for each lock, by name.
	free map[string][]index.Span
}

// checkWait compares the wait k with the intervals in which its lock was free, and records a
// violation for each interval in which k waited too long. It returns how the wait is to be tallied:
// NotExempt if the wait could be judged, and otherwise the reason why not.
func (f *handOffChecker) checkWait(k *index.Call) index.Exemption {
	x := f.x
	if why := x.unmeasured(k); why != index.NotExempt {
		return why
	}
	until := x.WaitEnd(k)
	why := cutShort(k)
	switch {
	case x.DamagedDuring(k.Lock, k.From, until):
		why = index.ExemptTampered
	case !f.undisturbed(k.Client, k.From, until), slowLink(f.p, k.Client):
		why = index.ExemptDisturbed
	}
	// Visit the free intervals that overlap the wait. Do so even if the client was disturbed, because
	// the undisturbed part of its wait may still be too long.
	times := f.free[k.Lock]
	first, _ := slices.BinarySearchFunc(times, k.From, func(f index.Span, at time.Duration) int { return cmp.Compare(f.To, at) })
	for _, free := range times[first:] {
		if free.From >= until {
			break
		}
		since, to := max(k.From, free.From), min(until, free.To)
		if to-since <= f.limit {
			continue
		}
		limit := f.limit + f.deadWaiters(k.Lock, since, to)
		due := index.AfterRunning(f.excluded, k.Client, since, limit+x.TimerSlack)
		if to <= due {
			continue
		}
		why = index.NotExempt
		x.pass.Violate(k.Lock, due, to-due, []int{k.Began, k.Ended},
			"c%d waited for %s from %s to %s although nobody held it, limit %s",
			k.Client, k.Lock, index.Text(since), index.Text(to), index.Text(limit))
	}
	return why
}

// deadWaiters returns the extra time that is allowed for a hand-off of the lock during [from, to]. A
// dead waiter is an entry in the queue of waiters that its client has left behind, for example by
// crashing. The waiters behind it have to wait until it times out. So the result is the guaranteed
// time DeadWaiters if a dead waiter may have been in the queue during [from, to], and otherwise 0.
func (f *handOffChecker) deadWaiters(lock string, from, to time.Duration) time.Duration {
	if f.p.Oracle.DeadWaiters == 0 {
		return 0
	}
	for _, other := range f.x.places(f.x.ByName[lock], f.p) {
		if other.dead && other.From <= to && from <= other.To {
			return f.p.Oracle.DeadWaiters
		}
	}
	return 0
}

// freeTimes returns, in order, the intervals longer than f.limit in which l was certainly free.
func (f *handOffChecker) freeTimes(l *index.Lock) []index.Span {
	x := f.x
	// Collect the intervals in which the lock may have been taken: by damage to its record, by a
	// grant, or by an acquire that was not granted.
	taken := make([]index.Span, 0, len(l.Grants)+len(l.Attempts)+1)
	taken = append(taken, l.Damaged...)
	for k := range l.Grants {
		taken = append(taken, f.occupied(l, k))
	}
	for _, t := range l.Attempts {
		if t.Op == history.OpAcquire {
			taken = append(taken, f.mayHold(l, t))
			if slowLink(f.p, t.Client) {
				// The reply to a client with a slow link may take so long that the lease has ended
				// by then. The acquire has then occupied the lock without returning a grant. So the
				// lock may have been taken at any time during the call.
				taken = append(taken, index.Span{From: t.From, To: t.Finished})
			}
		}
	}
	// The lock was free in the gaps between those intervals. An empty interval at the end of the
	// history closes the last gap.
	taken = append(taken, index.Span{From: x.End, To: x.End})
	slices.SortFunc(taken, func(a, b index.Span) int { return cmp.Compare(a.From, b.From) })
	var free []index.Span
	since := time.Duration(0)
	if len(f.p.Disturbed) == 0 {
		// The history does not say whom the faults hit. Any client's delayed request may then have
		// taken the lock unnoticed. So count the lock as free only once the faults have healed, and
		// such a lease has had the time to expire.
		since = f.p.HealAt + quietAfterHealing(f.p.TTL)
	}
	for _, t := range taken {
		if t.From-since > f.limit {
			free = append(free, index.Span{From: since, To: t.From})
		}
		since = max(since, t.To)
	}
	return free
}

// occupied returns the interval in which the grant l.Grants[k] may have occupied the lock.
//
// A grant that was not released occupies the lock until a later writer is granted the lock, and not
// only until its lease expires. For example, c0 crashes, and c1 begins to wait long after c0's lease
// has expired. c1 may have no way to tell the age of that lease, and then has to watch it for a
// whole ttl before it takes over. That wait is no slow hand-off.
func (f *handOffChecker) occupied(l *index.Lock, k int) index.Span {
	g := l.Grants[k]
	// The client may have taken the lock as soon as it sent its request, and have learned of the grant
	// much later.
	from := g.Sent
	if f.responsive(g.Client, g.Sent, g.Acquire.Ended) && !slowLink(f.p, g.Client) {
		// A client that gets prompt replies learns of its grant within f.limit. The time limit of a
		// hand-off includes that delay, so the lock may count as free until the acquire returns.
		from = g.Acquire.To
	}
	// A successful release frees the lock. But some locks report success even if the request did not
	// reach the store (ReleaseProvesNothing). Their release counts only if no fault can have hit it.
	freed := g.Release.Succeeded() &&
		(f.p.Promises.Release != history.ReleaseProvesNothing || f.undisturbed(g.Client, g.Release.From, g.Release.ReturnedAt()))
	// Do not rely on a successful release if both of these are true:
	//   - The acquire may have returned a lease that the client already had (g.Reacquired).
	//   - Tampering or another call of the client may have ended that lease first (g.MayEndEarly).
	// The release may then have been for a lease that was already gone, so its success does not show
	// that the client has left nothing in the store.
	if freed && (!g.Reacquired || !g.MayEndEarly) {
		return index.Span{From: from, To: g.Release.ReturnedAt()}
	}
	if k+1 < len(l.Grants) && f.p.Promises.Tokens {
		// If the next grant is a writer with a greater token, it took the lock after g, so g was
		// over when that grant returned.
		if next := l.Grants[k+1]; next.Token > g.Token && next.Mode == history.Exclusive {
			return index.Span{From: from, To: next.Acquire.To}
		}
	}
	return index.Span{From: from, To: f.takenAfter(l, g.Acquire.To)}
}

// takenAfter returns a time by which every client that held l at the time "at" has certainly lost
// the lock. A writer excludes all other holders. So takenAfter looks for the first writer that
// certainly took l after "at", and returns the time at which that writer's acquire returned. The
// result is index.Never if there is no such writer.
func (f *handOffChecker) takenAfter(l *index.Lock, at time.Duration) time.Duration {
	for _, g := range l.Grants[l.GrantsBefore(at):] {
		if g.Mode == history.Shared {
			continue
		}
		// An acquire that returned after "at" may have taken the lock before "at". That is ruled out
		// in either of two cases:
		//   - Its request was sent after "at".
		//   - It returned more than f.limit after "at", and its client got prompt replies
		//     meanwhile. Such a client learns of a grant within f.limit.
		if from := g.Acquire.To - f.limit; g.Sent > at || from > at && f.responsive(g.Client, from, g.Acquire.Ended) {
			return g.Acquire.To
		}
	}
	return index.Never
}

// mayHold returns the interval in which t, an acquire that was not granted, may nevertheless have
// occupied l. The interval is empty if t cannot have occupied the lock.
func (f *handOffChecker) mayHold(l *index.Lock, t *index.Call) index.Span {
	switch {
	case !t.InDoubt() && f.responsive(t.Client, t.From, t.Ended):
		// The acquire definitely failed, and its client saw all replies in time.
		return index.Span{From: t.Finished, To: t.Finished}
	case !t.InDoubt():
		// The acquire definitely failed, but its client may have missed a reply. For example, the
		// store granted the lock, the reply was lost, and the lease expired before the client tried
		// again. So the lock may have been occupied at any time during the call.
		return index.Span{From: t.From, To: t.Finished}
	}
	// The outcome of the acquire is unknown. Find the earliest time at which it may have taken the
	// lock.
	from := t.From
	if f.undisturbed(t.Client, t.From, t.Finished) && (!t.Returned() || f.x.measured(t.Ended)) {
		// A client that gets prompt replies learns of a grant within f.limit. This client learned of
		// none. So if the acquire took the lock, it did so at most f.limit before the call ended.
		from = max(t.From, t.Finished-f.limit)
	}
	// If the client keeps running and gets prompt replies, it must free whatever the acquire took
	// within f.limit after the call. That does not apply to a revived attempt, which stands for a
	// request that arrives after the call has returned.
	released := t.Finished + f.limit
	if t.Returned() && !t.Revived && f.x.measured(t.Ended) &&
		f.undisturbed(t.Client, t.Finished, released) && !f.x.crashesBy(t, released) {
		return index.Span{From: from, To: released}
	}
	// Otherwise the lock may stay occupied until a writer takes it over, or until the client has
	// undone the acquire's writes (withdrawnBy).
	//
	// A takeover soon after the call is not enough. For example, c0 gives up while its request is
	// delayed, c1 takes and releases the lock, and only then does c0's request take it. So count
	// only a takeover after the client has run undisturbed for f.limit since the call.
	takenOver := f.takenAfter(l, index.AfterRunning(f.excluded, t.Client, t.Finished, f.limit))
	return index.Span{From: from, To: min(takenOver, f.x.withdrawnBy(t, f.p, f.excluded))}
}

// responsive reports whether the client got prompt replies from the time "from" until one of its
// calls returned: no fault affected the client, and the server was not slow. The at parameter is
// not a time, but the index of the event with which that call returned.
func (f *handOffChecker) responsive(client int, from time.Duration, at int) bool {
	return f.x.measured(at) && f.undisturbed(client, from, f.x.Events[at].Time())
}

// undisturbed reports whether no fault can have made a request of the client fail in [from, to].
func (f *handOffChecker) undisturbed(client int, from, to time.Duration) bool {
	return undisturbed(f.faults, client, from, to)
}

// slowLink reports whether the client's round trip to the store, even without faults, is longer
// than the MaxRoundTrip that the lock guarantees to cope with. It returns false if the round trip is
// unknown, or the lock does not make that guarantee.
func slowLink(p *timeline.Timeline, client int) bool {
	return client < len(p.RoundTrips) && p.RoundTrips[client] > cmp.Or(p.Oracle.MaxRoundTrip, history.Forever)
}

// quietAfterHealing is how long after the end of all faults a lock may still be taken because of
// them. For example, a fault delays the write with which c0 acquires the lock. The write may arrive
// up to one ttl after the faults have ended. It then creates a lease that lasts for another ttl.
func quietAfterHealing(ttl time.Duration) time.Duration { return 2 * ttl }
