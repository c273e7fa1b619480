package library

// This file plays the recovery, which follows the reaction to every fault. The fault is over by
// then. The recovery lets the victim use its leases, even those that have ended. It then brings
// every acquire to an end, and tests that the lock and the victim work as before.
//
// The rival is the contender's acquire. A lease is stale if it has ended and its holder has not
// released it. To challenge a lease is to let the observer try the lock, which must be refused.

import (
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/locktest/subject"
)

// recoverWith plays the recovery. It begins with the calls of the given continuation, which may be
// empty.
func (p *probeRunner) recoverWith(continuation script.Sequence) {
	// The observer may still hold the lock. If the fault fired during a challenge, the runner halted
	// before it could release the observer's lease.
	p.release(filter(p.of[observer], holding)...)
	if len(continuation) > 0 {
		p.continueWith(continuation)
	}
	p.resolve()
	p.step(script.StepReuse, p.reuse)
}

// continueWith makes the calls of the continuation s, and tests the state in which they leave the
// lock.
func (p *probeRunner) continueWith(s script.Sequence) {
	// Before the calls, rule out expiries that have nothing to do with them.
	p.step(script.StepContinue, func() {
		// The victim may have missed heartbeats during the fault, so its session may yet expire, and
		// end any new lease with it. Wait until that can no longer happen.
		p.sleep(p.sessionAtRisk())
		// On a semaphore, extra clients hold all permits but one. If their leases are fixed, those may
		// soon expire and free a permit. So let p.fill replace those leases. This is done only while
		// the contender does not hold the lock.
		if !holding(p.rival()) {
			p.fill()
		}
	})
	p.makeCalls(s, script.Step{})
	// If every acquire has ended, the lock must be free soon.
	if !some(open, p.ofRoles) {
		p.tryFor(timing.Beyond(p.Release))
	}
	// If nobody is waiting and only stale leases are left, test that the observer can get the lock.
	// It cannot if one of the calls, such as a renewal, has wrongly revived a stale lease.
	if some(p.stale, p.of[victim]) && !some(p.current, p.ofRoles) && !some(waiting, p.ofRoles) {
		p.acquireFor(p.victimTimeout())
	}
	// If the victim has a new lease beside a stale one, the new lease must last. The library's state
	// for the stale lease, such as a timer, must not end it.
	if again := filter(p.of[victim], p.current); len(again) > 0 && some(p.stale, p.of[victim]) {
		p.challengeAndRelease(again...)
	}
	p.releaseAgingRival()
}

// releaseAgingRival releases the contender's lease if it is fixed, and so old that it might expire
// during the next calls.
func (p *probeRunner) releaseAgingRival() {
	if p.older(p.rival(), timing.MaxRivalAge(p.Lease)) {
		p.release(p.rival())
	}
}

// resolve brings every acquire to an end, and tests that the lock is then available.
func (p *probeRunner) resolve() {
	rival := p.rival()
	// The end of the fault may just have freed the lock, so give a waiting contender a moment to get
	// it. Its acquire is canceled below if it still waits. A cancellation in the middle of a grant
	// would leave the acquire in doubt, like a further fault that this probe is not meant to have.
	p.wait(p.brief(), none(waiting, rival))
	// The contender's lease may be fixed, and may have expired by now, because the fault was long or
	// the victim was slow. A challenge would then prove nothing, so such a lease is released below.
	//
	// The exception is a lease that may have expired because the host stalled (p.starved). Another
	// run may do better, so that lease is challenged anyway. p.challenge notices the expiry and marks
	// the probe as skipped, which makes the probe run again.
	usedUp := p.fixed() && p.outlived(rival) && !p.starved()
	// Cancel the contender's acquire if it is still waiting, or release its expired lease.
	if waiting(rival) || usedUp {
		p.release(rival)
	}
	if holding(rival) {
		p.challenge(rival)
	} else {
		p.challenge()
	}
	// The victim may still have leases although the lock has since been granted to another client.
	// Let the victim use those stale leases.
	if stale := filter(filter(p.of[victim], holding), p.superseded); len(stale) > 0 {
		p.releaseStale(stale)
	}
	p.step(script.StepRecover, func() {
		p.release(p.of[contender]...)
		p.release(filter(p.of[victim], granted)...)
		p.handOn()
	})
}

// releaseStale plays a victim that has stale leases, which have ended but were not released. The
// victim waits for the loss signal, acquires again, renews the stale leases, and releases them.
// None of that may harm the next holder.
func (p *probeRunner) releaseStale(stale []*executor.Acquisition) {
	p.finish(stale...)
	p.awaitLossSignal(stale...)
	var again *executor.Acquisition
	// If the contender has taken the lock and released it again, the lock is free. Let the victim
	// acquire it before it touches its stale leases, and test that the new lease lasts. A faulty
	// library lets something that is left of a stale lease, such as a timer, end the new lease.
	if p.fault.reaction.ContenderLeaves() && !holding(p.rival()) {
		p.step(script.StepRetry, func() { again = p.try(victim) })
		if holding(again) {
			p.challengeAndRelease(again)
		}
	}
	// The remaining calls are made while the contender holds the lock, and must leave the
	// contender's lease intact.
	if !some(holding, stale) || !p.installRival() {
		return
	}
	p.step(script.StepRetry, func() {
		again = p.start(victim, trying)
		p.wait(p.brief(), none(busy, again))
	})
	if stale[0].Status().Renewable {
		p.begin(history.OpExtend, stale...)
		p.wait(p.brief(), none(busy, stale...))
	}
	p.step(script.StepLateRelease, func() { p.release(stale...) })
	p.challenge(p.rival())
	p.release(again)
}

// installRival makes sure that the contender has a lease that will last for the next calls, and
// acquires a new one if necessary. It reports whether the contender holds the lock.
func (p *probeRunner) installRival() bool {
	p.releaseAgingRival()
	if !holding(p.rival()) {
		p.fill()
		p.awaitTakeover(p.startAs(script.B, blocking))
	}
	if waiting(p.rival()) {
		p.release(p.rival())
	}
	return holding(p.rival())
}

// awaitLossSignal waits, for a limited time, until the victim knows that the given leases have
// ended.
func (p *probeRunner) awaitLossSignal(set ...*executor.Acquisition) {
	if p.mustSignalLoss() {
		p.await(p.victimTimeout(), none(p.unaware, set...))
	}
	// Even if no loss signal is required, wait for the next renewals. A library that signals a loss
	// at all does so when a renewal fails.
	p.wait(timing.NextRenewals(p.probe.Profile.RenewEvery.D()), none(p.unaware, set...))
}

// handOn tests that the lock is available after all holders have released it. The lock goes first
// to a victim that is still waiting, and then to the observer.
func (p *probeRunner) handOn() {
	own := p.of[victim]
	p.await(p.Expiry, none(waiting, own...))
	if some(holding, own) && !some(waiting, own) {
		p.challenge()
		p.release(own...)
	}
	next := p.start(observer, blocking)
	// If the victim has still not got the lock, the victim and the observer now both wait, and either
	// may get the lock first. A grant to the observer shows that the victim was waiting for a free
	// lock. The observer then releases the lock, so that the victim can get it after all.
	if some(open, own) {
		p.await(p.victimTimeout(), func() bool { return !some(waiting, own) || holding(next) })
		if holding(next) {
			p.release(next)
			p.finish(own...)
			next = p.start(observer, blocking)
		}
		p.release(filter(own, holding)...)
	}
	p.awaitTakeover(next)
	// The observer may still lack the lock because a release of the victim has failed, for example on
	// a lock whose leases never expire. That is no bug, because the victim got an error and can
	// repeat the release. So let it do that. OpRepeat does nothing unless a release has failed.
	//
	// Do so only if the victim has stopped sending requests for the lock (p.silent). A victim that
	// still renews its lease has a bug, which the repeated release would hide.
	if !holding(next) && p.silent() {
		p.begin(history.OpRepeat, own...)
	}
	p.awaitGrant(next)
	p.release(next)
}

// reuse tests that the victim can acquire, hold and release the lock as it could before the fault.
func (p *probeRunner) reuse() {
	if p.sessionAtRisk() > 0 {
		p.holdOnOldSession()
	}
	p.fill()
	// A library may keep separate state for each mode, so the shared mode is tested too if it was
	// used.
	if some(shared, p.of[victim]) {
		p.takeTurn(victim, subject.Options{Shared: true})
	}
	a := p.takeTurn(victim, blocking)
	// A fault of the store may have left broken connections in the victim's connection pool. In the
	// turn above, the victim may therefore have lost its lease, or failed to release it. The checker
	// excuses such a failure for limits.StartupTime after the fault, so that turn proves nothing.
	// Take another turn when that time is over.
	kept := released(a) && !p.superseded(a)
	reconnecting := p.fault.healedAt + limits.StartupTime - p.Now()
	if !kept && p.fault.Target == fault.Store && reconnecting > 0 {
		p.sleep(reconnecting + instant)
		p.takeTurn(victim, blocking)
	}
	p.awaitSilence()
}

// holdOnOldSession tests a lease that the victim takes after the fault, on a session that may still
// expire because it missed heartbeats during the fault; see sessionAtRisk.
//
// The victim keeps the lease until that risk is over, and the observer waits for the lock meanwhile.
// If the session does expire, the lease ends with it and the observer gets the lock. The victim must
// then learn of the loss.
func (p *probeRunner) holdOnOldSession() {
	a := p.acquire(victim)
	p.challenge(a)
	next := p.start(observer, blocking)
	p.wait(p.sessionAtRisk(), none(waiting, next))
	if holding(next) {
		p.awaitLossSignal(a)
	} else {
		p.release(a)
		p.awaitGrant(next)
	}
	p.release(next, a)
	p.sleep(p.sessionAtRisk())
}
