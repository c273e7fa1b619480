package fault

import (
	"slices"
	"time"
)

// Shrink returns a minimal plan for which stillFails returns true: as few faults as it can find,
// each as short, small and round as possible.
//
// It first removes faults by delta debugging (ddmin). For each remaining fault it then shortens the
// duration from both ends, reduces the amount, lowers Nth and rounds the start; a probability is
// first raised to certainty, which removes randomness. It repeats until nothing changes. Round
// values are tried first, and the search stops within 5% of the minimum. Effects, targets and signs
// never change.
//
// stillFails must be deterministic. It is called at most budget times, first with p and never
// twice with the same plan. Every candidate is sorted and valid within the clients and end time
// that p uses. The result is p or a plan for which stillFails returned true.
//
// Shrink returns a copy of p if p is invalid even when sorted, if it does not fail,
// or if budget is not positive.
func (p Plan) Shrink(budget int, stillFails func(Plan) bool) Plan {
	s := &shrinker{
		limits: tightLimits(p),
		budget: budget,
		fails:  stillFails,
		seen:   make(map[string]bool),
	}
	if !s.accept(p) {
		return slices.Clone(p)
	}
	for s.changed = true; s.changed && s.budget > 0; {
		s.changed = false
		s.dropFaults()
		for i := range s.best {
			s.simplify(i)
		}
	}
	result := slices.Clone(s.best)
	result.sort()
	return result
}

// tightLimits returns the narrowest limits within which plan can be valid.
func tightLimits(plan Plan) Limits {
	var l Limits
	for _, f := range plan {
		// If Target+1 overflows, the plan fails validation.
		l.Clients = max(l.Clients, f.Target+1)
		l.End = max(l.End, f.Start, f.End())
	}
	return l
}

type shrinker struct {
	limits Limits
	budget int
	fails  func(Plan) bool
	seen   map[string]bool
	// best is the simplest plan that failed. Its faults keep their indexes while they are modified,
	// so it may be unsorted.
	best    Plan
	changed bool
}

// accept tries a plan and makes it the best one if it fails. A plan that was
// tried before is not run again.
func (s *shrinker) accept(candidate Plan) bool {
	sorted := slices.Clone(candidate)
	sorted.sort()
	text := sorted.String()
	if s.budget <= 0 || s.seen[text] || sorted.Validate(s.limits) != nil {
		return false
	}
	s.seen[text] = true
	s.budget--
	if !s.fails(sorted) {
		return false
	}
	s.best = candidate
	s.changed = true
	return true
}

// dropFaults removes runs of faults, halving the run length down to 1.
func (s *shrinker) dropFaults() {
	for size := len(s.best); size > 0; size /= 2 {
		for at := 0; at < len(s.best); {
			end := min(at+size, len(s.best))
			without := slices.Concat(s.best[:at], s.best[end:])
			if !s.accept(without) {
				at = end
			}
		}
	}
}

// alter tries the best plan with one fault changed.
func (s *shrinker) alter(i int, change func(*Fault)) bool {
	candidate := slices.Clone(s.best)
	change(&candidate[i])
	return s.accept(candidate)
}

// simplify changes the numbers of one fault.
func (s *shrinker) simplify(i int) {
	was := s.best[i]
	reduce := func(current, least int64, steps []int64, set func(*Fault, int64)) {
		lower(current, least, steps, func(n int64) bool { return s.alter(i, func(f *Fault) { set(f, n) }) })
	}
	shorten := func(f *Fault, d int64) { f.Duration = time.Duration(d) }
	if was.Span() == Lasting {
		least := minDuration(int64(was.Duration))
		reduce(int64(was.Duration), least, timeSteps(), shorten)
		reduce(int64(s.best[i].Duration), least, timeSteps(), func(f *Fault, d int64) {
			f.Start, f.Duration = f.End()-time.Duration(d), time.Duration(d)
		})
	} else { // it takes effect at its start, so a later start is no simpler
		reduce(int64(was.Duration), 0, timeSteps(), shorten)
	}
	size, least, steps := max(was.Amount, -was.Amount), int64(1), countSteps()
	if was.Effect.Info().Unit == Nanoseconds {
		least, steps = minDuration(size), timeSteps()
	}
	reduce(size, least, steps, func(f *Fault, n int64) { f.Amount = was.Amount / size * n })
	random := was.Chance != 0 && was.Chance != Certain
	if random && !s.alter(i, func(f *Fault) { f.Chance = Certain }) {
		reduce(was.Chance, 1, countSteps(), func(f *Fault, n int64) { f.Chance = n })
	}
	reduce(int64(was.Idle), 0, timeSteps(), func(f *Fault, d int64) { f.Idle = time.Duration(d) })
	reduce(int64(was.Nth), 1, countSteps(), func(f *Fault, n int64) { f.Nth = int(n) })
	s.roundStart(i)
}

// roundStart moves a fault to a rounder start, earlier or later.
func (s *shrinker) roundStart(i int) {
	start := int64(s.best[i].Start)
	move := func(to int64) bool {
		return s.alter(i, func(f *Fault) { f.Start = time.Duration(to) })
	}
	if start == 0 || move(0) {
		return
	}
	for _, step := range timeSteps() {
		if start%step == 0 {
			return // the remaining steps are less round than the current start
		}
		down := start - start%step
		if down > 0 && move(down) {
			return
		}
		if int64(s.limits.End)-down >= step && move(down+step) {
			return
		}
	}
}

// lower searches for the smallest number, down to least, that try accepts, given that it accepts
// current. It bisects the multiples of each step, from coarsest to finest, until the result is
// round and within 5% of the minimum.
func lower(current, least int64, steps []int64, try func(int64) bool) {
	if current <= least || try(least) {
		return
	}
	rejected := least
	for _, step := range steps {
		low, high := rejected/step+1, (current-1)/step
		for low <= high {
			middle := low + (high-low)/2
			if try(middle * step) {
				current, high = middle*step, middle-1
			} else {
				rejected, low = middle*step, middle+1
			}
		}
		if current%step == 0 && current/step >= 20 {
			return
		}
	}
}

// minDuration returns the shortest duration worth trying. For readability, durations of a
// millisecond or more are not shrunk below one.
func minDuration(current int64) int64 {
	if current >= int64(time.Millisecond) {
		return int64(time.Millisecond)
	}
	return 1
}

// timeSteps returns round durations, coarsest first.
func timeSteps() []int64 {
	const day = 24 * time.Hour
	var steps []int64
	for _, d := range []time.Duration{
		365 * day, 30 * day, 7 * day, day, 6 * time.Hour, time.Hour,
		30 * time.Minute, 10 * time.Minute, 5 * time.Minute, time.Minute,
		30 * time.Second, 10 * time.Second, 5 * time.Second, 2 * time.Second,
	} {
		steps = append(steps, int64(d))
	}
	return append(steps, decimals(int64(time.Second))...)
}

// countSteps lists the round numbers, the largest first.
func countSteps() []int64 { return decimals(10 * million) }

// decimals lists a power of ten, then half, a fifth and a tenth of it, and so on
// down to 1.
func decimals(power int64) []int64 {
	var steps []int64
	for ; power >= 10; power /= 10 {
		steps = append(steps, power, power/2, power/5)
	}
	return append(steps, 1)
}
