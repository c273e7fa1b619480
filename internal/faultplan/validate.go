package faultplan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/faultinfo"
	"github.com/lockproof/lockproof/internal/faulttable"
)

// EffectsOf returns the effects that occur in the plan, each once, in the order of [fault.Effects].
func EffectsOf(p fault.Plan) []fault.Effect {
	return slices.DeleteFunc(fault.Effects(), func(e fault.Effect) bool {
		return !slices.ContainsFunc(p, func(f fault.Fault) bool { return f.Effect == e })
	})
}

// Uncovered returns the faults of the plan under which a lock that tolerates maxClockDriftPPM of
// drift promises nothing. If there are none, any violation is a bug in the lock.
func Uncovered(p fault.Plan, maxClockDriftPPM int64) (uncovered fault.Plan) {
	for _, f := range p {
		driftsTooFar := f.Effect == fault.ClockRate && max(f.Amount, -f.Amount) > maxClockDriftPPM
		if driftsTooFar || !faulttable.Describe(f.Effect).Covered() {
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
func Validate(plan fault.Plan, l Limits) error {
	last := make(map[track]int)
	for i, f := range plan {
		// The error of f.Validate quotes the fault, which the message below does too.
		if err := cmp.Or(errors.Unwrap(f.Validate()), within(f, l, plan[max(0, i-1)].Start)); err != nil {
			return fmt.Errorf("fault %d (%s): %w", i+1, f, err)
		}
		if j, ok := last[trackOf(f)]; ok && overlaps(f, plan[j]) {
			return fmt.Errorf("fault %d (%s): Start: %s overlaps fault %d (%s) of the same effect and target",
				i+1, f, f.Start, j+1, plan[j])
		}
		last[trackOf(f)] = i
	}
	return nil
}

func within(f fault.Fault, l Limits, previous time.Duration) error {
	switch {
	case f.Target >= l.Clients:
		return fmt.Errorf("Target: c%d does not exist; the number of clients is %d", f.Target, l.Clients)
	case f.Start < previous:
		return fmt.Errorf("Start: %s is before %s, the start of the fault before it; sort the plan", f.Start, previous)
	case f.Duration == 0 && faultinfo.Span(f) == faulttable.Lasting:
		return fmt.Errorf("Duration: 0s is invalid; %s takes more than 0", f.Effect)
	case f.End() > l.End:
		return fmt.Errorf("it ends at %s, after %s, when every fault must have ended", f.End(), l.End)
	}
	return nil
}

// track is what faults have in common that must not overlap in a plan. Each can then be judged alone: two drifts
// that a lock tolerates could add up to one that it does not.
type track struct {
	effect fault.Effect
	target int
	byNth  bool
}

func trackOf(f fault.Fault) track { return track{f.Effect, f.Target, f.Nth != 0} }

// overlaps reports whether two faults of one track are active at once. One without a duration is active at its start.
func overlaps(f, g fault.Fault) bool {
	together := f.Start == g.Start || f.Start < g.End() && g.Start < f.End()
	return together && trackOf(f) == trackOf(g)
}

// Sort sorts the plan in place into a canonical order: by start, effect, target and text.
func Sort(plan fault.Plan) {
	slices.SortFunc(plan, func(a, b fault.Fault) int {
		if a.Start != b.Start {
			return cmp.Compare(a.Start, b.Start)
		}
		if c := cmp.Or(cmp.Compare(faulttable.Rank(a.Effect), faulttable.Rank(b.Effect)), cmp.Compare(a.Target, b.Target)); c != 0 {
			return c
		}
		return cmp.Compare(a.String(), b.String())
	})
}
