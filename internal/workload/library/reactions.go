package library

// This file plays the reactions: what the clients do from the moment a fault fires until it ends.
// script.Reaction lists them. Most let the contender take the lock while the victim is held up, so
// that the victim's delayed actions happen when the lock has a new holder. The contender's acquire
// is called the rival.

import (
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/locktest/subject"
)

// react plays the reaction to the current fault, and ends the fault. If the runner halts meanwhile,
// the fault may remain armed, and the method play ends it later.
func (p *probeRunner) react() {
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
		p.aimCutOff()
		p.heal()
		p.goOn()
	case script.Long:
		p.outlast()
	}
}

// takeOver plays the reactions Stays and Leaves, in which the contender acquires the lock. The kind
// of fault decides whether the contender does so during the fault or after it.
func (p *probeRunner) takeOver() {
	switch info := p.fault.Effect.Info(); {
	case info.Blocks:
		// The victim makes no progress until the fault ends, so its lease can expire meanwhile.
		p.contend()
	case info.Impact == fault.Kills:
		// Ending a crash starts the victim's new process.
		p.heal()
		p.contend()
	case info.Span == fault.Recovering:
		// A fault such as a restart of the store has done its harm as soon as it begins.
		p.heal()
		p.goOn()
	case info.Span == fault.Instant && info.OnStore():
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
// ends the fault. If the probe's second fault is script.CutOff, contend begins that fault instead,
// which halts the runner.
func (p *probeRunner) contend() {
	// End the contender's acquires from the script, and begin a new one.
	p.release(p.of[contender]...)
	p.cutOff()
	rival := p.startAs(script.B, blocking)
	p.awaitTakeover(rival)
	// A delayed request is meant to arrive while another client holds the lock. But the victim may
	// have kept its lease, for example by repeating the request on another connection, so that the
	// contender is still waiting. In that case, let the victim release to make way for the contender.
	if waiting(rival) && p.fault.Effect == fault.DelayRequest {
		held := filter(p.of[victim], holding)
		p.wait(p.brief(), none(busy, held...))
		if some(holding, held) && !some(busy, held) {
			p.releaseWithin(p.brief(), held...)
			p.awaitTakeover(rival)
		}
	}
	if holding(rival) && p.fault.reaction.ContenderLeaves() {
		p.release(rival)
		// Let the fault last for a whole period, even if the contender got the lock at once. A request
		// or reply that the fault delays is then late by at least the length of a lease.
		p.sleep(time.Duration(p.fault.firedAt.Load()) + p.Period - p.Now())
	}
	p.unblock()
}

// goOn is like contend, for a fault that has ended or that does not hold the victim up. It first
// lets the victim's call go on.
func (p *probeRunner) goOn() {
	// script.CutOff must begin before the victim's next renewal, so go straight to contend, which
	// begins it.
	if p.probe.Second == script.CutOff {
		p.contend()
		return
	}
	p.settle()
	if held := filter(p.of[contender], holding); len(held) > 0 {
		// Test that the victim's call has not freed the lock that the contender holds.
		p.challenge(held...)
	}
	p.contend()
}

// tryOften plays the reaction Tries. It is like contend, but the contender tries the lock much more
// often than a waiter polls. The contender thus gets the lock as soon as it expires, which exposes
// a victim that treats its lease as valid for only slightly too long.
func (p *probeRunner) tryOften() {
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

// cutIn plays the reactions CutsIn and CutsInAndLeaves. The contender tries the lock once while a
// request of the victim is delayed.
//
// That exposes a call that needs two requests, and is not safe between them. For example, c0 reads
// that the lock is free, and its write is delayed. c1 takes the lock meanwhile. The write of c0 then
// arrives, and must not give c0 the lock too.
func (p *probeRunner) cutIn() {
	p.release(p.of[contender]...)
	rival := p.startAs(script.B, trying)
	p.finish(rival)
	if holding(rival) && p.fault.reaction.ContenderLeaves() {
		p.release(rival)
	}
	p.unblock()
	// If the contender has taken and released the lock, the lock is free again, and a waiting victim
	// must notice that. If the victim goes on waiting, let the observer try the lock. A grant to the
	// observer shows that the victim is waiting for a free lock.
	if released(rival) {
		p.wait(timing.Beyond(p.WakeUp), none(waiting, p.of[victim]...))
		if some(waiting, p.of[victim]) {
			p.challenge()
		}
	}
}

// outlast plays the reaction Long. The fault lasts until the victim's lease has expired. If the
// fault hits the victim, and the victim must get a loss signal, the fault then goes on until that
// signal comes. That wait is limited to a little more than a period.
//
// The contender asks for the lock only after the expiry, in order to provoke a collision of IDs.
// Some libraries take a holder's ID from a count of the attempts that its process has made. The
// victim got the free lock at its first attempt. So does the contender now, and both have the same
// ID.
func (p *probeRunner) outlast() {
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
func (p *probeRunner) cancel(limit time.Duration) {
	p.interrupt()
	p.wait(limit, none(busy, p.of[victim]...))
	p.heal()
	p.settle()
	p.finish(p.of[victim]...)
}

// overlap plays the reaction Overlaps. The victim makes its next call while its earlier request or
// reply is still in flight: a release if it holds the lock, and otherwise an acquire.
func (p *probeRunner) overlap() {
	p.release(p.of[contender]...)
	if held := filter(p.of[victim], holding); len(held) > 0 {
		p.releaseWithin(p.brief(), held...)
		p.heal()
		p.settle()
		p.finish(held...)
		// If the release succeeded, test that the lock is free. The delayed request may be a renewal,
		// and a faulty renewal that arrives after the release takes the lock again.
		if some(released, held) {
			p.tryFor(timing.Beyond(p.Release))
		}
		return
	}
	// The victim does not hold the lock, so cancel its call and acquire again. If the canceled call
	// does not return, the two calls run at the same time, like calls of two threads.
	p.interrupt()
	// Some locks let all threads of a client share the lock. Two acquires at the same time could then
	// both rightly be granted, which would look like two holders. So with such a lock, wait for the
	// first call to end.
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

// retry plays the reaction Retries. It lets the victim's call come to an end, and ends the fault.
// If the victim is then left without the lock, for example after an error, it tries the lock again
// as the same caller. If the probe has a continuation, that follows at once. Otherwise the victim
// keeps any lease that it got, and retry calls contend.
//
// For example, an acquire of c0 writes its record, but fails because the reply is lost. c0 tries
// again, finds its own record, and counts that as a grant. The library must then renew the record.
// Otherwise the record expires before the new lease should end, and c1 gets the lock too early.
func (p *probeRunner) retry() {
	p.wait(timing.CallRecovery(p.Lease), p.callsSettled)
	p.release(p.of[contender]...)
	// A call that has no timeout returns only now, because the end of the fault resets its connection.
	p.heal()
	p.wait(p.brief(), p.callsSettled)
	keeps := p.probe.Then == ""
	if !some(open, p.of[victim]) {
		if keeps {
			// Let the old record age, so that its expiry is clearly earlier than that of a new lease.
			p.sleep(time.Duration(p.fault.firedAt.Load()) + timing.RetryAge(p.Lease) - p.Now())
		}
		p.finish(p.startAs(script.A, subject.Options{Try: true, Shared: shared(p.holders[script.A])}))
	}
	if keeps {
		p.contend()
	}
}

// aimCutOff is called just before a brief delay of a renewal ends. If the probe's second fault is
// script.CutOff, aimCutOff arms it to fire at the victim's next renewal. That renewal may be
// overdue by now. The victim then sends it as soon as the delay ends, and cutOff would come too
// late. In any other probe, aimCutOff does nothing.
func (p *probeRunner) aimCutOff() {
	delaysRenewal := p.first.AtRequest() && p.probe.FindStep().Holds()
	if p.probe.Second == script.CutOff && delaysRenewal && !p.halted() {
		p.second.Trigger = fault.Trigger{Op: p.first.Op, Moment: fault.Sent, Nth: 1}
		p.arm(&p.second)
	}
}

// cutOff begins the probe's second fault if that is script.CutOff and aimCutOff has not armed it. The
// fault halts the runner.
//
// cutOff first waits until the victim has got over the first fault, and has been quiet for a
// moment; see untilRest. It must not begin sooner, because a library may miscalculate its lease
// only when it repeats the request that the fault has hit. It is not known how many requests that
// takes, so the fault cannot be aimed at one of them.
func (p *probeRunner) cutOff() {
	if p.probe.Second != script.CutOff || p.second.armed() {
		return
	}
	rests := func() bool { return p.untilRest() <= 0 }
	p.repeat(p.countdown(timing.CallRecovery(p.Lease)), rests, func() { p.sleep(p.untilRest()) })
	if p.halted() {
		return
	}
	p.arm(&p.second)
	// If the host has stalled, a renewal may have come first and repaired the lease, so have the probe
	// repeated. Without a stall, such a renewal is the library's own pace, and would come first in
	// every run. The heartbeats of a session are an example.
	if at, ok := p.recoveredAt(); ok && p.Stalled(at) > 0 && resumes(p.requests(victim, p.began), at, timing.QuietAfterFault(p.Lease)) {
		p.skip("the holder renewed its lease before it could be cut off")
	}
}

// interrupt cancels the victim's calls that are in progress, and does not wait for them to return.
func (p *probeRunner) interrupt() {
	for _, a := range p.of[victim] {
		if !p.halted() {
			a.Interrupt()
		}
	}
}

// unblock ends the fault, and lets the victim and the contender react to its end.
func (p *probeRunner) unblock() {
	rival := p.rival()
	blocked := waiting(rival)
	p.heal()
	p.settle()
	// A contender that was still waiting may get the lock now, but with little of its lease left. For
	// example, its request waited in the store, behind a transaction that the victim had left open,
	// and the library counts the lease from when it sent the request.
	if blocked {
		p.wait(p.brief(), none(waiting, rival))
		// Release such a lease, because it might expire before the observer can challenge it.
		if left := status(rival).Validity; left > 0 && left < timing.MinRivalValidity(p.Lease) {
			p.release(rival)
		}
	}
}

// settle waits briefly until the victim has reacted to the start or the end of the fault. That is,
// its calls have returned or gone back to polling, and no request that the fault hit still awaits a
// reply.
func (p *probeRunner) settle() {
	if p.fixed() {
		// Use p.wait and not p.await, because p.await extends its limit when the host stalls, and a
		// fixed lease could expire in that extra time.
		p.wait(timing.FixedSettle(p.Lease), p.settled)
	} else {
		p.await(p.brief(), p.settled)
	}
}
