package fault

import (
	"cmp"
	"errors"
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
// overlaps.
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
		f, err := parseFault(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		plan = append(plan, f)
	}
	return plan, nil
}

// Effects returns the effects that occur in the plan, each once, in the order of [Effects].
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
		if driftsTooFar || !f.Effect.Info().Covered() {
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
func (p Plan) Validate(l Limits) error {
	last := make(map[track]int)
	for i, f := range p {
		// The error of f.Validate quotes the fault, which the message below does too.
		if err := cmp.Or(errors.Unwrap(f.Validate()), within(f, l, p[max(0, i-1)].Start)); err != nil {
			return fmt.Errorf("fault %d (%s): %w", i+1, f, err)
		}
		if j, ok := last[trackOf(f)]; ok && overlaps(f, p[j]) {
			return fmt.Errorf("fault %d (%s): Start: %s overlaps fault %d (%s) of the same effect and target",
				i+1, f, f.Start, j+1, p[j])
		}
		last[trackOf(f)] = i
	}
	return nil
}

// within returns an error if f exceeds the limits, or starts before the previous fault of its plan.
func within(f Fault, l Limits, previous time.Duration) error {
	switch {
	case f.Target >= l.Clients:
		return fmt.Errorf("Target: c%d does not exist; the number of clients is %d", f.Target, l.Clients)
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

func trackOf(f Fault) track { return track{f.Effect, f.Target, f.Nth != 0} }

// overlaps reports whether two faults of one track are active at once. One without a duration is active at its start.
func overlaps(f, g Fault) bool {
	together := f.Start == g.Start || f.Start < g.End() && g.Start < f.End()
	return together && trackOf(f) == trackOf(g)
}

// sort sorts the plan in place into a canonical order: by start, effect, target and text.
func (p Plan) sort() {
	slices.SortFunc(p, func(a, b Fault) int {
		if a.Start != b.Start {
			return cmp.Compare(a.Start, b.Start)
		}
		if c := cmp.Or(cmp.Compare(a.Effect.rank(), b.Effect.rank()), cmp.Compare(a.Target, b.Target)); c != 0 {
			return c
		}
		return cmp.Compare(a.String(), b.String())
	})
}
