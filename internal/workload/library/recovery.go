package library

import (
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// recoverWith plays what follows every fault, beginning with a continuation if there is one.
func (p *player) recoverWith(continuation script.Sequence) {
	p.release(filter(holding, p.of[observer])...) // the fault may have fired during a challenge, which was then granted
	if len(continuation) > 0 {
		p.continueWith(continuation)
	}
	p.resolve()
	p.step(script.StepReuse, p.reuse)
}

// continueWith makes the calls of s. If nobody then has the lock, or should have, the observer must get it.
func (p *player) continueWith(s script.Sequence) {
	p.step(script.StepContinue, func() {
		p.sleep(p.sessionAtRisk())
		if !holding(p.rival()) {
			p.fill()
		}
	})
	p.makeCalls(s, script.Step{})
	if !some(open, p.ofRoles) {
		p.tryFor(timing.Beyond(p.Release))
	}
	if some(p.stale, p.of[victim]) && !some(p.current, p.ofRoles) && !some(waiting, p.ofRoles) {
		p.acquireFor(p.victimTimeout())
	}
	if again := filter(p.current, p.of[victim]); len(again) > 0 && some(p.stale, p.of[victim]) {
		p.keep(again...)
	}
	p.releaseAgingRival()
}

// releaseAgingRival releases the contender's lease if it might expire during the next calls.
func (p *player) releaseAgingRival() {
	if p.older(p.rival(), timing.MaxRivalAge(p.Lease)) {
		p.release(p.rival())
	}
}

// resolve brings every acquire to its end, and tests that the lock is then available.
func (p *player) resolve() {
	rival := p.rival()
	// The end of the fault may just have freed the lock. Canceling the wait then would be a second fault.
	p.wait(p.brief(), none(waiting, rival))
	// A long fault or a slow victim may have used up a fixed lease. Only a stall makes that worth repeating.
	usedUp := p.fixed() && p.outlived(rival) && !p.starved()
	if waiting(rival) || usedUp {
		p.release(rival)
	}
	if holding(rival) {
		p.challenge(rival)
	} else {
		p.challenge()
	}
	if stale := filter(p.superseded, filter(holding, p.of[victim])); len(stale) > 0 {
		p.releaseStale(stale)
	}
	p.step(script.StepRecover, func() {
		p.release(p.of[contender]...)
		p.release(filter(granted, p.of[victim])...)
		p.handOn()
	})
}

// releaseStale plays a victim whose leases have ended: it waits for the loss signal, acquires again, renews and
// releases. None of that may harm the next holder.
func (p *player) releaseStale(stale []*executor.Acquisition) {
	p.finish(stale...)
	p.awaitLossSignal(stale...)
	var again *executor.Acquisition
	if p.fault.reaction.ContenderLeaves() && !holding(p.rival()) {
		p.step(script.StepRetry, func() { again = p.try(victim) })
		if holding(again) {
			p.keep(again)
		}
	}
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

// installRival gives the contender a lease that lasts for the next calls, and reports whether it could.
func (p *player) installRival() bool {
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

// awaitLossSignal waits until the victim knows that its leases have ended. If the lock is not known to have a
// signal, it waits only for the next renewals, which would show one.
func (p *player) awaitLossSignal(set ...*executor.Acquisition) {
	if p.mustSignalLoss() {
		p.await(p.victimTimeout(), none(p.unaware, set...))
	}
	p.wait(timing.NextRenewals(p.probe.Profile.RenewEvery.D()), none(p.unaware, set...))
}

// handOn lets a victim that still waits, and then the observer, acquire the lock that all holders have left.
func (p *player) handOn() {
	own := p.of[victim]
	p.await(p.Expiry, none(waiting, own...))
	if some(holding, own) && !some(waiting, own) {
		p.challenge()
		p.release(own...)
	}
	next := p.start(observer, blocking)
	if some(open, own) {
		p.await(p.victimTimeout(), func() bool { return !some(waiting, own) || holding(next) })
		if holding(next) {
			p.release(next)
			p.finish(own...)
			next = p.start(observer, blocking)
		}
		p.release(filter(holding, own)...)
	}
	p.awaitTakeover(next)
	// A lock without expiry is freed only by repeating a release that failed, of which its holder was told.
	// A client that still renews the lease gets no such help.
	if !holding(next) && p.silent() {
		p.begin(history.OpRepeat, own...)
	}
	p.awaitGrant(next)
	p.release(next)
}

// reuse tests that the victim works as before. It may keep separate state for each mode.
func (p *player) reuse() {
	if p.sessionAtRisk() > 0 {
		p.holdOnOldSession()
	}
	p.fill()
	if some(shared, p.of[victim]) {
		p.takeTurn(victim, subjects.Options{Shared: true})
	}
	a := p.takeTurn(victim, blocking)
	// A broken connection in a pool may excuse the loss of that lease or an error of its release, but only for a while.
	kept, reconnecting := released(a) && !p.superseded(a), p.fault.healedAt+limits.StartupTime-p.Now()
	if !kept && p.fault.Target == fault.Store && reconnecting > 0 {
		p.sleep(reconnecting + instant)
		p.takeTurn(victim, blocking)
	}
	p.awaitSilence()
}

// holdOnOldSession lets the victim hold the lock against a waiter for as long as its session is at risk. Only the
// end of the session excuses the loss of this lease.
func (p *player) holdOnOldSession() {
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
