package model

import (
	"cmp"
	"slices"

	"github.com/anishathalye/porcupine"
)

// Lease is the model of a lease lock with one permit, whose responses may name the holder.
//
// A hold may end at any time in a long interval, and an indeterminate acquire may take effect at any time
// in one. Trying each of these times would take porcupine exponentially long. So the model postpones
// both: a hold that may have ended stays until another needs the lock, and an indeterminate acquire takes
// effect only when a response needs it.
type Lease struct {
	// Tokens is as for Lock.
	Tokens bool
}

// The further verbs of Lease.
const (
	mayEnd     = "may end"
	lapses     = "is released by now or not at all"
	expires    = "may expire"
	mayAcquire = "may acquire"
	settles    = "has acquired by now or not at all"
	isReported = "is reported as the holder"
)

// phase is what the model knows about a hold at one point of a linearization.
type phase uint8

const (
	certain  phase = iota // it has the lock
	endable               // it has the lock, unless another needs it
	lapsed                // like endable, but if it still has the lock, it keeps it until it expires
	pending               // it is indeterminate, and may yet take the lock
	possible              // it is indeterminate, and may have taken the lock from the last holder
)

type entry struct {
	*Hold
	phase phase
}

func (e entry) holds() bool { return e.phase < pending }

type leaseState struct {
	entries []entry // sorted by ID
	tokens  tokenState
	issued  int // the number of holds with a known token so far
}

// step returns the states that can follow s. earlier is the result of earlierTokens.
func (m Lease) step(s leaseState, op step, earlier map[*Hold]int) []leaseState {
	h := op.Hold
	switch op.verb {
	case acquires:
		if s.issued < earlier[h] {
			return nil
		}
		return m.acquire(s, h, certain)
	case mayEnd:
		if !s.has(h, certain) {
			return nil
		}
		s = s.with(h, endable)
	case lapses:
		s = s.change(h, endable, lapsed)
	case expires:
		s = s.change(h, lapsed, endable).change(h, certain, endable)
	case ends:
		if s.has(h, certain) {
			return nil
		}
		s = s.without(func(e entry) bool { return e.Hold == h })
	case mayAcquire:
		s = s.with(h, pending)
	case settles:
		if s.blocks(h) {
			s = s.without(func(e entry) bool { return e == entry{h, pending} })
		}
		s = s.change(h, pending, possible)
	case isReported:
		return m.report(s, h.Client)
	}
	return []leaseState{s}
}

// acquire gives the lock to h, and ends the holds that it excludes.
func (m Lease) acquire(s leaseState, h *Hold, as phase) []leaseState {
	legal := true
	if m.Tokens {
		s.tokens, legal = s.tokens.after(h)
	}
	if !legal || s.blocks(h) {
		return nil
	}
	if h.Token != 0 {
		s.issued++
	}
	return []leaseState{s.without(func(e entry) bool { return e.phase != pending && e.excludes(h) }).with(h, as)}
}

// report returns the states in which a client holds the lock. Of its indeterminate acquires in each mode,
// it is enough to try the one that settles first.
func (m Lease) report(s leaseState, client int) (states []leaseState) {
	first := map[bool]*Hold{} // by mode
	for _, e := range s.entries {
		switch known := first[e.Shared]; {
		case e.Client != client:
		case e.holds():
			next := s.without(func(o entry) bool { return o.phase == possible && o.excludes(e.Hold) }).change(e.Hold, lapsed, certain)
			if slices.Equal(next.entries, s.entries) {
				return []leaseState{s} // no other explanation can leave more choices
			}
			states = append(states, next)
		case known == nil || e.Acquire.To < known.Acquire.To:
			first[e.Shared] = e.Hold
		}
	}
	for _, shared := range []bool{true, false} {
		if h := first[shared]; h != nil {
			states = append(states, m.acquire(s, h, endable)...)
		}
	}
	return states
}

func (s leaseState) has(h *Hold, p phase) bool { return slices.Contains(s.entries, entry{h, p}) }

// blocks reports whether h cannot take the lock.
func (s leaseState) blocks(h *Hold) bool {
	return slices.ContainsFunc(s.entries, func(e entry) bool { return e.phase == certain && e.excludes(h) })
}

func (s leaseState) without(drop func(entry) bool) leaseState {
	s.entries = slices.DeleteFunc(slices.Clone(s.entries), drop)
	return s
}

func (s leaseState) with(h *Hold, p phase) leaseState {
	s = s.without(func(e entry) bool { return e.Hold == h })
	i, _ := slices.BinarySearchFunc(s.entries, h.ID, func(e entry, id int) int { return e.ID - id })
	s.entries = slices.Insert(s.entries, i, entry{h, p})
	return s
}

func (s leaseState) change(h *Hold, from, to phase) leaseState {
	if s.has(h, from) {
		return s.with(h, to)
	}
	return s
}

// earlierTokens returns, for each hold, how many of those with a known token must be acquired before it.
// That follows from the rule for tokens, but lets porcupine give up a wrong order at its first step.
func earlierTokens(holds []*Hold) map[*Hold]int {
	known := slices.DeleteFunc(slices.Clone(holds), func(h *Hold) bool { return h.Token == 0 })
	slices.SortFunc(known, func(a, b *Hold) int { return cmp.Compare(a.Token, b.Token) })
	earlier := map[*Hold]int{}
	smaller, upToWriter, hasWriter := 0, 0, false // hasWriter is about the holds with the previous token
	for i, h := range known {
		if h.Token > known[smaller].Token {
			if hasWriter {
				upToWriter = i
			}
			smaller, hasWriter = i, false
		}
		earlier[h] = upToWriter
		if !h.Shared {
			earlier[h], hasWriter = smaller, true
		}
	}
	return earlier
}

func (h *Hold) leaseOperations() []porcupine.Operation {
	switch h.Kind {
	case Reported:
		return []porcupine.Operation{operation(isReported, h, h.Acquire, anyTurn)}
	case Indeterminate:
		return []porcupine.Operation{operation(mayAcquire, h, At(h.Acquire.From), first), operation(settles, h, At(h.Acquire.To), last)}
	}
	ops := []porcupine.Operation{
		operation(acquires, h, h.Acquire, anyTurn),
		operation(mayEnd, h, Interval{h.End.From, max(h.End.From, h.Acquire.To)}, first),
		operation(ends, h, At(h.End.To), last),
	}
	if h.Gap.From < h.Gap.To {
		ops = append(ops, operation(lapses, h, At(h.Gap.From), last), operation(expires, h, At(h.Gap.To), first))
	}
	return ops
}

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
