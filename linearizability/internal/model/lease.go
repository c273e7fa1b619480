package model

import (
	"cmp"
	"slices"

	"github.com/anishathalye/porcupine"
)

// Lease is the model of a lease lock with one permit. Besides the grants, it checks reports:
// responses that name a client as the holder (see [Reported]).
//
// A hold may end at any time in a long interval, for example if its holder crashed. Likewise, an
// indeterminate acquire may take effect at any time in a long interval, or never. Trying all of
// these times would take porcupine exponentially long, so the model decides as late as it can:
//
//   - A hold that may have ended keeps the lock until another hold takes the lock, or until the
//     interval in which it must end is over.
//   - An indeterminate acquire takes effect only at a report that names its client.
type Lease struct {
	// Tokens requires the fencing tokens to rise in the order of the holds; see tokenState.after.
	Tokens bool
}

// Besides "acquires" and "ends", which both models have, Lease has the following verbs. Most of
// them do not stand for an action of a client. They mark the time at which something, such as the
// end of a hold, becomes possible or impossible. leaseOperations assigns the times.
const (
	// mayEnd marks the start of Hold.End. From then on, another hold may take the lock.
	mayEnd = "may end"
	// lapses marks the start of Hold.Gap. A hold may have a gap if its release got no
	// reply. In the gap the hold cannot end: it is too late for the release to take effect, and too
	// early for the lease to expire.
	lapses = "is released by now or not at all"
	// expires marks the end of Hold.Gap. From then on, the lease may expire.
	expires = "may expire"
	// mayAcquire marks the earliest time at which an indeterminate acquire may take effect.
	mayAcquire = "may acquire"
	// settles marks the latest time at which an indeterminate acquire may take effect.
	settles = "has acquired by now or not at all"
	// isReported is a response that names the hold's client as the holder.
	isReported = "is reported as the holder"
)

// phase is what the model knows about a hold after a number of steps. It is unrelated to the phase
// of an event in a history.
type phase uint8

// The phases. In the first three, the hold counts as having the lock. They must come first, because
// the method entry.holds compares phases by their order.
const (
	// certain means that the hold has the lock and cannot have ended.
	certain phase = iota
	// endable means that the hold may have ended. It keeps the lock until another hold needs the
	// lock.
	endable
	// lapsed means that the hold is in its Gap. Either its release took effect before the gap, or
	// the hold lasts at least until the end of the gap. The next steps may decide which. If another
	// hold takes the lock, the release took effect. If a report names this hold's client, the model
	// tries each explanation of that report. One of them is that the release had no effect, and in
	// that explanation the phase becomes "certain" again.
	lapsed
	// pending means that an indeterminate acquire may still take the lock.
	pending
	// possible means that an indeterminate acquire may have taken the lock earlier, but can no
	// longer take it. No report has shown that it did. Its client may have the lock all the same, so
	// the acquire can still explain a later report.
	possible
)

// An entry is a hold that the model is tracking, with its current phase.
type entry struct {
	*Hold
	phase phase
}

// holds reports whether the model currently counts e as having the lock.
func (e entry) holds() bool { return e.phase < pending }

// leaseState is the state of the Lease model between two steps. Its methods return modified copies,
// because porcupine returns to earlier states when it backtracks.
type leaseState struct {
	entries []entry // the holds that have the lock or may have it, sorted by ID
	tokens  tokenState
	issued  int // how many holds with a known token have been acquired
}

// step returns the states that can follow s after the step op, or nil if op is not
// allowed in s. Only a report can lead to more than one state. The map "earlier", from
// earlierTokens, says for each hold how many holds with known tokens must be acquired before it.
func (m Lease) step(s leaseState, op step, earlier map[*Hold]int) []leaseState {
	h := op.Hold
	switch op.verb {
	case acquires:
		if s.issued < earlier[h] {
			return nil // a hold with a smaller token must be acquired first
		}
		return m.acquire(s, h, certain)
	case mayEnd:
		if !s.has(h, certain) {
			return nil // the hold must be acquired first
		}
		s = s.with(h, endable)
	case lapses:
		s = s.change(h, endable, lapsed)
	case expires:
		s = s.change(h, lapsed, endable).change(h, certain, endable)
	case ends:
		if s.has(h, certain) {
			return nil // the step mayEnd must come first
		}
		s = s.without(func(e entry) bool { return e.Hold == h })
	case mayAcquire:
		s = s.with(h, pending)
	case settles:
		// This is the last moment at which the indeterminate acquire h can take effect. If a hold
		// that excludes h certainly has the lock now, h either failed or has lost the lock again. So
		// drop h, which cannot explain any later report.
		if s.blocks(h) {
			s = s.without(func(e entry) bool { return e == entry{h, pending} })
		}
		s = s.change(h, pending, possible)
	case isReported:
		return m.report(s, h.Client)
	}
	return []leaseState{s}
}

// acquire returns the state in which h has taken the lock and is in the given phase, or nil if h
// cannot take the lock. It drops the holds that h excludes, because they must have ended if h has
// the lock. But it keeps the acquires in the phase "pending", because they may still take effect
// after h.
func (m Lease) acquire(s leaseState, h *Hold, as phase) []leaseState {
	legal := true
	if m.Tokens {
		s.tokens, legal = s.tokens.afterAcquire(h)
	}
	if !legal || s.blocks(h) {
		return nil
	}
	if h.Token != 0 {
		s.issued++
	}
	return []leaseState{s.without(func(e entry) bool { return e.phase != pending && e.excludes(h) }).with(h, as)}
}

// report returns the states that explain a response which names the given client as the holder, or
// nil if nothing explains the response. Either a hold of the client has the lock already, or one of
// the client's indeterminate acquires takes the lock now.
func (m Lease) report(s leaseState, client int) (states []leaseState) {
	first := map[bool]*Hold{} // by Hold.Shared: the indeterminate acquire whose interval ends first
	for _, e := range s.entries {
		switch known := first[e.Shared]; {
		case e.Client != client:
		case e.holds():
			// Explain the report by e, which then still has the lock. So an indeterminate acquire that
			// excludes e does not have the lock now. If that acquire is "pending", keep it, because it
			// may take the lock later. If it is "possible", its time to take the lock is over, so drop
			// it.
			next := s.without(func(o entry) bool { return o.phase == possible && o.excludes(e.Hold) })
			// If e is in its gap, this explanation also means that e's release had no effect.
			next = next.change(e.Hold, lapsed, certain)
			if slices.Equal(next.entries, s.entries) {
				// This explanation leaves the state unchanged. It allows every later step that
				// another explanation would allow, so the others need not be tried.
				return []leaseState{s}
			}
			states = append(states, next)
		case known == nil || e.Acquire.To < known.Acquire.To:
			first[e.Shared] = e.Hold
		}
	}
	// Now explain the report by an indeterminate acquire. If the client has several of the same
	// mode, shared or exclusive, try only the one whose interval ends first. That is the best
	// choice, because the others remain available for longer to explain later reports.
	for _, shared := range []bool{true, false} {
		if h := first[shared]; h != nil {
			states = append(states, m.acquire(s, h, endable)...)
		}
	}
	return states
}

// has reports whether h is in the phase p.
func (s leaseState) has(h *Hold, p phase) bool { return slices.Contains(s.entries, entry{h, p}) }

// blocks reports whether a hold that excludes h certainly has the lock, so that h cannot take it.
func (s leaseState) blocks(h *Hold) bool {
	return slices.ContainsFunc(s.entries, func(e entry) bool { return e.phase == certain && e.excludes(h) })
}

// without returns s without the entries for which drop returns true.
func (s leaseState) without(drop func(entry) bool) leaseState {
	s.entries = slices.DeleteFunc(slices.Clone(s.entries), drop)
	return s
}

// with returns s with h in the phase p. It adds h if s has no entry for h.
func (s leaseState) with(h *Hold, p phase) leaseState {
	s = s.without(func(e entry) bool { return e.Hold == h })
	i, _ := slices.BinarySearchFunc(s.entries, h.ID, func(e entry, id int) int { return e.ID - id })
	s.entries = slices.Insert(s.entries, i, entry{h, p})
	return s
}

// change returns s with h moved from one phase to another. If h is not in the old phase, s is
// returned unchanged.
func (s leaseState) change(h *Hold, from, to phase) leaseState {
	if s.has(h, from) {
		return s.with(h, to)
	}
	return s
}

// earlierTokens returns, for each hold with a known token, how many holds with known tokens must be
// acquired before that hold.
//
// The counts add no rule, because they follow from tokenState.after. They only speed up the search.
// If porcupine tries token 5 before token 4, the counts reject that order at once. Without them,
// the order would fail only later, when porcupine tries token 4.
func earlierTokens(holds []*Hold) map[*Hold]int {
	known := slices.DeleteFunc(slices.Clone(holds), func(h *Hold) bool { return h.Token == 0 })
	slices.SortFunc(known, func(a, b *Hold) int { return cmp.Compare(a.Token, b.Token) })
	earlier := map[*Hold]int{}
	// The loop visits the holds in groups that have the same token. For example, the tokens 1 to 4
	// went to a reader, a writer, a reader and a reader. At token 4, "smaller" is 3. upToWriter is 2,
	// because it counts only as far as the last group with a writer, which is that of token 2.
	smaller := 0       // the number of holds before the current group
	upToWriter := 0    // the number of holds that a reader of the current group must follow
	hasWriter := false // whether the current group has had a writer so far
	for i, h := range known {
		if h.Token > known[smaller].Token { // h begins a new group
			if hasWriter {
				upToWriter = i
			}
			smaller = i
			hasWriter = false
		}
		// A reader must follow the last writer with a smaller token, and so also the holds that come
		// before that writer. It need not follow the readers since then, because readers may be
		// acquired in any order.
		earlier[h] = upToWriter
		if !h.Shared {
			// A writer must follow all holds with a smaller token.
			earlier[h] = smaller
			hasWriter = true
		}
	}
	return earlier
}

// leaseOperations returns the operations that stand for h in the Lease model. Among steps at the
// same instant, a step that makes something possible, such as mayEnd, comes first. A step that makes
// something impossible, such as settles, comes last. That order allows the most, so porcupine need
// not try any other.
func (h *Hold) leaseOperations() []porcupine.Operation {
	switch h.Kind {
	case Reported:
		return []porcupine.Operation{operation(isReported, h, h.Acquire, anyTurn)}
	case Indeterminate:
		return []porcupine.Operation{
			operation(mayAcquire, h, At(h.Acquire.From), first),
			operation(settles, h, At(h.Acquire.To), last),
		}
	}
	ops := []porcupine.Operation{
		operation(acquires, h, h.Acquire, anyTurn),
		// The step mayEnd belongs at h.End.From, but it is legal only after the acquire. The acquire
		// may take effect later than that, so extend the interval to h.Acquire.To.
		operation(mayEnd, h, Interval{h.End.From, max(h.End.From, h.Acquire.To)}, first),
		operation(ends, h, At(h.End.To), last),
	}
	if h.Gap.From < h.Gap.To {
		ops = append(ops, operation(lapses, h, At(h.Gap.From), last), operation(expires, h, At(h.Gap.To), first))
	}
	return ops
}

// encode implements Model. The porcupine model is nondeterministic, because a report may have
// several explanations.
func (m Lease) encode(holds []*Hold) (porcupine.Model, []porcupine.Operation) {
	var ops []porcupine.Operation
	for _, h := range holds {
		ops = append(ops, h.leaseOperations()...)
	}
	var earlier map[*Hold]int
	if m.Tokens {
		earlier = earlierTokens(holds)
	}
	spec := porcupine.NondeterministicModel{
		Init: func() []any { return []any{leaseState{}} },
		Step: func(state, input, _ any) (next []any) {
			for _, s := range m.step(state.(leaseState), input.(step), earlier) {
				next = append(next, s)
			}
			return next
		},
		Equal: func(a, b any) bool {
			s, t := a.(leaseState), b.(leaseState)
			return s.tokens == t.tokens && slices.Equal(s.entries, t.entries)
		},
		DescribeState: func(state any) string {
			var holders []*Hold
			for _, e := range state.(leaseState).without(func(e entry) bool { return !e.holds() }).entries {
				holders = append(holders, e.Hold)
			}
			return describeHolders(holders)
		},
	}
	return spec.ToModel(), ops
}
