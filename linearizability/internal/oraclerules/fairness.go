package oraclerules

// This file checks the order in which waiters are granted a lock: the properties starvation and
// fairness. Both apply only once a waiter has its place, that is, once it has had the time to join
// the lock's queue of waiters.

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// starvation checks that at most WaitGrants grants go to other clients while one client waits. A
// wait counts only from when the faults have healed and the waiter has its place. The waits of a
// client that is too far from the store are exempt; see slowLink.
func (x *checker) starvation(p *timeline.Timeline) {
	limit := p.Oracle.WaitGrants
	if p.Oracle.WaitRoundTrips > 0 && len(p.RoundTrips) == 0 {
		x.pass.Skip("round_trips not given")
		return
	}
	checked := 0
	for _, k := range x.Waits() {
		// Find the part of the wait that counts. The part before HealAt is tallied as exempt.
		from, to := max(k.From, p.HealAt), x.WaitEnd(k)
		if from > k.From {
			x.pass.Tally.Count(index.ExemptDisturbed)
		}
		from += timeToEnqueue(p, k.Client)
		if to <= from {
			continue
		}
		if slowLink(p, k.Client) {
			x.pass.Tally.Count(index.ExemptDisturbed)
			continue
		}
		checked++
		n := x.grantsToOthers(k, from, to-handOffLimit(p), limit)
		// A wait tests the guarantee only if the lock was granted during the wait.
		if n > 0 {
			x.pass.Tally.Count(index.NotExempt)
		}
		if n > limit {
			x.pass.Violate(k.Lock, from, k.Finished-from, []int{k.Began, k.Ended},
				"c%d waited for %s from %s to %s while %s went to others, limit %d",
				k.Client, k.Lock, index.Text(from), x.describeEnd(k.Ended), humanize.Counted(n, "grant"), limit)
		}
	}
	if checked == 0 {
		x.pass.Skip("nobody waited after " + index.Text(p.HealAt))
		return
	}
	x.pass.Held("nobody waited while more than %s went to others", humanize.Counted(limit, "grant"))
}

// describeEnd returns the time of the event that ended a wait, as text for a message. event is -1
// if the wait never ended.
func (x *checker) describeEnd(event int) string {
	if event < 0 {
		return "the end of the run"
	}
	return index.Text(x.Events[event].Time())
}

// timeToEnqueue returns how long an undisturbed acquire of the client may need to join the queue of
// waiters. The same limit applies to leaving the queue. It returns 0 if the client's round trip is
// unknown.
func timeToEnqueue(p *timeline.Timeline, client int) time.Duration {
	if client >= len(p.RoundTrips) {
		return 0
	}
	return oracle.RoundTrips(&p.Params, p.Oracle.WaitRoundTrips, p.RoundTrips[client])
}

// grantsToOthers counts the grants of k's lock to other clients, from the time "from" to the end of
// the wait k. If k is a reader, grants to other readers count only up to the time readersUntil. The
// count is exact only if it exceeds the given limit, and may otherwise be too high.
func (x *checker) grantsToOthers(k *index.Call, from, readersUntil time.Duration, limit int) int {
	lo, hi := x.ByName[k.Lock].GrantsIn(from, x.WaitsBefore(k))
	if hi-lo <= limit {
		// No violation is possible, so save the work of looking at each grant. This count may be
		// too high, but it is still within the limit.
		return hi - lo
	}
	n := 0
	for _, g := range x.ByName[k.Lock].Grants[lo:hi] {
		// Suppose that k is a reader that polls, and the writer releases the lock. Until k's next
		// poll, any number of other readers may be granted the lock, and none of them delays k. So
		// the caller sets readersUntil to the end of the wait, minus the time that a hand-off may
		// take.
		if g.Client != k.Client && (g.Mode.Excludes(k.Mode) || g.Acquire.To <= readersUntil) {
			n++
		}
	}
	return n
}

// fairness checks that an undisturbed waiter is not overtaken. A waiter is overtaken if an acquire
// that began after the waiter had its place in the queue is granted first. Readers do not overtake
// each other, because they can hold the lock together.
//
//	c0  |======= holds =======|
//	c1     |--------+--------waits--------------
//	                ^ c1 has its place
//	c2                |--waits--|====              wrong: c2 has overtaken c1
//
// The rule applies to a lock that guarantees FairAfter. If the lock also guarantees StrictOrder, only a
// downgrade may pass a waiter. Otherwise there are the exceptions that overtakenAfterRelease lists.
func (x *checker) fairness(p *timeline.Timeline) {
	overtakenBy := x.overtakenAfterRelease
	if p.Oracle.StrictOrder {
		overtakenBy = x.overtakenAtAll
	}
	disturbances := x.disturbances(p)
	checked := 0
	for _, k := range x.Waits() {
		placed := placedBy(k, p)
		until := x.WaitEnd(k)
		if until <= placed {
			continue
		}
		g, why := overtakenBy(k, placed, disturbances)
		if slowLink(p, k.Client) {
			why = index.ExemptDisturbed
		}
		if !x.pass.Tally.Count(cmp.Or(why, x.unmeasured(k))) {
			continue
		}
		checked++
		if g != nil {
			x.pass.Violate(k.Lock, g.Acquire.To, until-k.From, []int{k.Began, g.Acquire.Began, g.Acquire.Ended, k.Ended},
				"c%d waited for %s from %s to %s, but c%d, which asked for it at %s, was granted it at %s (grant %d)",
				k.Client, k.Lock, index.Text(k.From), index.Text(until),
				g.Client, index.Text(g.Acquire.From), index.Text(g.Acquire.To), g.ID)
		}
	}
	if checked == 0 {
		x.pass.Skip("no undisturbed client waited for long enough to be overtaken")
		return
	}
	x.pass.Held("%s, no waiter was overtaken", humanize.Counted(checked, "long wait"))
}

// placedBy returns the time from which the wait k counts as having its place, if its client is
// undisturbed. An acquire that begins at that time or later must not overtake k. The result allows
// for the time that k needs to join the queue, and for a margin, normally the guaranteed FairAfter.
func placedBy(k *index.Call, p *timeline.Timeline) time.Duration {
	at := k.From + timeToEnqueue(p, k.Client)
	if p.Oracle.StrictOrder && k.Client < len(p.RoundTrips) {
		// StrictOrder guarantees the order as soon as the waiter has joined the queue. So the margin
		// is only NoticeSlack, the time by which even a running client may be late.
		return at + p.NoticeSlack
	}
	return at + p.Oracle.FairAfter
}

// overtakenAtAll returns the first grant that overtook the wait k, or nil. It is for a lock that
// guarantees StrictOrder. The argument placed is the time by which k had its place.
//
// The wait is exempt if its client was disturbed or the record was damaged, because the waiter may
// then have lost its place. A disturbance or damage that began only after k was overtaken is no
// excuse.
func (x *checker) overtakenAtAll(
	k *index.Call, placed time.Duration, disturbances []history.Interval,
) (*index.Grant, index.Exemption) {
	l := x.ByName[k.Lock]
	var found *index.Grant
	until := x.WaitEnd(k)
	lo, hi := l.GrantsIn(placed, x.WaitsBefore(k))
	for _, g := range l.Grants[lo:hi] {
		// A downgrade overtakes nobody, because its client has held the lock all along.
		downgraded := g.Acquire.Result.OldToken != 0
		if g.Acquire.From >= placed && g.Mode.Excludes(k.Mode) && !downgraded {
			found = g
			until = g.Acquire.To
			break
		}
	}
	switch {
	case x.DamagedDuring(k.Lock, k.From, until):
		return nil, index.ExemptTampered
	case !undisturbed(disturbances, k.Client, k.From, until):
		return nil, index.ExemptDisturbed
	}
	return found, index.NotExempt
}

// overtakenAfterRelease is like overtakenAtAll, for a lock that guarantees FairAfter but not
// StrictOrder. Such a lock has three further exceptions:
//
//   - A try may overtake. So may a blocking acquire whose time to wait has run out, because it may
//     end with one last try.
//   - A takeover may overtake. For example, c1 and then c2 wait while the holder crashes. Each of
//     them times the lease on its own clock, so c2 may be the first to find it expired.
//   - A wait is exempt if more than one other client was disturbed during the wait, because a lock
//     may reorder its queue after several waiters at the front have stopped responding.
func (x *checker) overtakenAfterRelease(
	k *index.Call, placed time.Duration, disturbances []history.Interval,
) (*index.Grant, index.Exemption) {
	until := x.WaitEnd(k)
	switch {
	case x.DamagedDuring(k.Lock, k.From, until):
		return nil, index.ExemptTampered
	case !undisturbed(disturbances, k.Client, k.From, until) || countDisturbed(disturbances, k.From, until) > 1:
		return nil, index.ExemptDisturbed
	}
	lo, hi := x.ByName[k.Lock].GrantsIn(placed, x.WaitsBefore(k))
	all := x.ByName[k.Lock].Grants
	for i := max(lo, 1); i < hi; i++ {
		g := all[i]
		before := all[i-1]
		if g.Acquire.From < placed || !g.Mode.Excludes(k.Mode) {
			continue
		}
		// g has passed k, which is allowed if g may have been a takeover. It was no takeover if the
		// lock had been released, or if g is a reader that joined the previous reader. Two readers
		// count as joined if they have the same token, or if the first still held the lock when the
		// second got it.
		readers := before.Mode == history.Shared && g.Mode == history.Shared
		joined := readers && (before.Token == g.Token || before.LastHold().To > g.Acquire.To)
		// Passing k is also allowed for a try, and for an acquire that had reached its wait limit.
		tried := g.Acquire.Try || x.ReachedLimit(g.Acquire)
		if (joined || releasedBy(all[:i], g.Acquire.To)) && !tried {
			return g, index.NotExempt
		}
	}
	return nil, index.NotExempt
}

// releasedBy reports whether the last of the grants had been released successfully by the given
// time. If not, a new grant at that time may be a takeover. The slice must not be empty.
func releasedBy(grants []*index.Grant, at time.Duration) bool {
	last := grants[len(grants)-1]
	for _, g := range slices.Backward(grants) {
		// If the last grant is a reader's, the readers that shared the lock with it must have
		// released too. Their grants come directly before the last grant, and have the same token.
		if g != last && (g.Mode == history.Exclusive || g.Token != last.Token) {
			break
		}
		if !g.Release.Succeeded() || g.Release.ReturnedAt() > at {
			return false
		}
	}
	return true
}
