package library

// This file plays the generated scripts, which are sequences of calls such as
// "A.acquire+B.wait+A.release". Package script defines the calls, and the threads that make them,
// such as A and B. To challenge a lease is to let the observer try the lock, which must be refused.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/locktest/subject"
)

// playSequence plays a generated script. After the calls of s, it lets each remaining waiter have
// its turn and releases every lease, so the lock must become free. Then the victim and the contender
// must each be able to take and keep the lock again. A role that never acquires in s is left out of
// that last test.
func (p *player) playSequence(s script.Sequence) {
	p.makeCalls(s, p.probe.FindStep())
	p.releaseOrRepeat(where(p.ofRoles, p.stale)...)
	p.step(script.StepEnding, p.drain)
	// Give up on a fault that has still not fired, now that the calls of s and their releases are
	// over.
	p.disarm()
	p.step(script.StepReuse, func() {
		p.fill()
		for _, role := range []int{victim, contender} {
			// The role takes its turn in the mode of its last acquire.
			for _, c := range slices.Backward(s) {
				if c.Acquires() && c.Holder.Role() == role {
					p.takeTurn(role, subject.Options{Shared: c.Shared()})
					break
				}
			}
		}
		p.awaitSilence()
	})
}

// makeCalls makes the calls of s. After each call, a waiter gets the lock if the lock is free, and
// the observer challenges all leases.
//
// If the step "last" is not zero, the last call of s is made as that step, with the probe's faults
// armed.
func (p *player) makeCalls(s script.Sequence, last script.Step) {
	// mayExpire is true once a lease has a planned reason to expire: a fault, or script.VerbPass.
	mayExpire := p.probe.HasFault()
	for i, c := range s {
		call := func() {
			p.makeCall(c)
			p.awaitNext()
		}
		switch {
		case c.Verb() == script.VerbBusy:
			// This verb only changes how the next call is made.
			continue
		case i > 0 && s[i-1].Verb() == script.VerbBusy:
			p.whileBusy(func() { p.makeCall(c) })
		case i == len(s)-1 && last.Name != "":
			p.faultStep(last.Name, call)
		default:
			call()
		}
		if !last.StaysArmed {
			p.disarm()
		}
		p.challengeAll()
		if p.halted() {
			return
		}
		mayExpire = mayExpire || c.Verb() == script.VerbPass
		// Skip the probe if a lease may have expired for no planned reason, and the host has stalled.
		// The calls then did not test what they were meant to, so the probe must not count as passed.
		if !mayExpire && p.outlived(p.holders[c.Holder]) && p.starved() {
			p.skip(tooSlow)
		}
	}
}

// makeCall makes one call of a sequence. Each case must be harmless if the lock is in another state
// than the sequence expects, because a fault or a bug may have changed the state.
func (p *player) makeCall(c script.Call) {
	switch a := p.holders[c.Holder]; c.Base() {
	case script.VerbAcquire:
		p.awaitGrant(p.startAs(c.Holder, subject.Options{Shared: c.Shared()}))
	case script.VerbTry:
		p.finish(p.startAs(c.Holder, subject.Options{Shared: c.Shared(), Try: true}))
	case script.VerbWait:
		p.awaitQueued(p.startAs(c.Holder, subject.Options{Shared: c.Shared()}))
	case script.VerbRelease:
		p.releaseOrRepeat(a)
	case script.VerbCancel:
		p.release(a)
		p.letWaitersErr()
	case script.VerbRenew:
		// Let a fixed lease age first, because a renewal directly after the grant could not show that
		// it extends the lease. Do not wait after whileBusy, which keeps a request delayed during the
		// call and would have to prolong that delay.
		if p.fixed() && p.current(a) && !p.wasBusy {
			p.sleep(timing.RenewalAge(p.Lease))
		}
		p.call(history.OpExtend, a)
	case script.VerbReenter:
		p.call(history.OpReenter, a)
	case script.VerbReadInWrite:
		if holding(a) && !p.halted() {
			a.ReenterShared()
			p.finish(a)
		}
	case script.VerbLeave:
		p.call(history.OpLeave, a)
	case script.VerbDowngrade:
		p.call(history.OpDowngrade, a)
		p.letWaitersErr()
	case script.VerbPass:
		p.pass()
	case script.VerbAcquireOther:
		p.other = p.startOn(1, victim, blocking)
		p.awaitGrant(p.other)
	case script.VerbReleaseOther:
		p.release(p.other)
	case script.VerbClose:
		if holding(a) {
			p.call(history.OpClose, a)
			p.finish(p.of[victim]...)
		}
		// End whatever the closing of the client has not ended.
		p.release(p.of[victim]...)
	case script.VerbCrash:
		p.crash(c.Holder.Role())
	default:
		p.fail(fmt.Errorf("the call %s is not implemented", c))
	}
}

// drain ends a sequence. It releases the leases one by one, the newest first, and lets each waiter
// have its turn. Finally the lock must be free, even for a caller that only tries it.
func (p *player) drain() {
	p.awaitNext()
	// Keep the leases for longer than they would last without renewal. That shows whether the calls
	// of the sequence have broken the renewals.
	if !p.fixed() && some(holding, p.ofRoles) {
		p.pass()
	}
	for !p.halted() && some(open, p.ofRoles) {
		p.awaitNext()
		p.letWaitersErr()
		var newest *executor.Acquisition
		if held := where(p.ofRoles, holding); len(held) > 0 {
			newest = slices.MaxFunc(held, func(a, b *executor.Acquisition) int {
				return cmp.Compare(a.Times().Granted, b.Times().Granted)
			})
		}
		// If the holder has reentered the lock, releasing only the inner acquire must not free the
		// lock.
		if status(newest).Reentered {
			p.call(history.OpLeave, newest)
			p.challengeAll()
		}
		p.sleep(instant)
		p.releaseOrRepeat(newest)
		p.challengeAll()
	}
	p.tryFor(p.victimTimeout())
}

// awaitNext waits until a waiter is granted the first lock, if there are waiters and no holder. It
// does not wait once the fault has fired, because the lock may then stay taken for a while.
func (p *player) awaitNext() {
	if !p.first.fired() && !some(p.current, p.ofRoles) && some(waiting, p.ofRoles) {
		p.awaitGrant(where(p.ofRoles, waiting)...)
	}
}

// letWaitersErr gives a faulty library a moment in which to grant a waiter the lock that another
// client still holds. It returns as soon as no client is waiting.
func (p *player) letWaitersErr() { p.wait(p.brief(), none(waiting, p.ofRoles...)) }

// releaseOrRepeat ends the acquires of the set.
func (p *player) releaseOrRepeat(set ...*executor.Acquisition) {
	// If an earlier release has failed, repeat it.
	if slices.ContainsFunc(set, func(a *executor.Acquisition) bool { return status(a).Unreleased }) {
		p.begin(history.OpRepeat, set...)
		p.finish(set...)
	}
	// Test that the late release of a stale lease does not free the lock of the next holder.
	if some(p.stale, set) {
		p.step(script.StepLateRelease, func() {
			p.release(set...)
			p.challengeAll()
		})
	}
	p.release(set...)
}

// pass plays script.VerbPass, which lets so much time pass that a lease expires unless it is
// renewed.
func (p *player) pass() {
	p.sleep(instant)
	// Wait until a fixed lease has expired and another client has taken the lock over. That client is
	// a waiter or, if nobody waits, the observer. The time of its grant shows when the lease ended.
	if p.fixed() {
		waiters := where(p.ofRoles, waiting)
		p.awaitTakeover(waiters...)
		if !some(open, waiters) && !some(open, p.of[observer]) {
			p.acquireFor(p.Expiry)
		}
		return
	}
	// A renewed lease must last, so it is challenged halfway and at the end.
	const challenges = 2
	for range challenges {
		p.sleep(p.overstay() / challenges)
		p.challengeAll()
	}
	if p.fault.armed() {
		// The fault may be aimed at a renewal that is still to come.
		p.sleep(p.overstay())
	}
}
