package harness

import (
	"errors"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
)

// unsupported is the reason why a fault cannot be injected.
type unsupported string

func (u unsupported) Error() string { return string(u) }

// Unwrap returns errors.ErrUnsupported.
func (unsupported) Unwrap() error { return errors.ErrUnsupported }

// Inject starts a fault now, or arms a targeted one, as live.Targets.Inject and sim.World.Inject do. In a
// probe, it records when the fault fires and ends. If the fault cannot be injected here, the error says why
// and wraps errors.ErrUnsupported.
//
// On a real server, a clock offset of fault.Store sets the server's clock, and fault.LostWrite ends with a
// failover to a replica that has had no write since the script began. Both must be Script.Fault.
func (d *Driver) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	firing := -1 // guarded by d.mu
	event := history.Event{Op: FaultOp(f), Phase: history.Invoke, Client: max(0, f.Target)}
	ended := sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.firings[firing].Until = d.Now()
		d.Note(history.Event{Op: event.Op, Phase: history.OK, Client: event.Client})
	})
	stop, err := d.inject(f, func() {
		d.mu.Lock()
		firing = len(d.firings)
		d.firings = append(d.firings, sim.Firing{Fault: f, At: d.Now()})
		d.mu.Unlock()
		d.Note(event)
		if isInstant(f) {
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

// isInstant reports whether f is over once it has fired.
func isInstant(f fault.Fault) bool {
	return f.Kind == fault.TargetedReset || f.Kind == fault.TargetedReject || f.Kind == fault.TargetedConflict
}

// FaultOp returns the operation that records f in a history. A crash has none: the client records it.
func FaultOp(f fault.Fault) history.Op {
	switch {
	case f.Target == fault.Store && (f.Kind == fault.ClockOffset || f.Kind == fault.LostWrite):
		return history.OpBreach
	case f.Target == fault.Store:
		return history.OpOutage
	case f.Kind == fault.Crash || f.Kind == fault.TargetedCrash:
		return history.OpInvalid
	case f.Kind == fault.Pause || f.Kind == fault.TargetedPause:
		return history.OpPause
	case f.Kind == fault.ClockOffset || f.Kind == fault.ClockJump:
		return history.OpSkew
	case f.Kind == fault.TargetedDelay || f.Kind == fault.Latency:
		return history.OpDelay
	}
	return history.OpCut
}

func (d *Driver) inject(f fault.Fault, fired func()) (end func() error, err error) {
	switch op := FaultOp(f); {
	case op == history.OpBreach && d.live == nil:
		return nil, unsupported("the simulated store keeps its contract in probes")
	case d.live == nil:
		return d.sim.Inject(f, fired)
	case op == history.OpBreach && f.Kind == fault.LostWrite:
		fired()
		return d.failover, nil
	case op == history.OpBreach:
		fired()
		set := d.live.instance.Faults().Clock
		return func() error { return set(0) }, set(time.Duration(f.Amount))
	case op == history.OpSkew && d.run.subject.Program != nil:
		if err := d.live.slots[f.Target].program.clockError(); err != nil {
			return nil, err
		}
	}
	return d.live.targets().Inject(f, fired)
}

// serverSupports returns an error if f is a fault of the server that the backend cannot inject.
func serverSupports(can backend.Faults, f fault.Fault) error {
	switch {
	case f.Target != fault.Store:
	case f.Kind == fault.StoreRestart && can.Stop == nil:
		return unsupported("this server is not ours to stop")
	case f.Kind == fault.StoreFailover && can.Failover == nil, f.Kind == fault.LostWrite && can.LoseWrites == nil:
		return unsupported("this backend has no such replica")
	case f.Kind == fault.ClockOffset && can.Clock == nil:
		return unsupported("the clock of this server cannot be set")
	case f.Kind == fault.ClockOffset:
		return can.Clock(0)
	}
	return nil
}
