package library

// This file plays script.VerbBusy. That element of a sequence makes the victim's next call run while
// the victim has another call in flight. The purpose is to find bugs in libraries that have a pool of
// connections. For example, a library may take the lock on one connection, and send the release on
// another because the first is busy.

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// whileBusy runs the given function, which makes one call of the victim, while one of the victim's
// connections is busy. To keep the connection busy, the victim tries another lock, and the request
// of that try is delayed. A library with a pool must then use a second connection for the call.
func (p *probeRunner) whileBusy(call func()) {
	// If the victim was restarted and still needs its warm-up, do that now. The delay would otherwise
	// hit a request of the warm-up.
	p.warmUp()
	if p.halted() {
		return
	}
	var delayed, returned atomic.Bool
	// Delay the victim's next request. Inject also records the delay in the history as a fault, so the
	// checker does not blame the lock if the delayed request times out.
	end, err := p.Inject(fault.Fault{Effect: fault.DelayRequest, Target: victim, Nth: 1}, func() {
		delayed.Store(true)
		p.Notify()
	})
	if errors.Is(err, errors.ErrUnsupported) {
		// A lock that sends no requests has no connection to occupy.
		call()
		return
	} else if err != nil {
		p.fail(err)
		return
	}
	// Try a lock that has not been used yet. Its index in p.locks must be at least 2, because a
	// sequence uses index 0 for the lock under test, and index 1 for script.VerbAcquireOther.
	other := p.startOn(max(2, len(p.locks)), victim, trying)
	p.await(p.brief(), func() bool { return delayed.Load() || !waiting(other) })
	p.wasBusy = true
	since := p.Now()
	// If the victim has only one connection, call() cannot return until the delay ends. This goroutine
	// is blocked in call() meanwhile, so another goroutine must end the delay.
	join := p.Go(func() {
		p.awaitOvertaking(since, returned.Load)
		err = end()
		p.Await(p.Expiry, none(waiting, other))
		if holding(other) {
			// The try was granted. Release that lock, because a library may reserve a connection for as
			// long as it holds a lock, and the call may be waiting for that connection.
			other.Call(history.OpRelease)
		}
	})
	call()
	returned.Store(true)
	p.Notify()
	join()
	p.fail(err)
	p.finish(other)
	p.release(other)
}

// awaitOvertaking waits for a call of the victim to return while an earlier request is delayed. The
// call began at the time "since", and returned() reports whether it is over.
//
// The wait is short, because it may be in vain. If the client has only one connection or thread, the
// call cannot return until the delay ends.
func (p *probeRunner) awaitOvertaking(since time.Duration, returned func() bool) {
	overtakes := func(q wire.Request) bool { return q.Client == victim && q.Delivered > 0 }
	if !p.Await(timing.Overtake(p.Lease), returned) && slices.ContainsFunc(p.Log(since), overtakes) {
		// A later request has reached the server, so the call is making progress. Wait once more.
		p.Await(timing.Overtake(p.Lease), returned)
	}
}
