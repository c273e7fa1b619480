package library

// This file plays the hand-written scripts, which script.Scripts lists. They measure the lock, or
// need more time or more calls than a generated sequence has. No probe adds a fault to them,
// although a few of them crash the victim themselves.

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// playScript plays the probe's script, which is either a generated sequence or hand-written. Until
// a fault fires, a script must make the same calls as in a run without the fault, because each
// fault is aimed at a request that was seen in such a run.
func (p *probeRunner) playScript() {
	if s, err := script.Parse(p.probe.Script); err == nil {
		p.playSequence(s)
		return
	}
	switch p.probe.Script {
	case script.Once:
		p.challenge(p.acquire(victim))
	case script.Waiter:
		held := p.acquire(contender)
		waiter := p.start(victim, blocking)
		p.awaitQueued(waiter)
		p.step(script.StepHandOff, func() {
			p.releaseWithin(0, held)
			p.awaitGrant(waiter)
		})
	case script.Hold:
		p.hold(timing.LongHold(p.Period))
	case script.Crashed:
		p.expire()
	case script.Idle:
		p.release(p.acquire(victim))
		p.sleep(p.brief())
		p.step(script.StepIdle, func() { p.sleep(p.Period) })
		p.challenge(p.acquire(victim))
	case script.Threads:
		p.twoThreads()
	case script.Marathon:
		p.hold(timing.Marathon(p.Period))
	case script.MarathonCrash:
		// A faulty renewal may add a whole ttl to the time that is left, so that the lease grows ever
		// longer. Crash the holder after many renewals, and test that the contender gets the lock in
		// time. A release would hide the bug, because it ends a lease of any length.
		p.acquire(victim)
		p.sleep(timing.Marathon(p.Period))
		p.crash(victim)
		p.acquire(contender)
	case script.LongWait:
		p.longWait()
	case script.Burst:
		p.burst(blocking)
	case script.TryBurst:
		p.burst(trying)
	case script.TakeoverBurst:
		p.takeOverTogether()
	default:
		p.fail(fmt.Errorf("the script %s is not implemented", p.probe.Script))
	}
}

// hold lets the victim hold the lock for the time d, and then hand it to the contender.
func (p *probeRunner) hold(d time.Duration) {
	a := p.acquire(victim)
	p.step(script.StepHold, func() { p.defend(a, d) })
	p.handOver(a)
	p.awaitSilence()
}

// defend lets the victim keep the given lease for the time d, while the contender waits for the
// lock and the observer tries it regularly. It returns early if the contender or the observer is
// granted the lock.
func (p *probeRunner) defend(a *executor.Acquisition, d time.Duration) {
	rival := p.startAs(script.B, blocking)
	p.repeat(p.countdown(d), func() bool { return p.superseded(a) }, func() {
		p.insist(p.countdown(timing.ChallengeEvery(p.Period)), rival)
		if !holding(rival) {
			p.challenge()
		}
	})
}

// handOver releases the victim's lease, and lets the contender get the lock. The contender's
// acquire was started by an earlier call of defend.
func (p *probeRunner) handOver(a *executor.Acquisition) {
	if p.superseded(a) {
		// The victim has lost its lease, and another client has been granted the lock. Give the
		// contender time to get the lock, in case that client was the observer. Then go on as in the
		// recovery from a fault, in which the victim releases its stale lease.
		p.awaitTakeover(p.rival())
		p.resolve()
		return
	}
	p.release(a)
	p.awaitGrant(p.rival())
	p.release(p.rival())
}

// expire crashes a holder, and lets the contender take over the lock. If the lease is declared
// permanent, it tests that no takeover comes.
func (p *probeRunner) expire() {
	p.acquire(victim)
	restart := p.kill()
	if p.contract.Lease == history.Permanent {
		// Keep the victim down, because its new process may rightly remove the record of the old one.
		defer restart()
	} else {
		restart()
	}
	next := p.start(contender, blocking)
	m := p.probe.Profile
	limit := limits.TakeoverLimit(m, p.scenario.TTL.D())
	every := timing.MeasureEvery(p.Period)
	switch {
	case p.contract.Lease == history.Permanent:
		// There must be no takeover. Wait for one as long as if nothing were declared, because the lock
		// may ignore the ttl and have a long lease of its own.
		limit = max(limit, p.victimTimeout())
		every = p.Period
	case m.Takeover > 0:
		p.awaitGrant(next)
		return
	}
	// Wait for a takeover, whose time is unknown, or which should not come at all. Meanwhile the
	// observer keeps trying the lock. Each refusal shows that the crashed holder's lease has lasted
	// until then, which gives a lower bound for the length of a lease.
	var try *executor.Acquisition
	taken := func() bool { return granted(next) || granted(try) }
	began := p.Now()
	p.repeat(p.countdown(limit), taken, func() {
		try = p.try(observer)
		// Try ever more seldom once the takeover is overdue. Each try of a faulty lock may leave something
		// running, and thousands of them would bring its process down before any probe has shown the bug.
		if waited := p.Now() - began; waited > timing.OverdueExpiry(p.Period) {
			every = max(every, timing.MeasureEvery(waited))
		}
		p.insist(p.countdown(every), next)
	})
}

// twoThreads lets a second thread of the holder try the lock, and then wait for it. That shows
// whether the lock excludes the threads of one client from each other.
func (p *probeRunner) twoThreads() {
	first := p.acquire(victim)
	second := p.try(victim)
	if !holding(second) {
		second = p.start(victim, blocking)
		p.awaitQueued(second)
	}
	if holding(second) {
		// Both threads hold the lock, perhaps with a single lease that either release would end. Begin
		// both releases together, so that neither thread goes on holding a lock that is already free.
		p.sleep(instant)
		p.releaseWithin(0, first)
	}
	p.release(second)
}

// longWait makes the victim wait for longer than a fixed lease lasts, and then tests the lease that
// the victim gets. A faulty library computes the lease's expiry when the wait begins, and so gives
// the victim a lease that has already expired.
func (p *probeRunner) longWait() {
	held := p.acquire(contender)
	waiter := p.start(victim, blocking)
	p.awaitQueued(waiter)
	// Keep the victim waiting: the contender releases before its lease expires, and at once tries
	// the lock again. Stop early if the victim wins the lock.
	p.repeat(p.countdown(p.overstay()), func() bool { return !waiting(waiter) || !holding(held) }, func() {
		p.wait(timing.FullTurn(p.Lease), none(waiting, waiter))
		if waiting(waiter) {
			p.release(held)
			held = p.try(contender)
		}
	})
	p.release(held)
	p.awaitGrant(waiter)
	p.challenge(waiter)
	p.defend(waiter, p.overstay())
	p.handOver(waiter)
}

// takeOverTogether lets all three roles try the lock of a crashed holder at the same instant, to
// find a race between takeovers. One lock gives only one chance to hit the race, so the script uses
// many locks. That costs little time, because all the leases expire during one wait.
func (p *probeRunner) takeOverTogether() {
	locks := 24
	if !p.SendsRequests() {
		// A lock that sends no requests may have a race that lasts for only one system call. Such a
		// short race is harder to hit, so use more locks.
		locks = 240
	}
	for i := range locks {
		a := p.startOn(i, victim, blocking)
		p.awaitTakeover(a)
		if waiting(a) {
			// The victim did not get this lock, so take no more. A client may be able to hold only
			// a few locks, such as one per connection of its pool.
			break
		}
	}
	p.crash(victim)
	// Wait until all leases have expired.
	p.await(p.Expiry, func() bool { return false })
	for i := range locks {
		var tries []*executor.Acquisition
		for role := range script.Roles {
			tries = append(tries, p.startOn(i, role, trying))
		}
		p.finish(tries...)
		p.sleep(instant)
		p.release(tries...)
	}
}

// burstSize returns two limits for a burst: a number of grants, and a duration. The burst ends when
// it reaches either limit.
func (p *probeRunner) burstSize() (grants int32, limit time.Duration) {
	switch {
	case scenario.Simulated(p.scenario.Backend):
		// Few grants are enough in the simulator. It switches between clients only at their requests,
		// so their calls can interleave in only a few ways.
		return 100, timing.Burst(p.Period)
	case p.SendsRequests():
		return 500, timing.Burst(p.Period)
	}
	// Lockproof sees no requests of this lock, so it cannot provoke a race by delaying one, and must
	// hit the race by chance. The race may last for one system call, whereas an acquire and release
	// take milliseconds. So that takes thousands of grants.
	return 5000, timing.BlindBurst(p.Period)
}

// burstHold is the longest time for which a client holds the lock in a burst.
const burstHold = 2 * time.Millisecond

// burst lets all three roles acquire and release the lock as fast as they can, each on a goroutine
// of its own. That can find a race by chance. Other probes provoke a race by delaying a request, so
// they miss a race that has no request in it.
func (p *probeRunner) burst(o subject.Options) {
	grants, limit := p.burstSize()
	from := p.Now()
	// The other clients may keep an acquire from getting the lock for the whole burst. The acquire
	// may then still have to wait for one last call of each role. A call that takes longer than all
	// that counts as hanging.
	timeout := limit + script.Roles*p.CallLimit(limits.NoFault)
	var granted atomic.Int32
	var hangs atomic.Bool
	// turn makes one acquire, and releases the lock if it is granted. It uses the Driver's calls and
	// waits, because those of the runner are not safe for concurrent use.
	turn := func(client int) {
		k := p.Start(client, p.locks[0], o)
		returned := p.Until(timeout, func() bool { return k.Status().State != executor.Waiting })
		switch {
		case !returned:
		case k.Granted():
			granted.Add(1)
			p.Sleep(p.Random(burstHold))
			k.Call(history.OpRelease)
			returned = p.Until(timeout, func() bool { return k.Status().State == executor.Done })
		case !errors.Is(k.Err(), lock.ErrHeld):
			// The acquire failed with an error, so back off as an application would.
			p.Sleep(p.Settings().PollEvery)
		case p.SendsRequests():
			// The try was refused. The library may have refused without asking the store, which takes
			// no simulated time. Without a sleep, the simulated clock would then not advance, and the
			// burst would never reach its time limit.
			p.Sleep(time.Millisecond)
		}
		hangs.CompareAndSwap(false, !returned)
	}
	over := func() bool { return hangs.Load() || p.halted() }
	var joins []func()
	for client := range script.Roles {
		joins = append(joins, p.Go(func() {
			for granted.Load() < grants && p.Now() < from+limit && !over() {
				turn(client)
			}
		}))
	}
	for _, join := range joins {
		join()
	}
	if hangs.Load() {
		p.abort("a call did not return in time")
	} else if !p.SendsRequests() && granted.Load() < grants/4 && p.Stalled(from) > timing.BurstStall(limit) {
		p.skip("the host was so busy that the lock was seldom granted")
	}
	// The burst must not have left the lock taken.
	p.acquire(observer)
}
