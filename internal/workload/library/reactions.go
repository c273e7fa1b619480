package library

import (
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// react plays what the clients do while the fault lasts, and ends the fault.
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

// takeOver is the default reaction. When the contender asks for the lock follows from the kind of effect.
func (p *player) takeOver() {
	switch info := fault.Describe(p.fault.Effect); {
	case info.Blocks:
		p.contend()
	case info.Impact == fault.Kills:
		p.heal()
		p.contend()
	case info.Span == fault.Recovering: // it has done its harm
		p.heal()
		p.goOn()
	case info.Span == fault.Instant && info.OnStore(): // it undoes what the victim's call has written
		p.finish(p.of[victim]...)
		p.heal()
		p.goOn()
	default:
		p.goOn()
	}
}

// contend lets the contender acquire the lock during a fault that holds the victim up.
func (p *player) contend() {
	p.release(p.of[contender]...)
	rival := p.startAs(script.B, blocking)
	p.awaitTakeover(rival)
	// A delayed request is to meet the next holder, even if the victim has got around it.
	if waiting(rival) && p.fault.Effect == fault.DelayRequest {
		held := filter(holding, p.of[victim])
		p.wait(p.brief(), none(busy, held...))
		if some(holding, held) && !some(busy, held) {
			p.releaseWithin(p.brief(), held...)
			p.awaitTakeover(rival)
		}
	}
	if holding(rival) && p.fault.reaction.ContenderLeaves() {
		p.release(rival)
		p.sleep(time.Duration(p.fault.firedAt.Load()) + p.Period - p.Now()) // the victim's message is late even if the lock was free
	}
	p.unblock()
}

// goOn is like contend, for a fault after which the victim's call goes on.
func (p *player) goOn() {
	p.settle()
	if held := filter(holding, p.of[contender]); len(held) > 0 {
		p.challenge(held...)
	}
	p.contend()
}

// tryOften is like contend, but the contender first tries much more often than a waiter polls, to show a short overlap.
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

// cutIn lets the contender make one attempt while the victim's request is in flight. If it comes and goes, a
// waiting victim must notice that.
func (p *player) cutIn() {
	p.release(p.of[contender]...)
	rival := p.startAs(script.B, trying)
	p.finish(rival)
	if holding(rival) && p.fault.reaction.ContenderLeaves() {
		p.release(rival)
	}
	p.unblock()
	if released(rival) {
		p.wait(timing.Beyond(p.WakeUp), none(waiting, p.of[victim]...))
		if some(waiting, p.of[victim]) {
			p.challenge()
		}
	}
}

// outlast lets the fault last until the victim's lease has ended, and for another lease if it has not been told.
// The contender asks only then, and so has made as few attempts as the victim.
func (p *player) outlast() {
	if p.fault.Target == fault.Store { // nobody can acquire the lock until it is back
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

// cancel cancels the victim's call while its message is in flight, and lets that arrive once the call has returned,
// or after limit.
func (p *player) cancel(limit time.Duration) {
	p.interrupt()
	p.wait(limit, none(busy, p.of[victim]...))
	p.heal()
	p.settle()
	p.finish(p.of[victim]...)
}

// overlap makes the victim's next call while its request is in flight: a release if it holds the lock, and
// otherwise an acquire. If the first call has not returned, that is another thread's.
func (p *player) overlap() {
	p.release(p.of[contender]...)
	if held := filter(holding, p.of[victim]); len(held) > 0 {
		p.releaseWithin(p.brief(), held...)
		p.heal()
		p.settle()
		p.finish(held...)
		if some(released, held) {
			p.tryFor(timing.Beyond(p.Release))
		}
		return
	}
	p.interrupt()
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

// retry is like contend, but a victim whose call has failed first tries the lock. If it takes over what that
// call has left behind, its lease must last as long as any other. The pause makes the difference large enough to show.
func (p *player) retry() {
	p.settle()
	p.release(p.of[contender]...)
	if !some(open, p.of[victim]) {
		p.sleep(time.Duration(p.fault.firedAt.Load()) + timing.RetryAge(p.Lease) - p.Now())
		p.finish(p.startAs(script.A, subjects.Options{Try: true, Shared: shared(p.holders[script.A])}))
	}
	p.contend()
}

// interrupt cancels the victim's calls, and does not wait for them.
func (p *player) interrupt() {
	for _, a := range p.of[victim] {
		if !p.halted() {
			a.Interrupt()
		}
	}
}

// unblock ends the fault. A request that waited for the victim's open transaction may then get a lease that
// counts from before. Too little is left of that to challenge it.
func (p *player) unblock() {
	rival := p.rival()
	blocked := waiting(rival)
	p.heal()
	p.settle()
	if blocked {
		p.wait(p.brief(), none(waiting, rival))
		if left := status(rival).Validity; left > 0 && left < timing.MinRivalValidity(p.Lease) {
			p.release(rival)
		}
	}
}

// settle lets the victim act on the start or the end of the fault. A fixed lease leaves no time for stalls.
func (p *player) settle() {
	if p.fixed() {
		p.wait(timing.FixedSettle(p.Lease), p.settled)
	} else {
		p.await(p.brief(), p.settled)
	}
}
