package promises

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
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
func (x *checker) handOff(p *history.Params) verdict.Property {
	if p.Promises.HandOff == 0 {
		return notApplicable("not promised: a free lock may be granted late")
	}
	f := handOffChecker{x: x, p: p, limit: int64(p.Promises.HandOff), excluded: x.disturbances(p)}
	f.faults = f.excluded
	if !x.HasRequestCounts && len(p.Disturbed) > 0 {
		// Stalls extend the deadline. Those long enough to make a request fail are in Disturbed too.
		f.faults = slices.Concat(p.Paused, p.Disturbed)
	}
	f.free = make([][]index.Period, len(x.Locks))
	for lock := range x.Locks {
		f.free[lock] = f.freeTimes(&x.Locks[lock])
	}
	for k, e := range x.Waits {
		// A prompt grant of a lock that was free all along says nothing about hand-offs.
		before := len(x.violations)
		if why := f.checkWait(k, e); why != index.NotExempt || len(x.violations) > before || x.handedOver(k, e) {
			x.tally.Count(why)
		}
	}
	return x.result(worst, "%s; no undisturbed client waited more than %s for a free lock",
		humanize.Counted(x.tally[index.NotExempt], "hand-off"), humanize.Time(f.limit))
}

// handedOver reports whether a wait, invoked by e, ended with the next grant after a conflicting
// one that was released during the wait.
func (x *checker) handedOver(k *index.Call, e *history.Event) bool {
	grants := x.Locks[x.ByName[e.Lock]].Grants
	i, granted := slices.BinarySearchFunc(grants, k.Ret, func(g, ret int32) int { return cmp.Compare(x.Grants[g].OKEvent, ret) })
	if !granted || i == 0 {
		return false
	}
	previous := &x.Grants[grants[i-1]]
	return previous.ReleasePhase == history.OK && previous.Release >= e.At && previous.Mode.Excludes(e.Mode)
}

// handOffChecker finds clients that wait for a free lock.
type handOffChecker struct {
	x        *checker
	p        *history.Params
	limit    int64
	excluded []history.Interval // extend deadlines
	faults   []history.Interval // may have made requests fail
	free     [][]index.Period   // of each lock
}

// checkWait compares one wait with the intervals in which its lock was free. It returns an
// exemption if it cannot tell whether the wait was too long.
func (f *handOffChecker) checkWait(k *index.Call, e *history.Event) index.Exemption {
	x := f.x
	if why := x.unmeasured(k); why != index.NotExempt {
		return why
	}
	until, why := x.WaitEnd(k), x.cutShort(k.Ret)
	switch {
	case x.DamagedDuring(e.Lock, e.At, until):
		why = index.ExemptTampered
	case !f.undisturbed(int32(e.Client), e.At, until):
		why = index.ExemptDisturbed
	case tooFar(f.p, e.Client):
		why = index.ExemptDisturbed
	}
	times := f.free[x.ByName[e.Lock]]
	first, _ := slices.BinarySearchFunc(times, e.At, func(f index.Period, at int64) int { return cmp.Compare(f.To, at) })
	for _, free := range times[first:] {
		if free.From >= until {
			break
		}
		since, to := max(e.At, free.From), min(until, free.To)
		due := index.AfterRunning(f.excluded, e.Client, since, f.limit+x.TimerSlack)
		if to <= due {
			continue
		}
		why = index.NotExempt
		x.violate(e.Lock, due, to-due, []int{int(k.At), int(k.Ret)}, "c%d waited for %s from %s to %s although nobody held it, limit %s",
			e.Client, e.Lock, humanize.Time(since), humanize.Time(to), humanize.Time(f.limit))
	}
	return why
}

// freeTimes returns, in order, the intervals longer than HandOff in which a lock was
// definitely free.
func (f *handOffChecker) freeTimes(l *index.Lock) []index.Period {
	x := f.x
	taken := make([]index.Period, 0, len(l.Grants)+len(l.Attempts)+1) // when it may have been held
	taken = append(taken, l.Damaged...)
	for k := range l.Grants {
		taken = append(taken, f.held(l, k))
	}
	for i := range l.Attempts {
		if t := &l.Attempts[i]; !t.Inspect {
			taken = append(taken, f.mayHold(l, t))
			if tooFar(f.p, int(t.Client)) {
				taken = append(taken, index.Period{From: t.Call, To: t.Finished})
			}
		}
	}
	taken = append(taken, index.Period{From: x.End, To: x.End})
	slices.SortFunc(taken, func(a, b index.Period) int { return cmp.Compare(a.From, b.From) })
	var free []index.Period
	since := int64(0)
	if len(f.p.Disturbed) == 0 {
		since = int64(f.p.HealAt + 2*f.p.TTL)
	}
	for _, t := range taken {
		if t.From-since > f.limit {
			free = append(free, index.Period{From: since, To: t.From})
		}
		since = max(since, t.To)
	}
	return free
}

// held returns the interval in which grant k may have held the lock, except for the moment before
// its client learned of it. An unreleased grant counts until the next one, because a client that
// waits for it to expire may have only just started its timer.
func (f *handOffChecker) held(l *index.Lock, k int) index.Period {
	g := &f.x.Grants[l.Grants[k]]
	from := g.Sent // it may have acquired and lost the lock before without knowing it
	if f.responsive(g.Client, g.Sent, g.OKEvent) && !tooFar(f.p, int(g.Client)) {
		from = g.OK
	}
	// Even a release that proves nothing must free the lock if nothing kept it from the store.
	// A client that may have retaken its own lease unknowingly may have to release it more than once.
	freed := g.ReleasePhase == history.OK && (f.p.Promises.Release != history.ReleaseProvesNothing || f.undisturbed(g.Client, g.Release, g.Released))
	if freed && (!g.Reacquired || !g.MayEndEarly) {
		return index.Period{From: from, To: g.Released}
	}
	if k+1 < len(l.Grants) && f.p.Promises.Tokens {
		// A grant with a greater token came later.
		if next := &f.x.Grants[l.Grants[k+1]]; next.Token > g.Token && next.Mode == history.Exclusive {
			return index.Period{From: from, To: next.OK}
		}
	}
	return index.Period{From: from, To: f.takenAfter(l, g.OK)}
}

// takenAfter returns the time of the first exclusive grant that definitely took the lock after
// the given time.
func (f *handOffChecker) takenAfter(l *index.Lock, at int64) int64 {
	k, _ := slices.BinarySearchFunc(l.Grants, at, func(g int32, at int64) int { return cmp.Compare(f.x.Grants[g].OK, at) })
	for _, g := range l.Grants[k:] {
		g := &f.x.Grants[g]
		if g.Mode == history.Shared {
			continue
		}
		if from := g.OK - f.limit; g.Sent > at || from > at && f.responsive(g.Client, from, g.OKEvent) {
			return g.OK
		}
	}
	return index.Never
}

// mayHold returns the interval in which an acquire that was not granted may have held the lock. A
// failed one may have acquired and lost it without knowing. Any write of it reaches the store
// before the disturbance ends.
func (f *handOffChecker) mayHold(l *index.Lock, t *index.Attempt) index.Period {
	switch {
	case t.Failed && f.responsive(t.Client, t.Call, t.RetEvent):
		return index.Period{From: t.Finished, To: t.Finished}
	case t.Failed:
		return index.Period{From: t.Call, To: t.Finished}
	case t.RetEvent < 0 && f.undisturbed(t.Client, t.Call, t.Finished):
		// It never returned, but would have if it had taken the lock earlier.
		return index.Period{From: max(t.Call, t.Finished-f.limit), To: f.takenAfter(l, index.AfterRunning(f.excluded, int(t.Client), t.Finished, f.limit))}
	case t.RetEvent < 0 || !f.responsive(t.Client, t.Finished, t.RetEvent) || !f.undisturbed(t.Client, t.Finished, t.Finished+f.limit):
		return index.Period{From: t.Call, To: f.takenAfter(l, index.AfterRunning(f.excluded, int(t.Client), t.Finished, f.limit))}
	case !f.undisturbed(t.Client, t.Call, t.Finished):
		return index.Period{From: t.Call, To: t.Finished + f.limit}
	}
	return index.Period{From: max(t.Call, t.Finished-f.limit), To: t.Finished + f.limit}
}

// responsive reports whether a client was undisturbed during a call that began at from and
// returned with event at.
func (f *handOffChecker) responsive(client int32, from int64, at int32) bool {
	return f.x.measured(at) && f.undisturbed(client, from, f.x.Events[at].At)
}

func (f *handOffChecker) undisturbed(client int32, from, to int64) bool {
	return undisturbed(f.faults, client, from, to)
}

// tooFar reports whether a client's round trip is longer than the lock copes with under contention.
func tooFar(p *history.Params, client int) bool {
	return client < len(p.RoundTrips) && p.RoundTrips[client] > cmp.Or(p.Promises.MaxRoundTrip, history.Forever)
}
