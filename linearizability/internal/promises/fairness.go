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

// starvation checks that no client waits while more than WaitGrants grants go to other clients,
// once faults have healed and it has had the time to join the queue.
func (x *checker) starvation(p *history.Params) verdict.Property {
	limit := p.Promises.WaitGrants
	if limit == 0 {
		return notApplicable("not promised: any number of grants may go to others first")
	}
	if p.Promises.WaitRoundTrips > 0 && len(p.RoundTrips) == 0 {
		return notApplicable("round_trips not given")
	}
	checked := 0
	for _, k := range x.Waits() {
		from, to := max(k.From, p.HealAt), x.WaitEnd(k)
		if from > k.From {
			x.tally.Count(index.ExemptDisturbed)
		}
		from += timeToEnqueue(p, k.Client)
		if to <= from {
			continue
		}
		if slowLink(p, k.Client) {
			x.tally.Count(index.ExemptDisturbed)
			continue
		}
		checked++
		n := x.grantsToOthers(k, from, to-handOffLimit(p), limit)
		if n > 0 {
			x.tally.Count(index.NotExempt)
		}
		if n > limit {
			x.violate(k.Lock, from, k.Finished-from, []int{k.Began, k.Ended},
				"c%d waited for %s from %s to %s while %s went to others, limit %d",
				k.Client, k.Lock, index.Text(from), x.describeEnd(k.Ended), humanize.Counted(n, "grant"), limit)
		}
	}
	if checked == 0 {
		return notApplicable("nobody waited after " + index.Text(p.HealAt))
	}
	return x.result(worst, "nobody waited while more than %s went to others", humanize.Counted(limit, "grant"))
}

func (x *checker) describeEnd(event int) string {
	if event < 0 {
		return "the end of the run"
	}
	return index.Text(x.Events[event].Time())
}

// timeToEnqueue returns how long an undisturbed acquire of a client may need to take its place among
// the waiters, or to leave it.
func timeToEnqueue(p *history.Params, client int) time.Duration {
	if client >= len(p.RoundTrips) {
		return 0
	}
	return roundTrips(p, p.Promises.WaitRoundTrips, p.RoundTrips[client])
}

// grantsToOthers counts the grants of k's lock to other clients from a time until k stops waiting. The
// count is exact only if there are more than limit grants in total.
//
// A reader that polls needs some time to notice that it may enter, and any number of other readers may
// enter meanwhile. They do not keep it out, so they count only up to readersUntil.
func (x *checker) grantsToOthers(k *index.Call, from, readersUntil time.Duration, limit int) int {
	lo, hi := x.ByName[k.Lock].GrantsIn(from, x.WaitsBefore(k))
	if hi-lo <= limit {
		return hi - lo
	}
	n := 0
	for _, g := range x.ByName[k.Lock].Grants[lo:hi] {
		if g.Client != k.Client && (g.Mode.Excludes(k.Mode) || g.Acquire.To <= readersUntil) {
			n++
		}
	}
	return n
}

// fairness checks that an undisturbed waiter is not overtaken by an acquire that began after the waiter
// had the time to take its place. Readers do not overtake each other, because they hold the lock together.
//
//	c0  |==== holds ====|
//	c1     |------waits------------------ - -
//	c2     takes its place|-acquire-|====        wrong
//
// With StrictOrder that is all. FairAfter alone promises less: see overtakenAfterRelease.
func (x *checker) fairness(p *history.Params) verdict.Property {
	if p.Promises.FairAfter == 0 {
		return notApplicable("not promised: waiters may be granted a lock in any order")
	}
	overtakenBy := x.overtakenAfterRelease
	if p.Promises.StrictOrder {
		overtakenBy = x.overtakenAtAll
	}
	disturbances := x.disturbances(p)
	checked := 0
	for _, k := range x.Waits() {
		placed, until := placedBy(k, p), x.WaitEnd(k)
		if until <= placed {
			continue
		}
		g, why := overtakenBy(k, placed, disturbances)
		if slowLink(p, k.Client) {
			why = index.ExemptDisturbed
		}
		if !x.tally.Count(cmp.Or(why, x.unmeasured(k))) {
			continue
		}
		checked++
		if g != nil {
			x.violate(k.Lock, g.Acquire.To, until-k.From, []int{k.Began, g.Acquire.Began, g.Acquire.Ended, k.Ended},
				"c%d waited for %s from %s to %s, but c%d, which asked for it at %s, was granted it at %s (grant %d)",
				k.Client, k.Lock, index.Text(k.From), index.Text(until), g.Client, index.Text(g.Acquire.From), index.Text(g.Acquire.To), g.ID)
		}
	}
	if checked == 0 {
		return notApplicable("no undisturbed client waited for long enough to be overtaken")
	}
	return x.result(worst, "%s, no waiter was overtaken", humanize.Counted(checked, "long wait"))
}

// placedBy returns the time from which new acquires must not overtake k, if it is undisturbed.
func placedBy(k *index.Call, p *history.Params) time.Duration {
	at := k.From + timeToEnqueue(p, k.Client)
	if p.Promises.StrictOrder && k.Client < len(p.RoundTrips) {
		return at + p.NoticeSlack // even a running client may act that late
	}
	return at + p.Promises.FairAfter
}

// overtakenAtAll returns the first grant that overtook k, which had its place by the time placed, or nil.
// Only what happened to k's client before that grant can excuse it: the waiter may have lost its place.
func (x *checker) overtakenAtAll(k *index.Call, placed time.Duration, disturbances []history.Interval) (*index.Grant, index.Exemption) {
	l := x.ByName[k.Lock]
	var found *index.Grant
	until := x.WaitEnd(k)
	lo, hi := l.GrantsIn(placed, x.WaitsBefore(k))
	for _, g := range l.Grants[lo:hi] {
		downgraded := g.Acquire.Result.OldToken != 0 // its client has held the lock all along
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

// overtakenAfterRelease is like overtakenAtAll, for a lock that promises only FairAfter. Non-blocking acquires may
// overtake, and so may the last try of one that has reached its wait limit. After an expiry, the client that has watched
// the lease longest may be first. A wait is exempt if more than one other client was disturbed during it: if every
// waiter ahead is silent, those behind may lose their order.
func (x *checker) overtakenAfterRelease(k *index.Call, placed time.Duration, disturbances []history.Interval) (*index.Grant, index.Exemption) {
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
		g, before := all[i], all[i-1]
		if g.Acquire.From < placed || !g.Mode.Excludes(k.Mode) {
			continue
		}
		readers := before.Mode == history.Shared && g.Mode == history.Shared
		joined := readers && (before.Token == g.Token || before.LastHold().To > g.Acquire.To)
		tried := g.Acquire.Try || x.ReachedLimit(g.Acquire)
		if (joined || releasedBy(all[:i], g.Acquire.To)) && !tried {
			return g, index.NotExempt
		}
	}
	return nil, index.NotExempt
}

// releasedBy reports whether the last of the grants, and the readers that shared it, were released by
// the given time. Otherwise the next grant may be a takeover.
func releasedBy(grants []*index.Grant, at time.Duration) bool {
	last := grants[len(grants)-1]
	for _, g := range slices.Backward(grants) {
		if g != last && (g.Mode == history.Exclusive || g.Token != last.Token) {
			break
		}
		if !g.Release.Succeeded() || g.Release.ReturnedAt() > at {
			return false
		}
	}
	return true
}
