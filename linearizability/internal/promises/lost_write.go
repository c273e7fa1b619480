package promises

// This file decides which broken safety promises a lost write excuses. Two holders after a lost write
// are only a limitation, so its other effects, such as a lost update, should be no graver.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/safety"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// excuse reports whether a lost write explains the symptom s of a random run, and if so grades s as a
// limitation. The time "failed" is when the history first contradicted itself.
func excuse(p *timeline.Pass, s *verdict.Symptom, failed time.Duration) bool {
	if s.Undecided || p.IsProbe() || !spansLostWrite(p, s, failed) {
		return false
	}
	s.Grade, s.Lacks = verdict.GradeLimitation, safety.LacksDefense
	return true
}

// spansLostWrite reports whether the store lost a write of the lock between the beginning of the
// counterexample s and its failure. A store that forgets a write makes what came after the loss
// contradict what came before. For example, it forgets that c0 has the token 5, and gives c1 the
// token 5 too. But it does not explain why c2 and c3, which both ask later, get the same token.
func spansLostWrite(p *timeline.Pass, s *verdict.Symptom, failed time.Duration) bool {
	l := p.Index.ByName[s.Lock]
	began := failed
	for _, i := range s.Events {
		e := &p.Index.Events[i]
		began = min(began, e.Time())
		if g := p.Index.ByGrant[e.Grant]; g != nil {
			began = min(began, g.Acquire.From)
		}
		// A response that names a client may go back to any earlier write of that client. For example, the
		// store forgets that the reader c0 has deleted its record, which then stays until a writer comes.
		if e.Holder != nil && lostWrite(p, l, *e.Holder, index.Span{To: failed}) {
			return true
		}
	}
	return lostWrite(p, l, history.AllClients, index.Span{From: began, To: failed})
}

// lostWrite reports whether, at some time in the span, the store may have lost a write that the client
// made for l. The client may be history.AllClients.
func lostWrite(p *timeline.Pass, l *index.Lock, client int, during index.Span) bool {
	// A write can be lost only if the lock was in use. Allow one more ttl, because a library may still
	// write after a call has returned, and a backup server may have lagged before the fault.
	inUse := func(from, to time.Duration) bool {
		uses := func(c int, s index.Span) bool {
			return (client == history.AllClients || c == client) && s.Overlaps(from-p.TTL, to)
		}
		held := func(h *index.Hold) bool { return uses(h.Client, h.Span) }
		called := func(k *index.Call) bool { return k.Lock == l.Name && uses(k.Client, k.Span) }
		return slices.ContainsFunc(l.Holds, held) || slices.ContainsFunc(p.Index.Calls, called)
	}
	first := index.Never
	for _, f := range p.Faults {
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
	return slices.ContainsFunc(p.LostWrites, func(at time.Duration) bool {
		return first <= at && during.Overlaps(at, at) && inUse(at, at)
	})
}
