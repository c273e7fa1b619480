package library

// This file plays the reactions: what the clients do from the moment a fault fires until it ends.
// script.Reaction lists them. Most let the contender take the lock while the victim is held up, so
// that the victim's delayed actions happen when the lock has a new holder. The contender's acquire
// is called the rival.

import (
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/locktest/subject"
)

// react plays the reaction to the current fault, and ends the fault.
func (p *player) react() {
	switch p.fault.reaction {
	case script.Stays, script.Leaves:
		p.takeOver()
	case script.CutsIn, script.CutsInAndLeaves:
		p.cutIn()
	case script.Tries:
		p.tryOften()
	case script.Releases:
		p.release(p.of[contender]...)
		p.sleep(p.brief())
		p.heal()
		p.settle()
	case script.Overlaps:
		p.overlap()
	case script.Retries:
		p.retry()
	case script.Cancels:
		p.cancel(timing.Cancel(p.Lease))
	case script.CancelsEarly:
		p.cancel(timing.EarlyCancel(p.Lease))
	case script.Brief:
		p.sleep(timing.BriefFault(p.Lease))
		p.heal()
		p.goOn()
	case script.Long:
		p.outlast()
	}
}

// takeOver plays the reactions Stays and Leaves, in which the contender acquires the lock. The kind
// of fault decides whether the contender does so during the fault or after it.
func (p *player) takeOver() {
	switch info := faulttable.Describe(p.fault.Effect); {
	case info.Blocks:
		// The victim makes no progress until the fault ends, so its lease can expire meanwhile.
		p.contend()
	case info.Impact == faulttable.Kills:
		// Ending a crash starts the victim's new process.
		p.heal()
		p.contend()
	case info.Span == faulttable.Recovering:
		// A fault such as a restart of the store has done its harm as soon as it begins.
		p.heal()
		p.goOn()
	case info.Span == faulttable.Instant && info.OnStore():
		// This fault destroys writes to the store when it ends, for example by switching to a copy
		// of the store that lacks the latest writes. Let the victim's call finish first, so that
		// there is a write to lose.
		p.finish(p.of[victim]...)
		p.heal()
		p.goOn()
	default:
		// The victim's call goes on, for example with an error or with a wrong clock.
		p.goOn()
	}
}

// contend lets the contender acquire the lock during a fault that holds the victim up, and then
// ends the fault.
func (p *player) contend() {
	// End the contender's acquires from the script, and begin a new one.
	p.release(p.of[contender]...)
	rival := p.startAs(script.B, blocking)
	p.awaitTakeover(rival)
	// The victim may have kept its lease despite a delayed request, for example by repeating the
	// request on another connection. The delayed request is meant to arrive while another client
	// holds the lock, so let the victim release and make way for the contender.
	if waiting(rival) && p.fault.Effect == fault.DelayRequest {
		held := where(p.of[victim], holding)
		p.wait(p.brief(), none(busy, held...))
		if some(holding, held) && !some(busy, held) {
			p.releaseWithin(p.brief(), held...)
			p.awaitTakeover(rival)
		}
	}
	if holding(rival) && p.fault.reaction.ContenderLeaves() {
		p.release(rival)
		// Let the fault last for a whole period, even if the contender got the lock at once.
		// Whatever the fault holds up is then late by at least the length of a lease.
		p.sleep(time.Duration(p.fault.firedAt.Load()) + p.Period - p.Now())
	}
	p.unblock()
}

// goOn is like contend, for a fault that has ended or that does not hold the victim up. It first
// lets the victim's call go on.
func (p *player) goOn() {
	p.settle()
	if held := where(p.of[contender], holding); len(held) > 0 {
		// The victim's call must not have freed the lock that the contender holds.
		p.challenge(held...)
	}
	p.contend()
}

// tryOften plays the reaction Tries. It is like contend, but the contender tries the lock much more
// often than a waiter polls. The contender thus gets the lock as soon as it expires, which exposes
// a victim that believes in its lease only slightly too long.
func (p *player) tryOften() {
	p.release(p.of[contender]...)
	won := func() bool { return holding(p.rival()) }
	p.repeat(p.Timer(timing.Beyond(p.Period)), won, func() {
		p.finish(p.startAs(script.B, trying))
		if !won() {
			p.sleep(timing.RapidTryEvery(p.Lease))
		}
	})
	if !won() {
		p.awaitTakeover(p.startAs(script.B, blocking))
	}
	p.unblock()
}

// cutIn plays the reactions CutsIn and CutsInAndLeaves. The contender tries the lock once while the
// victim's request is in flight, which shows a race between two requests of the victim's call.
func (p *player) cutIn() {
	p.release(p.of[contender]...)
	rival := p.startAs(script.B, trying)
	p.finish(rival)
	if holding(rival) && p.fault.reaction.ContenderLeaves() {
		p.release(rival)
	}
	p.unblock()
	// The contender has come and gone, so a waiting victim must notice that the lock is free. If the
	// victim goes on waiting, let the observer try the lock. The history then shows whether the lock
	// was really free.
	if released(rival) {
		p.wait(timing.Beyond(p.WakeUp), none(waiting, p.of[victim]...))
		if some(waiting, p.of[victim]) {
			p.challenge()
		}
	}
}

// outlast plays the reaction Long. The fault lasts until the victim's lease has expired. If the
// lock has a loss signal, the fault then lasts for up to another period, until the victim gets the
// signal.
//
// The contender asks for the lock only after the expiry, so that its first attempt succeeds. Some
// libraries take a holder's ID from a count of its attempts. The contender then gets the same ID as
// the victim, and the probe shows the collision.
func (p *player) outlast() {
	if p.fault.Target == fault.Store {
		// Nobody can acquire the lock until the store is back.
		p.await(p.Expiry, func() bool { return false })
		p.heal()
		p.goOn()
		return
	}
	p.sleep(p.overstay())
	p.awaitTakeover(p.startAs(script.B, blocking))
	if p.mustSignalLoss() {
		p.await(timing.Beyond(p.Period), none(p.unaware, p.of[victim]...))
	}
	p.unblock()
}

// cancel plays the reactions Cancels and CancelsEarly. It cancels the victim's call while a request
// or reply of that call is held back. It ends the fault once the call has returned, or after limit.
// A library must not leave the lock taken for a caller that has given up.
func (p *player) cancel(limit time.Duration) {
	p.interrupt()
	p.wait(limit, none(busy, p.of[victim]...))
	p.heal()
	p.settle()
	p.finish(p.of[victim]...)
}

// overlap plays the reaction Overlaps. The victim makes its next call while its earlier request or
// reply is still in flight: a release if it holds the lock, and otherwise an acquire.
func (p *player) overlap() {
	p.release(p.of[contender]...)
	if held := where(p.of[victim], holding); len(held) > 0 {
		p.releaseWithin(p.brief(), held...)
		p.heal()
		p.settle()
		p.finish(held...)
		// If the release succeeded, the lock must be free. A delayed renewal must not have taken it
		// again.
		if some(released, held) {
			p.tryFor(timing.Beyond(p.Release))
		}
		return
	}
	// The victim does not hold the lock, so cancel its call and acquire again. If the canceled call
	// does not return, the two calls run at the same time, like calls of two threads.
	p.interrupt()
	// Some locks let all threads of a client share the lock, so that both acquires could rightly be
	// granted. With such a lock, wait for the first call to end.
	mayAcquire := func() bool { return !p.probe.Profile.SharedByThreads || !some(open, p.of[victim]) }
	if !mayAcquire() {
		p.wait(p.Expiry, mayAcquire)
	}
	if mayAcquire() {
		p.wait(p.Expiry, none(waiting, p.start(victim, blocking)))
	}
	p.heal()
	p.settle()
}

// retry plays the reaction Retries. If all the victim's acquires have ended, for example with an
// error, the victim tries the lock again. The rest is as in contend.
//
// The try may adopt the record that the failed call has left in the store. The new lease must then
// last as long as any other, and not expire with the old record.
func (p *player) retry() {
	p.settle()
	p.release(p.of[contender]...)
	if !some(open, p.of[victim]) {
		// Let the old record age, so that its expiry is clearly earlier than that of a new lease.
		p.sleep(time.Duration(p.fault.firedAt.Load()) + timing.RetryAge(p.Lease) - p.Now())
		p.finish(p.startAs(script.A, subject.Options{Try: true, Shared: shared(p.holders[script.A])}))
	}
	p.contend()
}

// interrupt cancels the victim's calls that are in progress, and does not wait for them to return.
func (p *player) interrupt() {
	for _, a := range p.of[victim] {
		if !p.halted() {
			a.Interrupt()
		}
	}
}

// unblock ends the fault, and lets the victim and the contender react to its end.
func (p *player) unblock() {
	rival := p.rival()
	blocked := waiting(rival)
	p.heal()
	p.settle()
	// The contender's request may have waited in the store, behind an open transaction of the
	// victim. The lock is then granted only now, but the lease may count from when the request was
	// sent.
	if blocked {
		p.wait(p.brief(), none(waiting, rival))
		// Release a lease that is mostly over. It might expire before the observer tries the lock.
		if left := status(rival).Validity; left > 0 && left < timing.MinRivalValidity(p.Lease) {
			p.release(rival)
		}
	}
}

// settle waits briefly until the victim has reacted to the start or the end of the fault, as
// player.settled defines it.
func (p *player) settle() {
	if p.fixed() {
		// A fixed lease could expire during a long wait. p.await waits longer when the host stalls,
		// so use p.wait instead.
		p.wait(timing.FixedSettle(p.Lease), p.settled)
	} else {
		p.await(p.brief(), p.settled)
	}
}
