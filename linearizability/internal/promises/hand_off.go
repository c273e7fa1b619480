package promises

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// handOff checks that an undisturbed waiter is granted a free lock within HandOff. An unreleased
// lease occupies the lock until the next grant, as may an acquire with an unknown outcome that its
// client could not withdraw (see withdrawnBy), and any acquire of a client that is too slow to keep
// what it acquires. An undisturbed one has HandOff to release what it may have acquired:
//
//	c0  |=======|-release-|
//	c1       |-----waits----- - - - HandOff|                       due by here
//
//	c0  |--acquire--given up| - - HandOff|
//	c1       |-----waits------------------ - - - - - - HandOff|    due by here
func (x *checker) handOff(p *history.Params) verdict.Property {
	if p.Promises.HandOff == 0 {
		return notApplicable("not promised: a free lock may be granted late")
	}
	f := handOffChecker{x: x, p: p, limit: handOffLimit(p), excluded: x.disturbances(p)}
	f.faults = f.excluded
	if !x.HasRequestCounts && len(p.Disturbed) > 0 {
		// Stalls extend the deadline. Those long enough to make a request fail are in Disturbed too.
		f.faults = slices.Concat(p.Paused, p.Disturbed)
	}
	f.free = map[string][]index.Span{}
	for _, l := range x.Locks {
		f.free[l.Name] = f.freeTimes(l)
	}
	for _, k := range x.Waits() {
		// A prompt grant of a lock that was free all along says nothing about hand-offs.
		before := len(x.violations)
		if why := f.checkWait(k); why != index.NotExempt || len(x.violations) > before || x.handedOver(k) {
			x.tally.Count(why)
		}
	}
	return x.result(worst, "%s; no undisturbed client waited more than %s for a free lock",
		humanize.Counted(x.tally[index.NotExempt], "hand-off"), index.Text(f.limit))
}

// handedOver reports whether a wait ended with the next grant after a conflicting
// one that was released during the wait.
func (x *checker) handedOver(k *index.Call) bool {
	grants := x.ByName[k.Lock].Grants
	i, granted := slices.BinarySearchFunc(grants, k.Ended, func(g *index.Grant, ret int) int { return cmp.Compare(g.Acquire.Ended, ret) })
	if !granted || i == 0 {
		return false
	}
	previous := grants[i-1]
	return previous.Release.Succeeded() && previous.Release.From >= k.From && previous.Mode.Excludes(k.Mode)
}

// handOffChecker finds clients that wait for a free lock.
type handOffChecker struct {
	x        *checker
	p        *history.Params
	limit    time.Duration
	excluded []history.Interval      // extend deadlines
	faults   []history.Interval      // may have made requests fail
	free     map[string][]index.Span // of each lock
}

// checkWait compares one wait with the intervals in which its lock was free. It returns an
// exemption if it cannot tell whether the wait was too long.
func (f *handOffChecker) checkWait(k *index.Call) index.Exemption {
	x := f.x
	if why := x.unmeasured(k); why != index.NotExempt {
		return why
	}
	until, why := x.WaitEnd(k), cutShort(k)
	switch {
	case x.DamagedDuring(k.Lock, k.From, until):
		why = index.ExemptTampered
	case !f.undisturbed(k.Client, k.From, until), slowLink(f.p, k.Client):
		why = index.ExemptDisturbed
	}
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
		x.violate(k.Lock, due, to-due, []int{k.Began, k.Ended}, "c%d waited for %s from %s to %s although nobody held it, limit %s",
			k.Client, k.Lock, index.Text(since), index.Text(to), index.Text(limit))
	}
	return why
}

// deadWaiters returns how much longer a hand-off between two times may take, because a dead waiter may be in the way.
func (f *handOffChecker) deadWaiters(lock string, from, to time.Duration) time.Duration {
	if f.p.Promises.DeadWaiters == 0 {
		return 0
	}
	for _, other := range f.x.places(f.x.ByName[lock], f.p) {
		if other.dead && other.From <= to && from <= other.To {
			return f.p.Promises.DeadWaiters
		}
	}
	return 0
}

// freeTimes returns, in order, the intervals longer than HandOff in which a lock was
// definitely free.
func (f *handOffChecker) freeTimes(l *index.Lock) []index.Span {
	x := f.x
	taken := make([]index.Span, 0, len(l.Grants)+len(l.Attempts)+1) // when it may have been held
	taken = append(taken, l.Damaged...)
	for k := range l.Grants {
		taken = append(taken, f.held(l, k))
	}
	for _, t := range l.Attempts {
		if t.Op == history.OpAcquire {
			taken = append(taken, f.mayHold(l, t))
			if slowLink(f.p, t.Client) {
				taken = append(taken, index.Span{From: t.From, To: t.Finished})
			}
		}
	}
	taken = append(taken, index.Span{From: x.End, To: x.End})
	slices.SortFunc(taken, func(a, b index.Span) int { return cmp.Compare(a.From, b.From) })
	var free []index.Span
	since := time.Duration(0)
	if len(f.p.Disturbed) == 0 {
		since = f.p.HealAt + 2*f.p.TTL
	}
	for _, t := range taken {
		if t.From-since > f.limit {
			free = append(free, index.Span{From: since, To: t.From})
		}
		since = max(since, t.To)
	}
	return free
}

// held returns the interval in which grant k may have held the lock, except for the moment before
// its client learned of it. An unreleased grant counts until the next one, because a client that
// waits for it to expire may have only just started its timer.
func (f *handOffChecker) held(l *index.Lock, k int) index.Span {
	g := l.Grants[k]
	from := g.Sent // it may have acquired and lost the lock before without knowing it
	if f.responsive(g.Client, g.Sent, g.Acquire.Ended) && !slowLink(f.p, g.Client) {
		from = g.Acquire.To
	}
	// Even a release that proves nothing must free the lock if nothing kept it from the store.
	// A client that may have retaken its own lease unknowingly may have to release it more than once.
	freed := g.Release.Succeeded() && (f.p.Promises.Release != history.ReleaseProvesNothing || f.undisturbed(g.Client, g.Release.From, g.Release.ReturnedAt()))
	if freed && (!g.Reacquired || !g.MayEndEarly) {
		return index.Span{From: from, To: g.Release.ReturnedAt()}
	}
	if k+1 < len(l.Grants) && f.p.Promises.Tokens {
		// A grant with a greater token came later.
		if next := l.Grants[k+1]; next.Token > g.Token && next.Mode == history.Exclusive {
			return index.Span{From: from, To: next.Acquire.To}
		}
	}
	return index.Span{From: from, To: f.takenAfter(l, g.Acquire.To)}
}

// takenAfter returns the time of the first exclusive grant that definitely took the lock after
// the given time.
func (f *handOffChecker) takenAfter(l *index.Lock, at time.Duration) time.Duration {
	for _, g := range l.Grants[l.GrantsBefore(at):] {
		if g.Mode == history.Shared {
			continue
		}
		if from := g.Acquire.To - f.limit; g.Sent > at || from > at && f.responsive(g.Client, from, g.Acquire.Ended) {
			return g.Acquire.To
		}
	}
	return index.Never
}

// mayHold returns the interval in which an acquire that was not granted may have held the lock. A
// failed one may have acquired and lost it without knowing. Any write of it reaches the store
// before the disturbance ends.
func (f *handOffChecker) mayHold(l *index.Lock, t *index.Call) index.Span {
	switch {
	case !t.InDoubt() && f.responsive(t.Client, t.From, t.Ended):
		return index.Span{From: t.Finished, To: t.Finished}
	case !t.InDoubt():
		return index.Span{From: t.From, To: t.Finished}
	}
	from := t.From
	if f.undisturbed(t.Client, t.From, t.Finished) && (!t.Returned() || f.x.measured(t.Ended)) {
		from = max(t.From, t.Finished-f.limit) // it would have returned if it had taken the lock earlier
	}
	released := t.Finished + f.limit
	if t.Returned() && !t.Revived && f.x.measured(t.Ended) && f.undisturbed(t.Client, t.Finished, released) && !f.x.crashesBy(t, released) {
		return index.Span{From: from, To: released}
	}
	takenOver := f.takenAfter(l, index.AfterRunning(f.excluded, t.Client, t.Finished, f.limit))
	return index.Span{From: from, To: min(takenOver, f.x.withdrawnBy(t, f.p, f.excluded))}
}

// responsive reports whether a client was undisturbed during a call that began at from and
// returned with event at.
func (f *handOffChecker) responsive(client int, from time.Duration, at int) bool {
	return f.x.measured(at) && f.undisturbed(client, from, f.x.Events[at].Time())
}

func (f *handOffChecker) undisturbed(client int, from, to time.Duration) bool {
	return undisturbed(f.faults, client, from, to)
}

// slowLink reports whether a client's round trip is longer than the lock copes with under contention.
func slowLink(p *history.Params, client int) bool {
	return client < len(p.RoundTrips) && p.RoundTrips[client] > cmp.Or(p.Promises.MaxRoundTrip, history.Forever)
}
