package library

// This file plays sequences, which are generated scripts such as "A.acquire+B.wait+A.release".
// Package script defines the calls, and the threads that make them, such as A and B. Each kind of
// call is a verb, such as script.VerbAcquire. To challenge a lease is to let the observer try the
// lock, and a correct lock refuses that try.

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

// playSequence plays the sequence s in three parts. First it makes the calls of s. Then it releases
// every lease and lets each remaining waiter have its turn, so the lock must become free. Finally it
// tests that the victim and the contender can each take and keep the lock again, but leaves out a
// client that has no acquire in s.
func (p *probeRunner) playSequence(s script.Sequence) {
	p.makeCalls(s, p.probe.FindStep())
	p.releaseOrRepeat(filter(p.ofRoles, p.stale)...)
	p.step(script.StepEnding, p.drain)
	// If the fault has still not fired, then the request at which it is aimed never came. Remove the
	// fault and halt the runner, so that the fault cannot hit a later call instead.
	p.disarm()
	p.step(script.StepReuse, func() {
		p.fill()
		for _, role := range []int{victim, contender} {
			// This client acquires in the same mode, shared or exclusive, as in its last acquire in s.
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

// makeCalls makes the calls of s. If a call leaves the lock free while a client is waiting,
// makeCalls normally waits until a waiter is granted the lock; see awaitNext. After each call, the
// observer challenges the leases that are not stale.
//
// faultStep is either zero, or the step at which the probe's faults are aimed. If it is
// not zero, makeCalls arms the faults before the final call of s, and records that call as this
// step.
func (p *probeRunner) makeCalls(s script.Sequence, faultStep script.Step) {
	// mayExpire is true once the probe itself may have made a lease expire. A fault can do that, and
	// so can script.VerbPass, which lets more time pass than a lease lasts.
	mayExpire := p.probe.HasFault()
	for i, c := range s {
		p.callsBegan = append(p.callsBegan, p.Now()-p.began)
		call := func() {
			p.makeCall(c)
			p.awaitNext()
		}
		switch {
		case c.Verb() == script.VerbBusy:
			// This verb is not a call. It makes the next call run while another request of the victim is
			// delayed; see the next case.
			continue
		case i > 0 && s[i-1].Verb() == script.VerbBusy:
			p.whileBusy(func() { p.makeCall(c) })
		case i == len(s)-1 && faultStep.Name != "":
			p.faultStep(faultStep.Name, call)
		default:
			call()
		}
		if !faultStep.StaysArmed {
			p.disarm()
		}
		p.challengeAll()
		if p.halted() {
			return
		}
		mayExpire = mayExpire || c.Verb() == script.VerbPass
		// A stall of the host may make a lease expire while the sequence assumes that the lease is
		// valid. For example, in "A.acquire+A.release", the release may come only after the expiry.
		// The sequence has then not tested what it was meant to. So mark the probe as skipped, which
		// keeps it from counting as passed.
		if !mayExpire && p.outlived(p.holders[c.Holder]) && p.starved() {
			p.skip(tooSlow)
		}
	}
}

// makeCall makes one call of a sequence. Each case must be harmless if the lock is in another state
// than the sequence expects, because a fault or a bug may have changed the state.
func (p *probeRunner) makeCall(c script.Call) {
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
		// Let a fixed lease age first. A renewal directly after the grant would hardly move the end of
		// the lease, so the probe could not tell whether the renewal works.
		//
		// Do not sleep if script.VerbBusy has come before (p.wasBusy). That verb delays another request
		// of the victim, and the renewal is meant to run during the delay. The delay is short, and
		// could be over before the sleep ends.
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
		// The close may have left some of the victim's acquires waiting or holding. Cancel or release
		// those.
		p.release(p.of[victim]...)
	case script.VerbCrash:
		p.crash(c.Holder.Role())
	default:
		p.fail(fmt.Errorf("the call %s is not implemented", c))
	}
}

// drain ends a sequence. It releases the leases one by one, the newest first, and lets each waiter
// have its turn. Finally the lock must be free, even for a caller that only tries it.
func (p *probeRunner) drain() {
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
		if held := filter(p.ofRoles, holding); len(held) > 0 {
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
func (p *probeRunner) awaitNext() {
	if !p.first.fired() && !some(p.current, p.ofRoles) && some(waiting, p.ofRoles) {
		p.awaitGrant(filter(p.ofRoles, waiting)...)
	}
}

// letWaitersErr gives a faulty library a moment in which to grant a waiter the lock that another
// client still holds. It returns as soon as no client is waiting.
func (p *probeRunner) letWaitersErr() { p.wait(p.brief(), none(waiting, p.ofRoles...)) }

// releaseOrRepeat cancels each of the given acquires that is waiting, and releases each that has a
// lease.
func (p *probeRunner) releaseOrRepeat(set ...*executor.Acquisition) {
	// If an earlier release has failed, repeat it.
	if slices.ContainsFunc(set, func(a *executor.Acquisition) bool { return status(a).Unreleased }) {
		p.begin(history.OpRepeat, set...)
		p.finish(set...)
	}
	// If a lease is stale, another client may hold the lock by now. Challenge that client's lease
	// after the release, to test that releasing the stale lease has not freed the lock.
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
func (p *probeRunner) pass() {
	p.sleep(instant)
	// If leases are fixed, wait until the current one has expired and another client has taken the
	// lock over. That client is a waiter or, if nobody waits, the observer. The time of its grant
	// shows when the lease ended.
	if p.fixed() {
		waiters := filter(p.ofRoles, waiting)
		p.awaitTakeover(waiters...)
		if !some(open, waiters) && !some(open, p.of[observer]) {
			p.acquireFor(p.Expiry)
		}
		return
	}
	// Otherwise the library renews the lease, which must therefore last. Challenge it halfway through
	// the wait and at the end.
	const challenges = 2
	for range challenges {
		p.sleep(p.overstay() / challenges)
		p.challengeAll()
	}
	if p.fault.armed() {
		// The fault may be aimed at a renewal that the victim has not sent yet. Wait as long again, to
		// give the fault time to fire.
		p.sleep(p.overstay())
	}
}
