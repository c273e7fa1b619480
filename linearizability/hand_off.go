package linearizability

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// handOff checks that an undisturbed waiter is granted a free lock within HandOff. An unreleased
// lease occupies the lock until the next grant, as may a disturbed acquire with an unknown
// outcome, and any acquire of a client that is too far to keep what it acquires. An undisturbed
// one has HandOff to release what it may have acquired:
//
//	c0  |=======|-release-|
//	c1       |-----waits----- - - - HandOff|                       due by here
//
//	c0  |--acquire--given up| - - HandOff|
//	c1       |-----waits------------------ - - - - - - HandOff|    due by here
func (c *Checker) handOff(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	if p.Promises.HandOff == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: a free lock may be granted late"}
	}
	f := handOffChecker{x: x, p: p, limit: int64(p.Promises.HandOff), excluded: x.disturbances(p)}
	f.faults = f.excluded
	if !x.hasRequestCounts && len(p.Disturbed) > 0 {
		// Stalls extend the deadline. Those long enough to make a request fail are in Disturbed too.
		f.faults = slices.Concat(p.Faulty, p.Disturbed)
	}
	f.free = make([][]period, len(x.locks))
	for lock := range x.locks {
		f.free[lock] = f.freeTimes(&x.locks[lock])
	}
	for k, e := range x.waits {
		// A prompt grant of a lock that was free all along says nothing about hand-offs.
		before := f.count
		if why := f.checkWait(k, e); why != notExempt || f.count > before || x.handedOver(k, e) {
			x.tally.count(why)
		}
	}
	if f.count == 0 {
		return verdict.Property{Verdict: verdict.OK, Detail: fmt.Sprintf("%s; no undisturbed client waited more than %s for a free lock",
			humanize.Counted(x.tally[notExempt], "hand-off"), humanize.Time(f.limit))}
	}
	f.worst.Count = f.count
	f.worst.Detail += countNote("worst", f.count)
	return f.worst
}

// handedOver reports whether a wait, invoked by e, ended with the next grant after a conflicting
// one that was released during the wait.
func (x *index) handedOver(k *call, e *history.Event) bool {
	grants := x.locks[x.byName[e.Lock]].grants
	i, granted := slices.BinarySearchFunc(grants, k.ret, func(g, ret int32) int { return cmp.Compare(x.grants[g].okEvent, ret) })
	if !granted || i == 0 {
		return false
	}
	previous := &x.grants[grants[i-1]]
	return previous.releasePhase == history.OK && previous.release >= e.At && (previous.mode == history.Exclusive || e.Mode == history.Exclusive)
}

// handOffChecker finds clients that wait for a free lock.
type handOffChecker struct {
	x        *index
	p        *history.Params
	limit    int64
	excluded []history.Interval // extend deadlines
	faults   []history.Interval // may have made requests fail
	free     [][]period         // of each lock
	count    int
	worst    verdict.Property
}

// checkWait compares one wait with the intervals in which its lock was free. It returns an
// exemption if it cannot tell whether the wait was too long.
func (f *handOffChecker) checkWait(k *call, e *history.Event) exemption {
	x := f.x
	if why := x.unmeasured(k); why != notExempt {
		return why
	}
	until, why := x.waitEnd(k), x.cutShort(k.ret)
	switch {
	case x.damagedDuring(e.Lock, e.At, until):
		why = exemptTampered
	case !f.undisturbed(int32(e.Client), e.At, until):
		why = exemptDisturbed
	case tooFar(f.p, e.Client):
		why = exemptTooFar
	}
	times := f.free[x.byName[e.Lock]]
	first, _ := slices.BinarySearchFunc(times, e.At, func(f period, at int64) int { return cmp.Compare(f.to, at) })
	for _, free := range times[first:] {
		if free.from >= until {
			break
		}
		since, to := max(e.At, free.from), min(until, free.to)
		due := afterRunning(f.excluded, e.Client, since, f.limit+x.timerSlack)
		if to <= due {
			continue
		}
		why = notExempt
		f.count++
		if to-due <= f.worst.Size {
			continue
		}
		f.worst = verdict.Property{Verdict: verdict.Violation, Lock: e.Lock, At: due, Size: to - due, Events: sortedUnique([]int{int(k.at), int(max(k.at, k.ret))}),
			Detail: fmt.Sprintf("c%d waited for %s from %s to %s although nobody held it, limit %s%s", e.Client, e.Lock,
				humanize.Time(since), humanize.Time(to), humanize.Time(f.limit), x.stallNote(since, to))}
	}
	return why
}

// freeTimes returns, in order, the intervals longer than HandOff in which a lock was
// definitely free.
func (f *handOffChecker) freeTimes(l *lockIndex) []period {
	x := f.x
	taken := make([]period, 0, len(l.grants)+len(l.attempts)+1) // when it may have been held
	taken = append(taken, l.damaged...)
	for k := range l.grants {
		taken = append(taken, f.held(l, k))
	}
	for i := range l.attempts {
		if t := &l.attempts[i]; !t.inspect {
			taken = append(taken, f.mayHold(l, t))
			if tooFar(f.p, int(t.client)) {
				taken = append(taken, period{t.call, t.finished})
			}
		}
	}
	taken = append(taken, period{x.end, x.end})
	slices.SortFunc(taken, func(a, b period) int { return cmp.Compare(a.from, b.from) })
	var free []period
	since := int64(0)
	if len(f.p.Disturbed) == 0 {
		since = int64(f.p.HealAt + 2*f.p.TTL)
	}
	for _, t := range taken {
		if t.from-since > f.limit {
			free = append(free, period{since, t.from})
		}
		since = max(since, t.to)
	}
	return free
}

// held returns the interval in which grant k may have held the lock, except for the moment before
// its client learned of it. An unreleased grant counts until the next one, because a client that
// waits for it to expire may have only just started its timer.
func (f *handOffChecker) held(l *lockIndex, k int) period {
	g := &f.x.grants[l.grants[k]]
	from := g.sent // it may have acquired and lost the lock before without knowing it
	if f.responsive(g.client, g.sent, g.okEvent) && !tooFar(f.p, int(g.client)) {
		from = g.ok
	}
	// Even a release that proves nothing must free the lock if nothing kept it from the store.
	// A client that may have retaken its own lease unknowingly may have to release it more than once.
	if g.releasePhase == history.OK && (!g.reacquired || !g.mayEndEarly) &&
		(f.p.Promises.Release != history.ReleaseProvesNothing || f.undisturbed(g.client, g.release, g.released)) {
		return period{from, g.released}
	}
	if k+1 < len(l.grants) && f.p.Promises.Tokens {
		// A grant with a greater token came later.
		if next := &f.x.grants[l.grants[k+1]]; next.token > g.token && next.mode == history.Exclusive {
			return period{from, next.ok}
		}
	}
	return period{from, f.takenAfter(l, g.ok)}
}

// takenAfter returns the time of the first exclusive grant that definitely took the lock after
// the given time.
func (f *handOffChecker) takenAfter(l *lockIndex, at int64) int64 {
	k, _ := slices.BinarySearchFunc(l.grants, at, func(g int32, at int64) int { return cmp.Compare(f.x.grants[g].ok, at) })
	for _, g := range l.grants[k:] {
		g := &f.x.grants[g]
		if g.mode == history.Shared {
			continue
		}
		if from := g.ok - f.limit; g.sent > at || from > at && f.responsive(g.client, from, g.okEvent) {
			return g.ok
		}
	}
	return never
}

// mayHold returns the interval in which an acquire that was not granted may have held the lock. A
// failed one may have acquired and lost it without knowing. Any write of it reaches the store
// before the disturbance ends.
func (f *handOffChecker) mayHold(l *lockIndex, t *attempt) period {
	switch {
	case t.failed && f.responsive(t.client, t.call, t.retEvent):
		return period{t.finished, t.finished}
	case t.failed:
		return period{t.call, t.finished}
	case t.retEvent < 0 && f.undisturbed(t.client, t.call, t.finished):
		// It never returned, but would have if it had taken the lock earlier.
		return period{max(t.call, t.finished-f.limit), f.takenAfter(l, afterRunning(f.excluded, int(t.client), t.finished, f.limit))}
	case t.retEvent < 0 || !f.responsive(t.client, t.finished, t.retEvent) || !f.undisturbed(t.client, t.finished, t.finished+f.limit):
		return period{t.call, f.takenAfter(l, afterRunning(f.excluded, int(t.client), t.finished, f.limit))}
	case !f.undisturbed(t.client, t.call, t.finished):
		return period{t.call, t.finished + f.limit}
	}
	return period{max(t.call, t.finished-f.limit), t.finished + f.limit}
}

// responsive reports whether a client was undisturbed during a call that began at from and
// returned with event at.
func (f *handOffChecker) responsive(client int32, from int64, at int32) bool {
	return f.x.measured(at) && f.undisturbed(client, from, f.x.h[at].At)
}

func (f *handOffChecker) undisturbed(client int32, from, to int64) bool {
	return undisturbed(f.faults, client, from, to)
}

// tooFar reports whether a client's round trip is longer than the lock copes with under contention.
func tooFar(p *history.Params, client int) bool {
	return client < len(p.RoundTrips) && p.RoundTrips[client] > cmp.Or(p.Promises.MaxRoundTrip, history.Forever)
}
