package model

import (
	"slices"

	"github.com/anishathalye/porcupine"
)

// Lock is the model of mutual exclusion: the holders never need more permits than the lock has.
// Each writer (exclusive holder) takes one permit, and all readers (shared holders) together take
// one.
type Lock struct {
	// Permits is the number of permits: 1 for an ordinary lock, and more for a semaphore.
	Permits int
	// ThreadsShare lets all holds of one client share a permit. It is for locks that belong to a
	// client and do not exclude that client's threads from each other.
	ThreadsShare bool
}

// lockState is the state of the Lock model between two steps. Porcupine returns to earlier states
// when it backtracks, so a step must copy the slice of holders instead of modifying it.
type lockState struct {
	holders []*Hold // sorted by ID
}

// step returns the state after op, and whether op is allowed in the state s. A hold may end only
// after it was acquired. An acquire is allowed if the lock has enough permits for all holders,
// including the new one.
func (m Lock) step(s lockState, op step) (next lockState, legal bool) {
	i, held := slices.BinarySearchFunc(s.holders, op.ID, func(h *Hold, id int) int { return h.ID - id })
	if op.verb == ends {
		s.holders = slices.DeleteFunc(slices.Clone(s.holders), func(h *Hold) bool { return h == op.Hold })
		return s, held
	}
	s.holders = slices.Insert(slices.Clone(s.holders), i, op.Hold)
	return s, m.permitsTaken(s.holders) <= m.Permits
}

// permitsTaken returns how many permits the holders need together.
func (m Lock) permitsTaken(holders []*Hold) int {
	var writers []int // for each permit that a writer takes, the writer's client
	readers := 0      // 1 if the readers need a permit
	// hasPermit reports whether h can use a permit that a writer of the same client has taken.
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

// encode implements Model. Each hold becomes two operations, its acquire and its end. At the same
// instant, ends come before acquires, so that a hold may begin at the instant at which another
// ends.
func (m Lock) encode(holds []*Hold) (porcupine.Model, []porcupine.Operation) {
	ops := make([]porcupine.Operation, 0, 2*len(holds))
	for _, h := range holds {
		ops = append(ops, operation(acquires, h, h.Acquire, last), operation(ends, h, h.End, first))
	}
	return porcupine.Model{
		Init: func() any { return lockState{} },
		Step: func(state, input, _ any) (bool, any) {
			next, legal := m.step(state.(lockState), input.(step))
			return legal, next
		},
		// Equal need not compare the holders. Porcupine compares two states only if the same
		// operations, in any order, have led to both. Such states have the same holders.
		Equal:         func(_, _ any) bool { return true },
		DescribeState: func(state any) string { return describeHolders(state.(lockState).holders) },
	}, ops
}
