package library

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

// whileBusy runs call while the victim has a try of another lock in flight. The request of that try is delayed, so
// a pool must give call another connection. The history has the delay as a fault, since it may exceed a timeout.
func (p *player) whileBusy(call func()) {
	p.warmUp() // or that turn would meet the delay
	if p.halted() {
		return
	}
	var delayed, returned atomic.Bool
	end, err := p.Inject(fault.Fault{Effect: fault.DelayRequest, Target: victim, Trigger: fault.Trigger{Nth: 1}}, func() {
		delayed.Store(true)
		p.Notify()
	})
	if errors.Is(err, errors.ErrUnsupported) { // without requests, there are no connections either
		call()
		return
	} else if err != nil {
		p.fail(err)
		return
	}
	other := p.startOn(max(2, len(p.locks)), victim, trying) // neither of a sequence's own locks
	p.await(p.brief(), func() bool { return delayed.Load() || !waiting(other) })
	p.wasBusy = true
	since := p.Now()
	join := p.Go(func() {
		p.awaitOvertaking(since, returned.Load)
		err = end()
		p.Await(p.Expiry, none(waiting, other))
		if holding(other) { // call may wait for its connection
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

// awaitOvertaking waits until a call has returned that began at a true time, behind a delayed request. A client with
// one connection or thread cannot get that far, so the wait is short unless the client is seen to use another.
func (p *player) awaitOvertaking(since time.Duration, returned func() bool) {
	overtakes := func(q wire.Request) bool { return q.Client == victim && q.Delivered > 0 }
	if !p.Await(timing.Overtake(p.Lease), returned) && slices.ContainsFunc(p.Log(since), overtakes) {
		p.Await(timing.Overtake(p.Lease), returned)
	}
}
