package library

import (
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

const tooSlow = "a lease ended too soon to test it; a try or a canceled acquire may block, or the host is overloaded"

// challenge lets the observer try the lock. That proves nothing if the lease of one of the holders has run out.
func (p *player) challenge(holders ...*executor.Acquisition) {
	p.release(p.try(observer))
	if !p.halted() && some(p.outlived, holders) {
		p.skip(tooSlow)
	}
}

// challengeAll lets the observer try each lock that is held, in each mode that must be refused. While it has an
// acquire open, that is the challenge.
func (p *player) challengeAll() {
	if some(open, p.of[observer]) {
		return
	}
	try := func(lock int, shared bool) {
		a := p.startOn(lock, observer, subjects.Options{Try: true, Shared: shared})
		p.finish(a)
		p.release(a)
	}
	if some(p.current, p.ofRoles) {
		try(0, false)
	}
	if holders := filter(p.current, p.ofRoles); p.sharedMode && len(holders) > 0 && !some(shared, holders) {
		try(0, true)
	}
	if holding(p.other) && !p.stale(p.other) {
		try(1, false)
	}
}

// keep challenges leases and releases them. Those that are renewed are challenged again when they would have expired.
func (p *player) keep(set ...*executor.Acquisition) {
	p.challenge(set...)
	if p.probe.Profile.RenewEvery > 0 {
		p.sleep(timing.PastExpiry(p.Period))
		p.challenge()
	}
	p.release(set...)
}

// takeTurn lets a client acquire the lock and keep it.
func (p *player) takeTurn(client int, o subjects.Options) *executor.Acquisition {
	a := p.start(client, o)
	p.awaitGrant(a)
	p.keep(a)
	return a
}

// tryFor lets the observer try until it is granted the lock, and release it.
func (p *player) tryFor(limit time.Duration) {
	a := p.try(observer)
	p.repeat(p.Timer(limit), func() bool { return granted(a) }, func() {
		p.sleep(timing.TryEvery(p.Lease))
		a = p.try(observer)
	})
	if !granted(a) {
		a = p.try(observer)
	}
	p.release(a)
}

// acquireFor is like tryFor, with a blocking acquire.
func (p *player) acquireFor(limit time.Duration) {
	a := p.start(observer, blocking)
	p.insist(p.Timer(limit), a)
	p.release(a)
}

// awaitSilence waits until the victim has stopped sending requests for the lock.
func (p *player) awaitSilence() {
	p.sleep(p.gap())
	p.await(timing.Beyond(p.Silence), p.silent)
}
