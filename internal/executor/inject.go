package executor

// This file injects faults, and records in the history when each fault began and ended.

import (
	"context"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/sim"
)

// Inject starts the fault f now. If f is aimed at a request, Inject only arms f, and f fires when
// that request comes. The history shows when f fired and when it ended.
//
// The fault lasts until the caller calls end. Further calls of end do nothing. A fault that is over
// as soon as it has fired (see fault.Fault.EndsAtOnce) ends by itself.
//
// onFire is called when the fault fires. It may be nil, and must not block.
//
// If the world cannot inject f, the error says why and wraps errors.ErrUnsupported.
func (d *Driver) Inject(f fault.Fault, onFire func()) (end func() error, err error) {
	// firing is the fault's index in d.firings while the fault is active, and -1 otherwise. It is
	// guarded by d.faultsMu.
	firing := -1
	// recordEnd records the end of the fault, if the fault is active.
	recordEnd := func() {
		d.faultsMu.Lock()
		defer d.faultsMu.Unlock()
		if firing >= 0 {
			d.firings[firing].Until = d.Now()
			firing = -1
			d.Note(faultEvent(&f, history.OK))
		}
	}
	stop, err := d.world.Inject(f, func() {
		d.faultsMu.Lock()
		firing = len(d.firings)
		d.firings = append(d.firings, sim.Firing{Fault: f, At: d.Now(), Until: world.Forever})
		d.Note(faultEvent(&f, history.Invoke))
		d.faultsMu.Unlock()
		if f.EndsAtOnce() {
			recordEnd()
		}
		if onFire != nil {
			onFire()
		}
	})
	if err != nil {
		return nil, err
	}
	return sync.OnceValue(func() error {
		defer recordEnd()
		// If the fault hit a replica, record the end of the fault before stop() lifts it. The order
		// matters because the checker counts a time limit from the replica's first request after the
		// fault. For example, a paused replica may send a request the moment it resumes. If the end
		// were recorded after stop(), that request would seem to lie within the pause, and the
		// checker would overlook it.
		if d.subject.Application != nil && f.Target != fault.Store {
			recordEnd()
		}
		return stop()
	}), nil
}

// faultEvent returns the event for the start of f (phase Invoke) or for its end (phase OK). A fault
// of the store hits no client, so its event is recorded under client 0.
func faultEvent(f *fault.Fault, phase history.Phase) history.Event {
	return history.Event{Op: history.OpFault, Phase: phase, Client: max(0, f.Target), Fault: f}
}

// PlayPlan injects the faults of the scenario's plan, and postpones each of them by the given
// delay. It returns the time by which all the faults have ended.
//
// In the live world, PlayPlan blocks until that time. The simulator schedules the plan by itself,
// so there PlayPlan returns at once, and delay must be 0.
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
	d.faultsMu.Lock()
	defer d.faultsMu.Unlock()
	d.healedAt = healed
	return healed
}

// playFault waits for the start time of f, which is a fault of the plan, and injects f. It ends the
// fault when f.Duration has passed, or at the deadline if that comes first. Some faults that lose a
// message always last until the deadline; see below.
func (d *Driver) playFault(f fault.Fault, deadline time.Duration) error {
	if !d.Sleep(f.Start - d.Now()) {
		return nil
	}
	// untilFired is canceled when the fault fires. So a sleep on that context lasts until the fault
	// has fired.
	untilFired, fired := context.WithCancel(d.ctx)
	defer fired()
	end, err := d.Inject(f, fired)
	if err != nil {
		return err
	}
	until := f.End()
	if f.Nth > 0 {
		// The fault is aimed at one request, the one with the number f.Nth, and fires only when that
		// request comes. Wait for that, and count the fault's duration from then.
		_ = d.rt.Sleep(untilFired, deadline-d.Now())
		until = d.Now() + f.Duration
		// If the fault loses a request or a reply of an external subject, keep the fault until the
		// deadline. The client is then waiting on a connection that stays silent, and should have to
		// notice the loss by its own timeout. Ending the fault would reset that connection, and so tell
		// the client at once that something was lost.
		//
		// The condition below recognizes such a fault by two facts. It has no duration of its own
		// (fault.Fault.Span). Yet it is not over once it has fired (fault.Fault.EndsAtOnce), because the
		// client goes on waiting.
		if lost := f.Span() == fault.Instant && !f.EndsAtOnce(); lost && world.External(d.subject) {
			until = deadline
		}
	}
	d.Sleep(min(until, deadline) - d.Now())
	return end()
}
