package linearizability

import (
	"context"
	"fmt"

	"github.com/anishathalye/porcupine"

	"github.com/lockproof/lockproof/history"
)

// The limits of porcupine's search in one history, the same on every machine.
const (
	// searchSteps is the maximum number of calls of the model.
	searchSteps = 4_000_000
	// pieceSteps is the maximum for one set of operations.
	pieceSteps = 1_000_000
	// pieceBytes is the memory for one set of operations: each step taken costs
	// porcupine a bit for each operation, and some bytes for the state.
	pieceBytes = 128 << 20
	stateBytes = 256
	// pieceOperations is the maximum number of operations in one set.
	pieceOperations = 30_000
)

// budget is what is left of those limits. Nothing in it is measured in seconds, because
// then the verdict would depend on the machine. To stop earlier, cancel the context.
type budget struct {
	ctx   context.Context
	steps int
	// bytes is for each set of operations.
	bytes int64
	// why says which limit was reached, "" if none was.
	why string
}

func newBudget(ctx context.Context) *budget {
	return &budget{ctx: ctx, steps: searchSteps, bytes: pieceBytes}
}

// check asks porcupine for an order of steps within the budget.
func (b *budget) check(part *lockPart, steps []step) porcupine.CheckResult {
	b.why = ""
	switch {
	case len(steps) > pieceOperations:
		b.why = fmt.Sprintf("too many operations for one search: %d", len(steps))
	case b.ctx.Err() != nil:
		b.why = "the checker was stopped"
	case b.steps <= 0:
		b.why = "the search took too many steps"
	}
	if b.why != "" {
		return porcupine.Unknown
	}
	result := porcupine.CheckOperationsTimeout(b.limited(lockModel(part, steps), len(steps)), operations(steps), 0)
	if b.why != "" {
		// From then on the model refused every step, so finding no order means nothing.
		return porcupine.Unknown
	}
	return result
}

// limited returns a model that refuses every step once the budget is used up, so that
// porcupine stops at once. porcupine calls the model from a single goroutine, and waits
// for it.
func (b *budget) limited(m porcupine.Model, operations int) porcupine.Model {
	steps, bytes := min(b.steps, pieceSteps), b.bytes
	m.StepContext = nil
	inner := m.Step
	m.Step = func(state, input, output any) (bool, any) {
		if b.why != "" {
			return false, state
		}
		states, before := statesIn(state), b.steps
		steps, b.steps = steps-states, b.steps-states
		switch {
		case steps < 0:
			b.why = "the search took too many steps"
		case bytes < 0:
			b.why = "the search took too much memory"
		case before>>10 != b.steps>>10 && b.ctx.Err() != nil:
			b.why = "the checker was stopped"
		}
		if b.why != "" {
			return false, state
		}
		ok, next := inner(state, input, output)
		if ok {
			bytes -= int64(operations/8 + stateBytes*statesIn(next))
		}
		return ok, next
	}
	return m
}

// statesIn returns how many states of the lock one state of porcupine's represents.
func statesIn(state any) int {
	if all, ok := state.([]any); ok {
		return len(all)
	}
	return 1
}

// search lets porcupine search what surrounds the conflict, and then more and more. A
// part without an order proves that the whole has none. Only the whole can prove that
// it has one.
func (x *index) search(part *lockPart, lock int32, found conflict, p *history.Params, limit *budget) (Status, chosen) {
	for width := 4; ; width *= 4 {
		lo, hi := found.at-width, found.at+width/2+1
		whole := lo <= 0 && hi >= len(part.holds)
		c := part.everything()
		if !whole {
			c = part.around(lo, hi, found)
		}
		switch limit.check(part, x.steps(part, lock, c, p)) {
		case porcupine.Illegal:
			return Violation, c
		case porcupine.Unknown:
			return Unknown, c
		}
		if whole {
			return OK, c
		}
	}
}
