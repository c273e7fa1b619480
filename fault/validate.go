package fault

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"
)

// Limits are the bounds that a run puts on its plan.
type Limits struct {
	// Clients is the number of clients; a client fault's Target is below it.
	Clients int
	// End is the instant by which every fault has ended.
	End time.Duration
}

// Validate checks the fault on its own. The error names the invalid field.
func (f Fault) Validate() error {
	if err := f.check(); err != nil {
		return fmt.Errorf("fault %q: %w", f.String(), err)
	}
	return nil
}

func (f Fault) check() error {
	info := Describe(f.Kind)
	if info.Kind == "" {
		return fmt.Errorf("Kind: %w", unknownKind(f.Kind))
	}
	switch {
	case info.OnStore && f.Target != Store:
		return fmt.Errorf("Target: %s is a fault of the store, not of %s", f.Kind, targetName(f.Target))
	case !info.OnStore && f.Target == Store:
		return fmt.Errorf("Target: %s is a fault of a client, not of the store", f.Kind)
	case !info.OnStore && f.Target < 0:
		return fmt.Errorf("Target: %d is not a client index", f.Target)
	case f.Start < 0:
		return fmt.Errorf("Start: %s is before the run", f.Start)
	case f.Duration < 0:
		return fmt.Errorf("Duration: %s is negative", f.Duration)
	case info.Duration == Lasting && f.Duration == 0, info.Duration == Instant && f.Duration != 0:
		return fmt.Errorf("Duration: %s is invalid; %s takes %s", f.Duration, f.Kind, info.Duration)
	case f.Duration > math.MaxInt64-f.Start:
		return fmt.Errorf("Duration: %s overflows the end time", f.Duration)
	}
	if err := info.checkAmount(f.Amount); err != nil {
		return err
	}
	return info.checkSelector(f.Selector)
}

func (i Info) checkAmount(n int64) error {
	if i.Unit == NoUnit {
		if n != 0 {
			return fmt.Errorf("Amount: %d is invalid; %s takes none", n, i.Kind)
		}
		return nil
	}
	if n == 0 && i.MinAmount != 0 || n < i.MinAmount || n > i.MaxAmount {
		return fmt.Errorf("Amount: %s is invalid; %s takes %s", i.amount(n), i.Kind, i.amountRange())
	}
	return nil
}

// amountRange describes the valid amounts of the kind.
func (i Info) amountRange() string {
	text := i.amount(i.MinAmount) + " to " + i.amount(i.MaxAmount)
	if i.MinAmount < 0 {
		text += ", but not 0"
	}
	return text
}

// Validate checks that the plan can be run within the limits: each fault is valid,
// has an existing target and ends in time, faults are ordered by start, and no two
// of one kind are active at one target at once. Two faults do not overlap if one
// begins where the other ends; two without a duration do if they begin at the same
// instant. The error names the fault, counted from 1, and the field.
func Validate(plan Plan, l Limits) error {
	for i, f := range plan {
		err := f.check()
		if err == nil {
			err = f.within(l)
		}
		if err == nil && i > 0 && f.Start < plan[i-1].Start {
			err = fmt.Errorf("Start: %s is before %s, the start of the fault before it; sort the plan",
				f.Start, plan[i-1].Start)
		}
		if err != nil {
			return fmt.Errorf("fault %d (%s): %w", i+1, f, err)
		}
	}
	return checkOverlaps(plan)
}

func (f Fault) within(l Limits) error {
	if f.Target >= l.Clients {
		if l.Clients <= 0 {
			return fmt.Errorf("Target: %s does not exist; there are no clients", targetName(f.Target))
		}
		return fmt.Errorf("Target: %s does not exist; the last of %d clients is %s",
			targetName(f.Target), l.Clients, targetName(l.Clients-1))
	}
	if f.Start > l.End {
		return fmt.Errorf("Start: %s is after %s, when every fault must have ended", f.Start, l.End)
	}
	if f.End() > l.End {
		return fmt.Errorf("Duration: %s ends at %s, after %s, when every fault must have ended",
			f.Duration, f.End(), l.End)
	}
	return nil
}

// checkOverlaps finds overlapping faults of the same kind and target in a sorted plan. It suffices
// to compare each fault with the previous one of its kind and target.
func checkOverlaps(plan Plan) error {
	type place struct {
		kind   Kind
		target int
	}
	last := make(map[place]int)
	for i, f := range plan {
		at := place{f.Kind, f.Target}
		if j, ok := last[at]; ok && overlap(plan[j], f) {
			return fmt.Errorf("fault %d (%s): Start: %s overlaps fault %d (%s) of the same kind and target",
				i+1, f, f.Start, j+1, plan[j])
		}
		last[at] = i
	}
	return nil
}

// overlap reports whether two faults are active at the same time. A fault with no duration is
// active at its start.
func overlap(a, b Fault) bool {
	return a.Start == b.Start || a.Start < b.End() && b.Start < a.End()
}

// Sort sorts the plan in place into a canonical order: by start, kind, target, duration, amount and
// selector.
func Sort(plan Plan) {
	slices.SortStableFunc(plan, func(a, b Fault) int {
		if c := cmp.Compare(a.Start, b.Start); c != 0 {
			return c // fast path
		}
		return cmp.Or(
			cmp.Compare(rank(a.Kind), rank(b.Kind)),
			cmp.Compare(a.Kind, b.Kind),
			cmp.Compare(a.Target, b.Target),
			cmp.Compare(a.Duration, b.Duration),
			cmp.Compare(a.Amount, b.Amount),
			cmp.Compare(a.Selector.Ops, b.Selector.Ops),
			cmp.Compare(a.Selector.Moment, b.Selector.Moment),
			cmp.Compare(a.Selector.Nth, b.Selector.Nth),
			cmp.Compare(a.Selector.Op, b.Selector.Op),
		)
	})
}
