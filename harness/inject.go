package harness

import (
	"sync"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
)

type unsupported = fault.Unsupported

// Inject starts a fault now, or arms a targeted one, as live.Targets.Inject and sim.World.Inject do. In a
// probe, it records when the fault fires and ends. If the fault cannot be injected here, the error says why
// and wraps errors.ErrUnsupported.
func (d *Driver) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	firing := -1 // guarded by d.mu
	event := history.Event{Op: history.OpFault, Fault: &f, Phase: history.Invoke, Client: max(0, f.Target)}
	ended := sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.firings[firing].Until = d.Now()
		d.Note(history.Event{Op: event.Op, Fault: &f, Phase: history.OK, Client: event.Client})
	})
	stop, err := d.inject(f, func() {
		d.mu.Lock()
		firing = len(d.firings)
		d.firings = append(d.firings, sim.Firing{Fault: f, At: d.Now()})
		d.mu.Unlock()
		d.Note(event)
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
		err := stop()
		d.mu.Lock()
		hasFired := firing >= 0
		d.mu.Unlock()
		if hasFired {
			ended()
		}
		return err
	}), nil
}

func (d *Driver) inject(f fault.Fault, fired func()) (end func() error, err error) {
	switch op := f.Impact(); {
	case d.live == nil:
		return d.sim.Inject(f, fired)
	case op == fault.Skews && d.run.subject.Program != nil:
		if err := d.live.slots[f.Target].program.clockError(); err != nil {
			return nil, err
		}
	}
	return d.live.targets().Inject(f, fired)
}
