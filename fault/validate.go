package fault

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

// Validate checks the fault on its own. The error names the invalid field.
func (f Fault) Validate() error {
	if err := f.check(); err != nil {
		return fmt.Errorf("fault %q: %w", f.String(), err)
	}
	return nil
}

func (f Fault) check() error {
	if err := f.Effect.Validate(); err != nil {
		return err
	}
	info := f.Effect.Info()
	mayTargetStore := info.OnStore() || info.Answers && f.Repeats()
	switch {
	case info.OnStore() && f.Target != Store:
		return fmt.Errorf("Target: %s is a fault of the store, not of %s", f.Effect, targetName(f.Target))
	case !mayTargetStore && f.Target == Store:
		return fmt.Errorf("Target: %s is a fault of a client, not of the store", f.Effect)
	case f.Target < Store:
		return fmt.Errorf("Target: %d is not a client index", f.Target)
	case f.Start < 0:
		return fmt.Errorf("Start: %s is before the run", f.Start)
	case f.Duration < 0:
		return fmt.Errorf("Duration: %s is negative", f.Duration)
	case f.Duration > math.MaxInt64-f.Start:
		return fmt.Errorf("Duration: %s overflows the end time", f.Duration)
	case f.Duration > 0 && f.Span() == Instant:
		return fmt.Errorf("Duration: %s is invalid; %s takes 0", f.Duration, f.Effect)
	case f.Amount == 0 && info.MinAmount != 0, f.Amount < info.MinAmount, f.Amount > info.MaxAmount:
		return fmt.Errorf("Amount: %s is invalid; %s takes %s", info.format(f.Amount), f.Effect, info.bounds())
	}
	return f.checkTrigger(&info)
}

func (f Fault) checkTrigger(info *Info) error {
	atTime := Trigger{Start: f.Start}
	if info.byClass {
		atTime.Class = f.Class
	}
	switch {
	case f.Class != AllRequests && !slices.Contains(classes(), f.Class):
		return fmt.Errorf("Class: %q is not one of %s", f.Class, classes())
	case !info.OnMessage() && f.Trigger == atTime:
		return nil
	case !info.OnMessage() && !info.ByMoment:
		return fmt.Errorf("Trigger: %s fires at a time, not at requests", f.Effect)
	case !info.OnMessage() && (f.Nth == 0 || !slices.Contains(moments(), f.Moment)):
		return fmt.Errorf("Trigger: %s at a request needs nth=N and one of %s", f.Effect, moments())
	case info.OnMessage() && (f.Moment != "" || f.Idle != 0):
		return fmt.Errorf("Trigger: %s takes no moment and no idle time", f.Effect)
	case f.Repeats() == (f.Nth != 0), f.Every && f.Chance != 0:
		return fmt.Errorf("Trigger: %s needs exactly one of nth=N, every and a chance such as 30%%", f.Effect)
	case f.Nth < 0, f.Chance < 0, f.Chance > Certain, f.Idle < 0, int64(f.Idle) > maxDelay:
		return errors.New("Trigger: nth, chance or idle time is out of range")
	}
	return nil
}
