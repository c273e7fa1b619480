package linearizability

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
)

// hold is one grant, or one acquire that may have been granted, as the search for an
// order sees it: it takes the lock at some time from takeLo to takeHi, and ends at
// some time from endLo to endHi, but not inside the gap.
//
//	takeLo      takeHi    endLo   gapLo  gapHi      endHi
//	  |- - -take- - -|      |- -end- -|xxxx|- -end- - -|
//
// A release that succeeded must be the end. Otherwise the hold ends because the lease
// expires or because an indeterminate release took effect, and it may never end.
// Since it may end arbitrarily late, requiring an end is no restriction.
//
// Successful renewals are part of endLo: a grant never comes back, so it was held all
// the time up to its last renewal. A renewal that proved the loss is part of endHi.
type hold struct {
	takeLo, takeHi int64
	endLo, endHi   int64
	gapLo, gapHi   int64 // gapLo is never where there is no gap
	// over is the time by which an answer shows that it had ended, never if none does.
	// An answer requested at the very moment of the take does not count: it may come
	// before the take in an order.
	over  int64
	token uint64
	// grant is its position in the index; -1 for an indeterminate acquire, whose try is at.
	grant, at int32
	client    int32
	mode      history.Mode
	again     bool // it may be the lease that its client already had

	// Set by schedule.
	take, end int64
}

// hold derives the intervals of a grant. Where something is unknown, the intervals of
// operations become longer, never shorter.
func (g *grant) hold(at int32, p *history.Promises) hold {
	expiry := g.expiry
	s := hold{takeLo: g.sent, takeHi: g.ok, endLo: expiry, endHi: never, gapLo: never, gapHi: never, over: never,
		token: g.token, grant: at, at: -1, client: g.client, mode: g.mode, again: g.again}
	if g.merged {
		// From here on its client holds the lock by another grant, and an answer about
		// one may apply to both.
		s.endLo = max(g.sent, min(expiry, g.retaken, orNever(g.release)))
		return s
	}
	switch g.releasePhase {
	case history.OK:
		switch g.proof(p) {
		case history.ReleaseProvesHeld:
			s.endLo, s.endHi = max(g.release, g.extended), g.released
		case history.ReleaseProvesGone:
			s.endLo, s.endHi = max(g.extended, min(g.release, expiry)), g.released
		default:
			s.endLo = max(g.extended, min(g.release, expiry))
		}
	case history.Fail:
		// An earlier attempt of the same release may have ended the grant.
		s.endLo = max(g.extended, min(g.release, expiry))
		if g.answeredByLock(p) {
			s.endHi = g.released
		}
	case history.Info, history.Invoke:
		if g.releaseUntil >= 0 {
			s.endLo = max(g.extended, min(g.release, expiry))
		}
		if g.releaseUntil > 0 && g.releaseUntil < expiry {
			s.gapLo, s.gapHi = g.releaseUntil, expiry
		}
	}
	if g.releasePhase == history.OK && s.endHi < never || g.release > g.ok {
		s.over = s.endHi
	}
	if g.renewFail != unset {
		s.endHi = min(s.endHi, g.renewFail)
		if g.renewFailCall > g.ok {
			s.over = min(s.over, g.renewFail)
		}
	}
	return s
}

// ending is when a hold can end.
type ending struct {
	lo, hi int64
}

// ties returns the alternative ends of a hold that took the lock at the very moment of
// its answer. A renewal or release called at that same moment that failed may precede
// the take in an order, and then says nothing about the end.
func (g *grant) ties(h *hold, p *history.Promises) []ending {
	if g.merged {
		return nil
	}
	renew := g.renewFail != unset && g.renewFailCall <= g.ok
	release := g.releasePhase == history.Fail && g.release <= g.ok && g.answeredByLock(p)
	if !renew && !release {
		return nil
	}
	without := func(renewToo, releaseToo bool) ending {
		e := ending{lo: h.endLo, hi: never}
		if releaseToo {
			e.lo = max(g.extended, g.expiry)
		} else {
			e.hi = g.releasedBy(p)
		}
		if g.renewFail != unset && !renewToo {
			e.hi = min(e.hi, g.renewFail)
		}
		return e
	}
	var all []ending
	if renew {
		all = append(all, without(true, false))
	}
	if release {
		all = append(all, without(false, true))
	}
	if renew && release {
		all = append(all, without(true, true))
	}
	return all
}

// releasedBy returns the time by which the answer to a release proves that the grant
// had ended, or never if it proves nothing.
func (g *grant) releasedBy(p *history.Promises) int64 {
	switch {
	case g.releasePhase == history.Fail && g.answeredByLock(p):
		return g.released
	case g.releasePhase == history.OK && g.proof(p) == history.ReleaseProvesHeld:
		return g.released
	case g.releasePhase == history.OK && g.proof(p) == history.ReleaseProvesGone:
		return max(g.extended, g.released)
	}
	return never
}

// answeredByLock reports whether a failed release must be the store's answer, because
// the lease was not yet over by the client's own clock.
func (g *grant) answeredByLock(p *history.Promises) bool {
	return g.released < g.extended+orForever(p.ShortestBelief) && (g.expire == unset || g.expire > g.released)
}

// indeterminate returns the hold that an acquire with an unknown outcome may have led
// to. It may end at any time: a lock that abandons an acquire may release in the
// background what it took.
func (t *try) indeterminate(at int32) hold {
	s := hold{takeLo: t.call, takeHi: never, endLo: t.call, endHi: never,
		gapLo: never, gapHi: never, over: never, grant: -1, at: at, client: t.client, mode: t.mode}
	if t.until > 0 {
		s.takeHi = t.until
	}
	return s
}

// lockPart is the part of one lock's history that is being judged: its grants in
// the order in which they are tried, the indeterminate acquires, and the answers that
// name a holder.
type lockPart struct {
	holds         []hold
	indeterminate []hold
	named         []naming
	tokens        bool
	// ordered: the tokens allow only one order, that of holds. Otherwise holds are in
	// the order of their answers.
	ordered bool
	// before holds the tokens that this part starts from.
	before tokens
	// ties are, by grant, the alternative ends of a hold that took the lock at takeHi.
	// Only searchPartOf sets them.
	ties map[int32][]ending

	lastNamed []int64 // per client, scratch
}

// tokens are the greatest that a lock has issued: to any holder, and to a writer.
type tokens struct {
	any, exclusive uint64
}

// next reports whether a grant with this token may come next, and returns the tokens
// after it. An unknown token of a lock that has tokens is taken as the smallest
// possible one. A grant that may be a lease its client already had (again) may carry the
// same token.
func (t tokens) next(token uint64, mode history.Mode, again bool) (tokens, bool) {
	switch {
	case again && token != 0 && token == t.any:
		return t, true
	case token == 0 && mode == history.Shared:
		token = max(t.any, t.exclusive+1)
	case token == 0:
		token = t.any + 1
	case token < t.any, token <= t.exclusive, token == t.any && mode == history.Exclusive:
		return t, false
	}
	t.any = token
	if mode == history.Exclusive {
		t.exclusive = token
	}
	return t, true
}

// naming is an answer that names a holder: that client held the lock at some time from
// lo to hi.
type naming struct {
	lo, hi int64
	client int32 // the holder named
	at     int32 // try
}

// partOf derives one lock's holds. If all tokens are known they allow only one order;
// otherwise the order of the answers is tried.
func (x *index) partOf(part *lockPart, lock int32, p *history.Params) {
	l := &x.locks[lock]
	part.holds, part.indeterminate, part.named = part.holds[:0], part.indeterminate[:0], part.named[:0]
	part.tokens, part.before = p.Promises.Tokens && len(l.tampered) == 0, tokens{}
	all := part.tokens
	part.holds = slices.Grow(part.holds, len(l.grants))
	for _, at := range l.grants {
		g := &x.grants[at]
		all = all && g.token != 0
		part.holds = append(part.holds, g.hold(at, &p.Promises))
	}
	part.reserve(l.tries)
	for at := range l.tries {
		t := &l.tries[at]
		switch {
		case t.failed && t.holder < 0:
		case t.failed:
			part.named = append(part.named, naming{lo: t.call, hi: t.ret, client: t.holder, at: int32(at)})
		default:
			part.indeterminate = append(part.indeterminate, t.indeterminate(int32(at)))
		}
	}
	part.ordered = all
	if all {
		byToken := func(a, b hold) int {
			return cmp.Or(cmp.Compare(a.token, b.token), cmp.Compare(a.takeHi, b.takeHi))
		}
		if !slices.IsSortedFunc(part.holds, byToken) {
			slices.SortStableFunc(part.holds, byToken)
		}
	}
}

// reserve makes room for the tries of a long history.
func (part *lockPart) reserve(tries []try) {
	indeterminate, named := 0, 0
	for i := range tries {
		switch {
		case !tries[i].failed:
			indeterminate++
		case tries[i].holder >= 0:
			named++
		}
	}
	part.indeterminate, part.named = slices.Grow(part.indeterminate, indeterminate), slices.Grow(part.named, named)
}

// searchPartOf is partOf for a search: it removes answers that prove nothing and
// indeterminate acquires that explain nothing. greedyOrder does not need this: it
// assumes that no indeterminate acquire took effect, and an answer too many can only
// make it fail.
func (x *index) searchPartOf(part *lockPart, lock int32, p *history.Params) {
	x.partOf(part, lock, p)
	part.ties = nil
	for i := range part.holds {
		h := &part.holds[i]
		if all := x.grants[h.grant].ties(h, &p.Promises); all != nil {
			if part.ties == nil {
				part.ties = map[int32][]ending{}
			}
			part.ties[h.grant] = all
		}
	}
	part.pruneUnderWay(x, &x.locks[lock])
	part.pruneExplained()
	part.pruneIndeterminate()
}
