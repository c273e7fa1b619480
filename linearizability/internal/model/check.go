package model

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"
)

// ErrTooHard means that porcupine could not decide within its limit. The limit counts the steps of the
// model and not time, so that the result is the same on every machine.
var ErrTooHard = errors.New("the search took too many steps")

const (
	// windowSize is how many holds porcupine gets at a time. Its time and memory grow with their square.
	windowSize = 512
	// callSteps limits one call of porcupine, and windowSteps all calls for one window.
	callSteps   = 200_000
	windowSteps = 20 * callSteps
	// shownHolds is how many holds a visualization has around a conflict.
	shownHolds = 40
)

// Conflict returns holds of one lock that are not linearizable for m, or nil if all are. None of them
// can be left out, and the first is the one whose acquire or report completed the conflict. Their IDs must differ.
// If there is no answer, the error is ErrTooHard or that of ctx.
func Conflict(ctx context.Context, m Model, holds []*Hold) ([]*Hold, error) {
	var undecided error
	for _, window := range windows(withoutImpliedReports(holds)) {
		s := &search{ctx: ctx, model: m, left: windowSteps}
		conflict, err := s.conflict(window)
		if conflict != nil {
			return conflict, nil
		}
		undecided = cmp.Or(err, undecided)
	}
	return nil, undecided
}

// withoutImpliedReports leaves out each report whose interval contains that of another report about the
// same client. Both can take effect at the same instant, so the longer one says nothing new. But porcupine
// may try every subset of the reports that are concurrent.
func withoutImpliedReports(holds []*Hold) []*Hold {
	reports, kept := partition(holds, Reported)
	slices.SortStableFunc(reports, func(a, b *Hold) int {
		return cmp.Or(cmp.Compare(a.Acquire.To, b.Acquire.To), cmp.Compare(b.Acquire.From, a.Acquire.From))
	})
	latestStart := map[int]time.Duration{} // for each client, among the reports that end no later
	for _, r := range reports {
		if start, ok := latestStart[r.Client]; !ok || r.Acquire.From > start {
			latestStart[r.Client] = r.Acquire.From
			kept = append(kept, r)
		}
	}
	return kept
}

// windows divides holds by time. Each window also has the earlier holds that it depends on: those that may
// last into it, and the last writer, for its token. Leaving out a hold only leaves the lock free for longer,
// so a conflict in a window is a conflict among all holds.
func windows(holds []*Hold) (all [][]*Hold) {
	holds = slices.SortedStableFunc(slices.Values(holds), byPosition)
	chunks := slices.Collect(slices.Chunk(holds, windowSize))
	begins, begin := make([]time.Duration, len(chunks)), Never // from when each chunk or a later one depends on other holds
	for i, chunk := range slices.Backward(chunks) {
		begin = min(begin, chunk[0].position())
		for _, h := range chunk {
			if h.Kind == Reported {
				begin = min(begin, h.Acquire.From)
			}
		}
		begins[i] = begin
	}
	var earlier []*Hold
	for i, chunk := range chunks {
		earlier = lasting(earlier, begins[i])
		all = append(all, slices.Concat(earlier, chunk))
		earlier = all[i]
	}
	return all
}

// position returns from when a hold can matter for the others.
func (h *Hold) position() time.Duration {
	if h.Kind == Indeterminate {
		return h.Acquire.From
	}
	return h.Acquire.To
}

// byPosition puts a report after all holds that may explain it.
func byPosition(a, b *Hold) int {
	return cmp.Or(cmp.Compare(a.position(), b.position()), cmp.Compare(a.Kind, b.Kind))
}

// lasting returns those of some holds, which are in order, that may last until a time, and the last writer before it.
func lasting(holds []*Hold, until time.Duration) (kept []*Hold) {
	var writer *Hold
	for _, h := range holds {
		if h.Kind == Granted && !h.Shared && h.Acquire.To < until {
			writer = h
		}
	}
	for _, h := range holds {
		replaced := writer != nil && h.Acquire.To < writer.Acquire.From && h.End.From < until
		over := replaced || h.End.To < until || h.Kind == Reported
		if h == writer || !over {
			kept = append(kept, h)
		}
	}
	return kept
}

// A search is the calls of porcupine for one window.
type search struct {
	ctx   context.Context
	model Model
	left  int // steps
}

func (s *search) conflict(holds []*Hold) ([]*Hold, error) {
	if s.check(holds) == porcupine.Ok {
		return nil, nil
	}
	// A report depends on the holds that explain it, so only one of the two kinds can be thinned out.
	suspects, rest := partition(holds, Granted)
	if len(rest) > 0 && s.check(suspects) == porcupine.Ok {
		suspects, rest = partition(holds, Reported)
	} else {
		rest = nil
	}
	needed := s.shrink(suspects, rest)
	if s.check(slices.Concat(rest, needed)) != porcupine.Illegal {
		return nil, cmp.Or(s.ctx.Err(), ErrTooHard)
	}
	return needed, nil
}

func partition(holds []*Hold, kind Kind) (in, out []*Hold) {
	for _, h := range holds {
		if h.Kind == kind {
			in = append(in, h)
		} else {
			out = append(out, h)
		}
	}
	return in, out
}

// shrink returns the suspects without which the others and rest would be linearizable. It repeatedly
// takes the last one of the shortest prefix that is not. Even if porcupine cannot decide about all
// suspects, it often can about those that remain.
func (s *search) shrink(suspects, rest []*Hold) (needed []*Hold) {
	for {
		n := sort.Search(len(suspects), func(n int) bool { return s.check(slices.Concat(rest, suspects[:n], needed)) != porcupine.Ok })
		if n == 0 {
			return needed
		}
		needed, suspects = append(needed, suspects[n-1]), suspects[:n-1]
	}
}

func (s *search) check(holds []*Hold) porcupine.CheckResult {
	spec, ops := s.model.encode(holds)
	spec, exhausted := s.limited(spec, len(ops))
	switch linearizable := porcupine.CheckOperations(spec, withoutTies(ops)); {
	case exhausted():
		return porcupine.Unknown
	case linearizable:
		return porcupine.Ok
	}
	return porcupine.Illegal
}

// withoutTies replaces the times of operations by ranks, in which no two steps that have a turn are
// simultaneous. Porcupine would otherwise try them in every order.
func withoutTies(ops []porcupine.Operation) []porcupine.Operation {
	type endpoint struct {
		at   *int64
		turn turn
		rank int // among those with the same time and turn
	}
	var all []endpoint
	for i := range ops {
		turn, call, ret := ops[i].Input.(step).turn, 2*i, 2*i+1
		if turn == anyTurn { // all calls come before all returns
			call, ret = 0, 1
		}
		all = append(all, endpoint{&ops[i].Call, turn, call}, endpoint{&ops[i].Return, turn, ret})
	}
	slices.SortStableFunc(all, func(a, b endpoint) int { return cmp.Or(cmp.Compare(*a.at, *b.at), int(a.turn-b.turn), a.rank-b.rank) })
	for rank, e := range all {
		*e.at = int64(rank)
	}
	return ops
}

// limited returns a model that rejects every step once the limits are reached, which ends the search, and a
// function that reports whether that has happened. Porcupine calls a model from one goroutine, and waits for it.
func (s *search) limited(spec porcupine.Model, operations int) (_ porcupine.Model, exhausted func() bool) {
	cost := 1 + operations/(8*windowSize) // porcupine keeps a bit for each operation in each step
	step, stopAt := spec.Step, max(0, s.left-callSteps)
	exhausted = func() bool { return s.left <= stopAt || s.ctx.Err() != nil }
	spec.StepContext = nil
	spec.Step = func(state, input, output any) (bool, any) {
		if exhausted() {
			return false, state
		}
		states, _ := state.([]any) // of a nondeterministic model
		s.left -= cost * max(1, len(states))
		return step(state, input, output)
	}
	return spec, exhausted
}

// Visualize writes porcupine's visualization as a self-contained HTML page. It shows a result of
// [Conflict] among the holds around it, or the first holds if that is empty. There must be a hold. Operations that never end are cut off
// after the time end.
func Visualize(w io.Writer, m Model, holds, conflict []*Hold, end time.Duration) error {
	holds = slices.SortedStableFunc(slices.Values(holds), byPosition)
	first := 0
	if len(conflict) > 0 {
		first = max(0, slices.Index(holds, conflict[0])-shownHolds/2)
	}
	shown := holds[first:min(len(holds), first+shownHolds)]
	shown = slices.Concat(lasting(holds[:first], shown[0].position()), shown)
	for _, h := range conflict {
		if !slices.Contains(shown, h) {
			shown = append(shown, h)
		}
	}
	spec, ops := m.encode(shown)
	for i := range ops {
		ops[i].Call, ops[i].Return = min(ops[i].Call, int64(end)+1), min(ops[i].Return, int64(end)+1)
	}
	spec.DescribeOperation = func(input, _ any) string { return input.(step).String() }
	limited, _ := (&search{ctx: context.Background(), left: callSteps}).limited(spec, len(ops))
	_, info := porcupine.CheckOperationsVerbose(limited, ops, 0)
	return porcupine.Visualize(spec, info, w)
}
