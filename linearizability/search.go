package linearizability

import (
	"context"
	"fmt"

	"github.com/anishathalye/porcupine"

	"github.com/lockproof/lockproof/history"
)

// The limits of porcupine's search in one history. They are the same on every machine.
const (
	// searchSteps is the maximum number of model steps in total.
	searchSteps = 4_000_000
	// callSteps is the maximum for one call to porcupine.
	callSteps = 1_000_000
	// callBytes is the memory limit for one call. Each step costs porcupine one bit per
	// operation, plus stateBytes per state.
	callBytes  = 128 << 20
	stateBytes = 256
	// callOperations is the maximum number of operations in one call.
	callOperations = 30_000
)

// budget is what remains of those limits. It has no timeout, which would make the verdict depend
// on the machine. To stop earlier, cancel the context.
type budget struct {
	ctx   context.Context
	steps int
	// bytes applies to each call.
	bytes int64
	// exceeded names the limit that was reached, if any.
	exceeded string
}

func newBudget(ctx context.Context) *budget {
	return &budget{ctx: ctx, steps: searchSteps, bytes: callBytes}
}

// check runs porcupine on steps within the budget.
func (b *budget) check(sub *subhistory, steps []step) porcupine.CheckResult {
	b.exceeded = ""
	switch {
	case len(steps) > callOperations:
		b.exceeded = fmt.Sprintf("too many operations for one search: %d", len(steps))
	case b.ctx.Err() != nil:
		b.exceeded = "the checker was stopped"
	case b.steps <= 0:
		b.exceeded = "the search took too many steps"
	}
	if b.exceeded != "" {
		return porcupine.Unknown
	}
	result := porcupine.CheckOperationsTimeout(b.limited(lockModel(sub, steps), len(steps)), operations(steps), 0)
	if b.exceeded != "" {
		// The model rejected every step after the limit, so Illegal means nothing.
		return porcupine.Unknown
	}
	return result
}

// limited returns a model that rejects every step once the budget is exhausted, so that porcupine
// stops promptly. porcupine calls the model from a single goroutine and waits for it.
func (b *budget) limited(m porcupine.Model, operations int) porcupine.Model {
	steps, bytes := min(b.steps, callSteps), b.bytes
	m.StepContext = nil
	inner := m.Step
	m.Step = func(state, input, output any) (bool, any) {
		if b.exceeded != "" {
			return false, state
		}
		states, before := statesIn(state), b.steps
		steps, b.steps = steps-states, b.steps-states
		switch {
		case steps < 0:
			b.exceeded = "the search took too many steps"
		case bytes < 0:
			b.exceeded = "the search took too much memory"
		case before>>10 != b.steps>>10 && b.ctx.Err() != nil:
			b.exceeded = "the checker was stopped"
		}
		if b.exceeded != "" {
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

// statesIn returns the number of lock states in one of porcupine's states.
func statesIn(state any) int {
	if all, ok := state.([]any); ok {
		return len(all)
	}
	return 1
}

// runPorcupine runs porcupine on a growing window around the conflict. A window that is not
// linearizable proves that the subhistory is not. Only the whole subhistory can prove that it is.
func (x *index) runPorcupine(sub *subhistory, lock int32, found conflict, p *history.Params, limit *budget) (Status, selection) {
	for width := 4; ; width *= 4 {
		lo, hi := found.at-width, found.at+width/2+1
		whole := lo <= 0 && hi >= len(sub.holds)
		c := sub.selectAll()
		if !whole {
			c = sub.selectAround(lo, hi, found)
		}
		switch limit.check(sub, x.steps(sub, lock, c, p)) {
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
