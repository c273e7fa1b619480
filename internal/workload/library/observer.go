package library

// This file has the tests that the observer makes. A challenge is a try of a lock that should be
// held: a correct lock refuses it, and a grant shows two holders in the history. tryFor and
// acquireFor test the opposite, that a lock which should be free can be acquired.

import (
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/locktest/subject"
)

// tooSlow is the reason to skip a probe in which a lease expired before it could be challenged.
const tooSlow = "a lease ended too soon to test it; a try or a canceled acquire may block, or the host is overloaded"

// challenge lets the observer try the first lock. If the try is granted, the observer releases the
// lock. The arguments, if any, are acquires whose leases should keep the observer out. If one of
// these leases may have expired merely because the probe was slow, the try proves nothing, and the
// probe is marked as skipped.
func (p *probeRunner) challenge(holders ...*executor.Acquisition) {
	p.release(p.try(observer))
	if !p.halted() && some(p.outlived, holders) {
		p.skip(tooSlow)
	}
}

// challengeAll lets the observer try each lock that is held, in each mode that must be refused.
func (p *probeRunner) challengeAll() {
	// An observer that already holds the lock has nothing to try. One that already waits for the lock
	// need not try either, because a lock that would wrongly grant a try would also wrongly grant the
	// waiting acquire.
	if some(open, p.of[observer]) {
		return
	}
	try := func(lock int, shared bool) {
		a := p.startOn(lock, observer, subject.Options{Try: true, Shared: shared})
		p.finish(a)
		p.release(a)
	}
	// Any holder excludes an exclusive try.
	if some(p.current, p.ofRoles) {
		try(0, false)
	}
	// Only an exclusive holder excludes a shared try.
	if holders := filter(p.ofRoles, p.current); p.sharedMode && len(holders) > 0 && !some(shared, holders) {
		try(0, true)
	}
	// Some sequences let the victim hold a second lock. p.other is its acquire of that lock.
	if holding(p.other) && !p.stale(p.other) {
		try(1, false)
	}
}

// challengeAndRelease tests that the given leases exclude the observer, and then releases the
// leases.
func (p *probeRunner) challengeAndRelease(set ...*executor.Acquisition) {
	p.challenge(set...)
	// If the library sends renewals, test that they work: challenge again once a lease that was not
	// renewed would have expired.
	if p.probe.Profile.RenewEvery > 0 {
		p.sleep(timing.PastExpiry(p.Period))
		p.challenge()
	}
	p.release(set...)
}

// takeTurn lets a client acquire the first lock. The observer challenges the lease, and the client
// then releases it.
func (p *probeRunner) takeTurn(client int, o subject.Options) *executor.Acquisition {
	a := p.start(client, o)
	p.awaitGrant(a)
	p.challengeAndRelease(a)
	return a
}

// tryFor lets the observer try the first lock again and again, until it is granted or limit has
// passed. The observer then releases the lock.
func (p *probeRunner) tryFor(limit time.Duration) {
	a := p.try(observer)
	p.repeat(p.Timer(limit), func() bool { return granted(a) }, func() {
		p.sleep(timing.TryEvery(p.Lease))
		a = p.try(observer)
	})
	// If no try was granted, try once more. The earlier tries may all have begun within the limit, when
	// the lock could still rightly refuse them. Only a later refusal shows that the lock stays taken
	// for too long.
	if !granted(a) {
		a = p.try(observer)
	}
	p.release(a)
}

// acquireFor is like tryFor, but the observer makes a blocking acquire.
func (p *probeRunner) acquireFor(limit time.Duration) {
	a := p.start(observer, blocking)
	p.insist(p.Timer(limit), a)
	p.release(a)
}

// awaitSilence waits until the victim has stopped sending requests for the first lock. The checker
// lets such requests go on for p.Silence, so awaitSilence waits somewhat longer than that before it
// gives up. A library that goes on renewing or polling after its release has leaked a background
// thread.
func (p *probeRunner) awaitSilence() {
	p.sleep(p.gap())
	p.await(timing.Beyond(p.Silence), p.silent)
}
