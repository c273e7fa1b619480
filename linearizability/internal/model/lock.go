package model

import (
	"slices"

	"github.com/anishathalye/porcupine"
)

// Lock is the model of mutual exclusion. A writer takes one permit, and all readers share one.
type Lock struct {
	Permits int
	// ThreadsShare lets the holds of one client share a permit.
	ThreadsShare bool
	// Tokens requires each hold to have a greater token than the earlier holds that it excludes.
	Tokens bool
}

type lockState struct {
	holders []*Hold // sorted by ID
	tokens  tokenState
}

func (m Lock) step(s lockState, op step) (next lockState, legal bool) {
	i, held := slices.BinarySearchFunc(s.holders, op.ID, func(h *Hold, id int) int { return h.ID - id })
	if op.verb == ends {
		s.holders = slices.DeleteFunc(slices.Clone(s.holders), func(h *Hold) bool { return h == op.Hold })
		return s, held
	}
	s.holders, legal = slices.Insert(slices.Clone(s.holders), i, op.Hold), true
	if m.Tokens && op.Token != 0 {
		s.tokens, legal = s.tokens.after(op.Hold)
	}
	return s, legal && m.permitsTaken(s.holders) <= m.Permits
}

func (m Lock) permitsTaken(holders []*Hold) int {
	var writers []int // their clients
	readers := 0
	hasPermit := func(h *Hold) bool { return m.ThreadsShare && slices.Contains(writers, h.Client) }
	for _, h := range holders {
		if !h.Shared && !hasPermit(h) {
			writers = append(writers, h.Client)
		}
	}
	for _, h := range holders {
		if h.Shared && !hasPermit(h) {
			readers = 1
		}
	}
	return len(writers) + readers
}

func (m Lock) encode(holds []*Hold) (porcupine.Model, []porcupine.Operation) {
	var ops []porcupine.Operation
	for _, h := range holds {
		ops = append(ops, operation(acquires, h, h.Acquire, last), operation(ends, h, h.End, first))
	}
	return porcupine.Model{
		Init: func() any { return lockState{} },
		Step: func(state, input, _ any) (bool, any) {
			next, legal := m.step(state.(lockState), input.(step))
			return legal, next
		},
		// The operations so far determine the holders, and porcupine compares those itself.
		Equal:         func(a, b any) bool { return a.(lockState).tokens == b.(lockState).tokens },
		DescribeState: func(state any) string { return describeHolders(state.(lockState).holders) },
	}, ops
}
