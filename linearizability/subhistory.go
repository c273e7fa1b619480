package linearizability

import (
	"cmp"
	"slices"
	"sort"

	"github.com/lockproof/lockproof/history"
)

// hold is a grant, or an acquire that may have been granted, as the search sees it. It takes the
// lock at some time in [takeLo, takeHi] and ends at some time in [endLo, endHi], but not inside
// the gap.
//
//	takeLo      takeHi    endLo   gapLo  gapHi      endHi
//	  |- - -take- - -|      |- -end- -|xxxx|- -end- - -|
//
// A successful release must be the end. Otherwise the hold ends when the lease expires or an
// indeterminate release takes effect, or never. Since it may end arbitrarily late, requiring an
// end loses no generality.
//
// Successful renewals raise endLo: a lost grant never comes back, so it was held continuously up
// to its last renewal. A renewal that proved the loss lowers endHi.
type hold struct {
	takeLo, takeHi int64
	endLo, endHi   int64
	gapLo, gapHi   int64 // gapLo is never if there is no gap
	// endedBy is the time by which a response shows that the hold had ended, or never. A call
	// invoked at the instant of the take does not count, because it may be linearized first.
	endedBy int64
	token   uint64
	// grant is the position in index.grants. For an indeterminate acquire it is -1, and attempt
	// is the position in lockIndex.attempts.
	grant, attempt int32
	client         int32
	mode           history.Mode
	reacquired     bool // the client may have held this lease already

	// Set by schedule.
	take, end int64
}

// hold derives the intervals of a grant. Uncertainty only ever widens them.
func (g *grant) hold(at int32, p *history.Promises) hold {
	expiry := g.expiry
	s := hold{takeLo: g.sent, takeHi: g.ok, endLo: expiry, endHi: never, gapLo: never, gapHi: never, endedBy: never,
		token: g.token, grant: at, attempt: -1, client: g.client, mode: g.mode, reacquired: g.reacquired}
	if g.merged {
		// From here on its client holds the lock through another grant, and a response about one
		// may apply to both.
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
		if g.releaseFailedInStore(p) {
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
		s.endedBy = s.endHi
	}
	if g.renewFail != unset {
		s.endHi = min(s.endHi, g.renewFail)
		if g.renewFailCall > g.ok {
			s.endedBy = min(s.endedBy, g.renewFail)
		}
	}
	return s
}

// endRange is the interval in which a hold can end.
type endRange struct {
	lo, hi int64
}

// ties returns the alternative ends of a hold that took the lock at the instant its acquire
// returned. A failed renewal or release invoked at that same instant may be linearized before the
// take, and then says nothing about the end.
func (g *grant) ties(h *hold, p *history.Promises) []endRange {
	if g.merged {
		return nil
	}
	renew := g.renewFail != unset && g.renewFailCall <= g.ok
	release := g.releasePhase == history.Fail && g.release <= g.ok && g.releaseFailedInStore(p)
	if !renew && !release {
		return nil
	}
	without := func(renewToo, releaseToo bool) endRange {
		e := endRange{lo: h.endLo, hi: never}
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
	var all []endRange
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

// releasedBy returns the time by which the response to a release proves that the grant had ended,
// or never if it proves nothing.
func (g *grant) releasedBy(p *history.Promises) int64 {
	switch {
	case g.releasePhase == history.Fail && g.releaseFailedInStore(p):
		return g.released
	case g.releasePhase == history.OK && g.proof(p) == history.ReleaseProvesHeld:
		return g.released
	case g.releasePhase == history.OK && g.proof(p) == history.ReleaseProvesGone:
		return max(g.extended, g.released)
	}
	return never
}

// releaseFailedInStore reports whether the failure of a release must have come from the store,
// because the lease had not yet expired locally.
func (g *grant) releaseFailedInStore(p *history.Promises) bool {
	return g.released < g.extended+orForever(p.ShortestBelief) && (g.expire == unset || g.expire > g.released)
}

// indeterminate returns the hold that an acquire with an unknown outcome may have produced. It
// may end at any time, because a lock may release an abandoned acquire in the background.
func (t *attempt) indeterminate(at int32) hold {
	s := hold{takeLo: t.call, takeHi: never, endLo: t.call, endHi: never,
		gapLo: never, gapHi: never, endedBy: never, grant: -1, attempt: at, client: t.client, mode: t.mode}
	if t.until > 0 {
		s.takeHi = t.until
	}
	return s
}

// subhistory is the history of one lock, or a segment of it: its grants in the order in which
// they are tried, its indeterminate acquires, and its observations.
type subhistory struct {
	holds         []hold
	indeterminate []hold
	observed      []observation
	tokens        bool
	// ordered means that the tokens allow only one order, that of holds. Otherwise holds are in
	// order of return.
	ordered bool
	// before is the token state at the start of the subhistory.
	before tokenState
	// ties are, by grant, the alternative ends of a hold that took the lock at takeHi.
	// Only projectPruned sets them.
	ties map[int32][]endRange

	lastObserved []int64 // per client, scratch
}

// tokenState holds the greatest tokens that a lock has issued, to any holder and to a writer.
type tokenState struct {
	any, exclusive uint64
	writer         int32 // the client that got exclusive
}

// next reports whether a grant with this token may come next, and returns the state after it. An
// unknown token (0) is assumed to be the smallest possible one. A reacquired lease may keep its
// token, but that of another writer is not its own.
func (t tokenState) next(client int32, token uint64, mode history.Mode, reacquired bool) (tokenState, bool) {
	switch {
	case reacquired && token != 0 && token == t.any && (token > t.exclusive || client == t.writer):
	case token == 0 && mode == history.Shared:
		token = max(t.any, t.exclusive+1)
	case token == 0:
		token = t.any + 1
	case token < t.any, token <= t.exclusive, token == t.any && mode == history.Exclusive:
		return t, false
	}
	t.any = token
	if mode == history.Exclusive {
		t.exclusive, t.writer = token, client
	}
	return t, true
}

// observation is a response that reports a holder: that client held the lock at some time in [lo,
// hi].
type observation struct {
	lo, hi  int64
	client  int32 // the reported holder
	attempt int32 // position in lockIndex.attempts
}

// project fills sub with the history of one lock. If all tokens are known, the holds are sorted
// by token; otherwise they stay in order of return.
func (x *index) project(sub *subhistory, lock int32, p *history.Params) {
	l := &x.locks[lock]
	sub.holds, sub.indeterminate, sub.observed = sub.holds[:0], sub.indeterminate[:0], sub.observed[:0]
	sub.tokens, sub.before = p.Promises.Tokens && len(l.tampered) == 0, tokenState{}
	all := sub.tokens
	sub.holds = slices.Grow(sub.holds, len(l.grants))
	for _, at := range l.grants {
		g := &x.grants[at]
		all = all && g.token != 0
		sub.holds = append(sub.holds, g.hold(at, &p.Promises))
	}
	sub.reserve(l.attempts)
	for at := range l.attempts {
		t := &l.attempts[at]
		switch {
		case t.failed && t.holder < 0:
		case t.failed:
			sub.observed = append(sub.observed, observation{lo: t.call, hi: t.ret, client: t.holder, attempt: int32(at)})
		default:
			sub.indeterminate = append(sub.indeterminate, t.indeterminate(int32(at)))
		}
	}
	sub.ordered = all
	if all {
		byToken := func(a, b hold) int {
			return cmp.Or(cmp.Compare(a.token, b.token), cmp.Compare(a.takeHi, b.takeHi))
		}
		if !slices.IsSortedFunc(sub.holds, byToken) {
			slices.SortStableFunc(sub.holds, byToken)
		}
	}
}

// reserve preallocates for the attempts of a long history.
func (sub *subhistory) reserve(attempts []attempt) {
	indeterminate, observed := 0, 0
	for i := range attempts {
		switch {
		case !attempts[i].failed:
			indeterminate++
		case attempts[i].holder >= 0:
			observed++
		}
	}
	sub.indeterminate, sub.observed = slices.Grow(sub.indeterminate, indeterminate), slices.Grow(sub.observed, observed)
}

// projectPruned is like project, but removes observations that prove nothing and indeterminate
// acquires that explain nothing. greedyOrder does not need this: it assumes that no indeterminate
// acquire took effect, and an extra observation can only make it fail.
func (x *index) projectPruned(sub *subhistory, lock int32, p *history.Params) {
	x.project(sub, lock, p)
	sub.ties = nil
	for i := range sub.holds {
		h := &sub.holds[i]
		if all := x.grants[h.grant].ties(h, &p.Promises); all != nil {
			if sub.ties == nil {
				sub.ties = map[int32][]endRange{}
			}
			sub.ties[h.grant] = all
		}
	}
	sub.pruneInFlight(x, &x.locks[lock])
	sub.pruneExplained()
	sub.pruneIndeterminate()
}

// after returns the greatest tokens after all holds.
func (t tokenState) after(holds []hold) tokenState {
	for i := range holds {
		s := &holds[i]
		t.any = max(t.any, s.token)
		if s.mode == history.Exclusive && s.token > t.exclusive {
			t.exclusive, t.writer = s.token, s.client
		}
	}
	return t
}

// pruneInFlight removes the observations of a client whose own acquire was in flight at the time.
// That acquire may have taken the lock without knowing, because the response was lost, and kept
// retrying after the lease expired. Its final outcome therefore says nothing about what it held
// in between. If it never returned, it is an indeterminate acquire.
//
//	c1  |--acquire-----(taken, reply lost)-----(expired)------ok--|
//	c2                     |-acquire: fail, c1 has it-|
func (sub *subhistory) pruneInFlight(x *index, l *lockIndex) {
	if len(sub.observed) == 0 {
		return
	}
	type acquire struct {
		client    int32
		call, ret int64
	}
	all := make([]acquire, 0, len(l.grants)+len(l.attempts))
	for _, at := range l.grants {
		g := &x.grants[at]
		all = append(all, acquire{g.client, g.invoke, g.ok})
	}
	for i := range l.attempts {
		t := &l.attempts[i]
		if t.inspect {
			continue
		}
		all = append(all, acquire{t.client, t.call, t.finished})
	}
	slices.SortFunc(all, func(a, b acquire) int { return cmp.Compare(b.ret, a.ret) })
	slices.SortFunc(sub.observed, func(a, b observation) int { return cmp.Compare(b.lo, a.lo) })
	// asked is, per client, the earliest invoke among its acquires that end at or after lo. If
	// that is at most hi, one of them was in flight.
	asked := map[int32]int64{}
	k := 0
	kept := sub.observed[:0]
	for _, n := range sub.observed {
		for ; k < len(all) && all[k].ret >= n.lo; k++ {
			if call, ok := asked[all[k].client]; !ok || all[k].call < call {
				asked[all[k].client] = all[k].call
			}
		}
		if call, ok := asked[n.client]; !ok || call > n.hi {
			kept = append(kept, n)
		}
	}
	x.tally[exemptMayBeHeld] += len(sub.observed) - len(kept)
	sub.observed = kept
	slices.SortFunc(sub.observed, func(a, b observation) int { return cmp.Compare(a.attempt, b.attempt) })
}

// pruneExplained removes the observations that hold in every linearization, because a grant of
// the observed client has taken the lock by then and cannot have ended yet.
func (sub *subhistory) pruneExplained() {
	if len(sub.observed) == 0 {
		return
	}
	taken := make([]int32, len(sub.holds))
	for i := range taken {
		taken[i] = int32(i)
	}
	slices.SortFunc(taken, func(a, b int32) int { return cmp.Compare(sub.holds[a].takeHi, sub.holds[b].takeHi) })
	slices.SortFunc(sub.observed, func(a, b observation) int { return cmp.Compare(a.hi, b.hi) })
	lasts := map[int32]int64{} // for each client, the earliest end of its grants taken by hi
	k := 0
	kept := sub.observed[:0]
	for _, n := range sub.observed {
		for ; k < len(taken) && sub.holds[taken[k]].takeHi <= n.hi; k++ {
			s := &sub.holds[taken[k]]
			if end, ok := lasts[s.client]; !ok || end < s.endLo {
				lasts[s.client] = s.endLo
			}
		}
		if end, ok := lasts[n.client]; !ok || end < n.lo {
			kept = append(kept, n)
		}
	}
	sub.observed = kept
	slices.SortFunc(sub.observed, func(a, b observation) int { return cmp.Compare(a.attempt, b.attempt) })
}

// pruneIndeterminate removes the indeterminate acquires that explain no observation. Unless its
// client is observed, one that took effect can only block other grants, and it need not take
// effect after the last such observation.
func (sub *subhistory) pruneIndeterminate() {
	if len(sub.indeterminate) == 0 {
		return
	}
	sub.lastObserved = sub.lastObserved[:0]
	for i := range sub.observed {
		n := &sub.observed[i]
		for len(sub.lastObserved) <= int(n.client) {
			sub.lastObserved = append(sub.lastObserved, unset)
		}
		sub.lastObserved[n.client] = max(sub.lastObserved[n.client], n.hi)
	}
	sub.indeterminate = slices.DeleteFunc(sub.indeterminate, func(m hold) bool {
		return int(m.client) >= len(sub.lastObserved) || sub.lastObserved[m.client] < m.takeLo
	})
	for i := range sub.indeterminate {
		m := &sub.indeterminate[i]
		m.takeHi = min(m.takeHi, sub.lastObserved[m.client])
	}
}

// split cuts sub wherever no operation is in flight and the lock is definitely free, so that each
// segment can be checked on its own. A segment starts from the greatest token before it. If any
// token is missing, that is unknown, and there is only one segment.
func (sub *subhistory) split() []*subhistory {
	if sub.tokens && slices.ContainsFunc(sub.holds, func(s hold) bool { return s.token == 0 }) {
		return []*subhistory{sub}
	}
	type item struct {
		from, to int64
		index    int
		of       uint8 // 0 hold, 1 indeterminate acquire, 2 observation
	}
	bound := sub.freeBy()
	items := make([]item, 0, len(sub.holds)+len(sub.indeterminate)+len(sub.observed))
	for i := range sub.holds {
		s := &sub.holds[i]
		items = append(items, item{s.takeLo, max(min(s.endedBy, bound(s)), s.takeHi), i, 0})
	}
	for i := range sub.indeterminate {
		m := &sub.indeterminate[i]
		items = append(items, item{m.takeLo, max(bound(m), m.takeHi), i, 1})
	}
	for i := range sub.observed {
		items = append(items, item{sub.observed[i].lo, sub.observed[i].hi, i, 2})
	}
	slices.SortStableFunc(items, func(a, b item) int { return cmp.Compare(a.from, b.from) })
	segment := make([]int, len(sub.holds))
	var segments []*subhistory
	end := int64(-1)
	for _, it := range items {
		if it.from > end {
			segments = append(segments, &subhistory{tokens: sub.tokens, ordered: sub.ordered, ties: sub.ties})
		}
		end = max(end, it.to)
		last := segments[len(segments)-1]
		switch it.of {
		case 0:
			segment[it.index] = len(segments) - 1
		case 1:
			last.indeterminate = append(last.indeterminate, sub.indeterminate[it.index])
		case 2:
			last.observed = append(last.observed, sub.observed[it.index])
		}
	}
	for i, s := range sub.holds {
		segments[segment[i]].holds = append(segments[segment[i]].holds, s)
	}
	before := sub.before
	for _, p := range segments {
		p.before = before
		before = before.after(p.holds)
	}
	return segments
}

// freeBy returns a function from a hold to a time by which it has ended in every linearization:
// the return of a conflicting grant that was requested after the hold's own return.
func (sub *subhistory) freeBy() func(*hold) int64 {
	byCall := make([]int32, len(sub.holds))
	for i := range byCall {
		byCall[i] = int32(i)
	}
	slices.SortFunc(byCall, func(a, b int32) int { return cmp.Compare(sub.holds[a].takeLo, sub.holds[b].takeLo) })
	all, writers := make([]int64, len(byCall)+1), make([]int64, len(byCall)+1)
	all[len(byCall)], writers[len(byCall)] = never, never
	for k := len(byCall) - 1; k >= 0; k-- {
		s := &sub.holds[byCall[k]]
		all[k], writers[k] = min(all[k+1], s.takeHi), writers[k+1]
		if s.mode == history.Exclusive {
			writers[k] = min(writers[k], s.takeHi)
		}
	}
	return func(s *hold) int64 {
		k := sort.Search(len(byCall), func(k int) bool { return sub.holds[byCall[k]].takeLo > s.takeHi })
		if s.mode == history.Shared {
			return writers[k]
		}
		return all[k]
	}
}
