package executor

import (
	"context"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/sim"
)

// Inject starts a fault now, or arms one that fires at a request. It lasts until end is called, and the history shows
// when it began and ended. fired, if not nil, is called when it begins, and must not block. If the fault cannot be
// injected here, the error says why and wraps errors.ErrUnsupported.
func (d *Driver) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	firing := -1 // its index while it is active; guarded by d.faults
	ended := func() {
		d.faults.Lock()
		defer d.faults.Unlock()
		if firing >= 0 {
			d.firings[firing].Until, firing = d.Now(), -1
			d.Note(faultEvent(&f, history.OK))
		}
	}
	stop, err := d.world.Inject(f, func() {
		d.faults.Lock()
		firing = len(d.firings)
		d.firings = append(d.firings, sim.Firing{Fault: f, At: d.Now(), Until: world.Forever})
		d.Note(faultEvent(&f, history.Invoke))
		d.faults.Unlock()
		if f.Instant() {
			ended()
		}
		if fired != nil {
			fired()
		}
	})
	if err != nil {
		return nil, err
	}
	return sync.OnceValue(func() error {
		defer ended()
		if d.subject.Application != nil && f.Target != fault.Store {
			ended() // a replica is judged by its first request after the fault, which may come at once
		}
		return stop()
	}), nil
}

func faultEvent(f *fault.Fault, phase history.Phase) history.Event {
	return history.Event{Op: history.OpFault, Phase: phase, Client: max(0, f.Target), Fault: f}
}

// PlayPlan injects the faults of the scenario's plan, each later by delay, and returns the time at which all are
// healed. The simulator has scheduled them already, so there it returns at once, and delay must be 0.
func (d *Driver) PlayPlan(delay time.Duration) (healed time.Duration) {
	healed = d.scenario.HealAt() + delay
	if !d.simulated() {
		var joins []func()
		for _, f := range d.scenario.Plan {
			f.Start += delay
			joins = append(joins, d.Go(func() {
				if err := d.playFault(f, healed); err != nil {
					d.world.Fail(err)
				}
			}))
		}
		for _, join := range joins {
			join()
		}
		d.Sleep(healed - d.Now())
		healed = max(healed, d.Now())
	}
	d.faults.Lock()
	defer d.faults.Unlock()
	d.healed = healed
	return healed
}

// playFault injects a fault of a plan, and ends it after its duration, or by the deadline.
func (d *Driver) playFault(f fault.Fault, deadline time.Duration) error {
	if !d.Sleep(f.Start - d.Now()) {
		return nil
	}
	armed, fired := context.WithCancel(d.ctx)
	defer fired()
	end, err := d.Inject(f, fired)
	if err != nil {
		return err
	}
	until := f.End()
	if f.Nth > 0 {
		_ = d.rt.Sleep(armed, deadline-d.Now())
		until = d.Now() + f.Duration
		if lost := f.Span() == fault.Instant && !f.Instant(); lost && world.External(d.subject) {
			until = deadline // the connection stays silent, and ending the fault would reset it
		}
	}
	d.Sleep(min(until, deadline) - d.Now())
	return end()
}
