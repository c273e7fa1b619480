package library

// This file has the calls that the clients make, and the waits for their results. An acquire is an
// *executor.Acquisition, which also stands for the lease once the lock is granted. The calls and
// waits do nothing while the runner is halted; see the type probeRunner.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/locktest/subject"
)

// The options of an exclusive acquire that waits for the lock, and of one that only tries it.
var blocking, trying = subject.Options{}, subject.Options{Try: true}

// startOn makes a client begin an acquire, and returns without waiting for the result. The lock
// parameter is an index into p.locks, which grows as needed. startOn returns nil if the runner has
// halted.
func (p *probeRunner) startOn(lock, client int, o subject.Options) *executor.Acquisition {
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
		p.ofRoles = append(p.ofRoles, a)
		p.of[client] = append(p.of[client], a)
	}
	return a
}

// start is like startOn, for the first lock, which is the one under test.
func (p *probeRunner) start(client int, o subject.Options) *executor.Acquisition {
	return p.startOn(0, client, o)
}

// startAs is like start, for one of the threads that a sequence names, such as A or B. It remembers
// the acquire, so that the thread's later calls, such as a release, apply to that acquire.
func (p *probeRunner) startAs(h script.Holder, o subject.Options) *executor.Acquisition {
	a := p.start(h.Role(), o)
	if a != nil {
		p.holders[h] = a
	}
	return a
}

// rival returns the latest acquire that the contender has begun through startAs, or nil if there is
// none.
func (p *probeRunner) rival() *executor.Acquisition { return p.holders[script.B] }

// warmUp lets a victim that was restarted acquire and release a separate lock once, so that the new
// process is connected before its calls are timed. It does nothing unless the victim has been
// restarted since its last warm-up.
func (p *probeRunner) warmUp() {
	if p.cold && !p.halted() {
		p.cold = false
		p.fail(p.WarmUp(0, victim))
	}
}

// acquire makes a blocking acquire of the first lock, and waits until it is granted.
func (p *probeRunner) acquire(client int) *executor.Acquisition {
	a := p.start(client, blocking)
	p.awaitGrant(a)
	return a
}

// try makes an acquire of the first lock that is refused if the lock is held, and waits for the
// result.
func (p *probeRunner) try(client int) *executor.Acquisition {
	a := p.start(client, trying)
	p.finish(a)
	return a
}

// insist waits until one of the given acquires is granted, or until the time runs out. left() returns
// the time that remains. Meanwhile each blocking acquire that fails is repeated, as a user of the
// library would repeat it.
//
// insist returns true if an acquire was granted, or if none is waiting any more. It returns false at
// once if the runner has already halted.
func (p *probeRunner) insist(left func() time.Duration, set ...*executor.Acquisition) bool {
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

// awaitGrant waits until one acquire of the set is granted, for as long as a correct lock may need.
// If that time runs out while an acquire is still waiting, it aborts the probe.
func (p *probeRunner) awaitGrant(set ...*executor.Acquisition) {
	if p.insist(p.Timer(timing.Beyond(p.LivenessTimeout(p.scope(set))+p.backOff(set))), set...) {
		return
	}
	// Either the lock is stuck, or only these waiters are. A new client shows which.
	if i := slices.IndexFunc(newcomers, func(role int) bool { return !some(open, p.of[role]) }); i >= 0 && !some(p.isNewcomer, set) {
		if a := p.start(newcomers[i], blocking); a != nil {
			p.awaitTakeover(append(slices.Clip(set), a)...)
		}
	}
	p.abort("an acquire was not granted in time, but the lock may have been held")
}

// newcomers has the roles that no fault of a client hits, in the order in which they stand in for a new client.
var newcomers = []int{observer, contender}

// awaitTakeover waits until one acquire of the set is granted, but at most for p.Expiry. That is
// enough time to get the lock from a holder that does not renew. Unlike awaitGrant, awaitTakeover
// lets the probe go on without a grant, because the holder may rightly have kept the lock.
func (p *probeRunner) awaitTakeover(set ...*executor.Acquisition) {
	p.insist(p.Timer(p.Expiry), set...)
}

// awaitQueued waits briefly until the acquire has returned, or its requests show that it is waiting
// for the lock. If no such requests come, awaitQueued returns after a short time, because not every
// waiter polls. A waiter may even send nothing at all, if it waits for a mutex inside its own
// process.
func (p *probeRunner) awaitQueued(a *executor.Acquisition) {
	// Wait for the first request.
	p.await(p.brief(), func() bool {
		s := a.Status()
		sent := s.Asked > 0 && (!p.SendsRequests() || len(p.requests(s.Client, s.Asked)) > 0)
		return sent || !waiting(a)
	})
	// Wait for a repeated request, which shows that the first attempt was refused.
	p.wait(p.brief(), func() bool {
		s := a.Status()
		return !waiting(a) || s.Asked > 0 && p.polled(s.Client, s.Asked)
	})
}

// finish waits until all calls on the acquires of the set have returned, and aborts the probe if a
// call hangs.
func (p *probeRunner) finish(set ...*executor.Acquisition) {
	if p.stage == afterScript && p.fault.armed() {
		// While a fault lasts, a call may be blocked although the library is correct. For example, the
		// victim is paused in the middle of a transaction, and the server makes the contender's call wait
		// for that transaction. So wait for a limited time, and do not abort. The call is awaited again
		// after the fault.
		p.wait(p.Expiry, none(busy, set...))
		return
	}
	p.await(timing.Beyond(p.CallLimit(p.scope(set))+p.backOff(set)), none(busy, set...))
	if some(busy, set) {
		p.abort("a call did not return in time")
	}
}

// begin begins the call op on the lease of each acquire, and does not wait for the results.
func (p *probeRunner) begin(op history.Op, set ...*executor.Acquisition) {
	for _, a := range set {
		if !p.halted() {
			a.Call(op)
		}
	}
}

// call makes the call op on the lease of each acquire, and waits for the results. It skips acquires
// that hold no lease. A sequence assumes that its acquires were granted, but after a fault one of
// them may still be waiting.
func (p *probeRunner) call(op history.Op, set ...*executor.Acquisition) {
	set = filter(set, holding)
	p.begin(op, set...)
	p.finish(set...)
}

// release ends the acquires one after another, and waits for each. It cancels an acquire that is
// waiting, and releases one that was granted. If the holder has acquired the lock again by a reentry,
// that inner acquire is released too.
func (p *probeRunner) release(set ...*executor.Acquisition) {
	for _, a := range set {
		p.cancelOrRelease(a, func() { p.finish(a) })
	}
}

// releaseWithin is like release, but goes on without aborting if a call has not returned within
// limit. With a limit of 0, it only begins the calls.
func (p *probeRunner) releaseWithin(limit time.Duration, set ...*executor.Acquisition) {
	for _, a := range set {
		p.cancelOrRelease(a, func() { p.wait(limit, none(busy, a)) })
	}
}

// cancelOrRelease cancels the acquire if it is waiting, and releases its lease if it has one. An
// acquire may need both, because the grant can win the race with the cancellation. After each of
// the two calls, it calls finish to wait for the result.
func (p *probeRunner) cancelOrRelease(a *executor.Acquisition, finish func()) {
	if !p.halted() && waiting(a) {
		a.Cancel()
		finish()
	}
	if p.halted() || !open(a) {
		return
	}
	// Before the release, ask the holder whether its lease is valid. The history then shows whether the
	// holder knew of a loss. A paused process does not answer, so the question also delays the release
	// until a pause is over.
	//
	// Do not ask in the step at which faults are aimed, unless the fault has fired already. For
	// example, a fault is to hit the first request of this release. If the library sent a request to
	// answer the question, the fault would hit that request instead.
	if !p.inFaultStep || p.first.fired() {
		a.Call(history.OpAsk)
	}
	a.Call(history.OpRelease)
	finish()
}

// fill lets extra clients, which have none of the three roles, take all permits of a semaphore but
// one. The scripts can then treat the semaphore as a mutex. For a mutex there are no extra clients,
// and fill does nothing.
//
// If leases are fixed, those of the extra clients would expire during a long probe, and more than one
// permit would be free. So the runner calls fill again from time to time, and the extra clients then
// release their permits and acquire new ones. If leases are renewed, a further call does nothing.
func (p *probeRunner) fill() {
	if len(p.all) > 0 && !p.fixed() {
		return
	}
	for client := script.Roles; client < p.scenario.Clients; client++ {
		p.release(filter(p.all, func(a *executor.Acquisition) bool { return a.Status().Client == client })...)
		p.acquire(client)
	}
}
