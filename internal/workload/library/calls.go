package library

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// The options of exclusive acquires.
var blocking, trying = subjects.Options{}, subjects.Options{Try: true}

// startOn begins an acquire of the lock with an index, and returns at once.
func (p *player) startOn(lock, client int, o subjects.Options) *executor.Acquisition {
	if client == victim {
		p.warmUp()
	}
	if p.halted() {
		return nil
	}
	for len(p.locks) <= lock {
		p.locks = append(p.locks, p.NewLock())
	}
	a := p.Start(client, p.locks[lock], o)
	p.all = append(p.all, a)
	if client < script.Roles {
		p.ofRoles, p.of[client] = append(p.ofRoles, a), append(p.of[client], a)
	}
	return a
}

// start is like startOn, for the first lock.
func (p *player) start(client int, o subjects.Options) *executor.Acquisition {
	return p.startOn(0, client, o)
}

// startAs is like start, for a holder whose later calls are on this acquire.
func (p *player) startAs(h script.Holder, o subjects.Options) *executor.Acquisition {
	a := p.start(h.Role(), o)
	if a != nil {
		p.holders[h] = a
	}
	return a
}

// rival returns the acquire with which the contender competes with the victim.
func (p *player) rival() *executor.Acquisition { return p.holders[script.B] }

// warmUp lets the victim take its first turn, if it has a new process.
func (p *player) warmUp() {
	if p.cold && !p.halted() {
		p.cold = false
		p.fail(p.WarmUp(0, victim))
	}
}

// acquire makes a blocking acquire, and awaits its grant.
func (p *player) acquire(client int) *executor.Acquisition {
	a := p.start(client, blocking)
	p.awaitGrant(a)
	return a
}

// try makes an acquire that does not wait for the lock.
func (p *player) try(client int) *executor.Acquisition {
	a := p.start(client, trying)
	p.finish(a)
	return a
}

// insist repeats the acquires whenever they fail, until one is granted or no time is left. It reports whether
// the time was enough.
func (p *player) insist(left func() time.Duration, set ...*executor.Acquisition) bool {
	if p.halted() {
		return false
	}
	for _, a := range set {
		a.Persist(true)
		defer a.Persist(false)
	}
	done := func() bool { return some(granted, set) || !some(waiting, set) }
	p.watch(left, done)
	return done()
}

// awaitGrant insists for as long as a correct lock may need, and aborts the probe if that is not enough.
func (p *player) awaitGrant(set ...*executor.Acquisition) {
	if !p.insist(p.Timer(timing.Beyond(p.LivenessTimeout(p.scope(set)))), set...) {
		p.abort("an acquire was not granted in time, but the lock may have been held")
	}
}

// awaitTakeover insists for as long as it takes to get the lock from a holder that does not renew.
func (p *player) awaitTakeover(set ...*executor.Acquisition) { p.insist(p.Timer(p.Expiry), set...) }

// awaitQueued waits briefly until a has returned, or has become a waiter. It may wait for a local mutex, and send nothing.
func (p *player) awaitQueued(a *executor.Acquisition) {
	p.await(p.brief(), func() bool {
		s := a.Status()
		sent := s.Asked > 0 && (!p.SendsRequests() || len(p.requests(s.Client, s.Asked)) > 0)
		return sent || !waiting(a)
	})
	p.wait(p.brief(), func() bool {
		s := a.Status()
		return !waiting(a) || s.Asked > 0 && p.polled(s.Client, s.Asked)
	})
}

// finish waits until all calls have returned, and aborts the probe if one hangs. During a fault any call may be
// blocked, for example by the victim's open transaction, so it is awaited again afterwards.
func (p *player) finish(set ...*executor.Acquisition) {
	if p.stage == afterScript && p.fault.armed() {
		p.wait(p.Expiry, none(busy, set...))
		return
	}
	p.await(timing.Beyond(p.CallLimit(p.scope(set))), none(busy, set...))
	if some(busy, set) {
		p.abort("a call did not return in time")
	}
}

// begin begins a call on each lease, and returns at once.
func (p *player) begin(op history.Op, set ...*executor.Acquisition) {
	for _, a := range set {
		if !p.halted() {
			a.Call(op)
		}
	}
}

// call makes a call on those of the leases that are held. After a fault, an acquire may still wait where the
// sequence expects a lease.
func (p *player) call(op history.Op, set ...*executor.Acquisition) {
	set = filter(holding, set)
	p.begin(op, set...)
	p.finish(set...)
}

// release ends the acquires one after another: it cancels one that waits, and releases a lease with any inner one.
func (p *player) release(set ...*executor.Acquisition) {
	for _, a := range set {
		p.end(a, func() { p.finish(a) })
	}
}

// releaseWithin is like release, but goes on if a call has not returned within limit.
func (p *player) releaseWithin(limit time.Duration, set ...*executor.Acquisition) {
	for _, a := range set {
		p.end(a, func() { p.wait(limit, none(busy, a)) })
	}
}

func (p *player) end(a *executor.Acquisition, finish func()) {
	if !p.halted() && waiting(a) {
		a.Cancel()
		finish()
	}
	if p.halted() || !open(a) {
		return
	}
	// The lease is queried first: a process that is stopped releases nothing, and its holder may know of a loss.
	// But the requests of that query must not pass for those of the fault's step.
	if !p.inFaultStep || p.first.fired() {
		a.Call(history.OpAsk)
	}
	a.Call(history.OpRelease)
	finish()
}

// fill lets the clients without a role hold all permits of a semaphore but one, so that the scripts can treat it
// as a mutex. If they hold them already, they replace the leases that are not renewed.
func (p *player) fill() {
	if len(p.all) > 0 && !p.fixed() {
		return
	}
	for client := script.Roles; client < p.scenario.Clients; client++ {
		p.release(filter(func(a *executor.Acquisition) bool { return a.Status().Client == client }, p.all)...)
		p.acquire(client)
	}
}
