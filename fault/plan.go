package fault

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Plan is a list of faults, ordered by start.
type Plan []Fault

// String returns the plan as text, one fault per line, each ending with a newline. [Parse] reads it back.
func (p Plan) String() string {
	var b strings.Builder
	for _, f := range p {
		b.WriteString(f.String())
		b.WriteByte('\n')
	}
	return b.String()
}

// Parse parses a plan in the format of [Plan.String]: one fault per line. Blank lines and comments
// starting with # are ignored. Errors include the line number.
//
// Each fault is validated on its own ([Fault.Validate]). Parse does not sort the plan or check for
// overlaps; use [Sort] and [Validate] for that.
func Parse(text string) (Plan, error) {
	var plan Plan
	number := 0
	for line := range strings.Lines(text) {
		number++
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		f, err := ParseFault(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		plan = append(plan, f)
	}
	return plan, nil
}

// Effects returns those that occur in the plan, each once, in the order of [Effects].
func (p Plan) Effects() []Effect {
	return slices.DeleteFunc(Effects(), func(e Effect) bool {
		return !slices.ContainsFunc(p, func(f Fault) bool { return f.Effect == e })
	})
}

// Uncovered returns the faults of the plan under which a lock that tolerates maxClockDriftPPM of
// drift promises nothing. If there are none, any violation is a bug in the lock.
func (p Plan) Uncovered(maxClockDriftPPM int64) (uncovered Plan) {
	for _, f := range p {
		driftsTooFar := f.Effect == ClockRate && max(f.Amount, -f.Amount) > maxClockDriftPPM
		if driftsTooFar || !Describe(f.Effect).Covered() {
			uncovered = append(uncovered, f)
		}
	}
	return uncovered
}

// Limits are the bounds that a run puts on its plan.
type Limits struct {
	// Clients is the number of clients; a client fault's Target is below it.
	Clients int
	// End is the instant by which every fault has ended.
	End time.Duration
}

// Validate checks that the plan can be run within the limits: each fault is valid, has an existing target and
// ends in time, faults are ordered by start, and no two do the same to one target at one time.
// The error names the fault, counted from 1, and the field.
func Validate(plan Plan, l Limits) error {
	last := make(map[track]int)
	for i, f := range plan {
		if err := cmp.Or(f.check(), f.within(l, plan[max(0, i-1)].Start)); err != nil {
			return fmt.Errorf("fault %d (%s): %w", i+1, f, err)
		}
		if j, ok := last[f.track()]; ok && f.overlaps(plan[j]) {
			return fmt.Errorf("fault %d (%s): Start: %s overlaps fault %d (%s) of the same effect and target", i+1, f, f.Start, j+1, plan[j])
		}
		last[f.track()] = i
	}
	return nil
}

func (f Fault) within(l Limits, previous time.Duration) error {
	switch {
	case f.Target >= l.Clients:
		return fmt.Errorf("Target: %s does not exist; the number of clients is %d", targetName(f.Target), l.Clients)
	case f.Start < previous:
		return fmt.Errorf("Start: %s is before %s, the start of the fault before it; sort the plan", f.Start, previous)
	case f.Duration == 0 && f.Span() == Lasting:
		return fmt.Errorf("Duration: 0s is invalid; %s takes more than 0", f.Effect)
	case f.End() > l.End:
		return fmt.Errorf("it ends at %s, after %s, when every fault must have ended", f.End(), l.End)
	}
	return nil
}

// track is what faults have in common that must not overlap in a plan. Each can then be judged alone: two drifts
// that a lock tolerates could add up to one that it does not.
type track struct {
	effect Effect
	target int
	byNth  bool
}

func (f Fault) track() track { return track{f.Effect, f.Target, f.Nth != 0} }

// overlaps reports whether two faults of one track are active at once. One without a duration is active at its start.
func (f Fault) overlaps(g Fault) bool {
	together := f.Start == g.Start || f.Start < g.End() && g.Start < f.End()
	return together && f.track() == g.track()
}

// Sort sorts the plan in place into a canonical order: by start, effect, target and text.
func Sort(plan Plan) {
	slices.SortFunc(plan, func(a, b Fault) int {
		if a.Start != b.Start {
			return cmp.Compare(a.Start, b.Start)
		}
		if c := cmp.Or(cmp.Compare(rank(a.Effect), rank(b.Effect)), cmp.Compare(a.Target, b.Target)); c != 0 {
			return c
		}
		return cmp.Compare(a.String(), b.String())
	})
}
