package linearizability

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
)

// belief is a belief that ended by the holder's clock and was resumed later.
type belief struct {
	from, to        int64
	grant           int32
	endAt, resumeAt int32 // events
}

// resume is called when a holder considers its lease valid again.
func (x *index) resume(i int, e *history.Event, g *grant, at int32) error {
	if g.endOp != history.OpExpire || g.lost != unset || g.release != unset || g.crash != unset {
		return malformed(i, e, "grant %d did not end by its holder's own clock", g.id)
	}
	x.beliefs = append(x.beliefs, belief{from: g.believes, to: g.beliefEnd, grant: at, endAt: g.endAt, resumeAt: int32(i)})
	g.believes, g.beliefEnd, g.endAt, g.endOp, g.expire = e.At, never, -1, history.OpInvalid, unset
	g.believingAt = int32(len(x.believing[e.Client]))
	x.believing[e.Client] = append(x.believing[e.Client], at)
	return nil
}

// endsBelief reports whether a belief in g ended with event i.
func (x *index) endsBelief(i int, g *grant) bool {
	if g.endAt == int32(i) {
		return true
	}
	k, found := slices.BinarySearchFunc(x.beliefs, int32(i), func(b belief, at int32) int { return cmp.Compare(b.endAt, at) })
	return found && x.beliefs[k].endAt == int32(i)
}

// leases derives the earliest time at which each grant may have ended without its release:
// after the shortest lease promised, when the record was changed from outside, or through
// another call of its own client.
func (x *index) leases(p *history.Params) {
	slices.SortFunc(x.beliefs, func(a, b belief) int { return cmp.Compare(a.endAt, b.endAt) })
	lease := orForever(p.Promises.ShortestLease)
	lost := slices.Concat(x.lost, p.Disturbed)
	slices.SortFunc(lost, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	for i := range x.locks {
		l := &x.locks[i]
		x.findDamage(l)
		x.settle(l, p, lost)
		for _, at := range l.grants {
			g := &x.grants[at]
			g.expiry = min(never, g.extended+lease)
			if g.tampered = l.tamperedFrom(g.extended); g.tampered != unset && g.tampered <= x.lastAnswer(g) {
				g.mayEnd(g.tampered, exemptTampered)
			}
		}
		if !p.Promises.NoRetake {
			x.retakes(l, &p.Promises)
		}
	}
}

// settle bounds the time in which the acquires and releases of a lock that have an unknown
// outcome may affect other calls: for one TTL of undisturbed time after the caller stopped
// waiting. If the history does not say who was disturbed, the client counts as disturbed until
// its next grant or HealAt, whichever is first. Without a TTL the bound is its next grant.
func (x *index) settle(l *lockIndex, p *history.Params, lost []history.Interval) {
	settled := func(client int32, from int64) int64 {
		switch {
		case p.TTL == 0:
			from = x.reconnected(l, client, from, x.end)
		case len(p.Disturbed) == 0:
			from = x.reconnected(l, client, from, int64(p.HealAt))
		}
		return running(lost, int(client), from, int64(p.TTL)+x.late)
	}
	for i := range l.tries {
		if t := &l.tries[i]; !t.failed {
			from := max(t.answered, t.until)
			if t.retAt < 0 {
				from = x.abandoned(l, t.callAt, t.gaveUp)
			}
			t.settled = settled(t.client, from)
		}
	}
	for _, at := range l.grants {
		switch g := &x.grants[at]; {
		case g.releasePhase == history.Invoke:
			g.releaseSettled = settled(g.client, x.abandoned(l, g.releaseAt, -1))
		case g.releasePhase != history.Info:
			g.releaseSettled = g.released
		case g.releaseUntil == 0:
			g.releaseSettled = settled(g.client, g.released)
		default:
			g.releaseSettled = g.releaseUntil
		}
	}
}

// abandoned returns when the caller of a call that never returned stopped waiting for it. For a
// call that is open at the end of the history, that is its give-up or else its client's next
// grant: otherwise one stuck call would excuse all later grants of that client.
func (x *index) abandoned(l *lockIndex, invoke, gaveUp int32) int64 {
	if crash := x.crashAfter(invoke); crash >= 0 || x.partial {
		return x.timeOrEnd(crash)
	}
	if gaveUp >= 0 {
		return x.h[gaveUp].At
	}
	return x.reconnected(l, int32(x.h[invoke].Client), x.h[invoke].At, x.end)
}

// reconnected returns when a client was first granted a lock that it requested at from or
// later, but no time after limit or before from.
func (x *index) reconnected(l *lockIndex, client int32, from, limit int64) int64 {
	for _, at := range l.grants[x.answeredBefore(l, from):] {
		g := &x.grants[at]
		if g.ok >= limit {
			break
		}
		if g.client == client && g.sent >= from {
			x.reconnects = append(x.reconnects, at)
			return g.ok
		}
	}
	return max(from, limit)
}

// lastAnswer returns the time of the last answer about a grant that was released, after which
// nothing can excuse it. For other grants it returns never.
func (x *index) lastAnswer(g *grant) int64 {
	if g.releasePhase != history.OK {
		return never
	}
	return max(g.released, x.confirmed(g))
}

// confirmed returns when the request sent at g.extended was answered.
func (x *index) confirmed(g *grant) int64 { return x.h[max(g.okAt, g.renewedAt)].At }

// mayEnd notes that something other than its release may have ended g from a given time on.
func (g *grant) mayEnd(from int64, why exemption) {
	g.doubted(from, why)
	g.expiry, g.loose = min(g.expiry, from), true
}

// mayBeRetaken notes that g's client may have acquired the same lease again from a given time on.
func (g *grant) mayBeRetaken(from int64, why exemption) {
	g.doubted(from, why)
	g.retaken = min(orNever(g.retaken), from)
}

// doubted records the reason for a doubt that begins while g would otherwise exclude others.
func (g *grant) doubted(from int64, why exemption) {
	if from < min(g.expiry, orNever(g.retaken), orNever(g.release)) {
		g.doubt = why
	}
}

// retakes finds the grants that may be a lease that their client already had. From then on
// the two are one lease: a release of the older grant may end the newer one too.
//
//	grant 1  |======= paused ... - - - - release|
//	grant 2                |=====================?
func (x *index) retakes(l *lockIndex, p *history.Promises) {
	grants, unknown := map[int32][]*grant{}, map[int32][]*try{}
	for _, at := range l.grants {
		g := &x.grants[at]
		grants[g.client] = append(grants[g.client], g)
	}
	for i := range l.tries {
		if t := &l.tries[i]; !t.failed {
			unknown[t.client] = append(unknown[t.client], t)
		}
	}
	for client, own := range grants { // clients do not affect each other, so any order will do
		var older []*grant // may be the same lease as g, and have a release that may affect it
		firstSent := firstRequests(own)
		for k, g := range own {
			older = slices.DeleteFunc(older, func(o *grant) bool { return o.releaseSettled < firstSent[k] })
			over := k+1 == len(own) || g.releasePhase == history.OK && p.Release >= history.ReleaseProvesGone && x.releasedBefore(g, own[k+1])
			if !over {
				g.mayBeRetaken(own[k+1].sent, exemptOwnLease)
				own[k+1].again = true
			}
			// A successful renewal clears the doubts before it, unless it may have renewed a
			// lease that the client acquired since.
			x.ownCalls(g, g.extended, older, unknown[client])
			if orNever(g.retaken) <= x.confirmed(g) {
				x.ownCalls(g, g.sent, older, unknown[client])
			}
			// A retake after the last answer about g may end it, but casts no doubt on the answers.
			if g.merged = orNever(g.retaken) <= max(x.confirmed(g), g.renewFail, g.released); !g.merged {
				g.expiry = min(g.expiry, orNever(g.retaken))
			}
			if older = append(older, g); over {
				older = older[:0] // that lease ended, with all its grants
			}
		}
	}
}

// firstRequests returns, for each k, the earliest request among grants[k:].
func firstRequests(grants []*grant) []int64 {
	first, at := make([]int64, len(grants)), never
	for k, g := range slices.Backward(grants) {
		at = min(at, g.sent)
		first[k] = at
	}
	return first
}

// releasedBefore reports whether the release of older was answered before g was requested. The
// calls of one process are ordered even if they have the same timestamp.
func (x *index) releasedBefore(older, g *grant) bool {
	if older.releasePhase != history.OK && older.releasePhase != history.Fail {
		return false
	}
	sequential := older.releaseAt < g.invokeAt && x.h[older.releaseAt].Process == x.h[g.invokeAt].Process
	return older.released < g.sent || older.released == g.sent && sequential
}

// ownCalls lets g end early because of calls of its client that may take effect at since or
// later: the release of an older grant, or an acquire with an unknown outcome, which may take
// the same lease and release it in the background.
func (x *index) ownCalls(g *grant, since int64, older []*grant, unknown []*try) {
	last := x.lastAnswer(g)
	for _, o := range older {
		if o.releaseSettled >= since && o.release <= last && !x.releasedBefore(o, g) {
			g.mayEnd(max(o.release, g.sent), exemptOwnLease)
		}
	}
	for _, t := range unknown {
		if t.settled >= since && t.call <= last {
			g.mayBeRetaken(max(t.call, g.sent), exemptUnknownOutcome)
			g.again, g.loose = g.again || t.call <= g.ok, true
		}
	}
}

// proof returns what a successful release of g proves.
func (g *grant) proof(p *history.Promises) history.ReleaseProof {
	if g.loose {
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
