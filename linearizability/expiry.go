package linearizability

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
func (x *index) deriveExpiries(p *history.Params) {
	slices.SortFunc(x.resumed, func(a, b belief) int { return cmp.Compare(a.endEvent, b.endEvent) })
	lease := orForever(p.Promises.ShortestLease)
	disturbances := slices.Concat(x.pauses, p.Disturbed)
	slices.SortFunc(disturbances, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	for i := range x.locks {
		l := &x.locks[i]
		x.findDamage(l)
		x.settle(l, p, disturbances)
		for _, at := range l.grants {
			g := &x.grants[at]
			g.expiry = min(never, g.extended+lease)
			g.tampered = l.nextTamper(g.extended)
			if g.tampered != unset && g.tampered <= x.lastResponse(g) {
				g.mayEnd(g.tampered, exemptTampered)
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
func (x *index) settle(l *lockIndex, p *history.Params, disturbances []history.Interval) {
	settled := func(client int32, from int64) int64 {
		switch {
		case p.TTL == 0:
			from = x.reconnectedAt(l, client, from, x.end)
		case len(p.Disturbed) == 0:
			from = x.reconnectedAt(l, client, from, int64(p.HealAt))
		}
		return afterRunning(disturbances, int(client), from, int64(p.TTL)+x.timerSlack)
	}
	for i := range l.attempts {
		if t := &l.attempts[i]; !t.failed {
			from := max(t.finished, t.until)
			if t.retEvent < 0 {
				from = x.abandonedAt(l, t.callEvent, t.gaveUp)
			}
			t.settled = settled(t.client, from)
		}
	}
	for _, at := range l.grants {
		switch g := &x.grants[at]; {
		case g.releasePhase == history.Invoke:
			g.releaseSettled = settled(g.client, x.abandonedAt(l, g.releaseEvent, -1))
		case g.releasePhase != history.Info:
			g.releaseSettled = g.released
		case g.releaseUntil == 0:
			g.releaseSettled = settled(g.client, g.released)
		default:
			g.releaseSettled = g.releaseUntil
		}
	}
}

// abandonedAt returns when the caller stopped waiting for a call that never returned. For a call
// still open at the end of the history, that is its give-up, or else its client's next grant.
// Otherwise one stuck call would excuse all later grants of that client.
func (x *index) abandonedAt(l *lockIndex, invoke, gaveUp int32) int64 {
	if crash := x.crashAfter(invoke); crash >= 0 {
		return x.h[crash].At
	}
	if gaveUp >= 0 {
		return x.h[gaveUp].At
	}
	return x.reconnectedAt(l, int32(x.h[invoke].Client), x.h[invoke].At, x.end)
}

// reconnectedAt returns when a client was first granted an acquire that it sent at or after from.
// The result is at most limit, unless that is before from.
func (x *index) reconnectedAt(l *lockIndex, client int32, from, limit int64) int64 {
	for _, at := range l.grants[x.grantsBefore(l, from):] {
		g := &x.grants[at]
		if g.ok >= limit {
			break
		}
		if g.client == client && g.sent >= from {
			return g.ok
		}
	}
	return max(from, limit)
}

// lastResponse returns the time of the last response about a released grant; nothing later can
// excuse it. For other grants it returns never.
func (x *index) lastResponse(g *grant) int64 {
	if g.releasePhase != history.OK {
		return never
	}
	return max(g.released, x.confirmedAt(g))
}

// confirmedAt returns the response time of the request sent at g.extended.
func (x *index) confirmedAt(g *grant) int64 { return x.h[max(g.okEvent, g.renewedEvent)].At }

// mayEnd records that something other than its release may have ended g at or after from.
func (g *grant) mayEnd(from int64, why exemption) {
	g.setDoubt(from, why)
	g.expiry, g.mayEndEarly = min(g.expiry, from), true
}

// mayBeRetaken records that g's client may have reacquired the same lease at or after from.
func (g *grant) mayBeRetaken(from int64, why exemption) {
	g.setDoubt(from, why)
	g.retaken = min(orNever(g.retaken), from)
}

// setDoubt records why g is in doubt, if the doubt begins while g would otherwise exclude others.
func (g *grant) setDoubt(from int64, why exemption) {
	if from < min(g.expiry, orNever(g.retaken), orNever(g.release)) {
		g.doubt = why
	}
}

// findRetakes finds the grants that may be a lease that their client already held. From then on
// both grants are one lease, so releasing the older one may also end the newer one.
//
//	grant 1  |======= paused ... - - - - release|
//	grant 2                |=====================?
func (x *index) findRetakes(l *lockIndex, p *history.Promises) {
	grants, unknown := map[int32][]*grant{}, map[int32][]*attempt{}
	for _, at := range l.grants {
		g := &x.grants[at]
		grants[g.client] = append(grants[g.client], g)
	}
	for i := range l.attempts {
		if t := &l.attempts[i]; !t.failed {
			unknown[t.client] = append(unknown[t.client], t)
		}
	}
	tokens := p.Tokens && len(l.tampered) == 0
	for client, own := range grants { // clients do not affect each other, so any order will do
		orderGrants(own, tokens, p)
		var older []*grant // may be the same lease as g, and have a release that may affect it
		firstSent := earliestSends(own)
		for k, g := range own {
			g.kept = never
			older = slices.DeleteFunc(older, func(o *grant) bool { return o.releaseSettled < firstSent[k] })
			next := successor(own[k+1:], firstSent[k+1:], tokens)
			over := next == nil || g.releasePhase == history.OK && p.Release >= history.ReleaseProvesGone && x.releasedBefore(g, next)
			if !over {
				g.mayBeRetaken(next.sent, exemptOwnLease)
				own[k+1].reacquired = true
				// orderGrants may only have guessed that the writer came first.
				g.reacquired = g.reacquired || next.mode == history.Shared && next.sent <= g.ok && !tokensDiffer(g, next)
			}
			// A successful renewal clears earlier doubts, unless it may have renewed a lease that
			// the client reacquired.
			x.applyOwnCalls(g, g.extended, older, unknown[client])
			if orNever(g.retaken) <= x.confirmedAt(g) {
				x.applyOwnCalls(g, g.sent, older, unknown[client])
				g.kept = min(g.kept, g.sent+orForever(p.ShortestLease), orNever(l.nextTamper(g.sent)))
			}
			g.kept = min(g.kept, g.expiry)
			// A retake after the last response about g may end it, but casts no doubt on the responses.
			g.merged = orNever(g.retaken) <= max(x.confirmedAt(g), g.renewFail, g.released)
			if !g.merged {
				g.expiry = min(g.expiry, orNever(g.retaken))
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
func limitKept(own []*grant) {
	released, shared := never, never
	for _, g := range slices.Backward(own) {
		released = min(released, orNever(g.release))
		g.kept = min(g.kept, released)
		g.keptMode = min(g.kept, shared)
		if g.mode == history.Shared {
			shared = min(shared, g.sent)
		}
	}
}

// orderGrants puts the grants of one client, which are in order of return, in the order in which
// they were made. If acquires overlapped, their tokens tell. If not, a grant that was lost before it
// could expire was replaced by the other. Otherwise either order is possible, and the one that
// ends with a reader excludes less.
func orderGrants(own []*grant, tokens bool, p *history.Promises) {
	lostEarly := func(g *grant) bool {
		return orNever(g.renewFail) < g.expiry ||
			g.releasePhase == history.Fail && g.releaseFailedInStore(p) && g.released < g.expiry
	}
	precedes := func(a, b *grant) bool {
		switch {
		case a.sent > b.ok:
			return false
		case tokens && tokensDiffer(a, b):
			return a.token < b.token
		case lostEarly(a) != lostEarly(b):
			return lostEarly(a)
		}
		return a.mode == history.Exclusive && b.mode == history.Shared
	}
	for i := range own {
		for k := i; k > 0 && precedes(own[k], own[k-1]); k-- {
			own[k], own[k-1] = own[k-1], own[k]
		}
	}
}

// tokensDiffer reports whether a and b are known to have different tokens.
func tokensDiffer(a, b *grant) bool { return a.token != 0 && b.token != 0 && a.token != b.token }

// successor returns the earliest requested of the grants that may have been made first, or nil if
// there are none. firstSent is earliestSends(grants).
func successor(grants []*grant, firstSent []int64, tokens bool) *grant {
	var first *grant
	for k, g := range grants {
		switch {
		case k == 0:
			first = g
		case firstSent[k] >= first.sent:
			return first
		case g.sent < first.sent && (!tokens || !tokensDiffer(grants[0], g)):
			first = g
		}
	}
	return first
}

// earliestSends returns, for each k, the earliest send time in grants[k:].
func earliestSends(grants []*grant) []int64 {
	first, at := make([]int64, len(grants)), never
	for k, g := range slices.Backward(grants) {
		at = min(at, g.sent)
		first[k] = at
	}
	return first
}

// releasedBefore reports whether the release of older returned before g was requested. The calls
// of one process are ordered even if they have the same timestamp.
func (x *index) releasedBefore(older, g *grant) bool {
	if older.releasePhase != history.OK && older.releasePhase != history.Fail {
		return false
	}
	sequential := older.releaseEvent < g.invokeEvent && x.h[older.releaseEvent].Process == x.h[g.invokeEvent].Process
	return older.released < g.sent || older.released == g.sent && sequential
}

// applyOwnCalls lets g end early because of calls by its client that may take effect at or after
// since: the release of an older grant, or an indeterminate acquire, which may take the same
// lease and release it in the background.
func (x *index) applyOwnCalls(g *grant, since int64, older []*grant, unknown []*attempt) {
	last := x.lastResponse(g)
	for _, o := range older {
		if o.releaseSettled >= since && o.release <= last && !x.releasedBefore(o, g) {
			g.mayEnd(max(o.release, g.sent), exemptOwnLease)
		}
	}
	for _, t := range unknown {
		if t.settled >= since && t.call <= last {
			g.mayBeRetaken(max(t.call, g.sent), exemptUnknownOutcome)
			g.kept = min(g.kept, t.call)
			g.reacquired, g.mayEndEarly = g.reacquired || t.call <= g.ok, true
		}
	}
}

// proof returns what a successful release of g proves.
func (g *grant) proof(p *history.Promises) history.ReleaseProof {
	if g.mayEndEarly {
		return min(p.Release, history.ReleaseProvesGone)
	}
	return p.Release
}

// orNever returns t, or never if it is unset.
func orNever(t int64) int64 {
	if t == unset {
		return never
	}
	return t
}

// orForever returns d in a form that can be added to a time: Forever becomes never.
func orForever(d time.Duration) int64 {
	if d >= history.Forever {
		return never
	}
	return int64(d)
}

// earliest returns the earliest of the times that are set, or unset.
func earliest(times ...int64) int64 {
	first := unset
	for _, t := range times {
		if t != unset && (first == unset || t < first) {
			first = t
		}
	}
	return first
}

// period is a closed interval of true time.
type period struct{ from, to int64 }

// nextTamper returns the first external modification of the record at or after the given time, or
// unset.
func (l *lockIndex) nextTamper(at int64) int64 {
	if k := l.epoch(at); k < len(l.tampered) {
		return l.tampered[k]
	}
	return unset
}

// epoch returns the number of external modifications of the record before the given time. Tokens
// and data are comparable only within one epoch.
func (l *lockIndex) epoch(at int64) int {
	k, _ := slices.BinarySearch(l.tampered, at)
	return k
}

// inEpoch reports whether g was definitely granted in the given epoch.
func (l *lockIndex) inEpoch(g *grant, epoch int) bool {
	return l.epoch(g.sent) == epoch && l.epoch(g.ok+1) == epoch
}

// findDamage computes the periods in which the lock's record may not have been written by its
// clients. Each covers an external modification and the grants in flight at that time, and ends
// with the first exclusive grant requested after them.
func (x *index) findDamage(l *lockIndex) {
	l.damaged = l.damaged[:0]
	if len(l.tampered) == 0 {
		return
	}
	for _, at := range l.tampered {
		l.damaged = append(l.damaged, period{at, at})
	}
	for _, at := range l.grants {
		g := &x.grants[at]
		for k := l.epoch(g.sent); k < l.epoch(g.ok+1); k++ {
			l.damaged[k] = period{min(l.damaged[k].from, g.sent), g.ok}
		}
	}
	repaired := x.writersAfter(l, false)
	for k := range l.damaged {
		l.damaged[k].to = repaired(l.damaged[k].to)
	}
}

// damagedDuring reports whether an external modification may have affected a lock in [from, to].
func (x *index) damagedDuring(lock string, from, to int64) bool {
	all := x.locks[x.byName[lock]].damaged
	k := sort.Search(len(all), func(k int) bool { return all[k].to >= from })
	return k < len(all) && all[k].from <= to
}
