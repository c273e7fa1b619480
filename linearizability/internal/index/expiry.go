package index

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
)

// deriveExpiries computes the earliest time at which each grant may have ended without being
// released: after the shortest promised lease, on an external modification of the record, or
// through another call of the same client.
func (x *Index) deriveExpiries(p *history.Params) {
	lease := OrForever(p.Promises.ShortestLease)
	disturbances := slices.Concat(x.Pauses, p.Disturbed)
	slices.SortFunc(disturbances, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	for _, l := range x.Locks {
		x.findDamage(l)
		x.addRevivals(l, p, disturbances)
		x.settle(l, p, disturbances)
		for _, g := range l.Grants {
			g.Expiry = min(Never, g.Extended+lease)
			if p.Promises.Tokens && l.InEpoch(g, 0) {
				g.Rank = g.Token
			}
			g.Tampered = l.NextTamper(g.Extended)
			if g.Tampered != Never && g.Tampered <= x.lastResponse(g) {
				g.mayEnd(g.Tampered, ExemptTampered)
			}
		}
		if !p.Promises.NoRetake {
			x.findRetakes(l, &p.Promises)
		}
	}
}

// addRevivals adds an attempt with an unknown outcome for each acquire that a late request may revive.
func (x *Index) addRevivals(l *Lock, p *history.Params, disturbances []history.Interval) {
	for _, k := range l.Acquires {
		if !p.Promises.Revives(k.Mode) || !k.Returned() {
			continue
		}
		disturbed := slices.ContainsFunc(disturbances, func(d history.Interval) bool {
			return (d.Client == history.AllClients || d.Client == k.Client) && d.From <= k.To && d.To >= k.From
		})
		if disturbed || len(p.Disturbed) == 0 && k.From < p.HealAt {
			late := *k
			late.Revived = true
			late.Result = &history.Event{At: k.Result.At, Client: k.Client, Op: k.Op, Phase: history.Info}
			l.Attempts = append(l.Attempts, &late)
		}
	}
}

// settle bounds how long a lock's indeterminate acquires and releases may affect other calls: one
// TTL of undisturbed time after the caller stopped waiting. If Params.Disturbed is empty, the
// client counts as disturbed until its next grant or HealAt, whichever is first. Without a TTL,
// the bound is its next grant.
func (x *Index) settle(l *Lock, p *history.Params, disturbances []history.Interval) {
	settled := func(client int, from time.Duration) time.Duration {
		switch {
		case p.TTL == 0:
			from = x.reconnectedAt(l, client, from, x.End)
		case len(p.Disturbed) == 0:
			from = x.reconnectedAt(l, client, from, p.HealAt)
		}
		return AfterRunning(disturbances, client, from, p.TTL+x.TimerSlack)
	}
	for _, k := range l.Attempts {
		if k.InDoubt() {
			k.settled = settled(k.Client, max(x.abandonedAt(l, k), k.NotAfter()))
		}
	}
	for _, g := range l.Grants {
		switch k := g.Release; {
		case k == &noCall:
		case k.Result.NotApplied:
			k.settled = noCall.settled
		case k.InDoubt():
			k.settled = cmp.Or(k.NotAfter(), settled(k.Client, x.abandonedAt(l, k)))
		default:
			k.settled = k.To
		}
	}
}

// abandonedAt returns when the caller stopped waiting for a call. For one that is still open at
// the end of the history, that is its give-up, or else its client's next grant. Otherwise one
// stuck call would excuse all later grants of that client.
func (x *Index) abandonedAt(l *Lock, k *Call) time.Duration {
	switch {
	case k.Ended >= 0:
		return k.To
	case k.GiveUpEvent >= 0:
		return x.WaitEnd(k)
	}
	return x.reconnectedAt(l, k.Client, k.From, x.End)
}

// reconnectedAt returns when a client was first granted an acquire that it sent at or after from.
// The result is at most limit, unless that is before from.
func (x *Index) reconnectedAt(l *Lock, client int, from, limit time.Duration) time.Duration {
	for _, g := range l.Grants[l.GrantsBefore(from):] {
		if g.Acquire.To >= limit {
			break
		}
		if g.Client == client && g.Sent >= from {
			return g.Acquire.To
		}
	}
	return max(from, limit)
}

// lastResponse returns the time of the last response about a released grant; nothing later can
// excuse it. For other grants it returns Never.
func (x *Index) lastResponse(g *Grant) time.Duration {
	if !g.Release.Succeeded() {
		return Never
	}
	return max(g.Release.ReturnedAt(), x.confirmedAt(g))
}

// confirmedAt returns the response time of the request sent at g.Extended.
func (x *Index) confirmedAt(g *Grant) time.Duration {
	return x.Events[max(g.Acquire.Ended, g.Renewal.Ended)].Time()
}

// mayEnd records that something other than its release may have ended g at or after from.
func (g *Grant) mayEnd(from time.Duration, why Exemption) {
	g.setDoubt(from, why)
	g.Expiry, g.MayEndEarly = min(g.Expiry, from), true
}

// mayBeRetaken records that g's client may have reacquired the same lease at or after from.
func (g *Grant) mayBeRetaken(from time.Duration, why Exemption) {
	g.setDoubt(from, why)
	g.Retaken = min(g.Retaken, from)
}

// setDoubt records why g is in doubt, if the doubt begins while g would otherwise exclude others.
func (g *Grant) setDoubt(from time.Duration, why Exemption) {
	if from < min(g.Expiry, g.Retaken, g.Release.From) {
		g.Doubt = why
	}
}

// findRetakes finds the grants that may be a lease that their client already held. From then on
// both grants are one lease, so releasing the older one may also end the newer one.
//
//	grant 1  |======= paused ... - - - - release|
//	grant 2                |=====================?
func (x *Index) findRetakes(l *Lock, p *history.Promises) {
	grants, unknown := map[int][]*Grant{}, map[int][]*Call{}
	for _, g := range l.Grants {
		grants[g.Client] = append(grants[g.Client], g)
	}
	for _, t := range l.Attempts {
		if t.InDoubt() {
			unknown[t.Client] = append(unknown[t.Client], t)
		}
	}
	for client, own := range grants { // clients do not affect each other, so any order will do
		orderGrants(own, p)
		var older []*Grant // may be the same lease as g, and have a release that may affect it
		firstSent := earliestFrom(own, func(g *Grant) time.Duration { return g.Sent })
		for k, g := range own {
			g.Kept = Never
			older = slices.DeleteFunc(older, func(o *Grant) bool { return o.Release.settled < firstSent[k] })
			next := successor(own[k+1:], firstSent[k+1:])
			gone := g.Release.Succeeded() && p.Release >= history.ReleaseProvesGone
			over := next == nil || gone && x.releasedBefore(g, next)
			if !over {
				g.mayBeRetaken(next.Sent, ExemptOwnLease)
				own[k+1].Reacquired = true
				// orderGrants may only have guessed that the writer came first.
				guessed := next.Mode == history.Shared && next.Sent <= g.Acquire.To && !tokensDiffer(g, next)
				g.Reacquired = g.Reacquired || guessed
			}
			// A successful renewal clears earlier doubts, unless it may have renewed a lease that
			// the client reacquired.
			x.applyOwnCalls(g, g.Extended, older, unknown[client])
			if g.Retaken <= x.confirmedAt(g) {
				x.applyOwnCalls(g, g.Sent, older, unknown[client])
				g.Kept = min(g.Kept, g.Sent+OrForever(p.ShortestLease), l.NextTamper(g.Sent))
			}
			g.Kept = min(g.Kept, g.Expiry)
			// A retake after the last response about g may end it, but casts no doubt on the responses.
			g.Merged = g.Retaken <= max(x.confirmedAt(g), g.Refusal.Result.Time(), g.Release.Result.Time())
			if !g.Merged {
				g.Expiry = min(g.Expiry, g.Retaken)
			}
			older = append(older, g)
			if over {
				older = older[:0] // that lease ended, with all its grants
			}
		}
		limitKept(own)
	}
}

// limitKept limits for how long each of a client's ordered grants is kept by what it does with the later ones.
func limitKept(own []*Grant) {
	released, shared := Never, Never
	for _, g := range slices.Backward(own) {
		released = min(released, g.Release.From)
		g.Kept = min(g.Kept, released)
		g.KeptMode = min(g.Kept, shared)
		if g.Mode == history.Shared {
			shared = min(shared, g.Sent)
		}
	}
}

// orderGrants puts the grants of one client, which are in order of return, in the order in which
// they were made. If acquires overlapped, their tokens tell. If not, a grant that was lost before it
// could expire was replaced by the other. Otherwise either order is possible, and the one that
// ends with a reader excludes less.
func orderGrants(own []*Grant, p *history.Promises) {
	lostEarly := func(g *Grant) bool {
		return g.Refusal.To < g.Expiry || g.ReleaseFailedInStore(p) && g.Release.ReturnedAt() < g.Expiry
	}
	precedes := func(a, b *Grant) bool {
		switch {
		case a.Sent > b.Acquire.To:
			return false
		case tokensDiffer(a, b):
			return a.Rank < b.Rank
		case lostEarly(a) != lostEarly(b):
			return lostEarly(a)
		}
		return a.Mode == history.Exclusive && b.Mode == history.Shared
	}
	for i := range own {
		for k := i; k > 0 && precedes(own[k], own[k-1]); k-- {
			own[k], own[k-1] = own[k-1], own[k]
		}
	}
}

// tokensDiffer reports whether a and b are known to have different tokens.
func tokensDiffer(a, b *Grant) bool { return a.Rank != 0 && b.Rank != 0 && a.Rank != b.Rank }

// successor returns the earliest requested of the grants that may have been made first, or nil if
// there are none. firstSent has the earliest Sent of each suffix of grants.
func successor(grants []*Grant, firstSent []time.Duration) *Grant {
	var first *Grant
	for k, g := range grants {
		switch {
		case k == 0:
			first = g
		case firstSent[k] >= first.Sent:
			return first
		case g.Sent < first.Sent && !tokensDiffer(grants[0], g):
			first = g
		}
	}
	return first
}

// releasedBefore reports whether the release of older returned before g was requested. The calls
// of one process are ordered even if they have the same timestamp.
func (x *Index) releasedBefore(older, g *Grant) bool {
	if !older.Release.Succeeded() && older.Release.Phase() != history.Fail {
		return false
	}
	sequential := older.Release.Began < g.Acquire.Began && older.Release.process == g.Acquire.process
	return older.Release.ReturnedAt() < g.Sent || older.Release.ReturnedAt() == g.Sent && sequential
}

// applyOwnCalls lets g end early because of calls by its client that may take effect at or after
// since: the release of an older grant, or an indeterminate acquire, which may take the same
// lease and release it in the background.
func (x *Index) applyOwnCalls(g *Grant, since time.Duration, older []*Grant, unknown []*Call) {
	last := x.lastResponse(g)
	for _, o := range older {
		if o.Release.settled >= since && o.Release.From <= last && !x.releasedBefore(o, g) {
			g.mayEnd(max(o.Release.From, g.Sent), ExemptOwnLease)
		}
	}
	for _, t := range unknown {
		if t.settled >= since && t.From <= last {
			g.mayBeRetaken(max(t.From, g.Sent), ExemptUnknownOutcome)
			g.Kept = min(g.Kept, t.From)
			g.Reacquired, g.MayEndEarly = g.Reacquired || t.From <= g.Acquire.To, true
		}
	}
}

// Proof returns what a successful release of g proves.
func (g *Grant) Proof(p *history.Promises) history.ReleaseProof {
	if g.MayEndEarly {
		return min(p.Release, history.ReleaseProvesGone)
	}
	return p.Release
}

// OrForever returns d in a form that can be added to a time: Forever becomes Never.
func OrForever(d time.Duration) time.Duration {
	if d >= history.Forever {
		return Never
	}
	return d
}

// addServerFaults treats the start and the end of a fault that breaks the server's contract as
// external modifications of every record.
func (x *Index) addServerFaults() {
	for i := range x.Events {
		if e := &x.Events[i]; e.Op == history.OpFault && e.Fault.Impact() == fault.BreaksContract {
			for _, l := range x.Locks {
				l.Tampered = slices.Insert(l.Tampered, l.Epoch(e.Time()), e.Time())
			}
		}
	}
}

// NextTamper returns the first external modification of the record at or after the given time, or Never.
func (l *Lock) NextTamper(at time.Duration) time.Duration {
	if k := l.Epoch(at); k < len(l.Tampered) {
		return l.Tampered[k]
	}
	return Never
}

// Epoch returns the number of external modifications of the record before the given time. Tokens
// and data are comparable only within one epoch.
func (l *Lock) Epoch(at time.Duration) int {
	k, _ := slices.BinarySearch(l.Tampered, at)
	return k
}

// InEpoch reports whether g was definitely granted in the given epoch.
func (l *Lock) InEpoch(g *Grant, epoch int) bool {
	return l.Epoch(g.Sent) == epoch && l.Epoch(g.Acquire.To+1) == epoch
}

// findDamage computes the periods in which the lock's record may not have been written by its
// clients. Each covers an external modification and the grants in flight at that time, and ends
// with the first exclusive grant requested after them.
func (x *Index) findDamage(l *Lock) {
	if len(l.Tampered) == 0 {
		return
	}
	for _, at := range l.Tampered {
		l.Damaged = append(l.Damaged, Span{at, at})
	}
	for _, g := range l.Grants {
		for k := l.Epoch(g.Sent); k < l.Epoch(g.Acquire.To+1); k++ {
			l.Damaged[k] = Span{min(l.Damaged[k].From, g.Sent), g.Acquire.To}
		}
	}
	repaired := x.WritersAfter(l, false)
	for k := range l.Damaged {
		l.Damaged[k].To = repaired(l.Damaged[k].To)
	}
}

// DamagedDuring reports whether an external modification may have affected a lock in [from, to].
func (x *Index) DamagedDuring(lock string, from, to time.Duration) bool {
	all := x.ByName[lock].Damaged
	k := sort.Search(len(all), func(k int) bool { return all[k].To >= from })
	return k < len(all) && all[k].From <= to
}

// ReleaseFailedInStore reports whether the release of g failed, and that must have come from the
// store, because the lease had not yet expired locally.
func (g *Grant) ReleaseFailedInStore(p *history.Promises) bool {
	return g.Release.Phase() == history.Fail && g.Release.To < min(g.Extended+OrForever(p.ShortestHold), g.Expire)
}

// timerChain is the number of consecutive timers that a deadline may depend on. Each may fire
// late.
const timerChain = 4

// collectPauses collects the intervals that extend every deadline.
func (x *Index) collectPauses(p *history.Params) {
	x.Pauses = slices.Clone(p.Paused)
	for _, s := range p.Stalls {
		x.Pauses = append(x.Pauses, history.Interval{Client: history.AllClients, From: s.From, To: s.To})
	}
	slices.SortFunc(x.Pauses, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	x.TimerSlack = min(timerChain*p.Lateness, history.Forever)
}

// Deadline returns the time at which a client has run for d since from, plus the timer slack.
// Client pauses and host stalls do not count.
//
//	from
//	  |-----d-----|                         running
//	  |--[ paused ]--[ host stalled ]---|   both in between
func (x *Index) Deadline(client int, from, d time.Duration) time.Duration {
	return AfterRunning(x.Pauses, client, from, min(d, history.Forever)+x.TimerSlack)
}

// AfterRunning returns the time at which the client has run for d since from. pauses must be
// sorted by start.
func AfterRunning(pauses []history.Interval, client int, from, d time.Duration) time.Duration {
	end := from + d
	for _, f := range pauses {
		if f.Client != client && f.Client != history.AllClients || f.To <= from {
			continue
		}
		if f.From > end {
			break
		}
		end += f.To - max(f.From, from)
		from = f.To
	}
	return end
}
