package promises

// This file decides which broken safety promises a lost write excuses. Two holders after a lost write
// are only a limitation, so its other effects, such as a lost update, should be no graver. The promise
// Recovery has no such excuse, because it says how the lock copes with lost writes.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/safety"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// excuse reports whether a lost write explains the violation v of a random run. If so, it records v as
// a limitation, and the caller must go on to look for other violations.
func (x *checker) excuse(v verdict.Property) bool {
	if v.Verdict != verdict.Violation || x.pass.IsProbe() || !x.spansLostWrite(v) {
		return false
	}
	v.Lacks = safety.LacksDefense
	x.limitations = append(x.limitations, v)
	return true
}

// spansLostWrite reports whether the store lost a write of the lock between the beginning of the
// counterexample v and its failure. A store that forgets a write makes what came after the loss
// contradict what came before. For example, it forgets that c0 has the token 5, and gives c1 the
// token 5 too. But it does not explain why c2 and c3, which both ask later, get the same token.
func (x *checker) spansLostWrite(v verdict.Property) bool {
	l := x.ByName[v.Lock]
	failed := time.Duration(v.At)
	began := failed
	for _, i := range v.Events {
		e := &x.Events[i]
		began = min(began, e.Time())
		if g := x.ByGrant[e.Grant]; g != nil {
			began = min(began, g.Acquire.From)
		}
		// A response that names a client may go back to any earlier write of that client. For example, the
		// store forgets that the reader c0 has deleted its record, which then stays until a writer comes.
		if e.Holder != nil && x.lostWrite(l, *e.Holder, index.Span{To: failed}) {
			return true
		}
	}
	return x.lostWrite(l, history.AllClients, index.Span{From: began, To: failed})
}

// lostWrite reports whether, at some time in the span, the store may have lost a write that the client
// made for l. The client may be history.AllClients.
func (x *checker) lostWrite(l *index.Lock, client int, during index.Span) bool {
	// A write can be lost only if the lock was in use. Allow one more ttl, because a library may still
	// write after a call has returned, and a backup server may have lagged before the fault.
	inUse := func(from, to time.Duration) bool {
		uses := func(c int, s index.Span) bool {
			return (client == history.AllClients || c == client) && s.Overlaps(from-x.pass.TTL, to)
		}
		held := func(h *index.Hold) bool { return uses(h.Client, h.Span) }
		called := func(k *index.Call) bool { return k.Lock == l.Name && uses(k.Client, k.Span) }
		return slices.ContainsFunc(l.Holds, held) || slices.ContainsFunc(x.Calls, called)
	}
	first := index.Never
	for _, f := range x.pass.Faults {
		if f.Effect != fault.LostWrite {
			continue
		}
		first = min(first, f.From)
		if during.Overlaps(f.From, f.To) && inUse(f.From-time.Duration(f.Amount), f.To) {
			return true
		}
	}
	// The header lists later losses that follow from such a fault. For example, the store has given a
	// revision out twice, and a client overwrites a version of the record that it never saw.
	return slices.ContainsFunc(x.pass.LostWrites, func(at time.Duration) bool {
		return first <= at && during.Overlaps(at, at) && inUse(at, at)
	})
}
