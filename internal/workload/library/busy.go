package library

// This file plays script.VerbBusy, which makes a call while the same client has another call in
// flight. That shows bugs of libraries with a pool of connections, such as a release that is sent
// on another connection than the one that holds the lock.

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

// whileBusy runs the given function, which makes one call, while the victim has a try of another
// lock in flight. The request of the try is delayed and occupies its connection, so a pool must use
// a second connection for the call. The delay is recorded in the history as a fault, because it may
// make a request time out.
func (p *player) whileBusy(call func()) {
	// Warm up first, so that the delay does not hit a request of the warm-up.
	p.warmUp()
	if p.halted() {
		return
	}
	var delayed, returned atomic.Bool
	end, err := p.Inject(fault.Fault{Effect: fault.DelayRequest, Target: victim, Trigger: fault.Trigger{Nth: 1}}, func() {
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
	// Try a lock that has not been used yet. The indexes 0 and 1 are reserved for the sequence's own
	// calls.
	other := p.startOn(max(2, len(p.locks)), victim, trying)
	p.await(p.brief(), func() bool { return delayed.Load() || !waiting(other) })
	p.wasBusy = true
	since := p.Now()
	// A second goroutine ends the delay, because the call may be stuck behind the delayed request.
	join := p.Go(func() {
		p.awaitOvertaking(since, returned.Load)
		err = end()
		p.Await(p.Expiry, none(waiting, other))
		if holding(other) {
			// Release the other lock, because its lease may occupy the connection that the call needs.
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

// awaitOvertaking waits briefly for a call of the victim to return while an earlier request is
// delayed. The first argument is the time at which the call began, and the second reports whether
// the call is over. In a client with a single connection or thread, the call cannot return during
// the delay, so the wait is short. The wait is repeated once if a later request has reached the
// server, because the call is then making progress.
func (p *player) awaitOvertaking(since time.Duration, returned func() bool) {
	overtakes := func(q wire.Request) bool { return q.Client == victim && q.Delivered > 0 }
	if !p.Await(timing.Overtake(p.Lease), returned) && slices.ContainsFunc(p.Log(since), overtakes) {
		p.Await(timing.Overtake(p.Lease), returned)
	}
}
