package index

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/history"
)

// deriveExpiries computes the earliest time at which each grant may have ended without being
// released: after the shortest promised lease, on an external modification of the record, or
// through another call of the same client.
func (x *Index) deriveExpiries(p *history.Params) {
	slices.SortFunc(x.Resumed, func(a, b Resumption) int { return cmp.Compare(a.EndEvent, b.EndEvent) })
	lease := OrForever(p.Promises.ShortestLease)
	disturbances := slices.Concat(x.Pauses, p.Disturbed)
	slices.SortFunc(disturbances, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	for i := range x.Locks {
		l := &x.Locks[i]
		x.findDamage(l)
		x.settle(l, p, disturbances)
		for _, at := range l.Grants {
			g := &x.Grants[at]
			g.Expiry = min(Never, g.Extended+lease)
			if p.Promises.Tokens && l.InEpoch(g, 0) {
				g.Rank = g.Token
			}
			g.Tampered = l.NextTamper(g.Extended)
			if g.Tampered != Unset && g.Tampered <= x.lastResponse(g) {
				g.mayEnd(g.Tampered, ExemptTampered)
			}
		}
		if !p.Promises.NoRetake {
			x.findRetakes(l, &p.Promises)
		}
	}
}

// settle bounds how long a lock's indeterminate acquires and releases may affect other calls: one
// TTL of undisturbed time after the caller stopped waiting. If Params.Disturbed is empty, the
// client counts as disturbed until its next grant or HealAt, whichever is first. Without a TTL,
// the bound is its next grant.
func (x *Index) settle(l *Lock, p *history.Params, disturbances []history.Interval) {
	settled := func(client int32, from int64) int64 {
		switch {
		case p.TTL == 0:
			from = x.reconnectedAt(l, client, from, x.End)
		case len(p.Disturbed) == 0:
			from = x.reconnectedAt(l, client, from, int64(p.HealAt))
		}
		return AfterRunning(disturbances, int(client), from, int64(p.TTL)+x.TimerSlack)
	}
	for i := range l.Attempts {
		if t := &l.Attempts[i]; !t.Failed {
			from := max(t.Finished, t.Until)
			if t.RetEvent < 0 {
				from = x.abandonedAt(l, t.CallEvent, t.gaveUp)
			}
			t.settled = settled(t.Client, from)
		}
	}
	for _, at := range l.Grants {
		switch g := &x.Grants[at]; {
		case g.ReleasePhase == history.Invoke:
			g.releaseSettled = settled(g.Client, x.abandonedAt(l, g.ReleaseEvent, -1))
		case g.ReleasePhase != history.Info:
			g.releaseSettled = g.Released
		case g.ReleaseUntil == 0:
			g.releaseSettled = settled(g.Client, g.Released)
		default:
			g.releaseSettled = g.ReleaseUntil
		}
	}
}

// abandonedAt returns when the caller stopped waiting for a call that never returned. For a call
// still open at the end of the history, that is its give-up, or else its client's next grant.
// Otherwise one stuck call would excuse all later grants of that client.
func (x *Index) abandonedAt(l *Lock, invoke, gaveUp int32) int64 {
	if crash := x.CrashAfter(invoke); crash >= 0 {
		return x.Events[crash].At
	}
	if gaveUp >= 0 {
		return x.Events[gaveUp].At
	}
	return x.reconnectedAt(l, int32(x.Events[invoke].Client), x.Events[invoke].At, x.End)
}

// reconnectedAt returns when a client was first granted an acquire that it sent at or after from.
// The result is at most limit, unless that is before from.
func (x *Index) reconnectedAt(l *Lock, client int32, from, limit int64) int64 {
	for _, at := range l.Grants[x.GrantsBefore(l, from):] {
		g := &x.Grants[at]
		if g.OK >= limit {
			break
		}
		if g.Client == client && g.Sent >= from {
			return g.OK
		}
	}
	return max(from, limit)
}

// lastResponse returns the time of the last response about a released grant; nothing later can
// excuse it. For other grants it returns Never.
func (x *Index) lastResponse(g *Grant) int64 {
	if g.ReleasePhase != history.OK {
		return Never
	}
	return max(g.Released, x.confirmedAt(g))
}

// confirmedAt returns the response time of the request sent at g.Extended.
func (x *Index) confirmedAt(g *Grant) int64 { return x.Events[max(g.OKEvent, g.RenewedEvent)].At }

// mayEnd records that something other than its release may have ended g at or after from.
func (g *Grant) mayEnd(from int64, why Exemption) {
	g.setDoubt(from, why)
	g.Expiry, g.MayEndEarly = min(g.Expiry, from), true
}

// mayBeRetaken records that g's client may have reacquired the same lease at or after from.
func (g *Grant) mayBeRetaken(from int64, why Exemption) {
	g.setDoubt(from, why)
	g.Retaken = min(OrNever(g.Retaken), from)
}

// setDoubt records why g is in doubt, if the doubt begins while g would otherwise exclude others.
func (g *Grant) setDoubt(from int64, why Exemption) {
	if from < min(g.Expiry, OrNever(g.Retaken), OrNever(g.Release)) {
		g.Doubt = why
	}
}

// findRetakes finds the grants that may be a lease that their client already held. From then on
// both grants are one lease, so releasing the older one may also end the newer one.
//
//	grant 1  |======= paused ... - - - - release|
//	grant 2                |=====================?
func (x *Index) findRetakes(l *Lock, p *history.Promises) {
	grants, unknown := map[int32][]*Grant{}, map[int32][]*Attempt{}
	for _, at := range l.Grants {
		g := &x.Grants[at]
		grants[g.Client] = append(grants[g.Client], g)
	}
	for i := range l.Attempts {
		if t := &l.Attempts[i]; !t.Failed {
			unknown[t.Client] = append(unknown[t.Client], t)
		}
	}
	for client, own := range grants { // clients do not affect each other, so any order will do
		orderGrants(own, p)
		var older []*Grant // may be the same lease as g, and have a release that may affect it
		firstSent := earliestSends(own)
		for k, g := range own {
			g.Kept = Never
			older = slices.DeleteFunc(older, func(o *Grant) bool { return o.releaseSettled < firstSent[k] })
			next := successor(own[k+1:], firstSent[k+1:])
			gone := g.ReleasePhase == history.OK && p.Release >= history.ReleaseProvesGone
			over := next == nil || gone && x.releasedBefore(g, next)
			if !over {
				g.mayBeRetaken(next.Sent, ExemptOwnLease)
				own[k+1].Reacquired = true
				// orderGrants may only have guessed that the writer came first.
				guessed := next.Mode == history.Shared && next.Sent <= g.OK && !tokensDiffer(g, next)
				g.Reacquired = g.Reacquired || guessed
			}
			// A successful renewal clears earlier doubts, unless it may have renewed a lease that
			// the client reacquired.
			x.applyOwnCalls(g, g.Extended, older, unknown[client])
			if OrNever(g.Retaken) <= x.confirmedAt(g) {
				x.applyOwnCalls(g, g.Sent, older, unknown[client])
				g.Kept = min(g.Kept, g.Sent+OrForever(p.ShortestLease), OrNever(l.NextTamper(g.Sent)))
			}
			g.Kept = min(g.Kept, g.Expiry)
			// A retake after the last response about g may end it, but casts no doubt on the responses.
			g.Merged = OrNever(g.Retaken) <= max(x.confirmedAt(g), g.RenewFail, g.Released)
			if !g.Merged {
				g.Expiry = min(g.Expiry, OrNever(g.Retaken))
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
		released = min(released, OrNever(g.Release))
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
		return OrNever(g.RenewFail) < g.Expiry ||
			g.ReleasePhase == history.Fail && g.ReleaseFailedInStore(p) && g.Released < g.Expiry
	}
	precedes := func(a, b *Grant) bool {
		switch {
		case a.Sent > b.OK:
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
// there are none. firstSent is earliestSends(grants).
func successor(grants []*Grant, firstSent []int64) *Grant {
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

// earliestSends returns, for each k, the earliest send time in grants[k:].
func earliestSends(grants []*Grant) []int64 {
	first, at := make([]int64, len(grants)), Never
	for k, g := range slices.Backward(grants) {
		at = min(at, g.Sent)
		first[k] = at
	}
	return first
}

// releasedBefore reports whether the release of older returned before g was requested. The calls
// of one process are ordered even if they have the same timestamp.
func (x *Index) releasedBefore(older, g *Grant) bool {
	if older.ReleasePhase != history.OK && older.ReleasePhase != history.Fail {
		return false
	}
	sequential := older.ReleaseEvent < g.InvokeEvent && x.Events[older.ReleaseEvent].Process == x.Events[g.InvokeEvent].Process
	return older.Released < g.Sent || older.Released == g.Sent && sequential
}

// applyOwnCalls lets g end early because of calls by its client that may take effect at or after
// since: the release of an older grant, or an indeterminate acquire, which may take the same
// lease and release it in the background.
func (x *Index) applyOwnCalls(g *Grant, since int64, older []*Grant, unknown []*Attempt) {
	last := x.lastResponse(g)
	for _, o := range older {
		if o.releaseSettled >= since && o.Release <= last && !x.releasedBefore(o, g) {
			g.mayEnd(max(o.Release, g.Sent), ExemptOwnLease)
		}
	}
	for _, t := range unknown {
		if t.settled >= since && t.Call <= last {
			g.mayBeRetaken(max(t.Call, g.Sent), ExemptUnknownOutcome)
			g.Kept = min(g.Kept, t.Call)
			g.Reacquired, g.MayEndEarly = g.Reacquired || t.Call <= g.OK, true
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

// OrNever returns t, or Never if it is Unset.
func OrNever(t int64) int64 {
	if t == Unset {
		return Never
	}
	return t
}

// OrForever returns d in a form that can be added to a time: Forever becomes Never.
func OrForever(d time.Duration) int64 {
	if d >= history.Forever {
		return Never
	}
	return int64(d)
}

// Earliest returns the earliest of the times that are set, or Unset.
func Earliest(times ...int64) int64 {
	first := Unset
	for _, t := range times {
		if t != Unset && (first == Unset || t < first) {
			first = t
		}
	}
	return first
}

// Period is a closed interval of true time.
type Period struct{ From, To int64 }

// addServerFaults treats the start and the end of a fault that breaks the server's contract as
// external modifications of every record.
func (x *Index) addServerFaults() {
	for i := range x.Events {
		if e := &x.Events[i]; e.Op == history.OpBreach {
			for k := range x.Locks {
				l := &x.Locks[k]
				l.Tampered = slices.Insert(l.Tampered, l.Epoch(e.At), e.At)
			}
		}
	}
}

// NextTamper returns the first external modification of the record at or after the given time, or Unset.
func (l *Lock) NextTamper(at int64) int64 {
	if k := l.Epoch(at); k < len(l.Tampered) {
		return l.Tampered[k]
	}
	return Unset
}

// Epoch returns the number of external modifications of the record before the given time. Tokens
// and data are comparable only within one epoch.
func (l *Lock) Epoch(at int64) int {
	k, _ := slices.BinarySearch(l.Tampered, at)
	return k
}

// InEpoch reports whether g was definitely granted in the given epoch.
func (l *Lock) InEpoch(g *Grant, epoch int) bool {
	return l.Epoch(g.Sent) == epoch && l.Epoch(g.OK+1) == epoch
}

// findDamage computes the periods in which the lock's record may not have been written by its
// clients. Each covers an external modification and the grants in flight at that time, and ends
// with the first exclusive grant requested after them.
func (x *Index) findDamage(l *Lock) {
	if len(l.Tampered) == 0 {
		return
	}
	for _, at := range l.Tampered {
		l.Damaged = append(l.Damaged, Period{at, at})
	}
	for _, at := range l.Grants {
		g := &x.Grants[at]
		for k := l.Epoch(g.Sent); k < l.Epoch(g.OK+1); k++ {
			l.Damaged[k] = Period{min(l.Damaged[k].From, g.Sent), g.OK}
		}
	}
	repaired := x.WritersAfter(l, false)
	for k := range l.Damaged {
		l.Damaged[k].To = repaired(l.Damaged[k].To)
	}
}

// DamagedDuring reports whether an external modification may have affected a lock in [from, to].
func (x *Index) DamagedDuring(lock string, from, to int64) bool {
	all := x.Locks[x.ByName[lock]].Damaged
	k := sort.Search(len(all), func(k int) bool { return all[k].To >= from })
	return k < len(all) && all[k].From <= to
}

// ReleaseFailedInStore reports whether the failure of a release must have come from the store,
// because the lease had not yet expired locally.
func (g *Grant) ReleaseFailedInStore(p *history.Promises) bool {
	return g.Released < g.Extended+OrForever(p.ShortestHold) && (g.Expire == Unset || g.Expire > g.Released)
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
	x.TimerSlack = min(timerChain*int64(p.Lateness), int64(history.Forever))
}

// Deadline returns the time at which a client has run for d since from, plus the timer slack.
// Client pauses and host stalls do not count.
//
//	from
//	  |-----d-----|                         running
//	  |--[ paused ]--[ host stalled ]---|   both in between
func (x *Index) Deadline(client int32, from, d int64) int64 {
	return AfterRunning(x.Pauses, int(client), from, min(d, int64(history.Forever))+x.TimerSlack)
}

// AfterRunning returns the time at which the client has run for d since from. pauses must be
// sorted by start.
func AfterRunning(pauses []history.Interval, client int, from, d int64) int64 {
	end := from + d
	for _, f := range pauses {
		if f.Client != client && f.Client != history.AllClients || int64(f.To) <= from {
			continue
		}
		if int64(f.From) > end {
			break
		}
		end += int64(f.To) - max(int64(f.From), from)
		from = int64(f.To)
	}
	return end
}
