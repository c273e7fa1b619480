package model

// This file runs porcupine. It divides a long run into windows of consecutive holds, limits the
// work spent on each window, and reports a conflict if a window is not linearizable. To find the
// conflict, it shrinks the window to a few holds.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// ErrTooHard means that porcupine could not decide within its limit. The limit is a number of steps
// of the model instead of a time, so that the result is the same on every machine.
var ErrTooHard = errors.New("the search took too many steps")

const (
	// windowSize is how many holds each window has, not counting those that it carries over from
	// the previous window. Porcupine gets one window at a time, because its time and memory grow
	// with the square of the number of holds.
	windowSize = 512
	// callSteps is how many steps of the model porcupine may take each time that it is run.
	callSteps = 200_000
	// windowSteps is how many steps porcupine may take for one window in total. Shrinking a conflict
	// runs porcupine many times.
	windowSteps = 20 * callSteps
	// shownHolds is how many holds a visualization has around a conflict.
	shownHolds = 40
)

// Conflict checks whether the holds of one lock are linearizable for m. The holds must have
// distinct IDs. It returns nil if they are linearizable.
//
// Otherwise it returns a conflict: the few holds that are to blame, with the latest hold first. If
// the grants contradict each other, the conflict has only grants. If not, it has only reports,
// which contradict the other holds.
//
// If Conflict finds no conflict but could not check all holds, it returns ErrTooHard or ctx.Err().
func Conflict(ctx context.Context, m Model, holds []*Hold) ([]*Hold, error) {
	return firstConflict(ctx, holds, func(window []*Hold) answer { return searchWindow(ctx, m, window) })
}

// An answer is the result of [Conflict] for one window.
type answer struct {
	window, conflict []*Hold
	err              error
}

func searchWindow(ctx context.Context, m Model, window []*Hold) answer {
	conflict, err := (&search{ctx: ctx, model: m, left: windowSteps}).conflict(window)
	return answer{window, conflict, err}
}

// firstConflict asks about each window of the holds, until one has a conflict.
func firstConflict(ctx context.Context, holds []*Hold, ask func(window []*Hold) answer) ([]*Hold, error) {
	var undecided error
	for window := range splitIntoWindows(withoutImpliedReports(holds)) {
		a := ask(window)
		if a.conflict != nil {
			return slices.Clone(a.conflict), nil
		}
		if undecided = cmp.Or(a.err, undecided); undecided != nil && ctx.Err() != nil {
			break
		}
	}
	return nil, undecided
}

// Answers remembers what porcupine has said of each window. The checker applies a rule that has failed again
// under other assumptions, which leave most windows as they were.
type Answers map[question][]answer

// A question is the same for equal windows, and seldom for others.
type question struct {
	model    Lock
	from, to time.Duration
	holds    int
}

// Conflict is like the function [Conflict], but asks porcupine only about new windows. The result may
// have holds of an earlier call that equal the given ones, so holds must not change.
func (known Answers) Conflict(ctx context.Context, m Lock, holds []*Hold) ([]*Hold, error) {
	return firstConflict(ctx, holds, func(window []*Hold) answer {
		q := question{m, window[0].position(), window[len(window)-1].position(), len(window)}
		for _, a := range known[q] {
			if slices.EqualFunc(a.window, window, func(a, b *Hold) bool { return *a == *b }) {
				return a
			}
		}
		a := searchWindow(ctx, m, window)
		if ctx.Err() == nil && len(known[q]) < keptAnswers {
			known[q] = append(known[q], a)
		}
		return a
	})
}

// keptAnswers bounds the answers to one question, because many locks may be used at the same times.
const keptAnswers = 8

// withoutImpliedReports returns the holds without the redundant reports. A report is redundant if
// its interval contains the interval of another report that names the same client. For example, if
// c0 had the lock at some instant between 2s and 3s, it also had the lock at some instant between 1s
// and 4s. Dropping such reports saves time, because porcupine may try every subset of the reports
// that are concurrent.
func withoutImpliedReports(holds []*Hold) []*Hold {
	if !slices.ContainsFunc(holds, func(h *Hold) bool { return h.Kind == Reported }) {
		return holds
	}
	reports, kept := partition(holds, Reported)
	// Sort by end, and for equal ends put the shorter report first. When the loop reaches a report
	// r, no report visited so far ends later than r. So r contains every visited report that starts
	// no sooner than r.
	slices.SortStableFunc(reports, func(a, b *Hold) int {
		return cmp.Or(cmp.Compare(a.Acquire.To, b.Acquire.To), cmp.Compare(b.Acquire.From, a.Acquire.From))
	})
	latestStart := map[int]time.Duration{} // by client, among the reports visited so far
	for _, r := range reports {
		if start, ok := latestStart[r.Client]; !ok || r.Acquire.From > start {
			latestStart[r.Client] = r.Acquire.From
			kept = append(kept, r)
		}
	}
	return kept
}

// splitIntoWindows divides the holds into windows, which are groups that porcupine can check
// separately. Each window has up to windowSize consecutive holds, called its chunk. It also has the
// earlier holds that may still affect the chunk.
//
// A conflict in a window is also a conflict among all holds. Leaving out a hold only leaves the lock
// free for longer, which cannot make a grant illegal. It could make a report look wrong, so a window
// keeps the holds that may explain its reports.
func splitIntoWindows(holds []*Hold) iter.Seq[[]*Hold] {
	holds = slices.Clone(holds)
	slices.SortStableFunc(holds, byPosition)
	chunks := slices.Collect(slices.Chunk(holds, windowSize))
	// begins[i] is the earliest time at which the state of the lock matters to chunk i or to a later
	// chunk.
	begins := make([]time.Duration, len(chunks))
	begin := Never
	for i, chunk := range slices.Backward(chunks) {
		begin = min(begin, chunk[0].position())
		for _, h := range chunk {
			if h.Kind == Reported {
				// A report is sorted by the end of its interval, but it may describe any instant of
				// that interval. So the holders matter from the start of the interval.
				begin = min(begin, h.Acquire.From)
			}
		}
		begins[i] = begin
	}
	// Carry the holds that still matter from each window into the next. After a conflict that may be all
	// of them, so make a window only when it is needed.
	return func(yield func([]*Hold) bool) {
		var window []*Hold
		for i, chunk := range chunks {
			if window = slices.Concat(relevantAt(window, begins[i]), chunk); !yield(window) {
				return
			}
		}
	}
}

// position returns the time by which h is sorted, and so assigned to a window. For a grant or a
// report, that is the end of h.Acquire, when it has certainly taken effect. For an indeterminate
// acquire it is the start of h.Acquire, because the acquire must be sorted before every report that
// it may explain.
func (h *Hold) position() time.Duration {
	if h.Kind == Indeterminate {
		return h.Acquire.From
	}
	return h.Acquire.To
}

// byPosition orders holds by position. At the same position reports come last, so that a report
// follows all holds that may explain it.
func byPosition(a, b *Hold) int {
	return cmp.Or(cmp.Compare(a.position(), b.position()), cmp.Compare(a.Kind, b.Kind))
}

// relevantAt returns the holds that still matter at the time "until". These are the
// holds that may still have the lock then, and the last writer that was granted the lock before
// then. It never returns a report. Its input must be sorted by position.
func relevantAt(holds []*Hold, until time.Duration) (kept []*Hold) {
	// Find that last writer. It is kept even if it has ended, because later tokens must exceed its
	// token.
	var writer *Hold
	for _, h := range holds {
		if h.Kind == Granted && !h.Shared && h.Acquire.To < until {
			writer = h
		}
	}
	for _, h := range holds {
		// A hold may have no known end, for example because its client crashed. It would then be
		// carried into every later window. But if the writer acquired the lock after h did, h must have
		// ended by then, so drop h. The exception is a hold that cannot have ended before the time
		// "until". It is kept, because it may be part of a conflict.
		replaced := writer != nil && h.Acquire.To < writer.Acquire.From && h.End.From < until
		over := replaced || h.End.To < until || h.Kind == Reported
		if h == writer || !over {
			kept = append(kept, h)
		}
	}
	return kept
}

// A search checks one window. It calls porcupine several times, and the calls share a budget of
// steps.
type search struct {
	ctx   context.Context
	model Model
	left  int // how many steps of the budget remain
}

// conflict is like [Conflict], for the holds of one window.
func (s *search) conflict(holds []*Hold) ([]*Hold, error) {
	if s.check(holds) == porcupine.Ok {
		return nil, nil
	}
	// Choose the suspects, which are the holds among which to look for a conflict. They are either
	// the grants or the reports, and never both, because shrinking drops suspects. If it dropped
	// c0's grant and kept a correct report that names c0, the report would look wrong.
	suspects, rest := partition(holds, Granted)
	if len(rest) > 0 && s.check(suspects) == porcupine.Ok {
		// The grants alone are linearizable, so blame the reports. The other holds ("rest") stay in
		// every check while the reports are shrunk.
		suspects, rest = partition(holds, Reported)
	} else {
		// Blame the grants, and ignore all other holds.
		rest = nil
	}
	needed := s.shrink(suspects, rest)
	// The method shrink treats a check that porcupine cannot decide as failed. So confirm that the
	// holds that it returns really are a conflict.
	if s.check(slices.Concat(rest, needed)) != porcupine.Illegal {
		return nil, cmp.Or(s.ctx.Err(), ErrTooHard)
	}
	return needed, nil
}

// partition separates the holds of the given kind from all other holds.
func partition(holds []*Hold, kind HoldKind) (in, out []*Hold) {
	for _, h := range holds {
		if h.Kind == kind {
			in = append(in, h)
		} else {
			out = append(out, h)
		}
	}
	return in, out
}

// shrink returns a minimal subset of the suspects that, together with the holds in
// rest, is not linearizable. The latest hold of the subset comes first. The suspects must
// be sorted by position.
func (s *search) shrink(suspects, rest []*Hold) (needed []*Hold) {
	for {
		// Find the shortest prefix of the suspects that still fails the check. If porcupine cannot
		// decide a check, count the check as failed and go on shrinking. Porcupine can often decide
		// the small set that remains in the end.
		n := sort.Search(len(suspects), func(n int) bool {
			return s.check(slices.Concat(rest, suspects[:n], needed)) != porcupine.Ok
		})
		if n == 0 {
			return needed
		}
		// The check passes without the last hold of that prefix, so that hold is needed. The
		// suspects after it are not.
		needed = append(needed, suspects[n-1])
		suspects = suspects[:n-1]
	}
}

// check asks porcupine once whether the holds are linearizable. The result is Unknown if the steps
// ran out or the context is done.
func (s *search) check(holds []*Hold) porcupine.CheckResult {
	spec, ops := s.model.encode(holds)
	spec, exhausted := s.withBudget(spec, len(ops))
	switch linearizable := porcupine.CheckOperations(spec, withoutTies(ops)); {
	case exhausted():
		return porcupine.Unknown
	case linearizable:
		return porcupine.Ok
	}
	return porcupine.Illegal
}

// withoutTies renumbers the call and return times of the operations as 0, 1, 2 and so on, so that no
// two times are equal. It modifies ops and returns it.
//
// Porcupine would try the operations of one instant in every order. To avoid that, ties are broken
// by the field step.turn, which says whether an operation comes first, comes last, or may come in
// any order.
func withoutTies(ops []porcupine.Operation) []porcupine.Operation {
	// An endpoint is the call or the return of an operation.
	type endpoint struct {
		at   *int64 // points to the operation's Call or Return
		turn turn
		rank int // orders the endpoints that have the same time and turn
	}
	all := make([]endpoint, 0, 2*len(ops))
	for i := range ops {
		turn := ops[i].Input.(step).turn
		// If the turn is "first" or "last", give the call and the return consecutive ranks. The
		// operation then overlaps no other operation of its instant, so porcupine cannot reorder it.
		call, ret := 2*i, 2*i+1
		if turn == anyTurn {
			// These operations must stay concurrent, so put all their calls before all their
			// returns.
			call, ret = 0, 1
		}
		all = append(all, endpoint{&ops[i].Call, turn, call}, endpoint{&ops[i].Return, turn, ret})
	}
	slices.SortStableFunc(all, func(a, b endpoint) int {
		return cmp.Or(cmp.Compare(*a.at, *b.at), int(a.turn-b.turn), a.rank-b.rank)
	})
	for rank, e := range all {
		*e.at = int64(rank)
	}
	return ops
}

// withBudget returns a copy of spec that charges each step to the budget of s. The copy is
// for one run of porcupine, with the given number of operations.
//
// The returned function reports true once that run has taken callSteps steps, the budget is spent,
// or the context is done. From then on the copy rejects every step, which makes porcupine stop soon.
// Porcupine then answers "not linearizable", and the caller must ignore that answer.
//
// s.left needs no mutex, because porcupine calls a model from one goroutine and waits for that
// goroutine.
func (s *search) withBudget(spec porcupine.Model, operations int) (_ porcupine.Model, exhausted func() bool) {
	// A step costs more in a large window, because at each step porcupine copies a bit set that
	// grows with the number of operations.
	cost := 1 + operations/(8*windowSize)
	step := spec.Step
	stopAt := max(0, s.left-callSteps)
	exhausted = func() bool { return s.left <= stopAt || s.ctx.Err() != nil }
	spec.StepContext = nil // porcupine would call it instead of Step
	spec.Step = func(state, input, output any) (bool, any) {
		if exhausted() {
			return false, state
		}
		// Lease is a nondeterministic model: a step may have several outcomes. Porcupine then keeps
		// a slice of all possible states and applies the step to each, so charge for each.
		states, _ := state.([]any)
		s.left -= cost * max(1, len(states))
		return step(state, input, output)
	}
	return spec, exhausted
}

// Visualize writes porcupine's visualization as a self-contained HTML page. The page opens at the
// given conflict, which is a result of [Conflict], and has the holds around it. If the conflict is
// empty, the page shows the first holds. There must be at least one hold. The end parameter is the
// time at which the run ended. Operations that go on after that time are cut off there.
func Visualize(w io.Writer, m Model, holds, conflict []*Hold, end time.Duration) error {
	holds = slices.SortedStableFunc(slices.Values(holds), byPosition)
	// Select the holds around the conflict, the earlier holds that they depend on, and the conflict
	// itself.
	first := 0
	if len(conflict) > 0 {
		first = max(0, slices.Index(holds, conflict[0])-shownHolds/2)
	}
	shown := holds[first:min(len(holds), first+shownHolds)]
	shown = slices.Concat(relevantAt(holds[:first], shown[0].position()), shown)
	for _, h := range conflict {
		if !slices.Contains(shown, h) {
			shown = append(shown, h)
		}
	}
	spec, ops := m.encode(shown)
	for i := range ops {
		ops[i].Call = min(ops[i].Call, int64(end)+1)
		ops[i].Return = min(ops[i].Return, int64(end)+1)
	}
	labels := assignRows(ops)
	spec.DescribeOperation = func(input, _ any) string { return input.(step).String() }
	// Porcupine draws the orders that it has tried, so the check must be run again on the selected
	// holds.
	limited, _ := (&search{ctx: context.Background(), left: callSteps}).withBudget(spec, len(ops))
	_, info := porcupine.CheckOperationsVerbose(limited, ops, 0)
	var page strings.Builder
	if err := porcupine.Visualize(spec, info, &page); err != nil {
		return err
	}
	const bodyEnd = "</body>" // porcupine escapes any in its data
	_, err := io.WriteString(w, strings.Replace(page.String(), bodyEnd, fmt.Sprintf(labelRows, strings.Join(labels, " "))+jumpToConflict+bodyEnd, 1))
	return err
}

// assignRows puts each operation in a row of porcupine's page, and returns the name of each row's client.
//
// Porcupine assumes that a client does one thing at a time, and draws the operations of one row over each
// other. But a hold may end at the instant of its acquire, and a client may have several holds at once. So a
// client gets as many rows as it needs, and its acquires get the first.
func assignRows(ops []porcupine.Operation) (labels []string) {
	byClient := map[int][]*porcupine.Operation{}
	for _, acquiresOnly := range []bool{true, false} {
		for i := range ops {
			if op := &ops[i]; (op.Input.(step).verb == acquires) == acquiresOnly {
				byClient[op.ClientId] = append(byClient[op.ClientId], op)
			}
		}
	}
	for _, client := range slices.Sorted(maps.Keys(byClient)) {
		for waiting := byClient[client]; len(waiting) > 0; {
			var row, rest []*porcupine.Operation
			for _, op := range waiting {
				overlaps := func(other *porcupine.Operation) bool { return op.Call <= other.Return && other.Call <= op.Return }
				if slices.ContainsFunc(row, overlaps) {
					rest = append(rest, op)
					continue
				}
				op.ClientId = len(labels)
				row = append(row, op)
			}
			labels, waiting = append(labels, fmt.Sprint("c", client)), rest
		}
	}
	return labels
}

// labelRows replaces the numbers of the rows on porcupine's page by the given words.
const labelRows = `<script>document.querySelectorAll('#canvas .bg ~ text').forEach((t, i) => { t.textContent = '%s'.split(' ')[i] })</script>`

// jumpToConflict follows the link "jump to first error" of porcupine's page, which would otherwise open
// several screens to the left of the conflict. The link does nothing if there is no conflict.
const jumpToConflict = `<script>document.querySelector('#jump-link').dispatchEvent(new Event('click'))</script>`
