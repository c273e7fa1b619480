package library

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// playSequence plays a generated script. After its calls, the lock must become free, and each client must be able
// to take and keep it.
func (p *player) playSequence(s script.Sequence) {
	p.makeCalls(s, p.probe.FindStep())
	p.releaseOrRepeat(filter(p.stale, p.ofRoles)...)
	p.step(script.StepEnding, p.drain)
	p.disarm()
	p.step(script.StepReuse, func() {
		p.fill()
		for _, role := range []int{victim, contender} {
			for _, c := range slices.Backward(s) {
				if c.Acquires() && c.Holder.Role() == role {
					p.takeTurn(role, subjects.Options{Shared: c.Shared()})
					break
				}
			}
		}
		p.awaitSilence()
	})
}

// makeCalls makes the calls of s, the last as the fault's step if that has a name. After each, a waiter gets the
// lock if that is free, and the observer tries what must be refused.
func (p *player) makeCalls(s script.Sequence, last script.Step) {
	mayExpire := p.probe.HasFault()
	for i, c := range s {
		call := func() {
			p.makeCall(c)
			p.awaitNext()
		}
		switch {
		case c.Verb() == script.VerbBusy: // it is played with the next call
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
		if !mayExpire && p.outlived(p.holders[c.Holder]) && p.starved() {
			p.skip(tooSlow)
		}
	}
}

// makeCall makes one call. It must be harmless if the lock is in another state than the sequence expects.
func (p *player) makeCall(c script.Call) {
	switch a := p.holders[c.Holder]; c.Base() {
	case script.VerbAcquire:
		p.awaitGrant(p.startAs(c.Holder, subjects.Options{Shared: c.Shared()}))
	case script.VerbTry:
		p.finish(p.startAs(c.Holder, subjects.Options{Shared: c.Shared(), Try: true}))
	case script.VerbWait:
		p.awaitQueued(p.startAs(c.Holder, subjects.Options{Shared: c.Shared()}))
	case script.VerbRelease:
		p.releaseOrRepeat(a)
	case script.VerbCancel:
		p.release(a)
		p.letWaitersErr()
	case script.VerbRenew:
		// A renewal that directly follows the grant cannot show that it extends the lease. But no client is busy for that long.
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
		p.release(p.of[victim]...)
	case script.VerbCrash:
		p.crash(c.Holder.Role())
	default:
		p.fail(fmt.Errorf("the call %s is not implemented", c))
	}
}

// drain holds the leases for longer than one lasts, and releases them one by one, the newest first. Then the lock
// must be free, even for a caller that only tries.
func (p *player) drain() {
	p.awaitNext()
	if !p.fixed() && some(holding, p.ofRoles) {
		p.pass()
	}
	for !p.halted() && some(open, p.ofRoles) {
		p.awaitNext()
		p.letWaitersErr()
		var newest *executor.Acquisition
		if held := filter(holding, p.ofRoles); len(held) > 0 {
			newest = slices.MaxFunc(held, func(a, b *executor.Acquisition) int { return cmp.Compare(a.Times().Granted, b.Times().Granted) })
		}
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

// awaitNext waits for the next grant, if all that remains of the first lock is waiters.
func (p *player) awaitNext() {
	if !p.first.fired() && !some(p.current, p.ofRoles) && some(waiting, p.ofRoles) {
		p.awaitGrant(filter(waiting, p.ofRoles)...)
	}
}

// letWaitersErr gives the waiters time to take a lock that is not theirs.
func (p *player) letWaitersErr() { p.wait(p.brief(), none(waiting, p.ofRoles...)) }

// releaseOrRepeat releases leases, or repeats their releases if those have failed.
func (p *player) releaseOrRepeat(set ...*executor.Acquisition) {
	if slices.ContainsFunc(set, func(a *executor.Acquisition) bool { return status(a).Unreleased }) {
		p.begin(history.OpRepeat, set...)
		p.finish(set...)
	}
	if some(p.stale, set) {
		p.step(script.StepLateRelease, func() {
			p.release(set...)
			p.challengeAll()
		})
	}
	p.release(set...)
}

// pass lets one and a half leases pass. A fixed lease is awaited by a waiter, or else by the observer, which
// shows when it ends.
func (p *player) pass() {
	p.sleep(instant)
	if p.fixed() {
		waiters := filter(waiting, p.ofRoles)
		p.awaitTakeover(waiters...)
		if !some(open, waiters) && !some(open, p.of[observer]) {
			p.acquireFor(p.Expiry)
		}
		return
	}
	const challenges = 2
	for range challenges {
		p.sleep(p.overstay() / challenges)
		p.challengeAll()
	}
	if p.fault.armed() { // it waits for a later renewal
		p.sleep(p.overstay())
	}
}
