package linearizability

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// This file is a test oracle: a slow, independent linearizability checker that works directly on
// the events. It shares only the history types with the real one, and restates the semantics from
// the package comment and the documentation of history.Event.

// oracleOp is an operation that took effect at one instant in [lo, hi].
type oracleOp struct {
	kind     string // take, indeterminate, held, gone, release, end, expiry, named
	lo, hi   int64
	grant    int64 // negative for an indeterminate acquire
	client   int
	mode     history.Mode
	token    uint64
	optional bool
	// returned is when a release with a definite outcome returned, or 0. It ends no other grant later.
	returned int64
	// follows is a grant that the same process had released before it invoked this take, or 0.
	follows int64
}

// oracleForever is later than every time in the tests.
const oracleForever = int64(1) << 50

// oracleGrant collects the events of one grant.
type oracleGrant struct {
	take              oracleOp
	extended          int64
	expire            int64 // -1: none
	renewCall         int64
	fails             []oracleOp // renewals that reported a loss
	held              []oracleOp
	release, released int64
	releasePhase      history.Phase
	releaseUntil      int64
	failedInStore     bool // a failure of the release cannot be due to local expiry
}

// oracleAcquire is one call, from its invoke until its caller stopped waiting.
type oracleAcquire struct {
	client   int
	from, to int64
	ended    history.Phase
	until    int64
	mode     history.Mode
	holder   int
	follows  int64
}

// oracleOps converts the events of one lock to operations.
func oracleOps(p history.Params, h history.Events) []oracleOp {
	lease, minHold := int64(p.Promises.ShortestLease), int64(p.Promises.ShortestHold)
	grants := map[int64]*oracleGrant{}
	var order []int64
	var acquires []*oracleAcquire
	open := map[int]*oracleAcquire{} // by process
	released := map[int]int64{}      // by process
	end := int64(p.End)
	for _, e := range h {
		end = max(end, e.At)
		g := grants[e.Grant]
		switch {
		case e.Op == history.OpAcquire && e.Phase == history.Invoke:
			open[e.Process] = &oracleAcquire{client: e.Client, from: e.At, mode: e.Mode, follows: released[e.Process]}
			acquires = append(acquires, open[e.Process])
		case e.Op == history.OpAcquire:
			a := open[e.Process]
			delete(open, e.Process)
			a.to, a.ended, a.until = e.At, e.Phase, appliedBy(e)
			if e.Holder != nil {
				a.holder = *e.Holder + 1
			}
			if e.Phase == history.OK {
				sent := max(a.from, e.NotBefore)
				grants[e.Grant] = &oracleGrant{extended: sent, expire: -1,
					take: oracleOp{kind: "take", lo: sent, hi: e.At, grant: e.Grant, client: e.Client, mode: e.Mode, token: e.Token}}
				grants[e.Grant].take.follows = a.follows
				order = append(order, e.Grant)
			}
		case e.Op == history.OpCrash:
			for process, a := range open {
				if a.client == e.Client {
					a.to, a.ended = e.At, history.Info
					delete(open, process)
				}
			}
		case e.Op == history.OpExpire:
			if g.expire < 0 {
				g.expire = e.At
			}
		case e.Op == history.OpRenew && e.Phase == history.Invoke:
			g.renewCall = e.At
		case e.Op == history.OpRenew && e.Phase == history.OK:
			sent := max(g.renewCall, e.NotBefore)
			g.extended = max(g.extended, sent)
			g.held = append(g.held, oracleOp{kind: "held", lo: sent, hi: e.At, grant: e.Grant, client: e.Client})
		case e.Op == history.OpRenew && e.Phase == history.Fail:
			if e.At < g.extended+minHold {
				g.fails = append(g.fails, oracleOp{kind: "gone", lo: g.renewCall, hi: e.At, grant: e.Grant, client: e.Client})
			}
		case e.Op == history.OpRelease && e.Phase == history.Invoke:
			g.release, g.releasePhase = e.At, history.Invoke
		case e.Op == history.OpRelease:
			g.released, g.releasePhase, g.releaseUntil = e.At, e.Phase, appliedBy(e)
			if e.Phase != history.Info {
				released[e.Process] = e.Grant
			}
			g.failedInStore = e.At < g.extended+minHold
		}
	}
	for _, a := range open {
		a.to, a.ended = end, history.Info
	}
	var ops []oracleOp
	for _, id := range order {
		ops = append(ops, grants[id].ops(lease, p.Promises.Release)...)
	}
	return append(ops, oracleAttempts(acquires)...)
}

// ops returns the operations of one grant.
func (g *oracleGrant) ops(lease int64, proof history.ReleaseProof) []oracleOp {
	ops := append([]oracleOp{g.take}, g.held...)
	for _, f := range g.fails {
		if g.expire < 0 || f.hi < g.expire {
			ops = append(ops, f)
		}
	}
	over := oracleOp{kind: "end", hi: oracleForever, grant: g.take.grant, client: g.take.client, optional: true}
	expiry := over
	expiry.kind, expiry.lo = "expiry", g.extended+lease
	ops = append(ops, expiry)
	over.lo = g.release
	if g.releasePhase == history.OK || g.releasePhase == history.Fail {
		over.returned = g.released
	}
	switch g.releasePhase {
	case history.OK:
		switch proof {
		case history.ReleaseProvesHeld:
			over.kind, over.hi, over.optional = "release", g.released, false
		case history.ReleaseProvesGone:
			over.hi, over.optional = g.released, false
		}
		return append(ops, over)
	case history.Fail:
		if g.failedInStore && (g.expire < 0 || g.expire > g.released) {
			over.hi, over.optional = g.released, false
		}
		return append(ops, over)
	case history.Invoke:
		return append(ops, over)
	case history.Info:
		if g.releaseUntil > 0 {
			over.hi = g.releaseUntil
		}
		if g.releaseUntil >= 0 {
			ops = append(ops, over)
		}
	}
	return ops
}

// oracleAttempts returns the operations of the acquires that were not definitely granted.
func oracleAttempts(acquires []*oracleAcquire) []oracleOp {
	var ops []oracleOp
	for i, a := range acquires {
		switch {
		case a.ended == history.Info && a.until >= 0:
			m := oracleOp{kind: "indeterminate", lo: a.from, hi: oracleForever, grant: -int64(i) - 1, client: a.client, mode: a.mode, optional: true}
			if a.until > 0 {
				m.hi = a.until
			}
			back := m
			back.kind, back.hi = "end", oracleForever
			ops = append(ops, m, back)
		case a.ended == history.Fail && a.holder > 0:
			acquiring := slices.ContainsFunc(acquires, func(b *oracleAcquire) bool {
				never := b.ended == history.Info && b.until < 0
				return b.client == a.holder-1 && !never && b.from <= a.to && b.to >= a.from
			})
			if !acquiring {
				ops = append(ops, oracleOp{kind: "named", lo: a.from, hi: a.to, client: a.holder - 1})
			}
		}
	}
	return ops
}

// oracleState is the state of the lock and the set of operations applied.
type oracleState struct {
	done                   uint64 // operations
	now                    int64
	holders                []oracleOp // the takes of the current holders
	largest, largestWriter uint64     // tokens: of all, of writers
}

// oracleSearch is an exhaustive depth-first search.
type oracleSearch struct {
	ops    []oracleOp
	lease  int64
	tokens bool
	retake bool // a client may be granted its own lease again
	failed map[string]bool
	budget int
}

// oracleVerdict reports whether the history is linearizable, or Unknown if the search is too
// large.
func oracleVerdict(p history.Params, h history.Events) verdict.Status {
	s := &oracleSearch{ops: oracleOps(p, h), lease: int64(p.Promises.ShortestLease), tokens: p.Promises.Tokens, retake: !p.Promises.NoRetake, failed: map[string]bool{}, budget: 60_000}
	if len(s.ops) > 64 {
		return verdict.Unknown
	}
	found := s.from(oracleState{})
	switch {
	case found:
		return verdict.OK
	case s.budget <= 0:
		return verdict.Unknown
	}
	return verdict.Violation
}

func (s *oracleSearch) from(st oracleState) bool {
	left := false
	for i, op := range s.ops {
		if st.done&(1<<i) == 0 && !op.optional {
			left = true
			if op.hi < st.now {
				return false
			}
		}
	}
	if !left {
		return true
	}
	state := []int64{int64(st.done), st.now, int64(st.largest), int64(st.largestWriter)}
	for _, h := range st.holders {
		state = append(state, h.grant, h.lo)
	}
	packed, _ := binary.Append(nil, binary.LittleEndian, state) // cannot fail for []int64
	key := string(packed)
	if s.failed[key] || s.budget <= 0 {
		return false
	}
	s.budget--
	for i, op := range s.ops {
		for _, t := range st.holders {
			if op.kind == "expiry" && t.grant == op.grant {
				op.lo = max(op.lo, t.lo+s.lease)
			}
		}
		if st.done&(1<<i) != 0 || max(st.now, op.lo) > op.hi || s.retake && s.awaitsRelease(st, op) {
			continue
		}
		for _, next := range s.outcomes(st, op) {
			next.done, next.now = st.done|1<<i, max(st.now, op.lo)
			if s.from(next) {
				return true
			}
		}
	}
	s.failed[key] = true
	return false
}

// awaitsRelease reports whether a release that precedes op in its process has yet to take effect.
func (s *oracleSearch) awaitsRelease(st oracleState, op oracleOp) bool {
	for i, o := range s.ops {
		if o.grant == op.follows && (o.kind == "release" || o.kind == "end") && !o.optional && st.done&(1<<i) == 0 {
			return true
		}
	}
	return false
}

// outcomes returns the states that an operation may lead to. If a client may reacquire its own
// lease, its consecutive grants are one lease: a response about one may apply to the other, and
// releasing one may end both. An expiry ends only its own grant, because reacquiring extends the
// lease. So does a renewal, whichever grant it applies to.
func (s *oracleSearch) outcomes(st oracleState, op oracleOp) []oracleState {
	var all []oracleState
	if next, ok := s.perform(st, op); ok {
		all = append(all, next)
	}
	if !s.retake {
		return all
	}
	own := slices.DeleteFunc(slices.Clone(st.holders), func(t oracleOp) bool { return t.client != op.client })
	if len(own) == 0 || op.kind == "named" {
		return all
	}
	without := st
	without.holders = slices.DeleteFunc(slices.Clone(st.holders), func(t oracleOp) bool { return t.client == op.client })
	switch op.kind {
	case "take", "indeterminate":
		for _, t := range own {
			op.lo = max(op.lo, t.lo) // a request that was overtaken does not shorten the lease
		}
		if next, ok := s.perform(without, op); ok {
			all = append(all, next)
		}
		if op.token == st.largest { // the lease keeps its token
			s := *s
			s.tokens = false
			if next, ok := s.perform(without, op); ok {
				if op.mode == history.Exclusive { // after an upgrade, no later reader has that token
					next.largestWriter = op.token
				}
				all = append(all, next)
			}
		}
	case "held":
		for i, t := range st.holders {
			if t.client == op.client {
				next := st
				next.holders = slices.Clone(st.holders)
				next.holders[i].lo = max(t.lo, op.lo)
				all = append(all, next)
			}
		}
	case "release", "end":
		if op.returned == 0 || st.now <= op.returned && own[0].follows != op.grant {
			all = append(all, without)
		}
		if !slices.ContainsFunc(own, func(t oracleOp) bool { return t.grant == op.grant }) {
			all = append(all, st)
		}
	}
	return all
}

// perform applies an operation, if it is legal.
func (s *oracleSearch) perform(st oracleState, op oracleOp) (oracleState, bool) {
	at := slices.IndexFunc(st.holders, func(t oracleOp) bool { return t.grant == op.grant })
	switch op.kind {
	case "take", "indeterminate":
		for _, t := range st.holders {
			if t.mode == history.Exclusive || op.mode == history.Exclusive {
				return st, false
			}
		}
		st.holders = append(slices.Clone(st.holders), op)
		slices.SortFunc(st.holders, func(a, b oracleOp) int { return strings.Compare(fmt.Sprint(a.grant), fmt.Sprint(b.grant)) })
		if !s.tokens {
			return st, true
		}
		// A reader's token may be that of other readers, never that of a writer.
		least := st.largest + 1
		if op.mode == history.Shared && st.largest > st.largestWriter {
			least = st.largest
		}
		token := op.token
		if token == 0 {
			token = least
		}
		st.largest = max(st.largest, token)
		if op.mode == history.Exclusive {
			st.largestWriter = token
		}
		return st, token >= least
	case "held":
		return st, at >= 0
	case "gone":
		return st, at < 0
	case "named":
		return st, slices.ContainsFunc(st.holders, func(t oracleOp) bool { return t.client == op.client })
	case "release":
		if at < 0 {
			return st, false
		}
	}
	// The end of a lease, or an indeterminate release, ends a grant that holds the lock,
	// and an indeterminate acquire only after it took the lock.
	if at >= 0 {
		st.holders = slices.Delete(slices.Clone(st.holders), at, at+1)
	}
	return st, true
}

// appliedBy returns e.NotAfter, or -1 if the call was never applied.
func appliedBy(e history.Event) int64 {
	if e.NotApplied {
		return -1
	}
	return e.NotAfter
}
